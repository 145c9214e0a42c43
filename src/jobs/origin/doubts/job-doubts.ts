// Gathers the doubts about an attempt that has ended in a tree, and tells `judgeDoubts` whether a
// second try could make up for them. The table is in `src/commands/rules/doubts.ts`.
import {
  amongOtherJobs,
  type Doubt,
  effectsOfDoubt,
  judgeDoubts,
} from '../../../commands/rules/doubts.ts';
import { isItemOfBatch, leavesOnlyIfWorthIt } from '../../../protocol/jobs/job-spec.ts';
import { hasPassed } from '../../../protocol/jobs/jobs.ts';
import { NONE_OMITTED } from '../../../protocol/sync/changes.ts';
import type { ReturnResult } from '../../../sync/index.ts';
import { cliCommand } from '../../../util/index.ts';
import { needsSecondTry, trackedSpecOf } from '../../rules/tries/first-try.ts';
import { whyDoubtStays } from '../../rules/tries/try-texts.ts';
import type { ActiveJob } from '../active-job.ts';
import { recordOfActive } from '../client-answers.ts';
import type { EndedResult } from '../groups.ts';
import { factsOfTry, mayRunHereAgain } from '../job-tries.ts';
import type { SentEnvironment } from '../sent-environment.ts';
import type { SharedState } from '../shared-state.ts';

export function withDoubtsOfJob(
  shared: SharedState,
  active: ActiveJob,
  returned: ReturnResult,
): ReturnResult {
  const ofRounds = returned.doubts ?? [];
  // To a round, the items of a group are one job.
  const isGroup = (active.spec.group?.commands.length ?? 0) > 1;
  const doubts = (isGroup ? amongOtherJobs(ofRounds, true) : ofRounds).map((doubt): Doubt => {
    const mayHaveLostToItem = doubt.kind === 'conflict' && hasItemRunHere(shared, active);
    return mayHaveLostToItem ? { ...doubt, mayBeOthers: true } : doubt;
  });
  return { ...returned, doubts };
}

/**
 * Adds the doubt about a build that has changed a tracked file under a replaced locale. Most such
 * files are right, so a build that can't run here only gets a notice.
 */
export function withDoubtOfLocale(
  shared: SharedState,
  active: ActiveJob,
  { place, automatic }: EndedResult,
  sent: SentEnvironment | null,
  returned: ReturnResult,
): ReturnResult {
  const [locale] = sent?.missingLocales ?? [];
  const mayDiffer = active.prepared?.isRunToBuild === true && returned.hasChangedTracked === true;
  if (locale === undefined || !mayDiffer || !automatic) return returned;

  const text = `it changed a tracked file on ${place.name}, which lacks your locale ${locale}, and may have sorted it otherwise: \`${cliCommand('doctor')}\` says how to install that`;
  if (!mayRunHereAgain(shared, active, place.node))
    return { ...returned, notices: [...returned.notices, text] };
  return { ...returned, doubts: [...(returned.doubts ?? []), { kind: 'other locale', text }] };
}

/** A round can't tell what another item of the batch has written here from an edit. */
function hasItemRunHere(shared: SharedState, { spec }: ActiveJob): boolean {
  if (!isItemOfBatch(spec)) return false;
  const unfinished = [...shared.jobs.values()].map((job) => recordOfActive(shared, job));
  return [...unfinished, ...shared.store.finished.values()].some(
    ({ batch, executed_on_id: node }) => batch === spec.batch && node === shared.self(),
  );
}

const isOwnHeldChange = ({ kind, mayBeOthers }: Doubt): boolean =>
  kind === 'held change' && mayBeOthers !== true;

/** The doubt for which an attempt whose changes have come back gets a second try; else null. */
export function doubtForSecondTry(
  shared: SharedState,
  active: ActiveJob,
  result: EndedResult,
  returned: ReturnResult,
): Doubt | null {
  const { doubts = [], doubted } = returned;
  if (doubted === undefined || doubts.length === 0) return null;
  if (!mayRunHereAgain(shared, active, result.place.node)) return null;
  if (!needsSecondTry({ ...factsOfTry(shared, active, result), isInDoubt: true })) return null;

  const { outcome } = result.ended;
  const mayRunAgain = (doubt: Doubt): boolean => {
    if (!isOwnHeldChange(doubt)) return hasPassed(outcome);
    const hasBuilt = active.prepared?.isRunToBuild === true && hasPassed(outcome);
    // A formatter may fail just because it has changed a file.
    const hasExitedUnasked = leavesOnlyIfWorthIt(active.spec) && outcome.kind === 'exited';
    return (hasBuilt || hasExitedUnasked) && !hasDelivered(active, returned);
  };
  const judgement = judgeDoubts(doubts, { ...doubted, isNodeChosen: true, mayRunAgain });
  return judgement?.follows === 'second try' ? judgement.doubt : null;
}

/**
 * Whether an attempt with held changes has given its user something that a second try would give
 * again. The sources that came in the last round don't count, since all of them are taken back before
 * the job ends. Products and logs can't be taken back, and sources of an earlier round may have been
 * read by now.
 */
function hasDelivered({ streams }: ActiveJob, { changes, noticeFacts }: ReturnResult): boolean {
  const { returned: written, deleted, more = NONE_OMITTED } = changes;
  const cameHome = written.length + deleted.length + more.returned + more.deleted;
  const canBeTakenBack = noticeFacts?.flatMap((fact) => fact.sourcesBrought ?? []).at(-1) ?? 0;
  return cameHome > canBeTakenBack || (streams?.passedOnOfAllAttempts.stdout ?? 0) > 0;
}

/**
 * Keeps a command here from now on, if it left unasked, its own changes were held, and this machine
 * can run it. On any other node they would be held again.
 * @returns the notice for a result that no second try replaces
 */
export function markIfChangesHeld(
  { track, origin }: SharedState,
  { spec, prepared }: ActiveJob,
  { place }: EndedResult,
  { doubts = [] }: ReturnResult,
): string[] {
  if (prepared === null || !leavesOnlyIfWorthIt(spec) || !doubts.some(isOwnHeldChange)) return [];
  const { placement, checks } = prepared;
  if (placement.mustLeave !== undefined || !origin.canRunHere(placement)) return [];

  const why = whyDoubtStays('held change', place.name);
  track.mark(trackedSpecOf(spec, checks), why);
  return [`${why}, so it runs locally from now on: run it again to have that change made here`];
}

/** A line that ends with 125 for a cause on the node that meshwork chose would do so each time. */
export function avoidIfCauseLiesThere(
  { track, origin }: SharedState,
  { spec, prepared }: ActiveJob,
  { place, ended, automatic }: EndedResult,
  { doubts = [], doubted }: ReturnResult,
): void {
  if (prepared === null || doubted === undefined || !automatic || !hasPassed(ended.outcome)) return;

  const { doubt } = judgeDoubts(doubts, { ...doubted, isNodeChosen: true }) ?? {};
  if (effectsOfDoubt(doubt?.kind).liesThere === true && origin.canRunHere(prepared.placement))
    track.noteWrongFailure(
      trackedSpecOf(spec, prepared.checks),
      place.node,
      prepared.lockfiles ?? '',
    );
}
