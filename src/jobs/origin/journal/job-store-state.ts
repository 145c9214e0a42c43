// A job is `open` until it has `finished`, and `dropped` once its record is deleted. `late`
// replaces the record when an outcome or notice comes afterwards. `place` is the node and lease of
// an attempt. `requeued` means that the attempt did not start, `rerun` that its outcome is unknown
// and another follows. Unless the executor said that it is `over`, it may still run: it is then
// `loose` until it is `settled`, which means that no more news of it is expected.
import {
  type AttemptKey,
  attemptName,
  type JobId,
  type MeshId,
  RecentMap,
} from '../../../util/index.ts';
import type { JobRecord } from '../../../protocol/job-record.ts';
import type {
  DroppedEntry,
  OpenEntry,
  OriginEntry,
  PlaceEntry,
} from '../../../protocol/journal-entries.ts';

export const DROPPED_KEPT_MAX = 10_000;
const NESTED_KNOWN_MAX = 4096;

/**
 * An attempt for which the origin no longer waits, but which may still run. Its journal entry is
 * called `loose`.
 */
export interface UnresolvedEntry extends AttemptKey {
  readonly place: PlaceEntry;
  /** Its node is told to end it once that node is in reach, since nobody needs its result. */
  readonly unwanted: boolean;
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

  /**
   * Entries that change an open job, such as `started`, have no effect on a job that is not open.
   */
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
      case 'loose':
        this.#unresolved.set(attemptName(entry), entry);
        return;
      case 'settled':
        this.#unresolved.delete(attemptName(entry));
        return;
      case 'dropped':
        this.finished.delete(entry.job);
        this.dropped.set(entry.job, entry);
        return;
      default: {
        const open = this.open.get(entry.job);
        if (open === undefined) return;
        if (entry.e === 'rerun' && !entry.over && open.place !== null) {
          const { job, attempt, place } = open;
          this.#unresolved.set(attemptName({ job, attempt }), {
            job,
            attempt,
            place,
            unwanted: true,
          });
        }
        this.open.set(entry.job, withChange(open, entry));
      }
    }
  }

  /** Assigns this mesh to jobs without one. The first release did not record a job's mesh. */
  assignMissingMesh(mesh: MeshId): void {
    for (const [job, entry] of this.open)
      this.open.set(job, { ...entry, mesh: entry.mesh ?? mesh });
    for (const [job, record] of this.finished)
      this.finished.set(job, { ...record, mesh: record.mesh ?? mesh });
    for (const [job, entry] of Array.from(this.dropped))
      this.dropped.set(job, { ...entry, mesh: entry.mesh ?? mesh });
  }

  entries(): OriginEntry[] {
    return [
      ...this.dropped.values(),
      ...[...this.finished].map(
        ([job, record]) => ({ e: 'finished', record, parent: this.parents.get(job) }) as const,
      ),
      ...this.open.values(),
      ...this.unresolved.map((entry) => ({ e: 'loose', ...entry }) as const),
    ];
  }
}

type Change = Extract<
  OriginEntry,
  { e: 'started' | 'requeued' | 'rerun' | 'cancel' | 'detached' | 'stdin_ended' }
>;

function withChange(open: OpenEntry, entry: Change): OpenEntry {
  switch (entry.e) {
    case 'started':
      return { ...open, attempt: entry.attempt, place: entry.place, queue_ms: entry.queue_ms };
    case 'requeued':
      return { ...open, attempt: entry.attempt + 1, place: null, stdin_bytes: null };
    case 'rerun': {
      const { place, avoided } = open;
      const isNew = place !== null && !avoided.includes(place.node);
      return {
        ...open,
        attempt: entry.attempt + 1,
        place: null,
        stdin_bytes: null,
        lost_at: place ?? open.lost_at,
        reruns: [...open.reruns, entry.text],
        avoided: isNew ? [...avoided, place.node] : avoided,
        stdout_before: entry.stdout_before,
        stderr_before: entry.stderr_before,
      };
    }
    case 'cancel':
      return { ...open, cancel_asked: true };
    case 'detached': {
      // Here this means that the job went to the background (`durable`), not that a link is lost.
      // With `values_apart`, its variables, which may be secrets, are stored in a file of their own
      // instead of the journal.
      const { environment = open.environment, values_apart: apart = open.values_apart } = entry;
      return { ...open, spec: { ...open.spec, durable: true }, environment, values_apart: apart };
    }
    case 'stdin_ended':
      return { ...open, stdin_bytes: entry.bytes };
  }
}
