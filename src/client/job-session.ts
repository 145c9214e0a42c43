import type { Readable } from 'node:stream';
import { once } from 'node:events';
import {
  hasCode,
  type JobId,
  MeshError,
  messageOf,
  cliCommand,
  nothingRun,
  nullOn,
} from '../util/index.ts';
import type { GroupEvent, JobEvent, RunObject } from '../protocol/control-reports.ts';
import type { JobSpec, TerminalSize } from '../protocol/jobs/job-spec.ts';
import type { StopSignal } from '../protocol/jobs/jobs.ts';
import type { Steered, Steering } from '../protocol/jobs/steering.ts';
import { STREAM_WINDOW_BYTES, type StreamMux } from '../protocol/streams/stream-mux.ts';
import {
  connectionLost,
  daemonRestarting,
  ignoreFailure,
  type ApiConnection,
  type DaemonLink,
} from './connection.ts';
import { InputFeed, OutputReader, type OutputHandler } from './streams.ts';

/** How many daemons in a row may turn a job away because they are being restarted. */
const RESTARTS_MAX = 8;

/** A job's state as the daemon reports it, or as its session does while the daemon is away. */
export type StateEvent = Extract<JobEvent, { kind: 'state' }> & {
  /**
   * Present if the event says that the daemon is away. It resolves when the wait is over: with
   * false if the daemon has not come back, or if the job was cancelled.
   */
  readonly isDaemonBack?: Promise<boolean>;
};
export type SessionEvent = Extract<JobEvent, { kind: 'accepted' }> | StateEvent;

/**
 * The input and the output handlers of a job. Each byte is delivered once, even if the daemon
 * restarts.
 */
export interface JobIo {
  readonly stdin: Readable | null;
  readonly onStdout: OutputHandler;
  readonly onStderr: OutputHandler;
  /** Variables that are added to this process's environment for this job alone. */
  readonly variables?: Readonly<Record<string, string>>;
  readonly onEvent?: (event: SessionEvent) => void;
  readonly onGroupEvent?: (event: GroupEvent) => void;
}

export const NO_IO: JobIo = { stdin: null, onStdout: () => undefined, onStderr: () => undefined };

export type JobHandle = Pick<JobSession, keyof JobSession>;

/**
 * One submitted job as its client sees it: submits the job, moves its bytes, and finds it again
 * after a restart.
 */
export class JobSession {
  /**
   * The job's result without its output, which the handlers have by then; unfinished for a
   * background job. Rejects if the daemon refused the job or went away for good, or if stdin or an
   * output handler failed. The job is ended then.
   */
  readonly result: Promise<RunObject>;
  /**
   * The job's id, once the daemon has accepted it. Rejects as `result` does if the daemon refuses.
   */
  readonly job: Promise<string>;
  readonly #link: DaemonLink;
  readonly #spec: JobSpec;
  readonly #io: JobIo;
  readonly #stdout: OutputReader;
  readonly #stderr: OutputReader;
  readonly #cancelled = new AbortController();
  #stdin: InputFeed | null = null;
  #id: JobId | null = null;
  readonly #accepted = Promise.withResolvers<string>();
  #size: TerminalSize | null = null;
  #stopSignal: StopSignal = 'SIGTERM';
  #wasContinued = false;

