// Pipes an attempt's stdin, stdout and stderr between the runner and the origin. If the link is
// lost, the runner keeps the output until the origin attaches again and says how much it has.
import { attemptKey, type AttemptKey, attemptName, type NodeId } from '../../util/index.ts';
import type { ExecutorEffect, ExecutorInput } from '../rules/executor/executor-state.ts';
import type { RunHandlers, Runner, RunRequest } from '../../processes/index.ts';
import type { JobMessageOf, RunResult, JobMessage } from '../../protocol/jobs.ts';
import {
  type IncomingStream,
  type JoinSink,
  type JoinSource,
  type StreamMux,
  joinStreams,
  STREAM_WINDOW_BYTES,
} from '../../protocol/stream-mux.ts';
import { AuditedRefusals, type ThisNode } from '../../mesh/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';

/**
 * How long the last output of a cancelled attempt waits for its reader. The log keeps what is cut
 * off.
 */
const CANCELLED_DRAIN_MS = 1000;
/**
 * While the runner restarts, `job.attach` is retried at this interval. After the last try it gets
 * no output.
 */
const RUNNER_WAIT_MS = 250;
const RUNNER_WAITS_MAX = 40;
export const STREAMS_IN_USE = 'the streams of the request are in use or too many';

type Start = JobMessageOf<'job.start'>;
type OriginStreams = NonNullable<Start['streams']>;

export type ResolvedRun = Omit<
  RunRequest,
  'stdin_stream' | 'stdout_stream' | 'stderr_stream' | 'window_bytes'
>;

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
): JoinedStreams {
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
    stdin_stream:
      streams === null || streams.stdin === null ? null : pipes.joinStdin(streams.stdin),
    window_bytes: STREAM_WINDOW_BYTES,
  };
  runner.run(request, {
    ...handlers,
    onEnded: (ended) => {
      result = ended;
      settle();
      // A reader that was stopped by Ctrl-Z would keep `cancel` waiting.
      if (ended.outcome.kind === 'cancelled')
        setTimeout(() => pipes.close(), CANCELLED_DRAIN_MS).unref();
    },
  });
  return pipes;
}

class JoinedStreams {
  outputsOpen = 0;
  readonly #origin: StreamMux;
  readonly #runner: Runner;
  readonly #name: AttemptKey;
  /**
   * For each open pair of streams, the function that aborts it, by the id of the runner's stream.
   */
  readonly #open = new Map<number, () => void>();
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
    const from = { mux: this.#runner.mux, id, grantedBytes: STREAM_WINDOW_BYTES };
    this.#join(id, from, { mux: this.#origin, id: originStream, creditBytes }, () => {
      this.outputsOpen -= 1;
      this.#onOutputClosed();
    });
    return id;
  }

  joinStdin(originStream: number): number {
    const id = this.#runner.mux.nextId();
    const from = { mux: this.#origin, id: originStream, grantedBytes: 0 };
    this.#join(id, from, { mux: this.#runner.mux, id, creditBytes: 0 }).grant(STREAM_WINDOW_BYTES);
    return id;
  }

  giveUp(runnerStream: number): void {
    this.#open.get(runnerStream)?.();
  }

  /**
   * Disconnects the attempt from its origin. A foreground job's unread output waits until the
   * origin is back.
   */
  close(): void {
    if (this.#open.size === 0) return;
    this.#runner.park(this.#name);
    for (const abort of this.#open.values()) abort();
  }

  /**
   * Connects a stream of the runner with one of the origin. If the link is lost, the runner keeps
   * the output.
   */
  #join(
    runnerStream: number,
    from: JoinSource,
    to: JoinSink,
    onClosed?: () => void,
  ): IncomingStream {
    const closed = (): void => {
      this.#open.delete(runnerStream);
      onClosed?.();
    };
    // Register the abort function first: on a dead link, `joinStreams` calls `closed` before it
    // returns.
    this.#open.set(runnerStream, () => {
      incoming.abort();
      outgoing.abort();
      closed();
    });
    const { incoming, outgoing } = joinStreams(from, to, closed, () => {
      // A lost link must not close the command's stdin and output, so the runner keeps them for the
      // origin's return.
      if (this.#origin.isDead) this.#runner.park(this.#name);
    });
    return incoming;
  }
}

export function streamsAreFree(mux: StreamMux, streams: OriginStreams): boolean {
  const ids = [streams.stdout, streams.stderr, ...(streams.stdin === null ? [] : [streams.stdin])];
  return mux.canOpen(ids);
}

/**
 * Carries a job's messages and streams to its other node: over their link or, if both are this
 * node, in memory.
 */
export interface JobLink {
  readonly mux: StreamMux;
  /** Absent on the link of a node to itself. */
  readonly protocol?: number;
  /** False if nothing was sent, because the link is gone or too slow. */
  send(message: JobMessage): boolean;
}

interface Attachment {
  readonly link: JobLink;
  streams: JoinedStreams | null;
  /**
   * True while output is sent over a resumed link. `ended`, the `job.ended` message, waits until
   * that is done.
   */
  isDraining: boolean;
  ended: JobMessage | null;
}

type Attach = Extract<ExecutorEffect, { kind: 'attach' }>;
interface Parts extends ThisNode {
  readonly jobLinks: { origin(node: NodeId): JobLink | null };
  readonly accessRefusal: (origin: NodeId) => string | null;
}

/**
 * Connects the stdin and output of each attempt on this node with its origin, over one link at a
 * time.
 */
export class ExecutorStreams {
  readonly #node: Parts;
  readonly #post: (input: ExecutorInput) => void;
  readonly #refusals: AuditedRefusals;
  readonly #attachments = new Map<string, Attachment>();

