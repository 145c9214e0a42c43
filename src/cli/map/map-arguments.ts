// Reads the arguments of `map` from stdin, one per line or separated by NUL bytes.
import type { Readable } from 'node:stream';
import { TextDecoder } from 'node:util';
import { losslessText, KIB } from '../../util/index.ts';

/** Linux's limit for one argument. The rest of a longer line is dropped, and its job is refused. */
export const ARGUMENT_BYTES_MAX = 128 * KIB;

/**
 * Reads arguments from a stream, no faster than they are needed. One that is too long is cut to a
 * byte more than ARGUMENT_BYTES_MAX, and the caller has to refuse it. Lines are read as text, and
 * blank ones are skipped.
 */
export async function* argumentsIn(
  stream: Readable,
  end: '\n' | '\0',
): AsyncGenerator<string, void, undefined> {
  // If there are LFs, a CR may belong to a name. So CRs end lines only in an input whose beginning
  // has no LF.
  let ends: string | RegExp | null = end === '\0' ? end : null;
  let rest = '';
  function* argumentsOf(parts: readonly string[]): Generator<string, void, undefined> {
    for (const part of parts) {
      // A line that is too long is not decoded, because that could make it short enough.
      const bytes = end === '\0' ? part : part.replace(/\r$/, '');
      if (bytes.length > ARGUMENT_BYTES_MAX) yield bytes.slice(0, ARGUMENT_BYTES_MAX + 1);
      else if (end === '\0') yield losslessText(bytes);
      else if (!/^(\xef\xbb\xbf)?[ \t\r]*$/.test(bytes))
        yield losslessText(bytes).replace(/^\uFEFF/, '');
    }
  }
  for await (const chunk of end === '\0' ? stream : asUtf8(stream)) {
    rest += Buffer.from(chunk as Uint8Array).toString('latin1');
    if (rest.slice(0, ARGUMENT_BYTES_MAX).includes('\n')) ends ??= '\n';
    if (rest.length > ARGUMENT_BYTES_MAX) ends ??= /[\r\n]/;
    const parts = ends === null ? [rest] : rest.split(ends);
    rest = (parts.pop() ?? '').slice(0, ARGUMENT_BYTES_MAX + 1);
    yield* argumentsOf(parts);
  }
  if (rest !== '') yield* argumentsOf(rest.split(ends ?? '\r'));
}

/**
 * UTF-16 begins with a byte-order mark, or has a null byte beside each character of its first line.
 */
const UTF16 = {
  'utf-16le': /^(\xff\xfe|([^\0]\0)*[\r\n]\0)/,
  'utf-16be': /^(\xfe\xff|(\0[^\0])*\0[\r\n])/,
};

/** Converts UTF-16, which PowerShell writes, to UTF-8. Other input stays as it is. */
async function* asUtf8(stream: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void, undefined> {
  let decoder: TextDecoder | null | undefined;
  for await (const chunk of stream) {
    if (decoder === undefined) {
      const [name] =
        Object.entries(UTF16).find(([, start]) => start.test(chunk.toString('latin1'))) ?? [];
      decoder = name === undefined ? null : new TextDecoder(name);
    }
    yield decoder === null ? chunk : Buffer.from(decoder.decode(chunk, { stream: true }));
  }
}
