import { randomBytes } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { makeJobId } from '../../util/index.ts';
import { ranToEnd, type RunReport } from '../run-reports.ts';
import type { JobNews } from './batch-waits.ts';
import { Dispatch } from './dispatch.ts';
import { Durations } from './durations.ts';
import { haltReached, type Halt } from './halt.ts';
import { BatchJob, type BatchApi, type JobOutput, type JobSource } from './batch-job.ts';
import { estimates, type WaitingItem, WaitingItems } from './waiting-items.ts';
import type { StopSignal } from '../types.ts';

/**
 * How many items are read ahead of the next one to be printed. Each costs about a kilobyte of
 * memory.
 */
const WINDOW_MAX = 20_000;
/** How often held-back items and slow jobs are checked, since no event says when they are due. */
const CHECK_MS = 250;

export interface BatchPlan<T, O extends JobOutput> extends JobSource<T, O> {
  readonly items: AsyncIterable<T> | Iterable<T>;
  /**
   * The item's command as the job history records it. If given, earlier durations set the order and
   * the time left.
   */
  readonly commandOf?: ((item: T) => string) | undefined;
  /** How many jobs may be under way at once. */
  readonly width: number;
  /**
   * Gives the jobs no batch id, so each is treated like a job of `run`: a light command then needs
   * no slot.
   */
  readonly areAlone?: boolean;
  /**
   * Whether several short items may be sent as one job (a group). They can't be left in the
   * background then.
   */
  readonly groups?: boolean;
  readonly halt?: Halt | null;
  /** Called when `halt` is reached while jobs are still running or have not been started. */
  readonly onHalt?: (failed: number, finished: number) => void;
  /** Called for each job as it ends, in any order. If it throws, the batch ends. */
  readonly onEnd?: (job: BatchJob<T, O>, run: RunReport) => void;
  /**
   * Called for one job after the other in the order of the items. The job may still run: see
   * `BatchJob.ended`.
   */
  readonly print: (job: BatchJob<T, O>) => Promise<void>;
  /**
   * True while the buffer for unprinted output is full. Only the job that is printed next may start
   * then.
   */
  readonly isFull?: () => boolean;
}

/**
 * A batch's state for a progress bar. Jobs cancelled by stopping the batch count as neither
 * finished nor failed.
 */
export interface Progress {
  readonly finished: number;
  readonly failed: number;
  readonly running: number;
  /** Items read so far; `complete` says that no more will be read. */
  readonly arguments: number;
  readonly complete: boolean;
  readonly elapsedMs: number;
  readonly remainingMs: number | null;
}

/**
 * Runs a job for each item of `map` or `parallel_execute`. Items are read as they come. At most
 * `width` jobs run at once, and their results are printed in the order of the items. The longest
 * start first, but one of the `width` places is reserved for the earliest waiting item, so that
 * printing goes on however much later output is buffered.
 */
export class Batch<T, O extends JobOutput> {
  readonly #api: BatchApi;
  readonly #plan: BatchPlan<T, O>;
  readonly #dispatch: Dispatch;
  readonly #startMs = performance.now();
  readonly #waiting = new WaitingItems<T>();
  readonly #durations = new Durations();
  #awaitingEstimates: { readonly seq: number; readonly item: T }[] = [];
  #isEstimating = false;
  readonly #unprintedBySeq = new Map<number, BatchJob<T, O>>();
  readonly #running = new Set<BatchJob<T, O>>();
  readonly #chosenAsLongest = new Set<BatchJob<T, O>>();
  #readCount = 0;
  #hasReadAll = false;
  #startedCount = 0;
  #nextToPrint = 1;
  #finishedCount = 0;
  #failedCount = 0;
  #isStopped = false;
  #fault: { readonly error: unknown } | null = null;
  #wakers: (() => void)[] = [];

