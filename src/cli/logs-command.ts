// `meshwork logs`: prints the output of a job, as it was written or as JSON Lines.
import { MeshError, cliCommand } from '../util/index.ts';
import type { ApiClient, ApiResults, LogStream } from '../client/types.ts';
import { withApi, type CliContext } from './command-context.ts';
import { printError, printJson } from './output.ts';
import { withLiveNotices, writeJobOutput } from './run/live-notices.ts';
import { outputExitCode, reportOutputError } from './run/run-report.ts';
import { offsetOfTail } from '../client/log-tail.ts';
import { gapText, type LogsIo } from '../client/logs.ts';
import { stateText } from './jobs-view.ts';
import { signalExitCode } from '../platform/shared-signals.ts';

export interface LogsOptions {
  readonly follow?: boolean;
  readonly sinceOffset?: string;
  readonly stream?: string;
  readonly tail?: string;
}

/**
 * `logs`: a job's output from an offset on, byte for byte, or as JSON Lines. Ctrl-C leaves the job
 * alone.
 */
export async function logsCommand(
  { connect, json }: CliContext,
  typed: string | undefined,
  options: LogsOptions,
): Promise<number> {
  const stream = streamOf(options.stream);
  const since = offsetOf(options.sinceOffset);
  const tail = tailOf(options);
  return withApi(connect, async (api) => {
    const job = typed ?? (await lastJob(api));
    const offset = tail === null ? since : await offsetOfTail(api, { job, stream }, tail);
    const lines = json ? jsonLines(stream, offset) : null;
    const request = { job, stream, offset, follow: options.follow === true };
    try {
      if (lines === null && process.stderr.isTTY) await printWaitReason(api, job);
      const reading = api.logs(request, lines ?? plainOutput(stream));
      const read = await (request.follow
        ? withLiveNotices(api, job, reading, json ? 'notices' : undefined)
        : reading);
      lines?.end(read);
      return 0;
    } catch (error) {
      return outputExitCode(error);
    }
  });
}

/** If the job's command has not begun, says on stderr why there is no output yet. */
async function printWaitReason(api: ApiClient, job: string): Promise<void> {
  const record = await api.call('job', { job });
  if (record.state === 'finished' || record.state === 'running') return;
  printError(
    `not running yet: ${stateText(record)}${record.detail === '' ? '' : ` (${record.detail})`}`,
  );
}

/**
 * The id of the last job that was submitted on this node. At a terminal, says which one that is.
 */
async function lastJob(api: ApiClient): Promise<string> {
  const [{ local_node: self }, { jobs }] = await Promise.all([
    api.call('status', {}),
    api.call('jobs', { all: true }),
  ]);
  // Ids begin with the time of submission.
  const [last] = jobs
    .filter(({ origin_id: origin }) => origin === self)
    .toSorted((a, b) => (a.job < b.job ? 1 : -1));
  if (last === undefined) {
    const text = `no job that was submitted on this node is kept: give an id, as \`${cliCommand('jobs')}\` shows it`;
    throw new MeshError('job_unknown', text);
  }
  if (process.stderr.isTTY) printError(`job ${last.job}: ${last.command.split('\n')[0]}`);
  return last.job;
}

function plainOutput(stream: LogStream): LogsIo {
  return {
    onBytes: (bytes) => writeJobOutput(process.stdout, bytes),
    onGap: (from, to) => printError(gapText(stream, from, to)),
    onAttempt: (attempt) =>
      printError(
        `the command was run again: what follows is the output of attempt ${attempt}, from offset 0`,
      ),
  };
}

/**
 * Prints JSON Lines: `{offset, bytes, text}`, `{gap}`, `{attempt}`, and last
 * `{job_id, next_offset, ended}`.
 */
function jsonLines(stream: LogStream, from: number) {
  let offset = from;
  /** The first bytes of a UTF-8 character whose other bytes have not arrived yet. */
  let rest: Uint8Array = new Uint8Array(0);
  const print = (bytes: Uint8Array): void => {
    if (bytes.byteLength === 0) return;
    const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);
    if (!printJson({ stream, offset, bytes: bytes.byteLength, text }, 0)) {
      process.exit(reportOutputError() ?? signalExitCode('SIGPIPE'));
    }
    offset += bytes.byteLength;
  };
  const printRest = (): void => {
    print(rest);
    rest = new Uint8Array(0);
  };
  return {
    onBytes: (bytes: Uint8Array): void => {
      const all = Buffer.concat([rest, bytes]);
      const whole = wholeCharsBytes(all);
      rest = all.subarray(whole);
      print(all.subarray(0, whole));
    },
    onGap: (gapFrom: number, to: number): void => {
      printRest();
      printJson({ stream, gap: { from: gapFrom, to } }, 0);
      offset = to;
    },
    onAttempt: (attempt: number): void => {
      printRest();
      printJson({ stream, attempt }, 0);
      offset = 0;
    },
    end: ({ job, attempt, next_offset, ended }: ApiResults['logs']): void => {
      printRest();
      printJson({ job_id: job, attempt, stream, next_offset, ended }, 0);
    },
  };
}

function streamOf(text = 'merged'): LogStream {
  if (text === 'merged' || text === 'stdout' || text === 'stderr') return text;
  const remedy = 'give stdout or stderr; without it both come as they were written';
  throw new MeshError('bad_argument', `--stream ${text}: ${remedy}`);
}

function offsetOf(text = '0'): number {
  const offset = Number(text);
  if (!/^[+-]?\d+$/.test(text) || !Number.isSafeInteger(offset))
    throw new MeshError('bad_argument', `--since-offset ${text}: give a number of bytes`);
  if (offset < 0)
    throw new MeshError(
      'offset_out_of_range',
      `--since-offset ${text}: bytes count from 0; nothing was read`,
    );
  return offset;
}

function tailOf({ tail, sinceOffset }: LogsOptions): number | null {
  if (tail === undefined) return null;
  if (sinceOffset !== undefined)
    throw new MeshError('bad_argument', '--tail and --since-offset exclude each other');
  if (!/^\d+$/.test(tail))
    throw new MeshError('bad_argument', `--tail ${tail}: give a number of lines`);
  return Number(tail);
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
    if ((byte & 0xc0) === 0x80) continue;
    const needs = charBytesOf(byte);
    return needs > back ? byteLength - back : byteLength;
  }
  return byteLength;
}
