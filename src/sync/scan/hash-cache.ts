import { AppendedFile, isMostlyOutdated, type RecordSize } from '../files/appended-file.ts';
import type { Stamp } from './disk-facts.ts';

const ROWS_PER_BLOCK_MAX = 1024;
const NUMBERS_PER_ROW = 6;
const TEXTS_PER_ROW = 2;
/** Stands for an `isCode` of null; false and true are stored as 0 and 1. */
const IS_CODE_UNKNOWN = -1;
const ROW_BYTES = NUMBERS_PER_ROW * Float64Array.BYTES_PER_ELEMENT;
const HEADER_BYTES = 8;
/** A block's header has the count of its rows and the size of its text at these byte offsets. */
const ROW_COUNT_AT = 0;
const TEXT_BYTES_AT = 4;

/** What was learned by reading a file. It holds while the stamp is the same. */
export interface CachedFile extends Stamp {
  readonly timeUs: number;
  readonly hash: string | null;
  /** Whether the file is machine code or a generated build script; null if nobody has asked yet. */
  readonly isCode: boolean | null;
}

/**
 * Caches the hashes of files, in one row for each path. The file is a log in which the newest row of
 * a path counts. It has the rows in blocks: the count of rows and of bytes of text, the numbers, and
 * the texts with a NUL between them. An object and a line of JSON for each file would cost ten
 * times as much.
 */
export class HashCache {
  readonly #file: AppendedFile;
  readonly #rowByPath = new Map<string, number>();
  #numbers: number[] = [];
  /** The path and the hash of each row. */
  #texts: string[] = [];
  readonly #unwrittenRows = new Set<number>();

  constructor(path: string) {
    this.#file = new AppendedFile(path, (bytes) => this.#loadBlock(bytes));
  }

  /** Loads the block at the start of these bytes. Returns its size, or null if it is torn. */
  #loadBlock(bytes: Buffer): RecordSize | null {
    if (bytes.length <= HEADER_BYTES) return null;
    const rows = bytes.readUInt32LE(ROW_COUNT_AT);
    const textAt = HEADER_BYTES + rows * ROW_BYTES;
    const end = textAt + bytes.readUInt32LE(TEXT_BYTES_AT);
    if (end > bytes.length) return null;
    const texts = bytes.toString('latin1', textAt, end).split('\0');
    if (texts.length !== TEXTS_PER_ROW * rows) return null;

    const alignedCopy = new Uint8Array(bytes.subarray(HEADER_BYTES, textAt));
    const numbers = new Float64Array(alignedCopy.buffer);
    for (let row = 0; row < rows; row++) {
      const path = texts[TEXTS_PER_ROW * row] ?? '';
      const hash = texts[TEXTS_PER_ROW * row + 1] ?? '';
      this.#store(path, hash, numbers, row * NUMBERS_PER_ROW);
    }
    return { bytes: end, items: rows };
  }

  /**
   * Fills the row of a path with the numbers from `from` on.
   * @returns the row
   */
  #store(path: string, hash: string, numbers: ArrayLike<number>, from: number): number {
    let row = this.#rowByPath.get(path);
    if (row === undefined) {
      // The rows of forgotten paths are still in memory.
      row = this.#texts.length / TEXTS_PER_ROW;
      this.#rowByPath.set(path, row);
      this.#texts.push(path);
    }
    this.#texts[TEXTS_PER_ROW * row + 1] = hash;
    for (let at = 0; at < NUMBERS_PER_ROW; at++)
      this.#numbers[row * NUMBERS_PER_ROW + at] = numbers[from + at] ?? 0;
    return row;
  }

  get(path: string): CachedFile | null {
    const row = this.#rowByPath.get(path);
    if (row === undefined) return null;
    const numbers = this.#numbers;
    const at = row * NUMBERS_PER_ROW;
    return {
      ino: numbers[at] ?? 0,
      size: numbers[at + 1] ?? 0,
      mtimeMs: numbers[at + 2] ?? 0,
      ctimeMs: numbers[at + 3] ?? 0,
      timeUs: numbers[at + 4] ?? 0,
      isCode: numbers[at + 5] === IS_CODE_UNKNOWN ? null : numbers[at + 5] === 1,
      hash: this.#texts[TEXTS_PER_ROW * row + 1] || null,
    };
  }

  set(
    path: string,
    stamp: Stamp,
    timeUs: number,
    hash: string | null,
    isCode: boolean | null,
  ): void {
    const { ino, size, mtimeMs, ctimeMs } = stamp;
    const code = isCode === null ? IS_CODE_UNKNOWN : Number(isCode);
    const numbers = [ino, size, mtimeMs, ctimeMs, timeUs, code];
    this.#unwrittenRows.add(this.#store(path, hash ?? '', numbers, 0));
  }

  /**
   * Forgets the paths that are not in `present`, but only once they clearly outnumber those that
   * are.
   */
  forgetAbsentIfMany(present: ReadonlyMap<string, unknown>): void {
    if (!isMostlyOutdated(this.#rowByPath.size, present.size)) return;
    for (const path of this.#rowByPath.keys()) if (!present.has(path)) this.#rowByPath.delete(path);
  }

  /**
   * Appends the new rows to the file, or writes it anew if it is torn or mostly outdated.
   * @throws the system's error, such as for a full disk. The rows are then written by the next call
   */
  flush(): void {
    this.#file.write(this.#unwrittenRows.size, this.#rowByPath.size, (which) => {
      if (which === 'all') this.#dropForgotten();
      return this.#unwrittenBlocks();
    });
    this.#unwrittenRows.clear();
  }

  /** Afterwards all rows count as unwritten. */
  #dropForgotten(): void {
    const kept = [...this.#rowByPath];
    const numbers = this.#numbers;
    const texts = this.#texts;
    this.#numbers = [];
    this.#texts = [];
    this.#rowByPath.clear();
    this.#unwrittenRows.clear();
    for (const [path, row] of kept) {
      const hash = texts[TEXTS_PER_ROW * row + 1] ?? '';
      this.#unwrittenRows.add(this.#store(path, hash, numbers, row * NUMBERS_PER_ROW));
    }
  }

  #unwrittenBlocks(): Buffer {
    const unwritten = [...this.#unwrittenRows];
    const blocks: Buffer[] = [];
    for (let at = 0; at < unwritten.length; at += ROWS_PER_BLOCK_MAX)
      blocks.push(this.#blockOf(unwritten.slice(at, at + ROWS_PER_BLOCK_MAX)));
    return Buffer.concat(blocks);
  }

  #blockOf(rows: readonly number[]): Buffer {
    const numbers = new Float64Array(rows.length * NUMBERS_PER_ROW);
    const texts: string[] = [];
    for (const [at, row] of rows.entries()) {
      const from = row * NUMBERS_PER_ROW;
      numbers.set(this.#numbers.slice(from, from + NUMBERS_PER_ROW), at * NUMBERS_PER_ROW);
      texts.push(...this.#texts.slice(row * TEXTS_PER_ROW, (row + 1) * TEXTS_PER_ROW));
    }

    const text = Buffer.from(texts.join('\0'), 'latin1');
    const header = Buffer.alloc(HEADER_BYTES);
    header.writeUInt32LE(rows.length, ROW_COUNT_AT);
    header.writeUInt32LE(text.length, TEXT_BYTES_AT);
    return Buffer.concat([header, new Uint8Array(numbers.buffer), text]);
  }
}
