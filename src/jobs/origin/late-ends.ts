// An attempt that the origin has given up may end after all. Such an end takes the order of any
// other: the changes come home or are held, the record is written, and only then the executor may
// forget it. The user is told of it with the next job of the same project.
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import { endedByItself, type JobEnded } from '../../protocol/jobs/jobs.ts';
import type { JobEnd } from '../../sync/index.ts';
import { type AttemptKey, attemptName, type JobId, type NodeId } from '../../util/index.ts';
import { hasPendingChanges, lateText } from '../rules/node-away-text.ts';
import type { UnresolvedAttempt } from '../rules/scheduling/origin-job.ts';
import type { JobStore } from './journal/job-store.ts';
import type { ProjectSync, SharedState } from './shared-state.ts';
import { lateRecordOf, returningRecordOf, withChanges } from './records/job-records.ts';
import { withoutApplyAdvice, withRemedies } from './records/record-notices.ts';

const REPORTED_AT_ONCE_MAX = 3;

export const asReported = (record: JobRecord): JobRecord => ({ ...record, untold: undefined });

interface LateEnd {
  readonly unresolved: UnresolvedAttempt;
  readonly ended: JobEnded;
}

export class LateEnds {
  readonly #shared: SharedState;
  readonly #returns: ProjectSync['returns'];
  /** The jobs whose changes are to come home, with their nodes. */
  readonly #expected = new Map<JobId, NodeId>();
  /** The ends that wait for a round, by the names of their attempts. */
  readonly #returning = new Map<string, LateEnd>();
  /** The jobs whose changes were cut off on their way home, and are on it again. */
  readonly #refetched = new Set<JobId>();

  constructor(shared: SharedState) {
    this.#shared = shared;
    this.#returns = shared.projects.returns;
  }

  /** Whether rounds still have to reckon with the job, although it was given up. */
  isOpen(job: JobId): boolean {
    const isReturning = this.#returning.values().some(({ ended }) => ended.job === job);
    return isReturning || this.#expected.has(job) || this.#refetched.has(job);
  }

