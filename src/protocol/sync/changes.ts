import { z } from 'zod';
import { firstThatFit, summedCounts } from '../../util/index.ts';

export const CHANGES_SHOWN_MAX = 200;
export const LEFT_THERE_MAX = 50;
/**
 * Limit for the characters in each list of paths. One message must hold all lists, even if all of
 * them are escaped.
 */
export const CHANGES_SHOWN_CHARS_MAX = 16 * 1024;
const COUNTED_FOLDERS_MAX = 8;
const OTHER_FOLDERS = 'other folders';
const PATH_CHARS_MAX = 8192;
const count = z.int().nonnegative();
const shownPath = z.string().max(PATH_CHARS_MAX);
const paths = z.array(shownPath).max(CHANGES_SHOWN_MAX);

/**
 * Ignored files that stayed on the executor: their topmost path, and the count and size of those
 * that changed.
 */
export const leftThereSchema = z.object({ path: shownPath, files: count, bytes: count });
export type LeftThere = z.infer<typeof leftThereSchema>;

const moreSchema = z.object({
  returned: count,
  deleted: count,
  conflicts: count,
  held_back: count,
  left_there: count,
});

/**
 * The `changes` of the run object. Paths are relative to the project's root, as text (U+FFFD where
 * not UTF-8).
 */
export const changesSchema = z.object({
  returned: paths,
  deleted: paths,
  /**
   * Files changed at both ends and not merged. The losers are on the shelf and in
   * MESHWORK_HOME/conflicts/JOB/.
   */
  conflicts: paths,
  /** Changes that only `meshwork apply JOB` applies. */
  held_back: paths,
  left_there: z.array(leftThereSchema).max(LEFT_THERE_MAX),
  /** Absent if all lists are complete. */
  more: moreSchema.optional(),
  /**
   * What people and models are shown in the place of the fields of these names: lists without
   * products, and for each folder the number of products that were written, and that were deleted.
   */
  summary: z
    .object({
      returned: paths,
      deleted: paths,
      more: moreSchema,
      ignored: z.record(shownPath, count),
      ignored_deleted: z.record(shownPath, count).optional(),
    })
    .optional(),
});
export type Changes = z.infer<typeof changesSchema>;

export const NONE_OMITTED: NonNullable<Changes['more']> = {
  returned: 0,
  deleted: 0,
  conflicts: 0,
  held_back: 0,
  left_there: 0,
};

export const NO_CHANGES: Changes = {
  returned: [],
  deleted: [],
  conflicts: [],
  held_back: [],
  left_there: [],
};
const PATH_LISTS = ['returned', 'deleted', 'conflicts', 'held_back'] as const;

export const isUnchanged = (changes: Changes): boolean =>
  changes.left_there.length === 0 && PATH_LISTS.every((list) => changes[list].length === 0);

const pathOf = (item: string | LeftThere): string => (typeof item === 'string' ? item : item.path);

export function cappedChanges(all: Changes): Changes {
  const more = { ...NONE_OMITTED, ...all.more };
  const capped = <T extends string | LeftThere>(
    list: keyof typeof more,
    items: readonly T[],
    itemsMax: number,
  ): T[] => {
    const first = items.slice(0, itemsMax);
    const shown = firstThatFit(first, CHANGES_SHOWN_CHARS_MAX, (item) => pathOf(item).length);
    more[list] += items.length - shown.length;
    return shown;
  };
  const lists = { ...NO_CHANGES, left_there: capped('left_there', all.left_there, LEFT_THERE_MAX) };
  for (const list of PATH_LISTS) lists[list] = capped(list, all[list], CHANGES_SHOWN_MAX);
  return Object.values(more).some((omitted) => omitted > 0) ? { ...lists, more } : lists;
}

export type FolderCounts = readonly (readonly [folder: string, files: number])[];

/** Makes the `summary` from the changes without the counted products, and from their counts. */
export function summaryOfChanges(
  { returned, deleted, more = NONE_OMITTED }: Changes,
  writes: FolderCounts,
  deletions: FolderCounts = [],
): NonNullable<Changes['summary']> {
  const summary = { returned, deleted, more, ignored: boundedCounts(writes) };
  return deletions.length === 0
    ? summary
    : { ...summary, ignored_deleted: boundedCounts(deletions) };
}

function boundedCounts(counts: FolderCounts): Record<string, number> {
  const largestFirst = Object.entries(summedCounts(counts)).toSorted(([, a], [, b]) => b - a);
  return summedCounts(
    largestFirst.map(([folder, files], at) => [
      at < COUNTED_FOLDERS_MAX ? folder : OTHER_FOLDERS,
      files,
    ]),
  );
}

/**
 * Joins the changes of two rounds. A path that the later one has returned or deleted leaves the
 * lists of the earlier one, except its conflicts. `left_there` is that of the later round alone.
 */
export function joinedChanges(earlier: Changes, later: Changes): Changes {
  if (isUnchanged(earlier)) return later;
  const joined = joinedLists(earlier, later);
  if (earlier.summary === undefined && later.summary === undefined) return joined;

  const shown = joinedLists({ ...earlier, ...earlier.summary }, { ...later, ...later.summary });
  const countsIn = (field: 'ignored' | 'ignored_deleted'): FolderCounts =>
    [earlier, later].flatMap(({ summary }) => Object.entries(summary?.[field] ?? {}));
  const summary = summaryOfChanges(shown, countsIn('ignored'), countsIn('ignored_deleted'));
  return { ...joined, summary };
}

function joinedLists(earlier: Changes, later: Changes): Changes {
  const placedLater = new Set([...later.returned, ...later.deleted]);
  const joined = { ...later, more: { ...NONE_OMITTED, ...later.more } };
  for (const list of PATH_LISTS) {
    const kept = earlier[list].filter((path) => list === 'conflicts' || !placedLater.has(path));
    joined[list] = [...new Set([...kept, ...later[list]])];
    joined.more[list] += earlier.more?.[list] ?? 0;
  }
  return cappedChanges(joined);
}
