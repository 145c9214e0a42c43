import {
  chmodSync,
  closeSync,
  constants,
  existsSync,
  fchmodSync,
  fchownSync,
  fstatSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmdirSync,
  unlinkSync,
  type Dirent,
  type Stats,
} from 'node:fs';
import { bytesOfText } from '../../util/byte-text.ts';
import { systemCodeOf } from '../../util/errors.ts';
import { ifThere } from '../../platform/if-there.ts';
import { folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { nativePath } from './byte-files.ts';
import { OWNER_ALL, OWNER_READS, unlock } from './folder-modes.ts';
import type { TimeSlice } from './time-slice.ts';

/** Owner of the files in a tree; null if that is this process's own user. */
export type TreeOwner = { readonly uid: number; readonly gid: number } | null;

export const FOLDER_FLAGS = constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW;
const NEW_FOLDER_MODE = 0o755;
const STEP_FILES = 64;
/** System calls take up to PATH_MAX bytes: 4,096 on Linux, 1,024 on macOS. Longer paths are walked folder by folder. */
const STAT_PATH_BYTES_MAX = 2048;

/**
 * Node.js lacks openat(2), which opens a name relative to an open folder. On Linux, `/proc/self/fd/N/name` does the
 * same, so nobody can swap the folder for a link in between. Elsewhere every part of the path was checked just before.
 */
const HAS_PROC = existsSync('/proc/self/fd');

/** The path of an entry, for `node:fs`. @param prefix of its folder, see `TreeFolders.enter` */
export function at(prefix: string, name: string): Buffer {
  return Buffer.from(prefix + name, 'latin1');
}

interface OpenFolder {
  readonly path: string;
  readonly fd: number;
  readonly prefix: string;
  readonly where: Buffer;
  readonly isNew: boolean;
  /** Functions that take back the permissions which the owner was given, the latest first. */
  readonly relocks: (() => void)[];
}

/**
 * Opens folders below a root without following links, since a job may have replaced any folder by one. The folders down
 * to the last one stay open, so visiting paths in sorted order opens each folder once. A folder that keeps its
 * owner out is unlocked until it is left.
 */
export class TreeFolders {
  readonly #stack: OpenFolder[] = [];
  readonly #root: string;
  readonly #owner: TreeOwner;
  readonly #isOurs: boolean;
  readonly #isAlone: boolean;

  /**
   * @param whose `ours`: the root is a tree, whose new folders belong to `owner`
   * @param isAlone nobody else could swap a folder for a link meanwhile, so plain paths do, which take a third less time
   * @throws the system's error
   */
  constructor(root: string, owner: TreeOwner, whose: 'ours' | 'theirs' = 'ours', isAlone = false) {
    this.#isAlone = isAlone;
    this.#root = bytesOfText(root);
    this.#owner = owner;
    this.#isOurs = whose === 'ours';
    try {
      this.#openFolder('', Buffer.from(root), false);
    } catch (error) {
      if (systemCodeOf(error) !== 'EACCES' || !this.#isOurs) throw error;
      chmodSync(root, OWNER_ALL);
      this.#openFolder('', Buffer.from(root), false);
    }
  }

  /** @returns the prefix for the folder's entries, until another is entered; null if it is missing, a file or a link */
  enter(folder: string): string | null {
    return this.#enterEach(folder, null);
  }

  /** The path of an entry for `node:fs`, valid until another folder is entered. Null if the folder above is missing. */
  find(path: string): Buffer | null {
    const prefix = this.enter(folderOf(path));
    return prefix === null ? null : at(prefix, nameOf(path));
  }

  /** Like `enter`, but makes missing folders. @param discard removes a file or link in a folder's place, or throws */
  make(folder: string, discard: (prefix: string, name: string) => void): string {
    const prefix = this.#enterEach(folder, discard);
    if (prefix === null) throw new Error('a folder that was made is none');
    return prefix;
  }

  /** True if `make` has made the folder entered last, so that it was empty. */
  get isNew(): boolean {
    return this.#lastEntered().isNew;
  }

  /**
   * Takes a third of the time of `find`, but follows links in the folders above. Call it only if these are known to be
   * real: a job may have moved one and left a link to it. Undefined if nothing is there, or the path is too long.
   */
  lstat(path: string): Stats | undefined {
    if (path.length > STAT_PATH_BYTES_MAX) return undefined;
    const where = nativePath(path === '' ? this.#root : `${this.#root}/${path}`);
    return ifThere(() => lstatSync(where, { throwIfNoEntry: false }), ['ENOTDIR']) ?? undefined;
  }

  /** Lets the owner write to the folder entered last, until it is left. @returns false if that changes nothing */
  unlock(): boolean {
    const { fd, where, relocks } = this.#lastEntered();
    const relock = unlock(where, fstatSync(fd), OWNER_ALL);
    if (relock !== null) relocks.unshift(relock);
    return relock !== null;
  }

  /** @returns false if there is no such folder */
  setMode(folder: string, mode: number): boolean {
    if (this.enter(folder) === null) return false;
    const { fd, relocks } = this.#lastEntered();
    for (const relock of relocks.splice(0)) relock();
    // Some file systems have no permission bits.
    ifThere(() => fchmodSync(fd, mode), ['ENOTSUP', 'EOPNOTSUPP', 'ENOSYS']);
    this.#leave();
    return true;
  }

  close(): void {
    while (this.#stack.length > 0) this.#leave();
  }

  #leave(): void {
    const { fd, relocks } = this.#lastEntered();
    this.#stack.pop();
    closeSync(fd);
    for (const relock of relocks) relock();
  }

  /** @param discard as for `make`; null: nothing is made, and the result is null if a folder is missing */
  #enterEach(folder: string, discard: ((prefix: string, name: string) => void) | null): string | null {
    let top = this.#lastEntered();
    while (top.path !== '' && top.path !== folder && !folder.startsWith(`${top.path}/`)) {
      this.#leave();
      top = this.#lastEntered();
    }
    while (top.path !== folder) {
      const start = top.path === '' ? 0 : top.path.length + 1;
      const slash = folder.indexOf('/', start);
      const end = slash === -1 ? folder.length : slash;
      if (!this.#enterNext(top, folder.slice(start, end), folder.slice(0, end), discard)) return null;
      top = this.#lastEntered();
    }
    return top.prefix;
  }

  #enterNext(
    above: OpenFolder,
    name: string,
    path: string,
    discard: ((prefix: string, name: string) => void) | null,
  ): boolean {
    const where = at(above.prefix, name);
    let isNew = false;
    for (let attempt = 0; ; attempt++) {
      try {
        this.#openFolder(path, where, isNew);
        return true;
      } catch (error) {
        const code = systemCodeOf(error);
        const isOther = code === 'ELOOP' || code === 'ENOTDIR' || code === 'EMLINK';
        if (!isOther && code !== 'ENOENT') throw error;
        if (discard === null) return false;
        if (attempt > 1) throw error;
        if (isOther) discard(above.prefix, name);
        this.#makeFolder(where, above);
        isNew = true;
      }
    }
  }

  /** @param above the folder entered last. It may be read-only */
  #makeFolder(where: Buffer, above: OpenFolder): void {
    try {
      mkdirSync(where, NEW_FOLDER_MODE);
    } catch (error) {
      if (systemCodeOf(error) !== 'EACCES' || !this.unlock()) throw error;
      mkdirSync(where, NEW_FOLDER_MODE);
    }
    const owner = this.#isOurs ? this.#owner : ownerFor(fstatSync(above.fd));
    if (owner === null) return;
    const fd = openSync(where, FOLDER_FLAGS);
    try {
      fchownSync(fd, owner.uid, owner.gid);
    } finally {
      closeSync(fd);
    }
  }

  #openFolder(path: string, where: Buffer, isNew: boolean): void {
    const relock = path === '' || process.geteuid?.() === 0 ? null : unlock(where, lstatSync(where), OWNER_READS);
    let fd: number;
    try {
      fd = openSync(where, FOLDER_FLAGS);
    } catch (error) {
      relock?.();
      throw error;
    }
    const isPlain =
      this.#isAlone &&
      where.length < STAT_PATH_BYTES_MAX &&
      (this.#stack.at(-1)?.prefix.startsWith(this.#root) ?? true);
    const prefix = isPlain ? `${where.toString('latin1')}/` : prefixOf(fd, where);
    this.#stack.push({ path, fd, prefix, where, isNew, relocks: relock === null ? [] : [relock] });
  }

  #lastEntered(): OpenFolder {
    const top = this.#stack.at(-1);
    if (top === undefined) throw new Error('the folders of a tree are closed');
    return top;
  }
}

