import { dirname } from 'node:path';
import type { Socket } from 'node:net';
import {
  type AttemptKey,
  type JobId,
  type Logger,
  attemptKey,
  attemptName,
  messageOf,
  parseJson,
} from '../util/index.ts';
import { waitUpTo } from '../platform/pause.ts';
import { Pending } from '../platform/pending-requests.ts';
import {
  emptyResult,
  type ItemEnd,
  type RunResult,
  runResultSchema,
  type StopSignal,
} from '../protocol/jobs/jobs.ts';
import type { TerminalSize } from '../protocol/jobs/job-spec.ts';
import {
  type FromRunner,
  type FromRunnerOf,
  fromRunnerSchema,
  type ReadEnd,
  type RunnerRead,
  type RunnerRefused,
  type RunnerRun,
  type ToRunner,
} from '../protocol/runner.ts';
import type { Steered, Steering } from '../protocol/jobs/steering.ts';
import { encodeStreamHeader, FRAME_ABORT, FRAME_END } from '../protocol/streams/stream-frame.ts';
import type { StreamMux } from '../protocol/streams/stream-mux.ts';
import { PROTOCOL_VERSION } from '../protocol/version.ts';
import { FrameSocket } from './frame-socket.ts';
import { killTrees } from './process-tree.ts';
import type { WatchedProcess } from './watched-process.ts';
import { leftoverGroups } from './control-groups.ts';

const CLOSE_DEADLINE_MS = 8000;
const REFUSALS_LOGGED_MAX = 32;
const NOT_UNDERSTOOD = 'the runner, of another version, does not understand this';
const NOT_ALIVE = 'the runner is not running. Nothing was run.';

const readFailed = (message: string): ReadEnd => ({ ok: false, kind: 'io', end: 0, message });
const NO_RUNNER_READ = readFailed('the runner is not running');

/**
 * A request to run an attempt. `RunnerClient` adds the settings that are the same for all attempts.
 */
export type RunRequest = Omit<RunnerRun, 't' | 'log_bytes_max' | 'contain'> &
  Partial<Pick<RunnerRun, 'log_bytes_max'>>;
export type ReadRequest = Omit<RunnerRead, 't'>;
type SteerEnd = Steered | 'ended';

export interface RunHandlers {
  /**
   * Called with the pid once the process exists. If the search for its program hangs, it is first
   * called with null.
   */
  readonly onStarted: (pid: number | null) => void;
  /**
   * Called repeatedly while the last item of a group runs, with the earlier items' results and the
   * running pid.
   */
  readonly onLastItemRuns?: (ended: readonly ItemEnd[], pid?: number) => void;
  /** Called exactly once, when the process tree is gone and all output is in the log. */
  readonly onEnded: (result: RunResult) => void;
}

/** An attempt that an earlier daemon started and the runner still has. */
export type KeptAttempt =
  | (AttemptKey & { readonly kind: 'running' })
  | (AttemptKey & { readonly kind: 'ended'; readonly result: RunResult });

/**
 * The methods that job code may call. The omitted ones are for the code that starts and stops the
 * runner.
 */
export type Runner = Omit<
  RunnerClient,
  | 'pid'
  | 'isOutdated'
  | 'difference'
  | 'isIdle'
  | 'authenticate'
  | 'refuse'
  | 'onDied'
  | 'release'
  | 'close'
>;

/** How a runner that an earlier daemon started differs from one that this daemon would start. */
export type RunnerDifference = 'login or service' | 'groups';

export interface ClientOptions {
  /** Absolute, in MESHWORK_HOME. The runner's lock, key, journal and output logs lie beside it. */
  readonly socketPath: string;
  readonly log: Logger;
  readonly logBytesMax: number;
  /** True, the default: attempts get control groups if possible. */
  readonly contain?: boolean;
}

/** An attempt whose end has not been reported to a handler yet. */
interface OpenAttempt {
  readonly key: AttemptKey;
  /** Null for an attempt of an earlier daemon that was not adopted yet. */
  handlers: RunHandlers | null;
  /** Set if the attempt ended before it was adopted. */
  result: RunResult | null;
  /** Null once the runner has begun to start the command. */
  reportNotRun: ((message: string) => void) | null;
}

/**
 * A daemon that ends the runner goes from `alive` through `closing` to `closed`. After an unasked
 * loss of the connection, the state is `dying` until all attempts are ended, and then `dead`.
 */
