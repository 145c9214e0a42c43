import type { JobRecord } from '../../../protocol/jobs/job-record.ts';
import { type MeasuredRun, timeHereMs } from '../../rules/history/same-work.ts';
import { hasSucceeded } from '../../rules/run-object.ts';

const workOf = (record: JobRecord): MeasuredRun => ({
  durationMs: record.duration_ms,
  outputBytes: record.stdout_bytes + record.stderr_bytes,
});

/** In milliseconds, by earlier runs in `cwd`; null if unknown, or if the job ran here or failed. */
export function timeHereOf(
  record: JobRecord,
  cwd: string,
  finished: Iterable<JobRecord>,
): number | null {
  const ranHere = (run: JobRecord): boolean => run.executed_on_id === record.origin_id;
  if (ranHere(record) || !hasSucceeded(record)) return null;

  const isSameCommand = (run: JobRecord): boolean =>
    run.command === record.command && run.cwd === cwd;
  const runsHere = [...finished].filter(
    (run) => isSameCommand(run) && ranHere(run) && hasSucceeded(run),
  );
  return timeHereMs(workOf(record), runsHere.map(workOf));
}
