// What follows the six steps of a pass: its state is stored, its jobs are told what they need to
// know, and both endpoints clean up.
import type { PlacingResult, TreeCallOf } from '../../../protocol/sync/tree-calls.ts';
import { textOfBytes } from '../../../util/index.ts';
import { pinsProject } from '../../rules/newest-products.ts';
import { overBudgetThere } from '../../rules/round/left-there.ts';
import { filesOf, isSame, isSource, pathsWhere } from '../../rules/round/path-states.ts';
import { keepStartScan } from '../state/start-scans.ts';
import { busyBuildFolders, noteLostProducts } from '../notices/missed-products.ts';
import { findOlderThere, noteProgramsThere } from '../notices/old-programs.ts';
import { findOutdatedCopies } from '../notices/outdated-copies.ts';
import {
  reportAndNoteLeft,
  reportPendingGit,
  unlistedProducts,
} from '../notices/pending-notices.ts';
import { namesOfPaths } from '../notices/report.ts';
import { startNoticesOf } from '../notices/start-notices.ts';
import { type Conclusion, NOTHING_CONCLUDED, type Round } from '../running-round.ts';
import { isTreeIdle, type Situation } from '../situation.ts';
import { takeNewsOfCopies } from '../state/agreed-updates.ts';
import { type CompletedPass, recordPass } from '../state/record-pass.ts';
import { noticesOfMissingGit, reportClonesLeft } from '../comparing/clones.ts';
import { lateDependencyNotices } from '../comparing/kept-dependencies.ts';
import { noteLargeBuilds } from '../comparing/wanted-products.ts';
import { bringOutputs } from './out-files.ts';
import { findProgramsToSetAside } from './set-aside-programs.ts';
import { CHANGED_MEANWHILE } from '../placing/place-there.ts';

const NONE_OPEN = { here: [], there: [] };

export async function concludePass(round: Round, pass: CompletedPass): Promise<Conclusion> {
  const { kind, starting } = round.request;
  const { hasPending } = recordPass(round, pass);

  const forEndedJobs = kind === 'full' ? await concludeEndedJobs(round, pass) : null;
  const forStartingJobs = starting.length > 0 ? await informStartingJobs(round, pass) : null;
  const areClocksApart = pass.situation.scans.skewMs !== 0;
  return { ...NOTHING_CONCLUDED, hasPending, areClocksApart, ...forEndedJobs, ...forStartingJobs };
}

/**
 * Brings the `--out` files of jobs that have ended, and reports which of their changes are not
 * here.
 */
async function concludeEndedJobs(
  round: Round,
  { situation, decided, placed }: CompletedPass,
): Promise<
  Pick<
    Conclusion,
    'missing' | 'unmatched' | 'overBudget' | 'hasLeftOutProducts' | 'busyBuilds' | 'olderPrograms'
  >
> {
  const outputs = await bringOutputs(round, situation);
  const missing = whyChangesAreMissing(round, [...placed.unplaced, ...outputs.unplaced]);

  noteLostProducts(round, situation, decided);
  const busyBuilds = missing === null ? busyBuildFolders(round, situation, decided) : [];

  reportPendingGit(round, situation);
  // Another round follows at once if a program is writing to a build folder, so a notice about open
  // files would be outdated.
  const toReport = busyBuilds.length === 0 ? decided : { ...decided, open: NONE_OPEN };
  await reportAndNoteLeft(round, situation, toReport, outputs);

  const unlisted = unlistedProducts(round.request, round.report, situation.scans);
  const leftThere = [...overBudgetThere(situation.states, outputs.isTaken), ...unlisted];
  const hasLeftOutProducts = unlisted.some(pinsProject);
  const overBudget = leftThere.map((left) => ({ ...left, path: textOfBytes(left.path) }));
  reportClonesLeft(round, situation, situation.repositories);
  noteLargeBuilds(round.syncState, situation);
  noteProgramsThere(round, situation);
  const olderPrograms = await findOlderThere(round, situation);
  return {
    missing,
    unmatched: outputs.unmatched,
    overBudget,
    hasLeftOutProducts,
    busyBuilds,
    olderPrograms,
  };
}

