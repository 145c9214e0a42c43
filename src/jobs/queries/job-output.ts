import { pause } from '../../platform/pause.ts';
import { MeshError, MS_PER_SECOND, type NodeId, nullOn } from '../../util/index.ts';
import type { ApiResults } from '../../protocol/control-reports.ts';
import type { ApiParams } from '../../protocol/control-requests.ts';
import type { JobAnswer, LogRead } from '../../protocol/jobs/job-query.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import { STREAM_WINDOW_BYTES, type StreamMux } from '../../protocol/streams/stream-mux.ts';
import { isReturning } from '../rules/run-object.ts';
import {
  UNREACHABLE_MS_MAX,
  type JobDirectory,
  type JobDirectoryOptions,
} from './job-directory.ts';
import { errorOf } from './peer-questions.ts';
import type { LogSink } from './output-sink.ts';
import { errorAnswer, type OutputRequest } from './own-jobs.ts';

const RECHECK_MS = 300;

export type JobOutputOptions = JobDirectoryOptions & { readonly directory: JobDirectory };

export type LogsParams = Omit<ApiParams<'logs'>, 'stream_id' | 'window_bytes'>;

type LogsResult = ApiResults['logs'];

/** One request for a log. It is served in pieces, at least one for each link. */
interface Reading {
  readonly params: LogsParams;
  readonly sink: LogSink;
  readonly signal: AbortSignal;
  /** The newest that is known of the job. */
  record: JobRecord;
  /** Null until the first piece, if the request names none. */
  attempt: number | null;
  /** The offset at which the next piece begins. */
  position: number;
  /** The job's node has answered, or sent bytes, at some time during this request. */
  hasReachedNode: boolean;
  /** Since when every piece has failed; null if the last one has not. */
  failingSinceMs: number | null;
}

interface Piece {
  readonly answer: JobAnswer;
  /** Null if the piece has failed. It may have brought bytes all the same. */
  readonly read: LogRead | null;
  readonly bytes: number;
  /** There was a link to the job's node when the piece began. */
  readonly wasLinked: boolean;
}

export class JobOutput {
  readonly #options: JobOutputOptions;

  constructor(options: JobOutputOptions) {
    this.#options = options;
  }

  /**
   * Sends output into `sink`, up to the first range that the log no longer has, and leaves the sink
   * open. A read that loses its link goes on over the next link; without `follow`, only if that
   * link comes at once. If the job is run again, the answer names the new attempt.
   * @throws MeshError as JobDirectory.find, and `offset_out_of_range`, `job_unreachable`, `io`
   */
  async read(params: LogsParams, sink: LogSink, signal: AbortSignal): Promise<LogsResult> {
    const { directory } = this.#options;
    const { job, attempt, offset } = params;
    if (offset < 0) {
      const text = `offset ${offset} is negative: bytes count from 0; nothing was read`;
      throw new MeshError('offset_out_of_range', text);
    }

    const reading: Reading = {
      params,
      sink,
      signal,
      record: await directory.find(job, signal),
      attempt,
      position: offset,
      hasReachedNode: false,
      failingSinceMs: null,
    };
    for (;;) {
      const result = await this.#readOn(reading);
      if (result !== null) return result;

      await pause(RECHECK_MS, signal);
      // The record stays as it is if no node in reach knows the job.
      const newer = await directory.find(reading.record.job, signal).catch(nullOn('job_unknown'));
      reading.record = newer ?? reading.record;
    }
  }

  /** Reads the next piece, if there is one. Null if the request needs further pieces. */
  async #readOn(reading: Reading): Promise<LogsResult | null> {
    const { params, signal } = reading;
    const { offset, follow } = params;
    if (follow) reading.record = await this.#waitUntil(reading.record, hasBegun, signal);

    const { record } = reading;
    const attempt = (reading.attempt ??= record.attempt);
    const resultOf = (read: LogRead, nextAttempt: number | null = null): LogsResult => ({
      ...read,
      job: record.job,
      attempt,
      run_again: nextAttempt,
    });
    if (!hasBegun(record) && !isReturning(record)) return resultOf(emptyRead(record, offset));
    if (follow && record.attempt > attempt)
      return resultOf({ from: offset, next_offset: 0, ended: false }, record.attempt);

