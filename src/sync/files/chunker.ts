import { type Chunk, CHUNK_BYTES_MAX } from '../../protocol/sync/manifest.ts';
import { hashOf } from './file-content.ts';

/** Only the last chunk of a file may be smaller. */
export const CHUNK_BYTES_MIN = 64 * 1024;
export const CHUNK_BYTES_AVERAGE = 256 * 1024;

/** Stricter masks before the average size keep chunks close to it. The highest bits depend on the most bytes, 32. */
const AVERAGE_BITS = Math.log2(CHUNK_BYTES_AVERAGE);
const MASK_BEFORE = highBits(AVERAGE_BITS + 2);
const MASK_BEHIND = highBits(AVERAGE_BITS - 2);
/** Stored and sent chunks depend on this table, so it must not change. */
const GEAR = gearTable(0x6d_77_63_31);

/**
 * Finds the end of a file's next chunk by its content, so that an insertion changes only the chunks around it. The
 * method is FastCDC (Xia et al., USENIX ATC 2016).
 * @param to where `bytes` end: at least CHUNK_BYTES_MAX behind `from`, or at the file's end
 */
export function chunkEnd(bytes: Uint8Array, from: number, to: number): number {
  const end = Math.min(to, from + CHUNK_BYTES_MAX);
  if (end - from <= CHUNK_BYTES_MIN) return end;
  const middle = Math.min(end, from + CHUNK_BYTES_AVERAGE);
  let gear = 0;
  for (let at = from + CHUNK_BYTES_MIN; at < end; at++) {
    gear = ((gear << 1) + (GEAR[bytes[at] as number] as number)) | 0;
    if ((gear & (at < middle ? MASK_BEFORE : MASK_BEHIND)) === 0) return at + 1;
  }
  return end;
}

/** Cuts a file into chunks while it is read piece by piece. */
export class ContentChunks {
  readonly #chunks: Chunk[] = [];
  readonly #buffer = Buffer.allocUnsafeSlow(2 * CHUNK_BYTES_MAX);
  #size = 0;

  readonly add = (bytes: Uint8Array): void => {
    for (let done = 0; done < bytes.length;) {
      const part = bytes.subarray(done, done + this.#buffer.length - this.#size);
      this.#buffer.set(part, this.#size);
      this.#size += part.length;
      done += part.length;
      this.#cut(CHUNK_BYTES_MAX);
    }
  };

  finish(): readonly Chunk[] {
    this.#cut(1);
    return this.#chunks;
  }

  /** Cuts while at least `needed` bytes are buffered. With fewer, the next piece might make the chunk longer. */
  #cut(needed: number): void {
    let from = 0;
    while (this.#size - from >= needed) {
      const to = chunkEnd(this.#buffer, from, this.#size);
      this.#chunks.push({ hash: hashOf(this.#buffer.subarray(from, to)), size: to - from });
      from = to;
    }
    this.#buffer.copyWithin(0, from, this.#size);
    this.#size -= from;
  }
}

function highBits(count: number): number {
  return ((2 ** count - 1) * 2 ** (32 - count)) | 0;
}

/** 256 pseudo-random numbers, the same on every node: xorshift32 (Marsaglia, 2003). */
function gearTable(seed: number): Int32Array {
  let state = seed;
  return Int32Array.from({ length: 256 }, () => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return state;
  });
}
