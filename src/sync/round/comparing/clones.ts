// A clone is a repository in an ignored folder, such as `ext/lib` or CMake's `build/_deps/fmt-src`.
// Its `.git` takes part in a round when its files do. Where the files arrive without it, git would
// find the repository around them and act on that one, so commands are told.
import { childPath, isWithin } from '../../../protocol/sync/tree-path.ts';
import { describeFailure } from '../../repository/failure.ts';
import { INDEX } from '../../rules/git-state.ts';
import type { RoundScope } from '../../rules/round/carried-products.ts';
import {
  entryAfter,
  foldersAbove,
  pathsWhere,
  withFoldersAbove,
} from '../../rules/round/path-states.ts';
import { namesOfPaths } from '../notices/report.ts';
import type { Round } from '../running-round.ts';
import type { RoundRepositories, RoundSetup, Scans, Situation } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { Decided } from '../steps/decide.ts';

/**
 * Each clone costs every round a look at its `.git`, and its first round about twenty git
 * processes.
 */
export const CLONES_MAX = 64;

const PROJECT_ROOT = '';

/** Adds to the repositories of the scans those clones whose `.git` travels in this round. */
export async function repositoriesOfRound(
  round: Pick<RoundSetup, 'request' | 'store' | 'syncState'>,
  scans: Scans,
  states: RoundScope,
): Promise<RoundRepositories> {
  const agreedRepositories = new Set(round.syncState.repositories);
  const allClones = knownClones(agreedRepositories, scans, states);

  const clones = new Set<string>();
  for (const folder of clonesThatRulesLetTravel(scans, states, allClones)) {
    if (clones.size === CLONES_MAX) break;
    if (
      agreedRepositories.has(folder) ||
      (await mayTravelFirstTime(round.store, scans, states, folder))
    )
      clones.add(folder);
  }
  const skippedClones = new Set(allClones.filter((folder) => !clones.has(folder)));

  // `there.marks` has the fingerprints of the tree's repositories that the rules here accept.
  const takesPart = (folder: string): boolean =>
    clones.has(folder) || (folder in scans.there.marks && !skippedClones.has(folder));
  const here = { ...scans.fingerprintsHere, ...round.store.git.fingerprints([...clones]) };
  const there = Object.fromEntries(
    Object.entries(scans.allFingerprintsThere).filter(([folder]) => takesPart(folder)),
  );
  return { fingerprints: { here, there }, clones, skippedClones };
}

/**
 * Lists the clones of both endpoints. Those that have travelled before come first, so that
 * CLONES_MAX never drops one of them.
 */
function knownClones(
  agreedRepositories: ReadonlySet<string>,
  scans: Scans,
  states: RoundScope,
): string[] {
  const { clones, repositories } = scans.here;
  const isIgnoredSubfolder = (folder: string): boolean =>
    folder !== PROJECT_ROOT &&
    !repositories.includes(folder) &&
    states.ignoredRootOf(folder) !== null;

  const candidates = new Set([
    ...agreedRepositories,
    ...clones,
    ...Object.keys(scans.allFingerprintsThere),
  ]);
  return [...candidates].filter((folder) => clones.includes(folder) || isIgnoredSubfolder(folder));
}

/** Keeps the clones whose files travel, and whose `.git` the rules here let go along. */
function clonesThatRulesLetTravel(
  { here, there }: Scans,
  states: RoundScope,
  clones: readonly string[],
): string[] {
  if (!here.treeRules.git) return [];

  const overBudget = new Set(states.overBudget.map(({ name }) => name));
  const stays = (folder: string): boolean =>
    states.unportable.has(folder) ||
    overBudget.has(folder) ||
    here.excluded.has(folder) ||
    there.excluded.has(folder);

  return clones.filter((folder) => {
    const isFolder = true;
    const doFilesStay = withFoldersAbove(folder).some(stays) || here.leavesOut(folder, isFolder);
    if (doFilesStay) return false;

    // The scan here lists a clone only if its `.git` may travel.
    if (here.foldersWithGit.includes(folder)) return here.clones.includes(folder);
    return !here.leavesOut(childPath(folder, '.git'), isFolder);
  });
}

