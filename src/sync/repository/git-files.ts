// Reads and writes the files of a git folder without starting git, under git's own locks.
import { hash, randomUUID } from 'node:crypto';
import {
  closeSync,
  fchownSync,
  lchownSync,
  linkSync,
  mkdirSync,
  openSync,
  renameSync,
  type Stats,
  writeFileSync,
} from 'node:fs';
import { GIT_FILE_BYTES_MAX } from '../rules/git-state.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { GIT_PIECE_BYTES } from '../../protocol/sync/git-calls.ts';
import { folderOf, shownPath } from '../../protocol/sync/tree-path.ts';
import { lstatOrNull, bufferOf, readBytes, resolveLinks, statOrNull } from '../files/byte-files.ts';
import { isSettled } from '../../platform/files/disk-clock.ts';
import { GitFailure } from './failure.ts';
import { closingAsync, readAt } from '../../platform/files/descriptors.ts';
import type { TreeOwner } from '../files/tree-folders.ts';
import { noteLeftovers, removeUnlessBehindLink } from './leftovers.ts';

const NO_HARD_LINKS = ['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EMLINK', 'EXDEV', 'EACCES'];

export interface Parsed<T> {
  readonly value: T;
  readonly digest: string;
}

export const digestOf = (content: string | Uint8Array): string => hash('sha1', content, 'hex');

/** The stamp of a file changes whenever the file is written or replaced. */
export const stampOf = (stats: Stats | null): string =>
  stats === null ? '' : `${stats.ino} ${stats.size} ${stats.mtimeMs} ${stats.ctimeMs}`;

export async function withFile<T>(
  file: string | Buffer,
  flags: string,
  use: (fd: number) => Promise<T>,
): Promise<T> {
  return closingAsync(openSync(file, flags, 0o600), use);
}

/**
 * Reads the piece at offset `at` of a file whose size is `bytes`. A piece is as much as one call
 * can carry.
 */
export function readPiece(fd: number, at: number, bytes: number): Uint8Array {
  const size = Math.max(Math.min(GIT_PIECE_BYTES, bytes - at), 0);
  const piece = readAt(fd, at, size);
  if (piece.length < size) throw new GitFailure('a pack changed while it was read');
  return piece;
}

/**
 * Caches values computed from files or folders, for as long as their stats show that they are
 * unchanged.
 */
export class StatCache<T> {
  readonly #known = new Map<string, { readonly stamp: string; readonly value: T }>();

  /**
   * Returns the cached value or calls `make`; null if the path is missing.
   * @param question what `make` depends on besides the path; a value is reused only for the same
   */
  of(path: string, make: () => T, question = ''): T | null {
    const startedMs = Date.now();
    const stats = statOrNull(path);
    const stamp = stampOf(stats) + question;
    const known = this.#known.get(path);
    if (known?.stamp === stamp) return known.value;

    this.#known.delete(path);
    if (stats === null) return null;
    const value = make();
    // A file that was written just now may be written again without getting a new stamp.
    if (isSettled(stats, startedMs)) this.#known.set(path, { stamp, value });
    return value;
  }
}

/** Reads and writes files of a git folder. Paths are absolute, one character per byte. */
export class GitFiles {
  readonly #owner: TreeOwner;
  readonly #followsLinks: boolean;

  /**
   * Links are not followed in a job's tree, since this process may be able to read more than the
   * job.
   */
  constructor(owner: TreeOwner, followsLinks: boolean) {
    this.#owner = owner;
    this.#followsLinks = followsLinks;
  }

  read(path: string, bytesMax = GIT_FILE_BYTES_MAX): Buffer | null {
    const mayRead = this.#followsLinks || resolveLinks(path) === path;
    return mayRead ? readBytes(path, bytesMax) : null;
  }

