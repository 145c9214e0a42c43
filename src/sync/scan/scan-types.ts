import type { ProjectFacts } from '../thread/executor-interface.ts';
import type { Entries, Entry, ExclusionReason } from '../../protocol/sync/file-entry.ts';
import type { TreeRules } from '../../protocol/sync/tree-rules.ts';
import type { Stamp } from './disk-facts.ts';

/**
 * How far a scan trusts the file watcher. Installed dependencies are many and seldom change, so on
 * Linux even a thorough scan leaves them to it.
 */
export type ScanDepth =
  /** Checks every file. */
  | 'thorough'
  /** Checks only what the watcher has reported, if the system reports at once; else every file. */
  | 'watched'
  /** Also trusts reports that may come late or get lost, as on macOS. */
  | 'hinted';

/**
 * What the last scan found at a path. `ctimeMs` is NaN if the stamp is too recent to be trusted.
 */
export interface ScannedPath extends Stamp {
  readonly path: string;
  entry: Entry | null;
}

/** When a folder was scanned, by the monotonic clock, and how many paths the scan listed. */
export interface ScanMark {
  readonly atMs: number;
  readonly paths: number;
}

/**
 * A snapshot of a project's folder or a tree. No content is read for it. It is immutable; if
 * nothing changed on the disk and nothing was noted, the next scan has the very same `entries` and
 * `excluded`.
 */
export interface Scan {
  /**
   * An id of the root folder. It changes if another folder takes the root's place, but not after a
   * reboot.
   */
  readonly identity: string;
  readonly entries: Entries;
  /**
   * Everything else that exists below the root, by its topmost path, except `.git` and meshwork's
   * temporary files.
   */
  readonly excluded: ReadonlyMap<string, ExclusionReason>;
  /**
   * Folders with a `.git` that are not ignored or left out; '' is the root. None with
   * `[ship] git = false`.
   */
  readonly repositories: readonly string[];
  /**
   * Like `repositories`, but the folders that git ignores. Their files are products, and so is
   * their `.git`.
   */
  readonly clones: readonly string[];
  /** All listed folders with a `.git`, also those whose `.git` never travels. */
  readonly foldersWithGit: readonly string[];
  /** The disk treats names that differ only in case or in their Unicode form as the same. */
  readonly foldsNames: boolean;
}

/** A scan of the user's own folder, whose rules decide what is ignored. */
export interface ScanHere extends Scan {
  readonly facts: ProjectFacts;
  /** The same as `entries`, until a round hides there the dependencies that its tree doesn't get. */
  readonly allEntries: Entries;
  /** What a node needs to scan its tree by the same rules. */
  readonly treeRules: TreeRules;
  /** The secrets among the entries, which are sent because the user said so. Paths are bytes. */
  readonly secrets: ReadonlySet<string>;
  /**
   * The topmost ignored folder above a path, or the path itself; null for a source. The path need
   * not exist here.
   */
  ignoredRootOf(path: string, isFolder: boolean): string | null;
  /**
   * Whether a scan here would leave such a path out by its name alone. Names of secrets don't
   * count.
   */
  leavesOut(path: string, isFolder: boolean): boolean;
  /**
   * Whether this ignored root, which need not exist here, is a folder of dependencies whose files
   * are listed.
   */
  isDependencyFolder(ignoredRoot: string): boolean;
  /** Whether git's index here has this file. */
  isTracked(path: string): boolean;
  /** Whether some content would make an untracked file at this path a secret. */
  mayBeSecret(path: string): boolean;
  /** Whether the file at `from` would count as a secret at `to`, whatever the user has decided. */
  isSecretIfMoved(from: string, to: string): boolean;
  /** Whether a file, which may be newer than the scan, is a withheld secret or is left out by the user. */
  keepsHere(path: string): boolean;
}
