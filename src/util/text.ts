import { escapeControls } from './escape.ts';

export const NEWLINE = 0x0a;

const NAMES_SHOWN_MAX = 8;
const NAME_CHARS_MAX = 160;

/** Names for one line of text, such as `a.c, b.c and 3 more`, with control characters escaped. */
export function namesOf(
  names: readonly string[],
  count = names.length,
  shownMax = NAMES_SHOWN_MAX,
): string {
  const shown = names.slice(0, shownMax).map(shownName);
  const rest = count - shown.length;
  return rest > 0 ? `${shown.join(', ')} and ${rest} more` : shown.join(', ');
}

const shownName = (name: string): string => bounded(escapeControls(name), NAME_CHARS_MAX);

/**
 * The Levenshtein distance: how many characters must be inserted, deleted or replaced to turn `a`
 * into `b`.
 */
export function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, column) => column);
  for (let i = 1; i <= a.length; i++) {
    const nextRow = [i];
    for (let j = 1; j <= b.length; j++) {
      const replace = (row[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1);
      nextRow.push(Math.min(replace, (row[j] ?? 0) + 1, (nextRow[j - 1] ?? 0) + 1));
    }
    row = nextRow;
  }
  return row[b.length] ?? 0;
}

export const BYTE_ORDER_MARK = '\uFEFF';

export const withoutBom = (text: string): string =>
  text.startsWith(BYTE_ORDER_MARK) ? text.slice(BYTE_ORDER_MARK.length) : text;

export const shortened = (text: string, charsMax: number): string =>
  text.length > charsMax ? `${text.slice(0, charsMax)}…` : text;

/**
 * Cuts out the middle of a text that is too long, since a message ends with its remedy. Unlike in
 * `shortened`, the `…` counts, too: for texts whose length a schema bounds.
 */
export function bounded(text: string, charsMax: number): string {
  if (text.length <= charsMax) return text;
  const endChars = Math.floor(charsMax / 2);
  return `${text.slice(0, charsMax - endChars - 1)}…${text.slice(text.length - endChars)}`;
}

export const countOf = (count: number, one: string, several = `${one}s`): string =>
  `${count} ${count === 1 ? one : several}`;

/**
 * Puts commas between the thousands. A small number goes without `Intl`, whose first use takes tens
 * of milliseconds.
 */
export const formatCount = (count: number): string =>
  count < 1000 ? String(count) : count.toLocaleString('en');

/** Like `countOf`, with commas between the thousands: `1,200 tests`. */
export const groupedCountOf = (count: number, noun: string): string =>
  `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`;

/** Orders texts by their code units, which gives the same order in every locale. */
export function compareTexts(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

/** Splits `NAME=VALUE` at the first `=`. Without one, the value is undefined. */
export function splitAtEquals(text: string): [string, string | undefined] {
  const at = text.indexOf('=');
  return at < 0 ? [text, undefined] : [text.slice(0, at), text.slice(at + 1)];
}

export const literalPattern = (text: string): string =>
  text.replaceAll(/[\\^$.*+?()[\]{}|]/g, String.raw`\$&`);
