/** Adds information from earlier jobs to a result: the time that it would have taken here, and late results. */
import { timeHereMs, type Work } from '../rules/history/same-work.ts';
import type { JobRecord } from '../../protocol/job-record.ts';
import { lateText } from '../rules/node-away-text.ts';
import { hasSucceeded } from '../rules/run-object.ts';
import type { JobStore } from './job-store.ts';

const LATE_REPORTED_MAX = 3;

const workOf = (record: JobRecord): Work => ({
  durationMs: record.duration_ms,
  outputBytes: record.stdout_bytes + record.stderr_bytes,
});

/**
 * How long the job's work takes on this node, in ms; null if the job ran here or failed, or no earlier runs show that.
 * @param cwd the job's folder on this node
 */
export function timeHereOf(record: JobRecord, cwd: string, { finished }: JobStore): number | null {
  const isHere = (one: JobRecord): boolean => one.executed_on_id === record.origin_id;
  if (isHere(record) || !hasSucceeded(record)) return null;
  const here: Work[] = [];
  for (const one of finished.values()) {
    if (one.command === record.command && one.cwd === cwd && isHere(one) && hasSucceeded(one)) here.push(workOf(one));
  }
  return timeHereMs(workOf(record), here);
}

/** Notices about a project's results that came late and were never reported. Marks these results as reported. */
export function takeLateResultNotices(project: string | undefined, store: JobStore): string[] {
  const untold: JobRecord[] = [];
  for (const one of store.finished.values()) if (one.untold === true && one.project === project) untold.push(one);
  return untold.slice(0, LATE_REPORTED_MAX).map((record) => {
    store.note({ e: 'late', record: { ...record, untold: undefined } });
    return lateText(record);
  });
}
