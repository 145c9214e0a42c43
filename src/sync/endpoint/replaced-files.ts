import {
  type Stats,
  appendFileSync,
  closeSync,
  constants,
  linkSync,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
} from 'node:fs';
import { bytesOfText, MIB, systemCodeOf } from '../../util/index.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import { system } from '../../platform/system/this-system.ts';
import { childPath, folderOf } from '../../protocol/sync/tree-path.ts';
import { lstatOrNull, bufferOf, readBytes, temporaryName } from '../files/byte-files.ts';
import { hashOf } from '../files/file-content.ts';
import { StoredMap } from '../files/stored-map.ts';
import type { TreeFolders } from '../files/tree-folders.ts';

/**
 * If a kept file has grown beyond this size, it is put back beside the new file, and nothing is
 * appended to that.
 */
const APPENDED_TO_BYTES_MAX = 64 * MIB;
/** What link(2) and rename(2) answer if the two paths are on different file systems. */
export const OTHER_DISK = 'EXDEV';
/** What link(2) answers on a file system without hard links, or for a file of another account. */
export const NO_LINKS: readonly string[] = ['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EMLINK'];

interface KeptFile {
  /** Where the file was, below the root. Null for a temporary file that was never the user's. */
  readonly path: string | null;
  readonly size: number;
  readonly mtimeMs: number;
  readonly hash: string | null;
  /** The file was moved away to make room for another one, which is not known to be in place. */
  readonly isUnreplaced: boolean;
}

/**
 * Keeps the files that a round replaces or deletes until no process has them open for writing. A
 * process may have opened one just before, and what it still writes must not be lost. The files lie
 * in the endpoint's private folder, or in the project if that is on another disk.
 */
export class ReplacedFiles {
  readonly #root: string;
  readonly #folder: string;
  /** The key is the absolute path, as bytes, at which the kept file lies now. */
  readonly #notes: StoredMap<KeptFile>;
  #count = 0;

  /**
   * @param root the endpoint's root, one character per byte
   * @param folder where the files are kept, as plain text
   */
  constructor(root: string, folder: string) {
    this.#root = root;
    this.#folder = folder;
    this.#notes = new StoredMap(`${folder}.json`);
  }

  get isEmpty(): boolean {
    return this.#notes.all.size === 0;
  }

