// No node knows all free slots, so an origin asks: first the best node, and after a refusal the
// next. A full node sends `job.slot_free` later.
import type { JobMessageOf } from '../../../protocol/jobs/jobs.ts';
import type { NodeId } from '../../../util/index.ts';
import { type Candidate, freeSlots } from './candidate.ts';
import { placementOf, type Possible } from './job-placement.ts';
import { type OriginJob, termsOf, withoutMemoryNeed } from './job-table.ts';
import type { CopyRequest } from './origin-job.ts';
import type { OriginState } from './origin-state.ts';
import type { RankedCandidate } from './placement.ts';
import type { QueueWatch } from './queue-watch.ts';
import { copyRequestOf } from './reserve-message.ts';
import type { ReservingState, SlotExchange } from './slot-exchange.ts';

/** How many nodes are asked in a row before a job goes back to the queue. */
const NODES_TRIED_MAX = 4;
/** How many queued jobs are tried for a free slot that the first in the queue cannot use. */
const LOOK_AHEAD_JOBS_MAX = 32;
/**
 * Nodes are asked again for waiting jobs this often, ± a quarter, because `job.slot_free` may be
 * lost.
 */
export const RETRY_MS = 1000;
/**
 * After this time a job stops waiting for memory, since the commands that use the memory may never
 * end.
 */
export const MEMORY_WAIT_MS_MAX = 600_000;

interface PlaceableJob {
  readonly job: OriginJob;
  readonly placement: Possible;
}

/** Queued jobs that either all need a slot, or all need none. */
interface WaitingLine {
  readonly isSlotless: boolean;
  /** Lists them in order. That takes time, so it is called only if a node is worth asking. */
  readonly jobs: () => OriginJob[];
}

/**
 * Decides which nodes are asked for slots, and for which jobs first.
 *
 * O4 The queue's order holds among jobs that could take the same slot (`dispatch`).
 */
export class SlotSearch {
  readonly #shared: OriginState;
  readonly #queue: QueueWatch;
  readonly #exchange: SlotExchange;
  #retryAtMs: number | null = null;

  constructor(shared: OriginState, queue: QueueWatch, exchange: SlotExchange) {
    this.#shared = shared;
    this.#queue = queue;
    this.#exchange = exchange;
  }

  get retryAtMs(): number | null {
    return this.#retryAtMs;
  }

