// Pipes an attempt's stdin, stdout and stderr between the runner and the origin. A `mux` carries many streams over one
// connection, and a receiver grants credit for the bytes that it will take. If the link is lost, the attempt is
// "parked": the runner keeps its output until the origin attaches again and says how much it has.
import { type AttemptKey, attemptKey, attemptName, type Logger } from '../../util/index.ts';
import type { ExecutorEffect } from '../rules/executor/executor-state.ts';
import type { RunHandlers, Runner, RunRequest } from '../../processes/index.ts';
import type { JobMessageOf, RunResult, JobMessage } from '../../protocol/jobs.ts';
import { joinStreams, STREAM_WINDOW_BYTES, type StreamMux } from '../../protocol/stream-mux.ts';

/** How long the last output of a cancelled attempt waits for its reader. The log keeps what is cut off. */
const CANCELLED_DRAIN_MS = 1000;

type OriginStreams = NonNullable<JobMessageOf<'job.start'>['streams']>;

export type ResolvedRun = Omit<RunRequest, 'stdin_stream' | 'stdout_stream' | 'stderr_stream' | 'window_bytes'>;

interface AttemptStreams {
  /** Disconnects the attempt from its origin. Unless it is durable, unread output waits for `attachAttempt`. */
  close(): void;
}

/**
 * Runs an attempt and joins its streams to the origin's, if that reads now. `onEnded` waits until the last output byte
 * was handed to the link, so `job.ended` never overtakes it. An origin that stops reading blocks only its own job's
 * slot.
 */
export function runAttempt(
  origin: StreamMux,
  runner: Runner,
  run: ResolvedRun,
  start: { readonly streams: OriginStreams | null; readonly window_bytes: number },
  handlers: RunHandlers,
): AttemptStreams {
  let result: RunResult | null = null;
  const settle = (): void => {
    if (pipes.outputsOpen > 0 || result === null) return;
    handlers.onEnded(result);
    result = null;
  };
  const pipes = new JoinedStreams(origin, runner, run, settle);
  const { streams, window_bytes: creditBytes } = start;
  const request: RunRequest = {
    ...run,
    stdout_stream: streams === null ? null : pipes.joinOutput(streams.stdout, creditBytes),
    stderr_stream: streams === null ? null : pipes.joinOutput(streams.stderr, creditBytes),
    stdin_stream: streams === null || streams.stdin === null ? null : pipes.joinStdin(streams.stdin),
    window_bytes: STREAM_WINDOW_BYTES,
  };
  runner.run(request, {
    ...handlers,
    onEnded: (ended) => {
      result = ended;
      settle();
      // A reader that was stopped by Ctrl-Z would keep `cancel` waiting.
      if (ended.outcome.kind === 'cancelled') setTimeout(() => pipes.close(), CANCELLED_DRAIN_MS).unref();
    },
  });
  return pipes;
}

/**
 * Joins an attempt to the streams of an origin that came back, at its offsets. Close earlier streams first.
 * @param holds whether the command waits for this reader
 * @param handlers `onStdin` tells how much stdin had arrived (null: it is closed); `onOutputsClosed` comes once, when
 *   both outputs were handed over to their end, or the link was lost again
 */
function attachAttempt(
  origin: StreamMux,
  runner: Runner,
  attach: JobMessageOf<'job.attach'>,
  streams: OriginStreams,
  holds: boolean,
  handlers: { readonly onStdin: (offset: number | null) => void; readonly onOutputsClosed: () => void },
): AttemptStreams {
  const key = attemptKey(attach);
  let reported = false;
  const pipes = new JoinedStreams(origin, runner, key, () => {
    if (reported || pipes.outputsOpen > 0) return;
    reported = true;
    handlers.onOutputsClosed();
  });
  const how = { ...key, holds, follow: true, window_bytes: STREAM_WINDOW_BYTES } as const;
  // Both are open before either is read: the first may end at once.
  const stdout = pipes.joinOutput(streams.stdout, attach.window_bytes);
  const stderr = pipes.joinOutput(streams.stderr, attach.window_bytes);
  const read = (stream: 'stdout' | 'stderr', offset: number, streamId: number): void =>
    runner.read({ ...how, stream, offset, stream_id: streamId }, (end) => {
      if (!end.ok) pipes.giveUp(streamId);
    });
  read('stdout', attach.stdout_offset, stdout);
  read('stderr', attach.stderr_offset, stderr);
  if (streams.stdin !== null) {
    const stdin = pipes.joinStdin(streams.stdin);
    runner.resumeStdin(key, stdin, (from) => {
      if (from === null) pipes.giveUp(stdin);
      handlers.onStdin(from);
    });
  }
  return pipes;
}