type ConnectionState = 'alive' | 'closing' | 'closed' | 'dying' | 'dead';

/**
 * The daemon's interface to the runner: the separate process that owns commands and logs, and
 * outlives the daemon.
 */
export class RunnerClient {
  /** Attempts of earlier daemons. Pass each to `adopt` or `cancel`. */
  readonly kept: KeptAttempt[] = [];
  /** True for a runner that has another build or Node.js, or has a `difference`. */
  isOutdated = false;
  difference: RunnerDifference | null = null;
  readonly #frames: FrameSocket;
  readonly #process: WatchedProcess;
  readonly #options: ClientOptions;
  readonly #openAttempts = new Map<string, OpenAttempt>();
  readonly #reads = new Pending<number, ReadEnd>();
  readonly #stdinResumptions = new Pending<number, number | null>();
  readonly #steers = new Pending<number, SteerEnd>();
  #lastSteerId = 0;
  readonly #loggedRefusals = new Set<string>();
  readonly #onReady: (problem: string | null) => void;
  #hello: FromRunnerOf<'runner.hello'> | null = null;
  #isReady = false;
  #isReleased = false;
  #state: ConnectionState = 'alive';
  #deathMessage = '';
  #deathListeners: ((message: string) => void)[] = [];
  #onIdle: (() => void) | null = null;

