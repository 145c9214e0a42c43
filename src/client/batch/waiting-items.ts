import { assert, KIB, MS_PER_SECOND } from '../../util/index.ts';
import type { ApiClient } from '../api-client.ts';

export interface WaitingItem<T> {
  /** The item's number, from 1 in the order given. */
  readonly seq: number;
  readonly item: T;
  readonly estimateS: number | null;
}

/**
 * `#byDuration` may keep this many stale entries, of items that were already taken, before it is
 * cleaned up.
 */
const STALE_MAX = 1024;

/**
 * The items of a batch that wait to be started. The longest are taken first, so that no long job
 * runs on alone at the end (Graham, "Bounds on multiprocessing timing anomalies"). The caller
 * bounds their number.
 */
export class WaitingItems<T> {
  readonly #inOrder = new Map<number, WaitingItem<T>>();
  /** Sorted only when needed, the longest last. Items that `takeFirst` took may still be in it. */
  #byDuration: WaitingItem<T>[] = [];
  #isSorted = true;
  #estimatesSumS = 0;
  #estimatesCount = 0;

  get size(): number {
    return this.#inOrder.size;
  }

  get ahead(): { readonly aheadKnownMs: number; readonly aheadUnknown: number } {
    let aheadKnownMs = 0;
    let aheadUnknown = 0;
    for (const { estimateS } of this.#inOrder.values()) {
      if (estimateS === null) aheadUnknown += 1;
      else aheadKnownMs += estimateS * MS_PER_SECOND;
    }
    return { aheadKnownMs, aheadUnknown };
  }

  /** Items must be added in the order of `seq`. */
  add(waiting: WaitingItem<T>): void {
    assert(!this.#inOrder.has(waiting.seq), 'a job is added twice');
    this.#inOrder.set(waiting.seq, waiting);
    this.#byDuration.push(waiting);
    this.#isSorted = false;

    if (this.#byDuration.length > 2 * this.size + STALE_MAX)
      this.#byDuration = this.#byDuration.filter(({ seq }) => this.#inOrder.has(seq));

    if (waiting.estimateS === null) return;
    this.#estimatesSumS += waiting.estimateS;
    this.#estimatesCount += 1;
  }

  takeFirst(): WaitingItem<T> | null {
    const [first = null] = this.#inOrder.values();
    if (first !== null) this.#inOrder.delete(first.seq);
    return first;
  }

  /**
   * Takes the item with the longest estimate. One without an estimate counts as average; ties keep
   * their order.
   */
  takeLongest(): WaitingItem<T> | null {
    if (!this.#isSorted) this.#sortByDuration();

    for (;;) {
      const longest = this.#byDuration.pop();
      if (longest === undefined) return null;
      const wasStillWaiting = this.#inOrder.delete(longest.seq);
      if (wasStillWaiting) return longest;
    }
  }

  #sortByDuration(): void {
    const meanS = this.#estimatesSumS / Math.max(1, this.#estimatesCount);
    const lengthOf = ({ estimateS }: WaitingItem<T>): number => estimateS ?? meanS;
    this.#byDuration.sort((a, b) => lengthOf(a) - lengthOf(b) || b.seq - a.seq);
    this.#isSorted = true;
  }
}

/** The size of one `estimate` request to the daemon: half a frame of the control socket. */
const REQUEST_BYTES_MAX = 512 * KIB;
/**
 * The history compares only this many characters of a command, so no estimate is requested for
 * longer ones.
 */
const COMMAND_CHARS_MAX = 4096;

/**
 * Seconds that each command took before; null or no entry if unknown. Never fails, since estimates
 * only save time.
 */
export async function estimates(
  api: Pick<ApiClient, 'call'>,
  cwd: string,
  commands: readonly string[],
): Promise<(number | null)[]> {
  const found: (number | null)[] = [];
  try {
    for (const requestCommands of inRequests(commands)) {
      const { seconds } = await api.call('estimate', { cwd, commands: requestCommands });
      found.push(...seconds);
    }
  } catch {
    return found;
  }
  return found;
}

function* inRequests(commands: readonly string[]): Generator<string[]> {
  let requestCommands: string[] = [];
  let bytes = 0;
  for (const command of commands) {
    const asked = command.length > COMMAND_CHARS_MAX ? '' : command;
    requestCommands.push(asked);
    bytes += Buffer.byteLength(JSON.stringify(asked)) + 1;
    if (bytes < REQUEST_BYTES_MAX) continue;

    yield requestCommands;
    requestCommands = [];
    bytes = 0;
  }
  if (requestCommands.length > 0) yield requestCommands;
}
