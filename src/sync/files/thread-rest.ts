// Nobody waits for a copy that is sent ahead, so it must not slow the commands that run here. While
// the sync thread has no other work, it rests after each step for many times as long as that took.
import { availableParallelism } from 'node:os';
import { pause } from '../../platform/pause.ts';

/** The thread's share of all cores. The main thread and the garbage collector add as much again. */
export const MACHINE_SHARE = 0.02;
/** So long at most does a command wait for a rest to end. */
export const CHECK_MS = 50;

function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

export class ThreadRest {
  /** Asks the daemon whether commands run here, none of which waits for a round. */
  isWanted = async (): Promise<boolean> => false;
  readonly #open = { ahead: 0, awaited: 0 };
  #restedAtCpuMs = 0;
  #resting: Promise<void> | null = null;

  /** Runs an operation of the thread. */
  async during<T>(isAhead: boolean, operation: () => Promise<T>): Promise<T> {
    const kind = isAhead ? 'ahead' : 'awaited';
    this.#open[kind] += 1;
    this.#restedAtCpuMs = threadCpuMs();
    try {
      return await operation();
    } finally {
      this.#open[kind] -= 1;
      this.#restedAtCpuMs = threadCpuMs();
    }
  }

  /** Call this between two steps. The parts of an operation that run side by side rest together. */
  async takeIfDue(): Promise<void> {
    if (this.#worksOnlyAhead()) await (this.#resting ??= this.#rest());
  }

  #worksOnlyAhead(): boolean {
    return this.#open.ahead > 0 && this.#open.awaited === 0;
  }

  async #rest(): Promise<void> {
    const workedMs = threadCpuMs() - this.#restedAtCpuMs;
    const shareOfCore = MACHINE_SHARE * availableParallelism();
    const untilMs = performance.now() + workedMs / shareOfCore - workedMs;
    try {
      while ((await this.isWanted()) && this.#worksOnlyAhead() && performance.now() < untilMs)
        await pause(Math.min(CHECK_MS, untilMs - performance.now()));
    } finally {
      this.#restedAtCpuMs = threadCpuMs();
      this.#resting = null;
    }
  }
}

export const threadRest = new ThreadRest();
