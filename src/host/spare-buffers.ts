/** A request for less than this share of a spare buffer gets a new small one, which is cheaper. */
const USED_SHARE_MIN = 1 / 8;

/**
 * Lends memory for large messages. V8 goes through its whole heap after every 20 MB of new buffers, which took a third
 * of the processor time of a large file's sync. The buffers are shared ones, so another thread reads them without a copy.
 */
export class SpareBuffers {
  /** The references are weak, so that an idle daemon keeps no memory for this. */
  readonly #spares: WeakRef<SharedArrayBuffer>[] = [];
  readonly #bytes: number;
  readonly #sparesMax: number;

  /** @param bytes the size of each buffer. A request for more gets a new one */
  constructor(bytes: number, sparesMax: number) {
    this.#bytes = bytes;
    this.#sparesMax = sparesMax;
  }

  /** The bytes are those of an earlier use, so fill all of them. */
  take(bytes: number): Buffer {
    if (bytes < this.#bytes * USED_SHARE_MIN || bytes > this.#bytes) return Buffer.allocUnsafe(bytes);
    return Buffer.from(this.#spares.pop()?.deref() ?? new SharedArrayBuffer(this.#bytes), 0, bytes);
  }

  /** Call this at most once for what `take` gave, when no thread reads it any more. */
  giveBack({ buffer }: Uint8Array): void {
    if (buffer instanceof SharedArrayBuffer && this.#spares.length < this.#sparesMax)
      this.#spares.push(new WeakRef(buffer));
  }
}

/** Copies like `into.set(bytes, at)`, which takes 30 times as long where one of the two is shared (measured). */
export function copyInto(into: Buffer, bytes: Uint8Array, at: number): void {
  if (bytes.length > 0) into.fill(bytes, at, at + bytes.length);
}