interface StreamPair {
  readonly abort: () => void;
  readonly runnerStream: number;
  readonly isOutput: boolean;
}

/** The streams of one attempt between its runner and its origin. */
class JoinedStreams implements AttemptStreams {
  outputsOpen = 0;
  readonly #origin: StreamMux;
  readonly #runner: Runner;
  readonly #name: AttemptKey;
  readonly #open = new Set<StreamPair>();
  readonly #onOutputClosed: () => void;

  constructor(origin: StreamMux, runner: Runner, name: AttemptKey, onOutputClosed: () => void) {
    this.#origin = origin;
    this.#runner = runner;
    this.#name = attemptKey(name);
    this.#onOutputClosed = onOutputClosed;
  }

  /** @returns the id of the runner's stream */
  joinOutput(originStream: number, creditBytes: number): number {
    const id = this.#runner.mux.nextId();
    this.outputsOpen += 1;
    this.#join(
      true,
      { mux: this.#runner.mux, id, grantedBytes: STREAM_WINDOW_BYTES },
      { mux: this.#origin, id: originStream, creditBytes },
    );
    return id;
  }

  joinStdin(originStream: number): number {
    const id = this.#runner.mux.nextId();
    const { incoming } = this.#join(
      false,
      { mux: this.#origin, id: originStream, grantedBytes: 0 },
      { mux: this.#runner.mux, id, creditBytes: 0 },
    );
    incoming.grant(STREAM_WINDOW_BYTES);
    return id;
  }

  giveUp(runnerStream: number): void {
    for (const pair of this.#open) if (pair.runnerStream === runnerStream) this.#abort(pair);
  }

  close(): void {
    if (this.#open.size === 0) return;
    this.#runner.park(this.#name);
    for (const pair of this.#open) this.#abort(pair);
  }

  /** Connects a stream of the runner with one of the origin. If the link is lost, the runner keeps the output. */
  #join(
    isOutput: boolean,
    from: Parameters<typeof joinStreams>[0],
    to: Parameters<typeof joinStreams>[1],
  ): ReturnType<typeof joinStreams> {
    let closed = false;
    const pair: StreamPair = {
      isOutput,
      runnerStream: isOutput ? from.id : to.id,
      abort: () => {
        ends.incoming.abort();
        ends.outgoing.abort();
      },
    };
    const ends = joinStreams(
      from,
      to,
      () => {
        closed = true;
        this.#closed(pair);
      },
      // A lost link does not mean that the reader or writer at its other end has gone.
      () => {
        if (this.#origin.isDead) this.#runner.park(this.#name);
      },
    );
    if (!closed) this.#open.add(pair);
    return ends;
  }

  #abort(pair: StreamPair): void {
    pair.abort();
    this.#closed(pair);
  }

  #closed(pair: StreamPair): void {
    this.#open.delete(pair);
    if (!pair.isOutput) return;
    this.outputsOpen -= 1;
    this.#onOutputClosed();
  }
}

export function streamsAreFree(mux: StreamMux, streams: OriginStreams): boolean {
  const ids = [streams.stdout, streams.stderr, ...(streams.stdin === null ? [] : [streams.stdin])];
  return mux.canOpen(ids);
}

/** Carries a job's messages and streams to its other node: over their link or, if both are this node, in memory. */
export interface JobLink {
  readonly mux: StreamMux;
  /** Absent on the link of a node to itself. */
  readonly protocol?: number;
  /** False if nothing was sent, because the link is gone or too slow. */
  send(message: JobMessage): boolean;
}

interface Joined {
  readonly link: JobLink;
  streams: AttemptStreams | null;
  /** True while earlier output is being sent again. `ended` is sent after it. */
  isDraining: boolean;
  ended: JobMessage | null;
}

type Attach = Extract<ExecutorEffect, { kind: 'attach' }>;

/** Connects the stdin and output of each attempt on this node with its origin, over one link at a time. */
export class ExecutorStreams {
  readonly #log: Logger;
  readonly #joined = new Map<string, Joined>();

  constructor(log: Logger) {
    this.#log = log;
  }

  /** Runs an attempt. `onEnded` waits until its origin has been handed all of the output, or their link is gone. */
  run(
    link: JobLink,
    runner: Runner,
    request: ResolvedRun,
    start: JobMessageOf<'job.start'>,
    handlers: RunHandlers,
  ): void {
    const joined: Joined = { link, streams: null, isDraining: false, ended: null };
    this.#joined.set(attemptName(request), joined);
    joined.streams = runAttempt(link.mux, runner, request, start, handlers);
  }

  /** Joins an attempt to its origin's new link. `onReady` comes once. @returns false if the streams can't be opened */
  attach(effect: Attach, link: JobLink, runner: Runner | null, onReady: (stdinOffset: number) => void): boolean {
    const { attach, isRunning, isDurable } = effect;
    const { streams } = attach;
    this.close(attach);
    if (streams === null) {
      onReady(0);
      return true;
    }
    if (!streamsAreFree(link.mux, streams)) return false;
    if (runner === null) {
      refuseStreams(link.mux, streams);
      onReady(0);
      return true;
    }
    const joined: Joined = { link, streams: null, isDraining: true, ended: null };
    this.#joined.set(attemptName(attach), joined);
    joined.streams = attachAttempt(link.mux, runner, attach, streams, isRunning && !isDurable, {
      onStdin: (offset) => onReady(offset ?? 0),
      onOutputsClosed: () => this.#earlierOutputSent(joined),
    });
    if (streams.stdin === null) onReady(0);
    return true;
  }

  /** Disconnects an attempt from its origin. Unread output stays in the log. */
  close(key: AttemptKey): void {
    const joined = this.#joined.get(attemptName(key));
    this.#joined.delete(attemptName(key));
    joined?.streams?.close();
  }

  /** Sends `job.ended` after the last output that is on its way over the same link; not at all if that link is gone. */
  sendEnded(link: JobLink | null, message: JobMessageOf<'job.ended'>): void {
    const joined = this.#joined.get(attemptName(message));
    if (joined?.isDraining === true) {
      joined.ended = message;
      return;
    }
    this.#joined.delete(attemptName(message));
    if (joined?.link.mux.isDead === true) return;
    const sent = link?.send(message) ?? false;
    if (!sent) this.#log.debug('not told: no link', { job: message.job });
  }

  /** Forgets the streams of lost links, so that their attempts can be joined to other links. */
  sweep(): void {
    for (const [name, { link }] of this.#joined) if (link.mux.isDead) this.#joined.delete(name);
  }

  #earlierOutputSent(joined: Joined): void {
    joined.isDraining = false;
    if (joined.ended === null || joined.link.mux.isDead) return;
    joined.link.send(joined.ended);
    joined.ended = null;
  }
}

/** Ends the origin's streams at once, since the runner's log can't be read now. */
function refuseStreams(mux: StreamMux, streams: OriginStreams): void {
  for (const id of [streams.stdout, streams.stderr]) mux.openOutgoing(id, 0, {}).abort();
  const ignore = (): void => undefined;
  if (streams.stdin !== null)
    mux.openIncoming(streams.stdin, 0, { onData: ignore, onEnd: ignore, onAbort: ignore }).abort();
}
