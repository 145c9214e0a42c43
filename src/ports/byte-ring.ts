/// <reference lib="es2024.arraybuffer" />
import { STREAM_CHUNK_BYTES_MAX } from '../protocol/stream-frame.ts';

/**
 * Holds the last window of one direction of a connection. A resizable buffer has pages of its own, which go back to the
 * system with it. Thousands of small buffers would leave holes in the heap, which a process keeps for good.
 */
export class ByteRing {
  readonly #bytes: number;
  #memory: Buffer | null = null;
  #at = 0;

  constructor(windowBytes: number) {
    // A window, a piece on each side of it, and the gap that a piece which does not fit leaves at the end.
    this.#bytes = windowBytes + 3 * STREAM_CHUNK_BYTES_MAX;
  }

  /** @returns a copy that stays as it is until more than a window has followed it */
  copyOf(piece: Uint8Array): Buffer {
    this.#memory ??= Buffer.from(new ArrayBuffer(this.#bytes, { maxByteLength: this.#bytes }));
    const from = this.#at + piece.length > this.#bytes ? 0 : this.#at;
    this.#memory.set(piece, from);
    this.#at = from + piece.length;
    return this.#memory.subarray(from, this.#at);
  }
}
