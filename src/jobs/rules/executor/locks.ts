// Named locks, each held by one job at a time, and the order in which waiting jobs get them.
//
// A job gets all its locks at once, and holds none while it waits. Jobs wait in one queue, and none
// gets a lock for which an earlier one waits, even while that lock is free. So a job with two locks
// is not passed by jobs with one. That order alone could deadlock, since a running job waits for
// the jobs that it submits. `#waiterBefore` says when such a nested job may pass.
import type { JobId, NodeId } from '../../../util/index.ts';
import type { JobReserve } from '../../../protocol/jobs/jobs.ts';
import type { AttemptTable, GrantHolder } from './attempt-table.ts';

/**
 * Origins don't say when a job stops waiting, but ask about once a second. Its locks are kept this
 * long each time.
 */
const KEPT_AFTER_ASKING_MS = 3000;
/**
 * How long locks are kept for a job whose origin is first told that they are free: a few round
 * trips of a LAN.
 */
const KEPT_AFTER_NOTIFYING_MS = 500;
/** A job that asks again within this time has its old place in the queue. */
const PLACE_KEPT_MS = 30_000;
/**
 * A nested job waits at least this long behind another job, unless that one is known to wait for
 * it.
 */
const NESTED_YIELDS_MS_MIN = 10_000;
/** Further jobs get no place, and ask again. */
const WAITERS_MAX = 256;

type Request = Pick<JobReserve, 'job' | 'locks' | 'parent' | 'ancestors' | 'dry_run'>;

/**
 * A place in the queue. An origin's jobs with the same locks and parent share one: the origin
 * decides their order.
 */
interface Waiter {
  readonly origin: NodeId;
  readonly request: Request;
  readonly sinceMs: number;
  readonly askedAtMs: number;
  /** Until when later jobs have to wait behind it. */
  readonly keptUntilMs: number;
  /**
   * Its origin has been told before that the locks are free. If it is still here, it may just be
   * slow to answer.
   */
  readonly wasNotified: boolean;
  /** At its last request it could have had its locks, but no slot, cpus or memory. */
  readonly lacksOnlyRoom: boolean;
}

const placeOf = (origin: NodeId, { locks = [], parent }: Request): string =>
  `${origin} ${parent} ${locks.join()}`;

/** A job shares the locks of its ancestors, which wait for it. */
const isAncestor = (job: JobId, { parent, ancestors = [] }: Request): boolean =>
  job === parent || ancestors.includes(job);

/**
 * A lock is a part of an attempt's grant and is stored nowhere else, so it lasts as long as the
 * lease and the run.
 */
export class Locks {
  readonly #attempts: AttemptTable;
  /** The earliest first. */
  readonly #queue = new Map<string, Waiter>();

  constructor(attempts: AttemptTable) {
    this.#attempts = attempts;
  }

  /**
   * Returns why a job can't have all its locks now, and queues it. Returns null if the job can have
   * them.
   * @param hasRoom whether the job gets its lease if it can have the locks
   */
  obstacle(origin: NodeId, request: Request, hasRoom: boolean, nowMs: number): string | null {
    if (request.locks === undefined) return null;
    for (const [place, { askedAtMs }] of this.#queue)
      if (nowMs - askedAtMs > PLACE_KEPT_MS) this.#queue.delete(place);

    const place = placeOf(origin, request);
    const queued = this.#queue.get(place);
    const thisRequest = { request, askedAtMs: nowMs, keptUntilMs: nowMs + KEPT_AFTER_ASKING_MS };
    const waiter = {
      origin,
      sinceMs: nowMs,
      wasNotified: false,
      lacksOnlyRoom: false,
      ...queued,
      ...thisRequest,
    };

    const obstacle = this.#obstacleOf(waiter, nowMs);
    if (request.dry_run) return obstacle;

    const getsLease = obstacle === null && hasRoom;
    const mayJoinQueue = obstacle !== null && this.#queue.size < WAITERS_MAX;
    if (getsLease) this.#queue.delete(place);
    else if (queued !== undefined || mayJoinQueue)
      this.#queue.set(place, { ...waiter, lacksOnlyRoom: obstacle === null });
    return obstacle;
  }

  /**
   * An attempt has given up these locks.
   * @returns the origins whose turn it is
   */
  release(names: readonly string[], nowMs: number): NodeId[] {
    const toNotify = new Set<NodeId>();
    for (const [place, waiter] of this.#queue) {
      const isConcerned =
        waiter.keptUntilMs > nowMs && names.some((name) => waiter.request.locks?.includes(name));
      if (!isConcerned || this.#obstacleOf(waiter, nowMs) !== null) continue;
      const keptUntilMs = waiter.wasNotified ? waiter.keptUntilMs : nowMs + KEPT_AFTER_NOTIFYING_MS;
      this.#queue.set(place, { ...waiter, keptUntilMs, wasNotified: true });
      toNotify.add(waiter.origin);
    }
    return [...toNotify];
  }

  #obstacleOf(asker: Waiter, nowMs: number): string | null {
    const holders = this.#attempts.grantHolders();
    for (const name of asker.request.locks ?? []) {
      const holder = holders.find(
        ({ job, grant }) => grant.locks?.includes(name) && !isAncestor(job, asker.request),
      );
      if (holder !== undefined) return `has given the lock ${name} to job ${holder.job}`;
    }
    const ancestors = holders.filter(({ job }) => isAncestor(job, asker.request));
    const before = this.#waiterBefore(asker, ancestors, nowMs);
    return before === null
      ? null
      : `keeps the lock ${before.name} for job ${before.job}, which has waited longer`;
  }

  /**
   * The first job in the queue behind which the asker has to wait, with a lock that both want.
   * @param ancestors those of the asker that run here. They don't end before the asker has run, so
   *   it passes each job that may wait for one of them: for its lock, for its slot, or behind
   *   another such job
   */
  #waiterBefore(
    asker: Waiter,
    ancestors: readonly GrantHolder[],
    nowMs: number,
  ): { job: JobId; name: string } | null {
    const ownPlace = placeOf(asker.origin, asker.request);
    const stuckLocks = new Set(ancestors.flatMap(({ grant }) => grant.locks ?? []));
    for (const [place, waiter] of this.#queue) {
      if (place === ownPlace) break;
      if (waiter.keptUntilMs <= nowMs) continue;
      const { job, locks = [] } = waiter.request;
      const mayWaitForSlot = waiter.lacksOnlyRoom && ancestors.length > 0;
      const mayWaitForAncestor = mayWaitForSlot || locks.some((name) => stuckLocks.has(name));
      if (mayWaitForAncestor) {
        for (const name of locks) stuckLocks.add(name);
        continue;
      }
      const name = locks.find((one) => asker.request.locks?.includes(one));
      if (name !== undefined && !hasYieldedEnough(asker, waiter, nowMs)) return { job, name };
    }
    return null;
  }
}

/**
 * A job may also wait for a nested one by way of other nodes, which this node can't see. So a
 * nested job yields only for as long as the other had waited before it came. That time doubles with
 * each job that passes, so the other job still gets its turn.
 */
function hasYieldedEnough(asker: Waiter, before: Waiter, nowMs: number): boolean {
  if (asker.request.parent === null) return false;
  return nowMs - asker.sinceMs >= Math.max(NESTED_YIELDS_MS_MIN, asker.sinceMs - before.sinceMs);
}
