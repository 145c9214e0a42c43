// Finds the changes here that a round has not brought to the tree. It compares the states after the
// round, and knows no causes, so that a new reason to leave a path out can't make it go unnamed.
import type { Entries, ExclusionReason } from '../../../protocol/sync/file-entry.ts';
import { isWithin } from '../../../protocol/sync/tree-path.ts';
import { PNPM_STATE } from '../sent-dependencies.ts';
import type { RoundScope } from './carried-products.ts';
import {
  fileOf,
  isEquivalent,
  isFileOrLink,
  type MaybeEntry,
  pathsWhere,
  seemsTheSame,
  differencesBetween,
} from './path-states.ts';

interface RoundEnd {
  readonly states: RoundScope;
  readonly agreed: Entries;
  /** Whether the round has made both endpoints alike at this path. */
  readonly isPlaced: (path: string) => boolean;
  readonly excludedThere: ReadonlyMap<string, ExclusionReason>;
}

/** What each machine makes for itself has no newest version that the other one could lack. */
const OWN_TO_EACH: ReadonlySet<ExclusionReason> = new Set(['dependency', 'cache']);

/** The files and links that were made, changed or deleted here, and are not so there. */
export function undeliveredPaths({ states, agreed, isPlaced, excludedThere }: RoundEnd): string[] {
  const { here, there, changed, overBudget, records, unportableRootOf } = states;
  const ownThere = new Set(pathsWhere(excludedThere, (why) => OWN_TO_EACH.has(why)));

  const isUndelivered = (mine: MaybeEntry, path: string): boolean => {
    if (
      isSameVersion(mine, agreed.get(path)) ||
      isSameVersion(mine, there.get(path)) ||
      isPlaced(path)
    )
      return false;
    if (!isFileOrLink(mine) && !isFileOrLink(there.get(path))) return false;
    const isUnportable = mine !== undefined && unportableRootOf(path, mine) !== undefined;
    if (isUnportable && !changed.has(path)) return false;
    return !isWithin(path, ownThere) && !records.staysBehind(path) && !path.endsWith(PNPM_STATE);
  };

  // A path that the scan here merely leaves out is in neither of these lists.
  const deleted = [...changed, ...overBudget.flatMap(({ paths }) => paths)].filter(
    (path) => !here.has(path),
  );
  const written = differencesBetween(agreed, here).filter((path) => here.has(path));
  return [
    ...written.filter((path) => isUndelivered(here.get(path), path)),
    ...deleted.filter((path) => isUndelivered(undefined, path)),
  ];
}

/** A file that no round had to read has no hash. Then its size and time decide. */
function isSameVersion(one: MaybeEntry, other: MaybeEntry): boolean {
  const isUnread = fileOf(one)?.hash === null || fileOf(other)?.hash === null;
  return isUnread ? seemsTheSame(one, other) : isEquivalent(one, other);
}
