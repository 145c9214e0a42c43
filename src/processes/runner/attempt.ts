import { attemptName, DURATION_MS_MAX, type Logger, messageOf } from '../../util/index.ts';
import { closeQuietly, type PipePool } from '../pipe-pool.ts';
import type { ControlGroup, ControlGroups } from '../control-groups.ts';
import { findProgram, type Lookup, type NotStarted, type Program } from '../program-search.ts';
import { type Exit, pipesNeeded, spawnCommand, type Spawned } from '../spawn.ts';
import {
  LEFTOVER_COMPUTE_MS_MAX,
  LEFTOVER_GRACE_MS,
  LEFTOVER_SETTLE_MS,
  findLeftovers,
  ProcessTree,
} from '../process-tree.ts';
import { spawnTerminal } from '../terminal.ts';
import { pause } from '../../platform/pause.ts';
import { pipeReaderAt } from '../../platform/system/linux.ts';
import type { ProcessRow } from '../../platform/system/system-interface.ts';
import { reportIfBlocked, throughShell } from '../../platform/user-files.ts';
import type { LogStream } from '../../protocol/job-query.ts';
import type { TerminalSize } from '../../protocol/job-spec.ts';
import type { ItemEnd, Outcome, RunResult, StopSignal } from '../../protocol/jobs.ts';
import type { RunnerRun } from '../../protocol/runner.ts';
import type { Steered, Steering } from '../../protocol/steering.ts';
import type { StreamMux } from '../../protocol/stream-mux.ts';
import { AttemptOutput } from './attempt-output.ts';
import { Launch } from './cluster/launch.ts';
import { GroupRun } from './group-run.ts';
import { offsetIn } from './output-log.ts';
import { OutputPump, StdinPump } from './pumps.ts';
import { CommandSteering } from './steering.ts';
import type { ForkWrapper, ProcessOrder } from '../launch-description.ts';

const CANCELLED_DRAIN_MS = 1000;
/**
 * How long a launcher such as `srun` may take to exit, once the command's own grace time has
 * passed.
 */
const LAUNCHER_GRACE_MS = 2000;
/**
 * With `keeps_leftovers`: how long busy leftover processes can delay the report of their command's
 * end.
 */
const KEPT_LEFTOVER_WAIT_MS = 1000;
const MESSAGE_CHARS_MAX = 500;
const NO_EXIT: Exit = { code: null, signal: null };
const TEXT = new TextEncoder();

export interface AttemptHost {
  readonly pool: PipePool;
  readonly groups: ControlGroups;
  readonly log: Logger;
  readonly folder: string;
  /**
   * From SIGTERM to SIGKILL when a time limit, a cancellation or the loss of the daemon ends an
   * attempt.
   */
  readonly stopGraceMs: number;
  readonly onStarted: (pid: number) => void;
  readonly onWaiting: () => void;
  readonly onLastItemRuns: (ended: readonly ItemEnd[], pid: number | undefined) => void;
}

interface RunningCommand {
  readonly pid: number;
  readonly processTree: ProcessTree;
  readonly exited: Promise<Exit>;
  readonly steering: CommandSteering;
}

/**
 * One execution of a command, from the daemon's `runner.run` request to the last byte of output:
 *
 *     starting ──► running ──► exited ──► all gone ───► output logged ──► ended
 *         │           └─ cancel, time limit: signals, KILL ─────────┘
 *         └─ cannot start (126, 127, spawn_failed), cancelled meanwhile ──► ended
 *
 * "All gone" means that the whole process tree has ended. In a group of batch items, each item
 * takes these steps. If several causes end a command, the result names the first. An attempt does
 * not depend on the readers of its output or on a daemon: AttemptOutput and DaemonConnection deal
 * with those.
 */
export class Attempt {
  #order: ProcessOrder;
  readonly #host: AttemptHost;
  readonly output: AttemptOutput;
  #pumps: readonly OutputPump[];
  readonly #stdin: StdinPump | null;
  /**
   * Set if a launcher such as `srun` runs the command on a cluster. Null if the command is the
   * runner's child.
   */
  readonly #launch: Launch | null;
  /** Null unless this attempt runs a group of batch items. */
  readonly #items: GroupRun | null;
  readonly #programs = new Map<string, Lookup>();
  #cause: Cause | null = null;
  #hasStarted = false;
  #command: RunningCommand | null = null;
  #stopSignal: StopSignal = 'SIGTERM';
  #cgroup: ControlGroup | null = null;
  #ending: Promise<unknown> | null = null;
  #size: TerminalSize | null;
  #giveUpSearch: (() => void) | null = null;

