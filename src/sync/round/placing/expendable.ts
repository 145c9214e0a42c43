// Before a round overwrites or deletes a file, it must name a reason why no data is lost
// (`endpoint/only-copy.ts`). These functions find that reason in what is really stored, not in the
// plan, so that a faulty rule loses nothing.
import type { Entry } from '../../../protocol/sync/file-entry.ts';
import type { WhyExpendable } from '../../endpoint/only-copy.ts';
import { hasSameContent } from '../../rules/round/path-states.ts';
import type { ShelfFile } from '../../shelf/shelf.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { SyncState } from '../state/sync-state.ts';
import type { Decided } from '../steps/decide.ts';

/** Identifies a link or a hashed file at a path. Anything else has no known content, and no key. */
function versionKey(path: string, entry: Entry | undefined): string | null {
  if (entry?.kind === 'link') return `${path}\0-> ${entry.target}`;
  if (entry?.kind === 'file' && entry.hash !== null) return `${path}\0${entry.hash}`;
  return null;
}

/** A file needs its bytes in the store. A link needs nothing, since its entry holds its target. */
function canBeRestored({ contents }: ProjectStore, entry: Entry | undefined): boolean {
  if (entry?.kind === 'link') return true;
  return entry?.kind === 'file' && entry.hash !== null && contents.has(entry.hash);
}

function shelvedVersionKeys(
  { shelf }: ProjectStore,
  additional: readonly ShelfFile[],
): Set<string> {
  const filesOnShelf = shelf.all.flatMap(([, set]) => set.files);

  const keys = new Set<string>();
  for (const { path, before, after } of [...filesOnShelf, ...additional]) {
    for (const version of [before, after]) {
      const key = versionKey(path, version);
      if (key !== null) keys.add(key);
    }
  }
  return keys;
}

/**
 * Returns a function that allows replacing a file or link if a set on the shelf has that version,
 * and it can be restored. The set must have it at the same path, since that is where `undo` and
 * `apply` would bring it back.
 * @param aboutToBeShelved files that join a set once they are placed, even after a crash
 */
export function whyExpendableByShelf(
  store: ProjectStore,
  aboutToBeShelved: readonly ShelfFile[] = [],
): WhyExpendable {
  // Most rounds never ask, so the shelf is listed only at the first question.
  let shelvedKeys: ReadonlySet<string> | undefined;
  return (path, replaced) => {
    shelvedKeys ??= shelvedVersionKeys(store, aboutToBeShelved);

    const key = versionKey(path, replaced);
    const isShelved = key !== null && shelvedKeys.has(key);
    return isShelved && canBeRestored(store, replaced) ? 'on the shelf' : null;
  };
}

/**
 * Like `whyExpendableByShelf`, but the function also allows replacing what is agreed, what came
 * from a node, and what was merged. Use it for both endpoints, after `shelve`.
 */
export function whyExpendableInRound(
  store: ProjectStore,
  syncState: SyncState,
  { merged, holdReasons }: Pick<Decided, 'merged' | 'holdReasons'>,
): WhyExpendable {
  const reasonFromShelf = whyExpendableByShelf(store);
  return (path, replaced) => {
    if (replaced === undefined) return null;
    const isFromNode =
      replaced.kind === 'file' && replaced.hash === store.provenance.get(path)?.hash;
    if (isFromNode || hasSameContent(replaced, syncState.agreed.get(path))) return 'agreed';
    if (merged.has(path)) return 'merged';

    // What the node has committed is in no set, since the shelf keeps the commits themselves.
    const isOnOtherBranch = holdReasons.get(path) === 'another branch';
    if (isOnOtherBranch && canBeRestored(store, replaced)) return 'on the shelf';
    return reasonFromShelf(path, replaced);
  };
}
