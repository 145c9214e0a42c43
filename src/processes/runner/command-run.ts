import { DURATION_MS_MAX, type Logger, messageOf, sumOf } from '../../util/index.ts';
import { pause } from '../../platform/pause.ts';
import type { LogStream } from '../../protocol/jobs/job-query.ts';
import type { TerminalSize } from '../../protocol/jobs/job-spec.ts';
import type { Outcome, RunResult, StopSignal } from '../../protocol/jobs/jobs.ts';
import type { ProcessOrder } from '../launch-description.ts';
import { countWithoutServers, findLeftovers, waitWhileLeftoversWork } from '../leftovers.ts';
import { ProcessTree } from '../process-tree.ts';
import type { NotStarted } from '../program-search.ts';
import type { Exit, Spawned, SpawnedProcess } from '../spawn.ts';
import type { AttemptOutput } from './attempt-output.ts';
import type { ClusterLaunch } from './cluster/launch.ts';
import type { CommandStarter } from './command-starter.ts';
import type { OutputStream } from './output-log.ts';
import { OutputPump, type StdinPump } from './pumps.ts';
import { CommandSteering } from './steering.ts';

/**
 * How long a launcher such as `srun` may take to exit, once the command's own grace time has
 * passed.
 */
const LAUNCHER_GRACE_MS = 2000;
/** From SIGTERM to SIGKILL for the processes that a command has left behind. */
const LEFTOVER_GRACE_MS = 500;
/**
 * With `keeps_leftovers`: how long busy leftover processes can delay the report of their command's
 * end.
 */
const KEPT_LEFTOVER_WAIT_MS = 1000;
const MESSAGE_CHARS_MAX = 500;
const NO_EXIT: Exit = { code: null, signal: null };
const ENCODER = new TextEncoder();

export type Cause = 'exited' | 'timeout' | 'cancelled';

export interface CommandHost {
  readonly starter: CommandStarter;
  /** Null if the command is the runner's child. */
  readonly launch: ClusterLaunch | null;
  readonly output: AttemptOutput;
  readonly stdin: StdinPump | null;
  readonly stopGraceMs: number;
  readonly log: Logger;
  readonly terminalSize: () => TerminalSize | null;
  readonly onSearchHangs: () => void;
  readonly onStarted: (pid: number) => void;
  readonly onOutput: (bytes: number) => void;
}

interface StartedCommand {
  readonly pid: number;
  readonly processTree: ProcessTree;
  readonly exited: Promise<Exit>;
  readonly steering: CommandSteering;
}

/** What is known of a command when its processes are gone. Its last output may be under way. */
interface CommandEnd {
  readonly outcome: Outcome;
  /** How many processes it left behind, which had to be ended. */
  readonly leftRunning?: number;
  readonly durationMs?: number;
  /** A line that follows all of the command's output. */
  readonly note?: string | undefined;
}

/**
 * One command of an attempt, from the search for its program to its last byte of output:
 *
 *     starting ──► running ──► exited ──► all gone ───► output logged ──► ended
 *         │           └─ cancel, time limit: signals, KILL ─────────┘
 *         └─ cannot start (126, 127, spawn_failed), cancelled meanwhile ──► ended
 *
 * "All gone" means that the whole process tree has ended. If several causes end a command, the
 * result names the first.
 */
export class CommandRun {
  readonly #order: ProcessOrder;
  readonly #host: CommandHost;
  /** One pump for stdout, and one for stderr unless both are one stream. */
  readonly #pumps: readonly OutputPump[];
  #started: StartedCommand | null = null;
  #cause: Cause | null = null;
  #stopSignal: StopSignal = 'SIGTERM';
  #timeLimit: NodeJS.Timeout | undefined;
  /** Settles when the signals that `end` has asked for have ended the process tree. */
  #ending: Promise<void> | null = null;
  /** It has exited within its grace time after SIGINT or SIGHUP. */
  #hasStoppedInTime = false;

