import { appendFileSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { KeyedQueue, systemCodeOf } from '../../util/index.ts';
import { ifThere, NO_ACCESS, whenThere } from '../../platform/if-there.ts';
import { replaceFile } from '../../platform/replace-file.ts';
import { userFiles } from '../../platform/user-files.ts';

/** Tracks and removes the folders and symlinks made outside MESHWORK_HOME to show trees at their projects' paths. */
export class MadePaths {
  readonly #listFile: string;
  /** Serializes the work on each path, since two commands may ask for the same symlink at once. */
  readonly #queue = new KeyedQueue();
  #isWanted = false;

  /** @param list a file with one line for each path: the topmost folder or link made for it, a tab, the path */
  constructor(list: string) {
    this.#listFile = list;
  }

  record(top: string, path: string): void {
    const line = `${top}\t${path}`;
    if (!this.#read().includes(line)) appendFileSync(this.#listFile, `${line}\n`);
  }

  /** Makes a link from `path` to a tree if nothing is there. @returns true if the path leads to the tree now */
  link(tree: string, path: string): Promise<boolean> {
    this.#isWanted = true;
    return this.#queue.run(path, () => this.#link(tree, path));
  }

  async #link(tree: string, path: string): Promise<boolean> {
    try {
      // A dangling symlink that this class made, to a tree that was removed since, is replaced.
      const isOwn = (await isLink(path)) && this.#read().some((line) => line.endsWith(`\t${path}`));
      if (isOwn && (await whenThere(userFiles.realpath(path))) === null) await userFiles.unlink(path);
      if ((await whenThere(userFiles.lstat(path))) === null) {
        const top = await userFiles.mkdir(dirname(path), { recursive: true });
        this.record(top ?? path, path);
        await userFiles.symlink(tree, path);
      }
      return (await userFiles.realpath(path)) === (await userFiles.realpath(tree));
    } catch (error) {
      if ([...NO_ACCESS, 'EEXIST', 'EROFS', 'EOPNOTSUPP'].includes(systemCodeOf(error))) return false;
      throw error;
    }
  }

  get isEmpty(): boolean {
    return this.#read().length === 0;
  }

  /** Removes the symlinks and empty folders. Call it only while no command runs. A call of `link` stops it early. */
  async tidy(): Promise<void> {
    this.#isWanted = false;
    for (const line of this.#read()) {
      if (this.#isWanted) return;
      const [top = '', path = ''] = line.split('\t');
      await this.#queue.run(path, async () => {
        if (!(await tryRemove(top, path))) return;
        const kept = this.#read().filter((other) => other !== line);
        replaceFile(this.#listFile, kept.map((other) => `${other}\n`).join(''));
      });
    }
  }

  #read(): string[] {
    const lines = ifThere(() => readFileSync(this.#listFile, 'utf8')) ?? '';
    return lines.split('\n').filter((line) => line !== '');
  }
}

/** The topmost folder that has to be made for `path`; null if something is there already. */
export async function topmostMissing(path: string): Promise<string | null> {
  if ((await whenThere(userFiles.lstat(path), NO_ACCESS)) !== null) return null;
  return (await topmostMissing(dirname(path))) ?? path;
}

const isLink = async (path: string): Promise<boolean> =>
  (await whenThere(userFiles.lstat(path)))?.isSymbolicLink() === true;

/** Removes a link or folder, and empty ones made above it. @returns false if one is busy: it has to be tried again */
async function tryRemove(top: string, path: string): Promise<boolean> {
  try {
    let folder = path;
    if (await isLink(path)) {
      await userFiles.unlink(path);
      folder = dirname(path);
    }
    for (; folder.length >= top.length; folder = dirname(folder)) await userFiles.rmdir(folder);
    return true;
  } catch (error) {
    // Somebody else uses the folder now, so it stays.
    return systemCodeOf(error) !== 'EBUSY';
  }
}
