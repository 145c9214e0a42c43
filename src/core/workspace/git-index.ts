import { err, ok, type Result } from '../../base/result.ts';

/** A git index as it is sent: without stat data and extensions, so that two indexes are equal if the same is staged. */
export interface GitIndex {
  readonly bytes: Uint8Array;
  /** Paths of files and links as byte strings, sorted and without duplicates. */
  readonly files: readonly string[];
  readonly submodules: readonly string[];
}

/** Functions that the caller provides, because `src/core` has no fast ones. */
export interface IndexTools {
  /** SHA-1 or SHA-256, whichever the repository uses. */
  readonly hash: (bytes: Uint8Array) => Uint8Array;
  readonly hashBytes: number;
  readonly text: (bytes: Uint8Array, start: number, end: number) => string;
}

/** Why an index can't be read. `form`: git has to rewrite it first (version 4, split, sparse). */
export type IndexRefusal = 'form' | 'damaged';

const HEADER_BYTES = 12;
const SIGNATURE = 0x44495243; // DIRC
/** Stat data of an entry (gitformat-index(5)): ctime, mtime, device, inode, mode (which is kept), uid, gid, size. */
const TIMES_BYTES = 24;
const STAT_BYTES = 40;
const MODE_OFFSET = 24;
const OWNER_OFFSET = 28;
const FLAG_EXTENDED = 0x4000;
const TYPE_SUBMODULE = 0o16;
const TYPE_FOLDER = 0o4;

/** Removes stat data and extensions from an index. Doing it twice changes nothing more. */
export function normaliseGitIndex(source: Uint8Array, tools: IndexTools): Result<GitIndex, IndexRefusal> {
  const entriesEnd = source.length - tools.hashBytes;
  const view = new DataView(source.buffer, source.byteOffset, source.byteLength);
  if (entriesEnd < HEADER_BYTES || view.getUint32(0) !== SIGNATURE) return err('damaged');
  const version = view.getUint32(4);
  if (version !== 2 && version !== 3) return err(version === 4 ? 'form' : 'damaged');
  const count = view.getUint32(8);
  const files: string[] = [];
  const submodules: string[] = [];
  let last = '';
  let at = HEADER_BYTES;
  for (let index = 0; index < count; index++) {
    const entry = entryAt(source, view, at, entriesEnd, tools);
    if (entry === null) return err('damaged');
    // In a split index, entries of which only the stat data changed have no path.
    if (entry.type === TYPE_FOLDER || entry.path === '') return err('form');
    // A path in conflict has one entry for each side.
    if (entry.path !== last || index === 0) (entry.type === TYPE_SUBMODULE ? submodules : files).push(entry.path);
    last = entry.path;
    at = entry.end;
  }
  if (hasRequiredExtension(view, at, entriesEnd)) return err('form');
  return ok({ bytes: withoutStat(source.subarray(0, at), count, view, tools), files, submodules });
}

interface Entry {
  readonly path: string;
  readonly type: number;
  readonly end: number;
}

/** Reads the entry of a git index that begins at byte `at`. Null if it is damaged or goes beyond byte `limit`. */
function entryAt(source: Uint8Array, view: DataView, at: number, limit: number, tools: IndexTools): Entry | null {
  const flagsAt = at + STAT_BYTES + tools.hashBytes;
  if (flagsAt + 2 > limit) return null;
  const isExtended = (view.getUint16(flagsAt) & FLAG_EXTENDED) !== 0;
  const pathAt = flagsAt + (isExtended ? 4 : 2);
  const pathEnd = source.indexOf(0, pathAt);
  if (pathEnd < pathAt) return null;
  const end = paddedEnd(at, pathEnd);
  if (end > limit) return null;
  return { path: tools.text(source, pathAt, pathEnd), type: view.getUint32(at + MODE_OFFSET) >>> 12, end };
}

/** An entry ends with 1 to 8 NULs, so that its length is a multiple of eight. */
const paddedEnd = (at: number, pathEnd: number): number => at + ((pathEnd - at + 8) & ~7);

/** Whether an extension changes what entries mean: split (`link`), sparse (`sdir`). Small letters mark these. */
function hasRequiredExtension(view: DataView, start: number, limit: number): boolean {
  for (let at = start; at + 8 <= limit; at += 8 + view.getUint32(at + 4)) {
    const first = view.getUint8(at);
    if (first < 0x41 || first > 0x5a) return true;
  }
  return false;
}

function withoutStat(source: Uint8Array, count: number, view: DataView, tools: IndexTools): Uint8Array {
  const bytes = new Uint8Array(source.length + tools.hashBytes);
  bytes.set(source);
  let at = HEADER_BYTES;
  for (let index = 0; index < count; index++) {
    bytes.fill(0, at, at + TIMES_BYTES);
    bytes.fill(0, at + OWNER_OFFSET, at + STAT_BYTES);
    const flagsAt = at + STAT_BYTES + tools.hashBytes;
    const isExtended = (view.getUint16(flagsAt) & FLAG_EXTENDED) !== 0;
    at = paddedEnd(at, source.indexOf(0, flagsAt + (isExtended ? 4 : 2)));
  }
  bytes.set(tools.hash(bytes.subarray(0, source.length)), source.length);
  return bytes;
}
