import { type JobId, type NodeId, RecentMap } from '../../../util/index.ts';
import type { Load } from '../../../protocol/facts.ts';
import { freeSlots, hasSlotlessCapacity, type Candidate, type NodeView } from './candidate.ts';
import { LockWaits } from './lock-waits.ts';

/** A node that refused is asked again once it reports a free slot at least this much later, or by `job.slot_free`. */
const ASK_AGAIN_MS = 250;
/** A nested job that could not borrow its parent's slot asks for it again after this. */
const LEND_AGAIN_MS = 500;
const LENDS_KEPT_MAX = 1024;

/** Remembers what nodes said in their replies to requests for slots, which is fresher than their heartbeats. */
export class NodeReplies {
  readonly locks = new LockWaits();
  readonly #loads = new Map<NodeId, { readonly load: Load; readonly atMs: number }>();
  /** Nodes that will send `job.slot_free`, with the time of their refusal; the oldest first. */
  readonly #waitingAt = new Map<NodeId, number>();
  /** What nodes last said of why they had no slot, to follow their names. */
  readonly #whyFull = new Map<NodeId, string>();
  /**
   * Nodes that refused a job which needs no slot. Until the next retry, such jobs ask them only as other jobs would.
   */
  readonly #fullForSlotless = new Set<NodeId>();
  readonly #lendAskedAt = new RecentMap<JobId, number>(LENDS_KEPT_MAX);

  /** The nodes with their freshest load and our own reservations under way. */
  candidates(views: readonly NodeView[], inFlight: ReadonlyMap<NodeId, number>): Candidate[] {
    if (this.#loads.size + this.#waitingAt.size > views.length)
      this.#forgetAllBut(new Set(views.map((view) => view.id)));
    return views.map((view) => {
      const own = this.#loads.get(view.id);
      const fresher = own !== undefined && !view.isSelf && own.atMs >= view.loadAtMs ? own : null;
      return {
        ...view,
        load: fresher === null ? view.load : fresher.load,
        loadAtMs: fresher === null ? view.loadAtMs : fresher.atMs,
        inFlight: inFlight.get(view.id) ?? 0,
      };
    });
  }

  noteLoad(node: NodeId, load: Load, nowMs: number): void {
    this.#loads.set(node, { load, atMs: nowMs });
  }

  /** Counts the node as full, whatever its load says, until it reports a free slot or its retry is due. */
  noteFull(node: NodeId, nowMs: number, why = 'is full'): void {
    this.#whyFull.set(node, why);
    const known = this.#loads.get(node);
    if (known !== undefined) this.#loads.set(node, { ...known, load: { ...known.load, slots_free: 0 } });
    this.#waitingAt.delete(node);
    this.#waitingAt.set(node, nowMs);
  }

  noteFullForSlotless(node: NodeId): void {
    this.#fullForSlotless.add(node);
  }

  whyFull(node: NodeId): string {
    return this.#whyFull.get(node) ?? 'is full';
  }

  /** The node has reported a free slot, so at least one counts as free there, whatever its load says. */
  noteSlotFree(node: NodeId, load: Load, nowMs: number): void {
    this.locks.reopen(node);
    this.#loads.set(node, { load: { ...load, slots_free: Math.max(1, load.slots_free) }, atMs: nowMs });
    this.#waitingAt.delete(node);
  }

  /** An attempt of ours ended on the node, so what the attempt held counts as free until the node's next report. */
  noteEnded(node: NodeId, slotless = false): void {
    this.locks.reopen(node);
    this.#fullForSlotless.delete(node);
    const known = this.#loads.get(node);
    if (known === undefined) return;
    const { load } = known;
    const freed =
      slotless && load.jobs_slotless !== undefined
        ? { jobs_slotless: Math.max(0, load.jobs_slotless - 1) }
        : { slots_free: load.slots_free + 1 };
    this.#loads.set(node, {
      load: { ...load, jobs_running: Math.max(0, load.jobs_running - 1), ...freed },
      atMs: known.atMs,
    });
  }

  /** Whether a nested job may ask for its parent's slot now: not within LEND_AGAIN_MS after `noteLendAsked`. */
  mayAskToLend(job: JobId, nowMs: number): boolean {
    const askedAtMs = this.#lendAskedAt.get(job);
    return askedAtMs === undefined || nowMs - askedAtMs >= LEND_AGAIN_MS;
  }

  noteLendAsked(job: JobId, nowMs: number): void {
    this.#lendAskedAt.set(job, nowMs);
  }

  forget(node: NodeId): void {
    this.#loads.delete(node);
    this.#waitingAt.delete(node);
    this.#whyFull.delete(node);
    this.#fullForSlotless.delete(node);
  }

  /** Lets the nodes that refused longest ago be asked again, because their `job.slot_free` may have been lost. */
  stopWaitingAtOldest(count: number): void {
    this.#fullForSlotless.clear();
    this.locks.reopen();
    for (const node of [...this.#waitingAt.keys()].slice(0, count)) this.#waitingAt.delete(node);
  }

  /** If no slot is known to be free, one request at a time. After a refusal, none until one is free or a retry due. */
  isWorthAsking(node: Candidate, slotless = false): boolean {
    if (node.facts.slots === 0 || !node.reachable || node.state !== 'alive') return false;
    if (slotless && hasSlotlessCapacity(node) && !this.#fullForSlotless.has(node.id)) return true;
    const refusedAtMs = this.#waitingAt.get(node.id);
    if (refusedAtMs !== undefined) return node.loadAtMs > refusedAtMs + ASK_AGAIN_MS && freeSlots(node) > 0;
    return freeSlots(node) > 0 || node.inFlight === 0;
  }

  #forgetAllBut(known: ReadonlySet<NodeId>): void {
    for (const node of [...this.#loads.keys(), ...this.#waitingAt.keys()]) {
      if (!known.has(node)) this.forget(node);
    }
  }
}