    const piece = await this.#readPiece(reading, attempt);
    const whole = wholeReadIfDone(reading, piece);
    if (whole !== null) {
      const nextAttempt = follow && whole.ended ? await this.#attemptAfter(record, signal) : null;
      const doesJobGoOn = nextAttempt !== null || isReturning(record);
      return resultOf(doesJobGoOn ? { ...whole, ended: false } : whole, nextAttempt);
    }

    notePiece(reading, piece);
    if (signal.aborted)
      return resultOf({ from: offset, next_offset: reading.position, ended: false });
    if (piece.read === null) this.#throwUnlessWorthRetrying(reading, piece);
    return null;
  }

  async #readPiece(
    { params, record, position, sink, signal }: Reading,
    attempt: number,
  ): Promise<Piece> {
    const { job, executed_on_id: node } = record;
    const wasLinked = node !== null && this.#options.link(node) !== null;
    const bytesBefore = sink.bytes;

    const request = {
      job,
      attempt,
      stream: params.stream,
      offset: position,
      follow: params.follow,
    };
    const answer = await this.#readAt(record, request, sink, signal);

    const read = answer.kind === 'read' ? answer.read : emptyReadIfNoLog(answer, record, position);
    return { answer, read, bytes: sink.bytes - bytesBefore, wasLinked };
  }

  #throwUnlessWorthRetrying(reading: Reading, { answer, wasLinked }: Piece): void {
    if (answer.kind === 'error') {
      const isAway = answer.code === 'job_unreachable';
      const mayComeBack = isAway && (wasLinked || this.#waitsForNode(reading));
      if (!mayComeBack) throw errorOf(answer);
    }
    if (hasFailedTooLong(reading)) throw unreachableError(reading);
  }

  #waitsForNode({ params, record, hasReachedNode }: Reading): boolean {
    // Waiting for an ended job makes sense only if its node has been in reach during this read.
    if (params.follow && (hasReachedNode || record.state !== 'finished')) return true;

    const { executed_on_id: node } = record;
    return node !== null && this.#options.questions.isLinkAwaited(node);
  }

  /** Waits for the verdict on a first try that has ended. Null if no other attempt follows. */
  async #attemptAfter(record: JobRecord, signal: AbortSignal): Promise<number | null> {
    if (record.first_try === undefined) return null;

    const { attempt } = await this.#waitUntil(
      record,
      (now) => now.attempt > record.attempt,
      signal,
    );
    return attempt > record.attempt ? attempt : null;
  }

  /** Also ends once the job has finished. */
  async #waitUntil(
    record: JobRecord,
    holds: (now: JobRecord) => boolean,
    signal: AbortSignal,
  ): Promise<JobRecord> {
    let current = record;
    while (!holds(current) && current.state !== 'finished' && !signal.aborted) {
      current = await this.#options.directory.wait(current.job, RECHECK_MS, signal);
    }
    return current;
  }

  /**
   * Reads from an offset on: from this node's runner, or from the job's node for as long as one
   * link lasts.
   */
  async #readAt(
    record: JobRecord,
    request: OutputRequest,
    sink: LogSink,
    signal: AbortSignal,
  ): Promise<JobAnswer> {
    const { self, own, link } = this.#options;
    const { job, executed_on_id: node } = record;
    if (node === null || request.attempt !== record.attempt)
      return errorAnswer(
        'job_unknown',
        `there is no output of attempt ${request.attempt} of job ${job}`,
      );

    const mux = link(node)?.mux ?? null;
    // A job that ran here before this node left a mesh names the id that this node had then.
    if (node === self() || (mux === null && own.ranHere(job))) return own.read(request, sink);
    if (mux !== null) return this.#readFromPeer({ node, mux }, request, sink, signal);

    const advice = this.#options.mesh().protocols.adviceOn(node);
    if (advice !== null)
      return errorAnswer(
        'protocol_mismatch',
        `${record.executed_on}, where job ${job} ran, ${advice.text}`,
      );
    const text = `${record.executed_on ?? 'the node'}, where job ${job} ran, is unreachable, and its output is there`;
    return errorAnswer('job_unreachable', text);
  }

  async #readFromPeer(
    { node, mux }: { readonly node: NodeId; readonly mux: StreamMux },
    request: OutputRequest,
    sink: LogSink,
    signal: AbortSignal,
  ): Promise<JobAnswer> {
    const stream = { stream_id: mux.nextId(), window_bytes: STREAM_WINDOW_BYTES };
    const transfer = sink.switchTo(mux, stream.stream_id);

    const asking = new AbortController();
    const giveUp = (): void => asking.abort();
    signal.addEventListener('abort', giveUp);
    void transfer.done.then((how) => how === 'gone' && giveUp());

    try {
      const question = { kind: 'read', ...request, ...stream } as const;
      const answer = await this.#options.questions.ask(node, question, null, asking.signal);

      // A refusal opens no stream. Output comes on another socket than the answer, so its end is
      // awaited separately.
      if (answer.kind === 'error') transfer.stop();
      const isCutOff = (await transfer.done) === 'lost' && answer.kind === 'read';
      return isCutOff ? errorAnswer('job_unreachable', 'the link was lost') : answer;
    } finally {
      signal.removeEventListener('abort', giveUp);
    }
  }
}

