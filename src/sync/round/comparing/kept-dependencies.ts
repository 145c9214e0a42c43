// A folder of dependencies, such as `node_modules`, is either synced file by file like any other
// ignored folder, or installed by the node itself, never both. The scan here lists all such folders;
// this file hides from a round those that do not travel, and makes the switch between the two ways.
import { type Entries, type Entry, ignoredRootOfEntry } from '../../../protocol/sync/file-entry.ts';
import { childPath, folderOf, isWithin, nameOf } from '../../../protocol/sync/tree-path.ts';
import { bytesOfText } from '../../../util/index.ts';
import { readPnpmStates, readUvRecords } from '../../endpoint/install-records.ts';
import { filesOf, type MaybeEntry, pathsWhere } from '../../rules/round/path-states.ts';
import { isInstalledFile } from '../../rules/dependency-recipes.ts';
import { hasDependencyName, PNPM_STATE } from '../../rules/sent-dependencies.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import { namesOfPaths } from '../notices/report.ts';
import type { RoundSetup } from '../situation.ts';
import type { LastTerms, SyncState } from '../state/sync-state.ts';
import type { ScanThere, TreeClient } from '../tree-client.ts';

type Lists = Pick<ScanHere, 'entries' | 'excluded'>;

interface FilteredLists {
  readonly scannedExcluded: ScanHere['excluded'];
  readonly pathsKey: string;
  readonly lists: Lists;
}

/** Rounds recognise that nothing has changed by getting the same objects again. */
const listsByScan = new WeakMap<Entries, FilteredLists>();

function travels(request: RoundRequest, folder: string): boolean {
  const { installed: syncedNames = [], prepared: installedByNode } = request;
  return syncedNames.includes(nameOf(folder)) && !installedByNode.includes(folder);
}

/**
 * Only the start of a job changes which dependencies travel. So a job that outlasts a later one
 * keeps in step with what that one was sent, such as the project's first `.venv`.
 */
export function withDependenciesSentSince(
  request: RoundRequest,
  last: LastTerms | undefined,
): RoundRequest {
  if (request.starting.length > 0 || request.installed === undefined || last === undefined)
    return request;

  const joined = (one: readonly string[], other: readonly string[] = []): string[] => [
    ...new Set([...other, ...one]),
  ];
  return {
    ...request,
    installed: joined(request.installed, last.installed),
    prepared: joined(request.prepared, last.prepared),
  };
}

const dependencyFoldersOf = (here: ScanHere): string[] =>
  here.facts.dependencies.map(bytesOfText).filter((folder) => here.isDependencyFolder(folder));

/**
 * Returns the scan with those dependencies moved to `excluded` that do not travel between here and
 * this tree.
 */
export function withoutUnsyncedDependencies(
  request: RoundRequest,
  syncState: SyncState,
  here: ScanHere,
  there: ScanThere,
): ScanHere {
  // Syncing one of these file by file would mix two installs. The next job's round removes it.
  const ownInstallsThere = there.recordedDependencies.filter(
    (folder) => !syncState.agreed.all.has(folder),
  );
  const isUnsyncedDependency = (folder: string | null): boolean =>
    folder !== null &&
    here.isDependencyFolder(folder) &&
    (!travels(request, folder) || ownInstallsThere.includes(folder));
  // The scan takes a `.pnp.cjs` for a source if git tracks it.
  const ownFilesThere = request.prepared.filter(isInstalledFile);
  const listedFiles = ownFilesThere.filter((path) => here.entries.has(path));
  const unsyncedFolders = dependencyFoldersOf(here).filter(isUnsyncedDependency);
  return {
    ...here,
    ...listsWithout(here, [...unsyncedFolders, ...listedFiles]),
    leavesOut: (path, isFolder) =>
      here.leavesOut(path, isFolder) ||
      ownFilesThere.includes(path) ||
      isUnsyncedDependency(here.ignoredRootOf(path, isFolder)),
  };
}

