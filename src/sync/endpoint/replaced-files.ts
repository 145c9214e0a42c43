import {
  type Stats,
  appendFileSync,
  closeSync,
  constants,
  linkSync,
  mkdirSync,
  openSync,
  renameSync,
  unlinkSync,
} from 'node:fs';
import { bytesOfText, KIB, MIB, sumOf, systemCodeOf } from '../../util/index.ts';
import { ifThere, MISSING, NO_ACCESS } from '../../platform/files/if-there.ts';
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
/** Up to this many kept files may wait for a later clean-up. */
export const WAITING_FILES_MAX = 16;
/** Their size in all is small, since the user's limit for the shelf does not count them. */
const WAITING_BYTES_MAX = 128 * KIB;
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

interface FileOnDisk {
  /** The absolute path, as bytes, at which the kept file lies now. */
  readonly path: string;
  readonly note: KeptFile;
  readonly stat: Stats;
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
   * Puts off the clean-up if it would only free a little room. It asks the system about all
   * processes, and so is better done for the files of several rounds at once.
   * @returns false if the clean-up is due
   */
  putOffCleanUp(): boolean {
    const notes = [...this.#notes.all];
    const mayWait =
      notes.length <= WAITING_FILES_MAX &&
      sumOf(notes, ([, { size }]) => size) <= WAITING_BYTES_MAX &&
      notes.every(([aside, note]) => !this.#liesInProject(aside) && onlyTakesRoom(aside, note));
    if (mayWait) this.#notes.flush();
    return mayWait;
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
    awaitsReplacement: boolean,
  ): () => void {
    const note = {
      path,
      size: stat.size,
      mtimeMs: stat.mtimeMs,
      hash,
      isUnreplaced: awaitsReplacement,
    };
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
    const files = this.#findKeptFiles(folders);
    const userFiles = files.filter(({ note, stat }) => note.path !== null && stat.isFile());
    const beingWritten = new Set(system.filesBeingWritten(userFiles));

    for (const file of files) {
      const mustWait = beingWritten.has(file) && !file.note.isUnreplaced;
      if (!mustWait) this.#release(file, folders);
    }

    if (this.isEmpty) this.#notes.clear();
    else this.#notes.flush();
  }

  /** Also forgets the notes of files that are gone. */
  #findKeptFiles(folders: TreeFolders): FileOnDisk[] {
    const files: FileOnDisk[] = [];
    for (const [path, note] of this.#notes.all) {
      this.#unlockFolderOf(path, folders);
      const stat = lstatOrNull(path);
      if (stat === null) this.#notes.delete(path);
      else files.push({ path, note, stat });
    }
    return files;
  }

  /** A file that is kept in the project may lie in a read-only folder. */
  #unlockFolderOf(aside: string, folders: TreeFolders): void {
    if (!this.#liesInProject(aside)) return;
    const path = aside.slice(this.#root.length + 1);
    const isEntered = ifThere(() => folders.find(path), NO_ACCESS) !== null;
    if (isEntered) folders.unlock();
  }

  #liesInProject(aside: string): boolean {
    return aside.startsWith(`${this.#root}/`);
  }

  /** Deletes a kept file, after what the project would lose with it has been brought back. */
  #release(file: FileOnDisk, folders: TreeFolders): void {
    const { path: aside, note } = file;
    this.#unlockFolderOf(aside, folders);
    const isChanged = wasWrittenSinceKept(aside, note, lstatOrNull(aside) ?? file.stat);
    if (note.path !== null && (isChanged || note.isUnreplaced))
      bringBack(aside, { ...note, path: note.path }, isChanged, folders);

    ifThere(() => unlinkSync(bufferOf(aside)), MISSING);
    this.#notes.delete(aside);
  }

