// Before a round overwrites or deletes a file, it must name a reason why no data is lost
// (`endpoint/only-copy.ts`). These functions find that reason in what is really stored, not in the
// plan, so that a faulty rule loses nothing.
import type { Entry } from '../../../protocol/sync/file-entry.ts';
import type { WhyExpendable } from '../../endpoint/only-copy.ts';
import { fileOf, hasSameContent } from '../../rules/round/path-states.ts';
import type { ShelfFile } from '../../shelf/shelf.ts';
import type { RoundParts } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { Decided } from './decide.ts';

const versionKey = (path: string, entry: Entry | undefined): string =>
  `${path}\0${entry?.kind === 'link' ? `-> ${entry.target}` : fileOf(entry)?.hash}`;

const isContentStored = ({ contents }: ProjectStore, replaced: Entry | undefined): boolean =>
  replaced?.kind === 'link' ||
  (replaced?.kind === 'file' && replaced.hash !== null && contents.has(replaced.hash));

/**
 * Allows replacing a file if a set on the shelf names its content at that path, and the content is
 * stored.
 * @param intended files that the placing's intention will add to a set
 */
export function expendableByShelf(
  store: ProjectStore,
  intended: readonly ShelfFile[] = [],
): WhyExpendable {
  let shelvedVersions: ReadonlySet<string> | undefined;
  return (path, replaced) => {
    shelvedVersions ??= new Set(
      [...store.shelf.all.flatMap(([, { files }]) => files), ...intended].flatMap((file) => [
        versionKey(file.path, file.before),
        versionKey(file.path, file.after),
      ]),
    );
    return shelvedVersions.has(versionKey(path, replaced)) && isContentStored(store, replaced)
      ? 'on the shelf'
      : null;
  };
}

/**
 * Like `expendableByShelf`, but also allows agreed and merged files. Use it for both endpoints,
 * after `shelve`.
 */
export function expendableInRound(
  { store, syncState }: RoundParts,
  { merged, holdReasons }: Pick<Decided, 'merged' | 'holdReasons'>,
): WhyExpendable {
  const byShelf = expendableByShelf(store);
  return (path, replaced) => {
    if (replaced === undefined) return null;
    const isFromNode =
      replaced.kind === 'file' && replaced.hash === store.provenance.get(path)?.hash;
    if (isFromNode || hasSameContent(replaced, syncState.agreed.get(path))) return 'agreed';
    if (merged.has(path)) return 'merged';
    // What the node has committed is in no set, since the shelf keeps the commits themselves.
    return holdReasons.get(path) === 'another branch' && isContentStored(store, replaced)
      ? 'on the shelf'
      : byShelf(path, replaced);
  };
}
