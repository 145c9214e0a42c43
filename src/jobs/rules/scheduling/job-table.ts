import { assert, type JobId, type NodeId } from '../../../util/index.ts';
import type { Reason } from '../../../protocol/jobs/jobs.ts';
import { JobQueue, type QueueEntry } from './job-queue.ts';
import {
  type AttemptPlace,
  type OriginJobState,
  PLAIN_TERMS,
  type Refusals,
  type Submission,
  type WatchedJob,
  type WhyHere,
} from './origin-job.ts';
import { meanThreadsOf } from './run-load.ts';

export interface OriginJob extends WhyHere {
  readonly submission: Submission;
  readonly sequence: number;
  readonly submittedAtMs: number;
  /** Equal for jobs that placement treats alike, so that one placement can serve all of them. */
  readonly signature: string;
  readonly state: OriginJobState;
  /**
   * Number of the attempt, from 1. Rises when an executor says that it did not start, and with each
   * re-run.
   */
  readonly attempt: number;
  /** Refusals that are final for this job, by node. */
  readonly refusals: Refusals;
  /**
   * By node, how often sending the job's files has failed. Too many failures count as a final
   * refusal.
   */
  readonly syncFailures: ReadonlyMap<NodeId, number>;
  /** Nodes where an attempt was lost. They are not asked while another node could take the job. */
  readonly avoided: readonly NodeId[];
  /**
   * A text for each attempt that was lost and followed by another. Their number counts against the
   * retries.
   */
  readonly reruns: readonly string[];
  /**
   * Where the last lost attempt ran, or null. If no node can take the job again, the job's outcome
   * is unknown.
   */
  readonly lostPlace: AttemptPlace | null;
  /**
   * Until this time the job waits even if no node can take it. Set after a restart, or a link lost
   * during a sync.
   */
  readonly patientUntilMs: number;
  /** Since when no node could take the job; null while a node can, or could after `undrain`. */
  readonly impossibleSinceMs: number | null;
  /** At some time, a node could have taken the job. */
  readonly wasPlaceable: boolean;
  /** The nodes that could take it at first. Absent before that, and for a job of an earlier daemon. */
  readonly firstCandidates?: readonly NodeId[];
  /** Set while the queued job waits for a node that is drained or away: says so to the user. */
  readonly awaitedText?: string | undefined;
  /**
   * When the job first had to wait for memory although a slot was free; null if it never had to.
   */
  readonly lowMemorySinceMs: number | null;
  readonly route: string;
}

export function withRefusal(job: OriginJob, node: NodeId, reasons: readonly Reason[]): OriginJob {
  if (job.refusals.has(node)) return job;
  return withSignature({ ...job, refusals: new Map(job.refusals).set(node, reasons) });
}

export function withAvoided(job: OriginJob, node: NodeId): OriginJob {
  return job.avoided.includes(node)
    ? job
    : withSignature({ ...job, avoided: [...job.avoided, node] });
}

export function withSignature(job: Omit<OriginJob, 'signature'>): OriginJob {
  const { submission, refusals, avoided } = job;
  // A nested job may share a lock for which others wait.
  const parent =
    submission.placement.locks === undefined ? null : (submission.terms?.parent ?? null);
  const signature = JSON.stringify([
    submission.placement,
    [...refusals.keys()].sort(),
    [...avoided].sort(),
    parent,
  ]);
  return { ...job, signature };
}

export function withoutMemoryNeed(job: OriginJob): OriginJob {
  const { submission } = job;
  const { memoryPeakBytes: _, ...placement } = submission.placement;
  return withSignature({ ...job, submission: { ...submission, placement } });
}

export const attemptOf = ({ submission: { job }, attempt }: OriginJob) => ({ job, attempt });

export const termsOf = (job: OriginJob) => job.submission.terms ?? PLAIN_TERMS;

/**
 * Whether a job waits for a node that restarts. Other jobs are refused at once, so that their
 * callers can decide.
 */
export const waitsForRestart = (job: OriginJob): boolean =>
  termsOf(job).isOfBatch === true || job.reruns.length > 0;

/**
 * The origin's unfinished jobs. Only `put` and `remove` change them, so queue, counts and deadlines
 * fit the states.
 */
export class JobTable {
  readonly #jobs = new Map<JobId, OriginJob>();
  readonly #queue = new JobQueue();
  /** The queue as users are told of it. A job stays in it while it asks a node again. */
  readonly #line = new JobQueue();
  readonly #nested = new Map<JobId, OriginJob>();
  /** Queued jobs that need no slot, in the order in which they were queued. */
  readonly #slotless = new Map<JobId, OriginJob>();
  readonly #locking = new Set<JobId>();
  /** By node, how many requests for a slot are unanswered. */
  readonly #reservations = new Map<NodeId, number>();
  readonly reservations: ReadonlyMap<NodeId, number> = this.#reservations;
  /** By node, how many threads the jobs that were sent there are expected to have. */
  readonly #threads = new Map<NodeId, number>();
  readonly threads: ReadonlyMap<NodeId, number> = this.#threads;
  readonly #deadlines = new Map<JobId, number>();

  get size(): number {
    return this.#jobs.size;
  }

  get queuedCount(): number {
    return this.#queue.size;
  }

  get lineLength(): number {
    return this.#line.size;
  }

