import { STREAM_CHUNK_BYTES_MAX } from '../protocol/streams/stream-frame.ts';

/**
 * A ring buffer for the last flow-control window of bytes in one direction of a tunnel. A resizable
 * ArrayBuffer has its own memory pages, which the system gets back. Many small buffers would
 * fragment the heap for good.
 */
export class ByteRing {
  readonly #capacityBytes: number;
  #memory: Buffer | null = null;
  #at = 0;

  constructor(windowBytes: number) {
    // Room for a window, one chunk before and one after it, and the gap left at the end by a chunk
    // that does not fit.
    this.#capacityBytes = windowBytes + 3 * STREAM_CHUNK_BYTES_MAX;
  }

  /**
   * Copies a chunk into the ring.
   * @returns the copy, valid until more than a window of bytes has followed it
   */
  copyOf(piece: Uint8Array): Buffer {
    this.#memory ??= Buffer.from(
      new ArrayBuffer(this.#capacityBytes, { maxByteLength: this.#capacityBytes }),
    );
    const from = this.#at + piece.length > this.#capacityBytes ? 0 : this.#at;
    this.#memory.set(piece, from);
    this.#at = from + piece.length;
    return this.#memory.subarray(from, this.#at);
  }
}
