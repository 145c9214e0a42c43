import { MeshError, cliCommand } from '../../util/index.ts';
import type { ApiClient, JobRecord, LogStream } from '../../client/types.ts';
import { withApi, type CliContext } from '../command-context.ts';
import { printError } from '../output/print.ts';
import { withLiveNotices } from '../run/live-notices.ts';
import { outputExitCode } from '../run/own-failures.ts';
import { waitForVerdict } from '../../client/counting-output.ts';
import { isReturning } from '../../jobs/rules/run-object.ts';
import { stdoutWaitsNotices } from '../../jobs/rules/tries/try-texts.ts';
import { offsetOfTail } from '../../client/log-tail.ts';
import {
  CONTEXT_LINES_MAX,
  patternOf,
  type SearchTerms,
  USUAL_CONTEXT_LINES,
} from '../../client/log-search.ts';
import { foundLines, jsonLines, type LogPrinter, plainOutput } from './log-printers.ts';
import { notYetText } from './jobs-view.ts';

export interface LogsOptions {
  readonly follow?: boolean;
  readonly sinceOffset?: string;
  readonly stream?: string;
  readonly tail?: string;
  readonly grep?: string;
  readonly context?: string;
}

/**
 * `logs`: a job's output from an offset on, byte for byte, or as JSON Lines. Ctrl-C leaves the job
 * alone.
 */
export async function logsCommand(
  { connect, json }: CliContext,
  typedId: string | undefined,
  options: LogsOptions,
): Promise<number> {
  const stream = streamOf(options.stream);
  const sinceOffset = offsetOf(options.sinceOffset);
  const tailLines = tailOf(options);
  const search = searchOf(options);
  const follow = options.follow === true;

  return withApi(connect, async (api) => {
    const job = typedId ?? (await lastJob(api));
    if (!json && process.stderr.isTTY) await printWaitReason(api, job);

    const showsEveryTry = (process.stdout.isTTY && !json) || stream === 'stderr' || sinceOffset > 0;
    const jobAwaitingVerdict = showsEveryTry
      ? null
      : await recordIfStdoutWaits(api, job, { follow, json });

    const needsTail = tailLines !== null && jobAwaitingVerdict === null;
    const offset = needsTail ? await offsetOfTail(api, { job, stream }, tailLines) : sinceOffset;
    const printer = printerFor(search, { stream, offset, json });

    try {
      if (jobAwaitingVerdict !== null) return printNothingYet(jobAwaitingVerdict, printer);
      const reading = api.logs({ job, stream, offset, follow }, printer);
      const read = await (follow ? withNotices(api, job, reading, json) : reading);
      return printer.end(read);
    } catch (error) {
      return outputExitCode(error);
    }
  });
}

function printerFor(
  search: SearchTerms | null,
  form: { readonly stream: LogStream; readonly offset: number; readonly json: boolean },
): LogPrinter {
  if (search !== null) return foundLines(search, form);
  return form.json ? jsonLines(form.stream, form.offset) : plainOutput(form.stream);
}

/** Prints what happens to the job while `waited` lasts. */
const withNotices = <T>(api: ApiClient, job: string, waited: Promise<T>, json: boolean) =>
  withLiveNotices(api, job, waited, json ? { only: 'notices' } : {});

/**
 * The job's record if it is a first try whose stdout may not be shown yet; else null. With
 * `follow`, waits until it may be shown.
 */
async function recordIfStdoutWaits(
  api: ApiClient,
  job: string,
  { follow, json }: { readonly follow: boolean; readonly json: boolean },
): Promise<JobRecord | null> {
  const waiting = await waitForVerdict(api, job, { waitMs: 0 });
  if (waiting === null || !follow) return waiting;

  const verdict = waitForVerdict(api, job, { waitMs: Infinity });
  return withNotices(api, job, verdict, json);
}

function printNothingYet(record: JobRecord, printer: LogPrinter): number {
  for (const notice of stdoutWaitsNotices(record)) printError(notice);
  const { job, attempt } = record;
  return printer.end({ job, attempt, from: 0, next_offset: 0, ended: false, run_again: null });
}

/** If the job's command has not begun, says on stderr why there is no output yet. */
async function printWaitReason(api: ApiClient, job: string): Promise<void> {
  const record = await api.call('job', { job });
  if (record.state === 'finished' || record.state === 'running' || isReturning(record)) return;
  printError(`not running yet: ${notYetText(record)}`);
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

function searchOf({ grep, context }: LogsOptions): SearchTerms | null {
  if (grep === undefined && context !== undefined)
    throw new MeshError('bad_argument', '--context goes with --grep');
  if (grep === undefined) return null;

  const contextLines = Number(context ?? USUAL_CONTEXT_LINES);
  if (!/^\d+$/.test(context ?? '0') || contextLines > CONTEXT_LINES_MAX) {
    const remedy = `give a number of lines, up to ${CONTEXT_LINES_MAX}`;
    throw new MeshError('bad_argument', `--context ${context}: ${remedy}`);
  }
  return { pattern: patternOf(grep, '--grep'), contextLines };
}
