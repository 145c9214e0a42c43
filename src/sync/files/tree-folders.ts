import {
  chmodSync,
  closeSync,
  constants,
  type Dirent,
  existsSync,
  fchmodSync,
  fchownSync,
  fstatSync,
  lchownSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  type Stats,
} from 'node:fs';
import { bytesOfText, systemCodeOf } from '../../util/index.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { nativePath, bufferOf } from './byte-files.ts';
import { OWNER_ALL, OWNER_READS_FOLDER, unlock } from './folder-modes.ts';
import { closing } from '../../platform/files/descriptors.ts';

/** Owner of the files in a tree; null if that is this process's own user. */
export type TreeOwner = { readonly uid: number; readonly gid: number } | null;

const FOLDER_FLAGS = constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW;
const NEW_FOLDER_MODE = 0o755;
/** How often a folder is made if somebody removes or replaces it before it can be opened. */
const MAKINGS_MAX = 2;
/**
 * System calls take up to PATH_MAX bytes: 4,096 on Linux, 1,024 on macOS. Longer paths are walked
 * folder by folder.
 */
const STAT_PATH_BYTES_MAX = 2048;

/**
 * Node.js lacks openat(2), which opens a name relative to an open folder. On Linux,
 * `/proc/self/fd/N/name` does the same, so nobody can swap the folder for a link in between.
 * Elsewhere every folder on the path was checked just before.
 */
const HAS_PROC = existsSync('/proc/self/fd');

/**
 * The path of an entry, for `node:fs`.
 * @param prefix of its folder, see `TreeFolders.enter`
 */
export function pathIn(prefix: string, name: string): Buffer {
  return bufferOf(prefix + name);
}

/** Removes a file or link that is in a folder's place, or throws. */
type Discard = (prefix: string, name: string) => void;

interface OpenFolder {
  readonly path: string;
  readonly fd: number;
  /** This prefix and the name of one of the folder's entries make a path to that entry. */
  readonly prefix: string;
  /** The path by which the folder was opened. */
  readonly where: Buffer;
  /**
   * Functions that restore the folder's mode after it was unlocked for its owner, the latest first.
   */
  readonly relocks: (() => void)[];
}

/**
 * Opens folders below a root without following links, since a job may have replaced any folder by a
 * link. The folders on the way to the one entered last stay open, so visiting paths in sorted order
 * opens each folder once. A folder whose mode denies its owner access gets the missing permissions
 * until it is left.
 */
export class TreeFolders {
  readonly #stack: OpenFolder[] = [];
  readonly #root: string;
  readonly #owner: TreeOwner;
  readonly #isTree: boolean;
  readonly #isAlone: boolean;

