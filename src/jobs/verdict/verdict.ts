// Decides whether the end of an attempt stands, runs again here, or fails, and what is learned.
import { type Doubt, effectsOfDoubt, ORDER_OF_DOUBTS } from '../../commands/rules/doubts.ts';
import { leavesOnlyIfWorthIt } from '../../protocol/jobs/job-spec.ts';
import { ATTEMPTS_MAX, hasPassed } from '../../protocol/jobs/jobs.ts';
import { isUnchanged } from '../../protocol/sync/changes.ts';
import {
  type EndedTry,
  hasFailedByItself,
  isCutOff,
  LOST,
  UNTOLD,
} from '../rules/tries/first-try.ts';
import { isPlainFailure } from '../rules/tries/signs-of-lack.ts';
import {
  countedFailureText,
  repeatRunsHereText,
  type TrustReason,
} from '../rules/tries/try-texts.ts';
import type {
  Again,
  AttemptEnd,
  Failure,
  FinalFindings,
  Findings,
  Learned,
  Lesson,
  RoundFindings,
  TrackView,
  Verdict,
} from './facts.ts';
import { isPass, lessonsOfOutput, mayLackSomething, skippedIn } from './test-results.ts';
import { whatBothTriesTeach, whyDoubtStays } from './two-tries.ts';

/**
 * Comes before any changes are fetched, so that those of a failed try can be held. It is also the
 * last verdict on an attempt that has no changes to fetch.
 */
export function verdictAtExit(end: AttemptEnd, findings: Findings, track: TrackView): Verdict {
  const why = whyAgainForEnd(end, findings, track);
  if (why !== null) return againHere(end, findings, why);
  return { follows: 'stands', ...whatLastTryTeaches(end, findings, track) };
}

/** Comes when the changes are back. Now only what they show can cause a second try. */
export function verdictAfterLastRound(
  end: AttemptEnd,
  findings: FinalFindings,
  track: TrackView,
): Verdict {
  const { round } = findings;
  const ofHeld = markIfChangesHeld(end, round);
  const why = whyAgainForChanges(end, findings, track);
  if (why !== null) {
    const again = againHere(end, findings, why);
    return { ...again, lessons: [...ofHeld.lessons, ...again.lessons], notices: ofHeld.notices };
  }

  const ofTry = whatLastTryTeaches(end, findings, track);
  const ofNode = avoidIfCauseLiesThere(end, round);
  // If the node is to be avoided, its pass is not noted, since a pass would make it eligible again.
  const taught = ofTry.lessons.filter(({ kind }) => kind !== 'pass' || ofNode.length === 0);
  return {
    ...ofTry,
    ...(failureOf(end, round) ?? { follows: 'stands' }),
    lessons: [...ofHeld.lessons, ...ofNode, ...taught],
    notices: [...ofHeld.notices, ...ofTry.notices],
  };
}

function againHere(end: AttemptEnd, { output }: Findings, why: Again['why']): Again & Learned {
  const wasTrusted = (end.firstTry?.trust ?? null) !== null;
  const mightHaveCounted = wasTrusted ? output?.isCut === false : why.may_lack === true;
  return {
    follows: 'again here',
    why,
    mayAwaitOwnModule: wasTrusted && output?.signs.areOnlyOfModules === true,
    signs: mightHaveCounted ? output?.signs : undefined,
    lessons: lessonsOfOutput(end, output),
    notices: [],
  };
}

function whatLastTryTeaches(end: AttemptEnd, findings: Findings, track: TrackView): Learned {
  const ofTries = end.secondTry
    ? whatBothTriesTeach(end, end.secondTry, findings)
    : whatOnlyTryTeaches(end, findings, track);
  return { ...ofTries, lessons: [...lessonsOfOutput(end, findings.output), ...ofTries.lessons] };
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

  const skipped = doubtfulSkips(end, findings, track);
  if (skipped !== null) return again({ doubt: 'skipped tests', skipped }, true);

  // Behind `head`, the reader may have seen a failure that no exit code tells of.
  if (isCutOff(outcome) && end.line.checks?.codes === 'noted')
    return firstTry.isPassedLine || firstTry.trust !== null ? null : again({}, true);

  if (!firstTry.isPassedLine)
    return whyFailureCounts(end, findings, track) === null ? again({}) : null;
  const mayLack = hasFailedByItself(outcome) && mayLackSomething(end, findings.output, track);
  return mayLack ? again({ may_lack: true }) : null;
}

