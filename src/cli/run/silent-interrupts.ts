// What Ctrl-C does while a job's node is silent. It gives up a check or a build at once. Any other
// command may have work to save, and gets it when the node is back.
import type { JobEvent, StopSignal } from '../../client/types.ts';
import { MEMBER_SILENCE_MS } from '../../protocol/timings.ts';
import { printError } from '../output/print.ts';

export const CTRL_C = 3;
/** So many Ctrl-C within CANCEL_WINDOW_MS cancel the job, whatever its command and its node do. */
const CANCEL_PRESSES = 3;
const CANCEL_WINDOW_MS = 1000;
export const PRESSES_CANCEL = 'three quick Ctrl-C cancel';

export class Presses {
  #timesMs: readonly number[] = [];

  get hasAny(): boolean {
    return this.#timesMs.length > 0;
  }

  /** @returns whether this press cancels the job */
  add(): boolean {
    const nowMs = performance.now();
    this.#timesMs = [...this.#timesMs.filter((atMs) => nowMs - atMs <= CANCEL_WINDOW_MS), nowMs];
    return this.#timesMs.length >= CANCEL_PRESSES;
  }
}

/** No event reports that a node is back once the job has left it, or the daemon was replaced. */
const tellsOfReach = (event: JobEvent): event is Extract<JobEvent, { kind: 'state' }> =>
  event.kind === 'state' &&
  (event.away !== undefined || event.state === 'queued' || event.node === null);

/** For a job with pipes, which SIGINT cancels: keeps that signal until the node is back. */
export class HeldInterrupt {
  readonly #cancel: (signal: StopSignal) => void;
  readonly #presses = new Presses();
  #awaitsNode = false;

  constructor(cancel: (signal: StopSignal) => void) {
    this.#cancel = cancel;
  }

  get signal(): StopSignal | null {
    return this.#presses.hasAny ? 'SIGINT' : null;
  }

  get needsPresses(): boolean {
    return this.#awaitsNode;
  }

  onEvent(event: JobEvent): void {
    if (!tellsOfReach(event)) return;
    this.#awaitsNode = event.awaits_ctrl_c === true;
    if (!this.#awaitsNode && this.#presses.hasAny) this.#cancel('SIGINT');
  }

  /** @returns false if the caller is to end the job at once */
  readonly handleSignal = (signal: StopSignal): boolean => {
    if (signal !== 'SIGINT' || !this.#awaitsNode) return false;
    if (!this.#presses.hasAny)
      printError(`the command gets Ctrl-C once its node is back; ${PRESSES_CANCEL}`);
    return !this.#presses.add();
  };
}

/**
 * For a job with a terminal, where Ctrl-C is a key: ends a check or build whose Ctrl-C has had no
 * answer, once its node has been silent for MEMBER_SILENCE_MS. One that has got other keys, as a
 * debugger does, may use Ctrl-C as one, so it is never ended by this.
 */
export class SilentInterrupts {
  readonly #endJob: () => void;
  /** On this process's clock; null while the node is in reach, or only restarts. */
  #silentSinceMs: number | null = null;
  #hasGotKeys = false;
  #awaitsNode = false;
  #isUnanswered = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(endJob: () => void) {
    this.#endJob = endJob;
  }

  /** Whether Ctrl-C stays a key, whatever becomes of the node. */
  get needsPresses(): boolean {
    return this.#hasGotKeys || this.#awaitsNode;
  }

  /**
   * Whether keys are to be kept from the daemon for now. They can't reach the node, and a command
   * that may have read some gets no second try.
   */
  get holdsKeys(): boolean {
    return this.#silentSinceMs !== null && !this.#hasGotKeys;
  }

  onEvent(event: JobEvent): void {
    if (!tellsOfReach(event)) return;
    const { away = null } = event;
    this.#awaitsNode = event.awaits_ctrl_c === true;
    const isSilent = away !== null && away.restarting !== true;
    this.#silentSinceMs = isSilent ? performance.now() - (away.silent_ms ?? 0) : null;
    this.#plan();
  }

  /** Keys typed while the node is silent don't count, since people try Enter when nothing moves. */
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
    if (this.#silentSinceMs === null || this.needsPresses || !this.#isUnanswered) return;
    const leftMs = this.#silentSinceMs + MEMBER_SILENCE_MS - performance.now();
    this.#timer = setTimeout(this.#endJob, Math.max(0, leftMs));
  }
}
