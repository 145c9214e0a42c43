// The first step of a round finds out what differs between the project and the tree, and whether
// the tree's changes may come home at all.
import { isProductEntry } from '../../../protocol/sync/file-entry.ts';
import { folderOf } from '../../../protocol/sync/tree-path.ts';
import { clearOn } from '../../endpoint/only-copy.ts';
import type { GitRound } from '../../repository/git-round.ts';
import { changedThere, type JobInTree, whyAllHeld } from '../../rules/round/held-changes.ts';
import { isSource, pathsWhere } from '../../rules/round/path-states.ts';
import type { RoundJob, RoundRequest } from '../../thread/origin-interface.ts';
import { namesOfPaths, quotedCommand } from '../notices/report.ts';
import type { Round } from '../running-round.ts';
import type { Compared, Scans, Situation } from '../situation.ts';
import { RoundError, type ScanThere } from '../tree-client.ts';
import { repositoriesOfRound } from '../comparing/clones.ts';
import { compareAndMendAgreedState } from '../comparing/differences.ts';
import { clearLeftByTries, noteLeftByTries } from '../comparing/failed-tries.ts';
import { openGit } from './git-steps.ts';
import { clearOtherInstalls } from '../comparing/kept-dependencies.ts';
import { recoverRenames, renameFolders } from '../comparing/renaming.ts';
import { scanBoth } from '../comparing/scan-both.ts';

/**
 * After renaming folders, a pass scans again and may find more renames within them. This limits the
 * repeats.
 */
const RENAMINGS_MAX = 3;
const CHANGED_NAMES_SHOWN_MAX = 3;

/** Old files had to be removed from the tree. That has outdated the scans, and ends the pass. */
export type OnlyCleared = 'only cleared the tree';

/**
 * Scans and compares both endpoints. A folder that one of them has renamed is renamed on the other
 * at once, and both are compared again.
 * @throws RoundError if no changes may be exchanged now
 */
export async function compareEndpoints(round: Round): Promise<Situation | OnlyCleared> {
  for (let renamings = 0; ; renamings++) {
    const situation = await compareOnce(round);
    if (situation === 'only cleared the tree' || renamings === RENAMINGS_MAX) return situation;

    const { made, unstored } = await renameFolders(round, situation);
    if (made.length === 0) return withUnsteadyFiles(situation, unstored);
  }
}

function withUnsteadyFiles(situation: Situation, paths: readonly string[]): Situation {
  if (paths.length === 0) return situation;

  const unsteady = new Set([...situation.states.unsteady, ...paths]);
  return { ...situation, states: { ...situation.states, unsteady } };
}

async function compareOnce(round: Round): Promise<Situation | OnlyCleared> {
  // This pass may replace files that an earlier one has placed, so it needs its own set for `undo`.
  round.shelfWriter.closeUndoSet();

  const scans = await scanBoth(round);
  recoverRenames(round.store, round.syncState, scans);

  const jobs = round.request.jobs.map((job) => withKnownStage(job, scans.there));
  round.report.runningJobs = jobs.filter(isRunning).map(({ job }) => job);

  pauseIfTreeWasReplaced(round, scans);
  if (isCleanRun(round.request)) {
    const { isScanOutdated } = await clearIgnoredAndExcluded(round, scans);
    if (isScanOutdated) return 'only cleared the tree';
  }
  const hasClearedInstalls = await clearOtherInstalls(round, scans.here, scans.there);
  if (hasClearedInstalls) return 'only cleared the tree';

  const states = await compareAndMendAgreedState(round, scans);
  const situation = await assessSituation(round, scans, states, jobs);
  noteLeftByTries(round.syncState, situation);
  return (await clearLeftByTries(round, scans)) ? 'only cleared the tree' : situation;
}

const isRunning = ({ stage }: RoundJob): boolean => stage === 'running';

/** The tree's scan shows whether a job that was lost still runs. */
function withKnownStage(job: RoundJob, { running }: ScanThere): RoundJob & JobInTree {
  // The stage is repeated so that the compiler sees that it is not `lost`.
  if (job.stage !== 'lost') return { ...job, stage: job.stage };
  return {
    ...job,
    stage: running.includes(job.job) ? 'running' : 'interrupted',
    isAbandoned: true,
  };
}

/** An `outward` round only sends edits, so it can't set up the agreed state with a new tree. */
function pauseIfTreeWasReplaced({ request, syncState }: Round, { there }: Scans): void {
  if (request.kind === 'outward' && syncState.facts.identities?.there !== there.identity)
    throw new RoundError('paused', `the tree on ${request.nodeName} is another one`);
}

