// Finds out by a tiny job whether Slurm takes jobs with this node's options, whether its machines see
// MESHWORK_HOME, and whether they allow views. Commands are accepted meanwhile and run without views.
// That is safe, since no command can begin on a machine that does not see the folder.
import { nowMs } from '../../platform/machine-loop.ts';
import type { Home } from '../../settings/home-paths.ts';
import type { Logger } from '../../util/index.ts';
import { launchesFolder } from './launcher.ts';
import { type MachineSurvey, notSharedText, type SlurmClient } from './slurm-client.ts';

const REPEAT_MS = 60_000;
/**
 * srun rejects a job immediately. If srun is still running after this time, Slurm has accepted the
 * job.
 */
const ACCEPTED_AFTER_MS = 10_000;
/** Matches what srun prints for a job that Slurm accepted and somebody then cancelled. */
const WITHDRAWN = /revoked|cancel/i;

export interface ClusterAccess {
  readonly client: SlurmClient;
  readonly home: Pick<Home, 'path'>;
  readonly log: Logger;
}

export class SlurmTrial {
  onViewsChanged: () => void = () => undefined;
  readonly #access: ClusterAccess;
  /** What the last job that ran has found; null before the first. */
  #survey: MachineSurvey | null = null;
  /** Why srun has rejected the last job. It would reject every command for the same reason. */
  #rejection: string | null = null;
  #running: Promise<void> | null = null;
  #endedAtMs = -Infinity;

  constructor(access: ClusterAccess) {
    this.#access = access;
  }

  /** Why no command can run on the cluster; null if nothing speaks against it so far. */
  get problem(): string | null {
    if (this.#rejection !== null) return this.#rejection;
    return this.#survey?.seesFolder === false ? notSharedText(this.#access.home.path) : null;
  }

  get whyNoViews(): string | null {
    if (this.#survey === null) return 'Slurm has not yet run the job that tries them';
    const { whyNoViews } = this.#survey;
    return whyNoViews === null ? null : `on the cluster: ${whyNoViews}`;
  }

  /** Resolves at once if no trial is under way. */
  async whenEnded(): Promise<void> {
    await this.#running;
  }

  /** The trial is repeated every REPEAT_MS until a job has seen the folder. */
  beginIfDue(): void {
    const hasPassed = this.#survey?.seesFolder === true;
    if (!hasPassed && nowMs() - this.#endedAtMs >= REPEAT_MS) this.#running ??= this.#run();
  }

  skipPause(): void {
    this.#endedAtMs = -Infinity;
  }

  async #run(): Promise<void> {
    const { client, home, log } = this.#access;
    const startMs = nowMs();
    // The job may wait long for a machine. An earlier rejection ends as soon as it is accepted.
    const acceptance = setTimeout(() => (this.#rejection = null), ACCEPTED_AFTER_MS).unref();
    const answer = await client.probe(launchesFolder(home), null);
    clearTimeout(acceptance);

    this.#endedAtMs = nowMs();
    this.#running = null;
    this.#rejection = answer.ok ? null : rejectionOf(answer.error, this.#endedAtMs - startMs);

    if (answer.ok) this.#noteSurvey(answer.value);
    else log.info('the look at the cluster has not run yet', { why: answer.error });
  }

  #noteSurvey(survey: MachineSurvey): void {
    const hadViews = this.whyNoViews === null;
    this.#survey = survey;
    const hasViews = this.whyNoViews === null;
    if (hasViews !== hadViews) this.onViewsChanged();
  }
}

/** Null if Slurm had accepted the job before it failed. */
function rejectionOf(error: string, tookMs: number): string | null {
  const wasAccepted = tookMs >= ACCEPTED_AFTER_MS || WITHDRAWN.test(error);
  return wasAccepted ? null : `${error}: see exec.launcher_options`;
}
