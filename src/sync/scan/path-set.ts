import { foldedPath } from '../../protocol/sync/tree-path.ts';
import { foldersAboveAll } from '../rules/round/path-states.ts';

/**
 * A set of paths that can also tell which folders hold any of them. Paths of folders end with a
 * slash.
 */
export class PathSet {
  readonly paths: readonly string[];
  readonly #fold: (path: string) => string;
  readonly #set: ReadonlySet<string>;
  #folders: Set<string> | null = null;

  constructor(paths: readonly string[], foldsNames = false) {
    this.paths = paths;
    this.#fold = foldsNames ? foldedPath : (path) => path;
    this.#set = new Set(foldsNames ? paths.map(foldedPath) : paths);
  }

  has(path: string, isFolder: boolean): boolean {
    return this.#set.size > 0 && this.#set.has(this.#fold(isFolder ? `${path}/` : path));
  }

  hasBelow(folder: string): boolean {
    this.#folders ??= foldersAboveAll(this.#set);
    return this.#folders.has(this.#fold(folder));
  }
}