  /** @param onReady called once, with null or the reason why the runner can't be used */
  constructor(
    socket: Socket,
    runner: WatchedProcess,
    options: ClientOptions,
    onReady: (why: string | null) => void,
  ) {
    this.#process = runner;
    this.#options = options;
    this.#onReady = onReady;
    this.#frames = new FrameSocket(socket, 'first', {
      onControl: (json) => this.#onControl(json),
      onClose: (reason) => void this.#onClose(reason),
    });
  }

  /** Changes whenever attempts may have been lost. Replacing an idle runner does not change it. */
  get instance(): string {
    return this.#hello?.instance ?? '';
  }

  get pid(): number {
    return this.#hello?.pid ?? 0;
  }

  /** True if the runner has no attempt, and nobody reads a log from it. */
  get isIdle(): boolean {
    return this.#openAttempts.size + this.#reads.size + this.mux.size === 0;
  }

  /** The daemon's end of all streams that requests name. Stream ids come from its `nextId`. */
  get mux(): StreamMux {
    return this.#frames.mux;
  }

  /** Sends the runner the secret from the file `runner.key`. */
  authenticate(secret: string): void {
    this.#send({ t: 'runner.connect', key: secret });
  }

  refuse(message: string): void {
    this.#frames.close(message);
  }

  /**
   * Starts an attempt. Its streams are open on `mux`: outputs with `window_bytes` granted, stdin
   * with none.
   */
  run(request: RunRequest, handlers: RunHandlers): void {
    const key = attemptKey(request);
    const reportNotRun = (message: string): void =>
      endUnstarted(this.mux, request, handlers, message);
    if (this.#state !== 'alive') return reportNotRun(NOT_ALIVE);
    if (this.#openAttempts.has(attemptName(key)))
      return reportNotRun('this attempt is running already.');

    this.#openAttempts.set(attemptName(key), { key, handlers, result: null, reportNotRun });
    const { logBytesMax, contain = true } = this.#options;
    const fits = this.#send({ t: 'runner.run', log_bytes_max: logBytesMax, ...request, contain });
    if (fits) return;

    this.#openAttempts.delete(attemptName(key));
    reportNotRun('the command and its environment exceed 1 MiB. Nothing was run.');
  }

  /**
   * Takes over an attempt from the list `kept`. `onEnded` is called at once if the attempt has
   * ended.
   */
  adopt(key: AttemptKey, handlers: RunHandlers): void {
    const open = this.#openAttempts.get(attemptName(key));
    const end = (result: RunResult): void => void setImmediate(() => handlers.onEnded(result));
    if (open === undefined || open.handlers !== null)
      return end(emptyResult({ kind: 'unknown', message: 'the runner has no such attempt' }));

    open.handlers = handlers;
    if (open.result === null) return;
    this.#openAttempts.delete(attemptName(key));
    end(open.result);
  }

  /** Ends the process tree: SIGTERM, after 5 s SIGKILL. Unknown attempts are ignored. */
  cancel(job: JobId, attempt: number, signal: StopSignal = 'SIGTERM'): void {
    if (this.#openAttempts.has(attemptName({ job, attempt })))
      this.#send({ t: 'runner.cancel', job, attempt, signal });
  }

  /**
   * Asks the runner to stream an attempt's logged output. `onEnd` is called after the last byte.
   * With `request.holds`, the command waits for this reader if it lags; such a read silently
   * replaces the previous one of the same stream.
   */
  read(request: ReadRequest, onEnd: (end: ReadEnd) => void): void {
    const { stream_id: streamId } = request;
    if (this.#state !== 'alive') {
      setImmediate(() => {
        this.mux.receive(encodeStreamHeader(FRAME_ABORT, streamId));
        onEnd(NO_RUNNER_READ);
      });
      return;
    }
    this.#reads.add(streamId, null, this.#unlessReleased(onEnd));
    this.#send({ t: 'runner.read', ...request });
  }

  /**
   * Call this when the link to the reader is lost, before its streams are aborted. The command does
   * not notice: stdin stays open, and output is kept for the next `read`, with the last 2 ×
   * STREAM_CREDIT_BYTES_MAX bytes sent.
   */
  park(key: AttemptKey): void {
    this.#send({ t: 'runner.park', ...attemptKey(key) });
  }

  /**
   * Moves the attempt to the background. From now on the command never waits for its
   * output's readers.
   */
  detach(key: AttemptKey): void {
    this.#send({ t: 'runner.detach', ...attemptKey(key) });
  }

  /**
   * Continues stdin on another stream, open on `mux` without credit. `onOffset` gets, once, the
   * number of bytes that had arrived, from which the sender goes on; null if stdin is closed, or
   * the attempt has ended or is unknown.
   */
  resumeStdin(key: AttemptKey, streamId: number, onOffset: (bytes: number | null) => void): void {
    if (this.#state !== 'alive') return void setImmediate(() => onOffset(null));
    this.#stdinResumptions.add(streamId, null, this.#unlessReleased(onOffset));
    this.#send({ t: 'runner.resume_stdin', ...attemptKey(key), stream_id: streamId });
  }

  resize(key: AttemptKey, size: TerminalSize): void {
    this.#send({ t: 'runner.resize', ...attemptKey(key), size });
  }

  /** Does what `attach` or Ctrl-Z ask for. Never rejects. */
  steer(key: AttemptKey, steering: Steering): Promise<SteerEnd> {
    if (this.#state !== 'alive') return Promise.resolve('ended');
    const id = ++this.#lastSteerId;
    this.#send({ t: 'runner.steer', ...attemptKey(key), id, steering });
    return this.#steers.wait(id, null);
  }

  #unlessReleased<Answer>(onAnswer: (answer: Answer) => void): (answer: Answer) => void {
    return (answer) => {
      if (!this.#isReleased) onAnswer(answer);
    };
  }

  #settleRequests(): void {
    this.#reads.settleAll(NO_RUNNER_READ);
    this.#stdinResumptions.settleAll(null);
    this.#steers.settleAll('ended');
  }

  /**
   * Lets the runner forget a result that is on the daemon's disk. It keeps the output until `drop`.
   */
  acknowledge(key: AttemptKey): void {
    const open = this.#openAttempts.get(attemptName(key));
    if (open !== undefined && open.result !== null) this.#openAttempts.delete(attemptName(key));
    this.#send({ t: 'runner.acknowledge', ...attemptKey(key) });
  }

  /** Removes the output of an ended attempt, and forgets its result. */
  drop(key: AttemptKey): void {
    this.#send({ t: 'runner.drop', ...attemptKey(key) });
  }

  /**
   * Calls back once the runner is dead. By then its attempts were killed, and their outcome
   * reported as unknown.
   */
  onDied(callback: (message: string) => void): void {
    if (this.#state === 'dead') callback(this.#deathMessage);
    else this.#deathListeners.push(callback);
  }

  /**
   * Disconnects, and calls no handler any more. Attempts go on, but foreground ones end if no
   * daemon comes in time.
   */
  release(): void {
    if (this.#state !== 'alive') return;
    this.#state = 'closed';
    this.#openAttempts.clear();
    this.#isReleased = true;
    this.#settleRequests();
    this.#frames.endAndUnref();
  }

  /**
   * Cancels all attempts, then ends the runner, by SIGKILL if it does not end by itself. This may
   * take about 15 s.
   */
  async close(): Promise<void> {
    if (this.#state === 'closed') return;
    if (this.#state !== 'alive') return this.#process.whenExited();
    this.#state = 'closing';

    // A stopped runner could end neither its jobs nor itself.
    this.#process.kill('SIGCONT');
    this.#send({ t: 'runner.stop' });
    if (this.#running.length > 0) {
      const idle = new Promise<void>((resolve) => (this.#onIdle = resolve));
      await waitUpTo(idle, CLOSE_DEADLINE_MS);
    }

    this.#frames.end();
    await waitUpTo(this.#process.whenExited(), CLOSE_DEADLINE_MS);
    if (this.#process.exitMessage() !== null) return;

    this.#options.log.error('the runner does not end: killing it', { pid: this.pid });
    this.#process.kill('SIGKILL');
    await this.#process.whenExited();
  }

  get #running(): OpenAttempt[] {
    return [...this.#openAttempts.values()].filter(({ result }) => result === null);
  }

  #send(message: ToRunner): boolean {
    return this.#frames.sendControl(message);
  }

  /**
   * Handles a message of the runner. Like all handlers below, it returns null, or a reason to close
   * the connection.
   */
  #onControl(json: string): string | null {
    const parsed = fromRunnerSchema.safeParse(parseJson(json));
    if (!parsed.success)
      return `it sent a malformed message: ${parsed.error.issues[0]?.message ?? ''}`;
    const message = parsed.data;
    if (message.t === 'runner.hello') return this.#onHello(message);
    if (this.#hello === null) return 'it did not greet';
    return this.#isReady ? this.#onMessage(message) : this.#onMessageBeforeReady(message);
  }

  #onHello(hello: FromRunnerOf<'runner.hello'>): string | null {
    if (this.#hello !== null) return 'it greeted twice';
    if (hello.protocol !== PROTOCOL_VERSION)
      return `it speaks protocol ${hello.protocol}, not ${PROTOCOL_VERSION}`;
    if (hello.pid !== this.#process.pid) return 'another process answers in its place';
    this.#hello = hello;
    return null;
  }

  /** The messages before `runner.ready` list the attempts of an earlier daemon. */
  #onMessageBeforeReady(message: FromRunner): string | null {
    if (message.t === 'runner.ready') {
      this.#isReady = true;
      this.#onReady(null);
      return null;
    }
    if (message.t !== 'runner.kept' && message.t !== 'runner.ended')
      return `it sent ${message.t} before it was ready`;

    const kept = keptAttemptOf(message);
    this.kept.push(kept);
    const key = attemptKey(kept);
    const result = kept.kind === 'ended' ? kept.result : null;
    this.#openAttempts.set(attemptName(key), { key, handlers: null, result, reportNotRun: null });
    return null;
  }

  #onMessage(message: FromRunner): string | null {
    switch (message.t) {
      case 'runner.waits':
        return this.#onStarted(message, null);
      case 'runner.started':
        return this.#onStarted(message, message.pid);
      case 'runner.items': {
        const handlers = this.#openAttempts.get(attemptName(message))?.handlers;
        handlers?.onLastItemRuns?.(message.ended, message.pid);
        return null;
      }
      case 'runner.ended':
        return this.#onAttemptEnded(message);
      case 'runner.refused':
        return this.#onRefused(message);
      case 'runner.read_end':
        this.#reads.settle(message.stream_id, message.end);
        return null;
      case 'runner.stdin_at':
        this.#stdinResumptions.settle(message.stream_id, message.bytes);
        return null;
      case 'runner.steered':
        this.#steers.settle(message.id, message.steered ?? 'ended');
        return null;
      case 'runner.hello':
      case 'runner.kept':
      case 'runner.ready':
        return `it sent ${message.t} again`;
    }
  }

  #onStarted(key: AttemptKey, pid: number | null): null {
    const open = this.#openAttempts.get(attemptName(key));
    if (open === undefined) return null;
    open.reportNotRun = null;
    open.handlers?.onStarted(pid);
    return null;
  }

  #onAttemptEnded(message: FromRunnerOf<'runner.ended'>): string | null {
    const name = attemptName(message);
    const open = this.#openAttempts.get(name);
    if (open === undefined)
      return this.#state === 'alive' ? `it spoke of ${name}, which it was not given` : null;

    open.result = runResultSchema.parse(message);
    if (open.handlers !== null) {
      this.#openAttempts.delete(name);
      open.handlers.onEnded(open.result);
    }
    if (this.#running.length === 0) this.#onIdle?.();
    return null;
  }

  /**
   * A runner of another version ignored a request unknown to it. Callers that wait for an answer
   * get one.
   */
  #onRefused({ order, job, attempt, stream_id: streamId }: RunnerRefused): null {
    this.#logRefusalOnce(order);
    if (order === 'runner.run' && job !== null && attempt !== null) {
      const name = attemptName({ job, attempt });
      const open = this.#openAttempts.get(name);
      this.#openAttempts.delete(name);
      open?.reportNotRun?.(`${NOT_UNDERSTOOD}. Nothing was run.`);
    }
    if (order === 'runner.steer') this.#steers.settleAll('ended');
    if (streamId !== null) this.#failRequestOfStream(streamId);
    return null;
  }

  #logRefusalOnce(order: string): void {
    if (this.#loggedRefusals.has(order) || this.#loggedRefusals.size >= REFUSALS_LOGGED_MAX) return;
    this.#loggedRefusals.add(order);
    this.#options.log.warn('the runner, of another version, does not understand an order', {
      order,
      pid: this.pid,
    });
  }

  #failRequestOfStream(streamId: number): void {
    const isRead = this.#reads.contextOf(streamId) !== undefined;
    if (isRead) this.mux.receive(encodeStreamHeader(FRAME_ABORT, streamId));
    this.#reads.settle(streamId, readFailed(NOT_UNDERSTOOD));
    this.#stdinResumptions.settle(streamId, null);
  }

  async #onClose(reason: string | null): Promise<void> {
    if (!this.#isReady)
      return this.#onReady(reason ?? this.#process.exitMessage() ?? 'it closed the connection');
    if (this.#state === 'closed') return;
    if (this.#state !== 'closing') return this.#onConnectionLost(reason);

    this.#state = 'closed';
    await this.#endAttempts('the runner was closed before it could tell how this ended');
  }

  /** Without the connection the runner is of no use, and it must be gone before another one starts. */
  async #onConnectionLost(reason: string | null): Promise<void> {
    this.#state = 'dying';
    this.#process.kill('SIGKILL');
    await this.#process.whenExited();

    this.#deathMessage = `the runner died: ${reason ?? this.#process.exitMessage() ?? 'no reason known'}`;
    this.#options.log.error(this.#deathMessage, {
      pid: this.pid,
      attempts: this.#openAttempts.size,
    });
    await this.#endAttempts(this.#deathMessage);

    this.#state = 'dead';
    for (const callback of this.#deathListeners.splice(0)) callback(this.#deathMessage);
  }

  /**
   * Kills the processes of attempts that still run when the runner is gone, and reports their
   * outcome as unknown.
   */
  async #endAttempts(message: string): Promise<void> {
    const running = this.#running;
    this.#openAttempts.clear();
    this.#settleRequests();
    const { socketPath, log } = this.#options;
    const keys = running.map(({ key }) => key);
    try {
      if (keys.length > 0) await killTrees(keys, leftoverGroups(dirname(socketPath), log), log);
    } catch (error) {
      log.error('cannot end the trees of a lost runner', { error: messageOf(error) });
    }
    for (const { handlers } of running)
      handlers?.onEnded(emptyResult({ kind: 'unknown', message }));
    this.#onIdle?.();
  }
}

function keptAttemptOf(message: FromRunnerOf<'runner.kept' | 'runner.ended'>): KeptAttempt {
  const key = attemptKey(message);
  if (message.t === 'runner.ended')
    return { ...key, kind: 'ended', result: runResultSchema.parse(message) };
  return { ...key, kind: 'running' };
}

/** Reports an attempt that was not run, and ends its streams. Both happen asynchronously. */
function endUnstarted(
  mux: StreamMux,
  request: RunRequest,
  handlers: RunHandlers,
  message: string,
): void {
  setImmediate(() => {
    for (const stream of [request.stdout_stream, request.stderr_stream]) {
      if (stream !== null) mux.receive(encodeStreamHeader(FRAME_END, stream));
    }
    if (request.stdin_stream !== null)
      mux.receive(encodeStreamHeader(FRAME_ABORT, request.stdin_stream));
    handlers.onEnded(emptyResult({ kind: 'spawn_failed', message }));
  });
}
