// Says which files may be merged when both endpoints changed them, and merges texts to which both
// only appended, such as logs. The "base" is the agreed content from which both versions started.
import { addCount, MIB, NEWLINE, totalOf } from '../../../util/index.ts';
import { anyOfNames, namesFromToolchains } from '../../../toolchains/tables/collect.ts';
import { fileOf, hasSameContent, roleOf, sizeOf, type States, timeOf } from './path-states.ts';

export const TEXT_BYTES_MAX = MIB;
const OTHER_LOCKFILES = namesFromToolchains(({ lockfiles }) => lockfiles);
/**
 * Lockfiles are never merged: the result would describe an install that no package manager has
 * made.
 */
const LOCKFILE = new RegExp(String.raw`(?:^|/)(?:${anyOfNames(OTHER_LOCKFILES)}|[^/]*\.lockb?)$`);
const MADE_OF_LINES = /\.(?:txt|log|csv|tsv|jsonl|ndjson|out)$/;

export const isLockfile = (path: string): boolean => LOCKFILE.test(path);

export const isText = (content: Uint8Array): boolean =>
  content.length <= TEXT_BYTES_MAX && !content.includes(0);

export interface Redirected {
  /** The command names these only after `>>`, so it adds lines to them. */
  readonly appended: readonly string[];
  /** The command names these after `>`, so it writes them anew. */
  readonly overwritten: readonly string[];
}

/** What is known, apart from their contents, of how the two versions of a path were made. */
export interface Writing {
  /**
   * How the commands in the tree wrote the file. It is unknown if they do not name it, as when a
   * script writes it.
   */
  readonly there: keyof Redirected | 'unknown';
  /** The version here was brought by a round from a command on a node. */
  readonly isFromJob: boolean;
}

export const UNKNOWN_WRITING: Writing = { there: 'unknown', isFromJob: false };

/**
 * How the two versions of a path may be merged: by `lines`, only at their `ends`, or not at all
 * (null).
 */
export function mergeKindOf(
  states: States,
  path: string,
  writing: Writing,
): 'lines' | 'ends' | null {
  const versions = [fileOf(states.here.get(path)), fileOf(states.there.get(path))];
  const role = roleOf(states, path);
  if (versions.some((one) => one === undefined || one.size > TEXT_BYTES_MAX)) return null;
  if (role === 'product' || isLockfile(path)) return null;

  const hasBase = states.agreed.get(path)?.kind === 'file';
  if (hasBase) return role === 'log' ? 'ends' : 'lines';
  // What `>` has written is a whole text, and no part of a list.
  if (writing.there === 'overwritten') return null;
  return writing.there === 'appended' || MADE_OF_LINES.test(path) ? 'ends' : null;
}

/**
 * Whether two writes have made a file longer, with the same result. One write that came by two ways
 * has one time.
 */
export function hasGrownAlike({ agreed, here, there }: States, path: string): boolean {
  const mine = fileOf(here.get(path));
  const theirs = there.get(path);
  if (mine === undefined || !hasSameContent(mine, theirs)) return false;
  return mine.size > sizeOf(agreed.get(path)) && mine.timeUs !== timeOf(theirs);
}

/**
 * Says how often the new lines count in a file that `hasGrownAlike`. The contents can't tell: two
 * commands that append `ok` leave the same files as two that generate or check out one text. The
 * first row that fits holds:
 *
 * | the file                                                         | its new lines count |
 * |------------------------------------------------------------------|---------------------|
 * | was overwritten by the command                                   | once                |
 * | was appended to by the command                                   | twice               |
 * | was replaced on a side, as by git, or is no file of lines        | once                |
 * | is new, so that it may as well have been generated on both sides | once, in doubt      |
 * | has grown in place on both sides                                 | twice               |
 */
