import {
  closeSync,
  constants,
  fstatSync,
  ftruncateSync,
  futimesSync,
  openSync,
  type Stats,
  unlinkSync,
} from 'node:fs';
import { KIB } from '../../util/index.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import { readAt, writeWhole } from '../../platform/files/descriptors.ts';
import { writeWithHoles, zeroBytesIn } from '../files/sparse-files.ts';
import { StoredMap } from '../files/stored-map.ts';
import type { TreeFolders } from '../files/tree-folders.ts';
import { secondsToSet } from '../files/file-time.ts';
import { timeUsOf } from '../scan/disk-facts.ts';

const BLOCK_BYTES = 256 * KIB;
const WRITE = constants.O_RDWR | constants.O_NOFOLLOW | constants.O_NONBLOCK;

/**
 * The journal entry of a write that has begun. `ino`, `size` and `timeUs` are the file's before the
 * write.
 */
interface JournalEntry extends Pick<Stats, 'ino' | 'size'> {
  readonly timeUs: number;
  /** The staged file with the new content from `offset` on. */
  readonly fresh: string;
  readonly offset: number;
  /** The offsets of the blocks that are overwritten or truncated. */
  readonly blocks: readonly number[];
  /** The staged file that has the old content of these blocks, at their offsets. */
  readonly kept: string;
}

interface WriteHooks {
  /** Says, just before the first byte is written, whether the file is still as the scan saw it. */
  isAsSeen(stat: Stats): boolean;
  beforeChange(): void;
  /** Gets the written file. */
  afterWrite(fd: number): void;
}

interface OpenFiles {
  readonly file: number;
  readonly fresh: number;
  readonly kept: number;
}

/**
 * Writes texts in place, so that watchers and `tail -f` keep working. As in a database's rollback
 * journal, the blocks that change are saved first. A write that a full disk or a crash interrupts
 * is rolled back before the next scan.
 */
export class InPlaceWriter {
  readonly #journal: StoredMap<JournalEntry>;

  constructor(file: string) {
    this.#journal = new StoredMap(file);
  }

  /** Whether no write is unfinished. Until then, the staged files are needed for the rollback. */
  get isSettled(): boolean {
    return this.#journal.all.size === 0;
  }

  /** @returns false if the file was not as seen */
  write(
    { path, diskPath }: { readonly path: string; readonly diskPath: Buffer },
    staged: Pick<JournalEntry, 'fresh' | 'offset' | 'kept'>,
    hooks: WriteHooks,
  ): boolean {
    return withOpen((open) => {
      const file = open(diskPath, WRITE);
      const appending = open(diskPath, WRITE | constants.O_APPEND);
      const fds = { file, fresh: open(staged.fresh, 'r'), kept: open(staged.kept, 'w') };
      const stat = fstatSync(file);
      if (!hooks.isAsSeen(stat)) return false;

      const newSize = staged.offset + fstatSync(fds.fresh).size;
      const blocks = keepChangingBlocks(fds, staged.offset, stat.size);
      const timeUs = timeUsOf(diskPath, stat);
      const entry = { ...staged, ino: stat.ino, size: stat.size, timeUs, blocks };
      this.#journal.set(path, entry);

      let hasBegunWriting = false;
      try {
        this.#journal.flush();
        hooks.beforeChange();
        // Keeping the blocks took time, in which somebody may have written to the file.
        if (hooks.isAsSeen(fstatSync(file))) {
          hasBegunWriting = true;
          overwrite(fds, appending, entry, newSize);
        }
      } catch (error) {
        if (hasBegunWriting) rollBack(diskPath, entry);
        this.#forget(path, entry);
        throw error;
      }

      this.#forget(path, entry);
      if (hasBegunWriting) hooks.afterWrite(file);
      return hasBegunWriting;
    });
  }

  rollBackAll(folders: TreeFolders): void {
    for (const [path, entry] of this.#journal.all) {
      const diskPath = ifThere(() => folders.find(path), NO_ACCESS);
      if (diskPath !== null) ifThere(() => rollBack(diskPath, entry), [...NO_ACCESS, 'EISDIR']);
    }
  }

  /** Follows a round's rollbacks. To make the file anew for each write would slow large rounds. */
  clearJournal(): void {
    this.#journal.clear();
  }

  #forget(path: string, { kept }: JournalEntry): void {
    this.#journal.delete(path);
    this.#journal.flush();
    ifThere(() => unlinkSync(kept));
  }
}

/**
 * Copies the blocks that the write will change into the staged file `kept`.
 * @returns their offsets
 */