/** The owner for something new beside `there`. Only root has to set one, since it works on other users' files. */
export function ownerFor(there: { readonly uid: number; readonly gid: number }): TreeOwner {
  return process.geteuid?.() === 0 ? { uid: there.uid, gid: there.gid } : null;
}

export function prefixOf(fd: number, where: Buffer): string {
  return HAS_PROC ? `/proc/self/fd/${fd}/` : `${where.toString('latin1')}/`;
}

export function entriesIn(prefix: string): Dirent<Buffer>[] {
  // The types of Node.js know entries with bytes as names only for `encoding: 'buffer'`.
  return readdirSync(Buffer.from(prefix, 'latin1'), {
    encoding: 'buffer',
    withFileTypes: true,
  }) as unknown as Dirent<Buffer>[];
}

/** Removes anything, without following links. Folders move to a trash first, so no tree shows a half-deleted one. */
export class Remover {
  readonly #trash: string;
  #next = 0;

  /** @param trash used by this process alone, on the same file system @param leftovers of an earlier process */
  constructor(trash: string, leftovers: 'removed' | 'kept' = 'removed') {
    mkdirSync(trash, { recursive: true, mode: OWNER_ALL });
    this.#trash = bytesOfText(`${trash}/`);
    if (leftovers === 'removed') for (const name of this.#leftovers()) this.remove(this.#trash, name);
  }

  async emptyInSlices(slice: TimeSlice): Promise<void> {
    await this.removeInSlices(this.#trash, this.#leftovers(), slice);
  }

  #leftovers(): string[] {
    return entriesIn(this.#trash).map((entry) => entry.name.toString('latin1'));
  }

  /** @returns how many files and folders were removed */
  remove(prefix: string, name: string): number {
    let removed = 0;
    for (const count of this.#removeInSteps(prefix, name)) removed += count;
    return removed;
  }

  /** Moves the entries to the trash at once, then deletes them with pauses for other operations. */
  removeInSlices(prefix: string, names: readonly string[], slice: TimeSlice): Promise<number> {
    return this.removeMoved(this.moveAway(prefix, names), slice);
  }

  /** The first half of `removeInSlices`. @returns names in the trash, for `removeMoved` */
  moveAway(prefix: string, names: readonly string[]): readonly string[] {
    return names.flatMap((name) =>
      lstatSync(at(prefix, name), { throwIfNoEntry: false }) === undefined ? [] : [this.#moveToTrash(prefix, name)],
    );
  }

  /** The second half of `removeInSlices`. @returns how many files and folders were removed */
  async removeMoved(moved: readonly string[], slice: TimeSlice): Promise<number> {
    let removed = 0;
    for (const name of moved) {
      for (const count of this.#removeInSteps(this.#trash, name)) {
        removed += count;
        if (slice.isOver()) await slice.pass();
      }
    }
    return removed;
  }

  /** Yields how many files and folders were removed since the last step. */
  *#removeInSteps(prefix: string, name: string): Generator<number> {
    const stat = lstatSync(at(prefix, name), { throwIfNoEntry: false });
    if (stat === undefined) return;
    if (!stat.isDirectory()) {
      unlinkSync(at(prefix, name));
      yield 1;
      return;
    }
    const waiting = [this.#moveToTrash(prefix, name)];
    for (let folder = waiting.pop(); folder !== undefined; folder = waiting.pop()) {
      let removed = 0;
      for (const entry of this.#unlockAndReadFolder(folder)) {
        const child = entry.name.toString('latin1');
        try {
          if (entry.isDirectory()) waiting.push(this.#moveToTrash(`${this.#trash}${folder}/`, child));
          else {
            unlinkSync(at(`${this.#trash}${folder}/`, child));
            removed++;
          }
        } catch (error) {
          // A process that outlived its job removed the entry first.
          if (systemCodeOf(error) !== 'ENOENT') throw error;
        }
        if (removed < STEP_FILES) continue;
        yield removed;
        removed = 0;
      }
      yield removed + this.#removeEmptied(folder);
    }
  }

  /** @returns 0 if a process still writes into the folder. Then it stays in the trash until the next Remover */
  #removeEmptied(folder: string): number {
    try {
      rmdirSync(at(this.#trash, folder));
      return 1;
    } catch (error) {
      if (systemCodeOf(error) !== 'ENOTEMPTY' && systemCodeOf(error) !== 'EEXIST') throw error;
      return 0;
    }
  }

  #unlockAndReadFolder(folder: string): Dirent<Buffer>[] {
    const where = at(this.#trash, folder);
    // Safe: nobody else can put a link into the trash.
    chmodSync(where, OWNER_ALL);
    return entriesIn(`${this.#trash}${folder}`);
  }

  #moveToTrash(prefix: string, name: string): string {
    let target = String(this.#next++);
    while (lstatSync(at(this.#trash, target), { throwIfNoEntry: false })) target = String(this.#next++);
    try {
      renameSync(at(prefix, name), at(this.#trash, target));
    } catch (error) {
      if (systemCodeOf(error) !== 'EACCES') throw error;
      // rename(2) needs write permission on a folder that moves to another parent.
      chmodSync(at(prefix, name), OWNER_ALL);
      renameSync(at(prefix, name), at(this.#trash, target));
    }
    return target;
  }
}
