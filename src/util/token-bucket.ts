import { MS_PER_SECOND } from './units.ts';

/**
 * Limits a rate to `perS` a second, with up to `burst` at once. The caller gives the time in
 * milliseconds.
 */
export class TokenBucket {
  readonly #perS: number;
  readonly #burst: number;
  #tokens: number;
  #atMs: number;

  constructor(perS: number, burst: number, nowMs: number) {
    this.#perS = perS;
    this.#burst = burst;
    this.#tokens = burst;
    this.#atMs = nowMs;
  }

  has(nowMs: number): boolean {
    this.#refill(nowMs);
    return this.#tokens >= 1;
  }

  /**
   * Whether the bucket is full. The caller may then discard it, since a new bucket would behave the
   * same.
   */
  isFull(nowMs: number): boolean {
    this.#refill(nowMs);
    return this.#tokens >= this.#burst;
  }

  /** Takes a token, or empties the bucket if it holds less than one. */
  charge(nowMs: number): void {
    this.#refill(nowMs);
    this.#tokens = Math.max(0, this.#tokens - 1);
  }

  take(nowMs: number): boolean {
    if (!this.has(nowMs)) return false;
    this.charge(nowMs);
    return true;
  }

  #refill(nowMs: number): void {
    const elapsedMs = Math.max(0, nowMs - this.#atMs);
    this.#tokens = Math.min(this.#burst, this.#tokens + (elapsedMs * this.#perS) / MS_PER_SECOND);
    this.#atMs = nowMs;
  }
}
