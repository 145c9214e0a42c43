import { type Runner, type RunnerClient, startRunner } from '../../processes/index.ts';
import { messageOf } from '../../util/index.ts';
import type { ThisNode } from '../../mesh/index.ts';

const RESTART_MIN_MS = 200;
const RESTART_MAX_MS = 10_000;
/** If a runner lived this long before it died, the backoff for restarts is reset. */
const STABLE_MS = 60_000;

export interface RunnerHostOptions extends ThisNode {
  readonly runnerPath: string;
  /** Called when the runner has died by itself. The outcome of its commands is unknown. */
  readonly onLost: (message: string) => void;
}

/** Starts the runner (the separate process that owns all commands), and restarts it if it dies. */
export class RunnerHost {
  readonly #options: RunnerHostOptions;
  #runner: RunnerClient | null = null;
  #stopped = false;
  #failures = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: RunnerHostOptions) {
    this.#options = options;
  }

  get runner(): Runner | null {
    return this.#runner;
  }

  /**
   * Connects to an earlier daemon's runner, or starts one. The caller must then adopt or cancel the
   * attempts that the runner still has (`runner.kept`).
   * @throws MeshError
   */
  async start(): Promise<void> {
    await this.#connect();
  }

  /**
   * Connects to a runner or starts one, and another if it dies. Null if this host was stopped
   * meanwhile.
   */
  async #connect(): Promise<Runner | null> {
    const { log, home, runnerPath, config, timings: patience } = this.#options;
    const logBytesMax = config.jobs.output_max_bytes;
    const contain = config.exec.contain === 'auto';
    const startedMs = performance.now();
    const paths = { runnerPath, socketPath: home.runnerSocket, logPath: home.runnerLog };
    const runner = await startRunner({ ...paths, log, logBytesMax, contain, patience });
    if (this.#stopped) {
      await runner.close();
      return null;
    }
    this.#runner = runner;
    runner.onDied(() => {
      if (this.#stopped) return;
      this.#runner = null;
      if (performance.now() - startedMs > STABLE_MS) this.#failures = 0;
      log.error('the runner died', { pid: runner.pid });
      this.#options.onLost('the runner process died');
      this.#restartWithBackoff();
    });
    return runner;
  }

  /** Ends every process tree, then the runner. */
  async stop(): Promise<void> {
    this.#stopped = true;
    clearTimeout(this.#timer);
    await this.#runner?.close();
    this.#runner = null;
  }

  /** Leaves the runner and its attempts to the next daemon. */
  release(): void {
    this.#stopped = true;
    clearTimeout(this.#timer);
    this.#runner?.release();
    this.#runner = null;
  }

  async #replaceRunner(): Promise<void> {
    try {
      const runner = await this.#connect();
      // The new runner inherits the attempts of the dead one, whose ends have been reported
      // already.
      for (const name of runner?.kept ?? []) {
        runner?.adopt(name, {
          onStarted: () => undefined,
          onEnded: () => runner.acknowledge(name),
        });
      }
    } catch (error) {
      this.#options.log.error('the runner cannot be started', { error: messageOf(error) });
      if (!this.#stopped) this.#restartWithBackoff();
    }
  }

  #restartWithBackoff(): void {
    const waitMs = Math.min(RESTART_MAX_MS, RESTART_MIN_MS * 2 ** Math.min(this.#failures, 10));
    this.#failures += 1;
    this.#timer = setTimeout(() => void this.#replaceRunner(), waitMs);
  }
}
