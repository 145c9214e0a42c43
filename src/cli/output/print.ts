import { writeSync } from 'node:fs';
import { Socket } from 'node:net';
import {
  escapeControls,
  ID_CHARS_SHOWN,
  messageOf,
  systemCodeOf,
  withShortIds,
} from '../../util/index.ts';
import { asOwnLines, beforeOutput, type OutStream } from './screen.ts';
import { painter } from './text-table.ts';
import { isPipeOrSocket } from '../../platform/shared-streams.ts';

const FULL_PIPE_WAIT_MS = 2;

/**
 * Why stdout or stderr could not be written, such as a full disk. A reader that has gone does not
 * count.
 */
let writeFault: string | null = null;

export const outputError = (): string | null => writeFault;

function writeFailed(error: unknown): never {
  if (systemCodeOf(error) !== 'EPIPE') writeFault ??= messageOf(error);
  throw error;
}

/**
 * Writes a command's output, and waits while the stream is full. Rejects if writing fails; see
 * `outputError`.
 */
export async function writeTo(stream: OutStream, bytes: Uint8Array): Promise<void> {
  beforeOutput(stream, bytes);

  // Node.js ignores partial writes to a file, so files are written by `writeAll` instead of through
  // the stream.
  const isFile = !((stream as object) instanceof Socket) && !isPipeOrSocket(stream.fd);
  if (isFile) return writeAll(stream.fd, bytes);

  await new Promise<void>((resolve, reject) => {
    stream.write(bytes, (error) =>
      error === null || error === undefined ? resolve() : reject(error),
    );
  }).catch(writeFailed);
}

/** @returns false if stdout cannot be written, such as without a reader */
export function printLine(text: string): boolean {
  return writeWhole(1, asOwnLines(1, `${text}\n`));
}

export function printText(text: string): void {
  writeWhole(1, text);
}

/** Writes sequences that control the terminal at stdout on behalf of a command. */
export function printControls(sequences: string): void {
  beforeOutput(process.stdout, Buffer.from(sequences));
  writeWhole(1, sequences);
}

/** Prints the one JSON document of `--json`, or a line of JSON Lines with an indent of 0. */
export function printJson(document: unknown, indent = 2): boolean {
  return printLine(jsonText(document, indent));
}

/** Prints a report as JSON, or else its `view`, which has to escape what other nodes wrote. */
export function printReport<R>(
  { json }: { readonly json: boolean },
  report: R,
  view: (report: R) => string,
): void {
  if (json) printJson(report);
  else printLine(view(report));
}

export function printAnswer(
  { json }: { readonly json: boolean },
  document: object,
  lines: readonly string[],
): void {
  if (json) printJson(document);
  // Names and notices may come from other nodes.
  else for (const line of lines) printLine(escapeControls(line));
}

export const marked = (notices: readonly string[]): string[] =>
  notices.map((notice) => `! ${notice}`);

/** A node as messages name it, such as `desk (k3j9x2ma)`. */
export const nameAndId = (name: string, id: string): string =>
  `${name} (${id.slice(0, ID_CHARS_SHOWN)})`;

/**
 * Formats JSON with all terminal control characters escaped, because some of it comes from other
 * nodes.
 */
export function jsonText(document: unknown, indent: number): string {
  // JSON.stringify leaves DEL, C1, separators and bidirectional control characters raw. Newlines
  // are only its layout.
  return escapeControls(JSON.stringify(document, null, indent), '\n');
}

/**
 * Prints `meshwork: ` and the text on stderr. Escapes control characters, which may come from
 * another node.
 */
export function printError(text: string): void {
  printErrorLines(`meshwork: ${escapeControls(withShortIds(text), '\n\t')}\n`);
}

export function printDimError(text: string): void {
  const line = `meshwork: ${escapeControls(withShortIds(text))}`;
  printErrorLines(`${painter(stderrColourWanted())('dim', line)}\n`);
}

export function printErrorLines(lines: string): void {
  writeWhole(2, asOwnLines(2, lines));
}

/** @returns false if writing failed. `outputError` says why, unless the reader has gone */
function writeWhole(fd: number, text: string): boolean {
  try {
    writeAll(fd, Buffer.from(text, 'utf8'));
    return true;
  } catch (error) {
    if (systemCodeOf(error) === '') throw error;
    return false;
  }
}

/**
 * Writes synchronously, so that the process may end right after. Waits while a pipe is full.
 * @throws system errors
 */
function writeAll(fd: number, bytes: Uint8Array): void {
  let rest = bytes;
  while (rest.byteLength > 0) {
    try {
      rest = rest.subarray(writeSync(fd, rest));
    } catch (error) {
      if (systemCodeOf(error) !== 'EAGAIN') writeFailed(error);
      sleepSync(FULL_PIPE_WAIT_MS);
    }
  }
}

function sleepSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/**
 * Width of the terminal at stdout. Null if it is unknown or there is no terminal: lines are then
 * printed whole.
 */
export const terminalColumns = (): number | null =>
  (process.stdout.isTTY && process.stdout.columns) || null;

export const colourWanted = (): boolean =>
  process.stdout.isTTY && (process.env['NO_COLOR'] ?? '') === '';
export const stderrColourWanted = (): boolean =>
  process.stderr.isTTY && (process.env['NO_COLOR'] ?? '') === '';
