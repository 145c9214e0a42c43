import type { NodeId } from '../../../util/index.ts';

/**
 * Limit of origins that wait to be told of a free slot. Any further origin has to ask again by its
 * own timer.
 */
export const WAITERS_MAX = 1024;
/**
 * How long a free slot is kept for the origin that was notified of it: a few round trips of a LAN.
 */
export const HINT_HOLD_MS = 250;
/** How long the slot is kept once that origin has asked for it, while the request is checked. */
const DECISION_HOLD_MS = 2000;

/**
 * What a refused origin waits for: a slot, cpus or memory, or the return of the slot that its job's
 * parent lent.
 */
export type WaitsFor = 'slot' | 'resources' | 'lent';

/**
 * Notifies one waiting origin of each free slot, and reserves the slot for that origin for a
 * moment.
 */
export class WaitingOrigins {
  readonly #waitingForSlot = new Set<NodeId>();
  /**
   * Origins that wait for reserved cpus or memory, so that a free slot alone does not help them.
   */
  readonly #waitingForResources = new Set<NodeId>();
  /**
   * Origins of nested jobs whose parents have lent their slots. `#waitingForSlot` has them, too: a
   * free slot also helps.
   */
  readonly #waitingForLentSlot = new Set<NodeId>();
  /** Until when a free slot is kept for each origin that was notified. */
  readonly #notifiedUntilMs = new Map<NodeId, number>();

  get isEmpty(): boolean {
    return this.#waitingForSlot.size === 0;
  }

  add(origin: NodeId, waitsFor: WaitsFor): void {
    if (this.#waitingForSlot.size + this.#waitingForResources.size >= WAITERS_MAX) return;
    if (waitsFor !== 'resources') this.#waitingForSlot.add(origin);
    else if (!this.#waitingForSlot.has(origin)) this.#waitingForResources.add(origin);
    if (waitsFor === 'lent') this.#waitingForLentSlot.add(origin);
  }

  /**
   * Reserved cpus or memory are free again, so `takeToNotify` may now choose the origins that
   * waited for them.
   */
  onResourcesFreed(): void {
    for (const origin of this.#waitingForResources) this.#waitingForSlot.add(origin);
    this.#waitingForResources.clear();
  }

  /**
   * A lent slot is back with its lender and can be lent again.
   * @returns the origins to notify; they leave the queue
   */
  onLentSlotReturned(): NodeId[] {
    const notified = [...this.#waitingForLentSlot];
    for (const origin of notified) this.#waitingForSlot.delete(origin);
    this.#waitingForLentSlot.clear();
    return notified;
  }

  drop(origin: NodeId): void {
    this.#waitingForSlot.delete(origin);
    this.#waitingForResources.delete(origin);
    this.#waitingForLentSlot.delete(origin);
    this.#notifiedUntilMs.delete(origin);
  }

  onAsked(origin: NodeId, nowMs: number): void {
    if (this.#notifiedUntilMs.has(origin))
      this.#notifiedUntilMs.set(origin, nowMs + DECISION_HOLD_MS);
  }

  onDecided(origin: NodeId): void {
    this.#notifiedUntilMs.delete(origin);
  }

  keptForOthers(origin: NodeId, nowMs: number): number {
    return [...this.#notifiedUntilMs].filter(
      ([other, untilMs]) => other !== origin && untilMs > nowMs,
    ).length;
  }

  /**
   * Takes the origins to notify out of the queue: at most one for each free slot that is not kept
   * for another.
   */
  takeToNotify(slotsFreeFor: (origin: NodeId) => number, nowMs: number): NodeId[] {
    for (const [origin, untilMs] of this.#notifiedUntilMs) {
      if (untilMs <= nowMs) this.#notifiedUntilMs.delete(origin);
    }
    const notified: NodeId[] = [];
    for (const origin of this.#waitingForSlot) {
      // An origin that was notified before can be notified again once its request has been decided.
      if (this.#notifiedUntilMs.has(origin)) continue;
      const slotsKept = this.#notifiedUntilMs.size;
      if (slotsKept >= slotsFreeFor(origin)) continue;

      this.#waitingForSlot.delete(origin);
      this.#waitingForLentSlot.delete(origin);
      this.#notifiedUntilMs.set(origin, nowMs + HINT_HOLD_MS);
      notified.push(origin);
    }
    return notified;
  }

  /** When a kept slot can go to another origin; infinite if no origin waits. */
  nextDeadlineMs(): number {
    return this.isEmpty ? Number.POSITIVE_INFINITY : Math.min(...this.#notifiedUntilMs.values());
  }
}
