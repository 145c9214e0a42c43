import { type AttemptKey, attemptName, type NodeId, RecentMap } from '../../util/index.ts';
import type { JobAnswer, SteerQuestion } from '../../protocol/jobs/job-query.ts';
import { steeringRefusal } from '../executor/peer-access.ts';
import { errorAnswer, type ExecutorJobs } from './own-jobs.ts';
import type { ThisNode } from '../../mesh/index.ts';

/**
 * Limit of remembered pairs of a job and a node that types into it. Each pair gets one line in the
 * audit log.
 */
const AUDITED_MAX = 1024;
/**
 * Limit of remembered stopped attempts. One that ends while stopped stays until newer entries evict
 * it.
 */
const STOPPED_MAX = 1024;

export type LocalSteeringOptions = ThisNode & { readonly executorJobs: ExecutorJobs };

/**
 * Applies keystrokes, stop and continue ("steering") to the commands that run here, if the asking
 * node may do so.
 */
export class LocalSteering {
  readonly #options: LocalSteeringOptions;
  readonly #audited = new RecentMap<string, true>(AUDITED_MAX);
  readonly #stopped = new RecentMap<string, true>(STOPPED_MAX);

  constructor(options: LocalSteeringOptions) {
    this.#options = options;
  }

  /** Whether the command is stopped, according to the runner's last report. */
  isStopped(attempt: AttemptKey): boolean {
    return this.#stopped.has(attemptName(attempt));
  }

  /**
   * After a restart of the daemon, asks the runner which of the surviving commands are stopped.
   * Never rejects.
   */
  async restore(): Promise<void> {
    const runner = this.#options.runner();
    const checks = runner?.kept.map(async (attempt) => {
      const steered = await runner.steer(attempt, { act: 'look' });
      if (steered !== 'ended' && steered.stopped) this.#stopped.set(attemptName(attempt), true);
    });
    await Promise.all(checks ?? []);
  }

  /**
   * `look` only asks for the command's state, so even a node that may not steer gets it, with why
   * it is `barred`.
   */
  async answer(from: NodeId, { job, attempt, steering }: SteerQuestion): Promise<JobAnswer> {
    const { self, name: nodeName, mesh, executorJobs } = this.#options;
    const [record] = executorJobs.records(job);
    if (record === undefined || (from !== self() && record.mesh !== mesh().id)) {
      return errorAnswer('job_unknown', `${nodeName} knows no job ${job}`);
    }

    const why = steeringRefusal(this.#options, from, record.origin_id);
    const barred = why === null ? null : `${nodeName} ${why}`;
    if (barred !== null && steering.act !== 'look') return errorAnswer('not_permitted', barred);

    const runner = this.#options.runner();
    if (runner === null)
      return errorAnswer('job_unreachable', `the runner of ${nodeName} is starting again`);
    if (steering.act === 'type') this.#auditFirstTyping({ job, attempt }, from);

    const steered = await runner.steer({ job, attempt }, steering);
    if (steered === 'ended')
      return errorAnswer('job_finished', `the command of job ${job} has ended`);

    if (steered.stopped) this.#stopped.set(attemptName({ job, attempt }), true);
    else this.#stopped.delete(attemptName({ job, attempt }));
    return { kind: 'steer', steered: barred === null ? steered : { ...steered, barred } };
  }

  #auditFirstTyping({ job, attempt }: Pick<SteerQuestion, 'job' | 'attempt'>, by: NodeId): void {
    const jobAndTypist = `${job} ${by}`;
    if (this.#audited.get(jobAndTypist) !== undefined) return;
    this.#audited.set(jobAndTypist, true);
    this.#options.audit.append({ event: 'typed', job, attempt, by });
  }
}