function whyAgainForChanges(
  end: AttemptEnd,
  findings: FinalFindings,
  track: TrackView,
): Again['why'] | null {
  const { outcome } = end;
  if (outcome === null || !end.mayRunHereAgain) return null;
  if (!needsSecondTry({ ...end, outcome, isInDoubt: true })) return null;
  const doubts = findings.round.doubts ?? [];
  if (doubts.some(({ kind }) => effectsOfDoubt(kind).ifChosen === 'exit 125')) return null;

  // Output that the line has redirected to a file could not be read before.
  const skipped = end.firstTry && doubtfulSkips(end, findings, track);
  if (skipped !== null) return { ...outcome, doubt: 'skipped tests', skipped };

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
  const mayHaveDoneNothing = line.aim === 'products' && changes != null && isUnchanged(changes);
  // A pass here adds no entry. It counts in any case, since makefiles are not read for `--local`.
  const isProof = end.isHere || (line.rerun === 'harmless' && !mayHaveDoneNothing);
  const pass: Lesson = { kind: 'pass', node, variables };
  return { lessons: isProof && end.spec.group === undefined ? [pass] : [], notices: [] };
}

/**
 * Keeps a command here from now on, if it left unasked, its own changes were held, and this machine
 * can run it. On any other node they would be held again.
 */
function markIfChangesHeld(
  { spec, line, name, canRunHere }: AttemptEnd,
  { doubts }: RoundFindings,
): Learned {
  const mayStay =
    leavesOnlyIfWorthIt(spec) && canRunHere && line.placement?.mustLeave === undefined;
  if (!mayStay || doubts?.some(isOwnHeldChange) !== true) return { lessons: [], notices: [] };

  const why = whyDoubtStays('held change', name);
  const notice = `${why}, so it runs locally from now on: run it again to have that change made here`;
  return { lessons: [{ kind: 'mark', why }], notices: [notice] };
}

/** A line that ends with 125 for a cause on the node that meshwork chose would do so each time. */
function avoidIfCauseLiesThere(end: AttemptEnd, round: RoundFindings): Lesson[] {
  const { node, line, isNodeChosen, canRunHere } = end;
  if (!isNodeChosen || !canRunHere) return [];
  if (effectsOfDoubt(failingDoubt(end, round)?.kind).liesThere !== true) return [];
  return [{ kind: 'wrong failure', node, lockfiles: line.lockfiles ?? '' }];
}

/** Whether the way in which a try has ended calls for another (T2). */
export function needsSecondTry(ended: EndedTry): boolean {
  const { outcome, leftMs = Infinity } = ended;
  const lacksVerdict = outcome === UNTOLD || outcome === LOST;
  const isInDoubt = hasFailedByItself(outcome) || lacksVerdict || ended.isInDoubt === true;
  const hasTime = leftMs > ended.tookMs;
  if (!isInDoubt || !hasTime || ended.mayHaveTakenInput || ended.isGivenUp) return false;
  return !ended.mayHaveHadSecondTry && ended.attempt < ATTEMPTS_MAX;
}

/** How many tests a pass has skipped; null unless that is more than this machine is known to skip. */
function doubtfulSkips(end: AttemptEnd, { output }: Findings, track: TrackView): number | null {
  // A user who lets a command go to another platform accepts that some tests are skipped there.
  const skipped = isPass(end) && !end.isOtherPlatform ? skippedIn(end, output) : null;
  return skipped !== null && skipped > track.skipsHere() ? skipped : null;
}

type Exit = Pick<AttemptEnd, 'job' | 'exitCode' | 'isNodeChosen'>;

const isOwnHeldChange = ({ kind, mayBeOthers }: Doubt): boolean =>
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

/** The doubt that a second try could make up for. */
function doubtForSecondTry(
  { exitCode, spec, line }: AttemptEnd,
  { round, hasDelivered }: FinalFindings,
): Doubt | undefined {
  return bindingDoubts(round, true).find((doubt) => {
    if (!isOwnHeldChange(doubt)) return exitCode === 0;
    const hasBuilt = line.aim === 'products' && exitCode === 0;
    // A formatter may fail just because it has changed a file.
    const hasExitedUnasked = leavesOnlyIfWorthIt(spec) && exitCode !== null;
    return (hasBuilt || hasExitedUnasked) && !hasDelivered;
  });
}

/** The exit code of a check stands, unless a doubt binds all jobs. */
function failingDoubt(end: Exit, round: RoundFindings): Doubt | undefined {
  const ofAll = round.doubts?.find(({ kind }) => effectsOfDoubt(kind).bindsAll);
  if (ofAll !== undefined) return ofAll;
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
