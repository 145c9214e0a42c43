// A folder of dependencies, such as `node_modules`, is either synced file by file or installed by
// the node itself, never both. The scan here lists all such folders; this file hides from a round
// those that its tree installs itself.
import { type Entries, type Entry, ignoredRootOfEntry } from '../../../protocol/sync/file-entry.ts';
import { childPath, folderOf, isWithin, nameOf } from '../../../protocol/sync/tree-path.ts';
import { bytesOfText } from '../../../util/index.ts';
import { readPnpmStates, readUvRecords } from '../../endpoint/install-records.ts';
import { clearOn } from '../../endpoint/only-copy.ts';
import { filesOf, type MaybeEntry, pathsWhere } from '../../rules/round/path-states.ts';
import { isInstalledFile } from '../../rules/dependency-recipes.ts';
import { hasDependencyName, PNPM_STATE } from '../../rules/sent-dependencies.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import type { RoundParts } from '../situation.ts';
import type { ScanThere } from '../tree-client.ts';

/** The protocol from which a node takes pnpm's state files. */
const PNPM_STATE_PROTOCOL = 4;

type Lists = Pick<ScanHere, 'entries' | 'excluded'>;

/** The lists of a scan without some folders, and what they were made from. */
interface FilteredLists {
  readonly scannedExcluded: ScanHere['excluded'];
  readonly foldersKey: string;
  readonly lists: Lists;
}

/** Rounds recognise that nothing has changed by getting the same objects again. */
const listsByScan = new WeakMap<Entries, FilteredLists>();

function travels(request: RoundRequest, folder: string): boolean {
  const { installed: syncedNames = [], prepared: installedByNode } = request;
  return syncedNames.includes(nameOf(folder)) && !installedByNode.includes(folder);
}

const dependencyFoldersOf = (here: ScanHere): string[] =>
  here.facts.dependencies
    .map(({ folder }) => bytesOfText(folder))
    .filter((folder) => here.isDependencyFolder(folder));

/**
 * The folders of dependencies that the tree installed itself. Syncing them file by file would mix
 * two installs.
 */
function installedThere(
  { request, syncState }: RoundParts,
  here: ScanHere,
  there: ScanThere,
): string[] {
  const lacksAgreedState =
    request.kind === 'overwrite' || syncState.facts.identities?.there !== there.identity;
  if (lacksAgreedState) return [];

  return dependencyFoldersOf(here).filter(
    (folder) =>
      ignoredRootOfEntry(there.entries.get(folder)) === folder && !syncState.agreed.all.has(folder),
  );
}

/**
 * Returns the scan with those dependencies moved to `excluded` that do not travel between here and
 * this tree.
 */
export function withoutUnsyncedDependencies(
  parts: RoundParts,
  here: ScanHere,
  there: ScanThere,
): ScanHere {
  const ownInstallsThere = installedThere(parts, here, there);
  const isUnsyncedDependency = (folder: string | null): boolean =>
    folder !== null &&
    here.isDependencyFolder(folder) &&
    (!travels(parts.request, folder) || ownInstallsThere.includes(folder));
  // The scan takes a `.pnp.cjs` for a source if git tracks it.
  const ownFilesThere = parts.request.prepared.filter(isInstalledFile);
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

function listsWithout({ entries, excluded }: Lists, folders: readonly string[]): Lists {
  if (folders.length === 0) return { entries, excluded };

  const foldersKey = folders.join('\0');
  const cached = listsByScan.get(entries);
  if (cached?.scannedExcluded === excluded && cached.foldersKey === foldersKey) return cached.lists;

  const lists = excludeFolders({ entries, excluded }, new Set(folders));
  listsByScan.set(entries, { scannedExcluded: excluded, foldersKey, lists });
  return lists;
}

/** Lists each of these files and ignored folders as excluded, in place of all that lies in it. */
function excludeFolders(scan: Lists, folders: ReadonlySet<string>): Lists {
  const isHidden = (entry: MaybeEntry): boolean => folders.has(ignoredRootOfEntry(entry) ?? '');
  const hasHiddenParent = (path: string): boolean => isHidden(scan.entries.get(folderOf(path)));

  const entries = new Map<string, Entry>();
  const excluded = new Map([...scan.excluded].filter(([path]) => !hasHiddenParent(path)));
  scan.entries.forEach((entry, path) => {
    // A listed folder that holds tracked files stays in the list, for the sake of those.
    const isListedFile = entry.kind === 'file' && folders.has(path);
    if (!isHidden(entry) && !isListedFile) entries.set(path, entry);
    else if (!hasHiddenParent(path)) excluded.set(path, 'dependency');
  });
  return { entries, excluded };
}

/**
 * Before a job starts in an idle tree, removes dependency folders there that switch between synced
 * and installed.
 * @returns whether there was such a folder
 */
export async function clearOtherInstalls(
  parts: RoundParts,
  here: ScanHere,
  there: ScanThere,
): Promise<boolean> {
  const { request, syncState, tree } = parts;
  const hasOtherJobs = request.jobs.length > 0 || there.running.length > 0;
  if (request.starting.length === 0 || hasOtherJobs) return false;

  const wasSentButIsExcludedNow = (why: string, folder: string): boolean =>
    why === 'dependency' &&
    ignoredRootOfEntry(syncState.agreed.get(folder)) === folder &&
    hasDependencyName(folder);
  const folders = new Set([
    ...installedThere(parts, here, there),
    ...pathsWhere(there.excluded, wasSentButIsExcludedNow),
  ]);
  if (folders.size === 0) return false;

  const agreedInFolders = pathsWhere(syncState.agreed.all, (_, path) => isWithin(path, folders));
  for (const path of agreedInFolders) syncState.agreed.delete(path);
  syncState.agreed.flush();
  await clearOn(tree, [...folders], () => 'remakeable');
  return true;
}

/**
 * Sends the state files of uv and pnpm, so that they take the sent packages as up to date if they
 * do so here.
 */
export function sendInstallRecords({ request, tree }: RoundParts, here: ScanHere): Promise<void> {
  const caches = pathsWhere(here.excluded, (why) => why === 'cache');
  const root = bytesOfText(request.scan.project.root);
  const foldersAtOtherPath =
    request.isSamePlace || !tree.speaks(PNPM_STATE_PROTOCOL) ? [] : dependencyFoldersOf(here);
  const paths = foldersAtOtherPath.map((folder) => childPath(folderOf(folder), PNPM_STATE));
  const pnpmStates = filesOf(here.entries, paths);
  return tree.writeUvRecords([...readUvRecords(root, caches), ...readPnpmStates(root, pnpmStates)]);
}