  /**
   * Makes a file that must not exist yet. Returns false if it does, which for a lock means that git
   * is at work.
   */
  create(path: string, content: string | Uint8Array): boolean {
    this.makeFolder(folderOf(path));
    const fd = ifThere(() => openSync(bufferOf(path), 'wx'), ['EEXIST']);
    if (fd === null) return false;
    try {
      if (this.#owner !== null) fchownSync(fd, this.#owner.uid, this.#owner.gid);
      writeFileSync(fd, content, 'latin1');
    } catch (error) {
      this.remove(path);
      throw error;
    } finally {
      closeSync(fd);
    }
    return true;
  }

  /**
   * Creates `path.lock`, as git does. It appears atomically with its content, which distinguishes
   * it from git's locks.
   * @returns a function to call once the lock is gone, or null if the lock is taken already
   */
  lock(path: string, content: string): (() => void) | null {
    const lock = `${path}.lock`;
    const draft = `${path}.meshwork-${randomUUID()}.lock`;
    const forgetLeftovers = noteLeftovers([
      { path: lock, sha1: digestOf(bufferOf(content)) },
      { path: draft },
    ]);

    try {
      this.create(draft, content);
      const link = (): void => linkSync(bufferOf(draft), bufferOf(lock));
      const isLinked = ifThere(link, ['EEXIST', ...NO_HARD_LINKS]) !== null;
      // On a disk without hard links, the lock is made first and filled afterwards.
      if (isLinked || this.create(lock, content)) return forgetLeftovers;
    } finally {
      this.remove(draft);
    }
    forgetLeftovers();
    return null;
  }

  /** Replaces a file by way of its lock, as git does. A content of null removes it. */
  write(path: string, content: string | null): void {
    if (content === null) return this.remove(path);
    if (!this.writeIf(path, content, () => true))
      throw new GitFailure(`${shownPath(path)}.lock exists`);
  }

  /**
   * Like `write`, for a file that others change, too.
   * @throws GitFailure unless it still holds `expected`
   */
  replace(path: string, expected: string, content: string | null): void {
    const isAsExpected = (): boolean =>
      (this.read(path, Infinity)?.toString('latin1') ?? '') === expected;
    if (!this.writeIf(path, content, isAsExpected))
      throw new GitFailure(`${shownPath(path)} is locked, or has changed`);
  }

  /**
   * Takes a file's lock, and replaces or removes the file if `mayWrite` then agrees.
   * @returns false if it does not, or if the lock is taken already
   */
  writeIf(path: string, content: string | null, mayWrite: () => boolean): boolean {
    const forgetLeftovers = this.lock(
      path,
      content ?? `meshwork removes this file (${randomUUID()})\n`,
    );
    if (forgetLeftovers === null) return false;

    let hasLockBecomeFile = false;
    try {
      if (!mayWrite()) return false;
      if (content === null) {
        this.remove(path);
      } else {
        renameSync(bufferOf(`${path}.lock`), bufferOf(path));
        hasLockBecomeFile = true;
      }
      return true;
    } finally {
      if (!hasLockBecomeFile) this.remove(`${path}.lock`);
      forgetLeftovers();
    }
  }

  /** Removes a file or folder, unless it is reached through a link. */
  remove(path: string): void {
    removeUnlessBehindLink(path);
  }

  makeFolder(path: string): void {
    if (lstatOrNull(path) === null) {
      this.makeFolder(folderOf(path));
      mkdirSync(bufferOf(path));
      this.giveToOwner(path);
    } else if (resolveLinks(path) !== path)
      throw new GitFailure(`${shownPath(path)} is reached through a link`);
  }

  /**
   * Gives a file to the repository's owner, if this process is root and works in another user's
   * repository.
   */
  giveToOwner(path: string): void {
    if (this.#owner !== null) lchownSync(bufferOf(path), this.#owner.uid, this.#owner.gid);
  }

  /**
   * Calls `use` with a temporary path in a git folder, which git can reach under any account, and
   * then removes it.
   */
  async withTemporary<T>(folder: string, use: (path: string) => T | Promise<T>): Promise<T> {
    const path = `${folder}/meshwork-${randomUUID()}`;
    const forgetLeftovers = noteLeftovers([{ path }, { path: `${path}.lock` }]);
    try {
      return await use(path);
    } finally {
      this.remove(path);
      forgetLeftovers();
    }
  }
}
