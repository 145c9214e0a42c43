import { stripVTControlCharacters } from 'node:util';
import { createContext, runInContext } from 'node:vm';
import { KIB, MeshError, messageOf, NEWLINE, systemCodeOf } from '../util/index.ts';

export const PATTERN_CHARS_MAX = 1000;
export const CONTEXT_LINES_MAX = 100;
export const USUAL_CONTEXT_LINES = 2;
/** A longer line is searched as several lines of this length. */
const LINE_BYTES_MAX = 64 * KIB;
/**
 * A long line is searched in windows that overlap, since the time of an everyday pattern such as
 * `.*error` grows with the square of a text's length.
 */
const WINDOW_CHARS = 2000;
const OVERLAP_CHARS = 200;
/** So much text is searched under one time limit. */
const STRETCH_CHARS = 16_000;
/**
 * How long a pattern may take for one stretch of text. Patterns such as `(a+)+$` take years for a
 * single line, and others need a millisecond.
 */
const MATCHING_MS_MAX = 3000;
/** Other dialects of regular expressions write the flag `i` like this. */
const ANY_CASE = '(?i)';

/** Only a script that runs in a context can be ended after a time, even within a pattern. */
const MATCHING = 'texts.map((text) => text.search(pattern))';

export interface SearchTerms {
  readonly pattern: RegExp;
  readonly contextLines: number;
}

export interface FoundLine {
  /** The offset of its first byte in the output. */
  readonly offset: number;
  /** Its bytes, with the newline if it has one. */
  readonly bytes: Buffer;
  /** Where the pattern begins to match in the line's text; null for a line of context. */
  readonly matchAt: number | null;
  /** Lines were left out between the line that was found before and this one. */
  readonly followsBreak: boolean;
}

type Line = Pick<FoundLine, 'offset' | 'bytes'>;

/** A part of a line's text, which is searched by itself. */
interface Window {
  readonly line: Line;
  /** Where it begins in the line's text. */
  readonly from: number;
  readonly text: string;
}

/** A line as a terminal shows it: without its end, and without the codes of colours. */
export const textOfLine = ({ bytes }: Line): string =>
  stripVTControlCharacters(bytes.toString()).replace(/\r?\n$/, '');

/** What grep prints in front of a line: its offset, and `:` for a match or `-` for context. */
export const prefixOf = ({ offset, matchAt, followsBreak }: FoundLine): string =>
  `${followsBreak ? '--\n' : ''}${offset}${matchAt === null ? '-' : ':'}`;

/**
 * @param option the option's name, with which a refusal begins
 * @throws MeshError `bad_argument`
 */
export function patternOf(text: string, option: string): RegExp {
  const refusal = (why: string): MeshError =>
    new MeshError('bad_argument', `${option}: ${why}; nothing was read`);
  if (text === '' || text.length > PATTERN_CHARS_MAX)
    throw refusal(`give a regular expression of 1 to ${PATTERN_CHARS_MAX} characters`);

  try {
    return text.startsWith(ANY_CASE)
      ? new RegExp(text.slice(ANY_CASE.length), 'i')
      : new RegExp(text);
  } catch (error) {
    throw refusal(`${messageOf(error)}. Put \\ before a sign that stands for itself`);
  }
}

/** Takes output piece by piece, and gives the lines that match, with the lines around them. */
export class LogSearch {
  readonly #globals: { pattern: RegExp; texts: readonly string[] };
  readonly #contextLines: number;
  /** The beginning of a line whose end has not come yet. */
  #unfinished: Line;
  /** The last lines that were not given out, in case the next one matches. */
  #contextBefore: Line[] = [];
  /** How many of the next lines are context of the last match. */
  #contextAfterLeft = 0;
  /** The offset after the last line that was given out. */
  #foundUpTo: number | null = null;

