// Reads the end of a check's output from its node's log, if no client has drawn that output through
// this daemon. So skipped tests are judged in the background as in the foreground.
import { hasPassed, type JobEnded } from '../../../protocol/jobs/jobs.ts';
import { messageOf, MS_PER_SECOND } from '../../../util/index.ts';
import { mayCountSkips } from '../../verdict/test-results.ts';
import type { ActiveJob } from '../active-job.ts';
import { outcomeOfTry } from '../job-tries.ts';
import type { OutputBytes } from '../origin-streams.ts';
import type { SharedState } from '../shared-state.ts';
import { KEPT_BYTES_MAX, TestOutput } from './test-output.ts';

/** How long the end of a job waits for its log. After that, its exit code alone counts. */
const LOG_READ_MS_MAX = 10 * MS_PER_SECOND;

/** Whether it is a pass that skips could put in doubt, or the second try that such a pass has got. */
export function isJudgedByLog(active: ActiveJob, ended: JobEnded): boolean {
  if (active.secondTry?.failed.outcome.skipped !== undefined) return true;
  if (!active.attempt?.firstTry || !mayCountSkips(active.prepared)) return false;
  return hasPassed(outcomeOfTry(active, ended));
}

/** @returns null unless both outputs were read to their ends in time. Never throws */
export async function readLoggedOutput(
  { readLog, log }: SharedState,
  { spec }: ActiveJob,
  ended: JobEnded,
): Promise<TestOutput | null> {
  const { job, attempt } = ended;
  const output = new TestOutput({ isTerminal: spec.terminal !== null });
  output.lookLastTime(ended);
  const signal = AbortSignal.timeout(LOG_READ_MS_MAX);

  const readToEnd = async (stream: keyof OutputBytes, totalBytes: number): Promise<boolean> => {
    if (totalBytes === 0) return true;
    const offset = Math.max(0, totalBytes - KEPT_BYTES_MAX);
    const request = { job, attempt, stream, offset, follow: false };
    const read = await readLog(request, (bytes) => output.read(bytes, stream), signal);
    return read.from === offset && read.next_offset >= totalBytes;
  };

  try {
    const areRead = await Promise.all([
      readToEnd('stdout', ended.stdout_bytes),
      readToEnd('stderr', ended.stderr_bytes),
    ]);
    return areRead.includes(false) ? null : output;
  } catch (error) {
    log.warn('the log of a check could not be read', { job, error: messageOf(error) });
    return null;
  }
}
