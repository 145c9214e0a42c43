// Keyboard handling for a job: Ctrl-Z, the keys that detach from the job, and detecting when its
// command reads input.
import { type ErrorCode, hasCode, MeshError, messageOf, TokenBucket } from '../../util/index.ts';
import { pause, waitUpTo } from '../../platform/pause.ts';
import type { Steered, Steering } from '../../client/types.ts';
import { printError } from '../output/print.ts';

/**
 * How long this process waits for confirmation that the command has stopped. The daemon keeps
 * trying after that.
 */
const STOP_MS_MAX = 500;
/**
 * These errors are not reported: the command has ended, or `fg` came before the command could be
 * stopped.
 */
const SILENT_CODES: readonly ErrorCode[] = ['job_finished', 'cancelled', 'lost'];

export type Steer = (steering: Steering) => Promise<Steered>;

/**
 * Sends a `steer` request, and prints `failure` if that fails while the job runs.
 * @returns null if it failed
 */
export async function steerOrWarn(
  steer: Steer,
  steering: Steering,
  failure: string,
): Promise<Steered | null> {
  try {
    return await steer(steering);
  } catch (error) {
    if (!hasCode(error, ...SILENT_CODES)) printError(`${failure}: ${messageOf(error)}`);
    return null;
  }
}

/**
 * Gives the terminal back to the user's shell when the job stops, and takes it again when the job
 * continues.
 */
interface Lender {
  onStop(): void;
  onContinue(): void;
}

/**
 * Implements Ctrl-Z: stops a job's command together with this process, and continues both after
 * `fg` or `bg`.
 */
export class Suspension {
  readonly #steer: Steer;
  readonly #lender: Lender | null;
  #state: 'running' | 'stopping' | 'closed' = 'running';

  constructor(steer: Steer, lender: Lender | null) {
    this.#steer = steer;
    this.#lender = lender;
    process.on('SIGTSTP', this.#onSignal);
  }

  close(): void {
    this.#state = 'closed';
    process.off('SIGTSTP', this.#onSignal);
  }

  /**
   * Called after Ctrl-Z was typed to the job. Unlike `stop`, `suspend` does nothing if a program
   * uses that key.
   */
  async onKey(): Promise<void> {
    if (this.#state !== 'running') return;
    this.#state = 'stopping';
    const steered = await steerOrWarn(
      this.#steer,
      { act: 'suspend' },
      'Ctrl-Z does not stop the command',
    );
    // Stop the whole process group (0), as a terminal would, so that a calling script stops, too.
    this.#finish(steered?.stopped === true ? 0 : null, steered?.stopped === true);
  }

  readonly #onSignal = (): void => void this.#stopBoth();

  async #stopBoth(): Promise<void> {
    if (this.#state !== 'running') return;
    this.#state = 'stopping';
    // A script that has called this process has stopped already, so `fg` may come before this
    // process stops.
    let target: number | null = process.pid;
    const onContinue = (): void => void (target = null);
    process.once('SIGCONT', onContinue);
    await waitUpTo(
      steerOrWarn(this.#steer, { act: 'stop' }, 'the command is not stopped'),
      STOP_MS_MAX,
    );
    process.off('SIGCONT', onContinue);
    this.#finish(target, true);
  }

  /**
   * @param target what to stop here: the id of a process, 0 for this process's group, or null for
   *   nothing
   */
  #finish(target: number | null, mayBeStopped: boolean): void {
    if (this.#state === 'closed') return;
    if (target !== null) {
      this.#lender?.onStop();
      process.off('SIGTSTP', this.#onSignal);
      // This returns after `fg` or `bg`, or at once if no shell with job control is above this
      // process.
      process.kill(target, 'SIGTSTP');
      process.on('SIGTSTP', this.#onSignal);
    }
    this.#state = 'running';
    if (mayBeStopped)
      void steerOrWarn(this.#steer, { act: 'continue' }, 'the command was not told to go on');
    if (target !== null) this.#lender?.onContinue();
  }
}

export const LEAVE_KEYS = 'Ctrl-P Ctrl-Q';
const CTRL_P = 0x10;
const CTRL_Q = 0x11;
/**
 * How long a Ctrl-P is kept from the program, in case Ctrl-Q follows. A later Ctrl-Q still leaves
 * the job.
 */
const HOLD_MS = 400;

type KeyHandler = (keys: Uint8Array) => void;

/**
 * Watches typed keys for Ctrl-P Ctrl-Q, by which the user leaves a job running, and passes all
 * others on.
 * @param holds whether to delay Ctrl-P by HOLD_MS; false if it is in constant use, as in a shell,
 *   and must not lag
 */
export function watchLeaveKeys(pass: KeyHandler, leave: () => void, holds: boolean): KeyHandler {
  let sawCtrlP = false;
  let holding: NodeJS.Timeout | null = null;
  const release = (isForProgram: boolean): void => {
    if (holding === null) return;
    clearTimeout(holding);
    holding = null;
    if (isForProgram) pass(Uint8Array.of(CTRL_P));
  };
  return (keys) => {
    const end = keys.findIndex(
      (key, at) => key === CTRL_Q && (at === 0 ? sawCtrlP : keys[at - 1] === CTRL_P),
    );
    release(end !== 0);
    if (end > 1) pass(keys.subarray(0, end - 1));
    if (end >= 0) return leave();
    sawCtrlP = keys.at(-1) === CTRL_P;
    const isHeld = sawCtrlP && holds;
    if (isHeld) holding = setTimeout(() => release(true), HOLD_MS).unref();
    if (keys.length > Number(isHeld)) pass(isHeld ? keys.subarray(0, -1) : keys);
  };
}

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
  readonly #prompts = new TokenBucket(POLLS_PER_S, POLL_BURST, performance.now());
  readonly #polls = new TokenBucket(POLLS_PER_S, POLL_BURST, performance.now());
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
    if (mayBePrompt && this.#prompts.take(nowMs))
      await waitUpTo(this.#checkReading(), PROMPT_MS_MAX);
  }

  async #poll(): Promise<void> {
    const { signal } = this.#abort;
    for (await pause(POLL_MS, signal); !signal.aborted; await pause(POLL_MS, signal)) {
      if (this.#polls.take(performance.now())) await this.#checkReading();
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
