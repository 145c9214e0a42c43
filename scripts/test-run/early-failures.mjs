// A reporter for vitest that names each failure as it happens. The others name them only at the
// end, which a long run may reach an hour later, and a stopped one never.

export default class EarlyFailures {
  onTestCaseResult(test) {
    const { state, errors = [] } = test.result();
    if (state !== 'failed') return;
    const [firstLine = ''] = (errors[0]?.message ?? '').split('\n');
    process.stdout.write(`\n! ${test.module.relativeModuleId}: ${test.name}\n  ${firstLine}\n`);
  }
}
