import {
  type AttemptKey,
  countOf,
  type JobId,
  type MeshId,
  type NodeId,
} from '../../util/index.ts';
import type { Runner } from '../../processes/index.ts';
import type {
  JobAnswer,
  LoadHistoryReport,
  LogStream,
  PlainQuestion,
} from '../../protocol/jobs/job-query.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import type { ReadEnd } from '../../protocol/runner.ts';
import { STREAM_WINDOW_BYTES } from '../../protocol/streams/stream-mux.ts';
import {
  endText,
  listRecords,
  mayHaveChanged,
  mergeReported,
  reportedBy,
  totalsOf,
  watchedPage,
  withinBytes,
} from './merge-lists.ts';
import type { LogSink } from './output-sink.ts';
import type { ExecutorService } from '../executor/executor-service.ts';
import type { GroupItems } from '../executor/group-items.ts';
import type { OriginService } from '../origin/origin-service.ts';
import { isListed } from '../../protocol/jobs/groups.ts';
import type { ThisNode } from '../../mesh/index.ts';

/** The id of every job begins with this. */
const ANY_PREFIX = '';

export type OriginJobs = Pick<OriginService, 'records' | 'find' | 'droppedAt' | 'wait' | 'cancel'>;

/** Jobs of which an attempt runs here, or ran here and is still kept. */
export type ExecutorJobs = Pick<
  ExecutorService,
  'records' | 'droppedAt' | 'cancel' | 'soleReaderOf'
> & { readonly items: Pick<GroupItems, 'outputOf'> };

export interface LocalJobsOptions extends ThisNode {
  readonly originJobs: OriginJobs;
  readonly executorJobs: ExecutorJobs;
  readonly output: LocalOutput;
  readonly localSteering: { isStopped(attempt: AttemptKey): boolean };
  readonly loadReporter: { loadOfDay(seconds: number): Promise<LoadHistoryReport> };
  /**
   * Only jobs of this mesh are reported, so that members learn nothing about earlier meshes. Null:
   * all jobs.
   */
  readonly only: () => MeshId | null;
}

/**
 * Answers questions about jobs that were submitted or run here, from this node's clients and from
 * other members.
 */
export class LocalJobs {
  readonly #options: LocalJobsOptions;

  constructor(options: LocalJobsOptions) {
    this.#options = options;
  }

  async answer(question: PlainQuestion, signal: AbortSignal): Promise<JobAnswer> {
    const { originJobs: origin, executorJobs: executor } = this.#options;
    switch (question.kind) {
      case 'list': {
        const listed = this.#merged(origin.records(), ANY_PREFIX).filter(isListed);
        return { ...recordsAnswer(listRecords(listed, question.all)), totals: totalsOf(listed) };
      }
      case 'watch': {
        const { since_ms: sinceMs, samples_s: seconds } = question;
        const load =
          seconds === undefined ? undefined : await this.#options.loadReporter.loadOfDay(seconds);
        // `list` hides ended groups (`isListed`), but a watcher must also learn that a group has
        // ended.
        const changed = origin.records((record) => mayHaveChanged(record, sinceMs));
        const page = watchedPage(this.#merged(changed, ANY_PREFIX, sinceMs), question);
        return { kind: 'records', ...page, dropped_ms: null, now_ms: Date.now(), load };
      }
      case 'find': {
        const matches = this.#merged(origin.find(question.prefix), question.prefix);
        const listsAll = true;
        const found = listRecords(matches, listsAll);
        const onlyMesh = this.#options.only();
        const droppedMs =
          origin.droppedAt(question.prefix, onlyMesh) ??
          executor.droppedAt(question.prefix, onlyMesh);
        return { ...recordsAnswer(found), dropped_ms: found.records.length > 0 ? null : droppedMs };
      }
      case 'wait': {
        if (!this.#isVisible(question.job)) return this.#unknown(question.job);
        const record = await origin.wait(question.job, question.wait_ms, signal);
        return record === null
          ? this.#unknown(question.job)
          : recordsAnswer({ records: [record], more: 0 });
      }
      case 'cancel':
        return this.#cancel(question.job);
    }
  }

  /** Sends output into `sink`, and leaves the sink open. */
  async read(
    question: OutputRequest,
    sink: LogSink,
    reader: NodeId = this.#options.self(),
  ): Promise<JobAnswer> {
    const { job, attempt, stream, offset, follow } = question;
    if (!this.#isVisible(job))
      return this.#readFailure({ ok: false, kind: 'unknown', end: 0, message: '' }, question);
    const soleReader = this.#options.executorJobs.soleReaderOf({ job, attempt });
    // An unrecorded job can be read only as `attach` does it: the origin follows the output from
    // its current end.
    const readsAsAttachDoes = reader === soleReader && follow && offset !== 0;
    if (soleReader !== null && !readsAsAttachDoes) {
      const text = `job ${job} was opened with --no-record: no output is kept, and only its origin can attach to it`;
      return errorAnswer('not_permitted', text);
    }
    // An item of a group has no log of its own: its output is a byte range of the group's log.
    const wholeLog = { job, from: 0, until: undefined };
    const { from: itemStart, ...logPart } =
      this.#options.executorJobs.items.outputOf(job, stream) ?? wholeLog;
    const itemEnd = logPart.until ?? Number.POSITIVE_INFINITY;
    if (itemStart + offset > itemEnd)
      return this.#readFailure(
        { ok: false, kind: 'past_end', end: itemEnd - itemStart, message: '' },
        question,
      );
    const read = await this.#options.output.read(
      { ...logPart, attempt, stream, offset: itemStart + offset, follow },
      sink,
    );
    if (!read.ok)
      return this.#readFailure({ ...read, end: Math.max(0, read.end - itemStart) }, question);
    const inItem = (inGroup: number): number => Math.min(inGroup, itemEnd) - itemStart;
    const ended = read.ended || read.next_offset >= itemEnd;
    return {
      kind: 'read',
      read: { from: inItem(read.from), next_offset: inItem(read.next_offset), ended },
    };
  }

  ranHere(job: JobId): boolean {
    return this.#options.executorJobs.records(job).length > 0;
  }

  #cancel(job: JobId): JobAnswer {
    const { originJobs: origin, executorJobs: executor } = this.#options;
    const [record] = this.#merged(origin.find(job), job);
    if (!this.#isVisible(job)) return this.#unknown(job);
    const records = record === undefined ? [] : [record];
    if (origin.cancel(job) || executor.cancel(job)) return recordsAnswer({ records, more: 0 });
    if (record === undefined) return this.#unknown(job);
    return errorAnswer('job_finished', `job ${job} ${endText(record)}; nothing was done`);
  }

  #readFailure(
    failure: Extract<ReadEnd, { ok: false }>,
    { job, attempt, stream, offset }: OutputRequest,
  ): JobAnswer {
    const what = stream === 'merged' ? 'the output' : stream;
    switch (failure.kind) {
      case 'past_end': {
        const size = `${what} of job ${job} has ${countOf(failure.end, 'byte')}`;
        const message = `offset ${offset} is past the end: ${size}; nothing was read`;
        return { kind: 'error', code: 'offset_out_of_range', message, log_bytes: failure.end };
      }
      case 'io':
        return errorAnswer(
          'io',
          `${what} of job ${job} can't be read at ${this.#options.name}: ${failure.message}`,
        );
      case 'unknown':
        return errorAnswer(
          'job_unknown',
          `${this.#options.name} keeps no output of job ${job}, attempt ${attempt}`,
        );
    }
  }

