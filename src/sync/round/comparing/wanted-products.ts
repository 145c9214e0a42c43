// A command that passes was run for what it has made, unless it is a check. So its products come
// home whatever their size: the next step of a script expects them here.
import { type Entry, ignoredRootOfEntry } from '../../../protocol/sync/file-entry.ts';
import { pinsProject } from '../../rules/newest-products.ts';
import { isWritten } from '../../rules/round/left-there.ts';
import { isLog } from '../../rules/round/path-states.ts';
import { isToolCache } from '../../rules/tool-caches.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import { firstStartMs, type Scans } from '../situation.ts';
import { lastScanUpTo } from '../state/start-scans.ts';
import type { SyncState } from '../state/sync-state.ts';

/** Makes a function that tells the files in the tree for which the round's jobs were run. */
export function wantedProductMatcher(
  { jobs, budget, areNewerFoldersOfChecks }: RoundRequest,
  syncState: SyncState,
  { there, skewMs }: Scans,
): (path: string, entry: Entry) => boolean {
  // With `--out`, the user has said which files are wanted.
  const makers = jobs.filter((job) => job.needsProducts && !job.isFailedTry && !job.asked?.length);
  if (makers.length === 0 || budget === null || skewMs !== 0) return () => false;

  // A build writes nothing if an earlier check has left its products up to date.
  if (areNewerFoldersOfChecks && makers.some(({ purpose }) => purpose === 'build'))
    return isNoScratch;

  const sinceMs = firstStartMs(makers);
  // After a restart, only the times of files tell what the command wrote.
  const entries = lastScanUpTo(syncState, sinceMs)?.entries ?? there.entries;
  const start = { sinceUs: sinceMs * 1000, entries };
  return (path, entry) => isWritten(path, entry, start) && isNoScratch(path, entry);
}

function isNoScratch(path: string, entry: Entry): boolean {
  const root = ignoredRootOfEntry(entry) ?? path;
  if (isLog(path) || isToolCache(path)) return false;
  // Any number of files above one stands for a folder.
  return pinsProject({ path: root, files: root === path ? 1 : 2, bytes: 0 });
}
