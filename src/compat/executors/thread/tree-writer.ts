import {
  fchmodSync,
  futimesSync,
  lstatSync,
  openSync,
  rmdirSync,
  rmSync,
  type Stats,
  symlinkSync,
} from 'node:fs';
import { closing, writeWhole } from '../../../platform/files/descriptors.ts';
import { ifThere } from '../../../platform/files/if-there.ts';
import { folderOf, nameOf } from '../../../protocol/sync/tree-path.ts';
import { bufferOf } from '../../../sync/files/byte-files.ts';
import { secondsToSet } from '../../../sync/files/file-time.ts';
import { pathIn, TreeFolders } from '../../../sync/files/tree-folders.ts';

const OWNER_READS = 0o400;

/**
 * Writes and removes the paths of a change pack below one folder. It follows no symbolic link, and
 * must be closed.
 */
export class TreeWriter {
  readonly #folders: TreeFolders;

  constructor(root: string) {
    this.#folders = new TreeFolders(root, null);
  }

  /** The path to use for file system calls; null if its folder can't be entered. */
  find(path: string): Buffer | null {
    return this.#folders.find(path);
  }

  statAt(path: string): Stats | undefined {
    const where = this.find(path);
    return where === null ? undefined : lstatSync(where, { throwIfNoEntry: false });
  }

  /**
   * Removes a path. A folder is removed only if it is empty, since it may hold files that the job
   * never saw.
   */
  remove(path: string): void {
    if (this.statAt(path)?.isDirectory() === true) this.removeIfEmpty(path);
    else this.removeWhole(path);
  }

  removeIfEmpty(path: string): void {
    const where = this.find(path);
    if (where !== null)
      ifThere(() => rmdirSync(where), ['ENOENT', 'ENOTDIR', 'ENOTEMPTY', 'EEXIST']);
  }

  /** Removes whatever is at the path, also a folder with all that is in it. */
  removeWhole(path: string): void {
    const prefix = this.#folders.enter(folderOf(path));
    if (prefix !== null) rmSync(pathIn(prefix, nameOf(path)), { recursive: true, force: true });
  }

  /**
   * Makes a folder and those above it, in place of any file or link.
   * @returns the prefix for `pathIn`
   */
  makeFolder(path: string): string {
    return this.#folders.make(path, (prefix, name) => rmSync(pathIn(prefix, name)));
  }

  writeLink(path: string, target: string): void {
    symlinkSync(bufferOf(target), this.#makeRoomFor(path));
  }

  /** @param mtimeMs null means now */
  writeFile(
    path: string,
    pieces: Iterable<Uint8Array>,
    mode: number,
    mtimeMs: number | null,
  ): void {
    closing(openSync(this.#makeRoomFor(path), 'wx', 0o600), (fd) => {
      for (const piece of pieces) writeWhole(fd, piece);
      fchmodSync(fd, mode | OWNER_READS);
      if (mtimeMs === null || mtimeMs >= Date.now()) return;
      const seconds = secondsToSet(mtimeMs * 1000);
      futimesSync(fd, seconds, seconds);
    });
  }

  close(): void {
    this.#folders.close();
  }

  /**
   * Makes the folders above a path, and removes whatever is at it.
   * @returns the path to use for file system calls
   */
  #makeRoomFor(path: string): Buffer {
    const where = pathIn(this.makeFolder(folderOf(path)), nameOf(path));
    rmSync(where, { recursive: true, force: true });
    return where;
  }
}
