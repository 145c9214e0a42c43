import { type JobId, RecentMap } from '../../../util/index.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';

/** Notices that hold for every job of a project are repeated after this time. */
const REPEAT_MS = 30 * 60_000;
const KEPT_MAX = 256;

/**
 * Limits how often a project's recurring notices are shown. Each session of an agent and each
 * terminal gets them once, since it has not read what another was told.
 */
export class RepeatedNotices {
  readonly #reported = new RecentMap<string, { readonly job: JobId; readonly atMs: number }>(
    KEPT_MAX,
  );
  readonly #repeatMs: number;

  constructor(repeatMs = REPEAT_MS) {
    this.#repeatMs = repeatMs;
  }

  /**
   * Returns the notices that are due, and marks them as shown. A git command gets all: they may
   * explain its output.
   */
  takeDue(
    job: JobId,
    { command, submitter }: Pick<JobSpec, 'submitter'> & Partial<Pick<JobSpec, 'command'>>,
    projectKey: string,
    notices: readonly string[],
    atMs: number,
  ): string[] {
    const line = command?.kind === 'argv' ? command.argv.join(' ') : command?.line;
    const isGit = /\bgit\b/.test(line ?? '');
    // A caller without a session is named by its shell, which may be a new one for each command.
    const reader = submitter.startsWith('cli:') ? '' : submitter;
    return notices.filter((text) => {
      const key = `${reader}\0${projectKey}\0${text}`;
      const reported = this.#reported.get(key);
      // This job's files are being sent a second time, so the job keeps the notice that it got the
      // first time.
      if (reported?.job === job) return true;
      const isDue = reported === undefined || atMs - reported.atMs >= this.#repeatMs;
      if (isDue) this.#reported.set(key, { job, atMs });
      return isDue || isGit;
    });
  }
}
