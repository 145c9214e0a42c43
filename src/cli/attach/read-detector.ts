import { MeshError, TokenBucket } from '../../util/index.ts';
import { pause, waitUpTo } from '../../platform/pause.ts';
import type { Steer } from './steering.ts';

const POLL_MS = 100;
/** Output that follows a pause of this length may be a prompt, even if it is a whole line. */
const QUIET_MS = 1000;

/**
 * Limits how often the job's node is asked whether the command reads input, since each request
 * starts a process.
 */
const POLLS_PER_S = 2;

const POLL_BURST = 12;
/**
 * The longest delay of a possible prompt while the job's node is asked. It keeps a password from
 * being echoed here.
 */
const PROMPT_MS_MAX = 1000;

const PERMANENT_CODES: readonly string[] = ['protocol_mismatch', 'not_permitted', 'bad_argument'];

/**
 * Detects when a command first reads from its terminal. Until then the client reads no keys,
 * because keys that were read can't be put back: this way, a line that the user types ahead is left
 * for the user's shell.
 */
export class ReadDetector {
  readonly #steer: Steer;
  readonly #onRead: () => void;
  readonly #checksAtPrompts = new TokenBucket(POLLS_PER_S, POLL_BURST, performance.now());
  readonly #checksByPolling = new TokenBucket(POLLS_PER_S, POLL_BURST, performance.now());
  readonly #abort = new AbortController();
  #outputAtMs = -Infinity;
  #isStarted = false;

  constructor(steer: Steer, onRead: () => void) {
    this.#steer = steer;
    this.#onRead = onRead;
  }

  /** Call this when the command runs. */
  start(): void {
    if (!this.#isStarted) void this.#poll();
    this.#isStarted = true;
  }

  stop(): void {
    this.#abort.abort();
  }

  /** Resolves when this output may be shown. */
  async beforeOutput(text: string): Promise<void> {
    const nowMs = performance.now();
    const mayBePrompt = !text.endsWith('\n') || nowMs - this.#outputAtMs > QUIET_MS;
    this.#outputAtMs = nowMs;
    if (mayBePrompt && this.#checksAtPrompts.take(nowMs))
      await waitUpTo(this.#checkReading(), PROMPT_MS_MAX);
  }

  async #poll(): Promise<void> {
    const { signal } = this.#abort;
    for (await pause(POLL_MS, signal); !signal.aborted; await pause(POLL_MS, signal)) {
      if (this.#checksByPolling.take(performance.now())) await this.#checkReading();
    }
  }

  async #checkReading(): Promise<void> {
    const isReading = await this.#steer({ act: 'look', asks_reading: true }).then(
      (steered) => steered.is_reading ?? true,
      // If the node can never answer, assume that the command reads. Otherwise it has ended, or a
      // retry may succeed.
      (error: unknown) => !(error instanceof MeshError) || PERMANENT_CODES.includes(error.code),
    );
    if (isReading && !this.#abort.signal.aborted) this.#onRead();
  }
}
