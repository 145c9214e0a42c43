// A command that passes was run for what it has made, unless it is a check. So its products come
// home whatever their size: the next step of a script expects them here.
import { type Entry, ignoredRootOfEntry } from '../../../protocol/sync/file-entry.ts';
import { pinsProject } from '../../rules/newest-products.ts';
import { isWritten, type JobsStart } from '../../rules/round/left-there.ts';
import { filesOf, isLog } from '../../rules/round/path-states.ts';
import { isToolCache } from '../../rules/tool-caches.ts';
import type { RoundJob, RoundRequest } from '../../thread/origin-interface.ts';
import { firstStartMs, type Scans, type Situation } from '../situation.ts';
import { lastScanUpTo } from '../state/start-scans.ts';
import type { SyncState } from '../state/sync-state.ts';

const LARGE_BUILDS_MAX = 256;

/** Makes a function that tells the files in the tree for which the round's jobs were run. */
export function wantedProductMatcher(
  { jobs, budget }: RoundRequest,
  syncState: SyncState,
  scans: Scans,
): (path: string, entry: Entry) => boolean {
  // With `--out`, the user has said which files are wanted.
  const makers = jobs.filter((job) => job.needsProducts && !job.isFailedTry && !job.asked?.length);
  if (makers.length === 0 || budget === null || scans.skewMs !== 0) return () => false;

  // A build writes nothing if an earlier check or build has left its products up to date.
  const hasBuild = makers.some(({ purpose }) => purpose === 'build');
  const builtEarlier = new Set(hasBuild ? syncState.facts.largeBuilds : []);
  const start = startOf(makers, syncState, scans);
  return (path, entry) =>
    (builtEarlier.has(ignoredRootOfEntry(entry) ?? path) || isWritten(path, entry, start)) &&
    isNoScratch(path, entry);
}

/**
 * Notes which of the products that exceed the budget a check or build has written last. What a
 * script has left there, such as a data set, is no later build's product.
 */
export function noteLargeBuilds(syncState: SyncState, { jobs, states, scans }: Situation): void {
  const { largeBuilds: earlier = [] } = syncState.facts;
  if (earlier.length + states.overBudget.length === 0) return;

  const ended = jobs.filter(({ stage, isFailedTry }) => stage !== 'running' && !isFailedTry);
  const hasCheckOrBuild = ended.some(({ purpose }) => purpose !== undefined);
  const start = startOf(ended, syncState, scans);
  const left = new Set<string>();
  const written = new Set<string>();
  for (const { paths } of states.overBudget) {
    for (const { path, entry } of filesOf(states.there, paths)) {
      const root = ignoredRootOfEntry(entry) ?? path;
      left.add(root);
      if (ended.length > 0 && isWritten(path, entry, start)) written.add(root);
    }
  }
  const largeBuilds = [...left].filter((root) =>
    written.has(root) ? hasCheckOrBuild : earlier.includes(root),
  );
  syncState.update({ largeBuilds: largeBuilds.slice(0, LARGE_BUILDS_MAX) });
}

export function startOf(jobs: readonly RoundJob[], syncState: SyncState, scans: Scans): JobsStart {
  const sinceMs = firstStartMs(jobs);
  // After a restart, only the times of files tell what the command wrote.
  const entries = lastScanUpTo(syncState, sinceMs)?.entries ?? scans.there.entries;
  return { sinceUs: (sinceMs + scans.skewMs) * 1000, entries };
}

function isNoScratch(path: string, entry: Entry): boolean {
  const root = ignoredRootOfEntry(entry) ?? path;
  if (isLog(path) || isToolCache(path)) return false;
  // Any number of files above one stands for a folder.
  return pinsProject({ path: root, files: root === path ? 1 : 2, bytes: 0 });
}
