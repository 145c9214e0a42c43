import { pause } from '../../platform/pause.ts';
import { MeshError, nullOn } from '../../util/index.ts';
import type { ApiResults } from '../../protocol/control-reports.ts';
import type { ApiParams } from '../../protocol/control-requests.ts';
import type { JobAnswer, LogRead } from '../../protocol/job-query.ts';
import type { JobRecord } from '../../protocol/job-record.ts';
import { STREAM_WINDOW_BYTES } from '../../protocol/stream-mux.ts';
import {
  UNREACHABLE_MS_MAX,
  type JobDirectory,
  type JobDirectoryOptions,
} from './job-directory.ts';
import { errorOf } from './peer-questions.ts';
import type { OutputSink } from './output-sink.ts';
import { errorAnswer, type OutputRequest } from './own-jobs.ts';

const RECHECK_MS = 300;

export type JobOutputOptions = JobDirectoryOptions & { readonly directory: JobDirectory };

export type LogsParams = Omit<ApiParams<'logs'>, 'stream_id' | 'window_bytes'>;

/** Reads the output of any job of the mesh from the node where its newest attempt runs or ran. */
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
  async read(
    params: LogsParams,
    sink: OutputSink,
    signal: AbortSignal,
  ): Promise<ApiResults['logs']> {
    const { directory, link, questions } = this.#options;
    const { stream, offset, follow } = params;
    if (offset < 0) {
      throw new MeshError(
        'offset_out_of_range',
        `offset ${offset} is negative: bytes count from 0; nothing was read`,
      );
    }
    let record = await directory.find(params.job, signal);
    let { attempt } = params;
    let position = offset;
    let silentSinceMs: number | null = null;
    let hasRead = false;
    for (;;) {
      if (follow) record = await this.#waitForStart(record, signal);
      attempt ??= record.attempt;
      const where = { job: record.job, attempt, run_again: null };
      if (!hasBegun(record)) return { ...emptyRead(record, offset), ...where };
      if (record.attempt > attempt && follow) {
        return { from: offset, next_offset: 0, ended: false, ...where, run_again: record.attempt };
      }
      const before = sink.bytes;
      const { executed_on_id: node } = record;
      const wasLinked = node !== null && link(node) !== null;
      const request = { job: record.job, attempt, stream, offset: position, follow };
      const answer = await this.#readAt(record, request, sink, signal);
      const read = answer.kind === 'read' ? answer.read : emptyReadFor(answer, record, position);
      hasRead ||= read !== null || sink.bytes > before;
      if (read !== null) {
        const from = position === offset ? read.from : offset;
        const reached = Math.max(position, read.from) + sink.bytes - before;
        const isGap = read.next_offset > reached || read.from > position;
        const next = follow && read.ended ? await this.#attemptAfter(record, signal) : null;
        if (next !== null) return { ...read, from, ended: false, ...where, run_again: next };
        if (read.ended || !follow || isGap) return { ...read, from, ...where };
      }
      position += sink.bytes - before;
      if (signal.aborted) return { from: offset, next_offset: position, ended: false, ...where };
      if (answer.kind === 'error' && read === null) {
        const isAway = answer.code === 'job_unreachable';
        // Waiting for an ended job makes sense only if its node has been in reach during this read.
        const isWorthWaiting = follow && (hasRead || record.state !== 'finished');
        const isLinkAwaited = node !== null && questions.isLinkAwaited(node);
        if (!isAway || !(isWorthWaiting || wasLinked || isLinkAwaited)) throw errorOf(answer);
      }
      silentSinceMs = read === null ? (silentSinceMs ?? performance.now()) : null;
      // While the origin still waits for the job's node, which may be long for a shell, this read
      // waits too.
      const isAwaited = (record.away?.in_ms ?? 0) > 0;
      if (
        silentSinceMs !== null &&
        !isAwaited &&
        performance.now() - silentSinceMs > UNREACHABLE_MS_MAX
      ) {
        const text = `${record.executed_on ?? 'its node'}, where job ${record.job} runs, has been unreachable for ${UNREACHABLE_MS_MAX / 1000} s`;
        throw new MeshError('job_unreachable', `${text}; read on later from offset ${position}`);
      }
      await pause(RECHECK_MS, signal);
      // The record stays as it is if no node in reach knows the job.
      record = (await directory.find(record.job, signal).catch(nullOn('job_unknown'))) ?? record;
    }
  }

  /** Waits for the verdict on a first try that has ended. Null if no other attempt follows. */
  async #attemptAfter(record: JobRecord, signal: AbortSignal): Promise<number | null> {
    if (record.first_try === undefined) return null;

    let current = record;
    while (current.attempt <= record.attempt && current.state !== 'finished' && !signal.aborted)
      current = await this.#options.directory.wait(current.job, RECHECK_MS, signal);
    return current.attempt > record.attempt ? current.attempt : null;
  }

  /** Waits until an attempt has begun or the job has ended without one. */
  async #waitForStart(record: JobRecord, signal: AbortSignal): Promise<JobRecord> {
    let current = record;
    while (!hasBegun(current) && current.state !== 'finished' && !signal.aborted) {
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
    sink: OutputSink,
    signal: AbortSignal,
  ): Promise<JobAnswer> {
    const { self, own, questions, link } = this.#options;
    const { executed_on_id: node } = record;
    const { attempt } = request;
    if (node === null || attempt !== record.attempt) {
      return errorAnswer(
        'job_unknown',
        `there is no output of attempt ${attempt} of job ${record.job}`,
      );
    }
    const mux = link(node)?.mux ?? null;
    // A job that ran here before this node left a mesh names the id that this node had then.
    if (node === self() || (mux === null && own.ranHere(record.job)))
      return own.read(request, sink);
    if (mux === null) {
      const text = `${record.executed_on ?? 'the node'}, where job ${record.job} ran, is unreachable, and its output is there`;
      return errorAnswer('job_unreachable', text);
    }
    const streamId = mux.nextId();
    const transfer = sink.switchTo(mux, streamId);
    const aborter = new AbortController();
    const giveUp = (): void => aborter.abort();
    signal.addEventListener('abort', giveUp);
    void transfer.done.then((how) => how === 'gone' && giveUp());
    try {
      const question = {
        kind: 'read',
        ...request,
        stream_id: streamId,
        window_bytes: STREAM_WINDOW_BYTES,
      } as const;
      const answer = await questions.ask(node, question, null, aborter.signal);
      // A refusal opens no stream. Output comes on another socket than the answer, so its end is
      // awaited separately.
      if (answer.kind === 'error') transfer.stop();
      const how = await transfer.done;
      if (answer.kind === 'read' && how === 'lost')
        return errorAnswer('job_unreachable', 'the link was lost');
      return answer;
    } finally {
      signal.removeEventListener('abort', giveUp);
    }
  }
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

/**
 * Treats "no such attempt" at offset 0 as an empty read, unless the job has ended with output.
 * Otherwise null.
 */
function emptyReadFor(answer: JobAnswer, record: JobRecord, offset: number): LogRead | null {
  if (answer.kind !== 'error' || answer.code !== 'job_unknown' || offset > 0) return null;
  const finished = record.state === 'finished';
  if (finished && record.stdout_bytes + record.stderr_bytes > 0) return null;
  return { from: 0, next_offset: 0, ended: finished };
}
