import { closeSync, mkdirSync, openSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { HeadAndTail, KIB, messageOf, MIB } from '../util/index.ts';
import { bytesOfText, escaped, textCharsUpTo, decode } from './shown-text.ts';
import { ifThere } from '../platform/if-there.ts';
import { writeWhole } from '../platform/descriptors.ts';

/** How much of one output stream stays in memory: a little more than one result can show. */
export const KEPT_BYTES_MAX = 64 * KIB;
const LAST_LINE_BYTES_MAX = 512;

/**
 * Captures one output stream: its beginning and end stay in memory, and a long one may also go to a
 * file.
 */
export class OutputCapture {
  /**
   * The message of the system error that left the output file missing or incomplete; null if there
   * was none.
   */
  fileError: string | null = null;
  readonly #kept: HeadAndTail;
  readonly #keptBytesMax: number;
  readonly #openFile: () => OutputFile | null;
  #file: OutputFile | null = null;
  #fileTried = false;
  #measured: { readonly bytes: number; readonly enough: number; readonly chars: number } | null =
    null;
  #last: Uint8Array = new Uint8Array(0);

  /** `openFile` returns null if this stream gets no file. */
  constructor(keptBytesMax: number, openFile: () => OutputFile | null) {
    this.#keptBytesMax = keptBytesMax;
    this.#kept = new HeadAndTail(Math.floor(keptBytesMax / 2), Math.ceil(keptBytesMax / 2));
    this.#openFile = openFile;
  }

  get totalBytes(): number {
    return this.#kept.totalBytes;
  }

  push(bytes: Uint8Array): void {
    if (bytes.byteLength === 0) return;
    if (this.#kept.totalBytes + bytes.byteLength > this.#keptBytesMax) {
      this.#ensureFile();
      this.#write(bytes);
    }
    this.#kept.push(bytes);
    const before = bytes.byteLength < LAST_LINE_BYTES_MAX ? [this.#last] : [];
    this.#last = Buffer.concat([...before, bytes]).subarray(-LAST_LINE_BYTES_MAX);
  }

  /** The output as text. `tail` is null if `head` is all of it. */
  text(): { readonly head: string; readonly tail: string | null } {
    const { head, tail } = this.#kept.parts();
    if (this.#kept.droppedBytes === 0) return { head: decode(head, true), tail: null };
    // The cut may split a character; its parts are left out.
    return { head: decode(head, false), tail: decode(withoutPartialStart(tail), true) };
  }

  /** The offset in bytes after the first `chars` UTF-16 units of `text().head`. */
  offsetAt(chars: number): number {
    return bytesOfText(this.#kept.parts().head, chars);
  }

  /**
   * The length of `text` within JSON. Above `enough` the answer is only a lower bound, which saves
   * time.
   */
  escapedChars(enough: number): number {
    if (this.#measured?.bytes === this.totalBytes && this.#measured.enough >= enough)
      return this.#measured.chars;
    const { head, tail } = this.text();
    const chars = textCharsUpTo(head, enough) + (tail === null ? 0 : textCharsUpTo(tail, enough));
    this.#measured = { bytes: this.totalBytes, enough, chars };
    return chars;
  }

  /**
   * The last line that is not empty, for progress messages. A line beyond LAST_LINE_BYTES_MAX lacks
   * its beginning.
   */
  lastLine(): string {
    const lines = new TextDecoder().decode(withoutPartialStart(this.#last)).split(/[\r\n]+/);
    return escaped(lines.findLast((line) => line.trim() !== '')?.trim() ?? '');
  }

  /**
   * Makes sure that the output is in a file, up to its limit.
   * @returns null if there is none: see `fileError`
   */
  saveToFile(): Pick<OutputFile, 'path' | 'truncated' | 'bytesMax'> | null {
    this.#ensureFile();
    return this.#file;
  }

  /**
   * @param isWhole if false, the file is removed: nobody could tell that it holds only a part of
   *   the output
   */
  close(isWhole = true): void {
    this.#fileTried = true;
    if (isWhole) this.#file?.close();
    else this.#file?.remove();
    this.#file = null;
  }

  #ensureFile(): void {
    if (this.#fileTried) return;
    this.#fileTried = true;
    try {
      this.#file = this.#openFile();
    } catch (error) {
      this.fileError = messageOf(error);
    }
    this.#write(this.#kept.parts().head);
  }

  /**
   * Keeps an error in `fileError`: the command goes on, and its result says that the file is
   * incomplete.
   */
  #write(bytes: Uint8Array): void {
    if (this.fileError !== null) return;
    try {
      this.#file?.write(bytes);
    } catch (error) {
      this.fileError = messageOf(error);
    }
  }
}

const CONTINUATION_BYTES_MAX = 3;

/**
 * Skips the rest of a character whose first byte is missing: continuation bytes are 10xxxxxx (RFC
 * 3629).
 */
function withoutPartialStart(bytes: Uint8Array): Uint8Array {
  let from = 0;
  while (from < CONTINUATION_BYTES_MAX && ((bytes[from] ?? 0) & 0xc0) === 0x80) from += 1;
  return bytes.subarray(from);
}

/** Size limit of one file. The result still shows the end of a longer output. */
export const OUTPUT_FILE_BYTES_MAX = 64 * MIB;
/** Limits of the folder: the oldest files are removed before a new one is made. */
export const OUTPUT_FILES_MAX = 100;
export const OUTPUT_FOLDER_BYTES_MAX = 512 * MIB;

/** A file of one whole output, or of a batch's results, up to `bytesMax`. */
export class OutputFile {
  readonly path: string;
  readonly bytesMax: number;
  truncated = false;
  readonly #descriptor: number;
  #bytes = 0;

  constructor(path: string, bytesMax: number) {
    this.path = path;
    this.bytesMax = bytesMax;
    this.#descriptor = openSync(path, 'wx', 0o600);
  }

  /**
   * Leaves out bytes beyond the limit, see `truncated`.
   * @throws system errors such as ENOSPC
   */
  write(bytes: Uint8Array): void {
    const kept = bytes.subarray(0, this.bytesMax - this.#bytes);
    this.truncated ||= kept.byteLength < bytes.byteLength;
    this.#bytes += writeWhole(this.#descriptor, kept);
  }

  close(): void {
    closeSync(this.#descriptor);
  }

  remove(): void {
    this.close();
    rmSync(this.path, { force: true });
  }
}

/**
 * Keeps outputs of which a result shows only a part, in files of this machine. MCP servers may
 * share the folder.
 */
export class OutputFiles {
  readonly #folder: string;

  /**
   * @param folder a folder of its own below MESHWORK_HOME/jobs; it is made together with the first
   *   file
   */
  constructor(folder: string) {
    this.#folder = folder;
  }

  /**
   * Removes the oldest files first if the folder is full. `name` is unique, such as `JOB.stdout`.
   */
  create(name: string, bytesMax = OUTPUT_FILE_BYTES_MAX): OutputFile {
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    this.#deleteOldestForSpace();
    return new OutputFile(join(this.#folder, name), Math.min(bytesMax, OUTPUT_FILE_BYTES_MAX));
  }

  #deleteOldestForSpace(): void {
    const files = readdirSync(this.#folder)
      .flatMap((name) => {
        const path = join(this.#folder, name);
        // Another server may have removed the file at the same moment.
        const stats = ifThere(() => statSync(path));
        return stats === null ? [] : [{ path, bytes: stats.size, changedMs: stats.mtimeMs }];
      })
      .sort((a, b) => a.changedMs - b.changedMs);
    let bytes = files.reduce((sum, file) => sum + file.bytes, 0);
    let count = files.length;
    for (const file of files) {
      if (count < OUTPUT_FILES_MAX && bytes <= OUTPUT_FOLDER_BYTES_MAX - OUTPUT_FILE_BYTES_MAX)
        return;
      rmSync(file.path, { force: true });
      count -= 1;
      bytes -= file.bytes;
    }
  }
}
