// Carries out the effect `check`. The state machine needs exactly one answer, so a check that
// throws or hangs ends as a refusal.
import { reportIfBlocked } from '../../platform/files/user-files.ts';
import type { JobReserve, Reason } from '../../protocol/jobs/jobs.ts';
import { reasonOf } from '../../protocol/jobs/refusal-reasons.ts';
import type { NodeId } from '../../util/index.ts';
import type { CheckResult } from '../rules/executor/executor-state.ts';
import { RESERVE_TIMEOUT_MS } from '../rules/scheduling/answer-times.ts';
import type { CallerContexts } from './caller-contexts.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';

/**
 * A check that hangs this long, more than a slow disk needs, is a final refusal. The origin asks
 * others meanwhile.
 */
const CHECK_BLOCKED_MS = 10_000;
/** A dry run is not repeated, so it is answered before it times out. */
const DRY_RUN_BLOCKED_MS = RESERVE_TIMEOUT_MS / 2;

const refusedFor = (reason: Reason): CheckResult => ({ ok: false, reasons: [reason] });

/** Checks the job, and then its caller's context. Never rejects. `from` may be this node. */
export async function checkSlotRequest(
  { check, log }: Pick<ExecutorServiceOptions, 'check' | 'log'>,
  contexts: CallerContexts,
  from: NodeId,
  request: JobReserve,
): Promise<CheckResult> {
  const checkBoth = async (): Promise<CheckResult> =>
    contexts.check(from, request, await check(from, request));

  try {
    return await refusedIfBlocked(checkBoth, request);
  } catch (error) {
    log.error('a reservation could not be judged', { job: request.job, error: String(error) });
    return refusedFor({ code: 'other', text: 'could not judge the request (see its daemon.log)' });
  }
}

function refusedIfBlocked(
  check: () => Promise<CheckResult>,
  request: JobReserve,
): Promise<CheckResult> {
  const afterMs = request.dry_run ? DRY_RUN_BLOCKED_MS : CHECK_BLOCKED_MS;
  return new Promise((resolve, reject) => {
    const refuse = (text: string): void => resolve(refusedFor(reasonOf('full', text)));
    reportIfBlocked(check, request.cwd.path, refuse, afterMs).then(resolve, reject);
  });
}
