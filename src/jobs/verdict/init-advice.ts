import type { ReasonToStay } from '../../commands/rules/reasons-to-stay.ts';
import type { Outcome } from '../../protocol/jobs/jobs.ts';
import type { FailedTry } from '../../protocol/jobs/journal-entries.ts';
import { LONG_WORK_S } from '../../protocol/limits.ts';
import { MS_PER_SECOND } from '../../util/index.ts';
import { whatOutcomesShow } from './two-tries.ts';

export interface RunHere {
  readonly durationMs: number;
  /** That of its checks. */
  readonly outcome: Outcome;
  readonly keptHereBy?: Pick<ReasonToStay, 'kind' | 'question'> | undefined;
  readonly firstTry?: FailedTry['outcome'] | undefined;
}

/**
 * `init` has secrets decided, lists the scripts that are checks, and has each node pass the whole
 * suite, after which a failure there counts. It mends no node, and offers no arbitrary program.
 */
export function wouldInitHelp({ durationMs, outcome, keptHereBy, firstTry }: RunHere): boolean {
  if (durationMs < LONG_WORK_S * MS_PER_SECOND) return false;
  if (firstTry === undefined)
    return keptHereBy?.kind === 'only a name' || keptHereBy?.question !== undefined;

  const { mishap, doubt, dialog, may_lack: mayLack } = firstTry;
  const hasOnlyNeverPassed = [mishap, doubt, dialog, mayLack].every((one) => one === undefined);
  return hasOnlyNeverPassed && whatOutcomesShow(firstTry, outcome) === 'fails here too';
}
