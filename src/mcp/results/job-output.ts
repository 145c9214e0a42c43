import { hasCode, KIB, MeshError } from '../../util/index.ts';
import { readPartTitle, WHOLE_RUN } from '../../jobs/rules/part-title.ts';
import type { OwnProgram } from '../../split/split-job.ts';
import { stdoutWaitsNotices } from '../../jobs/rules/tries/try-texts.ts';
import { waitForVerdict } from '../../client/counting-output.ts';
import type { SearchTerms } from '../../client/log-search.ts';
import { gapText } from '../../client/logs.ts';
import type { JobRecord } from '../../client/types.ts';
import type { DaemonApi } from '../daemon-connection.ts';
import type { ToolResult } from '../tool.ts';
import {
  nothingRead,
  type Piece,
  type Reading,
  readOutput,
  type ReadQuery,
  readTail,
  RECHECK_MS,
  startOfTail,
} from '../output/output-reading.ts';
import { redrawsNotice } from '../output/output-filter.ts';
import { searchOutput } from '../output/output-search.ts';
import { askingForEnd, type ResultTerms, USUAL_TAIL_LINES, WAITS_FOR_NODE } from './run-report.ts';
import { jsonChars, type JsonDocument, escaped } from './shown-text.ts';
import { shortSplitFactsOf } from './split-facts.ts';
import { jobFacts, jobNotices } from './job-facts.ts';

/**
 * How long to wait for a job's final state after its output has ended. That state comes via the
 * job's origin.
 */
const END_WAIT_MS_MAX = 2000;
/**
 * Characters that are reserved for notices and `next`, which are added after the rest was measured.
 */
const SLACK_CHARS = 1500;
const LAST_LINES_BYTES_MAX = 4 * KIB;

/** Errors that concern the output alone: the job itself may still be known. */
const OUTPUT_ERRORS: ReadonlySet<string> = new Set([
  'job_unknown',
  'job_expired',
  'job_unreachable',
  'io',
]);

export interface OutputQuery extends ReadQuery, ResultTerms {
  /** Whether to wait for the job's end, and not only for new output. */
  readonly isUntilEnd: boolean;
  /** If set, only this many of the last lines are read. */
  readonly tail: number | null;
  readonly search: SearchTerms | null;
}

export async function outputDocument(
  api: DaemonApi,
  query: OutputQuery,
  program: OwnProgram,
): Promise<JsonDocument> {
  const { reading, undecided } = await waitAndRead(api, query);
  const record = await recordAfter(api, reading);
  const facts = { ...(await testsOf(record, program, query.charsMax)), ...jobFacts(record) };

  const charsLeft = query.charsMax - jsonChars(facts) - jsonChars(jobNotices(record)) - SLACK_CHARS;
  const last = await lastLinesAfter(api, reading.piece(charsLeft), query);
  const lastLines = last === null || last.text === '' ? {} : { last_lines: escaped(last.text) };
  const piece = reading.piece(charsLeft - jsonChars(lastLines));

  const ownNotices =
    undecided === null ? pieceNotices(piece, query) : stdoutWaitsNotices(undecided);
  const lacksRedraws = piece.hasLeftOutRedraws || last?.hasLeftOutRedraws === true;
  const next = nextCall(record, piece, query);
  return {
    notices: jobNotices(record, [
      ...ownNotices,
      ...(lacksRedraws ? [redrawsNotice(record.job)] : []),
    ]),
    stream: query.stream,
    offset: piece.offset,
    next_offset: offsetAfter(piece),
    at_end: piece.isEnd,
    output: escaped(piece.text),
    ...lastLines,
    ...facts,
    ...(next !== null && { next }),
  };
}

/** The output of a new attempt begins at 0. */
const offsetAfter = ({ runAgain, nextOffset }: Piece): number =>
  runAgain === null ? nextOffset : 0;

interface AwaitedReading {
  readonly reading: Reading;
  /** The job's record if nothing was read, since a second try may yet replace this stdout. */
  readonly undecided: JobRecord | null;
}