  /**
   * @param whose `ours`: a tree, whose new folders get `owner`. `theirs`: the user's project
   * @param isAlone no other process can swap a folder for a link, so plain paths (a third faster)
   *   are safe
   * @throws the system's error
   */
  constructor(root: string, owner: TreeOwner, whose: 'ours' | 'theirs' = 'ours', isAlone = false) {
    this.#isAlone = isAlone;
    this.#root = bytesOfText(root);
    this.#owner = owner;
    this.#isTree = whose === 'ours';

    try {
      this.#openFolder('', Buffer.from(root));
    } catch (error) {
      if (systemCodeOf(error) !== 'EACCES' || !this.#isTree) throw error;
      // A job may have locked the root of its tree.
      chmodSync(root, OWNER_ALL);
      this.#openFolder('', Buffer.from(root));
    }
  }

  /**
   * Opens a folder.
   * @returns its entries' path prefix, valid until another is entered; null if it is no real folder
   */
  enter(folder: string): string | null {
    return this.#enterEach(folder, null);
  }

  /**
   * The path of an entry for `node:fs`, valid until another folder is entered. Null if the folder
   * above is missing.
   */
  find(path: string): Buffer | null {
    const prefix = this.enter(folderOf(path));
    return prefix === null ? null : pathIn(prefix, nameOf(path));
  }

  /** Like `enter`, but makes missing folders. */
  make(folder: string, discard: Discard): string {
    const prefix = this.#enterEach(folder, discard);
    if (prefix === null) throw new Error('a folder that was made is none');
    return prefix;
  }

  /** Makes a folder of this name in the one entered last, where nothing may have that name. */
  makeInside(name: string): void {
    const above = this.#lastEntered();
    this.#makeFolder(pathIn(above.prefix, name), above);
  }

  /**
   * Takes a third of the time of `find`, but follows links in the folders above. Call it only if
   * these are known to be real: a job may have moved one and left a link to it. Undefined if
   * nothing is there, or the path is too long.
   */
  lstat(path: string): Stats | undefined {
    if (path.length > STAT_PATH_BYTES_MAX) return undefined;
    const where = nativePath(path === '' ? this.#root : `${this.#root}/${path}`);
    return ifThere(() => lstatSync(where, { throwIfNoEntry: false }), ['ENOTDIR']) ?? undefined;
  }

  /**
   * Lets the owner write to the folder entered last, until it is left.
   * @returns false if that changes nothing
   */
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

  /** Without `discard` nothing is made, and the result is null if a folder is missing. */
  #enterEach(folder: string, discard: Discard | null): string | null {
    while (!leadsTo(this.#lastEntered().path, folder)) this.#leave();

    let innermost = this.#lastEntered();
    while (innermost.path !== folder) {
      const nameStart = innermost.path === '' ? 0 : innermost.path.length + 1;
      const slash = folder.indexOf('/', nameStart);
      const nameEnd = slash === -1 ? folder.length : slash;
      const name = folder.slice(nameStart, nameEnd);

      const isEntered = this.#enterNext(innermost, name, folder.slice(0, nameEnd), discard);
      if (!isEntered) return null;
      innermost = this.#lastEntered();
    }
    return innermost.prefix;
  }

  #enterNext(above: OpenFolder, name: string, path: string, discard: Discard | null): boolean {
    const where = pathIn(above.prefix, name);
    for (let timesMade = 0; ; timesMade++) {
      try {
        this.#openFolder(path, where);
        return true;
      } catch (error) {
        const code = systemCodeOf(error);
        const isFileOrLink = code === 'ELOOP' || code === 'ENOTDIR' || code === 'EMLINK';
        if (!isFileOrLink && code !== 'ENOENT') throw error;
        if (discard === null) return false;
        if (timesMade >= MAKINGS_MAX) throw error;

        if (isFileOrLink) discard(above.prefix, name);
        this.#makeFolder(where, above);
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

    const owner = this.#isTree ? this.#owner : ownerFor(fstatSync(above.fd));
    if (owner === null) return;
    closing(openSync(where, FOLDER_FLAGS), (fd) => fchownSync(fd, owner.uid, owner.gid));
  }

  #openFolder(path: string, where: Buffer): void {
    const mayNeedUnlocking = path !== '' && process.geteuid?.() !== 0;
    const relock = mayNeedUnlocking ? unlock(where, lstatSync(where), OWNER_READS_FOLDER) : null;
    let fd: number;
    try {
      fd = openSync(where, FOLDER_FLAGS);
    } catch (error) {
      relock?.();
      throw error;
    }

    const prefix = this.#prefixOf(fd, where);
    this.#stack.push({ path, fd, prefix, where, relocks: relock === null ? [] : [relock] });
  }

  /** The prefix of a folder that was just opened in the one entered last. */
  #prefixOf(fd: number, where: Buffer): string {
    const isAbovePlain = this.#stack.at(-1)?.prefix.startsWith(this.#root) ?? true;
    const mayBePlain = this.#isAlone && where.length < STAT_PATH_BYTES_MAX && isAbovePlain;
    return mayBePlain ? `${where.toString('latin1')}/` : pathThroughFolder(fd, where);
  }

  #lastEntered(): OpenFolder {
    const innermost = this.#stack.at(-1);
    if (innermost === undefined) throw new Error('the folders of a tree are closed');
    return innermost;
  }
}

/** Whether `above` is the folder itself, or lies on the way to it. */
const leadsTo = (above: string, folder: string): boolean =>
  above === '' || above === folder || folder.startsWith(`${above}/`);

/**
 * The owner for a new file or folder beside `neighbour`. Only root has to set one, since it works
 * on others' files.
 */
export function ownerFor(neighbour: { readonly uid: number; readonly gid: number }): TreeOwner {
  return process.geteuid?.() === 0 ? { uid: neighbour.uid, gid: neighbour.gid } : null;
}

function pathThroughFolder(fd: number, where: Buffer): string {
  return HAS_PROC ? `/proc/self/fd/${fd}/` : `${where.toString('latin1')}/`;
}

export function entriesIn(prefix: string): Dirent<Buffer>[] {
  // The types of Node.js know entries with bytes as names only for `encoding: 'buffer'`.
  const entries = readdirSync(bufferOf(prefix), { encoding: 'buffer', withFileTypes: true });
  return entries as unknown as Dirent<Buffer>[];
}

/**
 * Gives a file, or a folder with all in it, to an account, without following links. A file that
 * also has a name elsewhere keeps its owner: package managers link files from their caches, and
 * that account must not change those.
 * @param namesSeen counts the names of each file that were found so far, by inode
 */
export function chownAll(
  where: Buffer,
  to: NonNullable<TreeOwner>,
  namesSeen = new Map<bigint, bigint>(),
): void {
  const stat = lstatSync(where, { bigint: true, throwIfNoEntry: false });
  if (stat === undefined) return;

  if (!stat.isDirectory()) {
    const seen = (namesSeen.get(stat.ino) ?? 0n) + 1n;
    if (seen < stat.nlink) namesSeen.set(stat.ino, seen);
    else ifThere(() => lchownSync(where, to.uid, to.gid));
    return;
  }

  closing(openSync(where, FOLDER_FLAGS), (fd) => {
    const prefix = pathThroughFolder(fd, where);
    for (const { name } of entriesIn(prefix))
      chownAll(pathIn(prefix, name.toString('latin1')), to, namesSeen);
    fchownSync(fd, to.uid, to.gid);
  });
}
