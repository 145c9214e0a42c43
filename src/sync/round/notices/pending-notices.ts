// Tells jobs that have ended which of their changes stayed on the node, and why. `left-there.ts`
// finds those files, and `ways-home.ts` words how to fetch them.
import { type LeftFiles, rootAmong } from '../../rules/round/left-there.ts';
import { isSource, pathsWhere, withWholeUnits } from '../../rules/round/path-states.ts';
import type { LeftThere } from '../../../protocol/sync/changes.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import type { Round } from '../running-round.ts';
import type { Scans, Situation } from '../situation.ts';
import type { Decided } from '../steps/decide.ts';
import { handedOverMatcher } from './handed-over.ts';
import { findLeft } from './left-there.ts';
import { doubtUpdates, isUsersDatabase } from './lost-updates.ts';
import { noteUnfitBuilds, reportWrittenBeside } from './missed-products.ts';
import { doubtLostPrograms, findOutdatedHere } from './old-programs.ts';
import type { Outputs } from '../steps/out-files.ts';
import { secretsToWithdraw } from '../state/secrets-record.ts';
import type { SyncState } from '../state/sync-state.ts';
import { NAMED_PATHS_MAX, namesOfPaths, pluralize, quotedCommand, type Report } from './report.ts';
import { explainLeft } from './ways-home.ts';

const INSTALLS_NAMED_MAX = 3;
const UNREADABLE_NOTED_MAX = 256;

/**
 * Reports to ended jobs which of their changes are not here, and notes as pending those that
 * `--exclude` kept there.
 */
export async function reportAndNoteLeft(
  round: Round,
  situation: Situation,
  decided: Decided,
  outputs: Outputs,
): Promise<void> {
  if (situation.jobs.every(({ stage }) => stage === 'running')) return;
  const doProductsTravel = round.request.budget !== null;

  reportOpenHere(round, situation, decided);
  const { left, unsearchedForWrites } = await findLeft(round, situation, decided, outputs);
  const isNews = noteUnreadable(round.syncState, situation.scans);
  const outdatedHere = await findOutdatedHere(round, situation, outputs);
  reportLeftFiles(
    round,
    situation,
    left.filter(({ path }) => isNews(path)),
    outdatedHere,
  );
  noteUnfitBuilds(round, situation, left);
  reportWrittenBeside(round, situation);
  await doubtLostPrograms(round, situation, outputs, outdatedHere);
  keepExcludedPending(round.syncState, left);

  reportOpenThere(round, decided, left);
  reportNewlyUnsearched(round, unsearchedForWrites.filter(isNews));
  if (doProductsTravel) reportInstalls(round, situation.scans);
  reportInterruptedAmongOthers(round.request, round.report, situation);
}

/**
 * A path that can't be read there is named once, since it may be a database's for weeks.
 * @returns a test of whether a path is still to be named
 */
function noteUnreadable(syncState: SyncState, { there }: Scans): (path: string) => boolean {
  const named = new Set(syncState.facts.namedUnreadable);
  const unreadable = pathsWhere(there.excluded, (why) => why === 'unreadable');
  if (named.size + unreadable.length > 0)
    syncState.update({ namedUnreadable: unreadable.slice(0, UNREADABLE_NOTED_MAX) });
  return (path) => !named.has(path);
}

function reportLeftFiles(
  round: Pick<Round, 'request' | 'syncState' | 'report'>,
  situation: Situation,
  left: readonly LeftFiles[],
  outdatedHere: readonly string[],
): void {
  const { request, report } = round;
  const isHandedOver = handedOverMatcher(request);
  // These do not stay there: the round's end puts them on the shelf.
  const leavingSecrets = secretsToWithdraw(round);
  const missed = left.filter(({ path }) => !isHandedOver(path) && !leavingSecrets.includes(path));
  report.leftThere = missed.map(({ path, files, bytes }) => ({ path, files, bytes }));
  explainLeft(request, report, missed, outdatedHere, situation);
}

/**
 * What `--exclude` kept there stays due. Otherwise a command without that option would hold these
 * files back, as changes that no job has made.
 */
function keepExcludedPending(syncState: SyncState, left: readonly LeftFiles[]): void {
  for (const { path, why } of left) if (why === 'option') syncState.pending.set(path, true);
}

/** The changes of an interrupted job can't be held if they are mixed with those of other jobs. */
function reportInterruptedAmongOthers(
  request: RoundRequest,
  report: Report,
  { jobs }: Situation,
): void {
  const wasAnyInterrupted = jobs.some(({ stage, isLive }) => stage === 'interrupted' && !isLive);
  const didAnythingCome = report.returned.size + report.deleted.size > 0;
  if (jobs.length > 1 && wasAnyInterrupted && didAnythingCome) {
    report.notify(
      'only informs',
      `a command was cut off on ${request.nodeName} while others ran in the project there, ` +
        'so all that they changed came here',
    );
  }
}

const isPending = (syncState: SyncState, { postponed }: Decided, path: string): boolean =>
  postponed.has(path) && syncState.pending.get(path) === true;