  get lockingCount(): number {
    return this.#locking.size;
  }

  get(job: JobId): OriginJob | undefined {
    return this.#jobs.get(job);
  }

  put(job: OriginJob): void {
    const id = job.submission.job;
    const before = this.#jobs.get(id);
    const { state } = job;
    if (before?.state.kind === 'queued' && state.kind === 'reserving')
      this.#queue.take(queueEntryOf(before));
    else if (before?.state.kind === 'queued') this.#queue.remove(queueEntryOf(before));
    if (before !== undefined) this.#unindex(before);
    this.#updateLine(before, job);
    this.#jobs.set(id, job);
    if (state.kind === 'queued') {
      this.#queue.put(queueEntryOf(job));
      if (termsOf(job).parent !== null) this.#nested.set(id, job);
      if (job.submission.placement.slotless) this.#slotless.set(id, job);
      if (job.submission.placement.locks !== undefined) this.#locking.add(id);
    } else if (state.kind !== 'reserving') this.#queue.settled(id);
    if (state.kind === 'reserving') changeCount(this.#reservations, state.node, 1);
    this.#countThreads(state, 1);
    if ('deadlineMs' in state) this.#deadlines.set(id, state.deadlineMs);
  }

  remove(job: OriginJob): void {
    const stored = this.#jobs.get(job.submission.job);
    assert(stored !== undefined, 'a job ended twice');
    if (stored.state.kind === 'queued') this.#queue.remove(queueEntryOf(stored));
    this.#queue.settled(stored.submission.job);
    if (isInLine(stored)) this.#line.remove(queueEntryOf(stored));
    this.#line.settled(stored.submission.job);
    this.#unindex(stored);
    this.#jobs.delete(job.submission.job);
  }

  queued(nowMs: number, countMax: number): OriginJob[] {
    return this.#queue.inOrder(nowMs, countMax).flatMap(({ job }) => this.#jobs.get(job) ?? []);
  }

  inLine(nowMs: number, countMax: number): JobId[] {
    return this.#line.inOrder(nowMs, countMax).map(({ job }) => job);
  }

  nestedQueued(): OriginJob[] {
    return [...this.#nested.values()];
  }

  slotlessQueued(): OriginJob[] {
    return [...this.#slotless.values()];
  }

  inState(kind: OriginJobState['kind']): OriginJob[] {
    return [...this.#jobs.values()].filter(({ state }) => state.kind === kind);
  }

  /** The jobs that were sent to a node, or whose files are being sent there. */
  placed(): WatchedJob[] {
    return [...this.#jobs].flatMap(([job, { state }]) =>
      'place' in state ? [{ job, node: state.place.node, name: state.place.name }] : [],
    );
  }

  due(nowMs: number): OriginJob[] {
    return [...this.#deadlines]
      .filter(([, atMs]) => atMs <= nowMs)
      .flatMap(([id]) => this.#jobs.get(id) ?? []);
  }

  /** Infinity if no job has a deadline. */
  nextDeadlineMs(): number {
    return Math.min(...this.#deadlines.values());
  }

  at(node: NodeId): OriginJob[] {
    return [...this.#jobs.values()].filter(({ state }) => nodeOf(state) === node);
  }

  #updateLine(before: OriginJob | undefined, job: OriginJob): void {
    const wasInLine = before !== undefined && isInLine(before);
    if (isInLine(job) && !wasInLine) this.#line.put(queueEntryOf(job));
    if (!isInLine(job) && wasInLine) this.#line.take(queueEntryOf(job));
    if (job.state.kind !== 'reserving') this.#line.settled(job.submission.job);
  }

  #unindex({ state, submission }: OriginJob): void {
    if (state.kind === 'reserving') changeCount(this.#reservations, state.node, -1);
    this.#countThreads(state, -1);
    for (const index of [this.#nested, this.#slotless, this.#locking, this.#deadlines])
      index.delete(submission.job);
  }

  #countThreads(state: OriginJobState, sign: 1 | -1): void {
    if (!('place' in state) || state.place.load === undefined) return;
    const { node, load } = state.place;
    changeCount(this.#threads, node, sign * meanThreadsOf(load));
  }
}

function changeCount(counts: Map<NodeId, number>, node: NodeId, change: number): void {
  const count = (counts.get(node) ?? 0) + change;
  assert(count >= 0, 'more has ended on a node than has begun');
  if (count === 0) counts.delete(node);
  else counts.set(node, count);
}

/**
 * Whether the job counts as waiting. Waiting jobs ask full nodes again each second, which must not
 * change anybody's place. Nor must a new job that asks at once, since it will likely get its slot.
 */
export const isInLine = ({ state, submittedAtMs }: OriginJob): boolean =>
  state.kind === 'queued' || (state.kind === 'reserving' && state.askedAtMs > submittedAtMs);

function queueEntryOf(job: OriginJob): QueueEntry {
  const { priority, submitter } = termsOf(job);
  return {
    job: job.submission.job,
    sequence: job.sequence,
    priority,
    submitter,
    sinceMs: job.submittedAtMs,
  };
}

function nodeOf(state: OriginJobState): NodeId | null {
  if (state.kind === 'queued') return null;
  return state.kind === 'reserving' ? state.node : state.place.node;
}
