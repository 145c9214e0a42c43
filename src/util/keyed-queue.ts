/**
 * Runs pieces of work with the same name one after the other, in the order in which they came, even
 * if one fails.
 */
export class KeyedQueue {
  readonly #last = new Map<string, Promise<unknown>>();

  async run<T>(name: string, work: () => Promise<T>): Promise<T> {
    const before = this.#last.get(name) ?? Promise.resolve();
    const turn = before.then(work, work);
    this.#last.set(name, turn);
    try {
      return await turn;
    } finally {
      if (this.#last.get(name) === turn) this.#last.delete(name);
    }
  }
}

/**
 * Coalesces calls of slow work whose result must be fresh: each caller gets a run that begins after
 * its call. Runs with the same name never overlap, and all callers that arrive during one run share
 * the next.
 */
export function sharedRuns<T>(work: (name: string) => Promise<T>): (name?: string) => Promise<T> {
  const queue = new KeyedQueue();
  const notBegun = new Map<string, Promise<T>>();
  const begin = (name: string): Promise<T> => {
    notBegun.delete(name);
    return work(name);
  };
  return (name = '') => {
    const run = notBegun.get(name) ?? queue.run(name, () => begin(name));
    notBegun.set(name, run);
    return run;
  };
}
