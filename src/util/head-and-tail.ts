import { assert } from './assert.ts';

const BUFFER_BYTES_MIN = 1024;

type Bytes = Uint8Array<ArrayBuffer>;

/**
 * Keeps the first and the last bytes of a stream, so that output of any length takes limited
 * memory.
 */
export class HeadAndTail {
  readonly #headBytesMax: number;
  readonly #tailBytesMax: number;
  #head: Bytes = new Uint8Array(0);
  /**
   * Holds up to twice `#tailBytesMax`, so that old bytes are rarely moved. Only the last
   * `#tailBytesMax` count.
   */
  #tail: Bytes = new Uint8Array(0);
  #headBytes = 0;
  #tailBytes = 0;
  #totalBytes = 0;

  constructor(headBytesMax: number, tailBytesMax: number) {
    assert(headBytesMax >= 0 && tailBytesMax >= 0, 'a negative bound');
    this.#headBytesMax = headBytesMax;
    this.#tailBytesMax = tailBytesMax;
  }

  get totalBytes(): number {
    return this.#totalBytes;
  }

  get droppedBytes(): number {
    return this.#totalBytes - this.#headBytes - Math.min(this.#tailBytes, this.#tailBytesMax);
  }

  /** Copies what it keeps, so the caller may reuse `bytes`. */
  push(bytes: Uint8Array): void {
    this.#totalBytes += bytes.byteLength;
    const newHeadBytes = Math.min(bytes.byteLength, this.#headBytesMax - this.#headBytes);
    if (newHeadBytes > 0) {
      this.#head = withCapacity(this.#head, this.#headBytes, newHeadBytes, this.#headBytesMax);
      this.#head.set(bytes.subarray(0, newHeadBytes), this.#headBytes);
      this.#headBytes += newHeadBytes;
    }
    const forTail = bytes.subarray(Math.max(newHeadBytes, bytes.byteLength - this.#tailBytesMax));
    if (forTail.byteLength === 0) return;
    if (this.#tailBytes + forTail.byteLength > 2 * this.#tailBytesMax) {
      const keptBytes = this.#tailBytesMax - forTail.byteLength;
      this.#tail.copyWithin(0, this.#tailBytes - keptBytes, this.#tailBytes);
      this.#tailBytes = keptBytes;
    }
    this.#tail = withCapacity(
      this.#tail,
      this.#tailBytes,
      forTail.byteLength,
      2 * this.#tailBytesMax,
    );
    this.#tail.set(forTail, this.#tailBytes);
    this.#tailBytes += forTail.byteLength;
  }

  /** @returns the kept bytes; if nothing was dropped, `head` has all of them */
  kept(): { readonly head: Uint8Array; readonly tail: Uint8Array } {
    const head = this.#head.slice(0, this.#headBytes);
    const tail = this.#tail.slice(
      Math.max(0, this.#tailBytes - this.#tailBytesMax),
      this.#tailBytes,
    );
    if (this.droppedBytes > 0) return { head, tail };
    const whole = new Uint8Array(this.#totalBytes);
    whole.set(head);
    whole.set(tail, head.byteLength);
    return { head: whole, tail: new Uint8Array(0) };
  }
}

/**
 * @returns `buffer` if `more` bytes fit behind the `used` ones, else a larger copy of at most
 *   `bytesMax`
 */
function withCapacity(buffer: Bytes, used: number, more: number, bytesMax: number): Bytes {
  if (used + more <= buffer.byteLength) return buffer;
  const size = Math.min(bytesMax, Math.max(BUFFER_BYTES_MIN, used + more, 2 * buffer.byteLength));
  const larger = new Uint8Array(size);
  larger.set(buffer.subarray(0, used));
  return larger;
}
