// Measures how long calls on files have waited for their disk. A call's age can't tell that: on a
// busy machine, most of it is spent waiting for a processor or a free thread.

const STEP_MS = 250;

/**
 * A clock that takes each step only once a trial call has returned. That call takes the same way as
 * the timed ones, but to a path that always answers. So whatever delays all calls stops the clock,
 * and only a call that is overtaken again and again grows old.
 */
export class CallClock {
  readonly #makeTrialCall: () => Promise<unknown>;
  /** For each open call, the time of this clock at which it began. */
  readonly #begunAtMs = new Map<object, number>();
  #nowMs = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(makeTrialCall: () => Promise<unknown>) {
    this.#makeTrialCall = makeTrialCall;
  }

  start(call: object): void {
    this.#begunAtMs.set(call, this.#nowMs);
    this.#timer ??= setTimeout(() => void this.#step(), STEP_MS).unref();
  }

  stop(call: object): void {
    this.#begunAtMs.delete(call);
    if (this.#begunAtMs.size > 0) return;
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  /** Null if the call is not being timed. */
  waitedMs(call: object): number | null {
    const begunAtMs = this.#begunAtMs.get(call);
    return begunAtMs === undefined ? null : this.#nowMs - begunAtMs;
  }

  async #step(): Promise<void> {
    const timer = this.#timer;
    // A trial call that fails has had its turn, too.
    await Promise.allSettled([this.#makeTrialCall()]);
    if (timer !== this.#timer) return;
    this.#nowMs += STEP_MS;
    timer?.refresh();
  }
}