export function countOfEqualLines(
  states: States,
  path: string,
  writing: Writing,
): 'once' | 'twice' | 'in doubt' {
  if (writing.there === 'overwritten') return 'once';
  const twiceIfMergeable = mergeKindOf(states, path, writing) === null ? 'in doubt' : 'twice';
  if (writing.there === 'appended') return twiceIfMergeable;

  const isFileOfLines = MADE_OF_LINES.test(path) && roleOf(states, path) !== 'product';
  if (!states.agreed.has(path)) return isFileOfLines && writing.isFromJob ? 'in doubt' : 'once';

  const isInPlaceHere = writing.isFromJob || fileOf(states.here.get(path))?.isRewritten === true;
  const isInPlaceThere = fileOf(states.there.get(path))?.isRewritten === true;
  if (!isInPlaceHere || !isInPlaceThere) return 'once';
  if (isFileOfLines) return twiceIfMergeable;
  return writing.isFromJob && roleOf(states, path) === 'source' ? 'in doubt' : 'once';
}

/**
 * The agreed files that a side has deleted, and so may have moved to a path that is new on both
 * sides.
 */
export function vanishedTexts({ agreed, here, there, changed }: States): string[] {
  return [...changed].filter((path) => {
    const size = sizeOf(agreed.get(path));
    return size > 0 && size <= TEXT_BYTES_MAX && !(here.has(path) && there.has(path));
  });
}

function countLines(text: Uint8Array): Map<string, number> {
  const counts = new Map<string, number>();
  let line = '';
  for (const [at, byte] of text.entries()) {
    if (byte !== NEWLINE) line += String.fromCharCode(byte);
    if (byte !== NEWLINE && at < text.length - 1) continue;
    addCount(counts, line);
    line = '';
  }
  return counts;
}

/**
 * Whether a text has at least half of the lines of an earlier one, so that it may have been made
 * from that.
 */
export function isMadeFrom(text: Uint8Array, earlier: Uint8Array): boolean {
  const own = countLines(text);
  const lines = [...countLines(earlier).keys()];
  return 2 * lines.filter((line) => own.has(line)).length >= lines.length;
}

/**
 * Whether two texts are versions of one text rather than two lists of results: most lines of the
 * shorter one are in the other, too. A line that repeats, such as `ok`, shows nothing, and neither
 * does a single one, such as a header.
 */
export function areVersionsOfOneText(one: Uint8Array, other: Uint8Array): boolean {
  const first = countLines(one);
  const second = countLines(other);
  const shared = [...first].filter(([line, count]) => count === 1 && second.get(line) === 1).length;
  const lineCounts = [first, second].map((counts) => totalOf([...counts.values()]));
  return shared > 1 && 2 * shared > Math.min(...lineCounts);
}

/**
 * The length of the whole lines with which both texts begin. In a new file they may be a header.
 */
export function commonLinesLength(one: Uint8Array, other: Uint8Array): number {
  let length = 0;
  for (let at = 0; at < one.length && one[at] === other[at]; at++)
    if (one[at] === NEWLINE) length = at + 1;
  return length;
}

/** Whether a text has all lines of another one in their order, with any others between them. */
export function hasLinesOf(text: Uint8Array, base: Uint8Array): boolean {
  let matchedBytes = 0;
  for (let at = 0; at < text.length && matchedBytes < base.length;) {
    const lineEnd = text.indexOf(NEWLINE, at) + 1 || text.length;
    const line = text.subarray(at, lineEnd);
    const baseAt = matchedBytes;
    if (line.every((byte, index) => byte === base[baseAt + index])) matchedBytes += line.length;
    at += line.length;
  }
  return matchedBytes === base.length;
}

/**
 * Appends to `here` what `there` has after its base.
 * @returns null if that would join two halves of a line
 */
export function mergeEnds(
  baseLength: number,
  here: Uint8Array,
  there: Uint8Array,
): Uint8Array | null {
  if (baseLength > 0 && there[baseLength - 1] !== NEWLINE) return null;
  // Texts without a final newline are two values, not lines of one list.
  if (here.length > baseLength && here.at(-1) !== NEWLINE) return null;
  const merged = new Uint8Array(here.length + there.length - baseLength);
  merged.set(here);
  merged.set(there.subarray(baseLength), here.length);
  return merged;
}
