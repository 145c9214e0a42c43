// Keeps meshwork's own lines apart from the output of commands. Every write of print.ts passes
// here first, so that a line of progress is gone before anything else is written, and a line of
// meshwork's begins on a row of its own. Nothing is added to a command's output itself: what ends
// its last line is written only along with a line of meshwork's.
import { fstatSync } from 'node:fs';
import { isNullDevice, isPipeOrSocket } from '../../platform/shared-streams.ts';
import { NEWLINE } from '../../util/index.ts';
import { CursorRow } from './cursor-row.ts';
import { cutToWidth, displayWidth } from './text-table.ts';

const CLEAR_ROW = '\r\u001B[K';
const CARRIAGE_RETURN = 0x0d;
const COLUMNS_DEFAULT = 80;
/**
 * The time that the reader of a pipe gets to show what it was sent, before a line of progress is
 * drawn again.
 */
const READER_MS = 50;
/**
 * How a line of another meshwork process begins. One within a job that has pipes can't see this
 * terminal.
 */
const OWN_LINE_START = 'meshwork: ';
/** Stands for output that may be on the cursor's row. It is never written. */
const SOME_TEXT = '?';

export type OutStream = NodeJS.WriteStream & { readonly fd: number };
type StdoutKind = 'stderr' | 'pipe' | 'file';

// A process has only one terminal, so this state is global to the module.
const cursor = new CursorRow();
/** Until output may have reached the terminal, messages are printed as any program prints them. */
let isTerminalShared = false;
/** The stream on which a line of progress stands. */
let progressOn: NodeJS.WriteStream | null = null;
let pipedAtMs = -Infinity;
/** Whether stderr is no terminal, and output has left its last line unfinished. */
let isErrorFileMidLine = false;
let stdoutKind: StdoutKind | null = null;

/**
 * While the terminal is in raw mode, a newline does not return to the first column, so lines end
 * with CR LF.
 */
export function noteRawTerminal(isRaw: boolean): void {
  cursor.isRaw = isRaw;
}

/** Call this before bytes of a command are written to the stream. */
export function beforeOutput(stream: OutStream, bytes: Uint8Array): void {
  if (bytes.byteLength === 0) return;
  hideProgress();
  if (stream.isTTY) return beforeTerminalOutput(stream, Buffer.from(bytes).toString('latin1'));
  if (stream.fd === 2 || mayJoinErrorFile()) isErrorFileMidLine = bytes.at(-1) !== NEWLINE;
  else if (kindOfStdout() === 'pipe') beforePipedOutput(bytes);
}

/**
 * Whether stdout may end up in one file with stderr. Within a job, whoever reads its two streams
 * may join them.
 */
function mayJoinErrorFile(): boolean {
  return (
    kindOfStdout() === 'stderr' ||
    (process.env['MESHWORK_JOB_ID'] !== undefined && !process.stderr.isTTY)
  );
}

function beforeTerminalOutput(stream: OutStream, text: string): void {
  if (stream.fd === 2 && text.startsWith(OWN_LINE_START)) beginRow(stream);
  isTerminalShared = true;
  cursor.read(text);
}

/** The pipe's reader, such as `tee`, may show these bytes on the terminal, or others, or none. */
function beforePipedOutput(bytes: Uint8Array): void {
  isTerminalShared = true;
  pipedAtMs = performance.now();
  if (!cursor.hasText) cursor.forget();
  // After a carriage return, the cursor may stand in front of the row's text.
  const lastLine = bytes.subarray(bytes.lastIndexOf(NEWLINE) + 1);
  if (lastLine.includes(CARRIAGE_RETURN)) cursor.read(SOME_TEXT);
}

/**
 * What stdout is, if it is no terminal: the same as stderr, as after `2>&1`, or else a pipe or a
 * file.
 */
function kindOfStdout(): StdoutKind {
  stdoutKind ??= inspectStdout();
  return stdoutKind;
}

function inspectStdout(): StdoutKind {
  if (hasOneOutput()) return 'stderr';
  return isPipeOrSocket(1) ? 'pipe' : 'file';
}

/** Whether stdout and stderr are one file, as after `2>&1`, other than /dev/null. */
export function hasOneOutput(): boolean {
  const out = fstatSync(1, { bigint: true });
  const error = fstatSync(2, { bigint: true });
  return out.ino !== 0n && out.ino === error.ino && out.dev === error.dev && !isNullDevice(1);
}

/**
 * Call this before starting a program that writes to this process's stdout and stderr by itself.
 */
export function lendScreen(): void {
  hideProgress();
  isTerminalShared = true;
  cursor.forget();
}

/**
 * Call this if other programs may have written to this process's stderr. A file or pipe does not
 * tell how they ended.
 */
export function noteUnseenOutput(): void {
  isErrorFileMidLine = !process.stderr.isTTY;
}

/** Whether a command's output has left a line unfinished on the terminal. */
export const isMidLine = (): boolean => cursor.hasText;

/** Makes whole lines of meshwork's ready to be written at once to stdout (1) or stderr (2). */
export function asOwnLines(fd: 1 | 2, lines: string): string {
  hideProgress();
  if (fd === 2 && isErrorFileMidLine) {
    isErrorFileMidLine = false;
    return `\n${lines}`;
  }

  // Most commands show no output of others, and Node.js takes some milliseconds to make a stream.
  if (!isTerminalShared && !cursor.isRaw) return lines;

  const stream = fd === 1 ? process.stdout : process.stderr;
  if (stream.isTTY)
    return toFreeRow(stream) + (cursor.isRaw ? lines.replaceAll('\n', '\r\n') : lines);
  if (fd === 1) beforeOutput(stream, Buffer.from(lines));
  return lines;
}

/** At a terminal, ends the line that output has left unfinished. Other streams get nothing. */
export function beginRow(stream: NodeJS.WriteStream): void {
  hideProgress();
  if (stream.isTTY && cursor.hasText) stream.write(toFreeRow(stream));
}

function toFreeRow({ columns }: NodeJS.WriteStream): string {
  const wrapsRows = columns > 0 && process.env['TERM'] !== 'dumb';
  return cursor.moveToFreeRow(wrapsRows ? columns : null);
}

/**
 * Draws the one line of progress on a terminal, below all output. It stays until anything else is
 * written.
 */
export function showProgress(terminal: NodeJS.WriteStream, line: string): void {
  if (performance.now() - pipedAtMs < READER_MS) return;
  const start = progressOn === null ? toFreeRow(terminal) : '';
  progressOn = terminal;
  isTerminalShared = true;
  terminal.write(start + CLEAR_ROW + fittedToRow(terminal, line));
}

/** Cuts a line so that it does not wrap, since only one row is cleared. */
export function fittedToRow({ columns }: NodeJS.WriteStream, line: string): string {
  const cells = (columns || COLUMNS_DEFAULT) - 1;
  return displayWidth(line) <= cells ? line : cutToWidth(line, cells, 'start');
}

export function hideProgress(): void {
  progressOn?.write(CLEAR_ROW);
  progressOn = null;
}
