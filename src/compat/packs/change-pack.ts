import type { Result } from '../../util/index.ts';
import { ByteReader, magic, Malformed, tryDecode } from './byte-codec.ts';
import {
  encodeEntries,
  encodePaths,
  type ManifestEntry,
  readEntries,
  readPaths,
} from './manifest-codec.ts';
import type { TreePath } from '../../protocol/sync/manifest.ts';
import { shownPath } from '../../protocol/sync/tree-path.ts';
import { MANIFEST_BYTES_MAX } from '../../protocol/sync/tree-session.ts';

/**
 * What a job changed in its tree, as one file. A path below a deleted one means that a file became
 * a folder.
 * head:    MWCP | version u8 | length of the list u32, big endian
 * list:    new and changed entries, deleted paths, earlier products, then ignored and touched paths if there are any
 * objects: blocks of `object-pack.ts` with each of `objectsOf(changed)` once, in any order
 */
const MAGIC = 'MWCP';
export const CHANGE_HEAD_BYTES = 9;

export interface ChangeList {
  /** Sorted by path, bytewise. */
  readonly changed: readonly ManifestEntry[];
  readonly deleted: readonly TreePath[];
  /**
   * The paths in `changed` that earlier jobs made and this job left alone. They are sent only on
   * request.
   */
  readonly earlier: readonly TreePath[];
  /**
   * The topmost ignored paths with changes, or all sent ones if sources were deleted. Not in the
   * first release.
   */
  readonly ignored: readonly TreePath[];
  /**
   * Paths in `changed` that the job left alone. Only their times matter, since a product in the
   * tree is older.
   */
  readonly touched?: readonly TreePath[];
}

/** Encodes head and list. The objects follow. */
export function encodeChangeList(list: ChangeList): Uint8Array {
  const { changed, deleted, earlier, ignored, touched = [] } = list;
  const lists = [deleted, earlier, ignored, touched];
  // The first release refuses the last two lists, so they are left out while they are empty.
  while (lists.length > 2 && lists.at(-1)?.length === 0) lists.pop();

  const head = magic(MAGIC).padEnd(CHANGE_HEAD_BYTES);
  const body = encodeEntries(changed) + lists.map(encodePaths).join('');
  const bytes = Buffer.from(head + body, 'latin1');
  bytes.writeUInt32BE(bytes.length - CHANGE_HEAD_BYTES, magic(MAGIC).length);
  return bytes;
}

/** Returns the length of the list. `head` is the first CHANGE_HEAD_BYTES of a pack. */
export function decodeChangeHead(head: Uint8Array): Result<number, string> {
  return tryDecode('a change pack', () => {
    const reader = new ByteReader(head);
    reader.magic(MAGIC);
    const bytes = reader.raw(4).readUInt32BE();
    if (bytes > MANIFEST_BYTES_MAX) throw new Malformed(`a list of ${bytes} bytes`);
    return bytes;
  });
}

/** @param bytes the list alone */
export function decodeChangeList(bytes: Uint8Array): Result<ChangeList, string> {
  return tryDecode('a change pack', () => {
    const reader = new ByteReader(bytes);
    const changed = readEntries(reader, 'changes');
    const deleted = readPaths(reader);
    const earlier = readPaths(reader);
    const ignored = reader.left === 0 ? [] : readPaths(reader);
    const touched = reader.left === 0 ? [] : readPaths(reader);
    reader.end();

    const paths = new Set(changed.map(({ path }) => path));
    const both = deleted.find((path) => paths.has(path));
    if (both !== undefined) throw new Malformed(`${shownPath(both)} is changed and deleted`);
    const stray = earlier.find((path) => !paths.has(path));
    if (stray !== undefined) throw new Malformed(`it does not hold ${shownPath(stray)}`);
    return { changed, deleted, earlier, ignored, ...(touched.length === 0 ? {} : { touched }) };
  });
}
