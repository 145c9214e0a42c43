import { MS_PER_SECOND } from '../../util/index.ts';
import type { SignOfLife } from '../../protocol/mesh/link-causes.ts';

/** Signs are gathered for this long. A member that has only just woken is linked by then. */
export const GATHER_MS = 1.5 * MS_PER_SECOND;
/** Later than this after the question, a machine that has answered may be asleep. */
export const VALID_MS = 3 * MS_PER_SECOND;

/** Remembers which addresses have just shown, on a question, that their machines are awake. */
export class SignsOfLife {
  readonly #signs = new Map<string, SignOfLife>();
  #askedAtMs = Number.NEGATIVE_INFINITY;

  /** @returns false if the last question still holds, and no new one is to be sent */
  begin(nowMs: number): boolean {
    if (nowMs - this.#askedAtMs < VALID_MS) return false;
    this.#signs.clear();
    this.#askedAtMs = nowMs;
    return true;
  }

  isGathering(nowMs: number): boolean {
    return nowMs - this.#askedAtMs < GATHER_MS;
  }

  note(key: string, sign: SignOfLife, nowMs: number): void {
    // Only mDNS names the member, so it says more than a rejection.
    if (this.isGathering(nowMs) && this.#signs.get(key) !== 'mDNS') this.#signs.set(key, sign);
  }

  at(key: string, nowMs: number): SignOfLife | null {
    const isValid = !this.isGathering(nowMs) && nowMs - this.#askedAtMs < VALID_MS;
    return isValid ? (this.#signs.get(key) ?? null) : null;
  }
}
