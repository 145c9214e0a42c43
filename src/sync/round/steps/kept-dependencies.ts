// A folder of dependencies, such as `node_modules`, is either synced file by file or installed by
// the node itself, never both. The scan here lists all such folders; this file hides from a round
// those that its tree installs itself. In a request, `installed` names the folders that are synced,
// and `prepared` the paths that the node installs. An entry's `top` is its topmost ignored folder.
import type { Entries, Entry } from '../../../protocol/sync/file-entry.ts';
import { childPath, folderOf, isWithin, nameOf } from '../../../protocol/sync/tree-path.ts';
import { bytesOfText } from '../../../util/index.ts';
import { readPnpmStates, readUvRecords } from '../../endpoint/install-records.ts';
import { clearOn } from '../../endpoint/only-copy.ts';
import { filesOf, pathsWhere } from '../../rules/round/path-states.ts';
import { hasDependencyName, PNPM_STATE } from '../../rules/sent-dependencies.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import type { SyncState } from '../state/sync-state.ts';
import type { ScanThere, TreeClient } from '../tree-client.ts';

interface Parts {
  readonly request: RoundRequest;
  readonly syncState: SyncState;
  readonly tree: TreeClient;
}

type Lists = Pick<ScanHere, 'entries' | 'excluded'>;

/**
 * Caches the filtered lists, since rounds recognise "nothing changed" by getting the same objects
 * again.
 */
const filtered = new WeakMap<
  Entries,
  { readonly of: ScanHere['excluded']; readonly key: string; readonly lists: Lists }
>();

const travels = ({ installed = [], prepared }: RoundRequest, folder: string): boolean =>
  installed.includes(nameOf(folder)) && !prepared.includes(folder);

const installedIn = (here: ScanHere): string[] =>
  here.facts.dependencies
    .map(({ folder }) => bytesOfText(folder))
    .filter((folder) => here.isInstalled(folder));

/**
 * The folders of dependencies that the tree installed itself. Syncing them file by file would mix
 * two installs.
 */
function installedThere({ request, syncState }: Parts, here: ScanHere, there: ScanThere): string[] {
  if (request.kind === 'overwrite' || syncState.facts.identities?.there !== there.identity)
    return [];
  return installedIn(here).filter(
    (top) => there.entries.get(top)?.top === top && !syncState.agreed.all.has(top),
  );
}

/**
 * Returns the scan with those dependencies moved to `excluded` that do not travel between here and
 * this tree.
 */
export function withoutUnsyncedDependencies(
  parts: Parts,
  here: ScanHere,
  there: ScanThere,
): ScanHere {
  const unlike = installedThere(parts, here, there);
  const stays = (top: string | null): boolean =>
    top !== null && here.isInstalled(top) && (!travels(parts.request, top) || unlike.includes(top));
  return {
    ...here,
    ...listsWithout(here, installedIn(here).filter(stays)),
    leavesOut: (path, isFolder) =>
      here.leavesOut(path, isFolder) || stays(here.ignoredRootOf(path, isFolder)),
  };
}

function listsWithout({ entries, excluded }: Lists, folders: readonly string[]): Lists {
  if (folders.length === 0) return { entries, excluded };
  const key = folders.join('\0');
  const known = filtered.get(entries);
  if (known?.of === excluded && known.key === key) return known.lists;
  const tops = new Set(folders);
  const isGone = (path: string): boolean => tops.has(entries.get(path)?.top ?? '');
  const lists = {
    entries: new Map<string, Entry>(),
    excluded: new Map([...excluded].filter(([at]) => !isGone(folderOf(at)))),
  };
  entries.forEach((entry, path) => {
    if (!tops.has(entry.top ?? '')) lists.entries.set(path, entry);
    else if (!isGone(folderOf(path))) lists.excluded.set(path, 'dependency');
  });
  filtered.set(entries, { of: excluded, key, lists });
  return lists;
}

/**
 * Before a job starts in an idle tree, removes dependency folders there that switch between synced
 * and installed.
 * @returns whether there was such a folder
 */
export async function clearOtherInstalls(
  parts: Parts,
  here: ScanHere,
  there: ScanThere,
): Promise<boolean> {
  const { request, syncState, tree } = parts;
  if (request.starting.length === 0 || request.jobs.length + there.running.length > 0) return false;
  const wasSent = (why: string, top: string): boolean =>
    why === 'dependency' && syncState.agreed.get(top)?.top === top && hasDependencyName(top);
  const folders = new Set([
    ...installedThere(parts, here, there),
    ...pathsWhere(there.excluded, wasSent),
  ]);
  if (folders.size === 0) return false;
  for (const path of pathsWhere(syncState.agreed.all, (_, one) => isWithin(one, folders)))
    syncState.agreed.set(path, null);
  syncState.agreed.flush();
  await clearOn(tree, [...folders], () => 'remakeable');
  return true;
}

/**
 * Sends the state files of uv and pnpm, so that they take the sent packages as up to date if they
 * do so here.
 */
export function sendInstallRecords({ request, tree }: Parts, here: ScanHere): Promise<void> {
  const caches = pathsWhere(here.excluded, (why) => why === 'cache');
  const root = bytesOfText(request.scan.project.root);
  const tops = request.isSamePlace || !tree.speaks(4) ? [] : installedIn(here);
  const paths = tops.map((top) => childPath(folderOf(top), PNPM_STATE));
  const states = filesOf(here.entries, paths);
  return tree.writeUvRecords([...readUvRecords(root, caches), ...readPnpmStates(root, states)]);
}