  /**
   * Moves a file aside, noting that first so that a crash can't lose it.
   * @returns what to call once it is replaced
   */
  move(
    path: string,
    diskPath: Buffer,
    stat: Stats,
    hash: string | null,
    isReplaced: boolean,
  ): () => void {
    const note = { path, size: stat.size, mtimeMs: stat.mtimeMs, hash, isUnreplaced: isReplaced };
    const aside = this.#putAside(path, diskPath, note, (to) => {
      this.#notes.flush();
      renameSync(diskPath, to);
    });
    return () => {
      this.#notes.set(aside, { ...note, isUnreplaced: false });
      // Without this flush, a crash and a later deletion of the new file would bring the old file
      // back.
      this.#notes.flush();
    };
  }

  /** Keeps a hard link to a file before another one is renamed over it, if the disk allows that. */
  link(path: string, diskPath: Buffer, stat: Stats, hash: string | null): void {
    const note = { path, size: stat.size, mtimeMs: stat.mtimeMs, hash, isUnreplaced: false };
    this.#putAside(path, diskPath, note, (to) => ifThere(() => linkSync(diskPath, to), NO_LINKS));
  }

  /** Names a temporary file beside `path`, which is removed later even if this process dies. */
  temporaryBeside(path: string, diskPath: Buffer): Buffer {
    const name = this.#nextName();
    const note = { path: null, size: 0, mtimeMs: 0, hash: null, isUnreplaced: false };
    this.#notes.set(`${this.#root}/${childPath(folderOf(path), name)}`, note);
    this.#notes.flush();
    return beside(diskPath, name);
  }

  /**
   * Deletes the kept files that nobody has open. What was written to one meanwhile is put back into
   * the project.
   */
  cleanUp(folders: TreeFolders): void {
    // A file beside its old place may lie in a read-only folder.
    const unlockAbove = (aside: string): string => {
      const isBeside = aside.startsWith(`${this.#root}/`);
      if (
        isBeside &&
        ifThere(() => folders.find(aside.slice(this.#root.length + 1)), NO_ACCESS) !== null
      )
        folders.unlock();
      return aside;
    };
    const files = [...this.#notes.all].flatMap(([path, note]) => {
      const stat = lstatOrNull(unlockAbove(path));
      if (stat === null) this.#notes.delete(path);
      return stat === null ? [] : [{ path, note, stat }];
    });
    const open = new Set(
      system.filesBeingWritten(
        files.filter(({ note, stat }) => note.path !== null && stat.isFile()),
      ),
    );
    for (const file of files) {
      if (open.has(file) && !file.note.isUnreplaced) continue;
      const { path, size, mtimeMs, hash, isUnreplaced } = file.note;
      const stat = lstatOrNull(unlockAbove(file.path)) ?? file.stat;
      // If the file has another hard link, it still exists elsewhere, and so does any change to it.
      const isTouched = stat.nlink === 1 && (stat.size !== size || stat.mtimeMs !== mtimeMs);
      // Compare the content, since restoring a backup changes times, too.
      const content =
        isTouched && stat.size === size ? readBytes(file.path, APPENDED_TO_BYTES_MAX) : null;
      const isChanged = isTouched && (content === null || hashOf(content) !== hash);
      if (path !== null && (isChanged || isUnreplaced))
        this.#bringBack(file.path, { ...file.note, path }, isChanged, folders);
      rmSync(bufferOf(file.path), { force: true });
      this.#notes.delete(file.path);
    }
    if (this.isEmpty) this.#notes.clear();
    else this.#notes.flush();
  }

  #bringBack(
    aside: string,
    note: KeptFile & { path: string },
    isChanged: boolean,
    folders: TreeFolders,
  ): void {
    folders.make(folderOf(note.path), () => undefined);
    const diskPath = folders.find(note.path);
    if (diskPath === null) return;
    folders.unlock();
    const now = lstatOrNull(diskPath.toString('latin1'));
    if (now === null) return renameSync(bufferOf(aside), diskPath);
    if (!isChanged) return;
    const content = now.isFile() ? readBytes(aside, APPENDED_TO_BYTES_MAX) : null;
    if (
      content !== null &&
      content.length > note.size &&
      hashOf(content.subarray(0, note.size)) === note.hash
    ) {
      const fd = ifThere(
        () => openSync(diskPath, constants.O_WRONLY | constants.O_APPEND | constants.O_NOFOLLOW),
        NO_ACCESS,
      );
      if (fd !== null) appendFileSync(fd, content.subarray(note.size));
      if (fd !== null) return closeSync(fd);
    }
    let number = 1;
    const kept = (): string => `${diskPath.toString('latin1')}.meshwork-kept-${number}`;
    while (lstatOrNull(kept()) !== null) number += 1;
    renameSync(bufferOf(aside), bufferOf(kept()));
  }

  /** @returns the absolute path at which the file lies now */
  #putAside(path: string, diskPath: Buffer, note: KeptFile, put: (to: Buffer) => void): string {
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    const name = this.#nextName();
    const tryAt = (aside: string, to: Buffer, codes: readonly string[]): string | null => {
      this.#notes.set(aside, note);
      if (aside.startsWith(`${this.#root}/`)) this.#notes.flush();
      try {
        put(to);
        return aside;
      } catch (error) {
        this.#notes.delete(aside);
        if (!codes.includes(systemCodeOf(error))) throw error;
        return null;
      }
    };
    const own = `${bytesOfText(this.#folder)}/${name}`;
    // The project's root is preferred: there the file keeps no subfolder from being removed.
    const inRoot = `${this.#root}/${name}`;
    const near = `${this.#root}/${childPath(folderOf(path), name)}`;
    const aside =
      tryAt(own, bufferOf(own), [OTHER_DISK]) ??
      tryAt(inRoot, bufferOf(inRoot), [OTHER_DISK, 'EACCES']);
    return aside ?? tryAt(near, beside(diskPath, name), []) ?? near;
  }

  #nextName(): string {
    this.#count += 1;
    return temporaryName(String(Date.now()), String(this.#count));
  }
}

const beside = (diskPath: Buffer, name: string): Buffer =>
  Buffer.concat([diskPath.subarray(0, diskPath.lastIndexOf('/') + 1), Buffer.from(name)]);
