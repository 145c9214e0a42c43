import { setImmediate as nextTurn } from 'node:timers/promises';
import { vi } from 'vitest';
import type { VirtualClock } from './virtual-clock.ts';

const WALL_START_MS = Date.UTC(2026, 0, 1);

class VirtualTimer {
  readonly #clock: VirtualClock;
  readonly #run: () => void;
  readonly #delayMs: number;
  /** Rises whenever the timer is set or cleared, since the clock can't take an event back. */
  #setting = 0;

  constructor(clock: VirtualClock, run: () => void, delayMs: number) {
    this.#clock = clock;
    this.#run = run;
    this.#delayMs = delayMs;
    this.refresh();
  }

  refresh(): this {
    const setting = ++this.#setting;
    this.#clock.after(this.#delayMs, () => {
      if (this.#setting === setting) this.#run();
    });
    return this;
  }

  clear(): void {
    this.#setting += 1;
  }

  unref(): this {
    return this;
  }
}

/** Puts the timers and clocks of this process on the virtual clock while `play` runs. */
export async function withVirtualTimers<T>(
  clock: VirtualClock,
  play: () => Promise<T>,
): Promise<T> {
  const clear = (timer?: VirtualTimer | null): void => timer?.clear();
  const replaced = {
    setTimeout: (run: () => void, delayMs: number) =>
      new VirtualTimer(clock, run, Math.max(1, delayMs)),
    setImmediate: (run: () => void) => new VirtualTimer(clock, run, 0),
    setInterval: (run: () => void, everyMs: number) => {
      const timer: VirtualTimer = new VirtualTimer(clock, () => (timer.refresh(), run()), everyMs);
      return timer;
    },
    clearTimeout: clear,
    clearInterval: clear,
    performance: { now: () => clock.nowMs },
  };
  for (const [name, value] of Object.entries(replaced)) vi.stubGlobal(name, value);
  const realNow = Date.now;
  let wallMs = 0;
  // No two ids of jobs get the same time, so that their random parts never decide their order.
  Date.now = () => (wallMs = Math.max(wallMs + 1, WALL_START_MS + Math.floor(clock.nowMs)));
  try {
    return await play();
  } finally {
    Date.now = realNow;
    vi.unstubAllGlobals();
  }
}

/**
 * As `clock.run`, but the promises and streams that an event has woken go on before the next event.
 */
export async function runWithPromises(
  clock: VirtualClock,
  untilMs: number,
  isDone: () => boolean,
): Promise<void> {
  while (!isDone() && clock.nowMs < untilMs) {
    let asked = 0;
    clock.run(untilMs, () => asked++ > 0);
    await nextTurn();
  }
}
