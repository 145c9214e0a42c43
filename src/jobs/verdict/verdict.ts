// Decides whether the end of an attempt stands, runs again here, or fails, and what is learned.
import { effectsOfDoubt } from '../../commands/rules/doubts.ts';
import { leavesOnlyIfWorthIt } from '../../protocol/jobs/job-spec.ts';
import { hasPassed } from '../../protocol/jobs/jobs.ts';
import { isUnchanged } from '../../protocol/sync/changes.ts';
import { hasFailedByItself, LOST, needsSecondTry } from '../rules/tries/first-try.ts';
import { isPlainFailure } from '../rules/tries/signs-of-lack.ts';
import {
  countedFailureText,
  repeatRunsHereText,
  type TrustReason,
  whyDoubtStays,
} from '../rules/tries/try-texts.ts';
import { doubtForSecondTry, failingDoubt, failureOf, isOwnHeldChange } from './doubts.ts';
import type { Again, AttemptEnd, Findings, Learned, Lesson, TrackView, Verdict } from './facts.ts';
import { doubtfulSkips, lessonsOfOutput, mayLackSomething } from './test-results.ts';
import { whatBothTriesTeach } from './two-tries.ts';

/**
 * It is asked when an attempt has ended, so that the changes of a failed try can be held, and again
 * when the changes have come home. From then on, only a doubt about them brings a second try.
 */
export function verdictOf(end: AttemptEnd, findings: Findings, track: TrackView): Verdict {
  const { round, output } = findings;
  const ofHeld = markIfChangesHeld(end, findings);
  const ofOutput = lessonsOfOutput(end, output);

  const why = round ? whyAgainForChanges(end, findings) : whyAgainForEnd(end, findings, track);
  if (why !== null) {
    const wasTrusted = (end.firstTry?.trust ?? null) !== null;
    const mayAwaitOwnModule = wasTrusted && output?.signs.areOnlyOfModules === true;
    const mightHaveCounted = wasTrusted ? output?.isCut === false : why.may_lack === true;
    const signs = mightHaveCounted ? output?.signs : undefined;
    const lessons = [...ofHeld.lessons, ...ofOutput];
    return { ...ofHeld, follows: 'again here', why, mayAwaitOwnModule, signs, lessons };
  }

  const ofTries = end.secondTry
    ? whatBothTriesTeach(end, end.secondTry, findings)
    : whatOnlyTryTeaches(end, findings, track);
  const ofNode = avoidIfCauseLiesThere(end, findings);
  // A pass would end the avoidance.
  const taught = ofTries.lessons.filter(({ kind }) => kind !== 'pass' || ofNode.length === 0);
  return {
    ...ofTries,
    ...((round && failureOf(end, round)) ?? { follows: 'stands' }),
    lessons: [...ofHeld.lessons, ...ofNode, ...ofOutput, ...taught],
    notices: [...ofHeld.notices, ...ofTries.notices],
  };
}

function whyAgainForEnd(
  end: AttemptEnd,
  findings: Findings,
  track: TrackView,
): Again['why'] | null {
  const { outcome, firstTry } = end;
  if (outcome === null) return null;
  const again = (how: Omit<Again['why'], 'kind'>, isInDoubt = false): Again['why'] | null =>
    needsSecondTry({ ...end, outcome, isInDoubt })
      ? { ...outcome, ...how, ...(firstTry?.wasLinkPending === true && { dialog: true }) }
      : null;

  if (outcome === LOST) return end.mayRunHereAgain ? again({ mishap: 'lost' }) : null;
  if (firstTry === null) return null;

  const skipped = doubtfulSkips(end, findings.output, track);
  if (skipped !== null) return again({ doubt: 'skipped tests', skipped }, true);

  if (!firstTry.isPassedLine)
    return whyFailureCounts(end, findings, track) === null ? again({}) : null;
  const mayLack = hasFailedByItself(outcome) && mayLackSomething(end, findings.output, track);
  return mayLack ? again({ may_lack: true }) : null;
}

function whyAgainForChanges(end: AttemptEnd, findings: Findings): Again['why'] | null {
  const { outcome } = end;
  if (outcome === null || !end.mayRunHereAgain) return null;
  if (!needsSecondTry({ ...end, outcome, isInDoubt: true })) return null;

  const doubt = doubtForSecondTry(end, findings);
  return doubt === undefined ? null : { ...outcome, doubt: doubt.kind };
}

/**
 * Why the failure of a first try counts; null if it does not, or if the try has not failed.
 * Output that was not searched may have had a sign of lack.
 */
function whyFailureCounts(
  { firstTry, outcome }: AttemptEnd,
  { output }: Findings,
  track: TrackView,
): TrustReason | null {
  const trust = firstTry?.trust ?? null;
  if (trust === null || outcome === null || hasPassed(outcome)) return null;
  return output?.isCut === false && isPlainFailure(outcome, output.signs, track.signsOfPass())
    ? trust
    : null;
}

function whatOnlyTryTeaches(end: AttemptEnd, findings: Findings, track: TrackView): Learned {
  const { outcome, line, node, name, variables } = end;
  const { changes, isRepeatedHere } = findings;
  if (outcome === null || !hasPassed(outcome)) {
    if (isRepeatedHere === true) return { lessons: [], notices: [repeatRunsHereText(name)] };
    const trust = whyFailureCounts(end, findings, track);
    return { lessons: [], notices: trust === null ? [] : [countedFailureText(name, trust)] };
  }

  // A build that has changed nothing may have had nothing to do, and then proves nothing.
  const mayHaveDoneNothing = line.isRunToBuild === true && changes != null && isUnchanged(changes);
  // A pass here adds no entry. It counts in any case, since makefiles are not read for `--local`.
  const isProof = end.isHere || (line.isCheckOrBuild === true && !mayHaveDoneNothing);
  const pass: Lesson = { kind: 'pass', node, lockfiles: line.lockfiles ?? '', variables };
  return { lessons: isProof && end.spec.group === undefined ? [pass] : [], notices: [] };
}

/**
 * Keeps a command here from now on, if it left unasked, its own changes were held, and this machine
 * can run it. On any other node they would be held again.
 */
function markIfChangesHeld(
  { spec, line, name, canRunHere }: AttemptEnd,
  { round }: Findings,
): Learned {
  const mayStay =
    leavesOnlyIfWorthIt(spec) && canRunHere && line.placement?.mustLeave === undefined;
  if (!mayStay || round?.doubts?.some(isOwnHeldChange) !== true)
    return { lessons: [], notices: [] };

  const why = whyDoubtStays('held change', name);
  const notice = `${why}, so it runs locally from now on: run it again to have that change made here`;
  return { lessons: [{ kind: 'mark', why }], notices: [notice] };
}

/** A line that ends with 125 for a cause on the node that meshwork chose would do so each time. */
function avoidIfCauseLiesThere(end: AttemptEnd, { round }: Findings): Lesson[] {
  const { node, line, isNodeChosen, canRunHere } = end;
  if (round === undefined || !isNodeChosen || !canRunHere) return [];
  if (effectsOfDoubt(failingDoubt(end, round)?.kind).liesThere !== true) return [];
  return [{ kind: 'wrong failure', node, lockfiles: line.lockfiles ?? '' }];
}
