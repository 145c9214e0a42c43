import type { AttemptKey, JobId } from '../util/index.ts';
import type { ItemEnd, RunResult, StopSignal } from '../protocol/jobs.ts';
import type { TerminalSize } from '../protocol/job-spec.ts';
import type { ReadEnd, RunnerRead, RunnerRun } from '../protocol/runner.ts';
import type { Steered, Steering } from '../protocol/steering.ts';
import type { StreamMux } from '../protocol/stream-mux.ts';

/** An attempt to run. The runner's client adds the settings that are the same for all. */
export type RunRequest = Omit<RunnerRun, 't' | 'log_bytes_max' | 'contain'> & Partial<Pick<RunnerRun, 'log_bytes_max'>>;

export interface RunHandlers {
  /** Called once the process exists; before that with null, if the search for its program hangs. */
  readonly onStarted: (pid: number | null) => void;
  /** Called again and again while the last item of a group goes on, with the items before it and its pid. */
  readonly onLastRuns?: (ended: readonly ItemEnd[], pid?: number) => void;
  /** Called exactly once, when the process tree is gone and all output is in the log. */
  readonly onEnded: (result: RunResult) => void;
}

export type HeldAttempt = AttemptKey &
  (
    | { readonly kind: 'running'; readonly durable: boolean; readonly stdinBytes: number }
    | { readonly kind: 'ended'; readonly result: RunResult }
  );

/** `older`: the runner is of a release that can't steer. */
export type SteerEnd = Steered | 'ended' | 'older';

export type ReadRequest = Omit<RunnerRead, 't'>;

/** The daemon's interface to the runner: the separate process that owns commands and logs, and outlives the daemon. */
export interface Runner {
  /** Identifies this runner process. A later runner knows nothing of its attempts. */
  readonly instance: string;
  /** When its last message came, on the clock of performance.now(). */
  readonly heardAtMs: number;
  /** Attempts of earlier daemons. Pass each to `adopt` or `cancel`. */
  readonly kept: readonly HeldAttempt[];
  /** The daemon's end of all streams that requests name. Stream ids come from its `nextId`. */
  readonly mux: StreamMux;
  /** Starts an attempt. Its streams are open on `mux`: outputs with `window_bytes` granted, stdin with none. */
  run(request: RunRequest, handlers: RunHandlers): void;
  /** Takes over a kept attempt. `onEnded` is called at once if it has ended. */
  adopt(name: AttemptKey, handlers: RunHandlers): void;
  /** Ends the process tree: SIGTERM, after 5 s SIGKILL. Unknown attempts are ignored. */
  cancel(job: JobId, attempt: number, signal?: StopSignal): void;
  /** `onEnd` is called once, after the last byte. A read that `holds` silently replaces the previous such read. */
  read(request: ReadRequest, onEnd: (end: ReadEnd) => void): void;
  /** Makes the attempt durable. From now on it waits for no reader. */
  detach(name: AttemptKey): void;
  /**
   * Call this when the link to the reader is lost, before its streams are aborted. The command does not notice: stdin
   * stays open, and output is kept for the next `read`, with the last 2 × STREAM_CREDIT_BYTES_MAX bytes sent.
   */
  park(name: AttemptKey): void;
  /**
   * Continues stdin on another stream, open on `mux` without credit. `onOffset` gets, once, the number of bytes that
   * had arrived, from which the sender goes on; null if stdin is closed, or the attempt has ended or is unknown.
   */
  resumeStdin(name: AttemptKey, streamId: number, onOffset: (bytes: number | null) => void): void;
  resize(name: AttemptKey, size: TerminalSize): void;
  /** Does what `attach` or Ctrl-Z ask for. Never rejects. */
  steer(name: AttemptKey, steering: Steering): Promise<SteerEnd>;
  /** The result is on the daemon's disk, so the runner need not repeat it. */
  acknowledge(name: AttemptKey): void;
  /** Removes the output of an ended attempt, and forgets its result. */
  drop(name: AttemptKey): void;
}
