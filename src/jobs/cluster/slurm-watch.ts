// Slurm sends no news, so it is asked again and again: for its machines, and why jobs wait.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { whenThere } from '../../platform/files/if-there.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { LAUNCH_FILES } from '../../protocol/jobs/launch-files.ts';
import { type AttemptKey, attemptName, messageOf } from '../../util/index.ts';
import { launchesFolder, openLaunches } from './launcher.ts';
import type { Machine } from './slurm-answers.ts';
import type { ClusterAccess, SlurmTrial } from './slurm-trial.ts';

/**
 * How often Slurm is polled: often after a job has started or ended, and ever less often while
 * nothing happens.
 */
const POLL_MS_MIN = 2000;
const POLL_MS_MAX = 30_000;
/** What srun prints while Slurm's queue is full. Slurm does not list such a job. */
const QUEUE_FULL = /sleeping and retrying\.?\s*$/;

export class SlurmWatch {
  /** Called when the machines have changed in more than their load. */
  onMachinesChanged: () => void = () => undefined;
  readonly #access: ClusterAccess;
  readonly #trial: SlurmTrial;
  #machines: readonly Machine[] = [];
  #waits = new Map<string, string>();
  #pollError: string | null = 'Slurm has not answered yet';
  #polledAtMs = -Infinity;
  #pauseMs = POLL_MS_MIN;
  #isPolling = false;

  constructor(access: ClusterAccess, trial: SlurmTrial) {
    this.#access = access;
    this.#trial = trial;
  }

  get machines(): readonly Machine[] {
    return this.#machines;
  }

  /** Slurm's reason for each attempt that waits, by the attempt's name. */
  get waits(): ReadonlyMap<string, string> {
    return this.#waits;
  }

  /** Why the cluster takes no commands; null if it does. */
  get problem(): string | null {
    return this.#pollError ?? this.#trial.problem;
  }

  onStarted(): void {
    this.#pauseMs = POLL_MS_MIN;
  }

  onEnded(attempt: AttemptKey): void {
    this.#waits.delete(attemptName(attempt));
    this.#pauseMs = POLL_MS_MIN;
  }

  /** Never rejects. */
  async pollIfDue(): Promise<void> {
    if (this.#isPolling || nowMs() - this.#polledAtMs < this.#pauseMs) return;
    this.#isPolling = true;
    this.#pauseMs = Math.min(POLL_MS_MAX, this.#pauseMs * 2);

    try {
      await this.#pollMachines();
      this.#waits = await this.#findWaits();
    } catch (error) {
      this.#access.log.warn('the waits in Slurm cannot be found out', { error: messageOf(error) });
    }

    this.#polledAtMs = nowMs();
    this.#isPolling = false;
  }

  async #pollMachines(): Promise<void> {
    const answer = await this.#access.client.machines();
    if (!answer.ok) return this.#notePollError(answer.error);

    const hasChanged = jsonWithoutLoad(answer.value) !== jsonWithoutLoad(this.#machines);
    this.#pollError = null;
    this.#machines = answer.value;

    if (hasChanged) this.onMachinesChanged();
    this.#trial.beginIfDue();
  }

  #notePollError(trouble: string): void {
    if (trouble !== this.#pollError) this.#access.log.warn('no commands are taken', { trouble });
    this.#pollError = trouble;

    // The trial may have failed for the same reason, so it is repeated as soon as Slurm answers.
    this.#trial.skipPause();
  }

  async #findWaits(): Promise<Map<string, string>> {
    const waits = new Map<string, string>();
    const attempts = await openLaunches(this.#access.home);
    if (attempts.length === 0 || this.#pollError !== null) return waits;

    const reasonsByJob = await this.#access.client.reasons();
    if (!reasonsByJob.ok) return waits;

    for (const attempt of attempts) {
      const [job = ''] = attempt.split('.');
      const reason = reasonsByJob.value.get(job) ?? (await this.#whyUnlisted(attempt));
      if (reason !== null) waits.set(attempt, reason);
    }
    return waits;
  }

  /** Why an attempt waits although Slurm does not list it; null if it does not wait. */
  async #whyUnlisted(attempt: string): Promise<string | null> {
    const file = join(launchesFolder(this.#access.home), attempt, LAUNCH_FILES.said);
    const saidBySrun = await whenThere(readFile(file, 'utf8'));
    return QUEUE_FULL.test(saidBySrun ?? '') ? 'its queue is full' : null;
  }
}

const jsonWithoutLoad = (machines: readonly Machine[]): string =>
  JSON.stringify(machines.map((machine) => ({ ...machine, taken: 0, idle: 0 })));
