import type { Readable } from 'node:stream';
import { messageOf, MS_PER_SECOND } from '../../util/index.ts';
import type { ApiClient } from '../api-client.ts';
import { ranToEnd, refusalReport, type RunReport } from '../run-reports.ts';
import type { JobSpec, StopSignal } from '../types.ts';
import type { JobIo, SessionEvent, StateEvent } from '../job-session.ts';
import type { JobNews } from './batch-waits.ts';
import type { Dispatch, ItemHandle } from './dispatch.ts';
import type { WaitingItem } from './waiting-items.ts';

export type BatchApi = Pick<ApiClient, 'submit' | 'call' | 'closed'>;

export interface JobOutput extends Omit<JobIo, 'stdin'> {
  /** Called when the other copy of the job has won, so that this output is not wanted. */
  readonly discard?: () => void;
}

export interface JobSource<T, O extends JobOutput> {
  /** Makes the job of an item when it is started. Throws a MeshError if the item is invalid. */
  readonly specOf: (item: T) => JobSpec;
  /** Called for each execution of a job. */
  readonly outputOf: (item: T) => O;
  /** Makes the stdin of each execution whose spec has `stdin`. */
  readonly newInput?: (() => Readable) | undefined;
  /** For items that are bound to a node: what the job's events call that node. */
  readonly nodeNameOf?: (item: T) => string;
  /**
   * The jobs' working directory. It is used to look up earlier durations, and in reports of refused
   * jobs.
   */
  readonly cwd: string;
}

/** What the daemon has told of one execution. */
interface Whereabouts {
  job: string | null;
  node: string | null;
  /** performance.now() when the command began to run; null while it waits for a slot. */
  runningSinceMs: number | null;
  /**
   * Whether the command has started. Unlike `runningSinceMs`, this stays set while its changes are
   * synced back. It is cleared when the execution is queued or prepared anew.
   */
  hasBegun: boolean;
  /** The last event that was no notice. */
  event: StateEvent | null;
}

/** One execution of a job: the first one, or a second copy. */
interface Copy<O> {
  readonly output: O;
  readonly handle: ItemHandle;
  readonly whereabouts: Whereabouts;
}

/**
 * One started job of a batch. A slow, idempotent job may get a second copy elsewhere; the first to
 * end wins.
 */
export class BatchJob<T, O extends JobOutput> {
  readonly item: T;
  readonly estimateMs: number | null;
  readonly startedMs = performance.now();
  /** Resolves with the end of the job, after all of its output was taken. Never rejects. */
  readonly ended: Promise<RunReport>;
  output: O;
  readonly #api: BatchApi;
  readonly #dispatch: Dispatch;
  readonly #source: JobSource<T, O>;
  readonly #copies: Copy<O>[] = [];
  readonly #notices: string[] = [];
  #spec: JobSpec | null = null;
  /**
   * Whether a second copy may be started. It becomes `asked` only once, and `no` when the job is
   * cancelled or has a result.
   */
  #secondCopy: 'no' | 'allowed' | 'asked' = 'no';
  readonly #end = Promise.withResolvers<RunReport>();

  constructor(
    api: BatchApi,
    dispatch: Dispatch,
    source: JobSource<T, O>,
    { item, estimateS }: WaitingItem<T>,
  ) {
    this.#api = api;
    this.#dispatch = dispatch;
    this.#source = source;
    this.item = item;
    this.estimateMs = estimateS === null ? null : estimateS * MS_PER_SECOND;
    this.ended = this.#end.promise;
    this.output = source.outputOf(item);

    try {
      const spec = source.specOf(item);
      this.#spec = spec;
      if (spec.idempotent && spec.target.kind === 'any') this.#secondCopy = 'allowed';
      this.#submit(spec, this.output);
    } catch (error) {
      this.#end.resolve(refusalReport(error, source.cwd));
    }
  }

  get runningSinceMs(): number | null {
    return this.#copies[0]?.whereabouts.runningSinceMs ?? null;
  }

  get hasBegun(): boolean {
    return this.#copies.some(({ whereabouts }) => whereabouts.hasBegun);
  }