  constructor(api: BatchApi, plan: BatchPlan<T, O>) {
    this.#api = api;
    const { width, groups = false, halt = null } = plan;
    this.#dispatch = new Dispatch(api, {
      width,
      groups,
      halts: halt !== null,
      onCapacity: () => this.#startMore(),
    });

    const batchId = makeJobId(Date.now(), randomBytes(16));
    this.#plan =
      plan.areAlone === true
        ? plan
        : { ...plan, specOf: (item) => ({ batch: batchId, ...plan.specOf(item) }) };
  }

  /**
   * Resolves when every started job has ended and was printed.
   * @throws what the items, `onEnd` or `print` threw
   */
  async run(): Promise<void> {
    const timer = setInterval(() => {
      this.#dispatch.flush();
      this.#copyStragglers();
    }, CHECK_MS);
    void this.#readItems();
    try {
      await this.#printAll();
    } finally {
      clearInterval(timer);
    }
    if (this.#fault !== null) throw this.#fault.error;
  }

  /** Starts no more jobs, and ends the running ones with this signal. */
  stop(signal: StopSignal = 'SIGTERM'): void {
    this.#startNoMore();
    for (const job of this.#running) job.cancel(signal);
  }

  /**
   * Lets the running jobs go on in the background. The batch gets an unfinished result for each of
   * them.
   */
  detach(): void {
    for (const job of this.#running) job.detach();
  }

  get unstarted(): number {
    return this.#readCount - this.#startedCount;
  }

  get unfinished(): readonly JobNews[] {
    return [...this.#running].map(({ news }) => news);
  }

  get progress(): Progress {
    const nowMs = performance.now();
    const elapsedMs = nowMs - this.#startMs;
    const running = [...this.#running].map(({ runningSinceMs, estimateMs }) => ({
      ranMs: nowMs - (runningSinceMs ?? nowMs),
      estimateMs,
    }));
    return {
      finished: this.#finishedCount,
      failed: this.#failedCount,
      running: [...this.#running].filter(({ runningSinceMs }) => runningSinceMs !== null).length,
      arguments: this.#readCount,
      complete: this.#hasReadAll,
      elapsedMs,
      remainingMs: this.#durations.remainingMs({ ...this.#waiting.ahead, running }, elapsedMs),
    };
  }

  get #isFarAhead(): boolean {
    return this.#readCount - this.#nextToPrint >= WINDOW_MAX;
  }

  get #hasStartedAll(): boolean {
    return this.#hasReadAll && this.unstarted === 0;
  }

  async #readItems(): Promise<void> {
    try {
      for await (const item of this.#plan.items) {
        this.#readCount += 1;
        this.#awaitingEstimates.push({ seq: this.#readCount, item });
        void this.#enqueue();
        while (!this.#isStopped && this.#isFarAhead) await this.#nextChange();
        if (this.#isStopped) break;
      }
    } catch (error) {
      this.#fail(error);
    }
    this.#hasReadAll = true;
    this.#signalChange();
  }

  /**
   * Queues the newly read items, with estimated durations if the plan has `commandOf`, and starts
   * what may run.
   */
  async #enqueue(): Promise<void> {
    if (this.#isEstimating) return;
    this.#isEstimating = true;
    // Items that are there at once are all read first, so that the longest of them can start first.
    await nextTurn();

    while (this.#awaitingEstimates.length > 0) {
      const newItems = this.#awaitingEstimates;
      this.#awaitingEstimates = [];
      const commands = newItems.flatMap(({ item }) => this.#plan.commandOf?.(item) ?? []);
      const seconds = await estimates(this.#api, this.#plan.cwd, commands);
      for (const [at, one] of newItems.entries())
        this.#waiting.add({ ...one, estimateS: seconds[at] ?? null });

      this.#startMore();
      this.#signalChange();
    }
    this.#isEstimating = false;
  }

  #startMore(): void {
    const { width, isFull } = this.#plan;
    while (!this.#isStopped && (this.#running.size < width || this.#dispatch.wantsMore)) {
      const isBufferFull = isFull?.() === true;
      // With a full buffer, only the job that is printed next may start.
      if (isBufferFull && this.#unprintedBySeq.has(this.#nextToPrint)) break;

      const inOrder = isBufferFull || this.#chosenAsLongest.size >= width - 1;
      const waiting = inOrder ? this.#waiting.takeFirst() : this.#waiting.takeLongest();
      if (waiting === null) break;

      const job = this.#start(waiting);
      if (!inOrder) this.#chosenAsLongest.add(job);
    }
    this.#dispatch.flush();
  }

  #start(waiting: WaitingItem<T>): BatchJob<T, O> {
    this.#startedCount += 1;
    const job = new BatchJob(this.#api, this.#dispatch, this.#plan, waiting);
    this.#unprintedBySeq.set(waiting.seq, job);
    this.#running.add(job);
    void job.ended.then((run) => this.#onJobEnd(job, run));
    return job;
  }

  #onJobEnd(job: BatchJob<T, O>, run: RunReport): void {
    this.#recordEnd(job, run);
    try {
      this.#plan.onEnd?.(job, run);
    } catch (error) {
      this.#fail(error);
    }

    this.#haltIfReached();
    const isDaemonGone = (run.reason === 'lost' || run.reason === 'refused') && this.#api.closed;
    if (isDaemonGone) this.#startNoMore();

    this.#startMore();
    this.#signalChange();
  }

  #recordEnd(job: BatchJob<T, O>, run: RunReport): void {
    this.#running.delete(job);
    this.#chosenAsLongest.delete(job);
    if (ranToEnd(run)) this.#durations.add(run.duration_ms, job.estimateMs);

    const wasCancelledByStop = this.#isStopped && run.reason === 'cancelled';
    if (wasCancelledByStop) return;
    this.#finishedCount += 1;
    if (run.success === false) this.#failedCount += 1;
  }

  #haltIfReached(): void {
    const { halt = null } = this.#plan;
    if (this.#isStopped || halt === null) return;
    if (!haltReached(halt, this.#failedCount, this.#finishedCount)) return;

    const isOverAnyway = this.#hasStartedAll && this.#running.size === 0;
    if (!isOverAnyway) this.#plan.onHalt?.(this.#failedCount, this.#finishedCount);

    if (halt.when === 'now') this.stop();
    else this.#startNoMore();
    for (const job of this.#running) if (!job.hasBegun) job.cancel();
  }

  #startNoMore(): void {
    this.#isStopped = true;
    this.#dispatch.stop();
    this.#signalChange();
  }

  /** Makes `run` throw the first such error, after the running jobs have ended by themselves. */
  #fail(error: unknown): void {
    this.#fault ??= { error };
    this.#startNoMore();
  }

  async #printAll(): Promise<void> {
    while (!this.#hasPrintedAll) {
      const job = this.#unprintedBySeq.get(this.#nextToPrint);
      if (job === undefined && !this.#isStopped) {
        await this.#nextChange();
        continue;
      }

      // In a stopped batch, an item without a job will never get one, and is passed over.
      if (job !== undefined) await this.#plan.print(job);
      this.#unprintedBySeq.delete(this.#nextToPrint);
      this.#nextToPrint += 1;

      this.#startMore();
      this.#signalChange();
    }
  }

  get #hasPrintedAll(): boolean {
    return this.#nextToPrint > this.#readCount && (this.#hasReadAll || this.#isStopped);
  }

  /**
   * Once no job waits for a slot, copies idempotent jobs that take far longer than expected to
   * other nodes.
   */
  #copyStragglers(): void {
    if (this.#isStopped || !this.#hasStartedAll) return;
    const running = [...this.#running];
    if (running.some(({ isWaiting }) => isWaiting)) return;

    for (const job of running) {
      const copyAfterMs = this.#durations.tailCopyAfterMs(job.estimateMs);
      const ranMs = performance.now() - (job.runningSinceMs ?? 0);
      if (copyAfterMs !== null && ranMs > copyAfterMs) void job.copyElsewhere();
    }
  }

  #nextChange(): Promise<void> {
    return new Promise((resolve) => this.#wakers.push(resolve));
  }

  #signalChange(): void {
    for (const wake of this.#wakers.splice(0)) wake();
  }
}
