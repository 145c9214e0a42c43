import type { JobRecord } from '../../../protocol/jobs/job-record.ts';
import { asBackgroundJob } from '../../../protocol/jobs/job-spec.ts';
import type {
  DroppedEntry,
  OpenEntry,
  OriginEntry,
  PlaceEntry,
} from '../../../protocol/jobs/journal-entries.ts';
import {
  type AttemptKey,
  attemptName,
  type JobId,
  type MeshId,
  RecentMap,
} from '../../../util/index.ts';
import { fillInMesh } from '../../rules/executor/attempt-records.ts';

export const DROPPED_KEPT_MAX = 10_000;
const NESTED_KNOWN_MAX = 4096;

/** An attempt for which the origin no longer waits, but which may still run. */
export interface UnresolvedEntry extends AttemptKey {
  readonly place: PlaceEntry;
  /** Its node is told to end it once that node is in reach, since nobody needs its result. */
  readonly mustBeEnded: boolean;
}

export function journalEntryOfUnresolved({
  job,
  attempt,
  place,
  mustBeEnded,
}: UnresolvedEntry): OriginEntry {
  return { e: 'loose', job, attempt, place, unwanted: mustBeEnded };
}

/**
 * The state that results from an origin's journal. Loading and appending share this code, so they
 * can't disagree.
 */
export class JobStoreState {
  readonly open = new Map<JobId, OpenEntry>();
  /** In the order in which they finished. */
  readonly finished = new Map<JobId, JobRecord>();
  readonly dropped = new RecentMap<JobId, DroppedEntry>(DROPPED_KEPT_MAX);
  /** The parent job of each nested job, including finished ones. */
  readonly parents = new RecentMap<JobId, JobId>(NESTED_KNOWN_MAX);
  readonly #unresolved = new Map<string, UnresolvedEntry>();

  get unresolved(): readonly UnresolvedEntry[] {
    return [...this.#unresolved.values()];
  }

  isUnresolved(job: JobId, attempt: number): boolean {
    return this.#unresolved.has(attemptName({ job, attempt }));
  }

  apply(entry: OriginEntry): void {
    switch (entry.e) {
      case 'open':
        this.open.set(entry.job, entry);
        if (entry.parent !== null) this.parents.set(entry.job, entry.parent);
        return;
      case 'finished':
        this.open.delete(entry.record.job);
        if (entry.parent !== undefined) this.parents.set(entry.record.job, entry.parent);
        this.finished.set(entry.record.job, entry.record);
        return;
      case 'late':
        if (this.finished.has(entry.record.job)) this.finished.set(entry.record.job, entry.record);
        return;
      case 'dropped':
        this.finished.delete(entry.job);
        this.dropped.set(entry.job, entry);
        return;
      case 'loose':
        return this.#addUnresolved({ ...entry, mustBeEnded: entry.unwanted });
      case 'settled':
        this.#unresolved.delete(attemptName(entry));
        return;
      default:
        return this.#changeOpenJob(entry);
    }
  }

  #addUnresolved({ job, attempt, place, mustBeEnded }: UnresolvedEntry): void {
    this.#unresolved.set(attemptName({ job, attempt }), { job, attempt, place, mustBeEnded });
  }

  #changeOpenJob(change: Change): void {
    const open = this.open.get(change.job);
    if (open === undefined) return;

    const { job, attempt, place } = open;
    const mayLeaveAttemptRunning = change.e === 'rerun' && !change.over;
    if (mayLeaveAttemptRunning && place !== null)
      this.#addUnresolved({ job, attempt, place, mustBeEnded: true });

    this.open.set(job, withChange(open, change));
  }

  assignMissingMesh(mesh: MeshId): void {
    for (const jobs of [this.open, this.finished, this.dropped]) fillInMesh(jobs, mesh);
  }

  /** The fewest entries that add up to this state. */
  entries(): OriginEntry[] {
    return [
      ...this.dropped.values(),
      ...[...this.finished].map(
        ([job, record]) => ({ e: 'finished', record, parent: this.parents.get(job) }) as const,
      ),
      ...this.open.values(),
      ...this.unresolved.map(journalEntryOfUnresolved),
    ];
  }
}

type Change = Extract<
  OriginEntry,
  { e: 'started' | 'requeued' | 'rerun' | 'tried' | 'cancel' | 'detached' | 'stdin_ended' }
>;

function withChange(open: OpenEntry, change: Change): OpenEntry {
  switch (change.e) {
    case 'started':
      return { ...open, attempt: change.attempt, place: change.place, queue_ms: change.queue_ms };
    case 'requeued':
      return queuedAfter(open, change.attempt);
    case 'rerun':
      return queuedAfterLostAttempt(open, change);
    case 'tried':
      return queuedAfterFailedTry(open, change);
    case 'cancel':
      return { ...open, cancel_asked: true };
    case 'detached':
      return movedToBackground(open, change);
    case 'stdin_ended':
      return { ...open, stdin_bytes: change.bytes };
  }
}

function queuedAfter(open: OpenEntry, attempt: number): OpenEntry {
  return { ...open, attempt: attempt + 1, place: null, stdin_bytes: null };
}

function queuedAfterLostAttempt(
  open: OpenEntry,
  rerun: Extract<Change, { e: 'rerun' }>,
): OpenEntry {
  const { place, avoided } = open;
  const isFirstLossOnNode = place !== null && !avoided.includes(place.node);
  return {
    ...queuedAfter(open, rerun.attempt),
    lost_at: place ?? open.lost_at,
    reruns: [...open.reruns, rerun.text],
    avoided: isFirstLossOnNode ? [...avoided, place.node] : avoided,
    stdout_before: rerun.stdout_before,
    stderr_before: rerun.stderr_before,
  };
}

function queuedAfterFailedTry(open: OpenEntry, tried: Extract<Change, { e: 'tried' }>): OpenEntry {
  const { failed_try, stdout_before, stderr_before } = tried;
  return {
    ...queuedAfter(open, failed_try.attempt),
    // An empty stdin is empty for the second try, too. Any other has to be sent again.
    stdin_bytes: open.stdin_bytes === 0 ? 0 : null,
    failed_try,
    stdout_before,
    stderr_before,
  };
}

function movedToBackground(open: OpenEntry, change: Extract<Change, { e: 'detached' }>): OpenEntry {
  return {
    ...open,
    spec: asBackgroundJob(open.spec),
    environment: change.environment ?? open.environment,
    values_apart: change.values_apart ?? open.values_apart,
  };
}
