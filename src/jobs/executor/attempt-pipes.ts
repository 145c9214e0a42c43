// Pipes one attempt's stdin, stdout and stderr between the runner and one link to the origin. A pipe
// is a pair of streams, one to each of them.
import type { RunHandlers, Runner, RunRequest } from '../../processes/index.ts';
import type { JobMessageOf, RunResult } from '../../protocol/jobs/jobs.ts';
import {
  type IncomingStream,
  type JoinSink,
  type JoinSource,
  joinStreams,
  STREAM_WINDOW_BYTES,
  type StreamMux,
} from '../../protocol/streams/stream-mux.ts';
import { attemptKey, type AttemptKey } from '../../util/index.ts';

/**
 * How long the last output of a cancelled attempt waits for its reader. The log keeps what is cut
 * off.
 */
const CANCELLED_DRAIN_MS = 1000;
export const STREAMS_IN_USE = 'the streams of the request are in use or too many';

export type OriginStreams = NonNullable<JobMessageOf<'job.start'>['streams']>;

type RunnerStreams = Pick<RunRequest, 'stdin_stream' | 'stdout_stream' | 'stderr_stream'>;
const NO_STREAMS: RunnerStreams = { stdout_stream: null, stderr_stream: null, stdin_stream: null };

/** A request to the runner that still lacks its streams. */
export type ResolvedRun = Omit<RunRequest, keyof RunnerStreams | 'window_bytes'>;

/**
 * Runs an attempt and pipes its streams to the origin, if the origin reads them now. `onEnded`
 * waits until the last output byte was handed to the link, so `job.ended` never overtakes the
 * output. An origin that stops reading blocks only its own job's slot.
 */
export function runAttempt(
  origin: StreamMux,
  runner: Runner,
  run: ResolvedRun,
  start: { readonly streams: OriginStreams | null; readonly window_bytes: number },
  handlers: RunHandlers,
): AttemptPipes {
  let unreportedEnd: RunResult | null = null;
  const reportEndAfterOutput = (): void => {
    if (pipes.hasOpenOutput || unreportedEnd === null) return;
    handlers.onEnded(unreportedEnd);
    unreportedEnd = null;
  };
  const onEnded = (result: RunResult): void => {
    unreportedEnd = result;
    reportEndAfterOutput();
    // A reader that was stopped by Ctrl-Z would keep `cancel` waiting.
    if (result.outcome.kind === 'cancelled')
      setTimeout(() => pipes.close(), CANCELLED_DRAIN_MS).unref();
  };

  const pipes = new AttemptPipes(origin, runner, run, reportEndAfterOutput);
  const streams =
    start.streams === null ? NO_STREAMS : openAll(pipes, start.streams, start.window_bytes);
  runner.run({ ...run, ...streams, window_bytes: STREAM_WINDOW_BYTES }, { ...handlers, onEnded });
  return pipes;
}

function openAll(pipes: AttemptPipes, streams: OriginStreams, creditBytes: number): RunnerStreams {
  return {
    stdout_stream: pipes.openOutput(streams.stdout, creditBytes),
    stderr_stream: pipes.openOutput(streams.stderr, creditBytes),
    stdin_stream: streams.stdin === null ? null : pipes.openStdin(streams.stdin),
  };
}

export class AttemptPipes {
  readonly #origin: StreamMux;
  readonly #runner: Runner;
  readonly #attempt: AttemptKey;
  readonly #onOutputSent: () => void;
  readonly #aborts = new Map<number, () => void>();
  #openOutputCount = 0;

  /** @param onOutputSent called when the last open pipe of output closes */
  constructor(origin: StreamMux, runner: Runner, attempt: AttemptKey, onOutputSent: () => void) {
    this.#origin = origin;
    this.#runner = runner;
    this.#attempt = attemptKey(attempt);
    this.#onOutputSent = onOutputSent;
  }

  get hasOpenOutput(): boolean {
    return this.#openOutputCount > 0;
  }

  /** @returns the id of the runner's stream */
  openOutput(originStream: number, creditBytes: number): number {
    const runnerStream = this.#runner.mux.nextId();
    const from = { mux: this.#runner.mux, id: runnerStream, grantedBytes: STREAM_WINDOW_BYTES };
    const to = { mux: this.#origin, id: originStream, creditBytes };

    this.#openOutputCount += 1;
    this.#open(runnerStream, from, to, () => this.#onOutputClosed());
    return runnerStream;
  }

  /** @returns the id of the runner's stream */
  openStdin(originStream: number): number {
    const runnerStream = this.#runner.mux.nextId();
    const from = { mux: this.#origin, id: originStream, grantedBytes: 0 };
    const to = { mux: this.#runner.mux, id: runnerStream, creditBytes: 0 };

    this.#open(runnerStream, from, to).grant(STREAM_WINDOW_BYTES);
    return runnerStream;
  }

  abort(runnerStream: number): void {
    this.#aborts.get(runnerStream)?.();
  }

  /**
   * Disconnects the attempt from its origin. A foreground job's unread output waits until the
   * origin is back.
   */
  close(): void {
    if (this.#aborts.size === 0) return;
    this.#runner.park(this.#attempt);
    for (const abort of this.#aborts.values()) abort();
  }

  #open(
    runnerStream: number,
    from: JoinSource,
    to: JoinSink,
    onClosed?: () => void,
  ): IncomingStream {
    const closed = (): void => {
      this.#aborts.delete(runnerStream);
      onClosed?.();
    };

    // The abort function is noted first: on a dead link, `joinStreams` calls `closed` before it
    // returns.
    this.#aborts.set(runnerStream, () => {
      incoming.abort();
      outgoing.abort();
      closed();
    });
    const { incoming, outgoing } = joinStreams(from, to, closed, () => this.#parkIfLinkIsLost());
    return incoming;
  }

  /**
   * A lost link must not close the command's stdin and output, so the runner keeps them for the
   * origin's return.
   */
  #parkIfLinkIsLost(): void {
    if (this.#origin.isDead) this.#runner.park(this.#attempt);
  }

  #onOutputClosed(): void {
    this.#openOutputCount -= 1;
    if (this.#openOutputCount === 0) this.#onOutputSent();
  }
}

export function streamsAreFree(mux: StreamMux, { stdout, stderr, stdin }: OriginStreams): boolean {
  return mux.canOpen(stdin === null ? [stdout, stderr] : [stdout, stderr, stdin]);
}

/** Ends the origin's streams at once, without any pipe. */
export function refuseStreams(mux: StreamMux, { stdout, stderr, stdin }: OriginStreams): void {
  for (const id of [stdout, stderr]) mux.openOutgoing(id, 0, {}).abort();
  if (stdin === null) return;

  const ignore = (): void => undefined;
  mux.openIncoming(stdin, 0, { onData: ignore, onEnd: ignore, onAbort: ignore }).abort();
}