/** What the request has read in all, if this piece is its last; else null. */
function wholeReadIfDone({ params, position }: Reading, { read, bytes }: Piece): LogRead | null {
  if (read === null) return null;

  const reached = Math.max(position, read.from) + bytes;
  const hasGap = read.from > position || read.next_offset > reached;
  if (params.follow && !read.ended && !hasGap) return null;

  const hadEarlierBytes = position !== params.offset;
  return hadEarlierBytes ? { ...read, from: params.offset } : read;
}

function notePiece(reading: Reading, { read, bytes }: Piece): void {
  reading.position += bytes;
  reading.hasReachedNode ||= read !== null || bytes > 0;
  reading.failingSinceMs = read === null ? (reading.failingSinceMs ?? performance.now()) : null;
}

/** As long as the origin waits for the job's node, which may be long for a shell, a read waits too. */
function hasFailedTooLong({ record, failingSinceMs }: Reading): boolean {
  const isAwaitedByOrigin = (record.away?.in_ms ?? 0) > 0;
  if (failingSinceMs === null || isAwaitedByOrigin) return false;
  return performance.now() - failingSinceMs > UNREACHABLE_MS_MAX;
}

function unreachableError({ record, position }: Reading): MeshError {
  const text = `${record.executed_on ?? 'its node'}, where job ${record.job} runs, has been unreachable for ${UNREACHABLE_MS_MAX / MS_PER_SECOND} s`;
  return new MeshError('job_unreachable', `${text}; read on later from offset ${position}`);
}

/**
 * While files travel and dependencies are prepared, a job has an executor, but no attempt has begun
 * there.
 */
const hasBegun = ({ executed_on_id: node, attempt, state }: JobRecord): boolean =>
  node !== null && attempt > 0 && state !== 'syncing' && state !== 'preparing';

/**
 * The answer for a job that has written nothing.
 * @throws MeshError `offset_out_of_range` unless `offset` is 0
 */
function emptyRead(record: JobRecord, offset: number): LogRead {
  if (offset > 0) {
    const text = `offset ${offset} is past the end: job ${record.job} has written nothing; nothing was read`;
    throw new MeshError('offset_out_of_range', text);
  }
  return { from: 0, next_offset: 0, ended: record.state === 'finished' };
}

function emptyReadIfNoLog(answer: JobAnswer, record: JobRecord, offset: number): LogRead | null {
  if (answer.kind !== 'error' || answer.code !== 'job_unknown' || offset > 0) return null;
  const finished = record.state === 'finished';
  if (finished && record.stdout_bytes + record.stderr_bytes > 0) return null;
  return { from: 0, next_offset: 0, ended: finished };
}
