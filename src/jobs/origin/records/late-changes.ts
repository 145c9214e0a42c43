// What a record says about the changes of a late end that were to be held.
import type { JobRecord } from '../../../protocol/jobs/job-record.ts';
import type { ReturnResult } from '../../../sync/index.ts';
import { cliCommand } from '../../../util/index.ts';
import { withChanges } from './job-records.ts';
import { withoutApplyAdvice, withRemedies } from './record-notices.ts';

export interface Holding {
  /** The notice for the case that the job's changes are held; null if that case needs none. */
  readonly notice: string | null;
  /** Null if no round has settled the changes. */
  readonly returned: ReturnResult | null;
}

const isAnythingHeld = ({ notice, returned }: Holding): boolean =>
  returned === null ? notice !== null : returned.changes.held_back.length > 0;

export function withNoticeIfHeld(record: JobRecord, holding: Holding): JobRecord {
  const { notice } = holding;
  return notice !== null && isAnythingHeld(holding) ? withRemedies(record, [notice]) : record;
}

/**
 * Completes the record of the attempt itself. A job whose changes would have come home, had its
 * command not been started again, is incomplete without them.
 */
export function withHolding(
  record: JobRecord,
  holding: Holding,
  { wasStartedAgain }: { readonly wasStartedAgain: boolean },
): JobRecord {
  const { returned } = holding;
  const complete =
    returned === null ? withNoticeIfHeld(record, holding) : withChanges(record, returned);
  if (!wasStartedAgain || !isAnythingHeld(holding) || complete.error !== null) return complete;

  const { job, executed_on: node } = record;
  const remedy = `\`${cliCommand(`diff ${job}`)}\` shows it, and \`${cliCommand(`apply ${job}`)}\` applies it here`;
  const message = `what it changed on ${node} is held, since the same command was started again before its end was known: ${remedy}`;
  const error = { code: 'incomplete', kind: 'changes_wait', message } as const;
  return { ...withoutApplyAdvice(complete), error };
}
