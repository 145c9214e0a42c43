import type { OutReason } from '../../protocol/sync/file-entry.ts';
import { foldedPath, folderOf } from '../../protocol/sync/tree-path.ts';
import type { Patterns } from '../patterns/ignore-matcher.ts';

/** Paths of files, and of folders with a slash at their end. */
export class PathSet {
  readonly paths: readonly string[];
  readonly #fold: (path: string) => string;
  readonly #set: ReadonlySet<string>;
  #folders: Set<string> | null = null;

  constructor(paths: readonly string[], foldsNames = false) {
    this.paths = paths;
    this.#fold = foldsNames ? foldedPath : String;
    this.#set = new Set(foldsNames ? paths.map(foldedPath) : paths);
  }

  has(path: string, isFolder: boolean): boolean {
    return this.#set.size > 0 && this.#set.has(this.#fold(isFolder ? `${path}/` : path));
  }

  hasBelow(folder: string): boolean {
    if (this.#folders === null) {
      this.#folders = new Set();
      for (const path of this.#set)
        for (let at = folderOf(path); at !== '' && !this.#folders.has(at); at = folderOf(at)) this.#folders.add(at);
    }
    return this.#folders.has(this.#fold(folder));
  }
}

/** A folder at which the rules of git begin anew. It is the same object as long as nothing of it changes. */
export interface Repository {
  readonly folder: string;
  /** Patterns that hold besides the .gitignore files, which win over them. */
  readonly excludes: string;
  readonly foldsCase: boolean;
  /** The paths in git's index, from the project's root. */
  readonly tracked: PathSet;
  /** It has a `.git` of a form that can travel. */
  readonly isCarried: boolean;
  readonly notices: readonly string[];
  /** These notices are the same for every job. */
  readonly standing: readonly string[];
}

/** What holds where git has nothing to say. */
export const NO_GIT = { excludes: '', foldsCase: false, isCarried: false, notices: [], standing: [] } as const;

/** All that decides about the names in one folder. While it is the same object, they need not be judged again. */
export interface Scope {
  /** It stands for the options and settings under which the scope was made. */
  readonly request: symbol;
  /** The folder only leads to the parts of the project. */
  readonly isAboveParts: boolean;
  /** The nearest repository at or above the folder. */
  readonly repository: Repository | null;
  /** The scope around the top of that repository, whose index may also name paths in it. */
  readonly outer: Scope | null;
  readonly gitignore: Patterns | null;
  readonly meshworkignore: Patterns | null;
  /** This says which `.meshworkignore` at or above the folder can't be understood. */
  readonly unclear: string | null;
  /** The topmost ignored folder at or above this one. */
  readonly ignored: string | null;
  /** Why all in the folder is out, except what is tracked, included, sent by a decision or an output. */
  readonly out: OutReason | null;
  /** Patterns that include files may match in the folder. */
  readonly mayInclude: boolean;
  /** The user decided to send this ignored folder, or one above it. */
  readonly isSent: boolean;
  readonly isInDependency: boolean;
  /** `ignored` is a folder of dependencies whose files are listed. */
  readonly isInstalled: boolean;
}

export const isTracked = (scope: Scope | null, path: string, isFolder: boolean): boolean =>
  scope !== null && (scope.repository?.tracked.has(path, isFolder) === true || isTracked(scope.outer, path, isFolder));

export const tracksBelow = (scope: Scope | null, folder: string): boolean =>
  scope !== null && (scope.repository?.tracked.hasBelow(folder) === true || tracksBelow(scope.outer, folder));