  /**
   * Has `put` move or link the file to the first of three places that works: the private folder,
   * the project's root, or its own folder.
   * @returns the absolute path at which the file lies now
   */
  #putAside(path: string, diskPath: Buffer, note: KeptFile, put: (to: Buffer) => void): string {
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    const name = this.#nextName();
    const tryPut = (aside: string, to: Buffer, toleratedCodes: readonly string[]): boolean => {
      this.#notes.set(aside, note);
      if (this.#liesInProject(aside)) this.#notes.flush();
      try {
        put(to);
        return true;
      } catch (error) {
        this.#notes.delete(aside);
        if (!toleratedCodes.includes(systemCodeOf(error))) throw error;
        return false;
      }
    };

    const inPrivateFolder = `${bytesOfText(this.#folder)}/${name}`;
    if (tryPut(inPrivateFolder, bufferOf(inPrivateFolder), [OTHER_DISK])) return inPrivateFolder;

    // The project's root is preferred: there the file keeps no subfolder from being removed.
    const inRoot = `${this.#root}/${name}`;
    if (tryPut(inRoot, bufferOf(inRoot), [OTHER_DISK, 'EACCES'])) return inRoot;

    const inOwnFolder = `${this.#root}/${childPath(folderOf(path), name)}`;
    tryPut(inOwnFolder, beside(diskPath, name), []);
    return inOwnFolder;
  }

  #nextName(): string {
    this.#count += 1;
    return temporaryName(String(Date.now()), String(this.#count));
  }
}

/**
 * Whether nothing of a kept file is to be brought back, and nobody sees it as a further hard link.
 * Without a hash, the new time that a restored backup gives it would count as a write.
 */
function onlyTakesRoom(aside: string, { size, mtimeMs, hash, isUnreplaced }: KeptFile): boolean {
  if (isUnreplaced || hash === null) return false;
  const stat = lstatOrNull(aside);
  return stat?.nlink === 1 && stat.size === size && stat.mtimeMs === mtimeMs;
}

function wasWrittenSinceKept(aside: string, note: KeptFile, stat: Stats): boolean {
  // If the file has another hard link, it still exists elsewhere, and so does any change to it.
  if (stat.nlink !== 1) return false;
  if (stat.size !== note.size) return true;
  if (stat.mtimeMs === note.mtimeMs) return false;

  // Compare the content, since restoring a backup changes times, too.
  const content = readBytes(aside, APPENDED_TO_BYTES_MAX);
  return content === null || hashOf(content) !== note.hash;
}

/**
 * Moves a kept file back if its path is free. Otherwise only a changed one matters: what it has
 * gained is appended to the new file, or else it gets a name beside that.
 */
function bringBack(
  aside: string,
  note: KeptFile & { path: string },
  isChanged: boolean,
  folders: TreeFolders,
): void {
  folders.make(folderOf(note.path), discardNothing);
  const diskPath = folders.find(note.path);
  if (diskPath === null) return;
  folders.unlock();

  const successor = lstatOrNull(diskPath.toString('latin1'));
  if (successor === null) return renameSync(bufferOf(aside), diskPath);
  if (!isChanged) return;

  const gained = successor.isFile() ? bytesAppendedTo(aside, note) : null;
  if (gained !== null && tryAppend(diskPath, gained)) return;
  renameSync(bufferOf(aside), freeKeptName(diskPath));
}

/** What a kept file has gained at its end; null if it has changed in another way. */
function bytesAppendedTo(aside: string, { size, hash }: KeptFile): Buffer | null {
  const content = readBytes(aside, APPENDED_TO_BYTES_MAX);
  if (content === null || content.length <= size) return null;
  return hashOf(content.subarray(0, size)) === hash ? content.subarray(size) : null;
}

function tryAppend(diskPath: Buffer, bytes: Buffer): boolean {
  const flags = constants.O_WRONLY | constants.O_APPEND | constants.O_NOFOLLOW;
  const fd = ifThere(() => openSync(diskPath, flags), NO_ACCESS);
  if (fd === null) return false;

  appendFileSync(fd, bytes);
  closeSync(fd);
  return true;
}

function freeKeptName(diskPath: Buffer): Buffer {
  for (let number = 1; ; number++) {
    const name = `${diskPath.toString('latin1')}.meshwork-kept-${number}`;
    if (lstatOrNull(name) === null) return bufferOf(name);
  }
}

const discardNothing = (): void => undefined;

const beside = (diskPath: Buffer, name: string): Buffer =>
  Buffer.concat([diskPath.subarray(0, diskPath.lastIndexOf('/') + 1), Buffer.from(name)]);
