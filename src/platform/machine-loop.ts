import { assert } from '../util/index.ts';

/**
 * A pure state machine. It does no I/O itself: `step` returns effects, which the caller carries
 * out.
 */
export interface Machine<I, E> {
  step(input: I, nowMs: number): readonly E[];
  /** When the machine wants its timer input, on the clock that `step` gets; null = never. */
  nextDeadlineMs(): number | null;
}

export interface RunningMachine<I> {
  /** Gives the machine an input: at once, or after those that the loop is already handling. */
  readonly post: (input: I) => void;
  readonly remove: () => void;
}

interface Registered {
  /** Infinity: never. */
  readonly deadlineMs: () => number;
  readonly onTimer: () => void;
}

/** Bound for inputs that wait while another one is handled; far above what one effect can cause. */
const INBOX_MAX = 100_000;
/** setTimeout takes at most 31 bits, so a far deadline is checked again after this time. */
const TIMER_MS_MAX = 60_000;
const FAULT_BACKOFF_MS = 1000;
/** A timer that fires this late means that the process, or the whole machine, was stalled. */
const LATE_MS = 500;
/**
 * After such a stall, deadlines wait this long, so that messages which came meanwhile are read
 * first.
 */
const CATCH_UP_MS = 250;
/**
 * Minimum time between two such delays: on a machine that is always this busy, nothing would ever
 * become overdue.
 */
const CATCH_UPS_APART_MS = 5000;

/** Monotonic milliseconds of this process. Never compare them across nodes. */
export const nowMs = (): number => performance.now();

/**
 * Runs all state machines of this node with one inbox and one timer. Inputs are handled one at a
 * time, in order, each together with its effects, so no machine is ever re-entered. If a step or an
 * effect throws, that is a bug. It ends only that input and is reported, so that one broken job
 * does not end the others.
 */
export class MachineLoop {
  readonly #machines = new Set<Registered>();
  #inbox: (() => void)[] = [];
  #draining = false;
  #timer: NodeJS.Timeout | undefined;
  #timerAtMs = Infinity;
  /** No deadline counts as passed before this time, see CATCH_UP_MS. */
  #catchUpUntilMs = Number.NEGATIVE_INFINITY;
  #stopped = false;
  readonly #onFault: (error: unknown) => void;

  /** @param onFault called for every bug; must not throw */
  constructor(onFault: (error: unknown) => void) {
    this.#onFault = onFault;
  }

  /**
   * Adds a state machine.
   * @param timerInput the input that the machine gets when its deadline is reached
   */
  add<I, E>(
    machine: Machine<I, E>,
    timerInput: NoInfer<I>,
    carryOut: (effect: E) => void,
  ): RunningMachine<I> {
    // After a fault, the machine's timer is off until this time. Otherwise a deadline that stays
    // due would loop.
    let restUntilMs = 0;
    const post = (input: I): void =>
      this.#runInTurn(() => {
        if (!this.#machines.has(registered)) return;
        try {
          for (const effect of machine.step(input, nowMs())) carryOut(effect);
        } catch (error) {
          restUntilMs = nowMs() + FAULT_BACKOFF_MS;
          this.#onFault(error);
        }
      });
    const registered: Registered = {
      deadlineMs: () => Math.max(machine.nextDeadlineMs() ?? Infinity, restUntilMs),
      onTimer: () => post(timerInput),
    };
    this.#machines.add(registered);
    return { post, remove: () => void this.#machines.delete(registered) };
  }

  /** Drops the inputs that wait, and ignores later ones. */
  stop(): void {
    this.#stopped = true;
    this.#inbox = [];
    clearTimeout(this.#timer);
  }

  #runInTurn(task: () => void): void {
    if (this.#stopped) return;
    assert(this.#inbox.length < INBOX_MAX, 'the inbox overflows: an effect loops');
    this.#inbox.push(task);
    if (this.#draining) return;
    this.#draining = true;
    for (let next = this.#inbox.shift(); next !== undefined; next = this.#inbox.shift()) next();
    this.#draining = false;
    this.#setTimer();
  }

  #setTimer(): void {
    const deadlineMs = Math.min(...Array.from(this.#machines, (machine) => machine.deadlineMs()));
    if (this.#stopped || deadlineMs === this.#timerAtMs) return;
    clearTimeout(this.#timer);
    this.#timerAtMs = deadlineMs;
    if (deadlineMs === Infinity) return;
    const now = nowMs();
    const wakeAtMs = Math.max(deadlineMs, this.#catchUpUntilMs);
    const waitMs = Math.min(TIMER_MS_MAX, Math.max(0, Math.ceil(wakeAtMs - now)));
    this.#timer = setTimeout(() => this.#onTimeout(now + waitMs), waitMs);
  }

  /**
   * Runs each machine whose deadline has passed. After a stall, messages that came meanwhile go
   * first.
   */
  #onTimeout(dueMs: number): void {
    this.#timerAtMs = Infinity;
    const now = nowMs();
    const hasStalled = now - dueMs > LATE_MS;
    const mayCatchUpAgain = now - this.#catchUpUntilMs > CATCH_UPS_APART_MS;
    if (hasStalled && mayCatchUpAgain) {
      this.#catchUpUntilMs = now + CATCH_UP_MS;
      return this.#setTimer();
    }
    const due = [...this.#machines].filter((machine) => machine.deadlineMs() <= now);
    for (const machine of due) machine.onTimer();
    // If a machine got an input, `#runInTurn` has set the timer.
    if (due.length === 0) this.#setTimer();
  }
}
