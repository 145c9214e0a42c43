import type { JobId } from '../../util/index.ts';
import { ASK_YOUR_USER } from '../../commands/rules/secrets/secret-files.ts';
import type { ParentJob } from '../../jobs/index.ts';
import type { ApiErrorBody } from '../../protocol/control-reports.ts';
import type { ApiRequest } from '../../protocol/control-requests.ts';
import { NESTING_MAX } from '../../protocol/jobs/job-spec.ts';

export interface NestedJobs {
  /**
   * The job's nesting depth. Null unless the job runs here, or was submitted here and is
   * unfinished.
   */
  depthOf(job: string): number | null;
  /**
   * Whether `name`, an id or the beginning of one, means a job that the job `parent` itself
   * submitted.
   */
  isWithin(name: string, parent: string): boolean;
}

const QUERY_METHODS = [
  'status',
  'doctor',
  'upkeep',
  'environment',
  'explain',
  'awaited_secrets',
  'classify',
  'split_offer',
  'circumstances',
  'estimate',
  'kept_files',
  'in_project',
];
/** A split run keeps such a log. It changes only files that its own job could change. */
const WRITE_LOG_METHODS = ['writes_open', 'writes_part_ended', 'writes_judge', 'writes_close'];
const JOB_METHODS = [
  'job',
  'wait',
  'logs',
  'cancel',
  'attach',
  'detach',
  'signal',
  'resize',
  'steer',
] as const;

const isAboutJob = (
  request: ApiRequest,
): request is Extract<ApiRequest, { method: (typeof JOB_METHODS)[number] }> =>
  JOB_METHODS.some((method) => method === request.method);

/**
 * Limits what a process inside a job may ask of the daemon; null if the request is allowed. This
 * prevents mistakes and is no security boundary, since the client itself names its `parent`.
 */
export function refusalInsideJob(
  request: ApiRequest,
  parent: string | null,
  nested: NestedJobs,
): ApiErrorBody | null {
  const depth = parent === null ? null : nested.depthOf(parent);
  if (parent === null || depth === null) return null;
  if ([...QUERY_METHODS, ...WRITE_LOG_METHODS].includes(request.method)) return null;
  // Without names, this decides nothing. A split run asks it which variables and files other nodes
  // lack.
  if (request.method === 'secrets' && request.params.files.length === 0) return null;
  if (request.method === 'variable_answers' && request.params.nodes.length === 0) return null;

  const refusal = (code: ApiErrorBody['code'], why: string) => ({
    code,
    message: `refused inside job ${parent}: ${why}`,
  });
  if (request.method === 'submit') {
    const why = `it is ${depth} jobs deep, and jobs in jobs go ${NESTING_MAX} deep at most; nothing was run`;
    return depth < NESTING_MAX ? null : refusal('nested_too_deep', why);
  }
  if (request.method === 'secrets' || request.method === 'variable_answers') {
    const why = `a job cannot decide about secrets; nothing was done. ${ASK_YOUR_USER}`;
    return refusal('not_permitted', why);
  }
  if (!isAboutJob(request))
    return refusal('not_permitted', 'a job cannot steer the mesh; nothing was done');
  if (nested.isWithin(request.params.job, parent)) return null;
  return refusal(
    'not_permitted',
    'a job may follow and end only the jobs that it submitted; nothing was done',
  );
}

/**
 * The parent of what a client submits, with the depth of the new job; null if the client runs in no
 * known job.
 */
export function parentOf(parent: string | null, nested: NestedJobs): ParentJob | null {
  const depth = parent === null ? null : nested.depthOf(parent);
  return parent === null || depth === null ? null : { job: parent as JobId, depth: depth + 1 };
}
