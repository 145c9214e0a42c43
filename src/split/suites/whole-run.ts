// Runs a caught call without dividing it: here, or as one job if the user's options rule that out.
import { ranToEnd } from '../../client/run-reports.ts';
import type { JobSpec, RunReport } from '../../client/types.ts';
import { shellWords } from '../shell-lines.ts';
import { type Place, placeOf, type Verdict } from './call-result.ts';
import type { PartRequest } from './parts/part-jobs.ts';
import { exitCodeOf } from './parts/part-results.ts';
import type { WholeRun } from './test-runner.ts';
import type { LocalCall } from './this-machine.ts';

const EXIT_MESHWORK = 125;

export async function runAsCaught({ testRunner, call, here }: LocalCall): Promise<WholeRun> {
  if (testRunner.runWhole !== undefined) return testRunner.runWhole(call, here);
  return { exitCode: await here.show([...call.program, ...call.args]), report: null };
}

export function verdictOfRunHere({ exitCode, report, ranNoTest }: WholeRun, here: Place): Verdict {
  const cases = report?.cases.map((one) => ({ ...one, node: here.name })) ?? null;
  return { exitCode, cases, places: [here], ranNoTest };
}

/** @param spec pins the job to its node */
export function requestForWholeCall(
  { call, streams }: LocalCall,
  spec: Partial<JobSpec>,
): PartRequest {
  const text = shellWords([...call.program, ...call.args]);
  return { what: 'whole', text, live: streams.write, spec };
}

export function verdictOfJob(run: RunReport): Verdict {
  if (!ranToEnd(run) || run.error !== undefined)
    return lostVerdict(run.error?.message ?? `its job is ${run.reason}`);
  return { exitCode: exitCodeOf(run), cases: null, places: [placeOf(run)] };
}

/** For a call that could not even run whole. */
export const lostVerdict = (message: string): Verdict => ({
  exitCode: EXIT_MESHWORK,
  cases: null,
  places: [],
  error: { code: 'lost', message },
});