function keepChangingBlocks(fds: OpenFiles, offset: number, oldSize: number): number[] {
  const changing: number[] = [];
  for (const at of blockOffsetsIn(offset, oldSize)) {
    const old = readAt(fds.file, at, Math.min(BLOCK_BYTES, oldSize - at));
    if (old.equals(readAt(fds.fresh, at - offset, old.length))) continue;
    writeWithHoles(fds.kept, old, at);
    changing.push(at);
  }
  return changing;
}

const newBytesAt = (fds: OpenFiles, entry: JournalEntry, at: number, bytes = BLOCK_BYTES): Buffer =>
  readAt(fds.fresh, at - entry.offset, bytes);

const oldBlockAt = (fds: OpenFiles, entry: JournalEntry, at: number): Buffer =>
  readAt(fds.kept, at, Math.min(BLOCK_BYTES, entry.size - at));

/**
 * Gives the file its new length, and then overwrites the blocks that change.
 * @param appending the file, opened for appending, so that a line which another process appends
 *   now is not lost
 */
function overwrite(fds: OpenFiles, appending: number, entry: JournalEntry, newSize: number): void {
  const { file } = fds;
  if (newSize < entry.size) ftruncateSync(file, newSize);
  for (const at of blockOffsetsIn(entry.size, newSize)) {
    const bytes = newBytesAt(fds, entry, at);
    const isHole = zeroBytesIn(bytes) === bytes.length;
    if (isHole) ftruncateSync(file, fstatSync(file).size + bytes.length);
    else writeWhole(appending, bytes);
  }

  for (const at of entry.blocks) {
    const bytes = newBytesAt(fds, entry, at, Math.min(BLOCK_BYTES, entry.size - at));
    writeWhole(file, bytes, at);
  }

  const hasForeignLines = entry.blocks.length > 0 && fstatSync(file).size !== newSize;
  if (hasForeignLines) moveForeignLinesToEnd(fds, entry);
}

/** What another process has appended during the write may lie in the middle of the new content. */
function moveForeignLinesToEnd(fds: OpenFiles, entry: JournalEntry): void {
  const own = newBytesAt(fds, entry, entry.size);
  const tail = readAt(fds.file, entry.size, 2 * BLOCK_BYTES);
  const foreign = tail.subarray(0, Math.max(0, tail.indexOf(own)));
  writeWhole(fds.file, Buffer.concat([own, foreign]), entry.size);
}

/** Rolls a write back, unless somebody has edited the file since. */
function rollBack(diskPath: Buffer, entry: JournalEntry): void {
  withOpen((open) => {
    const file = open(diskPath, WRITE);
    const fds = { file, fresh: open(entry.fresh, 'r'), kept: open(entry.kept, 'r') };
    const stat = fstatSync(file);
    if (!isAsWriteLeftIt(fds, entry, stat)) return;

    if (stat.size > entry.size) ftruncateSync(file, entry.size);
    for (const at of entry.blocks) {
      const old = oldBlockAt(fds, entry, at);
      if (!old.equals(readAt(file, at, BLOCK_BYTES))) writeWhole(file, old, at);
    }
    const seconds = secondsToSet(entry.timeUs);
    futimesSync(file, seconds, seconds);
  });
}

/** Whether each byte that the interrupted write was to change is either the old or the new one. */
function isAsWriteLeftIt(fds: OpenFiles, entry: JournalEntry, { ino, size }: Stats): boolean {
  if (ino !== entry.ino) return false;
  const wasCutByOthers = size < entry.size && size !== entry.offset + fstatSync(fds.fresh).size;
  if (wasCutByOthers) return false;

  const isOldOrNew = (at: number, end: number, old?: Buffer): boolean => {
    const wanted = newBytesAt(fds, entry, at);
    const present = readAt(fds.file, at, Math.min(BLOCK_BYTES, end - at));
    return present.every((byte, index) => byte === wanted[index] || byte === old?.[index]);
  };
  return (
    entry.blocks.every((at) => isOldOrNew(at, entry.size, oldBlockAt(fds, entry, at))) &&
    blockOffsetsIn(entry.size, size).every((at) => isOldOrNew(at, size))
  );
}

function blockOffsetsIn(start: number, end: number): number[] {
  const offsets: number[] = [];
  for (let at = start; at < end; at += BLOCK_BYTES) offsets.push(at);
  return offsets;
}

function withOpen<T>(
  use: (open: (path: string | Buffer, flags: string | number) => number) => T,
): T {
  const fds: number[] = [];
  try {
    return use((path, flags) => {
      const fd = openSync(path, flags, 0o600);
      fds.push(fd);
      return fd;
    });
  } finally {
    for (const fd of fds) closeSync(fd);
  }
}