  constructor(node: Parts, post: (input: ExecutorInput) => void) {
    this.#node = node;
    this.#post = post;
    this.#refusals = new AuditedRefusals(node.audit, nowMs);
  }

  /**
   * Runs an attempt. `onEnded` waits until its origin has been handed all of the output, or their
   * link is gone.
   */
  run(
    link: JobLink,
    runner: Runner,
    request: ResolvedRun,
    start: Start,
    handlers: RunHandlers,
  ): void {
    const joined: Attachment = { link, streams: null, isDraining: false, ended: null };
    this.#attachments.set(attemptName(request), joined);
    joined.streams = runAttempt(link.mux, runner, request, start, handlers);
  }

  /**
   * Joins an attempt to its origin's new link, and posts `attach_ready`. While the runner restarts,
   * tries later.
   */
  attach(effect: Attach, triesLeft = RUNNER_WAITS_MAX): void {
    const { streams } = effect.attach;
    const key = attemptKey(effect.attach);
    const link = this.#node.jobLinks.origin(effect.from);
    if (link === null) return;
    const runner = this.#node.runner();
    if (runner === null && streams !== null && triesLeft > 0) {
      setTimeout(() => {
        if (!link.mux.isDead) this.attach(effect, triesLeft - 1);
      }, RUNNER_WAIT_MS);
      return;
    }
    this.close(key);
    if (streams === null) return this.#attached(key);
    if (!streamsAreFree(link.mux, streams)) {
      this.#node.log.warn('an origin named streams that are in use', {
        ...key,
        origin: effect.from,
      });
      link.send({
        t: 'job.gone',
        ...key,
        instance: runner?.instance ?? '',
        kind: 'unknown',
        message: STREAMS_IN_USE,
      });
      return;
    }
    if (runner !== null) return this.#resume(effect, streams, link, runner);
    refuseStreams(link.mux, streams);
    this.#attached(key);
  }

  /**
   * Resumes the streams over a new link: output from the offsets that the origin names, and stdin
   * where it stopped.
   */
  #resume(
    { from, attach, isRunning, isBackground }: Attach,
    streams: OriginStreams,
    link: JobLink,
    runner: Runner,
  ): void {
    const key = attemptKey(attach);
    const pipes = new JoinedStreams(link.mux, runner, key, () => {
      if (pipes.outputsOpen === 0) this.#earlierOutputSent(joined);
    });
    const joined: Attachment = { link, streams: pipes, isDraining: true, ended: null };
    this.#attachments.set(attemptName(key), joined);
    // `holds` makes the command wait whenever this reader falls behind. Only a running foreground
    // job does so.
    const how = {
      ...key,
      holds: isRunning && !isBackground,
      follow: true,
      window_bytes: STREAM_WINDOW_BYTES,
    };
    // Open both streams before reading either: if the first ended at once, all output would seem to
    // be sent.
    const stdout = pipes.joinOutput(streams.stdout, attach.window_bytes);
    const stderr = pipes.joinOutput(streams.stderr, attach.window_bytes);
    const read = (stream: 'stdout' | 'stderr', offset: number, streamId: number): void =>
      runner.read({ ...how, stream, offset, stream_id: streamId }, (end) => {
        if (!end.ok) pipes.giveUp(streamId);
      });
    read('stdout', attach.stdout_offset, stdout);
    read('stderr', attach.stderr_offset, stderr);
    if (streams.stdin === null) return this.#attached(key);
    const stdin = pipes.joinStdin(streams.stdin);
    const refusal = isRunning ? this.#node.accessRefusal(from) : null;
    if (refusal !== null) {
      pipes.giveUp(stdin);
      return this.#endForItsInput(key, from, refusal);
    }
    runner.resumeStdin(key, stdin, (offset) => {
      if (offset === null) pipes.giveUp(stdin);
      this.#attached(key, offset ?? 0);
    });
  }

  /**
   * Input may reach a shell, so it is refused. The job is ended: a closed stdin would pass for the
   * whole input.
   */
  #endForItsInput(key: AttemptKey, by: NodeId, refusal: string): void {
    const outcome = `its input was refused, and the job ended: this node ${refusal}`;
    this.#refusals.append(by, { event: 'refused', ...key, by, outcome });
    this.#post({ kind: 'cancel', job: key.job });
    this.#attached(key);
  }

  #attached(key: AttemptKey, stdinOffset = 0): void {
    this.#post({ kind: 'attach_ready', ...key, stdinOffset });
  }

  /** Disconnects an attempt from its origin. Unread output stays in the log. */
  close(key: AttemptKey): void {
    const joined = this.#attachments.get(attemptName(key));
    this.#attachments.delete(attemptName(key));
    joined?.streams?.close();
  }

  /**
   * Sends `job.ended` after the last output that is on its way over the same link; not at all if
   * that link is gone.
   */
  sendEnded(link: JobLink | null, message: JobMessageOf<'job.ended'>): void {
    const joined = this.#attachments.get(attemptName(message));
    if (joined?.isDraining === true) {
      joined.ended = message;
      return;
    }
    this.#attachments.delete(attemptName(message));
    if (joined?.link.mux.isDead === true) return;
    const sent = link?.send(message) ?? false;
    if (!sent) this.#node.log.debug('not told: no link', { job: message.job });
  }

  /** Forgets the streams of lost links, so that their attempts can be joined to other links. */
  sweep(): void {
    for (const [name, { link }] of this.#attachments)
      if (link.mux.isDead) this.#attachments.delete(name);
  }

  #earlierOutputSent(joined: Attachment): void {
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
