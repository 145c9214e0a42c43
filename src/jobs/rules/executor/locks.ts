import { type AttemptKey, type NodeId, RecentMap } from '../../../util/index.ts';
import type { JobMessageOf } from '../../../protocol/jobs.ts';
import type { AttemptTable } from './attempt-table.ts';

/** How long a free lock is kept for the origin whose turn it is: a few round trips of a LAN. */
export const LOCK_KEPT_MS = 500;
/** A waiting origin asks about once a second. After this long without a request it loses its place in the queue. */
const PLACE_KEPT_MS = 5000;
const NAMES_MAX = 1024;

type Request = Pick<JobMessageOf<'job.reserve'>, 'locks' | 'parent' | 'ancestors' | 'dry_run'>;

/**
 * Named locks, each held by one job at a time. A lock is a part of an attempt's grant and is stored nowhere else,
 * so it lasts exactly as long as the attempt's lease and run. Origins that wait for a lock get it in turns.
 */
export class Locks {
  readonly #attempts: AttemptTable;
  /** For each name, the origins that wait for it in their order, each with the time of its last request. */
  readonly #waiting = new RecentMap<string, Map<NodeId, number>>(NAMES_MAX);
  readonly #kept = new RecentMap<string, { readonly origin: NodeId; readonly untilMs: number }>(NAMES_MAX);

  constructor(attempts: AttemptTable) {
    this.#attempts = attempts;
  }

  /** Returns why a job can't have all its locks now, and queues its origin. Returns null if the job can have them. */
  obstacle(from: NodeId, request: Request, nowMs: number): string | null {
    for (const name of request.locks ?? []) {
      const holder = this.#holderOf(name, request);
      const kept = this.#kept.get(name);
      if (holder === undefined && (kept === undefined || kept.origin === from || kept.untilMs <= nowMs)) continue;
      if (!request.dry_run) this.#waiting.set(name, (this.#waiting.get(name) ?? new Map()).set(from, nowMs));
      return `has given the lock ${name} to ${holder === undefined ? 'a job that waited longer' : `job ${holder.job}`}`;
    }
    return null;
  }

  /** An attempt has given up these locks. @returns the origins whose turn it is */
  release(names: readonly string[], nowMs: number): NodeId[] {
    return names.flatMap((name) => {
      this.#kept.delete(name);
      const waiting = this.#waiting.get(name) ?? new Map<NodeId, number>();
      for (const [origin, askedAtMs] of waiting) {
        waiting.delete(origin);
        if (nowMs - askedAtMs > PLACE_KEPT_MS) continue;
        this.#kept.set(name, { origin, untilMs: nowMs + LOCK_KEPT_MS });
        return [origin];
      }
      return [];
    });
  }

  /** The attempt that holds the lock against this job. A job shares the locks of its ancestors, which wait for it. */
  #holderOf(name: string, { parent, ancestors = [] }: Request): AttemptKey | undefined {
    return this.#attempts
      .grantHolders()
      .find(({ job, grant }) => grant.locks?.includes(name) === true && job !== parent && !ancestors.includes(job));
  }
}
