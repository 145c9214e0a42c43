// What is shown of the jobs of an earlier daemon. Their times come from the journal and the wall
// clock.
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import type { OpenEntry } from '../../protocol/jobs/journal-entries.ts';
import { isAutomatic } from '../rules/scheduling/node-objections.ts';
import type { JobStatus } from '../rules/scheduling/origin-job.ts';
import { placeOf } from './journal/entry-conversion.ts';
import { runTimeMs } from './records/job-records.ts';

/** How long a job has waited for a node. The journal has that time only once the wait is over. */
export const queueMsOf = (entry: OpenEntry): number =>
  entry.place === null ? Math.max(0, Date.now() - entry.submitted_ms) : entry.queue_ms;

/**
 * Stands in for the scheduler's status of a job that it has not been given yet.
 * @param nowMs on the monotonic clock
 */
export function statusFromJournal(entry: OpenEntry, detail: string, nowMs: number): JobStatus {
  const { spec, place, attempt, reruns } = entry;
  return {
    state: place === null ? 'queued' : 'detached',
    detail,
    queuePosition: null,
    attempt,
    place: place === null ? null : { ...placeOf(place), reservedAtMs: nowMs },
    isSent: place !== null,
    syncMs: place?.sync_ms ?? 0,
    startedAtMs: null,
    submittedAtMs: nowMs - queueMsOf(entry),
    route: place?.route ?? '',
    automatic: isAutomatic(spec),
    reruns,
  };
}

/**
 * Gives an attempt that an earlier daemon has started its whole running time. The scheduler counts
 * from this daemon's start, so that no deadline has passed before the attempt's node could be
 * asked.
 * @param entry as this daemon found it in the journal
 */
export function withEarlierRunTime(record: JobRecord, entry: OpenEntry): JobRecord {
  const isOfEarlierDaemon =
    entry.place !== null && record.state === 'running' && record.attempt === entry.attempt;
  return isOfEarlierDaemon ? { ...record, duration_ms: runTimeMs(record, Date.now()) } : record;
}
