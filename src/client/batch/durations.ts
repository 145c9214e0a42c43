import { median, sumOf, totalOf } from '../../util/index.ts';

/**
 * A job that has run longer than expected is assumed to need this fraction of its run time so far
 * to finish.
 */
const OVERDUE_SHARE = 0.1;
/**
 * A job at the end of its batch gets a second copy elsewhere once it has run this many times as
 * long as expected.
 */
const TAIL_FACTOR = 1.5;
/** For shorter jobs a second copy would cost more than it saves. */
const TAIL_AGE_MS_MIN = 1000;
const TAIL_SAMPLES_MAX = 512;
const TAIL_SAMPLES_MIN = 3;

export interface WorkLeft {
  /** Jobs that were not started: the sum of the known estimates, and how many jobs have none. */
  readonly aheadKnownMs: number;
  readonly aheadUnknown: number;
  readonly running: readonly { readonly ranMs: number; readonly estimateMs: number | null }[];
}

/**
 * Estimates a batch's remaining time from its finished jobs: their real durations and the history's
 * estimates.
 */
export class Durations {
  #count = 0;
  #sumMs = 0;
  /**
   * For the finished jobs that had an estimate: the sum of the estimates, and the sum of their real
   * durations.
   */
  #estimatedMs = 0;
  #actualMs = 0;
  readonly #latestMs: number[] = [];

  add(tookMs: number, estimateMs: number | null): void {
    this.#latestMs[this.#count % TAIL_SAMPLES_MAX] = tookMs;
    this.#count += 1;
    this.#sumMs += tookMs;
    if (estimateMs === null) return;
    this.#estimatedMs += estimateMs;
    this.#actualMs += tookMs;
  }

  /**
   * How many times longer this batch's jobs take than the history says; 1 before any such job has
   * finished.
   */
  get #calibration(): number {
    return this.#estimatedMs < 1 ? 1 : this.#actualMs / this.#estimatedMs;
  }

  /**
   * How long the rest of the batch takes: all work that is left, divided by the average concurrency
   * so far, but at least as long as the longest running job needs. Null if a job has no estimate
   * and no other has finished.
   */
  remainingMs({ aheadKnownMs, aheadUnknown, running }: WorkLeft, elapsedMs: number): number | null {
    const needsAverage = aheadUnknown > 0 || running.some(({ estimateMs }) => estimateMs === null);
    if (needsAverage && this.#count === 0) return null;
    const averageMs = this.#sumMs / Math.max(1, this.#count);

    const runningLeftMs = running.map(({ ranMs, estimateMs }) => {
      const expectedMs = estimateMs === null ? averageMs : estimateMs * this.#calibration;
      return Math.max(expectedMs - ranMs, OVERDUE_SHARE * ranMs);
    });
    const aheadMs = aheadKnownMs * this.#calibration + aheadUnknown * averageMs;
    const workLeftMs = aheadMs + totalOf(runningLeftMs);

    const workDoneMs = this.#sumMs + sumOf(running, ({ ranMs }) => ranMs);
    const concurrency = Math.max(1, workDoneMs / Math.max(1, elapsedMs));
    return Math.max(workLeftMs / concurrency, ...runningLeftMs);
  }

  /**
   * How long one of the last jobs may run before a second copy is worth it; null if there is
   * nothing to compare with. Such stragglers are usually slow because of their machine (Dean and
   * Ghemawat, MapReduce, OSDI 2004, section 3.6).
   */
  tailCopyAfterMs(estimateMs: number | null): number | null {
    if (estimateMs === null && this.#latestMs.length < TAIL_SAMPLES_MIN) return null;

    const usualMs = estimateMs === null ? median(this.#latestMs) : estimateMs * this.#calibration;
    return Math.max(TAIL_AGE_MS_MIN, TAIL_FACTOR * usualMs);
  }
}
