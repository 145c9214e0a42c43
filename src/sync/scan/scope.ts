import type { ExclusionReason } from '../../protocol/sync/file-entry.ts';
import type { Patterns } from '../patterns/ignore-matcher.ts';
import type { PathSet } from './path-set.ts';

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
  /** Whether git's index has a file with this content, as bytes. Only the origin knows. */
  readonly hasContent?: (text: string) => boolean;
  /** The repository has a `.git` that rounds can sync. */
  readonly syncsGit: boolean;
  readonly notices: readonly string[];
  /** Notices that are the same for every job, such as that git's filters are in use. */
  readonly recurringNotices: readonly string[];
}

/** The defaults for a folder without a usable repository. */
export const NO_GIT = {
  excludes: '',
  foldsCase: false,
  syncsGit: false,
  notices: [],
  recurringNotices: [],
} as const;

/**
 * The rules that hold in one folder. While this object stays the same, no name in it is classified
 * again.
 */
export interface Scope {
  /** Identifies the options and settings under which the scope was made. */
  readonly request: symbol;
  /** The folder only lies above the project's own, or above those that `--sync` has joined. */
  readonly isOutsideProject: boolean;
  /** The nearest repository at or above the folder. */
  readonly repository: Repository | null;
  /** The scope around the top of that repository, whose index may also name paths in it. */
  readonly outer: Scope | null;
  readonly gitignore: Patterns | null;
  readonly meshworkignore: Patterns | null;
  /** A message that names a `.meshworkignore` at or above the folder that can't be parsed. */
  readonly ignoreFileProblem: string | null;
  /** The topmost ignored folder at or above this one. */
  readonly gitIgnoredRoot: string | null;
  /**
   * Why the folder's contents are excluded, except what is tracked, included, sent by a decision or
   * an output.
   */
  readonly excluded: ExclusionReason | null;
  /** Patterns that include files may match in the folder. */
  readonly mayInclude: boolean;
  /** The user decided to send this ignored folder, or one above it. */
  readonly isSentByDecision: boolean;
  /** The folder is, or lies in, an ignored one with a name such as `node_modules`. */
  readonly isInDependency: boolean;
  /** `gitIgnoredRoot` is a folder of dependencies whose files are listed. */
  readonly listsDependencies: boolean;
}

/** The values for a parameter `isFolder`. Patterns and git's index tell files from folders. */
export const AS_FILE = false;
export const AS_FOLDER = true;

/** Whether the index of the nearest repository, or of one around it, has the path. */
export const isTracked = (scope: Scope | null, path: string, isFolder: boolean): boolean =>
  scope !== null &&
  (scope.repository?.tracked.has(path, isFolder) === true ||
    isTracked(scope.outer, path, isFolder));

/** Whether the index of the nearest repository, or of one around it, has a path in the folder. */
export const tracksBelow = (scope: Scope | null, folder: string): boolean =>
  scope !== null &&
  (scope.repository?.tracked.hasBelow(folder) === true || tracksBelow(scope.outer, folder));

/** The topmost ignored folder above a path, or the path itself, by git's ignore files alone. */
export const gitIgnoredRootOf = (scope: Scope, path: string, isFolder: boolean): string | null =>
  scope.gitIgnoredRoot ?? (scope.gitignore?.match(path, isFolder) === true ? path : null);

export const outermostScope = (): Scope => ({
  request: Symbol('request'),
  isOutsideProject: true,
  repository: null,
  outer: null,
  gitignore: null,
  meshworkignore: null,
  ignoreFileProblem: null,
  gitIgnoredRoot: null,
  excluded: null,
  mayInclude: true,
  isSentByDecision: false,
  isInDependency: false,
  listsDependencies: false,
});
