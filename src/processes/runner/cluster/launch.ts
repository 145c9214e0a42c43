import { copyFile, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Exit } from '../../spawn.ts';
import { type Logger, messageOf, systemCodeOf } from '../../../util/index.ts';
import { LAUNCH_FILES } from '../../../protocol/jobs/launch-files.ts';
import { whenThere } from '../../../platform/files/if-there.ts';
import { pause } from '../../../platform/pause.ts';
import { userFiles } from '../../../platform/files/user-files.ts';
import type { StopSignal } from '../../../protocol/jobs/jobs.ts';
import type { RunnerRun } from '../../../protocol/runner.ts';
import { BEGUN, CHANGES, jobScript, REFUSAL, SIGNAL_PREFIX } from './job-script.ts';
import { type LaunchedEnd, launchedEnd } from './launched-end.ts';

/**
 * How often to check whether the command has begun. The interval grows, since it may wait for days.
 */
const POLL_MS_MIN = 20;
const POLL_MS_MAX = 1000;
const POLL_GROWTH = 1.2;

type LaunchSpec = NonNullable<RunnerRun['launch']>;

/**
 * A command that a launcher such as `srun` runs on another machine. Runner and script talk through
 * a shared folder.
 */
export class ClusterLaunch {
  readonly #order: RunnerRun;
  readonly #spec: LaunchSpec;
  readonly #log: Logger;
  #hasBegun: Promise<boolean> | null = null;

  constructor(order: RunnerRun, spec: LaunchSpec, log: Logger) {
    this.#order = order;
    this.#spec = spec;
    this.#log = log;
  }

  /**
   * Writes the script that the launcher is to run.
   * @returns null, or why that failed
   */
  async prepare(): Promise<string | null> {
    try {
      await rm(this.#spec.folder, { recursive: true, force: true });
      await mkdir(this.#spec.folder, { recursive: true, mode: 0o700 });
      const { change_list: changeList } = this.#spec;
      if (changeList !== undefined) await copyFile(changeList, this.#path(CHANGES));
      // The path may lead through a link that the other machines do not have.
      const order = { ...this.#order, cwd: await userFiles.realpath(this.#order.cwd) };
      await writeFile(this.#path(LAUNCH_FILES.script), jobScript(order, this.#spec), {
        mode: 0o600,
      });
      return null;
    } catch (error) {
      return `the script for the cluster cannot be written: ${messageOf(error)}. Nothing was run.`;
    }
  }

  /** Resolves once the command has begun, or its launcher has exited. Never rejects. */
  async waitUntilBegun(exited: Promise<unknown>): Promise<void> {
    const over = new AbortController();
    const stop = (): void => over.abort();
    exited.then(stop, stop);
    for (let ms = POLL_MS_MIN; !over.signal.aborted; ms = Math.min(POLL_MS_MAX, ms * POLL_GROWTH)) {
      await pause(ms, over.signal);
      // Listing the folder refreshes the cache of NFS. Asking for a single name does not.
      const names = await readdir(this.#spec.folder).catch(this.#warn);
      if (names?.includes(BEGUN) === true) return;
    }
  }

  /**
   * Asks the job's script, by a file, to send a signal to the command's process group. This never
   * rejects.
   * @returns false if the command has not begun; it is then kept from ever beginning
   */
  async signal(signal: StopSignal | 'SIGPIPE'): Promise<boolean> {
    if (!(await this.hasBegunElsePrevent())) return false;
    await writeFile(this.#path(`${SIGNAL_PREFIX}${signal}`), '').catch(this.#warn);
    return true;
  }

  async end(exit: Exit): Promise<LaunchedEnd> {
    const srunOutput = await whenThere(readFile(this.#path(LAUNCH_FILES.said), 'utf8'));
    const hasBegun = await this.hasBegunElsePrevent();
    const refusal = await whenThere(readFile(this.#path(REFUSAL), 'utf8'));
    const sharedFolders = `${this.#order.cwd} and ${dirname(this.#spec.folder)}`;
    return launchedEnd({ exit, hasBegun, refusal, srunOutput, sharedFolders });
  }

  /** Removes the launch's folder, after which the command can no longer begin. Never rejects. */
  async remove(): Promise<void> {
    await rm(this.#spec.folder, { recursive: true, force: true }).catch(this.#warn);
  }

  /**
   * Makes BEGUN, so that a script that has not begun gives up.
   * @returns true if the script made it, or may have
   */
  hasBegunElsePrevent(): Promise<boolean> {
    this.#hasBegun ??= mkdir(this.#path(BEGUN)).then(
      () => false,
      (error: unknown) => {
        if (systemCodeOf(error) !== 'EEXIST') this.#warn(error);
        return true;
      },
    );
    return this.#hasBegun;
  }

  #path(name: string): string {
    return join(this.#spec.folder, name);
  }

  readonly #warn = (error: unknown): undefined =>
    void this.#log.warn('the folder of a launch cannot be used', {
      job: this.#order.job,
      error: messageOf(error),
    });
}
