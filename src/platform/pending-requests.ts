import { deadline } from './pause.ts';

/** When a request is given up, and which answer it gets then. */
interface WaitOptions<Answer> {
  /** Null: no time limit. */
  readonly waitMs: number | null;
  readonly signal?: AbortSignal | undefined;
  readonly giveUp: (why: 'timeout' | 'abort') => Answer;
}

/**
 * Requests that wait for their answers. Each is settled once: by its answer, by its time limit or
 * signal, or by `settleAll`, which the owner calls when the other side is gone. `About` is the
 * owner's data for each request.
 */
export class Pending<Key, Answer, About = null> {
  readonly #open = new Map<
    Key,
    { readonly about: About; readonly resolve: (answer: Answer) => void }
  >();

  get size(): number {
    return this.#open.size;
  }

  contextOf(key: Key): About | undefined {
    return this.#open.get(key)?.about;
  }

  entries(): [Key, About][] {
    return [...this.#open].map(([key, { about }]) => [key, about]);
  }

  /**
   * Registers a request. Unlike the promise of `wait`, its callback runs before the next message is
   * read.
   */
  add(key: Key, about: About, resolve: (answer: Answer) => void): void {
    this.#open.set(key, { about, resolve });
  }

  wait(key: Key, about: About, options?: WaitOptions<Answer>): Promise<Answer> {
    return new Promise((resolve) => {
      if (options === undefined) return this.add(key, about, resolve);
      const { waitMs, signal, giveUp } = options;
      const timer =
        waitMs === null ? undefined : deadline(() => this.settle(key, giveUp('timeout')), waitMs);
      const onAbort = (): void => this.settle(key, giveUp('abort'));
      this.add(key, about, (answer) => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', onAbort);
        resolve(answer);
      });
      if (signal?.aborted === true) onAbort();
      else signal?.addEventListener('abort', onAbort);
    });
  }

  /** Does nothing if no such request waits. */
  settle(key: Key, answer: Answer): void {
    const request = this.#open.get(key);
    this.#open.delete(key);
    request?.resolve(answer);
  }

  settleAll(answer: Answer, isMeant: (about: About) => boolean = () => true): void {
    for (const [key, about] of this.entries()) if (isMeant(about)) this.settle(key, answer);
  }
}
