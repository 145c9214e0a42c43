import { type AttemptKey, attemptName, type JobId, type NodeId } from '../../../util/index.ts';
import type { UnresolvedAttempt } from './origin-job.ts';

const UNRESOLVED_MAX = 4096;

interface ResumedAttempt {
  readonly unresolved: UnresolvedAttempt;
  /**
   * When the node became unreachable again, and when to check whether it is lost; null while it has
   * a link.
   */
  readonly away: { readonly sinceMs: number; readonly deadlineMs: number } | null;
}

/**
 * Tracks attempts with an unknown outcome, the oldest first, to ask their nodes when these return.
 */
export class UnresolvedAttempts {
  readonly #attempts = new Map<string, UnresolvedAttempt>();
  /** The unresolved attempts that their nodes have since reported as still running. */
  readonly #resumed = new Map<string, ResumedAttempt>();

  /** @returns the oldest attempt, if it was dropped to make room */
  add(unresolved: UnresolvedAttempt): UnresolvedAttempt | null {
    this.#attempts.set(attemptName(unresolved), unresolved);
    const [oldest] = this.#attempts.values();
    if (this.#attempts.size <= UNRESOLVED_MAX || oldest === undefined) return null;
    return this.take(oldest, oldest.place.node);
  }

  at(node: NodeId): UnresolvedAttempt[] {
    return [...this.#attempts.values()].filter(({ place }) => place.node === node);
  }

  /** The job's attempt that is left to run. */
  wantedOf(job: JobId): UnresolvedAttempt | undefined {
    return this.#attempts.values().find((one) => one.job === job && !one.mustBeEnded);
  }

  /** Removes and returns an attempt; null if it is unknown or was sent to another node. */
  take(key: AttemptKey, from: NodeId): UnresolvedAttempt | null {
    const unresolved = this.#attempts.get(attemptName(key));
    if (unresolved === undefined || unresolved.place.node !== from) return null;
    this.#attempts.delete(attemptName(key));
    this.#resumed.delete(attemptName(key));
    return unresolved;
  }

  get resumed(): readonly ResumedAttempt[] {
    return [...this.#resumed.values()];
  }

  /**
   * Marks an attempt that its node reports running as resumed. An unwanted one is marked only if
   * it was resumed before.
   * @returns false if not tracked
   */
  resume(key: AttemptKey, from: NodeId): boolean {
    const name = attemptName(key);
    const unresolved = this.#attempts.get(name);
    if (unresolved === undefined || unresolved.place.node !== from) return false;
    if (!unresolved.mustBeEnded || this.#resumed.has(name))
      this.#resumed.set(name, { unresolved, away: null });
    return true;
  }

  /** Takes `resume` back: the attempt is still tracked, but no longer counts as running. */
  suspend(unresolved: UnresolvedAttempt): void {
    this.#resumed.delete(attemptName(unresolved));
  }

  setAway({ unresolved }: ResumedAttempt, sinceMs: number, deadlineMs: number): void {
    this.#resumed.set(attemptName(unresolved), { unresolved, away: { sinceMs, deadlineMs } });
  }

  /**
   * Notes that the attempt is to be cancelled: from now on its node is told to end it whenever it
   * reconnects.
   */
  markUnwanted(unresolved: UnresolvedAttempt): void {
    const name = attemptName(unresolved);
    const resumed = this.#resumed.get(name);
    const updated = { ...unresolved, mustBeEnded: true };
    this.#attempts.set(name, updated);
    if (resumed !== undefined) this.#resumed.set(name, { ...resumed, unresolved: updated });
  }
}
