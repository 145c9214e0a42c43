import { resolve } from 'node:path';
import { askSplitOffer, withSplitNotices } from '../../split/offer-requests.ts';
import { splitJobOf } from '../../split/split-job.ts';
import type { ApiClient, JobHandle, JobSpec, RunObject } from '../../client/types.ts';
import type { JobOptions, JobCall } from '../job-options.ts';

export interface PlannedJob {
  /** The job that the user's words and options describe. */
  readonly asked: JobSpec;
  /** The job to submit. */
  readonly spec: JobSpec;
  /** Set for the job of a split run, which leaves its facts under this id. */
  readonly splitId: string | null;
  /** Why a command that was to be split runs whole. */
  readonly notices: readonly string[];
}

/** The first given option that a split run can't have. */
export const optionAgainstSplit = (options: JobOptions): string | undefined =>
  (['tty', 'trace', 'live'] as const).find((name) => options[name] === true);

/** @param splitFlags further options for the first process of a split run */
export async function planJob(
  api: ApiClient,
  asked: JobSpec,
  call: JobCall,
  splitFlags: readonly string[],
): Promise<PlannedJob> {
  const { options } = call;
  const mayBeAutomatic = asked.target.kind === 'bash' && optionAgainstSplit(options) === undefined;
  const isSplit =
    options.split === true || (mayBeAutomatic && (await askSplitOffer(api, asked, null)).auto);
  return isSplit
    ? planSplitRun(api, asked, call, splitFlags)
    : { asked, spec: asked, splitId: null, notices: [] };
}

export async function planSplitRun(
  api: ApiClient,
  asked: JobSpec,
  call: JobCall,
  splitFlags: readonly string[],
): Promise<PlannedJob> {
  const { junit } = call.options;
  const junitFlags = junit === undefined ? [] : [`--junit=${resolve(junit)}`];
  const specOrWhyNot = await splitJobOf(api, asked, call, [...splitFlags, ...junitFlags]);
  if (typeof specOrWhyNot !== 'string')
    return { asked, spec: specOrWhyNot, splitId: specOrWhyNot.batch, notices: [] };

  const whyWhole =
    junit === undefined ? specOrWhyNot : `${specOrWhyNot}, and ${junit} is not written`;
  return { asked, spec: asked, splitId: null, notices: [whyWhole] };
}

/** Waits for the job. If it ran whole, its result says why, or that `--split` would help. */
export async function resultOf(
  api: ApiClient,
  job: JobHandle,
  { asked, splitId, notices }: PlannedJob,
): Promise<RunObject> {
  const result = await job.result;
  return splitId === null ? withSplitNotices(api, asked, result, notices) : result;
}
