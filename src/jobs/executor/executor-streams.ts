// Keeps each attempt on this node connected with its origin, over one link at a time. If the link is
// lost, the runner keeps the output until the origin attaches again and says how much it has.
import { AuditedRefusals } from '../../mesh/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import type { RunHandlers, Runner } from '../../processes/index.ts';
import type { JobEnded, JobMessage, JobMessageOf } from '../../protocol/jobs/jobs.ts';
import { STREAM_WINDOW_BYTES } from '../../protocol/streams/stream-mux.ts';
import { attemptKey, type AttemptKey, attemptName, type NodeId } from '../../util/index.ts';
import type { JobLink } from '../job-links.ts';
import type { ExecutorEffect, ExecutorInput } from '../rules/executor/executor-state.ts';
import {
  AttemptPipes,
  type OriginStreams,
  refuseStreams,
  type ResolvedRun,
  runAttempt,
  STREAMS_IN_USE,
  streamsAreFree,
} from './attempt-pipes.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';

/**
 * While the runner restarts, `job.attach` is retried at this interval. After the last try it gets
 * no output.
 */
const RUNNER_WAIT_MS = 250;
const RUNNER_WAITS_MAX = 40;

interface Attachment {
  readonly link: JobLink;
  /** Null while they are being opened. */
  pipes: AttemptPipes | null;
  /** True while output is sent over a resumed link. */
  isDraining: boolean;
  /** The `job.ended` that waits until that output is sent. */
  heldEnd: JobMessage | null;
}

type AttachEffect = Extract<ExecutorEffect, { kind: 'attach' }>;

export class ExecutorStreams {
  readonly #node: ExecutorServiceOptions;
  readonly #post: (input: ExecutorInput) => void;
  readonly #refusals: AuditedRefusals;
  readonly #attachments = new Map<string, Attachment>();

  constructor(node: ExecutorServiceOptions, post: (input: ExecutorInput) => void) {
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
    start: JobMessageOf<'job.start'>,
    handlers: RunHandlers,
  ): void {
    const attachment: Attachment = { link, pipes: null, isDraining: false, heldEnd: null };
    this.#attachments.set(attemptName(request), attachment);
    attachment.pipes = runAttempt(link.mux, runner, request, start, handlers);
  }

  /**
   * Joins an attempt to its origin's new link, and posts `attach_ready`. While the runner restarts,
   * tries later.
   */
  attach(effect: AttachEffect, waitsLeft = RUNNER_WAITS_MAX): void {
    const link = this.#node.jobLinks.origin(effect.from);
    if (link === null) return;

    const waitsForRunner = this.#node.runner() === null && effect.attach.streams !== null;
    if (!waitsForRunner || waitsLeft === 0) return this.#attachTo(link, effect);

    setTimeout(() => {
      if (!link.mux.isDead) this.attach(effect, waitsLeft - 1);
    }, RUNNER_WAIT_MS);
  }

  /** Disconnects an attempt from its origin. Unread output stays in the log. */
  close(key: AttemptKey): void {
    const attachment = this.#attachments.get(attemptName(key));
    this.#attachments.delete(attemptName(key));
    attachment?.pipes?.close();
  }

  /**
   * Sends `job.ended` after the last output that is on its way over the same link; not at all if
   * that link is gone.
   */
  sendEnded(link: JobLink | null, message: JobEnded): void {
    const attachment = this.#attachments.get(attemptName(message));
    if (attachment?.isDraining === true) {
      attachment.heldEnd = message;
      return;
    }

    this.#attachments.delete(attemptName(message));
    if (attachment?.link.mux.isDead === true) return;

    const isSent = link?.send(message) ?? false;
    if (!isSent) this.#node.log.debug('not told: no link', { job: message.job });
  }

