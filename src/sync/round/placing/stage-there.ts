// Copies a large file to a staged file on the tree's node, from which a later call places it. What
// the node has already, in an older version or from an interrupted round, is not sent again.
import { type FileEntry, ignoredRootOfEntry } from '../../../protocol/sync/file-entry.ts';
import type { Chunk } from '../../../protocol/sync/chunks.ts';
import type { Placing } from '../../../protocol/sync/tree-calls.ts';
import { isUnchanged, type OpenFile } from '../../endpoint/file-reading.ts';
import { resumableName } from '../../endpoint/folder-endpoint.ts';
import { fileOf, type MaybeEntry } from '../../rules/round/path-states.ts';
import { hasDependencyName } from '../../rules/sent-dependencies.ts';
import { timeUsOf } from '../../scan/disk-facts.ts';
import { copyLarge, isWorthReusing, type LargeCopy, sendLarge } from '../contents/large-files.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { TreeClient } from '../tree-client.ts';

const NO_CHUNKS: readonly Chunk[] = [];

export interface FileToSend {
  readonly kind: 'small file' | 'large file';
  readonly path: string;
  readonly entry: FileEntry;
  /** What the tree's scan saw at the path. */
  readonly seen: MaybeEntry;
  /** Where the part that the tree lacks begins. It is 0, except in a log that has grown. */
  readonly offset: number;
  readonly size: number;
}

interface Upload extends FileToSend, Pick<LargeCopy, 'onBytes'> {
  readonly file: OpenFile;
}

interface StagedFile {
  readonly name: string;
  /** Null if the copy did not read all of the file here. */
  readonly hash: string | null;
  /** Parts of it may come from the node's own disk, so the node must check its hash. */
  readonly isUnchecked: boolean;
}

/** @returns the placing that puts the staged file in place; null if the file changed meanwhile */
export function stageLargeFile(
  store: ProjectStore,
  tree: TreeClient,
  upload: Upload,
): Promise<Placing | null> {
  return upload.offset > 0
    ? stageAppendedPart(store, tree, upload)
    : stageWholeFile(store, tree, upload);
}

async function stageAppendedPart(
  store: ProjectStore,
  tree: TreeClient,
  upload: Upload,
): Promise<Placing | null> {
  const { path, seen, entry } = upload;
  const copy = largeCopyOf(store, tree, upload);
  const copied = await copyLarge(copy);
  if (copied === null) return null;

  const hash = entry.hash ?? (await hashIfSteady(store, path, entry));
  if (hash === null) return null;
  return { path, seen, entry: { ...entry, hash }, content: copy.name, appends: true };
}

async function stageWholeFile(
  store: ProjectStore,
  tree: TreeClient,
  upload: Upload,
): Promise<Placing | null> {
  const { path, seen, file } = upload;
  const entry = currentEntry(store, upload, file);
  const copy = largeCopyOf(store, tree, { ...upload, size: entry.size });

  let staged = await sendMissingParts(store, tree, upload, copy);
  const hasReuseFailed = staged === null && copy.reusesOld;
  // If the file changed here during the copy, the mixed pieces match no known hash.
  const mayBeMixed = staged?.hash === null && !isUnchanged(file);
  if (hasReuseFailed || mayBeMixed) {
    const freshCopy = { ...copy, name: store.endpoint.newStagedName() };
    staged = await sendFromStart(store, upload, freshCopy, NO_CHUNKS);
  }
  if (staged === null) return null;

  const hash = staged.hash ?? entry.hash ?? (await hashIfSteady(store, path, entry));
  if (hash === null) return null;
  if (isUnchanged(file)) store.scanner.noteHash(path, { hash, timeUs: entry.timeUs }, file.stat);

  const placing = { path, seen, entry: { ...entry, hash }, content: staged.name };
  return staged.isUnchecked ? { ...placing, isUnchecked: true } : placing;
}

function largeCopyOf(
  store: ProjectStore,
  tree: TreeClient,
  { path, seen, offset, size, file, onBytes }: Upload,
): LargeCopy {
  const { ino, mtimeMs, ctimeMs } = file.stat;
  const name = resumableName(path, offset, size, ino, mtimeMs, ctimeMs);
  return {
    path,
    offset,
    size,
    from: store.endpoint,
    to: tree,
    name,
    reusesOld: offset === 0 && isWorthReusing(seen),
    onBytes,
  };
}

async function sendMissingParts(
  store: ProjectStore,
  tree: TreeClient,
  upload: Upload,
  copy: LargeCopy,
): Promise<StagedFile | null> {
  const cachedOrAskedChunks = () =>
    store.chunkLists.get(fileOf(upload.seen)?.hash) ?? tree.chunks(copy.path);
  const [stagedBytes, chunksThere] = await Promise.all([
    tree.stagedBytes(copy.name),
    copy.reusesOld ? cachedOrAskedChunks() : NO_CHUNKS,
  ]);
  if (stagedBytes === 0) return sendFromStart(store, upload, copy, chunksThere);

  // An interrupted round has left the start of the staged file.
  const copied = await copyLarge(copy);
  if (copied === null) return null;
  return {
    name: copy.name,
    hash: copied.hash,
    isUnchecked: copied.hash === null || chunksThere.length > 0,
  };
}

/** Reads the whole file once, and sends all but the chunks that the node has. */
async function sendFromStart(
  store: ProjectStore,
  { entry, file }: Upload,
  copy: LargeCopy,
  chunksThere: readonly Chunk[],
): Promise<StagedFile | null> {
  // A dependency is unlikely to be edited, so the list of its chunks is not worth keeping.
  const chunkLists = hasDependencyName(ignoredRootOfEntry(entry) ?? '') ? null : store.chunkLists;
  const sent = await sendLarge(copy, file.fd, chunksThere, chunkLists);
  if (sent === null) return null;
  return { name: copy.name, hash: sent.hash, isUnchecked: chunksThere.length > 0 };
}

export async function hashIfSteady(
  store: ProjectStore,
  path: string,
  entry: FileEntry,
): Promise<string | null> {
  const [answer] = await store.endpoint.hash([{ ...entry, path, prefixBytes: 0 }]);
  return answer?.isSteady === true ? answer.hash : null;
}

/** The planned entry, updated if the file has changed since the scan. */
export function currentEntry(
  { scanner }: ProjectStore,
  { path, entry }: FileToSend,
  { stat, diskPath }: OpenFile,
): FileEntry {
  const hasSameSize = stat.size === entry.size;
  // `mtimeMs` is rounded, so it is compared with the middle of the entry's microsecond.
  const hasSameTimeOnDisk = Math.abs(stat.mtimeMs * 1000 - entry.timeUs - 0.5) < 1;
  if (hasSameSize && hasSameTimeOnDisk) return entry;

  // The file may be unchanged all the same: a scan gives the time that a round has noted for it,
  // even if the disk stores a coarser one.
  const cachedEntry = scanner.entryIfUnchanged(path, stat);
  const timeUs = cachedEntry?.kind === 'file' ? cachedEntry.timeUs : timeUsOf(diskPath, stat);
  if (hasSameSize && timeUs === entry.timeUs) return entry;
  return { ...entry, size: stat.size, timeUs, hash: null };
}