  #merged(asOrigin: readonly JobRecord[], prefix: string, sinceMs = 0): JobRecord[] {
    const { executorJobs, localSteering } = this.#options;
    const withStop = (one: JobRecord): JobRecord =>
      one.state === 'running' && localSteering.isStopped(one) ? { ...one, stopped: true } : one;
    const asExecutor = executorJobs.records(prefix, sinceMs).map(withStop);
    const onlyMesh = this.#options.only();
    const reported = [...asOrigin, ...asExecutor].filter(
      ({ mesh }) => onlyMesh === null || mesh === onlyMesh,
    );
    return mergeReported(reportedBy(this.#options.self(), reported)).map(({ record }) => record);
  }

  #isVisible(job: JobId): boolean {
    return (
      this.#options.only() === null ||
      this.#merged(this.#options.originJobs.find(job), job).length > 0
    );
  }

  #unknown(job: string): JobAnswer {
    return errorAnswer('job_unknown', `${this.#options.name} knows no job ${job}`);
  }
}

export const errorAnswer = (code: string, message: string): JobAnswer => ({
  kind: 'error',
  code,
  message,
});

function recordsAnswer(
  list: ReturnType<typeof listRecords>,
): Extract<JobAnswer, { kind: 'records' }> {
  const { records, more } = withinBytes(list.records);
  return { kind: 'records', records, more: more + list.more, dropped_ms: null };
}

export interface OutputRequest extends AttemptKey {
  readonly stream: LogStream;
  readonly offset: number;
  readonly until?: number | undefined;
  readonly follow: boolean;
}

const ioFailure = (message: string): ReadEnd => ({ ok: false, kind: 'io', end: 0, message });

export type LocalOutput = Pick<RunnerOutput, 'read'>;

export class RunnerOutput {
  readonly #runner: () => Promise<Runner | null>;

  /** @param runner gives null while a runner that has died is started again */
  constructor(runner: () => Promise<Runner | null>) {
    this.#runner = runner;
  }

  /**
   * Leaves `sink` open, and ends early if its reader leaves. The job does not wait for this reader.
   */
  async read(request: OutputRequest, sink: LogSink): Promise<ReadEnd> {
    const runner = await this.#runner();
    if (runner === null) return ioFailure('the runner is starting again');
    const { mux } = runner;
    const streamId = mux.nextId();
    const transfer = sink.switchTo(mux, streamId);
    return new Promise((resolve) => {
      const failIfCutOff = async (): Promise<void> => {
        const how = await transfer.done;
        if (how === 'gone') resolve(ioFailure('its reader is gone'));
        if (how === 'lost' && mux.isDead)
          resolve(ioFailure('the runner died while its log was read'));
      };
      void failIfCutOff();
      runner.read(
        { ...request, holds: false, stream_id: streamId, window_bytes: STREAM_WINDOW_BYTES },
        (end) => {
          // A refused read sends nothing, and may leave its stream open.
          if (!end.ok) transfer.stop();
          resolve(transfer.done.then(() => end));
        },
      );
    });
  }
}
