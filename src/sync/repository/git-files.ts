import { hash, randomUUID } from 'node:crypto';
import {
  closeSync,
  fchownSync,
  lchownSync,
  linkSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  renameSync,
  rmSync,
  type Stats,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { GIT_FILE_BYTES_MAX } from '../rules/git-state.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { GIT_LEFTOVERS_FOLDER, GIT_PIECE_BYTES } from '../../protocol/sync/git-calls.ts';
import { folderOf, shownPath } from '../../protocol/sync/tree-path.ts';
import { lstatOrNull, bufferOf, readBytes, resolveLinks, statOrNull } from '../files/byte-files.ts';
import { isSettled } from '../../platform/files/disk-clock.ts';
import { describeFailure, GitFailure } from './failure.ts';
import { closingAsync } from '../../platform/files/descriptors.ts';
import type { TreeOwner } from '../files/tree-folders.ts';

const NO_HARD_LINKS = ['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EMLINK', 'EXDEV', 'EACCES'];

/** A value parsed from a file, with a fingerprint that changes whenever the value does. */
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
  const piece = Buffer.alloc(Math.max(Math.min(GIT_PIECE_BYTES, bytes - at), 0));
  if (readSync(fd, piece, 0, piece.length, at) < piece.length)
    throw new GitFailure('a pack changed while it was read');
  return piece;
}

/**
 * Caches values computed from files or folders, for as long as their stats show that they are
 * unchanged.
 */
export class StatCache<T> {
  readonly #known = new Map<string, { readonly stats: string; readonly made: T }>();

  /**
   * Returns the cached value or calls `make`; null if the path is missing. `question` is an extra
   * cache key.
   */
  of(path: string, make: () => T, question = ''): T | null {
    const startedMs = Date.now();
    const found = statOrNull(path);
    const known = this.#known.get(path);
    const stats = stampOf(found) + question;
    if (known?.stats === stats) return known.made;
    this.#known.delete(path);
    if (found === null) return null;
    const made = make();
    if (isSettled(found, startedMs)) this.#known.set(path, { stats, made });
    return made;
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
    return this.#followsLinks || resolveLinks(path) === path ? readBytes(path, bytesMax) : null;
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
    const forget = noteLeftovers([
      { path: lock, sha1: digestOf(Buffer.from(content, 'latin1')) },
      { path: draft },
    ]);
    try {
      this.create(draft, content);
      const isLinked =
        ifThere(() => linkSync(bufferOf(draft), bufferOf(lock)), ['EEXIST', ...NO_HARD_LINKS]) !==
        null;
      if (isLinked || this.create(lock, content)) return forget;
    } finally {
      this.remove(draft);
    }
    forget();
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
   * @throws GitFailure unless it still holds `read`
   */
  replace(path: string, read: string, content: string | null): void {
    const isAsRead = (): boolean => (this.read(path, Infinity)?.toString('latin1') ?? '') === read;
    if (!this.writeIf(path, content, isAsRead))
      throw new GitFailure(`${shownPath(path)} is locked, or has changed`);
  }

  /**
   * Takes a file's lock, and replaces or removes the file if `mayWrite` then agrees.
   * @returns false if it does not, or if the lock is taken already
   */
  writeIf(path: string, content: string | null, mayWrite: () => boolean): boolean {
    const forget = this.lock(path, content ?? `meshwork removes this file (${randomUUID()})\n`);
    if (forget === null) return false;
    let isLocked = true;
    try {
      if (!mayWrite()) return false;
      if (content === null) this.remove(path);
      else renameSync(bufferOf(`${path}.lock`), bufferOf(path));
      isLocked = content === null;
      return true;
    } finally {
      if (isLocked) this.remove(`${path}.lock`);
      forget();
    }
  }

  remove(path: string): void {
    if (resolveLinks(folderOf(path)) === folderOf(path))
      rmSync(bufferOf(path), { force: true, recursive: true });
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
    const forget = noteLeftovers([{ path }, { path: `${path}.lock` }]);
    try {
      return await use(path);
    } finally {
      this.remove(path);
      forget();
    }
  }
}

// Removes the locks and temporary files that a killed daemon left in `.git`. Each is noted in
// MESHWORK_HOME before it is made, with what proves it to be ours: a random name, or its content.
// Anybody else's lock has other content.

const LOCK_BYTES_MAX = 256 * 1024 * 1024;

interface Leftover {
  readonly path: string;
  /**
   * The hash of the file's content, which proves it to be ours. It is absent if a random name
   * proves that.
   */
  readonly sha1?: string;
  /** A second lock file, which the same git process holds and leaves empty. */
  readonly along?: string;
}

let notes: string | null = null;

export function setLeftoversFolder(workspaces: string): void {
  notes = join(workspaces, GIT_LEFTOVERS_FOLDER);
}

/**
 * Notes files that are about to be made, for cleanup after a crash.
 * @returns a function to call once they are gone
 */
export function noteLeftovers(files: readonly Leftover[]): () => void {
  if (notes === null || files.length === 0) return () => undefined;
  const note = join(notes, randomUUID());
  mkdirSync(notes, { recursive: true, mode: 0o700 });
  writeFileSync(note, `${JSON.stringify(files)}\n`);
  return () => rmSync(note, { force: true });
}

/**
 * Call this only when the sync thread starts or ends. A note stays while its files can't be
 * removed.
 */
export function removeLeftovers(): void {
  const folder = notes;
  if (folder === null) return;
  for (const note of (ifThere(() => readdirSync(folder)) ?? []).map((name) => join(folder, name))) {
    try {
      const text = readFileSync(note, 'utf8');
      // If a note was cut off, its files were never made.
      for (const file of text.endsWith('}]\n') ? (JSON.parse(text) as Leftover[]) : [])
        removeIfOurs(file);
      rmSync(note);
    } catch (error) {
      process.stderr.write(`a lock of git could not be removed: ${describeFailure(error)}\n`);
    }
  }
}

function removeIfOurs({ path, sha1, along }: Leftover): void {
  const content = sha1 === undefined ? null : readBytes(path, LOCK_BYTES_MAX);
  if (sha1 !== undefined && (content === null || hash('sha1', content) !== sha1)) return;
  for (const one of along !== undefined && lstatOrNull(along)?.size === 0 ? [along, path] : [path])
    if (resolveLinks(folderOf(one)) === folderOf(one))
      rmSync(bufferOf(one), { force: true, recursive: true });
}
