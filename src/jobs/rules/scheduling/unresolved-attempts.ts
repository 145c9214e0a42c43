import { attemptName, type AttemptKey, type NodeId } from '../../../util/ids.ts';
import type { LooseAttempt } from './origin-job.ts';

const LOOSE_ATTEMPTS_MAX = 4096;

export interface ResumedAttempt {
  readonly loose: LooseAttempt;
  /** Since when its node is out of reach again, and when to check whether it is lost; null while it is linked. */
  readonly away: { readonly sinceMs: number; readonly deadlineMs: number } | null;
}

/** Tracks attempts with an unknown outcome ("loose" ones), the oldest first, to ask their nodes when these return. */
export class UnresolvedAttempts {
  readonly #attempts = new Map<string, LooseAttempt>();
  /** Those that still run, as their nodes have said. */
  readonly #resumed = new Map<string, ResumedAttempt>();

  /** @returns the oldest attempt, if it was dropped to make room */
  add(loose: LooseAttempt): LooseAttempt | null {
    this.#attempts.set(attemptName(loose), loose);
    const [oldest] = this.#attempts.values();
    if (this.#attempts.size <= LOOSE_ATTEMPTS_MAX || oldest === undefined) return null;
    this.#remove(oldest);
    return oldest;
  }

  at(node: NodeId): LooseAttempt[] {
    return [...this.#attempts.values()].filter(({ place }) => place.node === node);
  }

  /** Removes and returns an attempt; null if it is unknown or was sent to another node. */
  take(key: AttemptKey, from: NodeId): LooseAttempt | null {
    const loose = this.#attempts.get(attemptName(key));
    if (loose === undefined || loose.place.node !== from) return null;
    this.#remove(loose);
    return loose;
  }

  get resumed(): readonly ResumedAttempt[] {
    return [...this.#resumed.values()];
  }

  /** The node says that the attempt runs. One that is to be ended is not resumed. @returns false if it is not loose */
  resume(key: AttemptKey, from: NodeId): boolean {
    const name = attemptName(key);
    const loose = this.#attempts.get(name);
    if (loose === undefined || loose.place.node !== from) return false;
    if (!loose.unwanted || this.#resumed.has(name)) this.#resumed.set(name, { loose, away: null });
    return true;
  }

  suspend(loose: LooseAttempt): void {
    this.#resumed.delete(attemptName(loose));
  }

  /** Notes when to recheck a resumed attempt whose node is out of reach. */
  setAway({ loose }: ResumedAttempt, sinceMs: number, deadlineMs: number): void {
    this.#resumed.set(attemptName(loose), { loose, away: { sinceMs, deadlineMs } });
  }

  /** From now on a resumed attempt is ended whenever its node is back. */
  markUnwanted(loose: LooseAttempt): void {
    const name = attemptName(loose);
    const resumed = this.#resumed.get(name);
    const unwanted = { ...loose, unwanted: true };
    this.#attempts.set(name, unwanted);
    if (resumed !== undefined) this.#resumed.set(name, { ...resumed, loose: unwanted });
  }

  #remove(loose: LooseAttempt): void {
    this.#attempts.delete(attemptName(loose));
    this.#resumed.delete(attemptName(loose));
  }
}
