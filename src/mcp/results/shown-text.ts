import { escapeControls, firstIndexWhere, firstThatFit } from '../../util/index.ts';

export type JsonDocument = Readonly<Record<string, unknown>>;

const KEPT_CONTROLS = '\n\t';
/**
 * The share of the space that the beginning of a text gets. The end of an output usually says more.
 */
const HEAD_SHARE = 0.4;

/**
 * Makes a text safe for a model: escapes control characters, escape sequences and bidirectional
 * controls.
 */
export const escaped = (text: string): string => escapeControls(text, KEPT_CONTROLS);

const TOOL_WORDS: Readonly<Record<string, string>> = {
  '--os any': 'requires_os="any"',
  '--out': 'the argument outputs',
  '--no-sync': 'sync=false',
  '--local': 'auto_route=false in cluster_bash',
};

/**
 * Replaces CLI options in the daemon's advice by the matching tool arguments. Commands in backticks
 * stay unchanged.
 */
export const withToolArgs = (text: string): string =>
  text.replaceAll(
    /`[^`]*`|--os any\b|--(?:out|no-sync|local)(?![\w-])/g,
    (found) => TOOL_WORDS[found] ?? found,
  );

export const jsonChars = (value: unknown): number => (JSON.stringify(value) ?? '').length;

/** Length of an escaped text within JSON, without the quotes. */
export const textChars = (text: string): number => jsonChars(escaped(text)) - 2;

/**
 * Like `textChars`, a text's length within JSON; but above `enough` only a lower bound, which saves
 * time.
 */
export const textCharsUpTo = (text: string, enough: number): number =>
  text.length > enough ? text.length : textChars(text);

export const escapeDeep = <T>(value: T): T => mapTexts(value, escaped);

export function mapTexts<T>(value: T, change: (text: string) => string): T {
  if (typeof value === 'string') return change(value) as T;
  if (Array.isArray(value)) return value.map((item) => mapTexts(item, change)) as T;
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [change(key), mapTexts(item, change)]),
  ) as T;
}

export function clip(text: string, charsMax: number): string {
  if (text.length <= charsMax) return text;
  // Drops half of a surrogate pair, which is no character.
  return `${text.slice(0, charsMax - 1).replace(/[\uD800-\uDBFF]$/, '')}…`;
}

interface FittedText {
  text: string;
  cut: boolean;
  /** How much of the head comes before the marker, in UTF-16 units of the original text. */
  headChars: number;
}

/**
 * Leaves out the middle of a text, so that it takes at most `charsMax` within JSON.
 * @param tail null if `head` is the whole text; else the middle is missing already
 * @param marker stands in place of the removed part
 */
export function fitText(
  head: string,
  tail: string | null,
  marker: string,
  charsMax: number,
): FittedText {
  if (tail === null && textCharsUpTo(head, charsMax) <= charsMax)
    return { text: escaped(head), cut: false, headChars: head.length };

  const charsLeft = charsMax - textChars(marker);
  if (charsLeft <= 0) return { text: '', cut: true, headChars: 0 };

  // The beginning also gets what a short end does not need.
  const end = tail ?? head;
  const besideWholeEnd = charsLeft - textCharsUpTo(end, charsLeft);
  const headCharsMax = Math.max(Math.floor(charsLeft * HEAD_SHARE), besideWholeEnd);

  // Within JSON no character is shorter than in the text, so at most `charsLeft` of them can fit.
  const keptHead = takeFirst(head.slice(0, charsLeft), headCharsMax);
  const keptEnd = takeLast(end.slice(-charsLeft), charsLeft - textChars(keptHead));
  return { text: escaped(`${keptHead}${marker}${keptEnd}`), cut: true, headChars: keptHead.length };
}

/**
 * The longest beginning of a text whose length within JSON is at most `charsMax`. It ends between
 * characters.
 */
export const prefixWithin = (text: string, charsMax: number): string =>
  textCharsUpTo(text, charsMax) <= charsMax
    ? text
    : takeFirst(text.slice(0, Math.max(0, charsMax)), charsMax);

/** As `prefixWithin`, but the longest end of the text. */
export const suffixWithin = (text: string, charsMax: number): string =>
  textCharsUpTo(text, charsMax) <= charsMax ? text : takeLast(text, charsMax);

const takeFirst = (text: string, charsMax: number): string =>
  firstThatFit(Array.from(text), charsMax, widthInJson).join('');

const takeLast = (text: string, charsMax: number): string =>
  firstThatFit(Array.from(text).toReversed(), charsMax, widthInJson).toReversed().join('');

const widthInJson = (character: string): number =>
  PLAIN.test(character) ? 1 : textChars(character);

/**
 * Matches characters that take one character in JSON: printable ASCII except quote and backslash.
 */
const PLAIN = /^[ !#-[\]-~]$/;

/**
 * Decodes UTF-8. Unless `isWhole`, an incomplete character at the end is left out. A byte order
 * mark is kept.
 */
export const decode = (bytes: Uint8Array, isWhole: boolean): string =>
  new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes, { stream: !isWhole });

/**
 * How many of these bytes the first `chars` UTF-16 units of their text take. Each invalid sequence
 * is one U+FFFD.
 */
export function bytesOfText(bytes: Uint8Array, chars: number): number {
  const isLongEnough = (end: number): boolean =>
    decode(bytes.subarray(0, end), false).length >= chars;
  const shortest = firstIndexWhere(bytes.byteLength, isLongEnough);
  // The byte that shows that a sequence is invalid may begin the next character, so it does not
  // count.
  return decode(bytes.subarray(0, shortest), true).length > chars ? shortest - 1 : shortest;
}

/**
 * Decodes up to `bytesMax` bytes, or a longer first character.
 * @param isEnd no bytes will follow, so an incomplete last character is not left out, but becomes
 *   U+FFFD
 */
export function textSlice(
  bytes: Uint8Array,
  bytesMax: number,
  isEnd: boolean,
): { text: string; bytes: number } {
  const wanted = bytes.subarray(0, bytesMax);
  const isWhole = isEnd && wanted.byteLength === bytes.byteLength;
  const text = decode(wanted, isWhole);
  if (isWhole) return { text, bytes: wanted.byteLength };
  if (text !== '') return { text, bytes: bytesOfText(wanted, text.length) };

  // Not even one character fits.
  const [first = ''] = decode(bytes, isEnd);
  return { text: first, bytes: bytesOfText(bytes, first.length) };
}