  constructor(order: RunnerRun, mux: StreamMux, host: AttemptHost) {
    this.#order = order;
    this.#host = host;
    this.#size = order.terminal;
    const { log } = host;
    this.#launch = order.launch === undefined ? null : new Launch(order, order.launch, log);
    const onLastItemRuns = (ended: readonly ItemEnd[]): void =>
      host.onLastItemRuns(ended, this.#command?.pid);
    this.#items =
      order.items === undefined ? null : new GroupRun(order.job, order.items, onLastItemRuns);
    const { window_bytes: windowBytes } = order;
    const handlers = {
      onCapacity: () => this.#pumps.forEach((pump) => pump.onCapacity()),
      onReaderGone: (stream: LogStream) => this.#onReaderGone(stream),
    };
    this.output = new AttemptOutput(host.folder, order, handlers, log);
    this.#pumps = this.#newPumps();
    const live = { offset: 0, follow: true, holds: true, window_bytes: windowBytes } as const;
    for (const stream of ['stdout', 'stderr'] as const) {
      const streamId = order[`${stream}_stream`];
      if (streamId !== null)
        this.output.read(mux, { ...live, stream, stream_id: streamId }, () => undefined);
    }
    this.#stdin = order.stdin_stream === null ? null : new StdinPump(windowBytes, log);
    if (order.stdin_stream !== null) this.#stdin?.open(mux, order.stdin_stream);
  }

  get stdinBytes(): number {
    return this.#stdin?.bytes ?? 0;
  }

  /** Resolves when the process tree is gone and the result is in the log. Never rejects. */
  async run(): Promise<RunResult> {
    const result = await (this.#items === null ? this.#runCommand() : this.#runItems(this.#items));
    this.output.log.end(JSON.stringify(result));
    // The control group is removed after the result was sent, so that nobody waits for the removal.
    setImmediate(() => void this.#cgroup?.remove());
    if (result.outcome.kind === 'cancelled')
      setTimeout(() => this.output.abandon(), CANCELLED_DRAIN_MS).unref();
    return result;
  }

  async #runItems(items: GroupRun): Promise<RunResult> {
    for (let next = items.next(); next !== null; next = items.next()) {
      this.#order = { ...this.#order, ...next };
      this.#pumps = this.#newPumps();
      this.#cause = null;
      this.#command = null;
      this.#ending = null;
      items.onItemEnded(await this.#runCommand());
    }
    return items.result;
  }

  #newPumps(): OutputPump[] {
    const { merge, terminal, output_bytes_max: bytesMax } = this.#order;
    const streams =
      merge || terminal !== null ? (['stdout'] as const) : (['stdout', 'stderr'] as const);
    return streams.map((stream) => new OutputPump(stream, this.output, bytesMax, this.#host.log));
  }

  async #runCommand(): Promise<RunResult> {
    try {
      const spawned = await this.#spawn();
      if (spawned?.kind !== 'spawned') this.#stdin?.close();
      if (spawned === null)
        return await this.#finish(outcomeOf(this.#cause ?? 'cancelled', NO_EXIT), 0, 0);
      if (spawned.kind === 'spawned') return await this.#followCommand(spawned);
      if (spawned.kind === 'failed') {
        const message = spawned.message.slice(0, MESSAGE_CHARS_MAX);
        return await this.#finish({ kind: 'spawn_failed', message }, 0, 0);
      }
      this.#writeNotice(spawned.message);
      return await this.#finish({ kind: 'exited', code: spawned.code }, 0, 0);
    } catch (error) {
      // The process table cannot be read, or this is a bug. The fate of the command is unknown.
      const message = messageOf(error).slice(0, MESSAGE_CHARS_MAX);
      this.#host.log.error('an attempt went wrong', { job: this.#order.job, error: message });
      this.#stdin?.close();
      await this.#endAfterError();
      return this.#finish({ kind: 'unknown', message }, 0, 0);
    }
  }

  /**
   * Sends the signal, then SIGTERM and SIGKILL to processes that stay. Does nothing if the command
   * is ending already.
   * @param signal SIGTERM goes to the whole process tree at once; any other only to the command's
   *   own process group
   */
  end(cause: 'timeout' | 'cancelled', signal: StopSignal = 'SIGTERM'): void {
    this.#items?.close();
    if (this.#cause !== null) return;
    this.#cause = cause;
    this.#stopSignal = signal;
    this.#giveUpSearch?.();
    // If there is no process yet, `#followCommand` ends it as soon as there is one.
    if (this.#command !== null) this.#endTree(this.#command);
  }

  resize(size: TerminalSize): void {
    if (this.#size === null) return;
    this.#size = size;
    this.#command?.steering.resize(size);
  }

  /**
   * Serves `attach` and Ctrl-Z. Never rejects. Until there is a process, it only reports the state,
   * as `look` does.
   */
  async steer(steering: Steering): Promise<Steered> {
    await this.#command?.steering.steer(steering, this.output.isBackground ? null : this.#size);
    const isAsked = steering.act === 'look' && steering.asks_reading === true;
    const reading = isAsked
      ? { is_reading: (await this.#command?.steering.isReading()) ?? false }
      : {};
    const state = this.#command?.steering.state ?? {
      modes: this.#size === null ? null : [],
      stopped: false,
    };
    return { ...state, ...reading, offset: offsetIn(this.output.log.ends, 'merged') };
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

  #onReaderGone(stream: LogStream): void {
    const launch = this.#launch;
    this.#items?.close();
    for (const pump of this.#pumps.filter(
      (each) => stream === 'merged' || each.stream === stream,
    )) {
      if (launch === null) pump.end();
      // A launcher would swallow the broken pipe, and the command would write for ever.
      else pump.dropRest(() => void launch.signal('SIGPIPE'));
    }
  }

  #endTree(command: RunningCommand): void {
    this.#ending = this.#signalThenKill(command);
    command.steering.close();
    // `#followCommand` awaits this only after the command's exit. An earlier failure must not count
    // as unhandled.
    this.#ending.catch((error: unknown) =>
      this.#host.log.error('cannot end a tree', { error: messageOf(error) }),
    );
  }

  async #signalThenKill({ processTree, exited }: RunningCommand): Promise<void> {
    let graceMs = this.#host.stopGraceMs;
    if (this.#launch !== null) {
      if (await this.#launch.signal(this.#stopSignal)) await Promise.race([exited, pause(graceMs)]);
      graceMs = LAUNCHER_GRACE_MS;
    } else if (this.#stopSignal !== 'SIGTERM') {
      const startMs = performance.now();
      processTree.signalGroup(this.#stopSignal);
      await Promise.race([exited, pause(graceMs)]);
      graceMs = Math.max(LEFTOVER_GRACE_MS, graceMs - (performance.now() - startMs));
    }
    await processTree.end(await processTree.scan(), graceMs);
  }

  /**
   * After an internal error, ends all processes of the command, although it may never have started.
   */
  async #endAfterError(): Promise<void> {
    const { job, attempt } = this.#order;
    const { log, stopGraceMs } = this.#host;
    const processTree =
      this.#command?.processTree ??
      new ProcessTree({ job, attempt, leaderPid: null }, this.#cgroup, log);
    try {
      await processTree.end(await processTree.scan(), stopGraceMs);
    } catch (error) {
      log.error('cannot look for the processes of an attempt', { job, error: messageOf(error) });
      processTree.signalGroup('SIGKILL');
    }
  }

  #startTimeLimit(): NodeJS.Timeout | undefined {
    const { timeout_ms: ms } = this.#order;
    return ms === null
      ? undefined
      : setTimeout(() => this.end('timeout'), Math.min(ms, DURATION_MS_MAX));
  }

  /**
   * Writes a line to the command's stderr. This bypasses the pseudo-terminal, so the CR is added
   * here.
   */
  #writeNotice(text: string): void {
    const lineEnd = this.#order.terminal === null ? '\n' : '\r\n';
    // An unfinished line of stdout counts, too, since a reader may join both streams.
    const start = this.#pumps.some((pump) => pump.isMidLine) ? lineEnd : '';
    this.#pumps.at(-1)?.write(TEXT.encode(`${start}meshwork: ${text}${lineEnd}`));
  }

  /**
   * Finds the command's program, and says on its stderr if a folder hangs. Null if the attempt is
   * ended first.
   */
  async #findProgram(): Promise<Program | NotStarted | null> {
    const { cwd, terminal } = this.#order;
    let hasWaited = false as boolean;
    let timer: NodeJS.Timeout | undefined;
    const givenUp = new Promise<null>((resolve) => (this.#giveUpSearch = () => resolve(null)));
    const search = (): Promise<Program | NotStarted | null> =>
      Promise.race([findProgram(this.#order, this.#programs), givenUp]);
    const found = await reportIfBlocked(search, cwd, (text) => {
      hasWaited = true;
      this.#host.onWaiting();
      this.#writeNotice(`the command ${text}`);
      timer = this.#startTimeLimit();
    }).finally(() => clearTimeout(timer));
    if (hasWaited) this.#items?.close();
    // A folder that hung once may hang again, so a shell enters it instead of `spawn`, which would
    // block this thread. Starting a command on a terminal does not block anyway.
    if (!hasWaited || terminal !== null || found === null || 'kind' in found) return found;
    return { ...throughShell(cwd, found.file, found.args), argv0: '/bin/sh' };
  }

  /**
   * Starts the command's process, with `contain` in a control group.
   * @returns null if the attempt was ended before
   */
  async #spawn(): Promise<Spawned | null> {
    const wasKnown = this.#programs.size > 0;
    const program = await this.#findProgram();
    // With exit code 127, a missing launcher would look as if the user's own program were missing.
    if (
      this.#launch !== null &&
      program !== null &&
      'kind' in program &&
      program.kind === 'not_executable'
    )
      return {
        kind: 'failed',
        message: `exec.launcher cannot be started (${program.message}). Nothing was run.`,
      };
    if (program === null || 'kind' in program) return program;
    const fault = this.#launch === null ? null : await this.#launch.prepare();
    if (fault !== null) return { kind: 'failed', message: fault };
    const { contain } = this.#order;
    const { pool, groups, log } = this.#host;
    const group = contain ? groups.groupOf(attemptName(this.#order)) : null;
    this.#cgroup = group;
    const inPlace: ForkWrapper = (fork) =>
      group === null ? fork() : groups.forkInside(group, fork, () => (this.#cgroup = null));
    const start = { order: this.#order, program, inPlace };
    if (this.#size !== null) return spawnTerminal(start, this.#size, log);
    const pipes = await pool.take(pipesNeeded(this.#order));
    if (this.#cause !== null) {
      for (const { readFd, writeFd } of pipes ?? [])
        for (const fd of [readFd, writeFd]) closeQuietly(fd, log);
      return null;
    }
    const spawned = await spawnCommand(start, pipes, log);
    if (spawned.kind === 'spawned' || !wasKnown) return spawned;
    // The cached lookup may be stale: an earlier item may have removed the program or the
    // directory. Search again.
    this.#programs.clear();
    return this.#spawn();
  }

  /**
   * Connects the command's pipes, keeps its time limit, and waits until its process tree has ended.
   */
  async #followCommand(spawned: Extract<Spawned, { kind: 'spawned' }>): Promise<RunResult> {
    const { job, attempt, timeout_ms: timeoutMs } = this.#order;
    const { pid, exited } = spawned;
    const processTree = new ProcessTree(
      { job, attempt, leaderPid: pid },
      this.#cgroup,
      this.#host.log,
    );
    const steering = new CommandSteering(spawned, processTree, this.#host.log);
    this.#command = { pid, processTree, exited, steering };
    // The terminal's size may have changed since the start.
    if (this.#size !== null) steering.resize(this.#size);
    if (!this.#hasStarted) this.#host.onStarted(pid);
    this.#hasStarted = true;
    const sources = [spawned.stdout, spawned.stderr];
    for (const [index, pump] of this.#pumps.entries()) {
      const source = sources[index] ?? null;
      if (source === null) pump.end();
      else pump.attach(source);
      source?.on('data', (chunk: Buffer) => this.#items?.onOutput(chunk.length));
    }
    if (spawned.stdin !== null) this.#stdin?.attach(spawned.stdin);
    if (this.#cause !== null) this.#endTree(this.#command);

    // The wait in a cluster's queue is no part of the execution.
    if (this.#launch !== null) await this.#launch.waitUntilBegun(exited);
    const startMs = performance.now();
    const timeLimit = this.#startTimeLimit();
    const exit = await exited.finally(() => clearTimeout(timeLimit));
    const durationMs = performance.now() - startMs;
    steering.close();
    this.#stdin?.close();
    const mayWait = (): boolean =>
      this.#cause === null && performance.now() - startMs < (timeoutMs ?? Number.POSITIVE_INFINITY);
    // An empty control group spares the scan for leftover processes, which is slow compared with a
    // short item.
    const isGone = this.#items !== null && this.#cgroup?.isEmpty() === true;
    const leftRunning =
      this.#cause === null && !isGone
        ? await this.#endLeftovers(
            processTree,
            await findLeftovers(processTree, pid, durationMs),
            mayWait,
          )
        : 0;
    const cause = (this.#cause ??= 'exited');
    await this.#ending;
    if (this.#launch === null || cause !== 'exited')
      return this.#finish(outcomeOf(cause, exit), leftRunning, durationMs);
    const { outcome, note } = await this.#launch.end(exit);
    return this.#finish(outcome, 0, durationMs, note);
  }

  /**
   * Ends the processes that the command left behind, once they are silent and none is still working
   * on piped input, as in `> >(sort)`. With `keeps_leftovers` they go on.
   * @returns how many it ended
   */
  async #endLeftovers(
    processTree: ProcessTree,
    found: readonly ProcessRow[],
    mayWait: () => boolean,
  ): Promise<number> {
    let left = found;
    let isAtWork = true;
    let wroteAtMs = performance.now();
    const areKept = this.#order.keeps_leftovers === true;
    const untilMs = areKept ? wroteAtMs + KEPT_LEFTOVER_WAIT_MS : Infinity;
    while (left.length > 0 && isAtWork && mayWait() && performance.now() < untilMs) {
      const bytesBefore = this.#writtenBytes();
      const ticksBefore = new Map(left.map(({ pid }) => [pid, pipeReaderAt(pid)?.ticks]));
      left = await processTree.waitUntilGone(left, LEFTOVER_SETTLE_MS, []);
      const isWriting =
        this.#writtenBytes() > bytesBefore || this.#pumps.some((pump) => pump.isHeldBack);
      if (isWriting) wroteAtMs = performance.now();
      const mayCompute = performance.now() - wroteAtMs < LEFTOVER_COMPUTE_MS_MAX;
      const computes = ({ pid }: ProcessRow): boolean => {
        const reader = pipeReaderAt(pid);
        const before = ticksBefore.get(pid);
        // A process that has just closed its pipe is about to write its result and exit.
        return reader === null
          ? before !== undefined
          : reader.isBusy || reader.ticks > (before ?? 0);
      };
      isAtWork = isWriting || (mayCompute && left.some(computes));
    }
    if (left.length === 0 || this.#cause !== null) return left.length;
    if (!areKept) return processTree.end(left, LEFTOVER_GRACE_MS).then(() => left.length);
    for (const pid of this.#cgroup?.pids() ?? []) this.#cgroup?.moveOut(pid);
    for (const pump of this.#pumps) pump.keepOpen();
    return 0;
  }

  #writtenBytes(): number {
    return this.#pumps.reduce((sum, pump) => sum + pump.bytes, 0);
  }

  /** @param note a line that follows all of the command's output */
  async #finish(
    outcome: Outcome,
    leftRunning: number,
    durationMs: number,
    note?: string,
  ): Promise<RunResult> {
    for (const pump of this.#pumps) {
      if (this.#command === null) pump.end();
      else pump.drain();
    }
    await Promise.all(this.#pumps.map((pump) => pump.done));
    if (note !== undefined) this.#writeNotice(note);
    if (this.#launch !== null) await this.#launch.remove();
    const bytesOf = (stream: LogStream): number =>
      this.#pumps.find((pump) => pump.stream === stream)?.bytes ?? 0;
    return {
      outcome,
      stdout_bytes: bytesOf('stdout'),
      stderr_bytes: bytesOf('stderr'),
      truncated: this.output.isCut || this.#pumps.some((pump) => pump.truncated),
      ...(this.output.isLost ? { lost: true } : {}),
      left_running: leftRunning,
      duration_ms: durationMs,
    };
  }
}

/** What has ended a command: itself, its time limit, or a request. */
export type Cause = 'exited' | 'timeout' | 'cancelled';

export function outcomeOf(cause: Cause, exit: Exit): Outcome {
  if (cause !== 'exited') return { kind: cause, code: exit.code, signal: exit.signal };
  if (exit.signal !== null) return { kind: 'signaled', signal: exit.signal };
  return { kind: 'exited', code: exit.code ?? 0 };
}
