// Takes out of a command's output what only a terminal needs, so that a model does not pay for it:
// the redraws of progress bars, colours and erasing.
import { stripVTControlCharacters } from 'node:util';
import { cliCommand, countOf, JOB_ID_CHARS, KIB, sumOf } from '../../util/index.ts';

/** A line with no more carriage returns than this stays as it is, since a diff needs them. */
const RETURNS_KEPT_MAX = 10;
/** How much of an unfinished line is held. If no redraw can be dropped, it is given out in parts. */
const HELD_BYTES_MAX = 64 * KIB;
/** Colours, erasing, and the choice of ASCII with which `tput sgr0` ends a colour. */
// oxlint-disable-next-line no-control-regex -- escape sequences are what it finds
const COLOUR_OR_ERASING = /\u001b(?:\[[\d;:]*[mKJ]|\(B)/g;
/** In a line that a diff adds or removes, escapes are the file's. git's colour precedes the sign. */
const LINE_OF_DIFF = /^[+-]/;
/** What changes from one redraw of a bar to the next. */
const NUMBERS_AND_PADDING = /[\d\s]/g;
/** In this encoding a character is a byte, so lengths are offsets and any bytes pass unchanged. */
const BYTEWISE = 'latin1';

/** Turns raw output, piece by piece, into what is shown of it. */
export interface OutputFilter {
  /** @returns what can be shown now. An unfinished line may be held back */
  readonly take: (bytes: Uint8Array) => Uint8Array;
  /** @returns what was held back */
  readonly flush: () => Uint8Array;
  /** How many raw bytes the first `shownBytes` stand for. */
  readonly rawBytesOf: (shownBytes: number) => number;
  readonly hasLeftOutRedraws: boolean;
}

export const redrawsNotice = (job: string): string =>
  `\`${cliCommand(`logs ${job.slice(0, JOB_ID_CHARS)}`)}\` has the redraws that are left out`;

const UNFILTERED: OutputFilter = {
  take: (bytes) => bytes,
  flush: () => new Uint8Array(0),
  rawBytesOf: (shownBytes) => shownBytes,
  hasLeftOutRedraws: false,
};

/**
 * A program gets the raw output.
 * @param mappedBytesMax `rawBytesOf` is asked for no more than this, which bounds the memory
 */
export const outputFilter = (isForModel: boolean, mappedBytesMax = Infinity): OutputFilter =>
  isForModel ? new RedrawFilter(mappedBytesMax) : UNFILTERED;

/** A place where raw bytes are left out, or replaced. */
interface Edit {
  readonly shownStart: number;
  readonly shownEnd: number;
  readonly rawEnd: number;
}

/** The beginning of a redrawn line, which is no longer held. */
interface Dropped {
  readonly bytes: number;
  readonly redraws: number;
  /** Other text before the bar, such as a test's name. It counts in `bytes`, but will be shown. */
  readonly lead: string;
}

const NOTHING_DROPPED: Dropped = { bytes: 0, redraws: 0, lead: '' };

class RedrawFilter implements OutputFilter {
  hasLeftOutRedraws = false;
  readonly #mappedBytesMax: number;
  readonly #edits: Edit[] = [];
  #line = '';
  #dropped = NOTHING_DROPPED;
  #ready: string[] = [];
  #shownBytes = 0;
  #rawBytes = 0;

  constructor(mappedBytesMax: number) {
    this.#mappedBytesMax = mappedBytesMax;
  }

  take(bytes: Uint8Array): Uint8Array {
    const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString(BYTEWISE);
    const wholeLinesEnd = text.lastIndexOf('\n') + 1;
    if (wholeLinesEnd > 0) this.#showLines(this.#line + text.slice(0, wholeLinesEnd));
    this.#line = wholeLinesEnd > 0 ? text.slice(wholeLinesEnd) : this.#line + text;

    if (this.#line.length > HELD_BYTES_MAX) this.#dropEarlierRedraws();
    return this.#line.length > HELD_BYTES_MAX ? this.flush() : this.#takeReady();
  }

  flush(): Uint8Array {
    this.#showLine(this.#line);
    this.#line = '';
    return this.#takeReady();
  }

  rawBytesOf(shownBytes: number): number {
    if (shownBytes === this.#shownBytes) return this.#rawBytes;

    // Finds how many edits begin before that place.
    let low = 0;
    let high = this.#edits.length;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if ((this.#edits[middle]?.shownStart ?? Infinity) < shownBytes) low = middle + 1;
      else high = middle;
    }
    const edit = this.#edits[low - 1];
    return edit === undefined ? shownBytes : edit.rawEnd + Math.max(0, shownBytes - edit.shownEnd);
  }

  /** @param text whole lines */
  #showLines(text: string): void {
    const isPlain = !text.includes('\r') && !text.includes('\u001b');
    if (isPlain && this.#dropped.bytes === 0) return this.#show(text);
    for (const line of text.split('\n').slice(0, -1)) {
      this.#showLine(line);
      this.#show('\n');
    }
  }

  /** @param line without its newline */
  #showLine(line: string): void {
    const redraws = line.split('\r');
    if (!this.#isRedrawn(redraws))
      return LINE_OF_DIFF.test(line) ? this.#show(line) : this.#showWithoutColours(line);

    const keptAt = Math.max(0, redraws.findLastIndex(isVisible));
    const kept = redraws[keptAt] ?? '';
    const keptFrom = this.#dropBefore(keptAt, redraws);
    const { bytes, redraws: count, lead } = this.#dropped;
    const marker = count === 0 ? '' : `[${countOf(count, 'redraw')} left out] `;
    this.hasLeftOutRedraws ||= count > 0;

    this.#showWithoutColours(lead);
    this.#replace(bytes - lead.length, lead === '' ? marker : ` ${marker}`);
    this.#showWithoutColours(kept);
    this.#replace(line.length - keptFrom - kept.length, '');
    this.#dropped = NOTHING_DROPPED;
  }

  #isRedrawn(redraws: readonly string[]): boolean {
    return this.#dropped.bytes > 0 || redraws.length - 1 > RETURNS_KEPT_MAX;
  }

  #dropEarlierRedraws(): void {
    const redraws = this.#line.split('\r');
    if (!this.#isRedrawn(redraws)) return;

    // The last redraw is unfinished, and may turn out to be empty.
    const keptAt = Math.max(0, redraws.slice(0, -1).findLastIndex(isVisible));
    this.#line = this.#line.slice(this.#dropBefore(keptAt, redraws));
  }

  /**
   * Notes the redraws before the kept one as dropped. Empty ones are not counted.
   * @returns their bytes, each with its carriage return
   */
  #dropBefore(keptAt: number, redraws: readonly string[]): number {
    const earlier = redraws.slice(0, keptAt);
    const bytes = sumOf(earlier, ({ length }) => length + 1);
    const lead = this.#dropped.bytes === 0 && keptAt > 0 ? leadOf(redraws) : null;
    const count = earlier.slice(lead === null ? 0 : 1).filter(isVisible).length;
    this.#dropped = {
      bytes: this.#dropped.bytes + bytes,
      redraws: this.#dropped.redraws + count,
      lead: lead ?? this.#dropped.lead,
    };
    return bytes;
  }

  #showWithoutColours(text: string): void {
    let from = 0;
    for (const { index, 0: sequence } of text.matchAll(COLOUR_OR_ERASING)) {
      this.#show(text.slice(from, index));
      this.#replace(sequence.length, '');
      from = index + sequence.length;
    }
    this.#show(text.slice(from));
  }

  #show(text: string): void {
    this.#ready.push(text);
    this.#shownBytes += text.length;
    this.#rawBytes += text.length;
  }

  #replace(rawBytes: number, text: string): void {
    if (rawBytes === 0) return;
    const shownStart = this.#shownBytes;
    this.#ready.push(text);
    this.#shownBytes += text.length;
    this.#rawBytes += rawBytes;
    if (shownStart > this.#mappedBytesMax) return;

    // Edits at one place become one, so that output of nothing but colours takes no memory.
    if (this.#edits.at(-1)?.shownStart === shownStart) this.#edits.pop();
    this.#edits.push({ shownStart, shownEnd: this.#shownBytes, rawEnd: this.#rawBytes });
  }

  #takeReady(): Uint8Array {
    const bytes = Buffer.from(this.#ready.join(''), BYTEWISE);
    this.#ready = [];
    return bytes;
  }
}

const isVisible = (redraw: string): boolean => stripVTControlCharacters(redraw).trim() !== '';

/** The text before the first carriage return; null if it is empty, or is a redraw like the next. */
function leadOf([first = '', ...later]: readonly string[]): string | null {
  const shapeOf = (text: string): string =>
    stripVTControlCharacters(text).replaceAll(NUMBERS_AND_PADDING, '');
  const isRedraw = shapeOf(first) === shapeOf(later.find(isVisible) ?? '');
  return isVisible(first) && !isRedraw ? first : null;
}
