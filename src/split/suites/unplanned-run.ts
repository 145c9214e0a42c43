// What becomes of a caught call if the daemon can't say where it may run, as after a crash.
import type { JobSpec } from '../../client/types.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';
import { NO_CHANGES } from '../../protocol/sync/changes.ts';
import { hasDemands } from '../split-job.ts';
import { describeUnsplit } from './call-record.ts';
import type { CallResult } from './call-result.ts';
import type { LocalCall } from './this-machine.ts';
import { lostVerdict, runAsCaught } from './whole-run.ts';

/** Tests that ran here get no node's name, since only the daemon could tell that. */
const UNKNOWN_NODE = '';

const WITHOUT_JOBS = {
  noun: 'file',
  units: 0,
  notices: [],
  parts: [],
  places: [],
  changes: NO_CHANGES,
  aloneMs: null,
} as const;

/**
 * Runs the call whole on this machine, unless the user's options may rule that out.
 * @param why what went wrong when the daemon was asked
 */
export async function runUnplanned(
  caught: LocalCall,
  spec: JobSpec,
  why: string,
): Promise<CallResult> {
  const { stoppedBy } = caught.here;
  if (stoppedBy !== null) return cancelledResult(signalExitCode(stoppedBy));

  const mayBeRuledOut = hasDemands(spec) || spec.sync?.clean === true;
  const notRun = `${why}. The suite was not run, since its options may rule out this machine`;
  if (mayBeRuledOut) return { ...WITHOUT_JOBS, ...lostVerdict(notRun) };

  const { exitCode, report, ranNoTest } = await runAsCaught(caught);
  // A test runner reports the tests that a signal has ended as failed.
  if (caught.here.stoppedBy !== null) return cancelledResult(exitCode);

  const notices = [describeUnsplit({ kind: 'not possible', why })];
  const cases = report?.cases.map((one) => ({ ...one, node: UNKNOWN_NODE })) ?? null;
  return { ...WITHOUT_JOBS, exitCode, ranNoTest, notices, units: report?.ran.size ?? 0, cases };
}

function cancelledResult(exitCode: number): CallResult {
  return { ...WITHOUT_JOBS, exitCode, cases: null, isCancelled: true };
}