  /** The record that is shown while the job's late changes wait for a round; else null. */
  returningRecord(record: JobRecord): JobRecord | null {
    const detail = `brings changes back from ${record.executed_on}`;
    if (this.#refetched.has(record.job)) return returningRecordOf(record, detail);

    const end = this.#returning.get(attemptName(record));
    if (end === undefined || !awaitsOutcome(record, end.ended)) return null;
    return returningRecordOf(withLateOutcome(record, end), detail);
  }

  /**
   * Stops waiting for the changes of a late end.
   * @returns false if none are waited for
   */
  giveUpChanges(job: JobId): boolean {
    const record = this.#shared.store.finished.get(job);
    if (record === undefined || this.returningRecord(record) === null) return false;

    this.#returns.giveUp(job);
    return true;
  }

  /** The attempt's node is back, and is being asked what became of the attempt. */
  onAsked(key: AttemptKey, node: NodeId): void {
    if (!this.#isWanted(key)) return;
    this.#expected.set(key.job, node);
    this.#returns.expectEnd(key);
  }

  /** Notes the cancellations of the gap, and fetches the changes that it has cut off. */
  onLinkUp(node: NodeId): void {
    for (const { job, endRequest } of this.#shared.jobs.values())
      if (endRequest !== null) this.#returns.noteAbandoned(job, node);

    for (const end of this.#returns.cutOffAt(node)) {
      if (this.#refetched.has(end.job)) continue;

      const record = this.#shared.store.finished.get(end.job);
      if (record?.background === true && hasPendingChanges(record)) void this.#refetch(record, end);
    }
  }

  async #refetch(record: JobRecord, end: JobEnd): Promise<void> {
    const { store, isDaemonEnding, answerWaits } = this.#shared;
    this.#refetched.add(end.job);
    const returned = await this.#returns.bringBack(end);
    if (isDaemonEnding()) return;

    this.#refetched.delete(end.job);
    store.replaceRecord(withChanges(withoutApplyAdvice(record), returned));
    this.#returns.finished(end.job);
    answerWaits(end.job);
  }

  onLinkDown(node: NodeId): void {
    for (const [job, asked] of this.#expected) if (asked === node) this.stopExpecting(job);
  }

  /** No end of the job will come for now, so its attempt counts as lost again. */
  stopExpecting(job: JobId): void {
    if (this.#expected.delete(job)) this.#returns.finished(job);
  }

  /**
   * `job.start` was lost with the link, so nothing has run, and the user can safely run the job
   * again.
   */
  onNeverStarted({ job, place }: UnresolvedAttempt): void {
    const { store } = this.#shared;
    const record = store.finished.get(job);
    if (record?.reason !== 'unknown' || record.attempts > 1) return;

    const message = `${place.name} went out of reach before it got the command; nothing was run`;
    const error = { code: 'node_unreachable', message };
    store.replaceRecord({ ...withoutApplyAdvice(record), late: true, reason: 'refused', error });
  }

  /** If this daemon ends first, the attempt stays unresolved, and the next one gets its end anew. */
  async onEnded(end: LateEnd): Promise<void> {
    const { unresolved, ended } = end;
    this.#expected.delete(ended.job);

    if (this.#returns.nodeOf(ended) !== unresolved.place.node) {
      const tellsSomethingNew = ended.outcome.kind !== 'unknown';
      return this.#close(end, (record) =>
        tellsSomethingNew && awaitsOutcome(record, ended) ? withLateOutcome(record, end) : record,
      );
    }

    this.#returning.set(attemptName(ended), end);
    const updated = await this.#settleChanges(end);
    if (this.#shared.isDaemonEnding()) return;

    this.#returning.delete(attemptName(ended));
    this.#close(end, updated);
  }

  /**
   * Brings the attempt's changes home, or has them held.
   * @returns the function that notes the end and the changes in the job's record
   */
  async #settleChanges(end: LateEnd): Promise<(record: JobRecord) => JobRecord> {
    const { ended } = end;

    if (endedByItself(ended.outcome) && this.#isWanted(ended)) {
      const returned = await this.#returns.bringBack(ended);
      return (record) => withChanges(withLateOutcome(record, end), returned);
    }

    const notice = this.#returns.holdLateChanges(ended);
    const returned = await this.#returns.resultOfHolding(ended);
    const mayBeHeld = returned === null || returned.changes.held_back.length > 0;
    const remedies = notice !== null && mayBeHeld ? [notice] : [];
    return (record) => {
      if (!awaitsOutcome(record, ended)) return withRemedies(record, remedies);
      const late = withLateOutcome(record, end);
      return returned === null ? withRemedies(late, remedies) : withChanges(late, returned);
    };
  }

  /** While a later attempt is under way, the job has no record to update, and `wait` goes on. */
  #close({ unresolved }: LateEnd, updated: (record: JobRecord) => JobRecord): void {
    const { store, acks, jobs, answerWaits } = this.#shared;
    const { job, place } = unresolved;
    const record = store.finished.get(job);
    if (record !== undefined) store.replaceRecord(updated(record));

    store.noteResolved(unresolved);
    acks.sendOnceJournalIsOnDisk(place.node, unresolved);
    if (jobs.has(job)) return;

    if (record !== undefined && !this.isOpen(job)) this.#returns.finished(job);
    answerWaits(job);
  }

  /** Whether it is the attempt of a background job that was neither cancelled nor run again. */
  #isWanted(key: AttemptKey): boolean {
    const { finished, unresolved } = this.#shared.store;
    const record = finished.get(key.job);
    const isWanted = unresolved.some(
      ({ job, attempt, mustBeEnded }) => job === key.job && attempt === key.attempt && !mustBeEnded,
    );
    return isWanted && record !== undefined && awaitsOutcome(record, key);
  }
}

/** A late outcome replaces neither that of a later attempt, nor a cancellation between two. */
const awaitsOutcome = (record: JobRecord, { attempt }: AttemptKey): boolean =>
  record.attempts <= attempt && record.reason === 'unknown';

function withLateOutcome(record: JobRecord, { unresolved, ended }: LateEnd): JobRecord {
  const facts = { finishedMs: Date.now(), cancelAsked: unresolved.mustBeEnded };
  return { ...lateRecordOf(record, unresolved.place, ended, facts), untold: true };
}

/** Notices about a project's late results that were never reported. Marks these as reported. */
export function takeLateResultNotices(project: string | undefined, store: JobStore): string[] {
  const records = store.finished
    .values()
    .filter((record) => record.untold === true && record.project === project)
    .take(REPORTED_AT_ONCE_MAX)
    .toArray();

  for (const record of records) store.replaceRecord(asReported(record));
  return records.map((record) => lateText(record));
}
