// Holds the doubts that rounds have raised against the table of their kinds.
import { type Doubt, effectsOfDoubt, ORDER_OF_DOUBTS } from '../../commands/rules/doubts.ts';
import { leavesOnlyIfWorthIt } from '../../protocol/jobs/job-spec.ts';
import type { AttemptEnd, Failure, Findings, RoundFindings } from './facts.ts';

type Exit = Pick<AttemptEnd, 'job' | 'exitCode' | 'isNodeChosen'>;

export const isOwnHeldChange = ({ kind, mayBeOthers }: Doubt): boolean =>
  kind === 'held change' && mayBeOthers !== true;

/** The doubts that speak against an exit code of 0. The one to be told comes first. */
function bindingDoubts({ doubts = [], doubted }: RoundFindings, isNodeChosen: boolean): Doubt[] {
  if (doubted === undefined || doubted.isLive) return [];

  const binds = ({ kind, mayBeOthers }: Doubt): boolean => {
    const { ifChosen, ifNamed, acceptedBy, bindsChecks = false } = effectsOfDoubt(kind);
    if (mayBeOthers === true || (doubted.isCheck && !bindsChecks)) return false;
    if (acceptedBy.some((option) => doubted.accepts.includes(option))) return false;
    return (isNodeChosen ? ifChosen : ifNamed) !== 'notice';
  };
  const rankOf = ({ kind }: Doubt): number => ORDER_OF_DOUBTS.indexOf(kind);
  return doubts.filter(binds).toSorted((a, b) => rankOf(a) - rankOf(b));
}

/** The doubt that a second try could make up for, unless another doubt bars that. */
export function doubtForSecondTry(
  { exitCode, spec, line }: AttemptEnd,
  { round, hasDelivered }: Findings,
): Doubt | undefined {
  const isBarred = round?.doubts?.some(({ kind }) => effectsOfDoubt(kind).ifChosen === 'exit 125');
  if (round === undefined || isBarred === true) return undefined;

  return bindingDoubts(round, true).find((doubt) => {
    if (!isOwnHeldChange(doubt)) return exitCode === 0;
    const hasBuilt = line.isRunToBuild === true && exitCode === 0;
    // A formatter may fail just because it has changed a file.
    const hasExitedUnasked = leavesOnlyIfWorthIt(spec) && exitCode !== null;
    return (hasBuilt || hasExitedUnasked) && hasDelivered !== true;
  });
}

/** The exit code of a check stands, whatever is in doubt. */
export function failingDoubt(end: Exit, round: RoundFindings): Doubt | undefined {
  if (end.exitCode !== 0 || round.doubted?.isCheck === true) return undefined;
  return bindingDoubts(round, end.isNodeChosen)[0];
}

/**
 * Why an attempt ends with 125; null if it does not. This is the whole verdict on an item of a group
 * and on an end that comes late, since neither runs again or teaches anything.
 */
export function failureOf(end: Exit, round: RoundFindings): Failure | null {
  if (round.missing !== null) return { follows: 'fails', why: round.missing, fate: round.fate };

  const doubt = failingDoubt(end, round);
  if (doubt === undefined) return null;
  const fate = effectsOfDoubt(doubt.kind).waits && ({ kind: 'waiting', job: end.job } as const);
  return { follows: 'fails', why: doubt.text, fate };
}
