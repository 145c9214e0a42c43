// The first steps of a job: a background (`durable`) job is written to the disk, and then every job
// is "prepared": its command and project are examined for placement. A failure or a cancellation on
// the way finishes the job.
import { type ErrorCode, errorCodeOf, MeshError, messageOf } from '../../util/index.ts';
import { UNREADABLE, whenThere } from '../../platform/if-there.ts';
import { reportIfBlocked, userFiles } from '../../platform/user-files.ts';
import { whatKeepsHere } from '../../commands/rules/placement-request.ts';
import type { RunObject } from '../../protocol/control-socket.ts';
import type { PreparedJob } from './preparation/job-preparation.ts';
import { NOT_PLACED, termsOf, type ActiveJob, type OriginParts } from './active-job.ts';
import type { OriginEnds } from './origin-ends.ts';
import { answerUnfinished, waitForFirstAnswer } from './client-answers.ts';
import type { JobResult } from '../rules/scheduling/origin-job.ts';

export type IntakeParts = OriginParts & { readonly ends: OriginEnds };

export function refusedResult(code: ErrorCode, message: string): JobResult {
  return { kind: 'refused', code, message, rejected: [], ...NOT_PLACED };
}

/**
 * Writes the job to the disk before it is placed, and answers the client without waiting for the
 * job's end.
 */
export async function submitDurable(
  parts: IntakeParts,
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
  await schedule(parts, active);
  await waitForFirstAnswer(parts.origin, active, result);
  if (parts.jobs.get(job) === active) answerUnfinished(parts, active);
}

export async function schedule(parts: IntakeParts, active: ActiveJob): Promise<void> {
  const { job, spec, entry } = active;
  // The job may have been cancelled while its entry was written.
  if (active.end !== null) return parts.ends.finish(job, { kind: 'cancelled', ...NOT_PLACED });
  active.stage = { at: 'reading' };
  const onBlocked = (detail: string): void => {
    if (parts.jobs.get(job) !== active) return;
    active.stage = { at: 'reading', waitsFor: detail };
    active.client?.onEvent({ kind: 'state', state: 'queued', node: null, detail });
    // A client that only waits until the job is under way gets its answer now.
    if (active.spec.durable) answerUnfinished(parts, active);
  };
  try {
    const prepared = await reportIfBlocked(() => examine(parts, active), spec.cwd, onBlocked);
    const { notices = [], silentPorts, ...submission } = prepared;
    if (parts.jobs.get(job) !== active) return;
    active.notices = [...active.notices, ...notices];
    active.silentPorts = silentPorts;
    const staysHere = whatKeepsHere(submission.placement);
    const context = submission.context;
    active.stage = {
      at: 'scheduled',
      staysHere,
      sent: null,
      syncNotices: [],
      passed: null,
      context,
    };
    parts.post({ kind: 'submit', submission: { ...submission, terms: termsOf(entry) } });
  } catch (error) {
    if (!(error instanceof MeshError))
      parts.log.error('a job could not be prepared', { job, error: messageOf(error) });
    parts.ends.finish(job, refusedResult(errorCodeOf(error), messageOf(error)));
  } finally {
    // The job was cancelled meanwhile, so what was noted about its project must be removed.
    if (parts.jobs.get(job) !== active) parts.projects?.finished(job, null);
  }
}

async function examine(parts: IntakeParts, active: ActiveJob): Promise<PreparedJob> {
  const { job, spec, environment } = active;
  const shown = environment?.['PWD'];
  if (shown?.startsWith('/') === true && shown !== spec.cwd) {
    if ((await whenThere(userFiles.realpath(shown), UNREADABLE)) === spec.cwd)
      active.shownCwd = shown;
  }
  if (spec.target.kind === 'local') await parts.marks?.onBeginsHere(spec);
  return parts.prepare(job, spec, environment);
}
