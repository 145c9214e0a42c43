// A round decides path by path, but the names of a hard link are one file. The first of them is
// placed like any file. Each further one has the first as its `twin`, and is then linked to it.
import type { Entries, Entry, FileEntry } from '../../../protocol/sync/file-entry.ts';
import { append, largestOf } from '../../../util/index.ts';
import { pathSearch } from '../related-maps.ts';
import {
  entryAfter,
  fileOf,
  filesOf,
  hasSameContent,
  isSame,
  type MaybeEntry,
  pathsWhere,
  seemsTheSame,
  type States,
} from './path-states.ts';

export const isFurtherName = (entry: MaybeEntry): boolean => fileOf(entry)?.twin !== undefined;

/**
 * The entry of a file without its hard link. A name whose content differs from that of the file's
 * first name is placed as a copy, as when a write came between the scans of the two. It must also
 * be recorded as a copy, or the next round would cut the link on both sides.
 */
export const asCopy = (entry: FileEntry): FileEntry =>
  entry.twin === undefined ? entry : { ...entry, twin: undefined };

const furtherNamesIn = pathSearch<Entry>(isFurtherName);

/** The names of each file that has several in this list. The first one may be missing from it. */
export const hardLinksIn = (entries: Entries): string[][] =>
  groupByTwin(furtherNamesIn(entries), (path) => entries.get(path));

function groupByTwin(paths: Iterable<string>, entryAt: (path: string) => MaybeEntry): string[][] {
  const furtherByFirst = new Map<string, string[]>();
  for (const path of paths) {
    const twin = fileOf(entryAt(path))?.twin;
    if (twin !== undefined) append(furtherByFirst, twin, path);
  }
  return [...furtherByFirst].map(([first, further]) => [first, ...further]);
}

/**
 * Makes the changed further names of one side's scan fit for a round. If a first name does not
 * travel, the next one takes its place. A name that was not read has the hash of its first one.
 * @param hashed the entries that have got a hash since the scan
 * @returns the entries that are different now
 */
export function linksAmongCarried(
  { agreed, changed }: States,
  scanned: Entries,
  hashed: Entries,
  isDependency: (path: string) => boolean,
): Map<string, FileEntry> {
  const fileAt = (path: string): FileEntry | undefined =>
    fileOf(hashed.get(path) ?? scanned.get(path));
  const isCarried = (path: string): boolean =>
    changed.has(path) || (scanned.has(path) && isSame(scanned.get(path), agreed.get(path)));

  const adjusted = new Map<string, FileEntry>();
  for (const names of groupByTwin(changed, fileAt)) {
    const carried = names.filter(isCarried).sort();
    const first = carried.find((path) => !isDependency(path)) ?? carried[0] ?? '';
    const firstFile = fileAt(first);

    for (const path of carried) {
      const entry = fileAt(path);
      if (entry?.twin === undefined) continue;
      const twin = path === first ? undefined : first;
      const sharedHash = seemsTheSame(entry, firstFile) ? firstFile?.hash : null;
      const hash = entry.hash ?? sharedHash ?? null;
      if (twin !== entry.twin || hash !== entry.hash) adjusted.set(path, { ...entry, twin, hash });
    }
  }
  return adjusted;
}

/** The other paths that name the same file as this one, here as well as there. */
export function otherNamesOnBothSides({ here, there }: States, path: string): string[] {
  const namesIn = (entries: Entries): string[] =>
    hardLinksIn(entries).find((names) => names.includes(path)) ?? [];
  const namesThere = namesIn(there);
  return namesIn(here).filter((name) => name !== path && namesThere.includes(name));
}

/**
 * Whether one side has lost this path's agreed link only since a round placed one name and not the
 * other, because it was interrupted or had to postpone that. Nobody has then asked for two files.
 */
export function isLinkHalfPlaced({ agreed, here, there }: States, path: string): boolean {
  const twin = fileOf(agreed.get(path))?.twin;
  if (twin === undefined) return false;

  const [linkedSide, cutSide] =
    fileOf(here.get(path))?.twin === twin ? [here, there] : [there, here];
  if (fileOf(linkedSide.get(path))?.twin !== twin || isFurtherName(cutSide.get(path))) return false;

  const isUnedited = (name: string): boolean =>
    [agreed, linkedSide].some((other) => hasSameContent(cutSide.get(name), other.get(name)));
  return !hasSameContent(cutSide.get(path), cutSide.get(twin)) && [path, twin].every(isUnedited);
}

/** A file has one time. If the plan has raised that of one name, its other names get it, too. */
export function shareRaisedTimes({ here, there }: States, plan: Map<string, MaybeEntry>): void {
  if (plan.size === 0) return;
  const planned = (path: string): MaybeEntry => entryAfter(plan, here, path);
  const isPlannedOrInSync = (path: string): boolean =>
    plan.has(path) || isSame(here.get(path), there.get(path));
  const furtherNames = new Set([...furtherNamesIn(here), ...pathsWhere(plan, isFurtherName)]);

  for (const names of groupByTwin(furtherNames, planned)) {
    const entries = new Map(names.filter(isPlannedOrInSync).map((path) => [path, planned(path)]));
    const files = filesOf(entries, entries.keys());
    const alike = files.filter(({ entry }) => entry.hash === files[0]?.entry.hash);

    const timeUs = largestOf(alike.map(({ entry }) => entry.timeUs));
    for (const { path, entry } of alike)
      if (entry.timeUs < timeUs) plan.set(path, { ...entry, timeUs });
  }
}
