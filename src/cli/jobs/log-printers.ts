// The forms in which `meshwork logs` prints output: as it was written, as JSON Lines, or only the
// lines that a search finds.
import type { ApiResults, LogStream } from '../../client/types.ts';
import { gapText, type LogsIo } from '../../client/logs.ts';
import { type FoundLine, LogSearch, prefixOf, type SearchTerms } from '../../client/log-search.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';
import { NEWLINE } from '../../util/index.ts';
import { printError, printJson } from '../output/print.ts';
import { writeJobOutput } from '../run/live-notices.ts';
import { reportOutputError } from '../run/own-failures.ts';

export interface LogPrinter extends Required<Omit<LogsIo, 'signal'>> {
  /** @returns the exit code */
  readonly end: (read: ApiResults['logs']) => number;
}

/** As grep has it. */
const EXIT_NO_MATCH = 1;

export function plainOutput(stream: LogStream): LogPrinter {
  return {
    onBytes: (bytes) => writeJobOutput(process.stdout, bytes),
    onGap: (from, to) => printError(gapText(stream, from, to)),
    onAttempt: (attempt) =>
      printError(
        `the command was run again: what follows is the output of attempt ${attempt}, from offset 0`,
      ),
    end: () => 0,
  };
}

/**
 * Prints JSON Lines: `{offset, bytes, text}`, `{gap}`, `{attempt}`, and last
 * `{job_id, next_offset, ended}`.
 */
export function jsonLines(stream: LogStream, from: number): LogPrinter {
  let offset = from;
  /** The first bytes of a UTF-8 character whose other bytes have not arrived yet. */
  let partialChar: Uint8Array = new Uint8Array(0);

  const print = (bytes: Uint8Array): void => {
    if (bytes.byteLength === 0) return;
    const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);
    printJsonLine({ stream, offset, bytes: bytes.byteLength, text });
    offset += bytes.byteLength;
  };
  const printPartialChar = (): void => {
    print(partialChar);
    partialChar = new Uint8Array(0);
  };

  return {
    onBytes: (bytes: Uint8Array): void => {
      const all = Buffer.concat([partialChar, bytes]);
      const completeBytes = wholeCharsBytes(all);
      partialChar = all.subarray(completeBytes);
      print(all.subarray(0, completeBytes));
    },
    onGap: (gapFrom: number, to: number): void => {
      printPartialChar();
      printJson({ stream, gap: { from: gapFrom, to } }, 0);
      offset = to;
    },
    onAttempt: (attempt: number): void => {
      printPartialChar();
      printJson({ stream, attempt }, 0);
      offset = 0;
    },
    end: ({ job, attempt, next_offset, ended }: ApiResults['logs']): number => {
      printPartialChar();
      printJson({ job_id: job, attempt, stream, next_offset, ended }, 0);
      return 0;
    },
  };
}

/** Prints the lines that a search finds. Gaps, attempts and the end are told as without a search. */
export function foundLines(
  terms: SearchTerms,
  { stream, offset, json }: { stream: LogStream; offset: number; json: boolean },
): LogPrinter {
  const unfiltered = json ? jsonLines(stream, offset) : plainOutput(stream);
  const search = new LogSearch(terms, offset);
  let hasMatched = false;
  const print = (lines: readonly FoundLine[]): void | Promise<void> => {
    if (lines.length === 0) return;
    hasMatched = true;
    if (!json) return unfiltered.onBytes(Buffer.concat(lines.flatMap(asGrepPrints)));
    for (const line of lines) printJsonLine({ stream, ...foundAsJson(line) });
  };

  return {
    onBytes: (bytes) => print(search.take(bytes)),
    onGap: (from, to) => {
      void print(search.skipTo(to));
      unfiltered.onGap(from, to);
    },
    onAttempt: (attempt) => {
      void print(search.skipTo(0));
      unfiltered.onAttempt(attempt);
    },
    end: (read) => {
      void print(search.finish());
      unfiltered.end(read);
      return hasMatched ? 0 : EXIT_NO_MATCH;
    },
  };
}

const asGrepPrints = (line: FoundLine): Buffer[] => [
  Buffer.from(prefixOf(line)),
  line.bytes,
  Buffer.from(line.bytes.at(-1) === NEWLINE ? '' : '\n'),
];

const foundAsJson = ({ offset, bytes, matchAt }: FoundLine): object => ({
  offset,
  bytes: bytes.length,
  text: bytes.toString(),
  match: matchAt !== null,
});

/** Ends the process if nobody reads any more. */
function printJsonLine(value: object): void {
  if (!printJson(value, 0)) process.exit(reportOutputError() ?? signalExitCode('SIGPIPE'));
}

const CHAR_BYTES_MAX = 4;

function charBytesOf(firstByte: number): number {
  if (firstByte >= 0xf0) return 4;
  if (firstByte >= 0xe0) return 3;
  return firstByte >= 0xc0 ? 2 : 1;
}

/**
 * Counts the bytes of whole UTF-8 characters. Up to three bytes at the end may only begin a
 * character (RFC 3629).
 */
export function wholeCharsBytes(bytes: Uint8Array): number {
  const { byteLength } = bytes;
  for (let back = 1; back < CHAR_BYTES_MAX && back <= byteLength; back++) {
    const byte = bytes[byteLength - back] ?? 0;
    const continuesChar = (byte & 0xc0) === 0x80;
    if (continuesChar) continue;
    return charBytesOf(byte) > back ? byteLength - back : byteLength;
  }
  return byteLength;
}
