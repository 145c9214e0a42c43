// Talks to keep.sh, the process in a view that proves that the view still shows its tree, and mends
// it if not.
import { createInterface } from 'node:readline';
import type { Duplex } from 'node:stream';
import { waitUpTo } from '../../platform/pause.ts';

/** An answer takes less than a millisecond, unless a disk hangs. */
const ANSWER_MS_MAX = 10_000;

export class ViewKeeper {
  readonly #channel: Duplex;
  /** Those who wait for an answer, in the order of their questions. */
  readonly #waiting: ((isShown: boolean) => void)[] = [];

  constructor(channel: Duplex) {
    this.#channel = channel;
    const lines = createInterface(channel).on('line', (line) =>
      this.#waiting.shift()?.(line === 'shown'),
    );
    // An error closes the channel, which answers all questions.
    for (const source of [lines, channel]) source.on('error', () => channel.destroy());
    channel.on('close', () => {
      for (const answer of this.#waiting.splice(0)) answer(false);
    });
  }

  /**
   * Mends the view if need be.
   * @returns whether it shows the tree at all its paths; false if the keeper is silent
   */
  async confirm(): Promise<boolean> {
    let isShown = false;
    const answered = this.#ask().then((answer) => (isShown = answer));
    await waitUpTo(answered, ANSWER_MS_MAX);
    return isShown;
  }

  /** Mends the view for the commands that run in it, unless the keeper is at that already. */
  mend(): void {
    if (this.#waiting.length === 0) void this.#ask();
  }

  #ask(): Promise<boolean> {
    if (!this.#channel.writable) return Promise.resolve(false);
    this.#channel.write('\n');
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  close(): void {
    this.#channel.destroy();
  }
}
