import { err, type Result } from '../../util/result.ts';
import { ByteReader, Malformed, ByteWriter } from './byte-codec.ts';
import { ENTRY_BYTES_TYPICAL, readEntries, readPaths, writeEntries, writePaths } from './entry-codec.ts';
import { readMagic, refusing, writeMagic } from './manifest-codec.ts';
import { MANIFEST_ENTRIES_MAX, type ManifestEntry, type TreePath } from '../../protocol/sync/manifest.ts';
import { shownPath } from '../../protocol/sync/tree-path.ts';
import { MANIFEST_BYTES_MAX } from '../../protocol/sync/tree-session.ts';

/**
 * What a job changed in its tree, as one file. A path below a deleted one means that a file became a folder.
 * head:    MWCP | version u8 | length of the list u32, big endian
 * list:    new and changed entries, deleted paths, earlier products, then ignored and touched paths if there are any
 * objects: blocks of `object-pack.ts` with each of `objectsOf(changed)` once, in any order
 */
const MAGIC = 'MWCP';
const VERSION = 1;
export const CHANGE_HEAD_BYTES = 9;

export interface ChangeList {
  /** Sorted by path, bytewise. */
  readonly changed: readonly ManifestEntry[];
  readonly deleted: readonly TreePath[];
  /** Those of `changed` that earlier jobs made and this one left alone. They are sent because they were asked for. */
  readonly earlier: readonly TreePath[];
  /** The highest ignored paths with changes; after other deletions, all that were sent. Not in the first release. */
  readonly ignored: readonly TreePath[];
  /** Those of `changed` that the job left alone: only their times matter, since a product there is older than they are. */
  readonly touched?: readonly TreePath[];
}

/** Encodes head and list. The objects follow. */
export function encodeChangeList(list: ChangeList): Uint8Array {
  const body = new ByteWriter(list.changed.length * ENTRY_BYTES_TYPICAL + list.deleted.length * 16);
  writeEntries(body, list.changed);
  writePaths(body, list.deleted);
  writePaths(body, list.earlier);
  const { touched = [] } = list;
  if (list.ignored.length + touched.length > 0) writePaths(body, list.ignored);
  if (touched.length > 0) writePaths(body, touched);
  const writer = new ByteWriter(CHANGE_HEAD_BYTES + body.length);
  writeMagic(writer, MAGIC, VERSION);
  writer.u32(body.length);
  writer.raw(body.finish());
  return writer.finish();
}

/** Returns the length of the list. `head` is the first CHANGE_HEAD_BYTES of a pack. */
export function decodeChangeHead(head: Uint8Array): Result<number, string> {
  return refusing('a change pack', () => {
    const reader = new ByteReader(head);
    readMagic(reader, MAGIC, VERSION);
    const bytes = reader.u32();
    if (bytes > MANIFEST_BYTES_MAX) throw new Malformed(`a list of ${bytes} bytes`);
    return bytes;
  });
}

/** @param bytes the list alone */
export function decodeChangeList(bytes: Uint8Array): Result<ChangeList, string> {
  const list = refusing('a change pack', () => {
    const reader = new ByteReader(bytes);
    const changed = readEntries(reader, MANIFEST_ENTRIES_MAX, 'changes');
    const deleted = readPaths(reader, MANIFEST_ENTRIES_MAX, 'changes');
    const earlier = readPaths(reader, MANIFEST_ENTRIES_MAX, 'changes');
    const ignored = reader.left === 0 ? [] : readPaths(reader, MANIFEST_ENTRIES_MAX, 'changes');
    const touched = reader.left === 0 ? [] : readPaths(reader, MANIFEST_ENTRIES_MAX, 'changes');
    reader.end();
    return { changed, deleted, earlier, ignored, ...(touched.length === 0 ? {} : { touched }) };
  });
  if (!list.ok) return list;
  const deleted = new Set<string>(list.value.deleted);
  const changed = new Set<string>();
  for (const { path } of list.value.changed) {
    if (deleted.has(path)) return err(`a change pack is malformed: ${shownPath(path)} is changed and deleted`);
    changed.add(path);
  }
  const stray = list.value.earlier.find((path) => !changed.has(path));
  return stray === undefined ? list : err(`a change pack is malformed: it does not hold ${shownPath(stray)}`);
}
