// Takes a submitted job to the scheduler. A failure or a cancellation on the way finishes the job.
import { whatKeepsHere } from '../../commands/rules/placement-request.ts';
import { UNREADABLE, whenThere } from '../../platform/if-there.ts';
import { reportIfBlocked, userFiles } from '../../platform/user-files.ts';
import type { RunObject } from '../../protocol/control-reports.ts';
import { runsInBackground } from '../../protocol/job-spec.ts';
import { errorCodeOf, MeshError, messageOf } from '../../util/index.ts';
import { type ActiveJob, addResultNotice, newScheduledStage } from './active-job.ts';
import { answerUnfinished, waitWhileReserving } from './client-answers.ts';
import { termsOf } from './journal/entry-conversion.ts';
import type { PartsWithEnds } from './origin-ends.ts';
import { isUnfinished, type OriginParts } from './origin-parts.ts';
import type { PreparedJob } from './preparation/job-preparation.ts';
import { CANCELLED_BEFORE_PLACEMENT, refusedResult } from './unplaced-results.ts';

/**
 * Writes the job to the disk before it is placed, and answers the client without waiting for the
 * job's end.
 */
export async function acceptBackgroundJob(
  parts: PartsWithEnds,
  active: ActiveJob,
  result: Promise<RunObject>,
): Promise<void> {
  const { job, entry } = active;
  try {
    await parts.store.noteDurably(entry);
  } catch (error) {
    const message = `the job could not be written to the disk (${messageOf(error)}); nothing was run`;
    parts.ends.finish(job, refusedResult('io', message));
    parts.store.forget(job);
    return;
  }

  active.client?.onEvent({ kind: 'accepted', job });
  await examineAndSchedule(parts, active);
  await waitWhileReserving(parts.origin, active, result);
  if (isUnfinished(parts, active)) answerUnfinished(parts, active);
}

/** Does not wait for the disk, since the job would not outlive a crash of its client's machine. */
export function acceptForegroundJob(parts: PartsWithEnds, active: ActiveJob): void {
  active.client?.onEvent({ kind: 'accepted', job: active.job });
  parts.store.note(active.entry);
  void examineAndSchedule(parts, active);
}

async function examineAndSchedule(parts: PartsWithEnds, active: ActiveJob): Promise<void> {
  const { job, spec } = active;
  // The job may have been cancelled while its entry was written.
  if (active.endRequest !== null) return parts.ends.finish(job, CANCELLED_BEFORE_PLACEMENT);

  active.stage = { at: 'examining' };
  try {
    const prepared = await reportIfBlocked(
      () => examineJob(parts, active),
      spec.cwd,
      (detail) => reportSlowDisk(parts, active, detail),
    );
    if (isUnfinished(parts, active)) submitToScheduler(parts, active, prepared);
  } catch (error) {
    if (!(error instanceof MeshError))
      parts.log.error('a job could not be prepared', { job, error: messageOf(error) });
    parts.ends.finish(job, refusedResult(errorCodeOf(error), messageOf(error)));
  } finally {
    // If the job was cancelled meanwhile, what was noted about its project must be removed.
    if (!isUnfinished(parts, active)) parts.projects?.finished(job, null);
  }
}

async function examineJob(parts: OriginParts, active: ActiveJob): Promise<PreparedJob> {
  const { job, spec, environment } = active;

  const pwd = environment?.['PWD'];
  const mayLeadThroughLinks = pwd !== undefined && pwd.startsWith('/') && pwd !== spec.cwd;
  if (mayLeadThroughLinks) {
    const realPwd = await whenThere(userFiles.realpath(pwd), UNREADABLE);
    if (realPwd === spec.cwd) active.shownCwd = pwd;
  }

  if (spec.target.kind === 'local') await parts.marks?.onBeginsHere(spec);
  return parts.prepare(job, spec, environment);
}

function reportSlowDisk(parts: OriginParts, active: ActiveJob, detail: string): void {
  if (!isUnfinished(parts, active)) return;

  active.stage = { at: 'examining', waitsFor: detail };
  active.client?.onEvent({ kind: 'state', state: 'queued', node: null, detail, is_waiting: true });
  // A client that only waits until the job is under way gets its answer now.
  if (runsInBackground(active.spec)) answerUnfinished(parts, active);
}

function submitToScheduler(parts: OriginParts, active: ActiveJob, prepared: PreparedJob): void {
  const { notices = [], silentPorts, ...submission } = prepared;
  active.prepared = prepared;
  for (const notice of notices) addResultNotice(active, notice);
  active.silentPorts = silentPorts;
  active.stage = newScheduledStage({
    context: submission.context,
    staysHere: whatKeepsHere(submission.placement),
  });

  parts.post({ kind: 'submit', submission: { ...submission, terms: termsOf(active.entry) } });
}
