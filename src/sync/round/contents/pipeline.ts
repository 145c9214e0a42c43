// Keeps a link busy: small files travel in batches, and several calls are in flight at once.
import { PATHS_PER_CALL_MAX } from '../../../protocol/sync/tree-calls.ts';
import { MIB } from '../../../util/index.ts';

/**
 * A call carries about this much. A larger file is put together in a staged file before it is
 * placed.
 */
export const BATCH_BYTES = MIB;
/**
 * How many calls may be in flight at once, so that neither endpoint waits for the other. Many small
 * files keep the receiver busier, and a few larger ones the sender.
 */
const CALLS_AHEAD_MAX = 8;
const BATCH_ITEMS_MAX = PATHS_PER_CALL_MAX / 4;

/**
 * Keeps a few calls in flight, and passes their answers to the callbacks in the order of the calls.
 */
export class Pipeline {
  readonly #waiting: (() => Promise<void>)[] = [];
  readonly #aheadMax: number;

  constructor(aheadMax = CALLS_AHEAD_MAX) {
    this.#aheadMax = aheadMax;
  }

  /** Adds a call that has been made. If enough are in flight, it waits for the oldest. */
  async add<T>(call: Promise<T>, onAnswer: (answer: T) => Promise<void> | void): Promise<void> {
    // A failure is thrown when the call's turn comes. Until then it must not count as unhandled.
    const settled = Promise.allSettled([call]);
    this.#waiting.push(async () => {
      await settled;
      await onAnswer(await call);
    });
    if (this.#waiting.length >= this.#aheadMax) await this.#waiting.shift()?.();
  }

  async end(): Promise<void> {
    for (const next of this.#waiting.splice(0)) await next();
  }
}

/**
 * Runs several tasks at once, and begins them in their order. After a failure no further one
 * begins, and the error is thrown once none is at work any more.
 */
export async function inLanes(
  tasks: readonly (() => Promise<void>)[],
  lanes: number,
): Promise<void> {
  // A loop that is left by an error closes the generator, which ends the other lanes, too.
  const waiting = (function* () {
    yield* tasks;
  })();
  const runLane = async (): Promise<void> => {
    for (const task of waiting) await task();
  };

  const running = Array.from({ length: lanes }, runLane);
  await Promise.allSettled(running);
  await Promise.all(running);
}

/** Groups items in their order, so that each batch fits one call. A larger item goes alone. */
export function* batchesOf<T>(
  items: Iterable<T>,
  bytesOf: (item: T) => number,
  bytesMax = BATCH_BYTES,
): Generator<T[]> {
  let batch: T[] = [];
  let bytes = 0;
  for (const item of items) {
    const isFull = batch.length >= BATCH_ITEMS_MAX || bytes + bytesOf(item) > bytesMax;
    if (isFull && batch.length > 0) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(item);
    bytes += bytesOf(item);
  }
  if (batch.length > 0) yield batch;
}
