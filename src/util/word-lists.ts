// Long lists of the names of programs, files and options are plain text in tables, as in a
// dictionary. The words of a command are always arrays.

export const wordsIn = (text: string): string[] => text.trim().split(/\s+/);
export const wordSet = (text: string): ReadonlySet<string> => new Set(wordsIn(text));
/** Splits at commas and line breaks, so that an item may have several words, as `uv run` has. */
export const phrasesIn = (text: string): string[] =>
  text.split(/[,\n]/).flatMap((phrase) => phrase.trim() || []);

/** Makes a table in which each key lists all the names that share a value. */
export const byNames = <T>(
  entries: Readonly<Record<string, T>>,
  split = wordsIn,
): ReadonlyMap<string, T> =>
  new Map(
    Object.entries(entries).flatMap(([names, value]) =>
      split(names).map((name) => [name, value] as const),
    ),
  );

/** The items before the first one that `isEnd` is true for; all of them if there is no such item. */
export function itemsBefore<T>(items: readonly T[], isEnd: (item: T) => boolean): readonly T[] {
  const end = items.findIndex(isEnd);
  return end < 0 ? items : items.slice(0, end);
}