  get news(): JobNews {
    return { event: this.#copies[0]?.whereabouts.event ?? null, hasBegun: this.hasBegun };
  }

  get isWaiting(): boolean {
    return this.#copies.some(({ whereabouts }) => whereabouts.runningSinceMs === null);
  }

  cancel(signal: StopSignal = 'SIGTERM'): void {
    this.#secondCopy = 'no';
    for (const { handle } of this.#copies) handle.cancel(signal);
  }

  /** Lets the command go on in the background; `ended` then resolves with an unfinished job. */
  detach(): void {
    for (const { handle } of this.#copies) {
      handle.detach().catch((error: unknown) => {
        // The batch then waits for the command. If the daemon is lost, the job's result says so,
        // too.
        this.#notices.push(`it could not be left in the background: ${messageOf(error)}`);
      });
    }
  }

  /**
   * Keeps one execution, by default the first, and cancels the other.
   * @returns the cancelled one, if there was one
   */
  keepOneCopy(kept = this.#copies[0]): Copy<O> | null {
    this.#secondCopy = 'no';
    const other = this.#copies.find((one) => one !== kept);
    if (kept === undefined || other === undefined) return null;

    this.#copies.splice(this.#copies.indexOf(other), 1);
    this.output = kept.output;
    other.handle.cancel();
    other.output.discard?.();
    return other;
  }

  /** Starts a second execution on another node, once and only if the job allows it. */
  async copyElsewhere(): Promise<void> {
    const job = this.#copies[0]?.whereabouts.job ?? null;
    if (this.#secondCopy !== 'allowed' || this.#spec === null || job === null) return;
    this.#secondCopy = 'asked';

    try {
      const { executed_on_id: node } = await this.#api.call('job', { job });
      if (node === null || this.#secondCopy !== 'asked') return;
      const elsewhere = { ...this.#spec, avoid: [...this.#spec.avoid, node] };
      this.#submit(elsewhere, this.#source.outputOf(this.item));
    } catch {
      // A second execution is only meant to save time, so its failure does not matter.
      this.#secondCopy = 'no';
    }
  }

  #submit(spec: JobSpec, output: O): void {
    const whereabouts: Whereabouts = {
      job: null,
      node: null,
      runningSinceMs: null,
      hasBegun: false,
      event: null,
    };
    const io: JobIo = {
      stdin: this.#source.newInput?.() ?? null,
      onStdout: output.onStdout,
      onStderr: output.onStderr,
      onEvent: (fromDaemon) => {
        const event = this.#withNodeName(fromDaemon);
        output.onEvent?.(event);
        this.#noteEvent(whereabouts, event);
      },
    };

    const handle = this.#dispatch.submit(spec, io, this.estimateMs);
    const copy = { output, handle, whereabouts };
    this.#copies.push(copy);
    void handle.result.then((run) => this.#onCopyEnded(copy, run));
  }

  #withNodeName(event: SessionEvent): SessionEvent {
    const node = this.#source.nodeNameOf?.(this.item);
    if (node === undefined || event.kind !== 'state' || event.node === null) return event;
    return { ...event, node };
  }

  #noteEvent(whereabouts: Whereabouts, event: SessionEvent): void {
    if (event.kind === 'accepted') {
      whereabouts.job = event.job;
      return;
    }

    if (event.notice === undefined) whereabouts.event = event;

    // Files travel both before and after the command, so `syncing` does not tell whether it began.
    if (event.state !== 'syncing') whereabouts.hasBegun = event.state === 'running';

    if (event.state === 'running') {
      whereabouts.node = event.node ?? whereabouts.node;
      whereabouts.runningSinceMs ??= performance.now();
    } else {
      whereabouts.runningSinceMs = null;
    }
  }

  /**
   * The first execution whose command ends gives the result. If one could not run, the other one
   * goes on alone.
   */
  #onCopyEnded(copy: Copy<O>, run: RunReport): void {
    if (!this.#copies.includes(copy)) return;

    const other = this.#copies.find((one) => one !== copy);
    if (other !== undefined && !ranToEnd(run)) return void this.keepOneCopy(other);

    const slower = this.keepOneCopy(copy);
    if (slower !== null) {
      const where = slower.whereabouts.node ?? 'another node';
      this.#notices.push(`it ran on ${where} as well, whose copy was ended: this one was faster`);
    }
    this.#end.resolve({ ...run, notices: [...run.notices, ...this.#notices] });
  }
}
