// An attempt that the origin has given up may end after all. This records such an end, and tells
// the user of it with the next job of the same project.
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import type { JobEnded } from '../../protocol/jobs/jobs.ts';
import { lateText } from '../rules/node-away-text.ts';
import type { UnresolvedAttempt } from '../rules/scheduling/origin-job.ts';
import type { JobStore } from './journal/job-store.ts';
import type { SharedState } from './shared-state.ts';
import { lateRecordOf } from './records/job-records.ts';
import { withRemedies } from './records/record-notices.ts';

const REPORTED_AT_ONCE_MAX = 3;

const isUnreported = (record: JobRecord): boolean => record.untold === true;
const asUnreported = (record: JobRecord): JobRecord => ({ ...record, untold: true });
export const asReported = (record: JobRecord): JobRecord => ({ ...record, untold: undefined });

export function recordLateEnd(
  shared: SharedState,
  unresolved: UnresolvedAttempt,
  ended: JobEnded,
): void {
  const heldChangesNotice = shared.projects.returns.holdLateChanges(ended);
  const tellsSomethingNew = ended.outcome.kind !== 'unknown' || heldChangesNotice !== null;
  if (tellsSomethingNew) updateJob(shared, unresolved, ended, heldChangesNotice);

  shared.store.noteResolved(unresolved);
  shared.acks.sendOnceJournalIsOnDisk(unresolved.place.node, unresolved);
}

/** Notes the late end in the job's record, unless a later attempt is under way. */
function updateJob(
  { store }: SharedState,
  unresolved: UnresolvedAttempt,
  ended: JobEnded,
  heldChangesNotice: string | null,
): void {
  const record = store.finished.get(unresolved.job);
  if (record === undefined) return;

  const updated = withLateOutcome(record, unresolved, ended);
  store.replaceRecord(
    heldChangesNotice === null ? updated : withRemedies(updated, [heldChangesNotice]),
  );
}

/** A late outcome replaces neither that of a later attempt, nor a cancellation between two. */
function withLateOutcome(
  record: JobRecord,
  unresolved: UnresolvedAttempt,
  ended: JobEnded,
): JobRecord {
  const isSuperseded = record.attempts > unresolved.attempt || record.reason !== 'unknown';
  if (isSuperseded) return record;

  const facts = { finishedMs: Date.now(), cancelAsked: unresolved.mustBeEnded };
  return asUnreported(lateRecordOf(record, unresolved.place, ended, facts));
}

/** Notices about a project's late results that were never reported. Marks these as reported. */
export function takeLateResultNotices(project: string | undefined, store: JobStore): string[] {
  const records = [...store.finished.values()]
    .filter((record) => isUnreported(record) && record.project === project)
    .slice(0, REPORTED_AT_ONCE_MAX);

  for (const record of records) store.replaceRecord(asReported(record));
  return records.map((record) => lateText(record));
}
