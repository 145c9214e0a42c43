import type { ExclusionReason } from '../../protocol/sync/file-entry.ts';
import { foldedPath, folderOf } from '../../protocol/sync/tree-path.ts';
import type { Patterns } from '../patterns/ignore-matcher.ts';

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
        for (let at = folderOf(path); at !== '' && !this.#folders.has(at); at = folderOf(at))
          this.#folders.add(at);
    }
    return this.#folders.has(this.#fold(folder));
  }
}

/**
 * What a scan knows of one repository. Outer ignore rules end here. The object is reused while it
 * is unchanged.
 */
export interface Repository {
  readonly folder: string;
  /** Patterns that hold besides the .gitignore files, which win over them. */
  readonly excludes: string;
  readonly foldsCase: boolean;
  /** The paths in git's index, from the project's root. */
  readonly tracked: PathSet;
  /** The repository has a `.git` that rounds can sync. */
  readonly syncsGit: boolean;
  readonly notices: readonly string[];
  /** Notices that are the same for every job, such as that git's filters are in use. */
  readonly recurring: readonly string[];
}

/** The defaults for a folder without a usable repository. */
export const NO_GIT = {
  excludes: '',
  foldsCase: false,
  syncsGit: false,
  notices: [],
  recurring: [],
} as const;

/**
 * The rules that hold in one folder. While this object stays the same, no name in it is classified
 * again.
 */
export interface Scope {
  /** Identifies the options and settings under which the scope was made. */
  readonly request: symbol;
  /** `--sync` has joined several folders into the project, and this one only lies above them. */
  readonly isAboveParts: boolean;
  /** The nearest repository at or above the folder. */
  readonly repository: Repository | null;
  /** The scope around the top of that repository, whose index may also name paths in it. */
  readonly outer: Scope | null;
  readonly gitignore: Patterns | null;
  readonly meshworkignore: Patterns | null;
  /** A message that names a `.meshworkignore` at or above the folder that can't be parsed. */
  readonly unclear: string | null;
  /** The topmost ignored folder at or above this one. */
  readonly ignored: string | null;
  /**
   * Why the folder's contents are excluded, except what is tracked, included, sent by a decision or
   * an output.
   */
  readonly excluded: ExclusionReason | null;
  /** Patterns that include files may match in the folder. */
  readonly mayInclude: boolean;
  /** The user decided to send this ignored folder, or one above it. */
  readonly isSent: boolean;
  readonly isInDependency: boolean;
  /** `ignored` is a folder of dependencies whose files are listed. */
  readonly isInstalled: boolean;
}

export const isTracked = (scope: Scope | null, path: string, isFolder: boolean): boolean =>
  scope !== null &&
  (scope.repository?.tracked.has(path, isFolder) === true ||
    isTracked(scope.outer, path, isFolder));

export const tracksBelow = (scope: Scope | null, folder: string): boolean =>
  scope !== null &&
  (scope.repository?.tracked.hasBelow(folder) === true || tracksBelow(scope.outer, folder));
