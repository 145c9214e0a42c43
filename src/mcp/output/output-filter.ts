// Takes out of a command's output what only a terminal needs, so that a model does not pay for it:
// the redraws and colours of progress bars. Other colours stay, since a test may fail for them alone.
import { stripVTControlCharacters } from 'node:util';
import {
  cliCommand,
  countOf,
  firstIndexWhere,
  JOB_ID_CHARS,
  KIB,
  sumOf,
} from '../../util/index.ts';

/** A line with no more carriage returns than this stays as it is, since a diff needs them. */
const RETURNS_KEPT_MAX = 10;
/** How much of an unfinished line is held. If no redraw can be dropped, it is given out in parts. */
const HELD_BYTES_MAX = 64 * KIB;
/** Colours, erasing, and the choice of ASCII with which `tput sgr0` ends a colour. */
// oxlint-disable-next-line no-control-regex -- escape sequences are what it finds
const COLOUR_OR_ERASING = /\u001b(?:\[[\d;:]*[mKJ]|\(B)/g;
/** A bar begins with a carriage return, or has `45%` or `3/7`. Rows that end in one seldom do. */
const SIGN_OF_BAR = /^\r| [\d.]+(?:%|\/\d+\b(?!\/))/;
/** What changes from one redraw of a bar to the next: numbers, padding and the bar itself. */
const ALL_BUT_LETTERS = /\P{L}+/gu;
/** A piece that is more than so many times as long as the next has other text, too. */
const LENGTH_RATIO_MAX = 2;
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

/** What a piece between two carriage returns is compared by. */
interface Shape {
  readonly letters: string;
  readonly length: number;
}

class RedrawFilter implements OutputFilter {
  hasLeftOutRedraws = false;
  readonly #mappedBytesMax: number;
  readonly #edits: Edit[] = [];
  #line = '';
  /** The line is a bar, whose beginning is no longer held. */
  #isWithinBar = false;
  /** What was dropped since the last piece that was shown. */
  #dropped = { bytes: 0, redraws: 0 };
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

    if (this.#line.length > HELD_BYTES_MAX) this.#passEarlierPieces();
    return this.#line.length > HELD_BYTES_MAX ? this.flush() : this.#takeReady();
  }

  flush(): Uint8Array {
    this.#showLine(this.#line);
    this.#line = '';
    return this.#takeReady();
  }

  rawBytesOf(shownBytes: number): number {
    if (shownBytes === this.#shownBytes) return this.#rawBytes;

    const isLater = (at: number): boolean =>
      (this.#edits[at]?.shownStart ?? Infinity) >= shownBytes;
    const edit = this.#edits[firstIndexWhere(this.#edits.length, isLater) - 1];
    return edit === undefined ? shownBytes : edit.rawEnd + Math.max(0, shownBytes - edit.shownEnd);
  }

  /** @param text whole lines */
  #showLines(text: string): void {
    if (!text.includes('\r') && !this.#isWithinBar) return this.#show(text);
    for (const line of text.split('\n').slice(0, -1)) {
      this.#showLine(line);
      this.#show('\n');
    }
  }

  /** @param line without its newline */
  #showLine(line: string): void {
    if (!this.#isBar(line)) return this.#show(line);

    const rest = this.#passAllButLast(line.split('\r'));
    const [last = ''] = rest;
    this.#showPiece(last);
    this.#replace(rest.join('\r').length - last.length, '');
    this.#isWithinBar = false;
  }

  #isBar(line: string): boolean {
    if (this.#isWithinBar) return true;
    return line.split('\r').length - 1 > RETURNS_KEPT_MAX && SIGN_OF_BAR.test(line);
  }

  #passEarlierPieces(): void {
    if (!this.#isBar(this.#line)) return;

    const pieces = this.#line.split('\r');
    const unfinished = pieces.splice(-1);
    this.#line = [...this.#passAllButLast(pieces), ...unfinished].join('\r');
    this.#isWithinBar = true;
  }

  /**
   * Drops each piece that is empty or that the next one redraws, and shows the others.
   * @returns the last piece that is not empty, and those after it
   */
  #passAllButLast(pieces: readonly string[]): string[] {
    let heldAt = 0;
    let held: Shape | null = null;
    for (const [at, piece] of pieces.entries()) {
      const shape = shapeOf(piece);
      if (shape === null) continue;

      if (held !== null && !isRedrawnBy(held, shape)) {
        this.#showPiece(pieces[heldAt++] ?? '');
        this.#show('\r');
      } else if (held !== null) this.#dropped.redraws += 1;
      this.#dropped.bytes += sumOf(pieces.slice(heldAt, at), ({ length }) => length + 1);
      heldAt = at;
      held = shape;
    }
    return pieces.slice(heldAt);
  }

  #showPiece(piece: string): void {
    const { bytes, redraws } = this.#dropped;
    this.hasLeftOutRedraws ||= redraws > 0;
    this.#replace(bytes, redraws === 0 ? '' : `[${countOf(redraws, 'redraw')} left out] `);
    this.#showWithoutColours(piece);
    this.#dropped = { bytes: 0, redraws: 0 };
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

    // Edits at one place become one, so that a bar of nothing but colours takes no memory.
    if (this.#edits.at(-1)?.shownStart === shownStart) this.#edits.pop();
    this.#edits.push({ shownStart, shownEnd: this.#shownBytes, rawEnd: this.#rawBytes });
  }

  #takeReady(): Uint8Array {
    const bytes = Buffer.from(this.#ready.join(''), BYTEWISE);
    this.#ready = [];
    return bytes;
  }
}

/** Null if the piece shows nothing. */
function shapeOf(piece: string): Shape | null {
  const text = stripVTControlCharacters(Buffer.from(piece, BYTEWISE).toString());
  if (text.trim() === '') return null;
  return { letters: text.replaceAll(ALL_BUT_LETTERS, ''), length: text.length };
}

const isRedrawnBy = (shape: Shape, next: Shape): boolean =>
  shape.letters === next.letters && shape.length <= LENGTH_RATIO_MAX * next.length;
