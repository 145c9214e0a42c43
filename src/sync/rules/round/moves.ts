import type { Entries, Entry } from '../../../protocol/sync/file-entry.ts';
import { nameOf } from '../../../protocol/sync/tree-path.ts';
import { append } from '../../../util/index.ts';
import { fileOf, hasSameContent, keptByMove, type MaybeEntry } from './path-states.ts';

type KeyOf = (path: string, entry: Entry) => string;

const byNameAndFingerprint: KeyOf = (path, entry) => `${nameOf(path)}/${keptByMove(entry)}`;
const byFingerprint: KeyOf = (_, entry) => `${keptByMove(entry)}`;

/**
 * Finds the vanished files and links that were moved. Each one that has arrived explains one of
 * them, and one with its own name if it can.
 * @param arrived their hashes are compared where they have one
 */
export function oldPathsOfMoves(gone: Entries, arrived: Entries): string[] {
  const unexplained = new Map(gone);
  const unmatched = new Map(arrived);

  for (const keyOf of [byNameAndFingerprint, byFingerprint]) {
    const goneByKey = new Map<string, string[]>();
    for (const [path, entry] of unexplained) append(goneByKey, keyOf(path, entry), path);

    for (const [newPath, entry] of unmatched) {
      const candidates = goneByKey.get(keyOf(newPath, entry)) ?? [];
      const oldPath = candidates.find((path) => mayHaveBecome(unexplained.get(path), entry));
      if (oldPath === undefined) continue;
      unexplained.delete(oldPath);
      unmatched.delete(newPath);
    }
  }
  return [...gone.keys()].filter((path) => !unexplained.has(path));
}

const mayHaveBecome = (old: MaybeEntry, arrived: Entry): boolean =>
  old !== undefined && (fileOf(arrived)?.hash === null || hasSameContent(old, arrived));
