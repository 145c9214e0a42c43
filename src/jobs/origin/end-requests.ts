// Passes a request to end a job on to whatever holds the job at the moment.
import type { JobId } from '../../util/index.ts';
import { type ActiveJob, type EndRequest, requestEnd } from './active-job.ts';
import type { SharedStateWithEnds } from './origin-ends.ts';
import type { SharedState } from './shared-state.ts';
import type { OriginRestore } from './restore-jobs.ts';
import { CANCELLED_BEFORE_PLACEMENT } from './unplaced-results.ts';

/**
 * Begins to end a job.
 * @returns false if the job is unknown or has finished, or if this daemon is ending
 */
export function endJob(
  shared: SharedStateWithEnds,
  restore: Pick<OriginRestore, 'endIfWaiting'>,
  job: JobId,
  request: EndRequest,
): boolean {
  if (shared.isDaemonEnding()) return false;

  const active = shared.jobs.get(job);
  if (active === undefined) {
    const wasWaitingForClient = restore.endIfWaiting(job, request);
    if (wasWaitingForClient) return true;
    return endResumedJob(shared, job);
  }

  if (active.endRequest === null) shared.store.note({ e: 'cancel', job });
  requestEnd(active, request);
  interruptStage(shared, active);
  return true;
}

function interruptStage(shared: SharedStateWithEnds, { job, stage }: ActiveJob): void {
  switch (stage.at) {
    case 'accepted':
      // The request is seen before the job would go to the scheduler.
      return;
    case 'examining':
      return shared.ends.finish(job, CANCELLED_BEFORE_PLACEMENT);
    case 'scheduled':
      return shared.post({ kind: 'cancel', job });
    case 'returning':
      return shared.projects.returns.giveUp(job);
  }
}

/**
 * Ends a job that was reported with an unknown outcome, but whose node has since said that it runs.
 * @returns false for any other job
 */
function endResumedJob({ origin, store, post }: SharedState, job: JobId): boolean {
  if (!origin.resumedJobs.includes(job)) return false;

  const unresolved = store.unresolved.find(
    (attempt) => attempt.job === job && !attempt.mustBeEnded,
  );
  if (unresolved !== undefined) store.noteUnresolved({ ...unresolved, mustBeEnded: true });
  post({ kind: 'cancel', job });
  return true;
}
