import { realPathOrNull, reportAndAnnounceIfBlocked } from '../../platform/files/user-files.ts';
import type { RunObject } from '../../protocol/control-reports.ts';
import { runsInBackground } from '../../protocol/jobs/job-spec.ts';
import { errorCodeOf, MeshError, messageOf } from '../../util/index.ts';
import { trackedSpecOf } from '../rules/tries/first-try.ts';
import { type ActiveJob, addResultNotice } from './active-job.ts';
import { announceNotice, answerUnfinished, waitWhileReserving } from './client-answers.ts';
import { termsOf } from './journal/entry-conversion.ts';
import type { SharedStateWithEnds } from './origin-ends.ts';
import { isUnfinished, type SharedState } from './shared-state.ts';
import type { PreparedJob } from './preparation/job-preparation.ts';
import { CANCELLED_BEFORE_PLACEMENT, refusedResult } from './unplaced-results.ts';

/**
 * Writes the job to the disk before it is placed, and answers the client without waiting for the
 * job's end.
 */
export async function acceptBackgroundJob(
  shared: SharedStateWithEnds,
  active: ActiveJob,
  result: Promise<RunObject>,
): Promise<void> {
  const { job, entry } = active;
  try {
    await shared.store.noteDurably(entry);
  } catch (error) {
    const message = `the job could not be written to the disk (${messageOf(error)}); nothing was run`;
    shared.ends.finish(job, refusedResult('io', message));
    shared.store.forget(job);
    return;
  }

  active.client?.onEvent({ kind: 'accepted', job });
  await examineAndSchedule(shared, active);
  await waitWhileReserving(shared.origin, active, result);
  if (isUnfinished(shared, active)) answerUnfinished(shared, active);
}

/** Does not wait for the disk, since the job would not outlive a crash of its client's machine. */
export function acceptForegroundJob(shared: SharedStateWithEnds, active: ActiveJob): void {
  active.client?.onEvent({ kind: 'accepted', job: active.job });
  shared.store.note(active.entry);
  void examineAndSchedule(shared, active);
}

async function examineAndSchedule(shared: SharedStateWithEnds, active: ActiveJob): Promise<void> {
  const { job, spec } = active;
  // The job may have been cancelled while its entry was written.
  if (active.endRequest !== null) return shared.ends.finish(job, CANCELLED_BEFORE_PLACEMENT);

  active.stage = { at: 'examining' };
  try {
    const prepared = await reportAndAnnounceIfBlocked(() => examineJob(shared, active), spec.cwd, {
      report: (detail) => reportSlowDisk(shared, active, detail),
      announce: (notice) => {
        if (isUnfinished(shared, active)) announceNotice(shared, active, notice);
      },
    });
    if (isUnfinished(shared, active)) submitToScheduler(shared, active, prepared);
  } catch (error) {
    if (!(error instanceof MeshError))
      shared.log.error('a job could not be prepared', { job, error: messageOf(error) });
    shared.ends.finish(job, refusedResult(errorCodeOf(error), messageOf(error)));
  } finally {
    // If the job was cancelled meanwhile, what was noted about its project must be removed.
    if (!isUnfinished(shared, active)) shared.projects.finished(job, null);
  }
}

async function examineJob(shared: SharedState, active: ActiveJob): Promise<PreparedJob> {
  const { job, spec, environment } = active;

  const pwd = environment?.['PWD'];
  const mayLeadThroughLinks = pwd !== undefined && pwd.startsWith('/') && pwd !== spec.cwd;
  if (mayLeadThroughLinks) {
    const realPwd = await realPathOrNull(pwd);
    if (realPwd === spec.cwd) active.shownCwd = pwd;
  }

  const prepared = await shared.prepare(job, spec, environment);
  if (spec.target.kind === 'local')
    await shared.triesByHand.onBeginsHere(trackedSpecOf(spec, prepared.checks));
  return prepared;
}

function reportSlowDisk(shared: SharedState, active: ActiveJob, detail: string): void {
  if (!isUnfinished(shared, active)) return;

  active.stage = { at: 'examining', waitsFor: detail };
  active.client?.onEvent({ kind: 'state', state: 'queued', node: null, detail, is_waiting: true });
  // A client that only waits until the job is under way gets its answer now.
  if (runsInBackground(active.spec)) answerUnfinished(shared, active);
}

function submitToScheduler(shared: SharedState, active: ActiveJob, prepared: PreparedJob): void {
  const { notices = [], silentPorts: _, ...submission } = prepared;
  active.prepared = prepared;
  for (const notice of notices) addResultNotice(active, notice);
  active.stage = { at: 'scheduled', context: submission.context };

  shared.post({ kind: 'submit', submission: { ...submission, terms: termsOf(active.entry) } });
}
