import type { ErrorCode } from '../../util/index.ts';
import type { JobResult } from '../rules/scheduling/origin-job.ts';

export const NOT_PLACED = {
  attempts: 0,
  queueMs: 0,
  dispatchMs: 0,
  syncMs: 0,
  route: '',
  automatic: false,
  reruns: [],
} as const;

export const CANCELLED_BEFORE_PLACEMENT: JobResult = { kind: 'cancelled', ...NOT_PLACED };

export function refusedResult(code: ErrorCode, message: string): JobResult {
  return { kind: 'refused', code, message, ...NOT_PLACED };
}

export const JOURNAL_DAMAGED =
  "this node's journal of jobs was damaged, so that it cannot know whether the command was started: it is not started again";

export const HOME_COPIED =
  'it was submitted before this MESHWORK_HOME was copied or restored, so the original may run it or have run it: it is not started here. If it has not run, submit it again';

export const VARIABLES_LOST =
  "the variables that it was submitted with are gone from this node's disk: it was not started. Submit it again";
