// Before a job starts, a round takes the copies of left-out files out of the tree once the files
// have changed here. A command then fails on a missing file, and does not pass on an old one.
import { isProductEntry } from '../../../protocol/sync/file-entry.ts';
import { hasSameContent, isLog, sizeOf } from '../../rules/round/path-states.ts';
import { fillInHashes } from '../contents/hash-and-back-up.ts';
import { remedyForCopy } from '../notices/outdated-copies.ts';
import { pluralize, Report } from '../notices/report.ts';
import type { Conclusion, Round } from '../running-round.ts';
import { findInTree, removeFromTree } from './withdraw-secrets.ts';

/** @returns the conclusion with what starting jobs must know of these copies */
export async function removeOutdatedCopies(
  round: Round,
  { outdatedCopies: paths = [], ...conclusion }: Conclusion,
): Promise<Conclusion> {
  if (paths.length === 0) return conclusion;
  const { syncState, tree } = round;

  const there = await findInTree(round, paths);
  const here = await round.store.endpoint.entriesAt(paths);
  const haveOneSize = (path: string): boolean => sizeOf(here.get(path)) === sizeOf(there.get(path));
  await fillInHashes(round.store.endpoint, here, paths.filter(haveOneSize));

  const differing = new Set(paths);
  for (const [path, entry] of here) {
    if (!hasSameContent(entry, there.get(path))) continue;
    // The file was only touched, or copied from there. With its new time it is not read again.
    syncState.agreed.set(path, { ...entry, top: syncState.agreed.get(path)?.top });
    differing.delete(path);
  }

  const open = await tree.beingWritten([...differing]);
  // People delete large data here, or leave a link in its place, once a node has it. Then the copy
  // there may be the only one, as it is if a command has changed it.
  const isReplacedHere = (path: string): boolean => here.get(path)?.kind === there.get(path)?.kind;
  const isAsSent = (path: string): boolean =>
    hasSameContent(there.get(path), syncState.agreed.get(path));
  const mayGo = (path: string): boolean =>
    differing.has(path) && isReplacedHere(path) && isAsSent(path) && !open.includes(path);
  const toRemove = new Map([...there].filter(([path]) => mayGo(path)));
  const obstacles = await removeFromTree(round, toRemove, () => 'agreed');
  tree.finish({ isSettled: false, repositories: [] });

  const removed = new Set([...toRemove.keys()].filter((path) => !obstacles.has(path)));
  const kept = [...differing].filter((path) => !removed.has(path));
  const notices = noticesOf(round.request.nodeName, [...removed], kept);
  // Products and logs differ as soon as both sides work, and would close the node for good.
  const isSource = (path: string): boolean =>
    !isProductEntry(syncState.agreed.get(path)) && !isLog(path);
  return {
    ...conclusion,
    startNotices: [...conclusion.startNotices, ...notices],
    isTreeOutdated: conclusion.isTreeOutdated === true || kept.some(isSource),
  };
}

function noticesOf(node: string, removed: readonly string[], kept: readonly string[]): string[] {
  const causeOf = (paths: readonly string[], names: string): string =>
    `${names} changed here and ${pluralize(paths, 'is', 'are')} left out now`;
  const report = new Report();
  report.informIfAny(
    removed,
    (names) =>
      `${causeOf(removed, names)}, so the old version was removed from ${node}: ` +
      '--include sends what .meshworkignore names',
  );
  report.informIfAny(
    kept,
    (names) => `${causeOf(kept, names)}, so ${node} has another version: ${remedyForCopy(node)}`,
  );
  return [...report.notices];
}
