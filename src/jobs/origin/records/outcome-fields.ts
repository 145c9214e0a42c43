import {
  type JobRecord,
  type LocalCause,
  NOTICE_CHARS_MAX,
} from '../../../protocol/jobs/job-record.ts';
import { isOfComparison } from '../../../protocol/jobs/job-spec.ts';
import { bounded } from '../../../util/index.ts';
import type { JobResult } from '../../rules/scheduling/origin-job.ts';
import type { Verdict } from '../../verdict/facts.ts';
import { whySecondTryStays } from '../../verdict/two-tries.ts';
import type { ActiveJob } from '../active-job.ts';
import { outcomeOfTry } from '../job-tries.ts';
import type { SharedState } from '../shared-state.ts';

type OutcomeFields = Pick<
  JobRecord,
  | 'class'
  | 'repository'
  | 'local_cause'
  | 'first_try_on'
  | 'confirms_failure'
  | 'check_code'
  | 'counted_skips'
>;

export function outcomeFieldsOf(
  { history, self }: SharedState,
  active: ActiveJob,
  result: JobResult,
  { lessons }: Verdict,
): OutcomeFields {
  const { id, root } = history.placeOf(active.spec.cwd);
  const jobClass = countedClassOf(active);
  const hasRunHere = 'place' in result && result.place?.node === self();
  const cause = hasRunHere && jobClass !== 'light' ? causeOf(active, result) : undefined;
  return {
    class: jobClass,
    repository: id === root ? undefined : id,
    local_cause: cause && boundedCause(cause),
    first_try_on: active.secondTry?.failed.name,
    confirms_failure: lessons.some(({ kind }) => kind === 'confirming try') || undefined,
    check_code: hiddenCodeOf(active, result),
    counted_skips: result.kind === 'ended' ? result.ended.counted_skips : undefined,
  };
}

/** Servers, shells, groups, compared runs and meshwork's own work have no class in their record. */
function countedClassOf({ spec, prepared }: ActiveJob): JobRecord['class'] {
  const isCommand = spec.serves === undefined && spec.shell !== true && spec.group === undefined;
  if (
    !isCommand ||
    isOfComparison(spec) ||
    prepared === null ||
    prepared.placement.slotless === true
  )
    return undefined;
  return isHostOfSplitRun(spec) ? undefined : prepared.placement.jobClass;
}

/** That job only waits here for the parts, which count by themselves. */
const isHostOfSplitRun = ({ batch, command }: ActiveJob['spec']): boolean =>
  batch !== undefined && command.kind === 'line' && command.line.includes(`--split-id=${batch}`);

const causeOf = ({ secondTry }: ActiveJob, { localCause }: JobResult): LocalCause | undefined =>
  secondTry === null
    ? localCause
    : { code: 'second_try', text: whySecondTryStays(secondTry.failed) };

const boundedCause = ({ code, text, remedy }: LocalCause): LocalCause => ({
  code,
  text: bounded(text, NOTICE_CHARS_MAX),
  remedy: remedy && bounded(remedy, NOTICE_CHARS_MAX),
});

function hiddenCodeOf(active: ActiveJob, result: JobResult): number | undefined {
  if (result.kind !== 'ended') return undefined;
  const { outcome } = result.ended;
  if (outcome.kind !== 'exited') return undefined;

  const ofChecks = outcomeOfTry(active, result.ended);
  return ofChecks.kind === 'exited' && ofChecks.code !== outcome.code ? ofChecks.code : undefined;
}
