import { hasSucceeded } from '../../jobs/rules/run-object.ts';
import { err, ok, type Result, nullOn } from '../../util/index.ts';
import type { BatchApi } from './batch-job.ts';

/**
 * When a batch gives up, as with GNU parallel's `--halt`: `now` ends the running jobs, `soon` lets
 * them finish.
 */
export interface Halt {
  readonly when: 'now' | 'soon';
  /** The number of failed jobs that is too many, or their percentage of the finished ones. */
  readonly failures: number;
  readonly unit: 'jobs' | 'percent';
}

/**
 * A percentage counts only once this many jobs have finished, since a share of fewer jobs means
 * little.
 */
const PERCENT_FINISHED_MIN = 3;

/** Reads `now,fail=1`, `soon,fail=3`, `soon,fail=10%`, or `never`, which gives null. */
export function parseHalt(text: string): Result<Halt | null, string> {
  if (text === 'never') return ok(null);

  const [, when, digits, percent] = /^(now|soon),fail=(\d+)(%?)$/.exec(text) ?? [];
  const failures = Number(digits);
  const unit = percent === '%' ? 'percent' : 'jobs';

  const isGood =
    Number.isSafeInteger(failures) && failures >= 1 && (unit === 'jobs' || failures <= 100);
  if (isGood) return ok({ when: when === 'now' ? 'now' : 'soon', failures, unit });
  return err(`"${text}": give now,fail=N, soon,fail=N, N% for a share of those finished, or never`);
}

export const haltReached = ({ failures, unit }: Halt, failed: number, finished: number): boolean =>
  unit === 'jobs'
    ? failed >= failures
    : finished >= PERCENT_FINISHED_MIN && failed * 100 >= failures * finished;

/** Cancels a job. It is no error if the job has finished meanwhile. */
export async function endJob(api: Pick<BatchApi, 'call'>, job: string): Promise<void> {
  await api.call('cancel', { job }).catch(nullOn('job_finished'));
}

/**
 * Enforces `halt` for jobs that were left in the background, until all have ended. Once it is
 * reached, cancels the other jobs (`now`), or only those that have not begun (`soon`). `before`
 * counts the jobs that ended earlier.
 */
export async function enforceHalt(
  api: Pick<BatchApi, 'call'>,
  halt: Halt,
  jobs: readonly string[],
  before: { readonly finished: number; readonly failed: number },
): Promise<void> {
  const unfinished = new Set(jobs);
  let { finished, failed } = before;
  let isHalted = false;

  const follow = async (job: string): Promise<void> => {
    const record = await api.call('wait', { job, wait_ms: null });
    unfinished.delete(job);
    finished += 1;
    if (!hasSucceeded(record)) failed += 1;

    if (isHalted || !haltReached(halt, failed, finished)) return;
    isHalted = true;
    await endOthers(api, halt, unfinished);
  };
  await Promise.all(jobs.map(follow));
}

async function endOthers(
  api: Pick<BatchApi, 'call'>,
  { when }: Halt,
  jobs: ReadonlySet<string>,
): Promise<void> {
  for (const job of jobs) {
    const mayFinish = when === 'soon' && (await api.call('job', { job })).state === 'running';
    if (!mayFinish) await endJob(api, job);
  }
}
