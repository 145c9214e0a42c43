// The runner ends a command that is cancelled or runs out of time. A runner that is stopped, or
// waits for a disk, does not. So the daemon notes when each command has to end, and can kill its
// processes itself.
import { nowMs } from '../../platform/machine-loop.ts';
import { killTrees, leftoverGroups } from '../../processes/index.ts';
import { attemptKey, type AttemptKey, attemptName, MS_PER_SECOND } from '../../util/index.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';

export interface Deadline {
  readonly key: AttemptKey;
  /** The outcome of a command that is ended at this deadline. */
  readonly kind: 'timeout' | 'cancelled';
  readonly atMs: number;
  /** How long the origin has stayed away, if the command is cancelled for that. */
  readonly awayMs?: number | undefined;
}

type DeadlineOptions = Pick<ExecutorServiceOptions, 'log' | 'home' | 'config'>;

export class CommandDeadlines {
  readonly #options: DeadlineOptions;
  readonly #deadlines = new Map<string, Deadline>();

  constructor(options: DeadlineOptions) {
    this.#options = options;
  }

  noteTimeLimit(attempt: AttemptKey, timeoutMs: number): void {
    this.#note({ key: attemptKey(attempt), kind: 'timeout', atMs: nowMs() + timeoutMs });
  }

  noteCancelled(attempt: AttemptKey, awayMs: number | undefined): void {
    this.#note({ key: attemptKey(attempt), kind: 'cancelled', atMs: nowMs(), awayMs });
  }

  awayMsOf(attempt: AttemptKey): number | undefined {
    return this.#deadlines.get(attemptName(attempt))?.awayMs;
  }

  forget(attempt: AttemptKey): void {
    this.#deadlines.delete(attemptName(attempt));
  }

  /**
   * Kills the commands that a silent runner should have ended by now.
   * @param onKilled called for each of them, once its processes are gone
   */
  killOverdue(onKilled: (missed: Deadline) => void): void {
    for (const deadline of this.#deadlines.values()) {
      if (deadline.atMs > nowMs()) continue;
      this.forget(deadline.key);
      void this.#kill(deadline, onKilled);
    }
  }

  #note(deadline: Deadline): void {
    this.#deadlines.set(attemptName(deadline.key), deadline);
  }

  async #kill(missed: Deadline, onKilled: (missed: Deadline) => void): Promise<void> {
    const { log, home, config } = this.#options;
    const { key, kind } = missed;
    log.warn('the runner does not answer: a command is ended without it', { ...key, kind });

    const graceMs = config.exec.stop_grace_s * MS_PER_SECOND;
    await killTrees([key], leftoverGroups(home.path, log), log, graceMs);
    onKilled(missed);
  }
}
