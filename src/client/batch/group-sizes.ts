import { median, sumOf } from '../../util/index.ts';
import { GROUP_ITEMS_MAX, ITEM_MS_MAX } from '../../protocol/jobs/groups.ts';

/**
 * The overhead of a job even on the fastest link: the daemons schedule it and scan the project's
 * files.
 */
const OVERHEAD_MS_MIN = 100;
/**
 * An item is short if it takes at most this many times a job's overhead. Longer ones gain little
 * from a group.
 */
const SHORT_FACTOR = 4;
/**
 * A group is sized to run this many times a job's overhead, but at most PLANNED_MS_MAX, since its
 * results wait.
 */
const PLANNED_FACTOR = 30;
const PLANNED_MS_MAX = 5000;
/**
 * The batch learns the number of slots only as its jobs get them, so at first it assumes this many.
 */
const SLOTS_MIN = 2;
/** Items are judged short or long once one per slot has ended, or this many if that is fewer. */
const SAMPLES_ENOUGH = 4;
const SAMPLES_MAX = 16;
/** After this many groups that ran none of their items, the batch stops using groups. */
const EMPTY_GROUPS_MAX = 3;
/**
 * Lower limits for a batch with `--halt`, since a running group still starts the rest of its items.
 */
const HALTING = { itemsMax: 16, shortMs: 100 };

/**
 * Decides how many items of a batch go into the next group, by how long the latest items and their
 * dispatch took.
 */
export class GroupSizes {
  readonly #halts: boolean;
  #samples: { readonly itemMs: number; readonly dispatchMs: number }[] = [];
  #emptyGroups = 0;
  #slots = SLOTS_MIN;

  constructor(halts: boolean) {
    this.#halts = halts;
  }

  /**
   * Whether further items should wait for a later group instead of being sent singly now. Until the
   * items have proved short or long, two jobs per slot are sent: one runs, one waits. Items that
   * are almost short get only a short queue.
   */
  hasEnoughJobs(underWay: number, waiting: number): boolean {
    if (this.#needsSamples) return underWay + this.#samples.length >= 2 * this.#slots;
    return this.meanMs <= ITEM_MS_MAX && waiting >= 2 * this.#slots;
  }

  get #needsSamples(): boolean {
    return this.#samples.length < Math.min(this.#slots, SAMPLES_ENOUGH);
  }

  get areItemsShort(): boolean {
    return (
      !this.#needsSamples && this.#emptyGroups < EMPTY_GROUPS_MAX && this.meanMs <= this.shortMs
    );
  }

  get meanMs(): number {
    const sumMs = sumOf(this.#samples, ({ itemMs }) => itemMs);
    return Math.max(1, sumMs / this.#samples.length);
  }

  /** The longest item that is worth putting into a group. */
  get shortMs(): number {
    return this.#halts ? HALTING.shortMs : Math.min(ITEM_MS_MAX, SHORT_FACTOR * this.#overheadMs);
  }

  /**
   * A job's overhead on the links that the batch uses. Syncing files takes about as many round
   * trips as dispatch.
   */
  get #overheadMs(): number {
    if (this.#needsSamples) return OVERHEAD_MS_MIN;
    const usualDispatchMs = median(this.#samples.map(({ dispatchMs }) => dispatchMs));
    return Math.max(OVERHEAD_MS_MIN, 2 * usualDispatchMs);
  }

  /**
   * How many of the waiting items go into the next group. Groups shrink towards the end, so that
   * all slots finish together (factoring; Hummel, Schonberg and Flynn, 1992), but none has less
   * work than a job's overhead.
   */
  next(waiting: number): number {
    if (!this.areItemsShort) return 1;

    const fairShare = waiting / (2 * this.#slots);
    const worthItsOverhead = this.#overheadMs / this.meanMs;
    const wanted = Math.ceil(Math.max(fairShare, worthItsOverhead));

    const plannedMs = Math.min(PLANNED_MS_MAX, PLANNED_FACTOR * this.#overheadMs);
    const withinPlannedTime = Math.floor(plannedMs / this.meanMs);
    const itemsMax = this.#halts ? HALTING.itemsMax : GROUP_ITEMS_MAX;
    return Math.min(wanted, withinPlannedTime, itemsMax);
  }

  /**
   * Records an item's duration.
   * @param dispatchMs the time from asking for a slot to the start, without file sync
   */
  noteItem(itemMs: number, dispatchMs: number): void {
    this.#samples = [...this.#samples.slice(1 - SAMPLES_MAX), { itemMs, dispatchMs }];
  }

  /**
   * An item in a group was slow. The next may be, too, so items are sent singly until they prove
   * short again.
   */
  noteSlow(): void {
    this.#samples = [];
  }

  noteEmptyGroup(): void {
    this.#emptyGroups += 1;
  }

  noteSlotsHeld(slots: number): void {
    this.#slots = Math.max(this.#slots, slots);
  }
}
