export const LEAVE_KEYS = 'Ctrl-P Ctrl-Q';
const CTRL_P = 0x10;
const CTRL_Q = 0x11;
/** How long a Ctrl-P is kept from the program, in case Ctrl-Q follows. A later Ctrl-Q still leaves the job. */
const HOLD_MS = 400;

/** Watches typed keys for Ctrl-P Ctrl-Q, by which the user leaves a job running, and passes all others on. */
export class LeaveKeys {
  readonly #pass: (keys: Uint8Array) => void;
  readonly #leave: () => void;
  readonly #holds: boolean;
  #isBegun = false;
  #holding: NodeJS.Timeout | null = null;

  /** @param holds false where Ctrl-P is in constant use, as in a shell, and must not be late */
  constructor(pass: (keys: Uint8Array) => void, leave: () => void, holds: boolean) {
    this.#pass = pass;
    this.#leave = leave;
    this.#holds = holds;
  }

  read(keys: Uint8Array): void {
    const end = keys.findIndex((key, at) => key === CTRL_Q && (at === 0 ? this.#isBegun : keys[at - 1] === CTRL_P));
    this.#release(end !== 0);
    if (end >= 0) {
      if (end > 1) this.#pass(keys.subarray(0, end - 1));
      return this.#leave();
    }
    this.#isBegun = keys.at(-1) === CTRL_P;
    const isHeld = this.#isBegun && this.#holds;
    if (isHeld) this.#holding = setTimeout(() => this.#release(true), HOLD_MS).unref();
    if (keys.length > Number(isHeld)) this.#pass(isHeld ? keys.subarray(0, -1) : keys);
  }

  #release(isForProgram: boolean): void {
    if (this.#holding === null) return;
    clearTimeout(this.#holding);
    this.#holding = null;
    if (isForProgram) this.#pass(Uint8Array.of(CTRL_P));
  }
}
