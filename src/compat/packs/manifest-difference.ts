import type { Result } from '../../util/result.ts';
import { ByteReader, Malformed } from './byte-codec.ts';
import { ParentWatch, PathBounds, readEntries, readPaths, sharedPrefixLength } from './entry-codec.ts';
import { readMagic, refusing } from './manifest-codec.ts';
import {
  type Manifest,
  MANIFEST_ENTRIES_MAX,
  type ManifestEntry,
  type ManifestHash,
  type TreePath,
} from '../../protocol/sync/manifest.ts';
import { shownPath } from '../../protocol/sync/tree-path.ts';

/** The difference of two manifests in binary form: `MWMD`, version, hash of the base, removed paths, put entries. */
const MAGIC = 'MWMD';
const VERSION = 1;

/** Whether two entries are equal in all that is sent, modification times included. */
export function isSameEntry(one: ManifestEntry, other: ManifestEntry): boolean {
  if (one === other) return true;
  if (one.kind === 'file') return other.kind === 'file' && isSameContent(one, other) && one.mtimeMs === other.mtimeMs;
  return isSameContent(one, other);
}

/** Whether two entries have the same kind, content and mode. Only these count as changes of a job. */
export function isSameContent(one: ManifestEntry, other: ManifestEntry): boolean {
  if (one.kind === 'file') {
    return other.kind === 'file' && one.hash === other.hash && one.mode === other.mode && one.size === other.size;
  }
  if (one.kind === 'link') return other.kind === 'link' && one.target === other.target;
  return other.kind === 'folder';
}

export function isDifference(bytes: Uint8Array): boolean {
  return [...MAGIC].every((character, index) => bytes[index] === character.charCodeAt(0));
}

/** Checks the result like `decodeManifest`. The caller must compare its hash with the announced one. */
export function applyDifference(base: Manifest, baseHash: ManifestHash, bytes: Uint8Array): Result<Manifest, string> {
  return refusing('a difference of manifests', () => {
    const reader = new ByteReader(bytes);
    readMagic(reader, MAGIC, VERSION);
    const from: string = reader.hash();
    if (from !== baseHash) throw new Malformed('it is one from another manifest');
    const removed = readPaths(reader, base.entries.length, 'manifest');
    const put = readEntries(reader, MANIFEST_ENTRIES_MAX, 'manifest');
    reader.end();
    const entries = merged(base.entries, removed, put);
    if (entries.length > MANIFEST_ENTRIES_MAX)
      throw new Malformed(`it makes more than ${MANIFEST_ENTRIES_MAX} entries`);
    if (put.some((entry) => isInTheWay(entries, entry.path) || isNew(base.entries, entry.path))) checkTree(entries);
    return { entries };
  });
}

/** Applies a difference to sorted entries. @throws Malformed if it does not fit them */
function merged(
  base: readonly ManifestEntry[],
  removed: readonly TreePath[],
  put: readonly ManifestEntry[],
): ManifestEntry[] {
  const rows = removed.length === 0 ? put.map(({ path }) => rowOf(base, path)) : [];
  // Usual after an edit: entries only replace others.
  if (removed.length === 0 && put.every(({ path }, index) => base[rows[index] ?? 0]?.path === path)) {
    const replaced = base.slice();
    for (const [index, entry] of put.entries()) replaced[rows[index] ?? 0] = entry;
    return replaced;
  }
  const entries: ManifestEntry[] = [];
  let removedAt = 0;
  let putAt = 0;
  for (const old of base) {
    let next = put[putAt];
    while (next !== undefined && next.path < old.path) {
      entries.push(next);
      next = put[++putAt];
    }
    const isReplaced = next !== undefined && next.path === old.path;
    if (removed[removedAt] === old.path) {
      if (isReplaced) throw new Malformed(`${shownPath(old.path)} is removed and put`);
      removedAt++;
    } else if (!isReplaced) entries.push(old);
  }
  const missing = removed[removedAt];
  if (missing !== undefined) throw new Malformed(`${shownPath(missing)}, which is removed, is not in the base`);
  for (const entry of put.slice(putAt)) entries.push(entry);
  return entries;
}

/** Whether the path lies below another entry, or another below it. Only new entries can, since the base was checked. */
function isInTheWay(entries: readonly ManifestEntry[], path: TreePath): boolean {
  if (entries[rowOf(entries, `${path}/`)]?.path.startsWith(`${path}/`) === true) return true;
  for (let slash = path.indexOf('/'); slash !== -1; slash = path.indexOf('/', slash + 1)) {
    const above = path.slice(0, slash);
    if (entries[rowOf(entries, above)]?.path === above) return true;
  }
  return false;
}

/** @returns the first row whose path is not before the given one */
function rowOf(entries: readonly ManifestEntry[], path: string): number {
  let low = 0;
  for (let high = entries.length; low < high;) {
    const middle = (low + high) >>> 1;
    if ((entries[middle]?.path ?? '') < path) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Whether the base lacks the path. Only such paths can exceed the limits for paths. */
function isNew(base: readonly ManifestEntry[], path: TreePath): boolean {
  return base[rowOf(base, path)]?.path !== path;
}

/** Checks the limits of a sorted list, and that no entry lies below another. @throws Malformed */
function checkTree(entries: readonly ManifestEntry[]): void {
  const parents = new ParentWatch();
  const bounds = new PathBounds();
  let previous = '';
  for (const entry of entries) {
    const shared = sharedPrefixLength(previous, entry.path);
    bounds.count(entry.path, shared);
    if (parents.isBelow(entry.path, shared)) {
      throw new Malformed(`${shownPath(entry.path)} lies below an entry that is no folder of others`);
    }
    previous = entry.path;
  }
}
