// Reads TOML settings files, and explains their errors with the place and a suggestion.
import { constants, fstatSync, openSync, readFileSync } from 'node:fs';
import { parse as parseToml, TomlError } from 'smol-toml';
import type { z } from 'zod';
import {
  editDistance,
  err,
  isTable,
  messageOf,
  MIB,
  ok,
  type Result,
  shortened,
  systemCodeOf,
  textOfBytes,
  normalisedText,
} from '../util/index.ts';
import { type FileStart, userFiles } from '../platform/user-files.ts';
import { UNREADABLE, whenThere } from '../platform/if-there.ts';
import { closing } from '../platform/descriptors.ts';

const SETTINGS_FILE_BYTES_MAX = MIB;
const SHOWN_CHARS_MAX = 120;

export type Table = { readonly [key: string]: unknown };

type ReadResult = Result<Table | null, string>;

/**
 * Reads a TOML file.
 * @returns null if there is none, or a message that names the file and the place of the fault
 */
export function readSettingsFile(file: string): ReadResult {
  let start: FileStart | null;
  try {
    // Without O_NONBLOCK, a FIFO of that name would block the daemon for ever.
    start = closing(openSync(file, constants.O_RDONLY | constants.O_NONBLOCK), (fd) => {
      const stats = fstatSync(fd);
      const isWhole = stats.size <= SETTINGS_FILE_BYTES_MAX;
      return stats.isFile()
        ? { bytes: isWhole ? readFileSync(fd) : Buffer.alloc(0), isWhole }
        : null;
    });
  } catch (error) {
    return readFailure(file, error);
  }
  return parseSettings(file, start);
}

export const readUserSettingsFile = (file: string): Promise<ReadResult> =>
  userFiles.readStart(file, SETTINGS_FILE_BYTES_MAX).then(
    (start) => parseSettings(file, start),
    (error: unknown) => readFailure(file, error),
  );

/**
 * Whether a file may set this top-level key. If it can't be parsed, it may unless the word is
 * nowhere in it.
 */
export async function maySet(file: string, key: string): Promise<boolean> {
  const start = await whenThere(userFiles.readStart(file, SETTINGS_FILE_BYTES_MAX), UNREADABLE);
  if (start?.isWhole !== true) return true;
  const bytes = start.bytes.toString('latin1');
  const values = parseSettingsBytes(file, bytes);
  // In UTF-16, zeros stand between the letters.
  return values.ok ? key in values.value : bytes.replaceAll('\0', '').includes(key);
}

const readFailure = (file: string, error: unknown): ReadResult =>
  systemCodeOf(error) === 'ENOENT'
    ? ok(null)
    : err(`${file} cannot be read (${systemCodeOf(error) || messageOf(error)})`);

function parseSettings(file: string, start: FileStart | null): ReadResult {
  if (start === null) return err(`${file} is no file`);
  if (!start.isWhole) return err(`${file} is larger than ${SETTINGS_FILE_BYTES_MAX} bytes`);
  return parseSettingsBytes(file, start.bytes.toString('latin1'));
}

/**
 * The one parser of meshwork's settings.
 * @param bytes the content of `file`, with one character for each byte
 */
export function parseSettingsBytes(file: string, bytes: string): Result<Table, string> {
  const text = textOfBytes(normalisedText(bytes));
  if (text.includes('\0')) return err(`${file} is not saved as UTF-8`);
  try {
    return ok(parseLines(text.split('\n')));
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const { line, column, message } = error;
    const [what = ''] = message.split('\n');
    const remedy = what.includes('redefine')
      ? '. This is set above already: remove one of the two'
      : quotesRemedy(text.split('\n')[line - 1] ?? '');
    return err(`${file}, line ${line}, column ${column}: ${what}${remedy}`);
  }
}

/** Word processors write these in the place of plain quotes. */
const TYPOGRAPHIC_QUOTES = /^[“”„‟«»‘’‚‹›]+|[“”„‟«»‘’‚‹›]+$/g;

/**
 * If a line's value lacks quotes, gives the end of an error message with the corrected line;
 * otherwise ''.
 */
function quotesRemedy(line: string): string {
  const [, key, value] = BARE_VALUE.exec(line) ?? [];
  if (key === undefined || value === undefined) return '';
  return `. A text needs quotes: ${key.trim()} "${value.replace(TYPOGRAPHIC_QUOTES, '')}"`;
}

