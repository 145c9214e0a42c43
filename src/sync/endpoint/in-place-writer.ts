import {
  closeSync,
  constants,
  fstatSync,
  ftruncateSync,
  futimesSync,
  openSync,
  rmSync,
  type Stats,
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
  /**
   * The offsets of the blocks that are overwritten or truncated. The staged file `kept` has them at
   * these offsets.
   */
  readonly blocks: readonly number[];
  readonly kept: string;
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

  /**
   * @param isAsSeen says, just before the first byte is written, whether the file is still as the
   *   scan saw it
   * @param begin is called when the file is about to change
   * @param finish gets the written file
   * @returns false if the file was not as seen
   */
  write(
    { path, diskPath }: { readonly path: string; readonly diskPath: Buffer },
    files: Pick<JournalEntry, 'fresh' | 'offset' | 'kept'>,
    isAsSeen: (stat: Stats) => boolean,
    begin: () => void,
    finish: (fd: number) => void,
  ): boolean {
    return withOpen((open) => {
      const fd = open(diskPath, WRITE);
      const end = open(diskPath, WRITE | constants.O_APPEND);
      const fresh = open(files.fresh, 'r');
      const kept = open(files.kept, 'w');
      const stat = fstatSync(fd);
      if (!isAsSeen(stat)) return false;
      const { offset } = files;
      const size = offset + fstatSync(fresh).size;
      const blocks = offsetsIn(offset, stat.size).filter((at) => {
        const old = readAt(fd, at, Math.min(BLOCK_BYTES, stat.size - at));
        const differs = !old.equals(readAt(fresh, at - offset, old.length));
        if (differs) writeWithHoles(kept, old, at);
        return differs;
      });
      const note = {
        ...files,
        ino: stat.ino,
        size: stat.size,
        timeUs: timeUsOf(diskPath, stat),
        blocks,
      };
      this.#journal.set(path, note);
      let isUntouched = false;
      try {
        this.#journal.flush();
        begin();
        isUntouched = isAsSeen(fstatSync(fd));
        if (isUntouched) overwrite({ fd, end, fresh }, note, size);
      } catch (error) {
        if (isUntouched) rollBack(diskPath, note);
        this.#forget(path, note);
        throw error;
      }
      this.#forget(path, note);
      if (isUntouched) finish(fd);
      return isUntouched;
    });
  }

  rollBackAll(folders: TreeFolders): void {
    for (const [path, note] of this.#journal.all) {
      const diskPath = ifThere(() => folders.find(path), NO_ACCESS);
      if (diskPath !== null) ifThere(() => rollBack(diskPath, note), [...NO_ACCESS, 'EISDIR']);
      this.#forget(path, note);
    }
  }

  #forget(path: string, { kept }: JournalEntry): void {
    this.#journal.delete(path);
    if (this.isSettled) this.#journal.clear();
    else this.#journal.flush();
    rmSync(kept, { force: true });
  }
}

/**
 * Writes the new content. `end` is opened for appending, so a line that another process appends now
 * is not lost.
 */
function overwrite(
  { fd, end, fresh }: Record<'fd' | 'end' | 'fresh', number>,
  note: JournalEntry,
  size: number,
): void {
  const newAt = (at: number, bytes = BLOCK_BYTES): Buffer => readAt(fresh, at - note.offset, bytes);
  if (size < note.size) ftruncateSync(fd, size);
  for (const at of offsetsIn(note.size, size)) {
    const bytes = newAt(at);
    if (zeroBytesIn(bytes) === bytes.length) ftruncateSync(fd, fstatSync(fd).size + bytes.length);
    else writeWhole(end, bytes);
  }
  for (const at of note.blocks)
    writeWhole(fd, newAt(at, Math.min(BLOCK_BYTES, note.size - at)), at);
  if (note.blocks.length === 0 || fstatSync(fd).size === size) return;
  // Another process has appended a line, maybe in the middle of the new content. Move it to the
  // end.
  const own = newAt(note.size);
  const tail = readAt(fd, note.size, 2 * BLOCK_BYTES);
  writeWhole(fd, Buffer.concat([own, tail.subarray(0, Math.max(0, tail.indexOf(own)))]), note.size);
}

/**
 * Rolls a write back, unless the file has a byte that is neither old nor new: then somebody has
 * edited it since.
 */
function rollBack(diskPath: Buffer, note: JournalEntry): void {
  withOpen((open) => {
    const fd = open(diskPath, WRITE);
    const fresh = open(note.fresh, 'r');
    const kept = open(note.kept, 'r');
    const { ino, size } = fstatSync(fd);
    const oldAt = (at: number): Buffer => readAt(kept, at, Math.min(BLOCK_BYTES, note.size - at));
    const isOurs = (at: number, end: number, old?: Buffer): boolean => {
      const wanted = readAt(fresh, at - note.offset, BLOCK_BYTES);
      return readAt(fd, at, Math.min(BLOCK_BYTES, end - at)).every(
        (byte, i) => byte === wanted[i] || byte === old?.[i],
      );
    };
    const wasInterrupted =
      ino === note.ino &&
      (size >= note.size || size === note.offset + fstatSync(fresh).size) &&
      note.blocks.every((at) => isOurs(at, note.size, oldAt(at))) &&
      offsetsIn(note.size, size).every((at) => isOurs(at, size));
    if (!wasInterrupted) return;
    if (size > note.size) ftruncateSync(fd, note.size);
    for (const at of note.blocks)
      if (!oldAt(at).equals(readAt(fd, at, BLOCK_BYTES))) writeWhole(fd, oldAt(at), at);
    const seconds = secondsToSet(note.timeUs);
    futimesSync(fd, seconds, seconds);
  });
}

const offsetsIn = (start: number, end: number): number[] =>
  Array.from(
    { length: Math.max(0, Math.ceil((end - start) / BLOCK_BYTES)) },
    (_, nth) => start + nth * BLOCK_BYTES,
  );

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
