// Follows paths name by name, as the system does, and notes each folder, link and file on the way.
// In a copy of just these, each of the paths leads to the same content.
import { lstatSync, realpathSync } from 'node:fs';
import { dirname } from 'node:path';
import { MS_PER_SECOND } from '../../../util/index.ts';
import { ifThere, UNREADABLE } from '../../../platform/files/if-there.ts';

/** Some disks keep times this roughly, so a younger file may change again without a sign. */
const SETTLED_MS = 2 * MS_PER_SECOND;

export interface FileEntry {
  readonly kind: 'file';
  readonly path: string;
  readonly bytes: number;
  readonly modifiedS: number;
  /** The same for all names of a hard link. */
  readonly identity: string;
  /** While this is the same, so is the content. Null if the file is too young to tell. */
  readonly stamp: string | null;
}

/** A `path` or `target` is absolute, and leads through no link. A device counts as absent. */
export type Entry =
  | FileEntry
  | { readonly kind: 'folder' | 'absent'; readonly path: string }
  | { readonly kind: 'link'; readonly path: string; readonly target: string };

const ROOT: Entry = { kind: 'folder', path: '/' };

export class PathWalk {
  /** A folder comes before all that is in it. */
  readonly #entries = new Map<string, Entry>();
  #pathAboveRoot: string | null = null;

  get entries(): Entry[] {
    return [...this.#entries.values()];
  }

  /** A path with a `..` in the root. That stays in the root here, but would leave a copy. */
  get pathAboveRoot(): string | null {
    return this.#pathAboveRoot;
  }

  /** @returns the entry at which an absolute path ends, which is no link */
  follow(path: string): Entry {
    let current = ROOT;
    for (const name of path.split('/')) {
      if (name === '' || name === '.') continue;
      if (current.kind !== 'folder') return { kind: 'absent', path };
      if (name === '..' && current === ROOT) this.#pathAboveRoot = path;

      const next = this.#entryAt(pathIn(current.path, name));
      current = next.kind === 'link' ? this.follow(next.target) : next;
    }
    return current;
  }

  #entryAt(path: string): Entry {
    if (path === ROOT.path) return ROOT;
    const entry = this.#entries.get(path) ?? readEntry(path);
    this.#entries.set(path, entry);
    return entry;
  }
}

function pathIn(folder: string, name: string): string {
  if (name === '..') return dirname(folder);
  return folder === ROOT.path ? `/${name}` : `${folder}/${name}`;
}

function readEntry(path: string): Entry {
  const stats = ifThere(() => lstatSync(path, { throwIfNoEntry: false }), UNREADABLE);
  if (stats?.isDirectory() === true) return { kind: 'folder', path };

  if (stats?.isFile() === true) {
    const identity = `${stats.dev} ${stats.ino}`;
    const isSettled = Date.now() - stats.ctimeMs > SETTLED_MS;
    const stamp = isSettled ? `${identity} ${stats.size} ${stats.mtimeMs} ${stats.ctimeMs}` : null;
    const modifiedS = Math.floor(stats.mtimeMs / MS_PER_SECOND);
    return { kind: 'file', path, bytes: stats.size, modifiedS, identity, stamp };
  }

  const isLink = stats?.isSymbolicLink() === true;
  const target = isLink ? ifThere(() => realpathSync.native(path), UNREADABLE) : null;
  return target === null ? { kind: 'absent', path } : { kind: 'link', path, target };
}