async function waitAndRead(api: DaemonApi, query: OutputQuery): Promise<AwaitedReading> {
  if (query.isUntilEnd) await waitForEnd(api, query);
  const readUntilMs = performance.now() + (query.isUntilEnd ? 0 : query.waitMs);
  const withWaitLeft = () => ({ ...query, waitMs: Math.max(0, readUntilMs - performance.now()) });

  const readsStdoutFromStart = query.stream !== 'stderr' && query.offset === 0;
  const undecided = readsStdoutFromStart
    ? await waitForVerdict(api, query.job, withWaitLeft())
    : null;
  if (undecided !== null) return { reading: nothingRead(undecided), undecided };

  return { reading: await readOnceInReach(api, withWaitLeft), undecided: null };
}

/** Whoever waits for output also waits for a node that is away, as far as the time allows. */
async function readOnceInReach(api: DaemonApi, withWaitLeft: () => OutputQuery): Promise<Reading> {
  for (;;) {
    try {
      return await read(api, withWaitLeft());
    } catch (error) {
      const { job, waitMs, signal } = withWaitLeft();
      if (!hasCode(error, 'job_unreachable') || waitMs === 0 || signal.aborted) throw error;
      const stepMs = Math.ceil(Math.min(RECHECK_MS, waitMs));
      const { state } = await api.call('wait', { job, wait_ms: stepMs });
      if (state === 'finished') return read(api, withWaitLeft());
    }
  }
}

function recordAfter(api: DaemonApi, { job, hasEnded }: Reading): Promise<JobRecord> {
  return hasEnded ? api.call('wait', { job, wait_ms: END_WAIT_MS_MAX }) : api.call('job', { job });
}

async function read(api: DaemonApi, query: OutputQuery): Promise<Reading> {
  const { tail, search } = query;
  // No character is shorter in a result than a byte, so more than this could not be shown.
  const capped = { ...query, bytesMax: Math.min(query.bytesMax, query.charsMax) };
  if (search === null) return tail === null ? readOutput(api, query) : readTail(api, capped, tail);

  const offset = tail === null ? query.offset : await startOfTail(api, query, tail);
  return searchOutput(api, { ...capped, offset }, search);
}

/**
 * Whoever waits for a job's end wants to know how its output ended. If `output` is an earlier
 * piece, from which a program reads on, the end comes in `last_lines`.
 */
async function lastLinesAfter(
  api: DaemonApi,
  { isCut, offset }: Piece,
  query: OutputQuery,
): Promise<Piece | null> {
  const isPaging = query.tail === null && query.search === null;
  if (!query.isUntilEnd || !isPaging || !isCut) return null;

  const tailQuery = { ...query, offset, bytesMax: LAST_LINES_BYTES_MAX, waitMs: 0 };
  return (await readTail(api, tailQuery, USUAL_TAIL_LINES)).piece(LAST_LINES_BYTES_MAX);
}

async function testsOf(
  { state, batch, command }: JobRecord,
  program: OwnProgram,
  charsMax: number,
): Promise<JsonDocument> {
  // The job that submits the parts of a split suite has a title with WHOLE_RUN in its command.
  const isSplit =
    state === 'finished' && batch !== undefined && readPartTitle(command)?.what === WHOLE_RUN;
  if (!isSplit) return {};

  const facts = await shortSplitFactsOf(program, batch, charsMax);
  return facts?.tests === undefined ? {} : { tests: facts.tests };
}

/** Waits in short steps, since a request to the daemon can't be aborted. */
async function waitForEnd(api: DaemonApi, { job, waitMs, signal }: OutputQuery): Promise<void> {
  const endMs = performance.now() + waitMs;
  for (let leftMs = waitMs; leftMs > 0 && !signal.aborted; leftMs = endMs - performance.now()) {
    const stepMs = Math.ceil(Math.min(RECHECK_MS, leftMs));
    const { state } = await api.call('wait', { job, wait_ms: stepMs });
    if (state === 'finished') return;
  }
}

/**
 * The result of `job_output` if output can't be read, as `why` says. Throws `why` if the job is
 * unknown, too.
 */