  /** @param offset where the output begins that it will take */
  constructor({ pattern, contextLines }: SearchTerms, offset: number) {
    this.#globals = { pattern, texts: [] };
    createContext(this.#globals);
    this.#contextLines = contextLines;
    this.#unfinished = { offset, bytes: Buffer.alloc(0) };
  }

  /** The offset up to which whole lines have been searched. */
  get searchedUpTo(): number {
    return this.#unfinished.offset;
  }

  /** @throws MeshError `bad_argument` if the pattern takes too long */
  take(piece: Uint8Array): FoundLine[] {
    const lines: Line[] = [];
    let { offset } = this.#unfinished;
    let rest = Buffer.concat([this.#unfinished.bytes, piece]);
    for (let length = lineLength(rest); length > 0; length = lineLength(rest)) {
      lines.push({ offset, bytes: rest.subarray(0, length) });
      offset += length;
      rest = rest.subarray(length);
    }

    this.#unfinished = { offset, bytes: rest };
    return this.#search(lines);
  }

  finish(): FoundLine[] {
    const last = this.#unfinished;
    this.#unfinished = { offset: last.offset + last.bytes.length, bytes: Buffer.alloc(0) };
    return last.bytes.length === 0 ? [] : this.#search([last]);
  }

  /** Finishes the output so far. What follows begins at `offset`, as it does after a gap. */
  skipTo(offset: number): FoundLine[] {
    const found = this.finish();
    this.#unfinished = { offset, bytes: Buffer.alloc(0) };
    this.#contextBefore = [];
    this.#contextAfterLeft = 0;
    return found;
  }

  #search(lines: readonly Line[]): FoundLine[] {
    const matchesAt = this.#matchesIn(lines);
    const found: FoundLine[] = [];
    for (const line of lines) {
      const matchAt = matchesAt.get(line);
      if (matchAt !== undefined) {
        found.push(...this.#contextBefore.splice(0).map((before) => this.#giveOut(before, null)));
        found.push(this.#giveOut(line, matchAt));
        this.#contextAfterLeft = this.#contextLines;
      } else if (this.#contextAfterLeft > 0) {
        found.push(this.#giveOut(line, null));
        this.#contextAfterLeft -= 1;
      } else {
        this.#contextBefore.push(line);
        if (this.#contextBefore.length > this.#contextLines) this.#contextBefore.shift();
      }
    }
    return found;
  }

  #giveOut(line: Line, matchAt: number | null): FoundLine {
    const isApart = this.#foundUpTo !== null && this.#foundUpTo !== line.offset;
    this.#foundUpTo = line.offset + line.bytes.length;
    return { ...line, matchAt, followsBreak: isApart && this.#contextLines > 0 };
  }

  #matchesIn(lines: readonly Line[]): Map<Line, number> {
    const matchesAt = new Map<Line, number>();
    for (const stretch of stretchesOf(lines.flatMap(windowsOf))) {
      const positions = this.#positionsIn(stretch);
      for (const [index, { line, from }] of stretch.entries()) {
        const position = positions[index] ?? -1;
        if (position >= 0 && !matchesAt.has(line)) matchesAt.set(line, from + position);
      }
    }
    return matchesAt;
  }

  #positionsIn(stretch: readonly Window[]): readonly number[] {
    this.#globals.texts = stretch.map(({ text }) => text);
    try {
      return runInContext(MATCHING, this.#globals, { timeout: MATCHING_MS_MAX }) as number[];
    } catch (error) {
      if (systemCodeOf(error) !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error;
      const text = `the pattern takes too long for the lines from offset ${stretch[0]?.line.offset} on, so the search was given up. Give one with fewer repetitions such as + and *`;
      throw new MeshError('bad_argument', text);
    }
  }
}

function windowsOf(line: Line): Window[] {
  const text = textOfLine(line);
  const step = WINDOW_CHARS - OVERLAP_CHARS;
  const count = Math.max(1, Math.ceil((text.length - OVERLAP_CHARS) / step));
  return Array.from({ length: count }, (_, index) => {
    const from = index * step;
    return { line, from, text: text.slice(from, from + WINDOW_CHARS) };
  });
}

function* stretchesOf(windows: readonly Window[]): Generator<readonly Window[]> {
  let start = 0;
  let chars = 0;
  for (const [index, { text }] of windows.entries()) {
    chars += text.length;
    if (chars < STRETCH_CHARS && index < windows.length - 1) continue;
    yield windows.slice(start, index + 1);
    start = index + 1;
    chars = 0;
  }
}

/** The length of the first line with its newline; 0 if its end has not come yet. */
function lineLength(bytes: Buffer): number {
  const newlineAt = bytes.indexOf(NEWLINE);
  if (newlineAt >= 0 && newlineAt < LINE_BYTES_MAX) return newlineAt + 1;
  return bytes.length >= LINE_BYTES_MAX ? LINE_BYTES_MAX : 0;
}