  /** Forgets the streams of lost links, so that their attempts can be joined to other links. */
  forgetLostLinks(): void {
    for (const [name, { link }] of this.#attachments)
      if (link.mux.isDead) this.#attachments.delete(name);
  }

  #attachTo(link: JobLink, effect: AttachEffect): void {
    const { streams } = effect.attach;
    const key = attemptKey(effect.attach);
    const runner = this.#node.runner();
    this.close(key);

    if (streams === null) return this.#reportAttached(key);
    if (!streamsAreFree(link.mux, streams)) return this.#refuseTakenStreams(link, effect);
    if (runner === null) {
      refuseStreams(link.mux, streams);
      return this.#reportAttached(key);
    }

    const pipes = this.#newPipes(link, runner, key);
    resumeOutput(pipes, runner, effect, streams);
    if (streams.stdin === null) this.#reportAttached(key);
    else this.#resumeStdin(pipes, runner, effect, streams.stdin);
  }

  #refuseTakenStreams(link: JobLink, { attach, from }: AttachEffect): void {
    const key = attemptKey(attach);
    const instance = this.#node.runner()?.instance ?? '';
    this.#node.log.warn('an origin named streams that are in use', { ...key, origin: from });
    link.send({ t: 'job.gone', ...key, instance, kind: 'unknown', message: STREAMS_IN_USE });
  }

  #newPipes(link: JobLink, runner: Runner, key: AttemptKey): AttemptPipes {
    const pipes = new AttemptPipes(link.mux, runner, key, () => finishDraining(attachment));
    const attachment: Attachment = { link, pipes, isDraining: true, heldEnd: null };
    this.#attachments.set(attemptName(key), attachment);
    return pipes;
  }

  /** Lets stdin go on where it stopped, unless the origin has lost its rights here meanwhile. */
  #resumeStdin(
    pipes: AttemptPipes,
    runner: Runner,
    { from, attach, isRunning }: AttachEffect,
    originStream: number,
  ): void {
    const key = attemptKey(attach);
    const runnerStream = pipes.openStdin(originStream);

    const refusal = isRunning ? this.#node.accessRefusal(from) : null;
    if (refusal !== null) {
      pipes.abort(runnerStream);
      return this.#endForRefusedInput(key, from, refusal);
    }

    runner.resumeStdin(key, runnerStream, (offset) => {
      if (offset === null) pipes.abort(runnerStream);
      this.#reportAttached(key, offset ?? 0);
    });
  }

  /**
   * Input may reach a shell, so it is refused. The job is ended: a closed stdin would pass for the
   * whole input.
   */
  #endForRefusedInput(key: AttemptKey, by: NodeId, refusal: string): void {
    const outcome = `its input was refused, and the job ended: this node ${refusal}`;
    this.#refusals.append(by, { event: 'refused', ...key, by, outcome });
    this.#post({ kind: 'cancel', job: key.job });
    this.#reportAttached(key);
  }

  #reportAttached(key: AttemptKey, stdinOffset = 0): void {
    this.#post({ kind: 'attach_ready', ...key, stdinOffset });
  }
}

function resumeOutput(
  pipes: AttemptPipes,
  runner: Runner,
  { attach, isRunning, isBackground }: AttachEffect,
  streams: OriginStreams,
): void {
  const commandWaitsForReader = isRunning && !isBackground;
  const reading = {
    ...attemptKey(attach),
    holds: commandWaitsForReader,
    follow: true,
    window_bytes: STREAM_WINDOW_BYTES,
  };
  const read = (stream: 'stdout' | 'stderr', offset: number, runnerStream: number): void =>
    runner.read({ ...reading, stream, offset, stream_id: runnerStream }, (end) => {
      if (!end.ok) pipes.abort(runnerStream);
    });

  // Both are opened before either is read: if the first ended at once, all output would seem to be
  // sent.
  const stdout = pipes.openOutput(streams.stdout, attach.window_bytes);
  const stderr = pipes.openOutput(streams.stderr, attach.window_bytes);
  read('stdout', attach.stdout_offset, stdout);
  read('stderr', attach.stderr_offset, stderr);
}

function finishDraining(attachment: Attachment): void {
  attachment.isDraining = false;
  if (attachment.heldEnd === null || attachment.link.mux.isDead) return;

  attachment.link.send(attachment.heldEnd);
  attachment.heldEnd = null;
}
