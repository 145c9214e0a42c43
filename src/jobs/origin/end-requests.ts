import type { JobId } from '../../util/index.ts';
import { type ActiveJob, type EndRequest, requestEnd } from './active-job.ts';
import type { SharedStateWithEnds } from './origin-ends.ts';
import { withoutApplyAdvice, withRemedies } from './records/record-notices.ts';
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
  if (active === undefined)
    return restore.endIfWaiting(job, request) || endUnresolvedJob(shared, job);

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
 * Ends a job that was reported with an unknown outcome, at once or when its node is back. Its changes
 * are held, also if it has ended by itself meanwhile.
 * @returns false if there is nothing to end
 */
function endUnresolvedJob(shared: SharedState, job: JobId): boolean {
  const { origin, store, projects, jobLinks, post } = shared;
  const isResumed = origin.resumedJobs.includes(job);
  const wanted = store.unresolved.find((attempt) => attempt.job === job && !attempt.mustBeEnded);
  if (wanted === undefined) return isResumed;
  // A node in reach would have said so if the job ran.
  if (!isResumed && jobLinks.executor(wanted.place.node) !== null) return false;

  store.noteUnresolved({ ...wanted, mustBeEnded: true });
  post({ kind: 'cancel', job });

  // The record has said so far that the changes come home by themselves.
  const record = store.finished.get(job);
  const advice = projects.returns.noticesOnUnknownOutcome(job, wanted.place.node);
  if (record !== undefined && advice.length > 0)
    store.replaceRecord(withRemedies(withoutApplyAdvice(record), advice));
  return true;
}
