import type { Readable } from 'node:stream';
import { TextDecoder } from 'node:util';
import { markedEncoding } from '../../platform/files/saved-text.ts';
import { losslessText, KIB, withoutBom } from '../../util/index.ts';

/** Linux's limit for one argument. The rest of a longer line is dropped, and its job is refused. */
export const ARGUMENT_BYTES_MAX = 128 * KIB;

type Arguments = AsyncGenerator<string, void, undefined>;
/** A text with one character for each byte. */
type Bytes = string;
type LineEnd = string | RegExp;

/**
 * Reads arguments from a stream, no faster than they are needed. One that is too long is cut to a
 * byte more than ARGUMENT_BYTES_MAX, and the caller has to refuse it. Lines are read as text, and
 * blank ones are skipped.
 */
export function argumentsIn(stream: Readable, end: '\n' | '\0'): Arguments {
  return end === '\0' ? nullEndedArguments(stream) : argumentsInLines(asUtf8(stream));
}

async function* nullEndedArguments(chunks: AsyncIterable<Buffer>): Arguments {
  let rest: Bytes = '';
  for await (const chunk of chunks) {
    const ended: Bytes[] = (rest + bytesOf(chunk)).split('\0');
    rest = bounded(ended.pop() ?? '');
    yield* ended.map(argumentOf);
  }
  if (rest !== '') yield argumentOf(rest);
}

async function* argumentsInLines(chunks: AsyncIterable<Buffer>): Arguments {
  let lineEnd: LineEnd | null = null;
  let rest: Bytes = '';
  for await (const chunk of chunks) {
    rest += bytesOf(chunk);
    lineEnd ??= lineEndOf(rest);
    const lines: Bytes[] = lineEnd === null ? [rest] : rest.split(lineEnd);
    rest = bounded(lines.pop() ?? '');
    yield* lines.flatMap(argumentsOfLine);
  }
  // If `lineEnd` is still unknown, the input has no LF.
  if (rest !== '') yield* rest.split(lineEnd ?? '\r').flatMap(argumentsOfLine);
}

/**
 * If there are LFs, a CR may belong to a name. So CRs end lines only in an input whose beginning has
 * no LF.
 * @returns null while the beginning is too short to tell
 */
function lineEndOf(beginning: Bytes): LineEnd | null {
  if (beginning.slice(0, ARGUMENT_BYTES_MAX).includes('\n')) return '\n';
  return isTooLong(beginning) ? /[\r\n]/ : null;
}

const BLANK_LINE = /^(\xef\xbb\xbf)?[ \t\r]*$/;

function argumentsOfLine(line: Bytes): string[] {
  const bytes = line.replace(/\r$/, '');
  if (!isTooLong(bytes) && BLANK_LINE.test(bytes)) return [];
  return [withoutBom(argumentOf(bytes))];
}

/** An argument that is too long is not decoded, because that could make it short enough. */
const argumentOf = (bytes: Bytes): string =>
  isTooLong(bytes) ? bounded(bytes) : losslessText(bytes);

const bytesOf = (chunk: Uint8Array): Bytes => Buffer.from(chunk).toString('latin1');
const isTooLong = (bytes: Bytes): boolean => bytes.length > ARGUMENT_BYTES_MAX;
const bounded = (bytes: Bytes): Bytes => bytes.slice(0, ARGUMENT_BYTES_MAX + 1);

/** Converts UTF-16, which PowerShell writes, to UTF-8. Other input may name files, and stays bytes. */
async function* asUtf8(stream: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void, undefined> {
  // It is undefined before the first chunk, and null if that is not UTF-16.
  let decoder: TextDecoder | null | undefined;
  for await (const chunk of stream) {
    if (decoder === undefined) decoder = utf16DecoderFor(chunk);
    yield decoder === null ? chunk : Buffer.from(decoder.decode(chunk, { stream: true }));
  }
}

function utf16DecoderFor(beginning: Buffer): TextDecoder | null {
  const encoding = markedEncoding(beginning) ?? 'utf-8';
  return encoding === 'utf-8' ? null : new TextDecoder(encoding);
}
