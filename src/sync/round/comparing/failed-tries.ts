// The changes of a failed try, and so of a run of `compare`, wait on the shelf. Products that exceed
// the budget stay in the tree instead. Further runs of `compare` use them as a cache. They are removed
// before any other job, which would take them for its own and bring them home.
import type { Entry } from '../../../protocol/sync/file-entry.ts';
import { folderOf, isWithin } from '../../../protocol/sync/tree-path.ts';
import { clearOn } from '../../endpoint/only-copy.ts';
import { isWritten, looksAlike } from '../../rules/round/left-there.ts';
import {
  foldersAboveAll,
  isFileOrLink,
  pathsWhere,
  timeOf,
} from '../../rules/round/path-states.ts';
import { servesOnlyTries } from '../../thread/origin-interface.ts';
import type { RoundSetup, Scans, Situation } from '../situation.ts';
import type { SyncState } from '../state/sync-state.ts';
import { startOf } from './wanted-products.ts';

/**
 * Notes what failed tries have left in the tree. Those paths are no longer agreed, so that their
 * removal there is no deletion.
 */
export function noteLeftByTries(
  syncState: SyncState,
  { jobs, scans, states, reasonToHoldAll }: Situation,
): void {
  if (reasonToHoldAll !== 'failed try') return;

  const { agreed, leftByTries } = syncState;
  const pending = new Set(syncState.pending.all.keys());
  const start = startOf(jobs, syncState, scans);
  // A try may have added to the only copy of an earlier job's file, or moved it with its old time.
  const mayHoldEarlierWork = (path: string, entry: Entry): boolean =>
    (isWithin(path, pending) && start.entries.has(path)) ||
    (pending.size > 0 && isFileOrLink(entry) && timeOf(entry) < start.sinceUs);
  const isOfTries = (path: string, entry: Entry): boolean =>
    leftByTries.all.has(path) ||
    (isWritten(path, entry, start) && !mayHoldEarlierWork(path, entry));

  for (const path of states.overBudget.flatMap(({ paths }) => paths)) {
    const entry = states.there.get(path);
    if (entry === undefined) {
      if (!isWithin(path, pending)) agreed.delete(path);
    } else if (!looksAlike(entry, agreed.get(path)) && isOfTries(path, entry)) {
      agreed.delete(path);
      leftByTries.set(path, entry);
    }
  }
}

/**
 * Removes what failed tries have left in the tree, unless the round serves only such tries.
 * @returns whether that has outdated the scans
 */
export async function clearLeftByTries(
  { request, syncState: { leftByTries }, tree }: RoundSetup,
  { there }: Scans,
): Promise<boolean> {
  if (request.kind !== 'full' || servesOnlyTries(request) || leftByTries.all.size === 0)
    return false;

  const isAsLeft = (path: string, entry: Entry): boolean =>
    looksAlike(entry, leftByTries.get(path));
  const others = pathsWhere(there.entries, (entry, path) => !isAsLeft(path, entry));
  const inUse = foldersAboveAll([...others, ...there.excluded.keys()]);
  const unwanted = new Set(
    pathsWhere(there.entries, (entry, path) => isAsLeft(path, entry) && !inUse.has(path)),
  );

  const topmost = [...unwanted].filter((path) => !unwanted.has(folderOf(path)));
  await clearOn(tree, topmost, () => 'unwanted');
  leftByTries.clear();
  return topmost.length > 0;
}
