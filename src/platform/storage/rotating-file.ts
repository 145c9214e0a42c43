import {
  closeSync,
  existsSync,
  fstatSync,
  ftruncateSync,
  openSync,
  renameSync,
  rmSync,
  writeSync,
} from 'node:fs';
import { NEWLINE } from '../../util/index.ts';
import { readAt, writeWhole } from '../files/descriptors.ts';

export type Rotation = { readonly bytesMax: number; readonly segmentsMax: number };

/**
 * A file of lines whose size is bounded: a full one becomes `<path>.1`, and older ones move up to
 * `<path>.N`.
 */
export class RotatingFile {
  readonly #path: string;
  readonly #bytesMax: number;
  readonly #segmentsMax: number;
  #fd: number;
  #bytes: number;

  /** @throws a system error, as every method here does */
  constructor(path: string, { bytesMax, segmentsMax }: Rotation) {
    this.#path = path;
    this.#bytesMax = bytesMax;
    this.#segmentsMax = segmentsMax;
    this.#fd = openSync(path, 'a+', 0o600);
    this.#bytes = fstatSync(this.#fd).size;
    // A crash may have left half a line. The newline keeps it apart from the next one.
    if (this.#bytes > 0 && readAt(this.#fd, this.#bytes - 1, 1)[0] !== NEWLINE)
      this.#bytes += writeSync(this.#fd, '\n');
  }

  /**
   * Writes the whole line, or throws and writes nothing: half a line would spoil the next one, too.
   */
  append(line: Uint8Array): void {
    if (this.#bytes + line.byteLength > this.#bytesMax && this.#bytes > 0) this.#beginNewFile();
    try {
      writeWhole(this.#fd, line);
    } catch (error) {
      ftruncateSync(this.#fd, this.#bytes);
      throw error;
    }
    this.#bytes += line.byteLength;
  }

  close(): void {
    closeSync(this.#fd);
  }

  #beginNewFile(): void {
    // If opening the new file failed last time, the segments have moved already.
    if (existsSync(this.#path)) this.#moveSegments();
    const fresh = openSync(this.#path, 'a+', 0o600);
    // Closed last: if opening fails, the old file is still needed, and its number must not name
    // another file.
    closeSync(this.#fd);
    this.#fd = fresh;
    this.#bytes = fstatSync(fresh).size;
  }

  /**
   * Moves each file up by one number. Files beyond `segmentsMax` are deleted: several if the
   * setting was lowered.
   */
  #moveSegments(): void {
    const segment = (index: number): string =>
      index === 0 ? this.#path : `${this.#path}.${index}`;
    for (let index = this.#segmentsMax; existsSync(segment(index)); index++) rmSync(segment(index));
    for (let index = this.#segmentsMax - 1; index >= 0; index--) {
      if (existsSync(segment(index))) renameSync(segment(index), segment(index + 1));
    }
  }
}
