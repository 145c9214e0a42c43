// `meshwork compare`: runs a command here and on other nodes, and says whether they agree.
import type { Comparison, Consent } from '../../client/compare/comparison.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';
import { escapeControls, nothingRun, nullOn } from '../../util/index.ts';
import { type CliCommand, type CliContext, collect, withApi } from '../command-context.ts';
import { jobSpecOf } from '../job-spec.ts';
import { printDimError, printError, printReport } from '../output/print.ts';
import { canAsk, saysYes } from '../output/questions.ts';
import { endAsInterrupted, EXIT_MESHWORK, onSignal } from '../run/exit-code.ts';
import { comparisonView } from './comparison-view.ts';

const EXIT_CODES: Readonly<Record<Comparison['outcome'], number>> = {
  'all pass': 0,
  differ: 1,
  'all fail': 2,
  'not compared': EXIT_MESHWORK,
};

interface CompareFlags {
  readonly on?: readonly string[];
  readonly os?: string;
  readonly yes?: boolean;
}

export function addCompareCommand(program: CliCommand): void {
  program
    .subcommand('compare', 'run a command here and on other nodes, and say whether they agree')
    .usage('[options] -- COMMAND…')
    .option('--on <node>', 'compare with this node only; may be repeated', collect)
    .option('--os <os>', 'compare with nodes of linux, darwin (macos) or any; default: like this')
    .option('--yes', 'do not ask, even if the command would not be offloaded automatically')
    .example('meshwork compare -- npm test')
    .runs(compareCommand);
}

async function compareCommand(context: CliContext, flags: CompareFlags): Promise<number> {
  const { connect, json, words } = context;
  const spec = jobSpecOf(words, flags.os === undefined ? {} : { os: flags.os });
  const { compareOnNodes } = await import('../../client/compare/compare-on-nodes.ts');

  const stop = new AbortController();
  const signalOf = onSignal(() => stop.abort());
  const comparison = await withApi(connect, (api) =>
    compareOnNodes(api, spec, {
      nodes: flags.on,
      consent: flags.yes === true ? async () => true : askingConsent(json, stop.signal),
      onProgress: ({ text }) => printDimError(text),
      signal: stop.signal,
    }),
  ).catch(nullOn('cancelled'));

  if (comparison === null) {
    const code = signalExitCode(signalOf() ?? 'SIGINT');
    printError('the comparison was stopped');
    endAsInterrupted(code, false);
    return code;
  }
  printReport(context, comparison, comparisonView);
  return EXIT_CODES[comparison.outcome];
}

const askingConsent =
  (json: boolean, signal: AbortSignal): Consent =>
  async ({ why, runs }) => {
    const cause = `the comparison needs your consent, since ${why}`;
    const plan = `run the command ${runs} times, and once more on each node that differs`;
    if (canAsk(json)) return saysYes(`${escapeControls(cause)}.\nMay it ${plan}?`, signal);
    throw nothingRun('refused', `${cause}. With \`--yes\`, it will ${plan}`);
  };
