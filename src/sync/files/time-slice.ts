import { threadRest } from './thread-rest.ts';

/** An operation may block the other operations of the thread for this long. */
const SLICE_MS = 30;

export function runAtOnce<T>(steps: Generator<void, T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Lets long operations pause now and then, so that other operations of the thread go on. */
export class TimeSlice {
  #sinceMs = performance.now();

  isOver(): boolean {
    return performance.now() - this.#sinceMs > SLICE_MS;
  }

  async pause(): Promise<void> {
    await new Promise((resolve) => setImmediate(resolve));
    await threadRest.takeIfDue();
    this.#sinceMs = performance.now();
  }

  async runInSlices<T>(steps: Generator<void, T>): Promise<T> {
    for (;;) {
      const step = steps.next();
      if (step.done === true) return step.value;
      if (this.isOver()) await this.pause();
    }
  }
}