/** `--clean` gives a job a private tree, and no budget for ignored files, so that none travel. */
const isCleanRun = ({ kind, budget }: RoundRequest): boolean =>
  kind === 'overwrite' && budget === null;

async function clearIgnoredAndExcluded(
  { tree }: Round,
  { there }: Scans,
): Promise<{ readonly isScanOutdated: boolean }> {
  const ignoredRoots = pathsWhere(
    there.entries,
    (entry, path) => isProductEntry(entry) && !isProductEntry(there.entries.get(folderOf(path))),
  );
  const excluded = pathsWhere(there.excluded, (why) => why !== 'special');

  await clearOn(tree, [...ignoredRoots, ...excluded], () => 'unwanted');
  // Excluded files have no entries in the scan, so its entries still hold if only they have gone.
  return { isScanOutdated: ignoredRoots.length > 0 };
}

/**
 * Adds the state of git to the compared files, and decides whether all changes of the tree are held
 * on the shelf.
 * @throws RoundError if a rebase here, or another branch there, pauses the round
 */
async function assessSituation(
  round: Round,
  scans: Scans,
  states: Compared,
  jobs: readonly (RoundJob & JobInTree)[],
): Promise<Situation> {
  let reasonToHoldAll = reasonToDistrustTree(round, scans, states, jobs);

  const repositories = await repositoriesOfRound(round, scans, states);
  // If nothing else holds the tree's changes, only a rebase here can hold those in git.
  const reasonIfGitIsHeld = reasonToHoldAll ?? 'rebase';
  const git = await openGit(round, { scans, states, repositories }, reasonIfGitIsHeld);
  if (reasonToHoldAll === null && git.waitsForRebase) {
    pauseForRebaseUnlessTreeIsNeeded(round.request, jobs);
    reasonToHoldAll = 'rebase';
  }

  const edits = editsOnBranchThere(states, jobs, git);
  const hasEditsThere = edits.length > 0;
  const isOnOtherBranch = git.isOnOtherBranch(hasEditsThere);
  if (isOnOtherBranch && round.request.kind === 'outward')
    throw new RoundError('paused', otherBranchText(edits));

  return { scans, states, jobs, repositories, git, reasonToHoldAll, isOnOtherBranch };
}

/** Why the tree's changes may not be the finished work of jobs, and are all held; else null. */
function reasonToDistrustTree(
  { request, syncState }: Round,
  scans: Scans,
  states: Compared,
  jobs: readonly JobInTree[],
): Situation['reasonToHoldAll'] {
  if (request.kind !== 'full') return null;
  if (syncState.facts.isRestored === true) return 'restored';
  if (scans.isNewFolder) return 'no job';

  // A job may have run that this node knows nothing of, since it has lost its journal.
  const { running, isUnsettled: hasUnfetchedWork } = scans.there;
  const unknownJobMayHaveRun = running.length > 0 || (states.lacksAgreedState && hasUnfetchedWork);
  if (jobs.length === 0 && (unknownJobMayHaveRun || request.hasContainers === true)) return null;

  return whyAllHeld(jobs);
}

/**
 * Commits can't come home during a rebase here. They wait with their files: in the tree, so that a
 * later round brings them, or on the shelf if another job needs the tree.
 * @throws RoundError if they stay in the tree
 */
function pauseForRebaseUnlessTreeIsNeeded(request: RoundRequest, jobs: readonly RoundJob[]): void {
  if (request.starting.length > 0 && !jobs.some(isRunning)) return;

  const why = 'a rebase, a bisect or the like is under way here';
  const endedJob = jobs.find((job) => !isRunning(job));
  if (endedJob === undefined) throw new RoundError('paused', why);

  const apply = quotedCommand(`apply ${endedJob.job}`);
  throw new RoundError(
    'paused',
    `${why}: when it has ended, ${apply} brings the commits with their files`,
    { remedyFor: endedJob.job },
  );
}

/**
 * The edited sources that tie the tree to its present branch. A checkout leaves untracked files
 * alone, so those of a running job don't count.
 */
function editsOnBranchThere(
  states: Compared,
  jobs: readonly RoundJob[],
  git: GitRound,
): readonly string[] {
  const sources = changedThere(states).filter((path) => isSource(states, path));
  return jobs.some(isRunning) ? git.tracked(sources) : sources;
}

function otherBranchText(edits: readonly string[]): string {
  const change =
    edits.length === 0
      ? 'git has moved'
      : `${namesOfPaths(edits, CHANGED_NAMES_SHOWN_MAX)} changed`;
  return `the two sides are on different branches, and ${change} there. Go back to that branch, or start the command anew`;
}
