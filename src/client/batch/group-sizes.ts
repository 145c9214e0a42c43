import { GROUP_ITEMS_MAX, GROUP_MS_MAX } from '../../protocol/groups.ts';

/** Items that take longer than this gain little from a group. */
export const SHORT_ITEM_MS = 100;
/** A group is planned for less than it may take, so that it seldom has to give items back. */
const PLANNED_MS = 0.6 * GROUP_MS_MAX;
/** Less work than this is not worth another job, since each job scans the project's files. */
const JOB_MS = 100;
/** The batch learns the number of slots only as its jobs get them, so at first it assumes this many. */
const SLOTS_MIN = 4;
const SAMPLES_MIN = 4;
const SAMPLES_MAX = 16;
/** After so many groups that ran nothing, the batch does without groups. */
const IN_VAIN_MAX = 3;
/** The largest group of a batch that may halt, since a running group still starts the rest of its items. */
const HALTING_ITEMS_MAX = 16;

/** Decides how many items of a batch go into the next group, by how long the latest ones took. */
export class GroupSizes {
  readonly #itemsMax: number;
  #latestMs: number[] = [];
  #inVain = 0;
  #slots = SLOTS_MIN;

  constructor(halts: boolean) {
    this.#itemsMax = halts ? HALTING_ITEMS_MAX : GROUP_ITEMS_MAX;
  }

  get areItemsShort(): boolean {
    return this.#latestMs.length >= SAMPLES_MIN && this.#inVain < IN_VAIN_MAX && this.#usualMs <= SHORT_ITEM_MS;
  }

  get #usualMs(): number {
    return Math.max(1, this.#latestMs.reduce((sum, ms) => sum + ms, 0) / this.#latestMs.length);
  }

  /** Groups get smaller towards the end, so that all slots finish together (guided self-scheduling, Polychronopoulos and Kuck). */
  next(waiting: number): number {
    if (!this.areItemsShort) return 1;
    const share = Math.max(waiting / this.#slots, JOB_MS / this.#usualMs);
    return Math.min(this.#itemsMax, Math.floor(PLANNED_MS / this.#usualMs), Math.ceil(share));
  }

  noteItem(tookMs: number): void {
    this.#latestMs = [...this.#latestMs.slice(1 - SAMPLES_MAX), tookMs];
  }

  /** An item in a group was slow. The next ones may be like it, so they go alone until they have shown otherwise. */
  noteSlow(): void {
    this.#latestMs = [];
  }

  noteInVain(): void {
    this.#inVain += 1;
  }

  noteRunning(jobs: number): void {
    this.#slots = Math.max(this.#slots, jobs);
  }
}
