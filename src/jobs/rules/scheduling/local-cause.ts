// Finds the one cause for which a job runs on its origin, as data for its record. `routes.ts` tells
// the same decision as a sentence.
import { asObjection, type ReasonToStay } from '../../../commands/rules/reasons-to-stay.ts';
import type { LocalCause } from '../../../protocol/jobs/job-record.ts';
import { isEndedByListing } from '../stats/remedies.ts';
import type { Rejection } from './candidate.ts';
import { COMPARED, objectionText } from './route-text.ts';
import type { Findings } from './routes.ts';
import { stepsToLeave } from './steps-to-leave.ts';

/** The cause of a job that names this machine. */
export const askedCauseOf = ({ isOfComparison }: Findings['request']): LocalCause =>
  isOfComparison ? COMPARED : { code: 'asked', text: 'you asked for this machine' };

export function localCauseOf(findings: Findings): LocalCause {
  const { choice, ranked, missingCopies } = findings;
  const { keptHereBy, explanation } = choice;
  if (keptHereBy !== undefined) return causeOfReason(keptHereBy, findings);
  if (explanation.kind === 'rule') return { code: explanation.code, text: explanation.why };

  const [best] = ranked;
  if (best?.node.isSelf === false)
    return { code: 'full', text: `${best.node.name} could not start it at once` };
  const [withoutCopy] = missingCopies;
  if (withoutCopy !== undefined)
    return { code: 'no_copy', text: `${withoutCopy.node.name} had no copy of the project yet` };
  if (ranked.length > 1)
    return { code: 'best_here', text: 'no other node was expected to finish it sooner' };

  return causeAmong(otherNodesOf(findings), findings);
}

const otherNodesOf = ({ rejected, nodes }: Findings): Rejection[] =>
  rejected.filter(
    ({ id }) => !nodes.some((node) => node.id === id && (node.isSelf || node.state === 'left')),
  );

/** If the user can end the reason, the remedy also has the steps that a node would then need. */
function causeOfReason(reason: ReasonToStay, findings: Findings): LocalCause {
  const { kind, text, step } = reason;
  const code = kind.replaceAll(' ', '_');
  if (step === undefined && !isEndedByListing(code)) return { code, text };

  const objection = asObjection(reason).text;
  const withoutReason = otherNodesOf(findings).map((node) => ({
    ...node,
    reasons: node.reasons.filter((one) => one.text !== objection),
  }));
  const steps = stepsToLeave(findings.request, withoutReason, findings.nodes);
  const all = step === undefined ? steps : [step, ...steps];
  return { code, text, remedy: all.join('; and ') || undefined };
}

/** The cause against the node that is nearest to taking the job. */
function causeAmong(others: readonly Rejection[], { request, nodes }: Findings): LocalCause {
  const stepsOf = (node: Rejection): string[] => stepsToLeave(request, [node], nodes);
  const stepCount = (node: Rejection): number => stepsOf(node).length || Number.MAX_SAFE_INTEGER;
  const [nearest] = others.toSorted((one, other) => stepCount(one) - stepCount(other));
  if (nearest === undefined) return { code: 'no_other_node', text: 'the mesh has no other node' };

  return {
    code: nearest.reasons[0]?.code ?? 'other',
    text: objectionText(nearest.name, nearest.reasons),
    remedy: stepsOf(nearest).join('; and ') || undefined,
  };
}