/** Changes that wait for a program here to close their files count as held back. */
function reportOpenHere(
  { request, report, store, syncState }: Round,
  situation: Situation,
  decided: Decided,
): void {
  const { jobs, states } = situation;
  const blocked = [...withWholeUnits(decided.open.here, decided.units)].filter((path) =>
    isPending(syncState, decided, path),
  );
  if (blocked.length === 0) return;
  for (const path of blocked) report.held.add(path);

  // A build mostly only reads a database. That changes its files too, since SQLite empties its log.
  const hasScript = jobs.some(({ purpose }) => purpose === undefined);
  const databases = blocked.filter(
    (path) => hasScript && isUsersDatabase(store, situation, decided.units, path),
  );
  // Another item of the batch may be the program that has a database open.
  const isBatch = jobs.some(({ isItemOfBatch }) => isItemOfBatch);
  if (isBatch) doubtUpdates({ report }, databases);
  const lacksWork =
    blocked.some((path) => isSource(states, path)) || (!isBatch && databases.length > 0);

  const job = jobs[0]?.job ?? '';
  const apply = quotedCommand(`apply ${job}`);
  report.notify(
    lacksWork ? 'waiting change' : 'only informs',
    `a program here is writing to ${namesOfPaths(blocked)}, ` +
      `so what was changed in it on ${request.nodeName} is not here: ` +
      `once it is closed, ${apply} or the next command there brings the change`,
    { remedyFor: job },
  );
}

/** If a program there is writing to a file that is due, this names all that was postponed. */
function reportOpenThere(
  { request, report, syncState }: Pick<Round, 'request' | 'syncState' | 'report'>,
  decided: Decided,
  left: readonly LeftFiles[],
): void {
  const unclosed = decided.open.there.filter((path) => isPending(syncState, decided, path));
  if (unclosed.length === 0) return;
  const waiting = left.filter(({ why }) => why === 'postponed').map(({ path }) => path);
  if (waiting.length === 0) return;

  report.notifyOfLeft(
    'only informs',
    waiting.slice(0, NAMED_PATHS_MAX),
    `${namesOfPaths(waiting)} ${pluralize(waiting, 'stays', 'stay')} on ${request.nodeName} for now, ` +
      `since a program there is still writing to ${namesOfPaths(unclosed)}: ` +
      'the next command there brings it',
  );
}

/** For each tree, the paths that could not be searched for writes when jobs last ended in it. */
const unsearchedLastTime = new WeakMap<SyncState, readonly string[]>();

/**
 * Warns of left-out paths at which writes of the jobs may have gone unnoticed. A path is not named
 * to every job, but only if it was not among these the last time.
 */
function reportNewlyUnsearched(
  { request, report, syncState }: Pick<Round, 'request' | 'syncState' | 'report'>,
  unsearchedForWrites: readonly string[],
): void {
  const unsearchedBefore = unsearchedLastTime.get(syncState) ?? [];
  const newlyUnsearched = unsearchedForWrites.filter((path) => !unsearchedBefore.includes(path));
  unsearchedLastTime.set(syncState, unsearchedForWrites);

  report.informIfAny(
    newlyUnsearched,
    (names) =>
      `${names} ${pluralize(newlyUnsearched, 'is', 'are')} left out, ` +
      `and too large to search or unreadable on ${request.nodeName}: ` +
      'what commands write into that may stay there unnamed',
  );
}

/**
 * Reports dependencies that exist only there, since a command installed them there or they were
 * removed here. Those that were only there the last time, too, are not named again.
 */
function reportInstalls(
  { request, report, syncState }: Pick<Round, 'request' | 'syncState' | 'report'>,
  scans: Scans,
): void {
  // If `--out` names a file in such a folder, the tree's scan leaves out its neighbours one by one.
  const prepared = new Set(request.prepared);
  const isExpected = (path: string): boolean =>
    scans.here.entries.has(path) ||
    rootAmong(path, scans.here.excluded) !== undefined ||
    rootAmong(path, prepared) !== undefined;
  const onlyThere = pathsWhere(
    scans.there.excluded,
    (why, path) => why === 'dependency' && !isExpected(path),
  );
  const newlyOnlyThere = onlyThere.filter(
    (path) => !syncState.dependenciesOnlyThere.includes(path),
  );
  syncState.dependenciesOnlyThere = onlyThere;

  report.informIfAny(
    newlyOnlyThere,
    (names) =>
      `${names} ${pluralize(newlyOnlyThere, 'is', 'are')} installed only on ${request.nodeName}, ` +
      'and might not work here: commands here need an install here',
    INSTALLS_NAMED_MAX,
  );
}

/**
 * The paths that jobs made there and that `.meshworkignore` keeps from coming home. Later jobs go
 * to that node.
 */
export function unlistedProducts(request: RoundRequest, report: Report, scans: Scans): LeftThere[] {
  const leftNow = new Set(report.leftThere.map(({ path }) => path));
  // The size of the earlier products is no longer known. `files: 2` makes `pinsProject` treat each
  // as a folder.
  const leftEarlier = request.foldersNewerThere
    .filter((path) => !leftNow.has(path))
    .map((path) => ({ path, files: 2, bytes: 0 }));
  return [...report.leftThere, ...leftEarlier].filter(
    ({ path }) => scans.there.excluded.get(path) === 'ignore_file',
  );
}

/** Reports to a job that has ended, or to `apply`, that its commits are still on the node. */
export function reportPendingGit(
  { request, report, syncState }: Pick<Round, 'request' | 'syncState' | 'report'>,
  { jobs, git }: Situation,
): void {
  if (!syncState.facts.hasPendingGitChanges) return;
  const endedJob = jobs.find(({ stage }) => stage !== 'running');
  const isAskedFor = !request.isPeriodic && request.starting.length === 0;
  if (endedJob === undefined && !isAskedFor) return;

  const whyNotHere = `what changed in git on ${request.nodeName} is not here yet, since ${git.whyChangesStayedThere}`;
  if (endedJob === undefined)
    return report.notify('only informs', `${whyNotHere}: try again afterwards`);

  const apply = quotedCommand(`apply ${endedJob.job}`);
  const notice = `${whyNotHere}: ${apply} brings it afterwards`;
  report.notify('waiting change', notice, { remedyFor: endedJob.job });
}
