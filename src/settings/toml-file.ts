import { constants, fstatSync, openSync, readFileSync } from 'node:fs';
import { parse as parseToml, TomlError } from 'smol-toml';
import { closing } from '../platform/files/descriptors.ts';
import { UNREADABLE, whenThere } from '../platform/files/if-there.ts';
import { type FileStart, userFiles } from '../platform/files/user-files.ts';
import { err, isTable, messageOf, MIB, ok, type Result, systemCodeOf } from '../util/index.ts';
import { savedText } from '../platform/files/saved-text.ts';

const SETTINGS_FILE_BYTES_MAX = MIB;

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
    start = closing(openSync(file, constants.O_RDONLY | constants.O_NONBLOCK), readOpenFile);
  } catch (error) {
    return readFailure(file, error);
  }
  return parseSettings(file, start);
}

/** Null if it is no regular file. Of one that is too large, nothing is read. */
function readOpenFile(descriptor: number): FileStart | null {
  const stats = fstatSync(descriptor);
  if (!stats.isFile()) return null;

  const isWhole = stats.size <= SETTINGS_FILE_BYTES_MAX;
  return { bytes: isWhole ? readFileSync(descriptor) : Buffer.alloc(0), isWhole };
}

/** Like `readSettingsFile`, for a path of the user's, which the main thread must not touch. */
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
  const text = savedText(start.bytes);
  const parsed = parseSettingsText(file, text);
  // In UTF-16 without a mark, zeros stand between the letters.
  return parsed.ok ? key in parsed.value : text.replaceAll('\0', '').includes(key);
}

const readFailure = (file: string, error: unknown): ReadResult =>
  systemCodeOf(error) === 'ENOENT'
    ? ok(null)
    : err(`${file} cannot be read (${systemCodeOf(error) || messageOf(error)})`);

function parseSettings(file: string, start: FileStart | null): ReadResult {
  if (start === null) return err(`${file} is no file`);
  if (!start.isWhole) return err(`${file} is larger than ${SETTINGS_FILE_BYTES_MAX} bytes`);
  return parseSettingsText(file, savedText(start.bytes));
}

/** @param bytes the content of `file`, with one character for each byte */
export const parseSettingsBytes = (file: string, bytes: string): Result<Table, string> =>
  parseSettingsText(file, savedText(Buffer.from(bytes, 'latin1')));

/** The one parser of meshwork's settings. */
export function parseSettingsText(file: string, text: string): Result<Table, string> {
  if (text.includes('\0')) return err(`${file} is not saved as UTF-8`);

  const lines = text.split('\n');
  try {
    return ok(parseLines(lines));
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    return err(`${file}, ${describeSyntaxError(error, lines)}`);
  }
}

function describeSyntaxError(
  { line, column, message }: TomlError,
  lines: readonly string[],
): string {
  const [what = ''] = message.split('\n');
  const faulty = lines[line - 1] ?? '';
  // The parser's errors have no code, so only its message tells that a key is there twice.
  const remedy = what.includes('redefine')
    ? '. This is set above already: remove one of the two'
    : spaceRemedy(faulty) || quotesRemedy(faulty);
  return `line ${line}, column ${column}: ${what}${remedy}`;
}

const TEXT_OR_COMMENT = /"(?:[^"\\]|\\.)*"|'[^']*'|#.*/g;

/** A Mac types this space for Option and the space bar, and editors show it as a plain one. */
function spaceRemedy(line: string): string {
  if (!line.replace(TEXT_OR_COMMENT, '').includes('\u00A0')) return '';
  return '. The line has a no-break space (U+00A0): type a plain space in its place';
}

/** Word processors write these in the place of plain quotes: “”„‘’‚‹›«» and their like. */
const TYPOGRAPHIC_QUOTES =
  /^[\u2018-\u201F\u2039\u203A\u00AB\u00BB]+|[\u2018-\u201F\u2039\u203A\u00AB\u00BB]+$/g;

/**
 * If a line's value lacks quotes, gives the end of an error message with the corrected line;
 * otherwise ''.
 */
function quotesRemedy(line: string): string {
  const [, keyAndEquals, value] = BARE_VALUE.exec(line) ?? [];
  if (keyAndEquals === undefined || value === undefined) return '';
  return `. A text needs quotes: ${keyAndEquals.trim()} "${value.replace(TYPOGRAPHIC_QUOTES, '')}"`;
}

/** A value without quotes, as other formats allow. */
const BARE_VALUE = /^(\s*[\w.-]+\s*=\s*)([^\s"'[\]{}#,=][^"'[\]{}#,=]*?)\s*(?:#.*)?$/;
const NUMBER_WITH_UNIT = /^\d.*[a-z]/i;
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

    const at = error.line - 1;
    const corrected = asValidToml(lines[at] ?? '');
    if (corrected === null) throw error;
    return parseLines(lines.with(at, corrected), fixedCount + 1);
  }
}

/** Corrects a line whose value is a flag in another case, or a number with a unit; else null. */
function asValidToml(line: string): string | null {
  const [, keyAndEquals, value = ''] = BARE_VALUE.exec(line) ?? [];
  if (/^(true|false)$/i.test(value)) return `${keyAndEquals}${value.toLowerCase()}`;
  return NUMBER_WITH_UNIT.test(value) ? `${keyAndEquals}"${value}"` : null;
}

export const tableOf = (value: unknown): Table => (isTable(value) ? { ...value } : {});

export const valueAt = (values: Table, path: readonly string[]): unknown =>
  path.reduce<unknown>((value, key) => new Map(Object.entries(tableOf(value))).get(key), values);
