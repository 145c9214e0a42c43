// Before a round overwrites or deletes a file, it must name a reason why no data is lost (`endpoint/only-copy.ts`).
// These functions find that reason in what is really stored, not in the plan, so that a faulty rule loses nothing. A
// "set" is one group of changes on the shelf, and `seen` is the version that is about to go.
import { fileOf, hasSameContent } from '../rules/round/path-states.ts';
import type { Entry } from '../../protocol/sync/file-entry.ts';
import type { ShelfFile } from '../shelf/shelf.ts';
import type { WhyExpendable } from '../endpoint/only-copy.ts';
import type { RoundParts } from './compare.ts';
import type { Decided } from './decide.ts';
import type { ProjectStore } from './project-store.ts';

const keyOf = (path: string, entry: Entry | undefined): string =>
  `${path}\0${entry?.kind === 'link' ? `-> ${entry.target}` : fileOf(entry)?.hash}`;

const isKept = ({ contents }: ProjectStore, seen: Entry | undefined): boolean =>
  seen?.kind === 'link' || (seen?.kind === 'file' && seen.hash !== null && contents.has(seen.hash));

/**
 * Allows replacing a file if a set on the shelf names its content at that path, and the content is stored. @param
 * intended are files that the placing's intention will add to a set
 */
export function expendableByShelf(store: ProjectStore, intended: readonly ShelfFile[] = []): WhyExpendable {
  let named: ReadonlySet<string> | undefined;
  return (path, seen) => {
    named ??= new Set(
      [...store.shelf.all.flatMap(([, { files }]) => files), ...intended].flatMap((file) => [
        keyOf(file.path, file.before),
        keyOf(file.path, file.after),
      ]),
    );
    return named.has(keyOf(path, seen)) && isKept(store, seen) ? 'on the shelf' : null;
  };
}

/** Also allows replacing agreed and merged files. It serves both endpoints, once the round's sets are on the shelf. */
export function expendableInRound(
  { store, pair }: RoundParts,
  { merged, waits }: Pick<Decided, 'merged' | 'waits'>,
): WhyExpendable {
  const byShelf = expendableByShelf(store);
  return (path, seen) => {
    if (seen === undefined) return null;
    const isFromNode = seen.kind === 'file' && seen.hash === store.made.get(path)?.hash;
    if (isFromNode || hasSameContent(seen, pair.agreed.get(path))) return 'agreed';
    if (merged.has(path)) return 'merged';
    // What the node has committed is in no set, since the shelf keeps the commits themselves.
    return waits.get(path) === 'another branch' && isKept(store, seen) ? 'on the shelf' : byShelf(path, seen);
  };
}
