import type { ReasonToStay } from '../../commands/rules/reasons-to-stay.ts';
import type { PreparedJob, TrackStore } from '../../jobs/index.ts';
import { trackedSpecOf } from '../../jobs/rules/tries/first-try.ts';
import type { ApiResults } from '../../protocol/control-reports.ts';
import type { ApiParams } from '../../protocol/control-requests.ts';

/** With these, a run on another node would act on that machine. */
const BINDING: readonly ReasonToStay['kind'][] = ['outside change', 'bound recipe'];
const PROGRAMS_MAX = 64;

/** @param prepared as for `run --auto` */
export function comparisonTermsOf(prepared: PreparedJob): ApiResults['comparison_terms'] {
  const { jobClass, classReason, reasonToStay } = prepared.placement;
  // A command that stays for an earlier failure is the very one that people want to compare.
  const reason = reasonToStay?.kind === 'earlier run' ? undefined : reasonToStay;
  const byClass =
    jobClass === 'heavy' ? null : `it is not known to be a check or a build (${classReason})`;
  return {
    refusal: refusalOf(prepared),
    why_local: reason?.text ?? byClass,
    is_build: prepared.aim === 'products',
    may_meet: prepared.forComparison?.mayMeet !== false,
    programs: [...new Set(prepared.forComparison?.programs)].slice(0, PROGRAMS_MAX),
  };
}

function refusalOf({ placement, checks, forComparison }: PreparedJob): string | null {
  const { jobClass, classReason, reasonToStay, mustLeave } = placement;
  if (jobClass === 'bound') return `it is bound to this machine (${classReason})`;
  if (reasonToStay !== undefined && BINDING.includes(reasonToStay.kind))
    return `it is bound to this machine (${reasonToStay.text})`;
  if (mustLeave !== undefined) return 'it cannot run on this machine';
  if (checks === undefined || checks.codes === 'shown') return null;
  if (checks.codes === 'noted' && forComparison?.hasKnownChecks === true) return null;
  return 'the line hides the exit code of its check. Compare the check alone, without a pipe or a command behind it';
}

export function avoidDifferingNode(
  track: Pick<TrackStore, 'noteWrongFailure' | 'isRuleOn'>,
  { checks, lockfiles = '' }: PreparedJob,
  { spec, node, has_skipped: hasSkipped }: ApiParams<'node_differs'>,
): ApiResults['node_differs'] {
  track.noteWrongFailure(trackedSpecOf(spec, checks), node, lockfiles, { hasSkipped });
  return { avoided: track.isRuleOn };
}
