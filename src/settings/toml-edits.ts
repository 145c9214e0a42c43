// Proposes edits that may set or remove one value of a TOML text, and that keep all its comments.
// Only the parser can tell which place is the right one, so the caller tries each edit on it. Texts
// have one character for each byte.
import { bytesOfText, isTable } from '../util/index.ts';

const TEXT_OR_COMMENT =
  /"""(?:[^\\]|\\[^])*?"{3,5}|'''[^]*?'{3,5}|"(?:[^"\\]|\\.)*"|'[^']*'|#[^\r\n]*/g;

/** A `KEY = VALUE`, by its offsets in the text. */
interface Entry {
  readonly start: number;
  readonly valueStart: number;
  readonly end: number;
}

const tomlKey = (key: string): string => (/^[\w-]+$/.test(key) ? key : JSON.stringify(key));

export function tomlValue(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(tomlValue).join(', ')}]`;
  if (!isTable(value)) return JSON.stringify(value);
  const pairs = Object.entries(value).map(([key, one]) => ` ${tomlKey(key)} = ${tomlValue(one)}`);
  return `{${pairs.join(',')} }`;
}

/** @param value undefined to remove it */
export function* editsOf(text: string, path: readonly string[], value: unknown): Generator<string> {
  // Comments become blanks and texts become letters, so that each mark that is left is syntax.
  const syntax = text.replace(TEXT_OR_COMMENT, (one) =>
    (one.startsWith('#') ? ' ' : 'x').repeat(one.length),
  );
  const entries = [...syntax.matchAll(/=[ \t]*/g)].map((sign) => entryAt(syntax, sign));
  if (value === undefined) {
    for (const entry of entries) yield withoutEntry(text, entry);
    return;
  }

  const written = bytesOfText(tomlValue(value));
  for (const { valueStart, end } of entries) yield replaced(text, valueStart, end, written);
  yield* additions(text, syntax, entries, path.map(tomlKey), written);
}

function entryAt(syntax: string, { index, 0: sign }: RegExpExecArray): Entry {
  const keyStart = Math.max(...['\n', '{', ','].map((mark) => syntax.lastIndexOf(mark, index))) + 1;
  const valueStart = index + sign.length;

  let end = valueStart;
  for (let depth = 0; end < syntax.length; end++) {
    const mark = syntax.charAt(end);
    if (depth === 0 && ',}\n'.includes(mark)) break;
    if ('[{'.includes(mark)) depth++;
    if (']}'.includes(mark)) depth--;
  }
  return { start: keyStart, valueStart, end: syntax.slice(0, end).trimEnd().length };
}

const lineEndOf = (text: string): string => (text.includes('\r\n') ? '\r\n' : '\n');

/** Comments within the replaced part, as between the items of a list, move above its first line. */
function replaced(text: string, start: number, end: number, by: string): string {
  const comments = (text.slice(start, end).match(TEXT_OR_COMMENT) ?? [])
    .filter((one) => one.startsWith('#'))
    .map((comment) => comment + lineEndOf(text));
  const line = text.slice(0, start).lastIndexOf('\n') + 1;
  return text.slice(0, line) + comments.join('') + text.slice(line, start) + by + text.slice(end);
}

/** An entry takes the rest of its line along if that is empty, and in an inline table one comma. */
function withoutEntry(text: string, { start, end }: Entry): string {
  const [behind = ''] = /^[ \t]*(?:,|\r?\n)?/.exec(text.slice(end)) ?? [];
  const isLastOfSeveral = text[start - 1] === ',' && !behind.endsWith(',');
  if (isLastOfSeveral) return replaced(text, start - 1, end, '');
  return replaced(text, start, end + behind.length, '');
}

/** A new entry follows the last one of its table, in the form that this table has. */
function* additions(
  text: string,
  syntax: string,
  entries: readonly Entry[],
  keys: readonly string[],
  value: string,
): Generator<string> {
  const newline = lineEndOf(text);
  const plain = `${keys.at(-1)} = ${value}`;
  const dotted = `${keys.join('.')} = ${value}`;
  const whole = text === '' || text.endsWith('\n') ? text : text + newline;
  const below = (offset: number, line: string): string => {
    const next = whole.indexOf('\n', offset) + 1;
    return replaced(whole, next, next, line + newline);
  };

  const ends = entries.map(({ end }) => end).toReversed();
  for (const end of ends) yield below(end, plain);
  for (const { index } of syntax.matchAll(/^[ \t]*\[/gm)) yield below(index, plain);
  for (const end of ends) yield replaced(text, end, end, `, ${plain}`);
  for (const { index, 0: empty } of syntax.matchAll(/\{\s*\}/g))
    yield replaced(text, index, index + empty.length, `{ ${plain} }`);
  if (keys.length > 1)
    yield [...(text === '' ? [] : [whole]), `[${keys[0]}]`, plain, ''].join(newline);
  for (const end of ends) yield below(end, dotted);
  yield dotted + newline + text;
}