  /** Asks nodes to take the waiting jobs, in order. Jobs that need no slot come first. */
  dispatch(nowMs: number): void {
    const { table } = this.#shared;
    if (table.queuedCount === 0) return;

    const slotless = { isSlotless: true, jobs: () => table.slotlessQueued() };
    const withSlots = { isSlotless: false, jobs: () => table.queued(nowMs, this.#lookAhead) };

    let nodes = this.#shared.candidates();
    nodes = this.#askInOrder(slotless, nodes, nowMs);
    nodes = this.#askParentsToLend(nodes, nowMs);
    this.#askInOrder(withSlots, nodes, nowMs);
  }

  onRefused(from: NodeId, refusal: JobMessageOf<'job.refused'>, nowMs: number): void {
    const job = this.#exchange.noteRefusal(from, refusal, nowMs);
    if (job === null) return;

    const { state } = job;
    if (state.kind === 'reserving' && state.node === from) this.tryNext(job, state, nowMs);
    else this.#queue.reconsider(refusal.job, nowMs);
  }

  onReserveTimeout(job: OriginJob, state: ReservingState, nowMs: number): void {
    this.#exchange.noteSilence(job, state.node, nowMs);
    this.tryNext(job, state, nowMs);
  }

  tryNext(job: OriginJob, state: ReservingState, nowMs: number): void {
    const queued: OriginJob = { ...job, state: { kind: 'queued' } };
    this.#shared.table.put(queued);

    const tried = [...state.tried, state.node];
    const isAsked =
      tried.length < NODES_TRIED_MAX &&
      this.#askBestNode(queued, tried, this.#shared.candidates(), nowMs);
    if (!isAsked) this.#shared.announceWaiting(job.submission.job, nowMs);
  }

  scheduleRetry(nowMs: number): void {
    const { table, options } = this.#shared;
    if (table.queuedCount === 0) this.#retryAtMs = null;
    else this.#retryAtMs ??= nowMs + RETRY_MS * (0.75 + 0.5 * options.random.next());
  }

  onTimer(nowMs: number): void {
    if (this.#retryAtMs === null || nowMs < this.#retryAtMs) return;
    this.#retryAtMs = null;

    this.#shared.replies.expireLockAndSlotlessRefusals();
    this.#shared.replies.expireOldestRefusals(NODES_TRIED_MAX);
    this.#queue.reconsiderAll(nowMs);
  }

  /**
   * How far into the queue to look. Jobs with locks extend it, or many of them would hide all jobs
   * behind them.
   */
  get #lookAhead(): number {
    return LOOK_AHEAD_JOBS_MAX + this.#shared.table.lockingCount;
  }

  /**
   * Asks nodes to take one job after the other while any node is worth asking.
   * @returns the nodes, with the slots that have been asked for counted as taken
   */
  #askInOrder(line: WaitingLine, nodesAtFirst: Candidate[], nowMs: number): Candidate[] {
    let nodes = nodesAtFirst;
    const isAnyWorthAsking = (): boolean =>
      nodes.some((node) => this.#shared.replies.isWorthAsking(node, line.isSlotless));
    if (!isAnyWorthAsking()) return nodes;

    const hopelessSignatures = new Set<string>();
    for (const job of line.jobs()) {
      if (!isAnyWorthAsking() || hopelessSignatures.size >= this.#lookAhead) break;
      if (hopelessSignatures.has(job.signature)) continue;

      const isAsked = this.#askBestNode(job, [], nodes, nowMs);
      if (isAsked) nodes = this.#shared.candidates();
      else hopelessSignatures.add(job.signature);
    }
    return nodes;
  }

  /** @returns false if no node is worth asking, or if the job was refused */
  #askBestNode(
    queued: OriginJob,
    tried: readonly NodeId[],
    nodes: readonly Candidate[],
    nowMs: number,
  ): boolean {
    const placeable = this.#placeOrRefuse(queued, nodes, nowMs);
    if (placeable === null) return false;

    const { job, placement } = placeable;
    const askable = this.#askableNodes(placeable, nodes).filter(({ id }) => !tried.includes(id));
    const best = askable.find(hasEnoughMemory);
    if (best === undefined) {
      if (askable.length > 0) this.#noteWaitForMemory(job, nowMs);
      return false;
    }

    const copies = best.isSelf ? copyRequestsOf(job, placement.missingCopies) : [];
    this.#exchange.request(job, best, { tried, copies }, nowMs);
    return true;
  }

  /** The nodes that may have a slot and the locks for the job now, best first. */
  #askableNodes({ job, placement }: PlaceableJob, nodes: readonly Candidate[]): RankedCandidate[] {
    const { slotless } = job.submission.placement;
    const worthAsking = nodes.filter((node) => this.#shared.replies.isWorthAsking(node, slotless));
    const ids = new Set(worthAsking.map(({ id }) => id));

    return preferredNodes(job, placement.ordered).filter(
      ({ id }) => ids.has(id) && !this.#isLockedOut(job, id),
    );
  }

  /** @returns the nodes, as `#askInOrder` does */
  #askParentsToLend(nodesAtFirst: Candidate[], nowMs: number): Candidate[] {
    const { table, replies } = this.#shared;
    let nodes = nodesAtFirst;
    for (const job of table.nestedQueued().slice(0, LOOK_AHEAD_JOBS_MAX)) {
      if (!replies.mayAskToLend(job.submission.job, nowMs)) continue;

      const isAsked = this.#askParentToLend(job, nodes, nowMs);
      if (isAsked) nodes = this.#shared.candidates();
    }
    return nodes;
  }

  /**
   * If no slot is free anywhere, asks this node to run a nested job: its parent may lend one.
   * @returns false if it was not asked
   */
  #askParentToLend(queued: OriginJob, nodes: readonly Candidate[], nowMs: number): boolean {
    const placeable = this.#placeOrRefuse(queued, nodes, nowMs);
    if (placeable === null) return false;

    const { job, placement } = placeable;
    const capable = placement.ordered.filter(({ id }) => !this.#isLockedOut(job, id));
    const hasFreeSlot = ({ id }: RankedCandidate): boolean =>
      nodes.some((node) => node.id === id && freeSlots(node) > 0);
    const thisNode = capable.find(({ isSelf }) => isSelf);
    if (thisNode === undefined || capable.some(hasFreeSlot)) return false;

    this.#shared.replies.noteLendAsked(job.submission.job, nowMs);
    this.#exchange.request(job, thisNode, { tried: [], copies: [] }, nowMs);
    return true;
  }

  /** Null if no node can take the job now. It then waits, or has been refused. */
  #placeOrRefuse(
    queued: OriginJob,
    nodes: readonly Candidate[],
    nowMs: number,
  ): PlaceableJob | null {
    const placement = placementOf(this.#shared, queued, nodes);
    const job = this.#queue.review(queued, placement, nowMs);
    return job === null || placement.kind === 'impossible' ? null : { job, placement };
  }

  #isLockedOut({ submission }: OriginJob, node: NodeId): boolean {
    return this.#shared.replies.locks.isBlocked(node, submission, this.#shared.table);
  }

  #noteWaitForMemory(job: OriginJob, nowMs: number): void {
    const { table } = this.#shared;
    if (job.lowMemorySinceMs === null) table.put({ ...job, lowMemorySinceMs: nowMs });
    else if (nowMs - job.lowMemorySinceMs >= MEMORY_WAIT_MS_MAX) table.put(withoutMemoryNeed(job));
  }
}

/** A score names the usable memory only if that is too little. */
const hasEnoughMemory = ({ score }: RankedCandidate): boolean => score.usableMemoryBytes === null;

/** Leaves out the nodes that the job avoids, as after a lost attempt, unless there are no others. */
function preferredNodes(
  job: OriginJob,
  ranked: readonly RankedCandidate[],
): readonly RankedCandidate[] {
  const unavoided = ranked.filter(({ id }) => !job.avoided.includes(id));
  if (unavoided.length === 0) return ranked;

  // A slotless nested job stays here if it can: only here can the jobs that it submits borrow its
  // parent's slot.
  const prefersThisNode =
    job.submission.placement.slotless === true && termsOf(job).parent !== null;
  const thisNode = prefersThisNode ? unavoided.find(({ isSelf }) => isSelf) : undefined;
  return thisNode === undefined ? unavoided : [thisNode];
}

/**
 * A batch takes its project to other nodes by itself, once the slots here are taken. The project of
 * a nested job may be a tree that belongs to another node.
 */
function copyRequestsOf(job: OriginJob, nodes: readonly RankedCandidate[]): CopyRequest[] {
  const { isOfBatch, parent } = termsOf(job);
  if (isOfBatch === true || parent !== null) return [];

  return nodes.map((ranked) => copyRequestOf(job.submission, ranked));
}
