// The callers that wait for the end of a job.
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import type { JobId } from '../../util/index.ts';

const WAITS_MAX = 4096;

export class JobWaits {
  readonly #recordOf: (job: JobId) => JobRecord | null;
  /** The job that each caller waits for, by the function that answers the caller. */
  readonly #waits = new Map<() => void, JobId>();

  constructor(recordOf: (job: JobId) => JobRecord | null) {
    this.#recordOf = recordOf;
  }

  /**
   * Resolves with the job once it has finished, `waitMs` have passed or `signal` is aborted; null
   * if unknown. Resolves at once, maybe with an unfinished job, if too many callers wait.
   */
  wait(job: JobId, waitMs: number, signal?: AbortSignal): Promise<JobRecord | null> {
    const record = this.#recordOf(job);
    const isUnderWay = record !== null && record.state !== 'finished';
    const isAborted = signal?.aborted ?? false;
    const mayWait = waitMs > 0 && !isAborted && this.#waits.size < WAITS_MAX;
    if (!isUnderWay || !mayWait) return Promise.resolve(record);

    return new Promise((resolve) => {
      const answer = (): void => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', answer);
        const wasWaiting = this.#waits.delete(answer);
        if (wasWaiting) resolve(this.#recordOf(job));
      };
      const timer = setTimeout(answer, waitMs);
      this.#waits.set(answer, job);
      signal?.addEventListener('abort', answer);
    });
  }

  answerAllFor(ended: JobId): void {
    for (const [answer, job] of this.#waits) {
      if (job === ended) answer();
    }
  }
}