/**
 * Whether a clone without an agreed state may travel: its folder does, and its history gives away
 * no withheld secret.
 */
async function mayTravelFirstTime(
  store: ProjectStore,
  { here }: Scans,
  states: RoundScope,
  folder: string,
): Promise<boolean> {
  const isOnBothSides = states.here.has(folder) && states.there.has(folder);
  if (!isOnBothSides && !states.changed.has(folder)) return false;

  const cloneFolder = new Set([folder]);
  const secrets = pathsWhere(
    here.excluded,
    (why, path) => why === 'secret' && isWithin(path, cloneFolder),
  );
  if (secrets.length === 0) return true;

  const repository = store.git.repositories.find(folder);
  if (repository === null) return true;

  const readOrFailure = await repository.read().catch(describeFailure);
  if (typeof readOrFailure === 'string') return false;

  const isTracked = (path: string): boolean =>
    readOrFailure.state.has(INDEX + path.slice(folder.length + 1));
  return !secrets.some(isTracked);
}

const hasRepositoryAround = (folder: string, repositories: ReadonlySet<string>): boolean =>
  [PROJECT_ROOT, ...foldersAbove(folder)].some((above) => repositories.has(above));

/**
 * Returns a notice for starting jobs about the repositories here whose folder they get without
 * `.git`, for whatever reason. Call it after the round has moved git's refs.
 */
export function noticesOfMissingGit(
  { request, store, syncState }: Pick<RoundSetup, 'request' | 'store' | 'syncState'>,
  { scans, states }: Situation,
  { plan }: Decided,
  { skippedClones }: RoundRepositories,
): string[] {
  // The tree has the repositories that its scan saw, and those that this round has made since. The
  // latter are agreed by now. The agreed state of a skipped clone is old, and proves nothing.
  const syncedNow = syncState.repositories.filter((folder) => !skippedClones.has(folder));
  const repositoriesThere = new Set([...Object.keys(scans.allFingerprintsThere), ...syncedNow]);

  const isThereWithoutGit = (folder: string): boolean =>
    !repositoriesThere.has(folder) && entryAfter(plan, states.there, folder)?.kind === 'folder';
  // The scan lists every folder with a `.git`, also one whose `.git` leads to no repository.
  const isRepositoryHere = (folder: string): boolean =>
    store.git.repositories.find(folder) !== null;

  const withoutGit = scans.here.foldersWithGit
    .filter((folder) => isThereWithoutGit(folder) && hasRepositoryAround(folder, repositoriesThere))
    .filter(isRepositoryHere);
  if (withoutGit.length === 0) return [];

  const problem = `the .git of ${namesOfPaths(withoutGit)} did not go to ${request.nodeName}`;
  return [
    `${problem}, so git in such a folder there acts on the repository around it: run git commands for it here`,
  ];
}

/** Tells an ended job of the clones there whose folder is here without `.git`. */
export function reportClonesLeft(
  { request, store, report }: Pick<Round, 'request' | 'store' | 'report'>,
  { scans, jobs }: Situation,
  { skippedClones }: RoundRepositories,
): void {
  if (jobs.every(({ stage }) => stage === 'running')) return;
  const { repositories } = store.git;
  const isHereWithoutGit = (folder: string): boolean =>
    repositories.pathOfFolder(folder) !== null && !repositories.hasDotGit(folder);
  const leftThere = [...skippedClones]
    .filter((folder) => folder in scans.allFingerprintsThere)
    .filter(isHereWithoutGit);

  const consequence = 'so git in such a folder here acts on the repository around it';
  report.informIfAny(
    leftThere,
    (names) => `the .git of ${names} stayed on ${request.nodeName}, ${consequence}`,
  );
}
