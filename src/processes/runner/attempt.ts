import type { LogStream } from '../../protocol/jobs/job-query.ts';
import type { TerminalSize } from '../../protocol/jobs/job-spec.ts';
import type { ItemEnd, RunResult, StopSignal } from '../../protocol/jobs/jobs.ts';
import type { Steered, Steering } from '../../protocol/jobs/steering.ts';
import type { StreamMux } from '../../protocol/streams/stream-mux.ts';
import type { ProcessOrder } from '../launch-description.ts';
import { AttemptOutput } from './attempt-output.ts';
import { ClusterLaunch } from './cluster/launch.ts';
import { type CommandHost, CommandRun } from './command-run.ts';
import { CommandStarter, type StartResources } from './command-starter.ts';
import { GroupRun } from './group-run.ts';
import { offsetIn } from './output-log.ts';
import { StdinPump } from './pumps.ts';

/** How long readers may take to fetch the last output of a cancelled command. */
const CANCELLED_DRAIN_MS = 1000;

export interface AttemptHost extends StartResources {
  /** The folder for the attempt's output log. */
  readonly folder: string;
  /**
   * From SIGTERM to SIGKILL when a time limit, a cancellation or the loss of the daemon ends an
   * attempt.
   */
  readonly stopGraceMs: number;
  readonly onStarted: (pid: number) => void;
  /** The search for the program waits for a folder that does not answer. */
  readonly onWaiting: () => void;
  readonly onLastItemRuns: (ended: readonly ItemEnd[], pid: number | undefined) => void;
}

/**
 * What the daemon has asked for by one `runner.run`: a command, or a group of batch items that run
 * one after the other. Each of these is a `CommandRun`; they share the output log and stdin. An
 * attempt does not depend on the readers of its output or on a daemon: AttemptOutput and
 * DaemonConnection deal with those.
 */
export class Attempt {
  readonly output: AttemptOutput;
  readonly #order: ProcessOrder;
  readonly #host: AttemptHost;
  readonly #stdin: StdinPump | null;
  /** Null unless this attempt runs a group of batch items. */
  readonly #items: GroupRun | null;
  readonly #commandHost: CommandHost;
  /** The only command, or the item that runs now. */
  #command: CommandRun;
  #terminalSize: TerminalSize | null;
  #hasStarted = false;

  constructor(order: ProcessOrder, mux: StreamMux, host: AttemptHost) {
    this.#order = order;
    this.#host = host;
    this.#terminalSize = order.terminal;

    const onLastItemRuns = (ended: readonly ItemEnd[]): void =>
      host.onLastItemRuns(ended, this.#command.pid);
    this.#items =
      order.items === undefined ? null : new GroupRun(order.job, order.items, onLastItemRuns);

    const handlers = {
      onCapacity: () => this.#command.onCapacity(),
      onReaderGone: (stream: LogStream) => this.#onReaderGone(stream),
    };
    this.output = new AttemptOutput(host.folder, order, handlers, host.log);
    this.#stdin = order.stdin_stream === null ? null : new StdinPump(order.window_bytes, host.log);

    this.#commandHost = this.#makeCommandHost();
    this.#command = new CommandRun(order, this.#commandHost);
    this.#openStreams(mux);
  }

  get stdinBytes(): number {
    return this.#stdin?.bytes ?? 0;
  }

  /** Resolves when the process tree is gone and the result is in the log. Never rejects. */
  async run(): Promise<RunResult> {
    const result = await (this.#items === null ? this.#command.run() : this.#runItems(this.#items));
    this.output.log.end(JSON.stringify(result));

    // The control group is removed after the result was sent, so that nobody waits for the removal.
    setImmediate(() => void this.#commandHost.starter.cgroup?.remove());
    if (result.outcome.kind === 'cancelled')
      setTimeout(() => this.output.abandon(), CANCELLED_DRAIN_MS).unref();
    return result;
  }

  /** Ends the running command as `CommandRun.end` says, and lets no further item begin. */
  cancel(signal?: StopSignal): void {
    this.#items?.close();
    this.#command.end('cancelled', signal);
  }

  resize(size: TerminalSize): void {
    if (this.#terminalSize === null) return;
    this.#terminalSize = size;
    this.#command.steering?.resize(size);
  }

  /**
   * Serves `attach`, Ctrl-Z and split runs. Never rejects. Until there is a process, it only reports
   * the state, as `look` does.
   */
  async steer(steering: Steering): Promise<Steered> {
    if (steering.act === 'withdraw')
      return { ...this.#steeredState(), has_begun: await this.#command.hasBegunElsePrevent() };

    const submitterSize = this.output.isBackground ? null : this.#terminalSize;
    await this.#command.steering?.steer(steering, submitterSize);

    const asksReading = steering.act === 'look' && steering.asks_reading === true;
    if (!asksReading) return this.#steeredState();
    const isReading = await (this.#command.steering?.isReading() ?? false);
    return { ...this.#steeredState(), is_reading: isReading ?? true };
  }

  /**
   * Called when the link to the origin is lost: keeps unread output, and stdin open, until the
   * origin is back.
   */
  park(): void {
    this.output.park();
    this.#stdin?.park();
  }

  /**
   * Continues stdin over a new stream.
   * @returns how many bytes had arrived before, or null if stdin is closed
   */
  resumeStdin(mux: StreamMux, stream: number): number | null {
    if (this.#stdin === null) return null;
    const { bytes } = this.#stdin;
    return this.#stdin.open(mux, stream) ? bytes : null;
  }

  #makeCommandHost(): CommandHost {
    const { log, stopGraceMs } = this.#host;
    const { launch: spec } = this.#order;
    const launch = spec === undefined ? null : new ClusterLaunch(this.#order, spec, log);
    return {
      starter: new CommandStarter(this.#host, launch),
      launch,
      output: this.output,
      stdin: this.#stdin,
      stopGraceMs,
      log,
      terminalSize: () => this.#terminalSize,
      onSearchHangs: () => {
        this.#items?.close();
        this.#host.onWaiting();
      },
      onStarted: (pid) => {
        if (!this.#hasStarted) this.#host.onStarted(pid);
        this.#hasStarted = true;
      },
      onOutput: (bytes) => this.#items?.onOutput(bytes),
    };
  }

  /** Opens the streams that the request names. The command waits for these first readers. */
  #openStreams(mux: StreamMux): void {
    const { window_bytes, stdin_stream } = this.#order;
    const fromStart = { offset: 0, follow: true, holds: true, window_bytes };
    for (const stream of ['stdout', 'stderr'] as const) {
      const streamId = this.#order[`${stream}_stream`];
      if (streamId !== null)
        this.output.read(mux, { ...fromStart, stream, stream_id: streamId }, () => undefined);
    }
    if (stdin_stream !== null) this.#stdin?.open(mux, stdin_stream);
  }

  async #runItems(items: GroupRun): Promise<RunResult> {
    for (let next = items.next(); next !== null; next = items.next()) {
      this.#command = new CommandRun({ ...this.#order, ...next }, this.#commandHost);
      items.onItemEnded(await this.#command.run());
    }
    return items.result;
  }

  #steeredState(): Steered {
    const beforeStart = { modes: this.#terminalSize === null ? null : [], stopped: false };
    const state = this.#command.steering?.state ?? beforeStart;
    return { ...state, offset: offsetIn(this.output.log.ends, 'merged') };
  }

  #onReaderGone(stream: LogStream): void {
    this.#items?.close();
    this.#command.onReaderGone(stream);
  }
}
