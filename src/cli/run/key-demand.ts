import { MeshError, TokenBucket } from '../../util/index.ts';
import { pause, within } from '../../platform/pause.ts';
import type { Steer } from '../attach/suspension.ts';

const ASK_MS = 100;
/** Output after such a pause may be a prompt, even if it is a whole line. */
const QUIET_MS = 1000;
/** Questions soon become rare, since each costs the job's node a process. */
const ASKS_PER_S = 2;
const ASKS_AT_ONCE = 12;
/** How long output that may be a prompt waits for the answer, so that a password is not echoed here. */
const PROMPT_MS_MAX = 1000;
const NEVER_ANSWERED: readonly string[] = ['protocol_mismatch', 'not_permitted', 'bad_argument'];

/**
 * Finds out when a command first wants keys. Until then its client reads none, because keys that were read can't be
 * given back to the terminal: a line that is typed ahead stays there for the user's shell.
 */
export class KeyDemand {
  readonly #steer: Steer;
  readonly #onDemand: () => void;
  readonly #prompts = new TokenBucket(ASKS_PER_S, ASKS_AT_ONCE, performance.now());
  readonly #polls = new TokenBucket(ASKS_PER_S, ASKS_AT_ONCE, performance.now());
  readonly #over = new AbortController();
  #outputAtMs = -Infinity;
  #isStarted = false;

  constructor(steer: Steer, onDemand: () => void) {
    this.#steer = steer;
    this.#onDemand = onDemand;
  }

  /** Call this when the command runs. */
  start(): void {
    if (!this.#isStarted) void this.#keepAsking();
    this.#isStarted = true;
  }

  stop(): void {
    this.#over.abort();
  }

  /** Resolves when this output may be shown. */
  async beforeOutput(text: string): Promise<void> {
    const nowMs = performance.now();
    const mayBePrompt = !text.endsWith('\n') || nowMs - this.#outputAtMs > QUIET_MS;
    this.#outputAtMs = nowMs;
    if (mayBePrompt && this.#prompts.take(nowMs)) await within(this.#ask(), PROMPT_MS_MAX);
  }

  async #keepAsking(): Promise<void> {
    const { signal } = this.#over;
    for (await pause(ASK_MS, signal); !signal.aborted; await pause(ASK_MS, signal)) {
      if (this.#polls.take(performance.now())) await this.#ask();
    }
  }

  async #ask(): Promise<void> {
    const isReading = await this.#steer({ act: 'look', asks_reading: true }).then(
      (steered) => steered.is_reading ?? true,
      // After other errors the command has ended, or the next question may be answered.
      (error: unknown) => !(error instanceof MeshError) || NEVER_ANSWERED.includes(error.code),
    );
    if (isReading && !this.#over.signal.aborted) this.#onDemand();
  }
}