  constructor(link: DaemonLink, spec: JobSpec, io: JobIo) {
    this.#link = link;
    this.#spec = spec;
    this.#io = io;
    this.#stdout = new OutputReader(io.onStdout, () => this.cancel());
    this.#stderr = new OutputReader(io.onStderr, () => this.cancel());

    this.result = this.#run();
    // A caller may await only `result`, which rejects too.
    this.job = Promise.race([this.#accepted.promise, this.result.then(({ job_id: job }) => job)]);
    ignoreFailure(this.job);
  }

  /**
   * Ends the job's processes; `result` then resolves. Only the first call counts.
   * @param signal for the command
   */
  cancel(signal: StopSignal = 'SIGTERM'): void {
    if (this.#cancelled.signal.aborted) return;
    this.#stopSignal = signal;
    this.#cancelled.abort();
    if (this.#id !== null) this.#tryToCancel(this.#id);
  }

  /**
   * Leaves the job in the background; `result` is then unfinished.
   * @returns false if the job had ended already
   */
  async detach(): Promise<boolean> {
    const job = (await this.job) as JobId;
    const { detached } = await this.#link.call('detach', { job });
    return detached;
  }

  resize(size: TerminalSize): void {
    this.#size = size;
    // If this fails, the job has ended, or `#onAccepted` sends the size again.
    if (this.#id !== null) ignoreFailure(this.#link.call('resize', { job: this.#id, size }));
  }

  /**
   * Stops or continues the command, or has it draw its terminal anew.
   * @throws MeshError
   */
  async steer(steering: Steering): Promise<Steered> {
    this.#wasContinued ||= steering.act === 'continue';
    return this.#link.call('steer', { job: await this.job, steering });
  }

  /**
   * Stops reading one output. The job goes on, and its command gets SIGPIPE if it writes more
   * there.
   */
  closeOutput(name: 'stdout' | 'stderr'): void {
    (name === 'stdout' ? this.#stdout : this.#stderr).drop();
  }

  /**
   * The bytes read from stdin if the job consumed none of them, as after a refusal; null if it
   * consumed some.
   */
  unusedInput(): readonly Uint8Array[] | null {
    return this.#stdin === null ? [] : this.#stdin.unused;
  }

  /**
   * Waits for the result and all output. Throws what an output handler threw, or why stdin can't be
   * read.
   */
  async #run(): Promise<RunObject> {
    try {
      const result = await this.#submitAndWait();

      const outputFaults = await Promise.all([this.#stdout.whenEnded(), this.#stderr.whenEnded()]);
      for (const fault of outputFaults) if (fault !== null) throw fault.error;

      const inputFault = this.#stdin?.fault ?? null;
      if (inputFault === null || result.reason !== 'cancelled') return result;
      const text = `stdin cannot be read here (${messageOf(inputFault.error)}): the command was ended`;
      throw new MeshError('io', text);
    } finally {
      // After a refused submission the daemon never opens these streams, so nothing else would end
      // them.
      this.#stdout.drop();
      this.#stderr.drop();
      this.#stdin?.stop();
    }
  }

  /**
   * Submits the job and waits for its result. If the daemon restarts meanwhile, goes on with the
   * next one.
   */
  async #submitAndWait(): Promise<RunObject> {
    // An open connection is not awaited, so that the job is sent before the caller's next request.
    const openOrComing = this.#link.connection();
    let connection = openOrComing instanceof Promise ? await openOrComing : openOrComing;

    let answer = this.#submit(connection);
    for (let restarts = 0; ; restarts++) {
      try {
        return await answer;
      } catch (error) {
        if (hasCode(error, 'daemon_restarting') && restarts < RESTARTS_MAX) {
          connection = await this.#waitToSubmit(connection);
          answer = this.#submit(connection);
        } else {
          const job = this.#idToFindAgain(connection, error);
          connection = await this.#waitToAttach(job, error);
          answer = this.#attach(connection, job);
        }
      }
    }
  }

  /** @throws `error`, unless the connection was lost after the daemon had accepted the job */
  #idToFindAgain(connection: ApiConnection, error: unknown): JobId {
    if (!connection.closed) throw error;
    if (this.#id !== null) return this.#id;

    // Connect again anyway, since the later jobs of a batch need the new daemon.
    if (connection.canReconnect) ignoreFailure(this.#link.reconnect());
    throw error;
  }

  #submit(connection: ApiConnection): Promise<RunObject> {
    // A closed connection would end the streams while they are being opened.
    if (connection.closed) {
      return Promise.reject(
        connection.canReconnect ? daemonRestarting() : connectionLost('the connection is closed'),
      );
    }

    const { mux } = connection;
    const streams = {
      stdin: this.#io.stdin === null ? null : mux.nextId(),
      stdout: this.#stdout.open(mux),
      stderr: this.#stderr.open(mux),
    };
    if (streams.stdin !== null) this.#feedStdin(mux, streams.stdin);

    const params = { spec: this.#spec, streams, window_bytes: STREAM_WINDOW_BYTES };
    return this.#request(connection, 'submit', params);
  }

  /** Sends stdin from its beginning, also if an earlier daemon has turned the job away. */
  #feedStdin(mux: StreamMux, id: number): void {
    const { stdin } = this.#io;
    if (stdin === null) return;
    if (this.#stdin !== null) return this.#stdin.moveTo(mux, id);

    // A read error cancels the job, except on a terminal, whose loss is reported by a signal
    // instead.
    const onFault = this.#spec.terminal === null ? () => this.cancel() : null;
    this.#stdin = new InputFeed(mux, id, stdin, onFault);
  }

  /** Asks a restarted daemon for the result, and for the output from the first missing byte on. */
  #attach(connection: ApiConnection, job: JobId): Promise<RunObject> {
    const offsets = {
      stdout_offset: this.#stdout.receivedBytes,
      stderr_offset: this.#stderr.receivedBytes,
    };
    const { mux } = connection;
    const streams = { stdout: this.#stdout.open(mux), stderr: this.#stderr.open(mux) };
    const params = {
      job,
      streams,
      ...this.#reattachStdin(mux),
      ...offsets,
      window_bytes: STREAM_WINDOW_BYTES,
    };
    return this.#request(connection, 'attach', params);
  }

  /**
   * Connects stdin to the new daemon: always for a terminal, otherwise only if the old daemon
   * consumed none of it.
   */
  #reattachStdin(mux: StreamMux): { readonly stdin_stream?: number } {
    const { stdin } = this.#io;
    if (stdin === null) return {};

    const id = mux.nextId();
    if (this.#spec.terminal === null) {
      if (this.#stdin?.isUntouched !== true) return {};
      this.#stdin.moveTo(mux, id);
      return { stdin_stream: id };
    }

    this.#stdin?.stop();
    this.#stdin = new InputFeed(mux, id, stdin, null);
    stdin.resume();
    return { stdin_stream: id };
  }

  #request(
    connection: ApiConnection,
    method: 'submit' | 'attach',
    params: object,
  ): Promise<RunObject> {
    const onEvent = (event: JobEvent | GroupEvent): void => {
      if (event.kind === 'accepted') this.#onAccepted(event.job as JobId);
      else if (event.kind === 'state') this.#io.onEvent?.(event);
      else this.#io.onGroupEvent?.(event);
    };
    return connection.request(method, params, onEvent, this.#io.variables) as Promise<RunObject>;
  }

  /**
   * Called again after each restart of the daemon, which may have missed a cancellation, `fg` or a
   * new window size.
   */
  #onAccepted(job: JobId): void {
    const isFirstDaemon = this.#id === null;
    this.#id = job;

    if (this.#cancelled.signal.aborted) this.#tryToCancel(job);
    if (this.#size !== null) this.resize(this.#size);
    // If this fails, the job has ended, or the next daemon is asked again.
    if (this.#wasContinued) ignoreFailure(this.steer({ act: 'continue' }));

    if (!isFirstDaemon) return;
    this.#accepted.resolve(job);
    this.#io.onEvent?.({ kind: 'accepted', job });
  }

  /**
   * Waits for a new daemon after the last one did not accept the job. Throws if none comes or the
   * job is cancelled.
   */
  async #waitToSubmit(last: ApiConnection): Promise<ApiConnection> {
    const next = await this.#nextDaemonOrNull(last.whenClosed.then(() => this.#link.reconnect()));
    if (next !== null) return next;

    if (this.#cancelled.signal.aborted) {
      const text = "its end was asked for while this machine's daemon was being restarted";
      throw nothingRun('cancelled', text);
    }
    const text = `this machine's daemon went away and did not come back: start it with \`${cliCommand('up')}\``;
    throw nothingRun('refused', text);
  }

  /**
   * Waits for a new daemon after the last one was lost with the accepted job. Throws if none comes
   * or the job is cancelled, and at once if the job has got only some of a piped stdin.
   */
  async #waitToAttach(job: JobId, cause: unknown): Promise<ApiConnection> {
    const remedy = `what became of it: \`${cliCommand('jobs')}\` and \`${cliCommand(`logs ${job}`)}\`, once the daemon runs (\`${cliCommand('up')}\`)`;
    const isStdinCut = this.#stdin !== null && !this.#stdin.isDone && !this.#stdin.isUntouched;
    if (isStdinCut && this.#spec.terminal === null) {
      const text = `the connection to this machine's daemon was lost while job ${job} was being given its stdin, so the job is ended`;
      throw new MeshError('lost', `${text}; ${remedy}`, cause);
    }

    const next = await this.#nextDaemonOrNull(this.#link.reconnect());
    if (next !== null) return next;

    const how = this.#cancelled.signal.aborted
      ? 'its end was asked for meanwhile'
      : 'it did not come back';
    const fate = `job ${job} is ended when it starts again, or by the node it runs on`;
    const text = `the connection to this machine's daemon was lost, and ${how}: ${fate}; ${remedy}`;
    throw new MeshError('lost', text, cause);
  }

  /**
   * Tells the job's caller that the daemon is away, and waits for the next one.
   * @returns null if the job is cancelled first, or if the daemon does not come back
   */
  #nextDaemonOrNull(coming: Promise<ApiConnection>): Promise<ApiConnection | null> {
    const { signal } = this.#cancelled;
    const cancelled = signal.aborted ? null : once(signal, 'abort').then(() => null);
    const next = Promise.race([coming, cancelled]).catch(nullOn('lost'));

    this.#io.onEvent?.({
      kind: 'state',
      state: this.#id === null ? 'queued' : 'running',
      node: null,
      detail: "this machine's daemon went away; waiting for it to come back",
      // The caller gets any error through `next`.
      isDaemonBack: next.then(Boolean, () => false),
    });
    return next;
  }

  #tryToCancel(job: JobId): void {
    const signal = this.#stopSignal;
    // If these fail, the job has ended already, or the daemon is gone and `#onAccepted` cancels
    // again.
    if (signal !== 'SIGTERM') ignoreFailure(this.#link.call('signal', { job, signal }));
    ignoreFailure(this.#link.call('cancel', { job }));
  }
}
