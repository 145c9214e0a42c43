import type { ProcessRow } from '../../platform/system/system-interface.ts';
import { system } from '../../platform/system/this-system.ts';
import {
  cgroupsProblem,
  findProcessOf,
  type Runner,
  type RunnerClient,
  startRunner,
} from '../../processes/index.ts';
import { messageOf } from '../../util/index.ts';
import type { ThisNode } from '../../mesh/index.ts';

const RESTART_MIN_MS = 200;
const RESTART_MAX_MS = 10_000;
/** If a runner lived this long before it died, the backoff for restarts is reset. */
const STABLE_MS = 60_000;

interface RunnerHostOptions extends ThisNode {
  readonly runnerPath: string;
  readonly isUpgrading: () => boolean;
  /** Called when the runner has died by itself. The outcome of its commands is unknown. */
  readonly onLost: (message: string) => void;
}

/**
 * Starts the runner (the separate process that owns all commands), restarts it if it dies, and
 * replaces one that is not as this daemon would start it, as after an upgrade or `service install`.
 */
export class RunnerHost {
  readonly #options: RunnerHostOptions;
  #runner: RunnerClient | null = null;
  #isStopped = false;
  #failuresInRow = 0;
  #restartTimer: NodeJS.Timeout | undefined;
  #replacement: Promise<void> = Promise.resolve();
  /** The runner that `#replacement` is about. */
  #outgoing: RunnerClient | null = null;
  /** A process that a job has left running. Without the runner, its next output would end it. */
  #leftover: ProcessRow | undefined;

  constructor(options: RunnerHostOptions) {
    this.#options = options;
  }

  get runner(): Runner | null {
    return this.#runner;
  }

  /** A replacement does not change this, not even for a moment. */
  get instance(): string {
    return (this.#runner ?? this.#outgoing)?.instance ?? 'none';
  }

  /**
   * Connects to an earlier daemon's runner, or starts one. The caller must then adopt or cancel the
   * attempts that the runner still has (`runner.kept`).
   * @throws MeshError
   */
  async start(): Promise<void> {
    await this.#connect();
  }

  /** Null while the runner is being started again. */
  get pid(): number | null {
    return this.#runner?.pid ?? null;
  }

  /** The runner, once any replacement is over; null while one that has died is started again. */
  async settledRunner(): Promise<Runner | null> {
    await this.#replacement;
    return this.#runner;
  }

  /** Why commands get no control groups; null if they do. */
  get controlGroupsProblem(): string | null {
    return cgroupsProblem(this.#runner?.pid);
  }

  /** Tells the user that jobs keep a runner with a `difference` from being replaced; else null. */
  get notice(): string | null {
    const runner = this.#runner;
    if (runner?.difference == null || (runner.isIdle && !this.#hasLeftover)) return null;

    const until = this.#hasLeftover
      ? `process ${this.#leftover?.pid}, which a job has left, has ended and no job runs`
      : 'no job runs';
    const state =
      runner.difference === 'groups'
        ? 'have the groups that the account had then'
        : 'belong to the login or service that started it, and may end with that';
    return `jobs still run in the runner of an earlier daemon, so they ${state}. That holds for new jobs too, until ${until}`;
  }

  get #hasLeftover(): boolean {
    return this.#leftover !== undefined && system.mayBeAlive(this.#leftover);
  }

  /** Whether the runner is outdated, and would be replaced if it were idle. */
  get isDueForReplacement(): boolean {
    if (this.#runner?.isOutdated !== true || this.#outgoing !== null) return false;
    // An upgrade that fails its proof goes back, and needs the old runner then.
    if (this.#options.isUpgrading()) return false;
    return !this.#hasLeftover;
  }

  /**
   * Call this only while no slot is granted, and grant none before `settledRunner` resolves.
   * @param jobs gives the jobs that have run here
   */
  replaceIfOutdated(jobs: () => ReadonlySet<string>): void {
    const runner = this.#runner;
    if (runner?.isIdle !== true || !this.isDueForReplacement) return;

    this.#outgoing = runner;
    this.#replacement = this.#replaceUnlessNeeded(runner, jobs())
      .catch((error: unknown) =>
        this.#options.log.warn('the old runner stays', { error: messageOf(error) }),
      )
      .finally(() => (this.#outgoing = null));
  }

  async #replaceUnlessNeeded(runner: RunnerClient, jobs: ReadonlySet<string>): Promise<void> {
    this.#leftover = await findProcessOf(jobs);
    if (this.#leftover !== undefined || runner !== this.#runner || !runner.isIdle) return;

    this.#options.log.info('the idle runner of an earlier daemon is replaced', { pid: runner.pid });
    this.#runner = null;
    await runner.close();
    await this.#replaceRunner(runner.instance);
  }

  /** Ends every process tree, then the runner. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    clearTimeout(this.#restartTimer);
    await this.#replacement;
    await this.#runner?.close();
    this.#runner = null;
  }

  /** Leaves the runner and its attempts to the next daemon. */
  release(): void {
    this.#isStopped = true;
    clearTimeout(this.#restartTimer);
    this.#runner?.release();
    this.#runner = null;
  }

  /** Null if this host was stopped meanwhile. */
  async #connect(instance?: string): Promise<Runner | null> {
    const startedMs = performance.now();
    const runner = await findOrStartRunner(this.#options, instance);
    if (this.#isStopped) {
      await runner.close();
      return null;
    }

    this.#runner = runner;
    runner.onDied(() => this.#onDied(runner, performance.now() - startedMs));
    return runner;
  }

  #onDied({ pid }: RunnerClient, livedMs: number): void {
    if (this.#isStopped) return;
    this.#runner = null;
    if (livedMs > STABLE_MS) this.#failuresInRow = 0;

    this.#options.log.error('the runner died', { pid });
    this.#options.onLost('the runner process died');
    this.#restartWithBackoff();
  }

  #restartWithBackoff(): void {
    const waitMs = Math.min(RESTART_MAX_MS, RESTART_MIN_MS * 2 ** this.#failuresInRow);
    this.#failuresInRow += 1;
    this.#restartTimer = setTimeout(() => void this.#replaceRunner(), waitMs);
  }

  async #replaceRunner(instance?: string): Promise<void> {
    try {
      const runner = await this.#connect(instance);
      if (runner !== null) dismissInheritedAttempts(runner);
    } catch (error) {
      this.#options.log.error('the runner cannot be started', { error: messageOf(error) });
      if (!this.#isStopped) this.#restartWithBackoff();
    }
  }
}

function findOrStartRunner(options: RunnerHostOptions, instance?: string): Promise<RunnerClient> {
  const { log, home, runnerPath, config, timings } = options;
  return startRunner({
    runnerPath,
    socketPath: home.runnerSocket,
    logPath: home.runnerLog,
    log,
    logBytesMax: config.jobs.output_max_bytes,
    contain: config.exec.contain === 'auto',
    patience: timings,
    instance,
  });
}

/** A new runner inherits the attempts of the dead one, whose ends have been reported already. */
function dismissInheritedAttempts(runner: Runner): void {
  for (const attempt of runner.kept) {
    runner.adopt(attempt, {
      onStarted: () => undefined,
      onEnded: () => runner.acknowledge(attempt),
    });
  }
}
