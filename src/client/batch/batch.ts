import { randomBytes } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { makeJobId } from '../../util/index.ts';
import { ranToEnd, type RunReport } from '../run-reports.ts';
import { Dispatch } from './dispatch.ts';
import { Durations } from './durations.ts';
import { haltReached, type Halt } from './halt.ts';
import { BatchJob, type BatchApi, type JobOutput, type JobSource } from './batch-job.ts';
import { estimates, WaitingItems } from './waiting-items.ts';
import type { StopSignal } from '../types.ts';

/**
 * How many items are read ahead of the next one to be printed. Each costs about a kilobyte of
 * memory.
 */
const WINDOW_MAX = 20_000;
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
  #unqueued: { readonly seq: number; readonly item: T }[] = [];
  #isEstimating = false;
  readonly #unprintedBySeq = new Map<number, BatchJob<T, O>>();
  readonly #running = new Set<BatchJob<T, O>>();
  readonly #chosenAsLongest = new Set<BatchJob<T, O>>();
  #readCount = 0;
  #hasReadAll = false;
  #started = 0;
  #nextToPrint = 1;
  #finished = 0;
  #failed = 0;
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
    const batch = makeJobId(Date.now(), randomBytes(16));
    this.#plan =
      plan.areAlone === true
        ? plan
        : { ...plan, specOf: (item) => ({ batch, ...plan.specOf(item) }) };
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

  /**
   * Starts no more jobs.
   * @param cancel whether to end the running jobs, too, or the signal to end them with
   */
  stop(cancel: boolean | StopSignal): void {
    this.#isStopped = true;
    this.#dispatch.stop();
    const signal = typeof cancel === 'string' ? cancel : 'SIGTERM';
    if (cancel !== false) for (const job of this.#running) job.cancel(signal);
    this.#wakeWaiting();
  }

  /**
   * Lets the running jobs go on in the background. The batch gets an unfinished result for each of
   * them.
   */
  detach(): void {
    for (const job of this.#running) job.detach();
  }

  get unstarted(): number {
    return this.#readCount - this.#started;
  }

  get progress(): Progress {
    const nowMs = performance.now();
    const elapsedMs = nowMs - this.#startMs;
    const running = [...this.#running].map(({ runningSinceMs, estimateMs }) => ({
      ranMs: nowMs - (runningSinceMs ?? nowMs),
      estimateMs,
    }));
    return {
      finished: this.#finished,
      failed: this.#failed,
      running: [...this.#running].filter(({ runningSinceMs }) => runningSinceMs !== null).length,
      arguments: this.#readCount,
      complete: this.#hasReadAll,
      elapsedMs,
      remainingMs: this.#durations.remainingMs({ ...this.#waiting.ahead, running }, elapsedMs),
    };
  }

  async #readItems(): Promise<void> {
    try {
      for await (const item of this.#plan.items) {
        this.#readCount += 1;
        this.#unqueued.push({ seq: this.#readCount, item });
        void this.#enqueue();
        while (!this.#isStopped && this.#readCount - this.#nextToPrint >= WINDOW_MAX)
          await this.#nextChange();
        if (this.#isStopped) break;
      }
    } catch (error) {
      this.#fail(error);
    }
    this.#hasReadAll = true;
    this.#wakeWaiting();
  }

  /**
   * Queues the newly read items, with estimated durations if the plan has `commandOf`, and starts
   * what may run.
   */
  async #enqueue(): Promise<void> {
    if (this.#isEstimating) return;
    this.#isEstimating = true;
    await nextTurn();
    while (this.#unqueued.length > 0) {
      const asked = this.#unqueued;
      this.#unqueued = [];
      const commands = asked.flatMap(({ item }) => this.#plan.commandOf?.(item) ?? []);
      const seconds = await estimates(this.#api, this.#plan.cwd, commands);
      for (const [at, one] of asked.entries())
        this.#waiting.add({ ...one, estimateS: seconds[at] ?? null });
      this.#startMore();
      this.#wakeWaiting();
    }
    this.#isEstimating = false;
  }

  #startMore(): void {
    const { width, isFull } = this.#plan;
    while (!this.#isStopped && (this.#running.size < width || this.#dispatch.wantsMore)) {
      const onlyNext = isFull?.() === true;
      if (onlyNext && this.#unprintedBySeq.has(this.#nextToPrint)) break;
      const inOrder = onlyNext || this.#chosenAsLongest.size >= width - 1;
      const waiting = inOrder ? this.#waiting.takeFirst() : this.#waiting.takeLongest();
      if (waiting === null) break;
      this.#started += 1;
      const job = new BatchJob(this.#api, this.#dispatch, this.#plan, waiting);
      this.#unprintedBySeq.set(waiting.seq, job);
      this.#running.add(job);
      if (!inOrder) this.#chosenAsLongest.add(job);
      void job.ended.then((run) => this.#onJobEnd(job, run));
    }
    this.#dispatch.flush();
  }

  #onJobEnd(job: BatchJob<T, O>, run: RunReport): void {
    this.#running.delete(job);
    this.#chosenAsLongest.delete(job);
    if (!(this.#isStopped && run.reason === 'cancelled')) {
      this.#finished += 1;
      if (run.success === false) this.#failed += 1;
    }
    if (ranToEnd(run)) this.#durations.add(run.duration_ms, job.estimateMs);
    try {
      this.#plan.onEnd?.(job, run);
    } catch (error) {
      this.#fail(error);
    }
    const { halt = null } = this.#plan;
    if (!this.#isStopped && halt !== null && haltReached(halt, this.#failed, this.#finished)) {
      const isOver = this.#hasReadAll && this.unstarted === 0 && this.#running.size === 0;
      if (!isOver) this.#plan.onHalt?.(this.#failed, this.#finished);
      this.stop(halt.when === 'now');
      for (const waiting of this.#running) if (!waiting.hasBegun) waiting.cancel();
    }
    // The daemon has gone for good, so no further job could run.
    if ((run.reason === 'lost' || run.reason === 'refused') && this.#api.closed) this.stop(false);
    this.#startMore();
    this.#wakeWaiting();
  }

  /** Makes `run` throw the first such error, after the running jobs have ended by themselves. */
  #fail(error: unknown): void {
    this.#fault ??= { error };
    this.stop(false);
  }

  async #printAll(): Promise<void> {
    for (;;) {
      const job = this.#unprintedBySeq.get(this.#nextToPrint);
      if (job !== undefined) {
        await this.#plan.print(job);
        this.#unprintedBySeq.delete(this.#nextToPrint);
      } else if (this.#nextToPrint > this.#readCount && (this.#hasReadAll || this.#isStopped)) {
        return;
      } else if (!this.#isStopped) {
        await this.#nextChange();
        continue;
      }
      this.#nextToPrint += 1;
      this.#startMore();
      this.#wakeWaiting();
    }
  }

  /**
   * Once no job waits for a slot, copies idempotent jobs that take far longer than expected to
   * other nodes.
   */
  #copyStragglers(): void {
    const running = [...this.#running];
    if (
      this.#isStopped ||
      !this.#hasReadAll ||
      this.unstarted > 0 ||
      running.some(({ isWaiting }) => isWaiting)
    )
      return;
    for (const job of running) {
      const dueMs = this.#durations.tailCopyAfterMs(job.estimateMs);
      if (dueMs !== null && performance.now() - (job.runningSinceMs ?? 0) > dueMs)
        void job.copyElsewhere();
    }
  }

  #nextChange(): Promise<void> {
    return new Promise((resolve) => this.#wakers.push(resolve));
  }

  #wakeWaiting(): void {
    for (const wake of this.#wakers.splice(0)) wake();
  }
}