function whyChangesAreMissing(
  { report }: Round,
  unplaced: readonly (readonly [path: string, why: PlacingResult])[],
): string | null {
  if (report.whyNoRoom !== null) return `it could not be brought here (${report.whyNoRoom})`;

  const failed = unplaced.filter(([, why]) => why !== CHANGED_MEANWHILE);
  if (failed.length === 0) return null;

  const names = namesOfPaths(failed.map(([path]) => path));
  const codes = new Set(failed.map(([, code]) => code));
  return `${names} could not be written here (${[...codes].join(', ')})`;
}

/**
 * Tells starting jobs what they do not get, and notes what the tree holds before they write to it.
 */
async function informStartingJobs(round: Round, pass: CompletedPass): Promise<Partial<Conclusion>> {
  const { situation, decided } = pass;
  keepStartScan(round.syncState, situation, round.atMs);

  const { startNotices, ...lacked } = startNoticesOf(round.request, round.syncState, pass);
  const ofLateDependencies = lateDependencyNotices(round.request, situation.scans.here);
  const copies = await findOutdatedCopies(round, situation);
  const allNotices = [
    ...noticesOfMissingGit(round, situation, decided, situation.repositories),
    ...startNotices,
    ...(situation.states.loan?.notices ?? []),
    ...ofLateDependencies,
    ...copies.notices,
  ];
  return {
    ...lacked,
    ...(await findProgramsToSetAside(round, situation)),
    startNotices: allNotices,
    isTreeOutdated: lacked.isTreeOutdated === true || ofLateDependencies.length > 0,
    outdatedCopies: copies.outdated,
  };
}

/**
 * Lets both endpoints clean up. Git's index is refreshed where sources have changed, but only when
 * no git command is likely to run into its lock.
 */
export async function finishEndpoints(
  round: Round,
  pass: CompletedPass,
  conclusion: Conclusion,
): Promise<void> {
  const { request, store, tree } = round;
  const refreshesIndexHere = !request.isPeriodic && hasChangedSourcesHere(pass);
  const lastCall = await lastCallToTree(round, pass, conclusion);
  if (lastCall !== null) tree.finish(lastCall);

  const wasRoundCompleted = true;
  await Promise.all([
    store.endpoint.finish(wasRoundCompleted),
    refreshesIndexHere ? store.git.refresh(pass.situation.scans.here.repositories) : null,
  ]);
}

function hasChangedSourcesHere({ situation: { states }, decided }: CompletedPass): boolean {
  const changed = pathsWhere(decided.plan, (entry, path) => !isSame(entry, states.here.get(path)));
  return changed.some((path) => isSource(states, path));
}

/** The arguments of the round's closing call; null if the tree has nothing to learn from it. */
async function lastCallToTree(
  round: Round,
  pass: CompletedPass,
  conclusion: Conclusion,
): Promise<Omit<TreeCallOf<'finish'>, 'op'> | null> {
  const { situation, placed } = pass;
  const { scans } = situation;
  const hasSent = placed.sent.length > 0;
  const isSettled = isTreeSettled(round, situation, conclusion);
  if (!hasSent && !isSettled) return null;

  const haveAllChangesArrived = conclusion.missing === null;
  const agreed = await takeNewsOfCopies(round, situation, haveAllChangesArrived);
  const becomesSettled = isSettled && scans.there.isUnsettled;
  if (!hasSent && !becomesSettled && agreed === undefined) return null;

  const repositories = isTreeIdle(situation) ? indexesToRefreshThere(round, pass) : [];
  return { isSettled, repositories, agreed };
}

/**
 * The repositories in the tree whose git index is worth refreshing. A refresh checks every tracked
 * file, and changes nothing after a usual edit.
 */
function indexesToRefreshThere(
  { store }: Round,
  { situation: { scans, states }, decided: { plan }, placed }: CompletedPass,
): readonly string[] {
  const sources = placed.sent.filter((path) => isSource(states, path));
  const entries = new Map(sources.map((path) => [path, plan.get(path) ?? states.here.get(path)]));
  const hasOnlyFiles = [...entries.values()].every((entry) => (entry?.kind ?? 'file') === 'file');
  const { repositories } = scans.here;
  return hasOnlyFiles
    ? store.git.worthRefreshing(repositories, filesOf(entries, sources))
    : repositories;
}

/** Whether all changes of jobs have come home, and no job is about to make more. */
function isTreeSettled(
  { request, syncState }: Round,
  situation: Situation,
  { hasPending }: Conclusion,
): boolean {
  if (request.kind === 'outward' || request.starting.length > 0) return false;
  return isTreeIdle(situation) && !hasPending && !syncState.facts.mayHaveMissedChanges;
}
