import { MS_PER_SECOND } from '../../util/index.ts';

const FIRST_WAIT_MS = 1 * MS_PER_SECOND;
export const WAIT_MS_MAX = 3600 * MS_PER_SECOND;

/**
 * When to query an interface again (RFC 6762 §5.2): each wait is at least twice the last, up to an
 * hour.
 */
export class QuerySchedule {
  #lastQueryMs = Number.NEGATIVE_INFINITY;
  waitMs = 0;

  isDue(nowMs: number): boolean {
    return nowMs - this.#lastQueryMs >= this.waitMs;
  }

  noteQuery(nowMs: number): void {
    const waitedMs =
      this.waitMs === 0 ? FIRST_WAIT_MS / 2 : Math.max(this.waitMs, nowMs - this.#lastQueryMs);
    this.waitMs = Math.min(2 * waitedMs, WAIT_MS_MAX);
    this.#lastQueryMs = nowMs;
  }
}