function listsWithout({ entries, excluded }: Lists, paths: readonly string[]): Lists {
  if (paths.length === 0) return { entries, excluded };

  const pathsKey = paths.join('\0');
  const cached = listsByScan.get(entries);
  if (cached?.scannedExcluded === excluded && cached.pathsKey === pathsKey) return cached.lists;

  const lists = excludePaths({ entries, excluded }, new Set(paths));
  listsByScan.set(entries, { scannedExcluded: excluded, pathsKey, lists });
  return lists;
}

/** Lists each of these files and ignored folders as excluded, in place of all that lies in it. */
function excludePaths(scan: Lists, toHide: ReadonlySet<string>): Lists {
  const isHidden = (entry: MaybeEntry): boolean => toHide.has(ignoredRootOfEntry(entry) ?? '');
  const hasHiddenParent = (path: string): boolean => isHidden(scan.entries.get(folderOf(path)));

  const entries = new Map<string, Entry>();
  const excluded = new Map([...scan.excluded].filter(([path]) => !hasHiddenParent(path)));
  scan.entries.forEach((entry, path) => {
    // A folder of `toHide` that holds tracked files stays in the list, for the sake of those.
    const isFileToHide = entry.kind === 'file' && toHide.has(path);
    if (!isHidden(entry) && !isFileToHide) entries.set(path, entry);
    else if (!hasHiddenParent(path)) excluded.set(path, 'dependency');
  });
  return { entries, excluded };
}

/**
 * Before a job starts, removes the dependencies there that switch between synced and installed.
 * Other jobs may run: in one folder they would see the new install, too.
 * @returns whether there was such a folder
 */
export async function clearOtherInstalls(
  round: Pick<RoundSetup, 'request' | 'syncState' | 'tree'>,
  here: ScanHere,
  there: ScanThere,
): Promise<boolean> {
  const { request, syncState } = round;
  if (request.starting.length === 0) return false;

  const wasInstalledButTravelsNow = (folder: string): boolean =>
    here.isDependencyFolder(folder) && travels(request, folder);
  const wasSentButIsExcludedNow = (why: string, folder: string): boolean =>
    why === 'dependency' &&
    ignoredRootOfEntry(syncState.agreed.get(folder)) === folder &&
    hasDependencyName(folder);
  const folders = new Set([
    ...there.recordedDependencies.filter(wasInstalledButTravelsNow),
    ...pathsWhere(there.excluded, wasSentButIsExcludedNow),
  ]);
  if (folders.size === 0) return false;

  // Otherwise a later round could take the removal for a job's, and repeat it here.
  const agreedInFolders = pathsWhere(syncState.agreed.all, (_, path) => isWithin(path, folders));
  for (const path of agreedInFolders) syncState.agreed.delete(path);
  syncState.agreed.flush();

  await round.tree.removeDependencies([...folders]);
  return true;
}

/**
 * Names to starting jobs the dependencies that have appeared here since it was decided what they are
 * sent, as when an install here has just begun.
 */
export function lateDependencyNotices(request: RoundRequest, here: ScanHere): string[] {
  const { installed: syncedNames = [], prepared, nodeName } = request;
  if (syncedNames.length === 0) return [];

  const late = dependencyFoldersOf(here).filter(
    (folder) => !travels(request, folder) && !prepared.includes(folder),
  );
  if (late.length === 0) return [];
  return [
    `${namesOfPaths(late)} appeared here while the command was being sent, so ${nodeName} does not have that yet: run the command again`,
  ];
}

/**
 * Sends the state files of uv and pnpm, so that they take the sent packages as up to date if they
 * do so here.
 */
export function sendInstallRecords(
  request: RoundRequest,
  tree: TreeClient,
  here: ScanHere,
): Promise<void> {
  const caches = pathsWhere(here.excluded, (why) => why === 'cache');
  const root = bytesOfText(request.scan.project.root);
  const foldersAtOtherPlace = request.isSamePlace ? [] : dependencyFoldersOf(here);
  const statePaths = foldersAtOtherPlace.map((folder) => childPath(folderOf(folder), PNPM_STATE));
  const pnpmStates = readPnpmStates(root, filesOf(here.entries, statePaths), request);
  return tree.writeUvRecords([...readUvRecords(root, caches), ...pnpmStates]);
}