export async function unreadOutputResult(
  api: DaemonApi,
  query: OutputQuery,
  why: unknown,
): Promise<ToolResult> {
  if (!(why instanceof MeshError) || !OUTPUT_ERRORS.has(why.code)) throw why;
  const record = await api.call('job', { job: query.job }).catch((error: unknown) => {
    // `why` concerns the output that the caller asked for, so it is more useful than this second
    // error.
    throw hasCode(error, 'lost') ? error : why;
  });
  const isUnfinished = record.state !== 'finished';
  const facts = {
    stream: query.stream,
    offset: query.offset,
    next_offset: query.offset,
    at_end: false,
    output: '',
    ...jobFacts(record),
    ...(isUnfinished && { next: callForEnd(record, query.offset, query) }),
  };

  // Nothing has failed while a job's node sleeps, and an error would invite a second run.
  if (isUnfinished && why.code === 'job_unreachable') {
    const notice = `the output can't be read until ${record.executed_on ?? 'its node'} is back`;
    return { document: { notices: jobNotices(record, [notice]), ...facts }, isError: false };
  }

  // `error` is taken by `why`, but the job's own error may have a remedy, such as `apply`.
  const notices = jobNotices(record, record.error === null ? [] : [record.error.message]);
  const error = { code: why.code, message: escaped(why.message) };
  return { document: { notices, ...facts, error }, isError: true };
}

function pieceNotices(piece: Piece, query: OutputQuery): string[] {
  const { gaps, attempt, runAgain } = piece;
  const { stream } = query;
  const notices = gaps.map(({ from, to }) => gapText(stream, from, to));
  if (runAgain !== null)
    notices.push(
      `the command was run again: its output starts anew at offset 0 (attempt ${runAgain})`,
    );
  else if (attempt > 1)
    notices.push(`this is the output of attempt ${attempt}; offsets count within it`);

  if (query.search !== null && piece.text === '') notices.push(noMatchText(piece, query.search));
  return notices;
}

/** Basic regular expressions, as grep has them by default, mean something else in JavaScript. */
const SYNTAX_OF_GREP = /\\\||\[\[:/;

function noMatchText({ offset, nextOffset }: Piece, { pattern }: SearchTerms): string {
  if (offset === nextOffset) return 'there is no output to search';
  const isMisread = SYNTAX_OF_GREP.test(pattern.source);
  const hint = isMisread ? String.raw`. Write a|b for "or", and \d for a digit` : '';
  return `no line matches between offsets ${offset} and ${nextOffset}${hint}`;
}

/** Says how to get the rest of the output; null if there is none. */
function nextCall(record: JobRecord, piece: Piece, query: OutputQuery): string | null {
  const streamArgument = query.stream === 'merged' ? '' : `, stream "${query.stream}"`;
  const call = `job_output with job_id "${record.job}"`;
  const offset = offsetAfter(piece);

  if (query.search !== null && piece.isCut)
    return `There is more to search: ${call}${streamArgument}, the same grep and offset ${offset}.`;
  if (record.state !== 'finished') return callForEnd(record, offset, query);

  const wasEverStarted = record.attempts > 0;
  if (wasEverStarted && !piece.isEnd)
    return `There is more output: ${call}${streamArgument}, offset ${offset}.`;

  const hasSkipped = query.tail !== null && query.search === null && piece.offset > query.offset;
  return hasSkipped
    ? `These are the last lines. If you need earlier ones, search them: ${call} and grep.`
    : null;
}

/** Says how to follow a job that has not ended, whose output has been read up to `offset`. */
function callForEnd(record: JobRecord, offset: number, query: OutputQuery): string {
  // The next call reads the merged output, since the cause of a failure may be in either stream.
  // An offset counts within one stream of one attempt, and a second try may follow a first.
  const hasReadMergedUnfiltered = query.stream === 'merged' && query.search === null;
  const canReadOn = hasReadMergedUnfiltered && record.first_try === undefined;
  const offsetArgument = canReadOn ? `, offset ${offset}` : '';
  const standing = record.away === undefined ? 'It goes on' : WAITS_FOR_NODE;
  return `${standing}; do not start it again. Call job_output with job_id "${record.job}"${offsetArgument}, ${askingForEnd(query.waitS)}.`;
}
