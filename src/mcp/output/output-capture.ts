import { stripVTControlCharacters } from 'node:util';
import { HeadAndTail, KIB, messageOf } from '../../util/index.ts';
import { RESULT_CHARS_MAX } from '../callers/clients.ts';
import { bytesOfText, escaped, textCharsUpTo, decode } from '../results/shown-text.ts';
import type { OutputFile } from './output-files.ts';
import { type OutputFilter, outputFilter } from './output-filter.ts';

/** How much of one output stream stays in memory: a little more than one result can show. */
export const KEPT_BYTES_MAX = 64 * KIB;
const LAST_LINE_BYTES_MAX = 512;

/** `tail` is null if `head` is all of the text. */
interface KeptText {
  readonly head: string;
  readonly tail: string | null;
}

/**
 * Captures one output stream: its beginning and end stay in memory, and a long one may also go to a
 * file.
 */
export class OutputCapture {
  /** Why the output has no file; null if nothing has failed. */
  fileError: string | null = null;
  readonly #kept: HeadAndTail;
  /** What a result shows of the output. Without a filter, this is `#kept` itself. */
  readonly #shown: HeadAndTail;
  readonly #filter: OutputFilter;
  readonly #keptBytesMax: number;
  readonly #openFile: () => OutputFile | null;
  #file: OutputFile | null = null;
  #fileTried = false;
  /** The last answer of `escapedChars`, which a batch asks for many times. */
  #measured: { readonly bytes: number; readonly chars: number } | null = null;
  #lastBytes: Uint8Array = new Uint8Array(0);

  /** `openFile` returns null if this stream gets no file. */
  constructor(keptBytesMax: number, openFile: () => OutputFile | null, isForModel = false) {
    this.#keptBytesMax = keptBytesMax;
    const newKept = (): HeadAndTail =>
      new HeadAndTail(Math.floor(keptBytesMax / 2), Math.ceil(keptBytesMax / 2));
    this.#kept = newKept();
    this.#shown = isForModel ? newKept() : this.#kept;
    this.#filter = outputFilter(isForModel, keptBytesMax);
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
    if (this.#shown !== this.#kept) this.#shown.push(this.#filter.take(bytes));

    const before = bytes.byteLength < LAST_LINE_BYTES_MAX ? [this.#lastBytes] : [];
    this.#lastBytes = Buffer.concat([...before, bytes]).subarray(-LAST_LINE_BYTES_MAX);
  }

  /** The output as a result shows it. An unfinished line counts as finished from then on. */
  text(): KeptText {
    this.#shown.push(this.#filter.flush());
    return textOf(this.#shown);
  }

  /** An unfinished line counts as finished from then on. */
  hasLeftOutRedraws(): boolean {
    this.#shown.push(this.#filter.flush());
    return this.#filter.hasLeftOutRedraws;
  }

  /** The output as the command has written it. */
  rawText(): KeptText {
    return textOf(this.#kept);
  }

  /** The offset in the raw output after the first `chars` UTF-16 units of `text().head`. */
  offsetAt(chars: number): number {
    return this.#filter.rawBytesOf(bytesOfText(this.#shown.kept().head, chars));
  }

  /**
   * The length of `text` within JSON. Above RESULT_CHARS_MAX the answer is only a lower bound, which
   * saves time.
   */
  escapedChars(): number {
    if (this.#measured?.bytes !== this.totalBytes) {
      const { head, tail } = this.text();
      this.#measured = {
        bytes: this.totalBytes,
        chars: textCharsUpTo(head + (tail ?? ''), RESULT_CHARS_MAX),
      };
    }
    return this.#measured.chars;
  }

  /**
   * The last line that is not empty, for progress messages. A line beyond LAST_LINE_BYTES_MAX lacks
   * its beginning.
   */
  lastLine(): string {
    const text = new TextDecoder().decode(withoutPartialStart(this.#lastBytes));
    const lines = stripVTControlCharacters(text).split(/[\r\n]+/);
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
    this.#write(this.#kept.kept().head);
  }

  /** Keeps an error in `fileError`: the command goes on, and its result says why it has no file. */
  #write(bytes: Uint8Array): void {
    try {
      this.#file?.write(bytes);
    } catch (error) {
      this.#file = null;
      this.fileError = messageOf(error);
    }
  }
}

function textOf(kept: HeadAndTail): KeptText {
  const { head, tail } = kept.kept();
  if (kept.droppedBytes === 0) return { head: decode(head, true), tail: null };
  // The cut may split a character; its parts are left out.
  return { head: decode(head, false), tail: decode(withoutPartialStart(tail), true) };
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
