// A clone is a repository in an ignored folder, such as `ext/lib` or CMake's `build/_deps/fmt-src`.
// Its `.git` takes part in a round when its files do. Where the files arrive without it, git would
// find the repository around them and act on that one, so commands are told.
import { childPath, isWithin } from '../../../protocol/sync/tree-path.ts';
import { describeFailure } from '../../repository/failure.ts';
import { INDEX } from '../../rules/git-state.ts';
import type { RoundScope } from '../../rules/round/carried-products.ts';
import { foldersAbove, pathsWhere } from '../../rules/round/path-states.ts';
import { namesOfPaths } from '../notices/report.ts';
import type { RoundParts, RoundRepositories, Scans, Situation } from '../situation.ts';
import type { Decided } from './decide.ts';

/**
 * Each clone costs every round a look at its `.git`, and its first round about twenty git
 * processes.
 */
export const CLONES_MAX = 64;

/** Adds to the repositories of the scans those clones whose `.git` travels in this round. */
export async function repositoriesOfRound(
  parts: RoundParts,
  scans: Scans,
  states: RoundScope,
): Promise<RoundRepositories> {
  const agreed = new Set(parts.syncState.repositories);
  const allClones = knownClones(agreed, scans, states);

  const clones = new Set<string>();
  for (const folder of allClones.filter(travelCheck(parts, scans, states))) {
    if (clones.size === CLONES_MAX) break;
    if (agreed.has(folder) || (await mayTravelFirstTime(parts, scans, states, folder)))
      clones.add(folder);
  }
  const skippedClones = new Set(allClones.filter((folder) => !clones.has(folder)));

  const takesPart = (folder: string): boolean =>
    clones.has(folder) || (folder in scans.there.marks && !skippedClones.has(folder));
  const here = { ...scans.fingerprintsHere, ...parts.store.git.fingerprints([...clones]) };
  const there = Object.fromEntries(
    Object.entries(scans.allFingerprintsThere).filter(([folder]) => takesPart(folder)),
  );
  return { fingerprints: { here, there }, clones, skippedClones };
}

/** Those that have travelled before come first, so that CLONES_MAX never drops one of them. */
function knownClones(agreed: ReadonlySet<string>, scans: Scans, states: RoundScope): string[] {
  const { clones, repositories } = scans.here;
  const isIgnored = (folder: string): boolean =>
    folder !== '' && !repositories.includes(folder) && states.ignoredRootOf(folder) !== null;

  const known = new Set([...agreed, ...clones, ...Object.keys(scans.allFingerprintsThere)]);
  return [...known].filter((folder) => clones.includes(folder) || isIgnored(folder));
}

/** Returns a test of whether a clone's files travel, and the rules here let its `.git` go along. */
function travelCheck(
  { request }: RoundParts,
  { here, there }: Scans,
  states: RoundScope,
): (folder: string) => boolean {
  // The nodes that a mirror stands for get `.git` as files, and none of an ignored folder.
  if (request.isMirror === true || !here.treeRules.git) return () => false;

  const overBudget = new Set(states.overBudget.map(({ name }) => name));
  const stays = (folder: string): boolean =>
    states.unportable.has(folder) ||
    overBudget.has(folder) ||
    here.excluded.has(folder) ||
    there.excluded.has(folder);

  return (folder) => {
    if ([folder, ...foldersAbove(folder)].some(stays) || here.leavesOut(folder, true)) return false;
    if (here.foldersWithGit.includes(folder)) return here.clones.includes(folder);
    return !here.leavesOut(childPath(folder, '.git'), true);
  };
}

/**
 * Whether a clone without an agreed state may travel: its folder does, and its history gives away
 * no withheld secret.
 */
async function mayTravelFirstTime(
  { store }: RoundParts,
  { here }: Scans,
  states: RoundScope,
  folder: string,
): Promise<boolean> {
  const isOnBothSides = states.here.has(folder) && states.there.has(folder);
  if (!isOnBothSides && !states.changed.has(folder)) return false;

  const inside = new Set([folder]);
  const secrets = pathsWhere(
    here.excluded,
    (why, path) => why === 'secret' && isWithin(path, inside),
  );
  const repository = secrets.length === 0 ? null : store.git.repositories.find(folder);
  if (repository === null) return true;

  const read = await repository.read().catch(describeFailure);
  return (
    typeof read !== 'string' &&
    !secrets.some((path) => read.state.has(INDEX + path.slice(folder.length + 1)))
  );
}

const hasRepositoryAround = (folder: string, repositories: ReadonlySet<string>): boolean =>
  ['', ...foldersAbove(folder)].some((above) => repositories.has(above));

/**
 * Tells a starting job of the repositories here whose folder it gets without `.git`, for whatever
 * reason.
 */
export function noticesOfMissingGit(
  { request, store, syncState }: RoundParts,
  { scans, states }: Situation,
  { plan }: Decided,
  { skippedClones }: RoundRepositories,
): string[] {
  const synced = syncState.repositories.filter((folder) => !skippedClones.has(folder));
  const there = new Set([...Object.keys(scans.allFingerprintsThere), ...synced]);
  const isFolderThere = (path: string): boolean =>
    (plan.has(path) ? plan : states.there).get(path)?.kind === 'folder';

  const withoutGit = scans.here.foldersWithGit
    .filter(
      (folder) => !there.has(folder) && isFolderThere(folder) && hasRepositoryAround(folder, there),
    )
    .filter((folder) => store.git.repositories.find(folder) !== null);
  if (withoutGit.length === 0) return [];

  const what = `the .git of ${namesOfPaths(withoutGit)} did not go to ${request.nodeName}`;
  return [
    `${what}, so git in such a folder there acts on the repository around it: run git commands for it here`,
  ];
}

/** Tells an ended job of the clones there whose folder is here without `.git`. */
export function reportClonesLeft(
  { request, store, report }: RoundParts,
  { scans, jobs }: Situation,
  { skippedClones }: RoundRepositories,
): void {
  if (jobs.every(({ stage }) => stage === 'running')) return;
  const { repositories } = store.git;
  const left = [...skippedClones]
    .filter((folder) => folder in scans.allFingerprintsThere)
    .filter(
      (folder) => repositories.pathOfFolder(folder) !== null && !repositories.hasDotGit(folder),
    );

  const then = 'so git in such a folder here acts on the repository around it';
  report.notifyOf(left, (names) => `the .git of ${names} stayed on ${request.nodeName}, ${then}`);
}
