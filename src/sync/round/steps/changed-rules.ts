// A tree is scanned by the ignore files that lie in it. So a pass that sends new ones has still
// passed over all that the old ones left out.
import { nameOf } from '../../../protocol/sync/tree-path.ts';
import { pathsWhere } from '../../rules/round/path-states.ts';
import { IGNORE_FILE } from '../../scan/folder-contents.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import type { CompletedPass } from '../state/record-pass.ts';
import type { SyncState } from '../state/sync-state.ts';

const isIgnoreFile = (path: string): boolean => ['.gitignore', IGNORE_FILE].includes(nameOf(path));

/** The paths that starting jobs need, and that only the tree's former rules have left out. */
export function noLongerLeftOut(
  request: RoundRequest,
  { situation, placed }: CompletedPass,
): string[] {
  if (request.starting.length === 0 || !placed.sent.some(isIgnoreFile)) return [];

  const { here, there } = situation.scans;
  return pathsWhere(there.excluded, (_, path) => here.entries.has(path));
}

/**
 * Lets the results of earlier jobs come home from these paths. Otherwise the next pass would hold
 * them back, as changes that no job has made.
 */
export function expectResultsAt(
  syncState: SyncState,
  { situation }: CompletedPass,
  paths: readonly string[],
): void {
  const { excluded } = situation.scans.there;
  for (const path of paths)
    if (excluded.get(path) === 'ignore_file') syncState.pending.set(path, true);
}