  constructor(order: ProcessOrder, host: CommandHost) {
    this.#order = order;
    this.#host = host;

    const hasOneStream = order.merge || order.terminal !== null;
    const streams: OutputStream[] = hasOneStream ? ['stdout'] : ['stdout', 'stderr'];
    this.#pumps = streams.map(
      (stream) => new OutputPump(stream, host.output, order.output_bytes_max, host.log),
    );
  }

  /** Undefined until there is a process. */
  get pid(): number | undefined {
    return this.#started?.pid;
  }

  /** Undefined until there is a process. */
  get steering(): CommandSteering | undefined {
    return this.#started?.steering;
  }

  /** Resolves when the process tree is gone and all output is in the log. Never rejects. */
  async run(): Promise<RunResult> {
    try {
      const spawned = await this.#start();
      const end =
        spawned?.kind === 'spawned' ? await this.#follow(spawned) : this.#endUnstarted(spawned);
      return await this.#finish(end);
    } catch (error) {
      return this.#finish(await this.#endAfterError(error));
    }
  }

  /**
   * Sends the signal, then SIGTERM and SIGKILL to processes that stay. Does nothing if the command
   * is ending already.
   * @param signal SIGTERM goes to the whole process tree at once; any other only to the command's
   *   own process group
   */
  end(cause: 'timeout' | 'cancelled', signal: StopSignal = 'SIGTERM'): void {
    if (this.#cause !== null) return;
    this.#cause = cause;
    this.#stopSignal = signal;

    this.#host.starter.giveUpSearch();
    // If there is no process yet, `#follow` ends it as soon as there is one.
    if (this.#started !== null) this.#beginToEndProcesses(this.#started);
  }

  /**
   * Whether the command has begun. One that still waits in a cluster is kept from ever beginning.
   */
  async hasBegunElsePrevent(): Promise<boolean> {
    if (this.#started === null) return false;
    return (await this.#host.launch?.hasBegunElsePrevent()) ?? true;
  }

  /** Called when a reader has taken output, so that the command may write more. */
  onCapacity(): void {
    for (const pump of this.#pumps) pump.onCapacity();
  }

  /** Called when a reader has closed its stream. The command gets SIGPIPE at its next write. */
  onReaderGone(stream: LogStream): void {
    const { launch } = this.#host;
    const unread = this.#pumps.filter((pump) => stream === 'merged' || pump.stream === stream);
    for (const pump of unread) {
      // SIGPIPE, or the SIGHUP of a closed terminal, would end a clean-up after Ctrl-C.
      if (this.#stopSignal === 'SIGINT') pump.dropRest(() => undefined);
      else if (launch === null) pump.end();
      // A launcher would swallow the broken pipe, and the command would write for ever.
      else pump.dropRest(() => void launch.signal('SIGPIPE'));
    }
  }

  #start(): Promise<Spawned | null> {
    return this.#host.starter.start({
      order: this.#order,
      terminalSize: this.#host.terminalSize,
      isEnded: () => this.#cause !== null,
      onSearchHangs: (text) => {
        this.#host.onSearchHangs();
        this.#writeNotice(`the command ${text}`);
        this.#startTimeLimit();
      },
      onSearchOver: () => clearTimeout(this.#timeLimit),
    });
  }

  /** @param why null if the command was ended before it had a process */
  #endUnstarted(why: NotStarted | null): CommandEnd {
    this.#host.stdin?.close();
    if (why === null) return { outcome: outcomeOf(this.#cause ?? 'cancelled', NO_EXIT) };
    if (why.kind === 'failed')
      return {
        outcome: { kind: 'spawn_failed', message: why.message.slice(0, MESSAGE_CHARS_MAX) },
      };

    this.#writeNotice(why.message);
    return { outcome: { kind: 'exited', code: why.code } };
  }

  async #follow(spawned: SpawnedProcess): Promise<CommandEnd> {
    const { launch, stdin } = this.#host;
    const started = this.#noteStart(spawned);
    this.#connectStreams(spawned);
    if (this.#cause !== null) this.#beginToEndProcesses(started);

    // The wait in a cluster's queue does not count as running time.
    if (launch !== null) await launch.waitUntilBegun(started.exited);
    const startMs = performance.now();
    this.#startTimeLimit();
    const exit = await started.exited.finally(() => clearTimeout(this.#timeLimit));
    const durationMs = performance.now() - startMs;
    started.steering.close();
    stdin?.close();

    const leftRunning = this.#needsLeftoverSearch()
      ? await this.#endLeftovers(started, startMs, durationMs)
      : 0;
    const cause = (this.#cause ??= 'exited');
    await this.#ending;

    if (launch !== null && cause === 'exited') return { ...(await launch.end(exit)), durationMs };
    const inTime = this.#hasStoppedInTime ? { in_time: true } : {};
    return { outcome: { ...outcomeOf(cause, exit), ...inTime }, leftRunning, durationMs };
  }

  #noteStart(spawned: SpawnedProcess): StartedCommand {
    const { pid, exited } = spawned;
    const processTree = this.#processTreeOf(pid);
    const steering = new CommandSteering(spawned, processTree, this.#host.log);
    const started = { pid, processTree, exited, steering };
    this.#started = started;

    // The terminal's size may have changed since the start.
    const size = this.#host.terminalSize();
    if (size !== null) steering.resize(size);

    this.#host.onStarted(pid);
    return started;
  }

  #processTreeOf(leaderPid: number | null): ProcessTree {
    const { job, attempt } = this.#order;
    return new ProcessTree({ job, attempt, leaderPid }, this.#host.starter.cgroup, this.#host.log);
  }

  #connectStreams(spawned: SpawnedProcess): void {
    for (const pump of this.#pumps) {
      const source = spawned[pump.stream];
      if (source === null) pump.end();
      else pump.attach(source);
      source?.on('data', (chunk: Buffer) => this.#host.onOutput(chunk.length));
    }
    if (spawned.stdin !== null) this.#host.stdin?.attach(spawned.stdin);
  }

  #startTimeLimit(): void {
    const { timeout_ms: ms } = this.#order;
    if (ms === null) return;
    this.#timeLimit = setTimeout(() => this.end('timeout'), Math.min(ms, DURATION_MS_MAX));
  }

  #beginToEndProcesses(started: StartedCommand): void {
    this.#ending = this.#signalThenKill(started);
    started.steering.close();
    // `#follow` awaits this only after the command's exit, which would not come without a signal.
    // The scan fails, for instance, if the command has left no room for a process of `ps`.
    this.#ending.catch((error: unknown) => {
      const facts = { job: this.#order.job, error: messageOf(error) };
      this.#host.log.error('cannot end the processes of a command in order', facts);
      started.processTree.signalGroup('SIGKILL');
    });
  }

  async #signalThenKill({ processTree, exited }: StartedCommand): Promise<void> {
    const { launch, stopGraceMs } = this.#host;
    const exitOrGraceOver = async (): Promise<void> => {
      const hasExited = await Promise.race([exited.then(() => true), pause(stopGraceMs)]);
      this.#hasStoppedInTime = hasExited === true && this.#stopSignal !== 'SIGTERM';
    };

    let killAfterMs = stopGraceMs;
    if (launch !== null) {
      const hasBegun = await launch.signal(this.#stopSignal);
      if (hasBegun) await exitOrGraceOver();
      killAfterMs = LAUNCHER_GRACE_MS;
    } else if (this.#stopSignal !== 'SIGTERM') {
      const startMs = performance.now();
      processTree.signalGroup(this.#stopSignal);
      await exitOrGraceOver();
      killAfterMs = Math.max(LEFTOVER_GRACE_MS, stopGraceMs - (performance.now() - startMs));
    }

    await processTree.end(await processTree.scan(), killAfterMs);
  }

  #needsLeftoverSearch(): boolean {
    // The whole process tree is being ended already.
    if (this.#cause !== null) return false;

    // An empty control group spares the scan, which is slow compared with a short item of a group.
    const isItem = this.#order.item !== undefined;
    return !(isItem && this.#host.starter.cgroup?.isEmpty() === true);
  }

  /**
   * Ends the processes that the command has left behind, once they have done their work. With
   * `keeps_leftovers` they go on.
   * @returns how many were ended, apart from build servers
   */
  async #endLeftovers(
    { pid, processTree }: StartedCommand,
    startMs: number,
    durationMs: number,
  ): Promise<number> {
    const found = await findLeftovers(processTree, pid, durationMs);

    const areKept = this.#order.keeps_leftovers === true;
    const timeLimitAtMs = startMs + (this.#order.timeout_ms ?? Infinity);
    const waitMsMax = areKept ? KEPT_LEFTOVER_WAIT_MS : Infinity;
    const untilMs = Math.min(timeLimitAtMs, performance.now() + waitMsMax);
    const mayWait = (): boolean => this.#cause === null && performance.now() < untilMs;
    const output = {
      writtenBytes: () => sumOf(this.#pumps, (pump) => pump.bytes),
      isHeldBack: () => this.#pumps.some((pump) => pump.isHeldBack),
    };
    const leftovers = await waitWhileLeftoversWork(processTree, found, output, mayWait);
    if (leftovers.length === 0 || this.#cause !== null) return leftovers.length;

    if (areKept) {
      this.#letLeftoversGoOn();
      return 0;
    }
    const count = await countWithoutServers(leftovers);
    await processTree.end(leftovers, LEFTOVER_GRACE_MS);
    return count;
  }

  #letLeftoversGoOn(): void {
    const { cgroup } = this.#host.starter;
    for (const pid of cgroup?.pids() ?? []) cgroup?.moveOut(pid);
    for (const pump of this.#pumps) pump.keepOpen();
  }

  /**
   * The process table cannot be read, or there is a bug. Ends all processes of the command, although
   * it may never have started, and calls its outcome unknown.
   */
  async #endAfterError(error: unknown): Promise<CommandEnd> {
    const { job } = this.#order;
    const { log, stdin, stopGraceMs } = this.#host;
    const message = messageOf(error).slice(0, MESSAGE_CHARS_MAX);
    log.error('an attempt went wrong', { job, error: message });
    stdin?.close();

    const processTree = this.#started?.processTree ?? this.#processTreeOf(null);
    try {
      await processTree.end(await processTree.scan(), stopGraceMs);
    } catch (scanError) {
      log.error('cannot look for the processes of an attempt', {
        job,
        error: messageOf(scanError),
      });
      processTree.signalGroup('SIGKILL');
    }
    return { outcome: { kind: 'unknown', message } };
  }

  async #finish({
    outcome,
    leftRunning = 0,
    durationMs = 0,
    note,
  }: CommandEnd): Promise<RunResult> {
    const { launch, output } = this.#host;
    for (const pump of this.#pumps) {
      if (this.#started === null) pump.end();
      else pump.drain();
    }
    await Promise.all(this.#pumps.map((pump) => pump.done));
    if (note !== undefined) this.#writeNotice(note);
    if (launch !== null) await launch.remove();

    const bytesOf = (stream: OutputStream): number =>
      this.#pumps.find((pump) => pump.stream === stream)?.bytes ?? 0;
    return {
      outcome,
      stdout_bytes: bytesOf('stdout'),
      stderr_bytes: bytesOf('stderr'),
      truncated: output.isCut || this.#pumps.some((pump) => pump.truncated),
      ...(output.isLost ? { lost: true } : {}),
      left_running: leftRunning,
      ...(this.#order.terminal !== null && { got_keys: this.steering?.hasGotKeys === true }),
      duration_ms: durationMs,
    };
  }

  /**
   * Writes a line to the command's stderr. This bypasses the pseudo-terminal, so the CR is added
   * here.
   */
  #writeNotice(text: string): void {
    const lineEnd = this.#order.terminal === null ? '\n' : '\r\n';
    // An unfinished line of stdout counts, too, since a reader may join both streams.
    const endOfOpenLine = this.#pumps.some((pump) => pump.isMidLine) ? lineEnd : '';
    this.#pumps.at(-1)?.write(ENCODER.encode(`${endOfOpenLine}meshwork: ${text}${lineEnd}`));
  }
}

export function outcomeOf(cause: Cause, exit: Exit): Outcome {
  if (cause !== 'exited') return { kind: cause, code: exit.code, signal: exit.signal };
  if (exit.signal !== null) return { kind: 'signaled', signal: exit.signal };
  return { kind: 'exited', code: exit.code ?? 0 };
}