/** A value without quotes, as other formats allow. */
const BARE_VALUE = /^(\s*[\w.-]+\s*=\s*)([^\s"'[\]{}#,=][^"'[\]{}#,=]*?)\s*(?:#.*)?$/;
/** How many lines `parseLines` corrects. After each one the whole file is parsed again. */
const FIXED_LINES_MAX = 50;

/**
 * Parses TOML, and also accepts `False` as in Python, and `10min` without quotes. Throws TomlError.
 */
function parseLines(lines: readonly string[], fixedCount = 0): Table {
  try {
    return parseToml(lines.join('\n'));
  } catch (error) {
    if (!(error instanceof TomlError) || fixedCount >= FIXED_LINES_MAX) throw error;
    const [, key, value = ''] = BARE_VALUE.exec(lines[error.line - 1] ?? '') ?? [];
    const isFlag = /^(true|false)$/i.test(value);
    if (!isFlag && !/^\d.*[a-z]/i.test(value)) throw error;
    return parseLines(
      lines.with(error.line - 1, `${key}${isFlag ? value.toLowerCase() : `"${value}"`}`),
      fixedCount + 1,
    );
  }
}

export const tableOf = (value: unknown): Table => (isTable(value) ? { ...value } : {});

export const valueAt = (values: Table, path: readonly string[]): unknown =>
  path.reduce<unknown>((value, key) => tableOf(value)[key], values);

export const shownValue = (value: unknown): string =>
  shortened(JSON.stringify(value) ?? String(value), SHOWN_CHARS_MAX);

export interface KnownSettings {
  /** What each setting accepts, by its dotted name; completes "must be …". */
  readonly accepts: ReadonlyMap<string, string>;
  readonly sections: readonly string[];
  /** Completes "is not …". */
  readonly kind: string;
}

/**
 * Describes one fault of the settings.
 * @param placeOf names a setting by the place where it was given
 */
export function describeFault(
  issues: readonly z.core.$ZodIssue[],
  values: Table,
  { accepts, sections, kind }: KnownSettings,
  placeOf: (name: string) => string = (name) => name,
): string {
  // An unknown key comes first, since a misspelt name is often the cause of other faults.
  const issue = issues.find(({ code }) => code === 'unrecognized_keys') ?? issues[0];
  if (issue?.code === 'unrecognized_keys') {
    const key = [...issue.path.map(String), issue.keys[0] ?? ''].join('.');
    return `${placeOf(key)} is not ${kind}${didYouMean(key, [...accepts.keys(), ...sections])}`;
  }
  const path = issue?.path.map(String) ?? [];
  const [first = ''] = path;
  const name = [path.slice(0, 2).join('.'), first].find((candidate) => accepts.has(candidate));
  const given = shownValue(valueAt(values, name?.split('.') ?? path));
  if (name === undefined)
    return `${placeOf(first)} = ${given}: must be a table, written as [${first}]`;
  // The check of a single list entry has a more exact message than the whole list.
  const detail =
    issue?.code === 'custom' && issue.message !== 'Invalid input' ? ` (${issue.message})` : '';
  return `${placeOf(name)} = ${given}: must be ${accepts.get(name)}${detail}`;
}

/**
 * Builds the end of a message that suggests the most similar valid name, however much it differs.
 */
export function didYouMean(given: string, valid: readonly string[]): string {
  const nearest = nearestOf(given, valid);
  return nearest === null ? '' : `; did you mean ${nearest}?`;
}

/**
 * The valid name with the fewest edits to the given one, however many; null if `valid` is empty.
 */
export function nearestOf(given: string, valid: readonly string[]): string | null {
  let best: string | null = null;
  let bestScore = Infinity;
  for (const name of valid) {
    // If at least half of the last part matches, the key may be in the wrong section, which counts
    // as one edit.
    const inKey = editDistance(lastPart(given), lastPart(name));
    const score = Math.min(
      editDistance(given, name),
      2 * inKey <= lastPart(given).length ? inKey + 1 : Infinity,
    );
    if (score < bestScore) {
      best = name;
      bestScore = score;
    }
  }
  return best;
}

const lastPart = (name: string): string => name.slice(name.lastIndexOf('.') + 1);
