// At a terminal, Ctrl-C is a key that the command gets. A silent node gets no keys, so there it
// has to end the job instead.
import type { NodeAway } from '../../client/types.ts';
import { MEMBER_SILENCE_MS } from '../../protocol/timings.ts';

export const CTRL_C = 3;

/**
 * Ends a job whose Ctrl-C has had no answer, once its node has been silent for MEMBER_SILENCE_MS.
 * A program that has got other keys, such as an editor, may use Ctrl-C as one and may hold unsaved
 * work, so it is never ended by this.
 */
export class SilentInterrupts {
  readonly #endJob: () => void;
  /** On this process's clock; null while the node is in reach, or only restarts. */
  #silentSinceMs: number | null = null;
  #hasGotKeys = false;
  #isUnanswered = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(endJob: () => void) {
    this.#endJob = endJob;
  }

  /** Whether Ctrl-C stays a key, whatever becomes of the node. */
  get hasGotKeys(): boolean {
    return this.#hasGotKeys;
  }

  /**
   * Whether keys are to be kept from the daemon for now. They can't reach the node, and a command
   * that may have read some gets no second try.
   */
  get holdsKeys(): boolean {
    return this.#silentSinceMs !== null && !this.#hasGotKeys;
  }

  /** @param away null if the node is back, and now gets what was typed meanwhile */
  onReach(away: NodeAway | null): void {
    const isSilent = away !== null && away.restarting !== true;
    this.#silentSinceMs = isSilent ? performance.now() - (away.silent_ms ?? 0) : null;
    this.#plan();
  }

  /** Keys that are typed at a silent node don't count, since people try Enter when nothing moves. */
  onKeys(keys: Uint8Array): void {
    if (this.#silentSinceMs === null) this.#hasGotKeys ||= keys.some((key) => key !== CTRL_C);
    this.#isUnanswered ||= keys.includes(CTRL_C);
    this.#plan();
  }

  /** Any output is an answer, since the command's terminal echoes Ctrl-C. */
  onOutput(): void {
    this.stop();
  }

  stop(): void {
    this.#isUnanswered = false;
    clearTimeout(this.#timer);
  }

  #plan(): void {
    clearTimeout(this.#timer);
    if (this.#silentSinceMs === null || this.#hasGotKeys || !this.#isUnanswered) return;
    const leftMs = this.#silentSinceMs + MEMBER_SILENCE_MS - performance.now();
    this.#timer = setTimeout(this.#endJob, Math.max(0, leftMs));
  }
}
