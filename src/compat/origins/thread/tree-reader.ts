// Origins of protocols 1 and 2 expect a list of what a job changed. This file reads a tree, so that
// each path can be compared with what it held before the job.
import { lstatSync, readlinkSync, type Stats } from 'node:fs';
import { MIB, systemCodeOf } from '../../../util/index.ts';
import { isBuildFolder, isDependencyFolder } from '../../../sync/rules/dependency-recipes.ts';
import { ifThere, NO_ACCESS } from '../../../platform/files/if-there.ts';
import type { OldJob } from '../../../sync/thread/executor-interface.ts';
import { FOLDER_MODE_BITS } from '../../../protocol/sync/file-entry.ts';
import { TREE_PATH_BYTES_MAX } from '../../../protocol/sync/manifest.ts';
import { childPath, folderOf, insideGit } from '../../../protocol/sync/tree-path.ts';
import {
  hashFileInSlices,
  hashOf,
  readRegular,
  withReadable,
} from '../../../sync/files/file-content.ts';
import { isLocked, OWNER_ALL } from '../../../sync/files/folder-modes.ts';
import { pathIn, entriesIn, TreeFolders } from '../../../sync/files/tree-folders.ts';
import { TimeSlice } from '../../../sync/files/time-slice.ts';
import { GIT_INDEX_BYTES_MAX, normalisedIndex } from '../../../sync/git/index-file.ts';
import { patternLines, Patterns } from '../../../sync/patterns/ignore-matcher.ts';
import { fitsStamp, FOLDER, DELETED, type Row, sizeIn } from './tree-state.ts';
import type { IgnoreRules } from '../../../protocol/sync/tree-session.ts';

/**
 * All .gitignore files are read into memory. Once their total size exceeds this, further ones are
 * not applied.
 */
const IGNORE_FILES_BYTES_MAX = 4 * MIB;
/** Stands for the content of a file that was not read, because its size shows that it differs. */
const OTHER = 'other';

export const isInGit = (path: string): boolean => insideGit(path) !== null;
export const isDependency = (path: string): boolean =>
  isDependencyFolder(path) && !isBuildFolder(path);

export interface Found {
  readonly path: string;
  readonly stat: Stats;
  readonly isEmptyFolder: boolean;
}

/**
 * Reads a tree, `.git` included, as old origins see projects. It follows no link, and must be
 * closed.
 */
export class TreeReader {
  readonly folders: TreeFolders;
  readonly timeSlice = new TimeSlice();
  readonly matcher: IgnoreMatcher;
  /** A cache: for each folder, the topmost ignored folder at or above it, or null. */
  readonly #ignoredRoots = new Map<string, string | null>();
  #ignoreBytesLeft = IGNORE_FILES_BYTES_MAX;

  constructor(root: string, { isGit, rules }: Pick<OldJob, 'isGit' | 'rules'>) {
    this.folders = new TreeFolders(root, null);
    this.matcher = new IgnoreMatcher(isGit, rules);
  }

  statAt(path: string): Stats | undefined {
    const where = this.folders.find(path);
    return where === null ? undefined : lstatSync(where, { throwIfNoEntry: false });
  }

  /**
   * The hash of a file, or a marker for anything else. A file is read only if its metadata has
   * changed since `row` was made, and its size is the recorded one or `expectedSize`; any other
   * size shows by itself that it differs.
   */
  async contentAt(
    path: string,
    stat: Stats | undefined,
    row: Row | undefined,
    expectedSize = -1,
  ): Promise<string> {
    if (stat?.isFile() === true && row !== undefined && fitsStamp(row.stamp, stat))
      return row.content;

    const where = stat === undefined ? null : this.folders.find(path);
    if (stat === undefined || where === null) return DELETED;
    if (stat.isDirectory()) return FOLDER;
    if (stat.isSymbolicLink()) return `link ${readlinkSync(where, 'latin1')}`;

    const gitIndex = this.indexAt(path, stat);
    if (gitIndex !== null) return hashOf(gitIndex);

    const hasRecordedSize = row !== undefined && stat.size === (sizeIn(row.stamp) ?? stat.size);
    const mayBeKnown = stat.size === expectedSize || hasRecordedSize;
    if (!stat.isFile() || !mayBeKnown) return OTHER;
    return (await hashFileInSlices(where, stat.mode, this.timeSlice)) ?? OTHER;
  }

  /**
   * Reads a git index in the form in which it is sent, without inode numbers and times. Null for
   * other files.
   */
  indexAt(path: string, { mode }: Stats): Uint8Array | null {
    const where = insideGit(path) === 'index' ? this.folders.find(path) : null;
    if (where === null) return null;

    const bytes = withReadable(where, mode, () => readRegular(where, GIT_INDEX_BYTES_MAX));
    return bytes === null ? null : normalisedIndex(bytes);
  }

  /**
   * The topmost ignored folder at or above a path, '' for an ignored file in no such folder, null
   * for a source.
   */
  ignoredRootOf(path: string, isFolder: boolean): string | null {
    if (isInGit(path)) return null;
    if (isFolder) return this.#ignoredRootOfFolder(path);

    const ignoredFolder = this.#ignoredRootOfFolder(folderOf(path));
    if (ignoredFolder !== null) return ignoredFolder;
    return this.matcher.isIgnored(path, false) ? '' : null;
  }

  /**
   * Lists all below `startFolder`, each folder that it `enters` before its content.
   * @param onFault gets unreadable paths
   */
  async walk(
    startFolder: string,
    enters: (folder: string) => boolean,
    onFault: (path: string, why: string) => void,
  ): Promise<Found[]> {
    const found: Found[] = [];
    const waiting: Pick<Found, 'path' | 'stat'>[] = [];

    /** Adds a folder's files to `found` and its folders to `waiting`, and counts its names. */
    const list = (folder: string): number => {
      const names = entriesIn(this.folders.enter(folder) ?? '').map(({ name }) =>
        name.toString('latin1'),
      );
      for (const name of names) {
        const path = childPath(folder, name);
        const stat = lstatSync(pathIn(this.folders.enter(folder) ?? '', name), {
          throwIfNoEntry: false,
        });
        if (path.length > TREE_PATH_BYTES_MAX) onFault(path, 'has too long a path');
        else if (stat?.isDirectory() === false) found.push({ path, stat, isEmptyFolder: false });
        else if (stat !== undefined && enters(path)) waiting.push({ path, stat });
      }
      return names.length;
    };

    /** Null if the folder is gone, or can't be read. */
    const listSafely = (folder: string): number | null => {
      try {
        return this.folders.enter(folder) === null ? null : list(folder);
      } catch (error) {
        if (systemCodeOf(error) === '') throw error;
        onFault(folder, `cannot be read there (${systemCodeOf(error)})`);
        return null;
      }
    };

    listSafely(startFolder);
    for (let folder = waiting.pop(); folder !== undefined; folder = waiting.pop()) {
      if (this.timeSlice.isOver()) await this.timeSlice.pause();
      const ownIndex = found.push({ ...folder, isEmptyFolder: false }) - 1;
      const isEmptyFolder = listSafely(folder.path) === 0;
      if (isEmptyFolder) found[ownIndex] = { ...folder, isEmptyFolder };
    }
    return found;
  }

  /**
   * Gives the owner full access to folders. Old origins send no folder modes, so a job's `chmod`
   * would last.
   */
  async unlockForGood(folders: Iterable<string>): Promise<void> {
    // Going back to the root restores the modes of the folders that were unlocked only to be
    // entered.
    this.folders.enter('');
    for (const path of [...folders].toSorted()) {
      const stat = this.statAt(path);
      if (stat?.isDirectory() === true && isLocked(stat, OWNER_ALL))
        this.folders.setMode(path, (stat.mode & FOLDER_MODE_BITS) | OWNER_ALL);
      if (this.timeSlice.isOver()) await this.timeSlice.pause();
    }
  }

  close(): void {
    this.folders.close();
  }

  #ignoredRootOfFolder(folder: string): string | null {
    const cached = this.#ignoredRoots.get(folder);
    if (cached !== undefined) return cached;

    let ignoredRoot = folder === '' ? null : this.#ignoredRootOfFolder(folderOf(folder));
    if (ignoredRoot === null && folder !== '' && this.matcher.isIgnored(folder, true))
      ignoredRoot = folder;

    const gitignore = ignoredRoot === null ? this.#gitignoreIn(folder) : '';
    if (gitignore !== '') this.matcher.learnGitignore(folder, gitignore);
    if (folder !== '' && ignoresEverything(gitignore)) ignoredRoot = folder;

    this.#ignoredRoots.set(folder, ignoredRoot);
    return ignoredRoot;
  }

  #gitignoreIn(folder: string): string {
    const where = ifThere(() => this.folders.find(childPath(folder, '.gitignore')), NO_ACCESS);
    const bytes =
      where === null ? null : ifThere(() => readRegular(where, this.#ignoreBytesLeft), NO_ACCESS);
    this.#ignoreBytesLeft -= bytes?.length ?? 0;
    return bytes?.toString('latin1') ?? '';
  }
}

/** A folder that a tool made for itself, such as a virtual environment, has such a .gitignore. */
function ignoresEverything(gitignore: string): boolean {
  const lines = patternLines(gitignore);
  return lines.includes('*') && !lines.some((line) => line.startsWith('!'));
}

/**
 * Decides which paths of a tree are ignored, by the rules that an old origin sent and the tree's
 * .gitignore files.
 */
export class IgnoreMatcher {
  readonly #project = new Patterns();
  /**
   * By their top folders, the deepest first. A repository within another follows only its own
   * rules.
   */
  readonly #repositories: readonly (readonly [workTree: string, rules: Patterns])[];

  /**
   * @param isGit true if .gitignore files count
   * @param rules what counts besides those files
   */
  constructor(isGit: boolean, rules: IgnoreRules) {
    const repositories = new Map(isGit ? [['', new Patterns()]] : []);
    for (const { folder, text, source } of rules) {
      if (source === 'project') this.#project.add(folder, text);
      else repositories.set(folder, (repositories.get(folder) ?? new Patterns()).add(folder, text));
    }
    this.#repositories = [...repositories].toSorted(([one], [other]) => other.length - one.length);
  }

  /**
   * Adds a .gitignore file that was found on the way. Call it before asking about anything in that
   * folder.
   */
  learnGitignore(folder: string, text: string): void {
    this.#repositoryOf(`${folder}/`)?.add(folder, text);
  }

  /** True if git's rules or the project's own ignore the path or a folder above it. */
  isIgnored(path: string, isFolder: boolean): boolean {
    return (
      this.isLeftOut(path, isFolder) || this.#repositoryOf(path)?.match(path, isFolder) === true
    );
  }

  /** True if the project's own rules leave the path out: .meshworkignore, options, defaults. */
  isLeftOut(path: string, isFolder: boolean): boolean {
    return this.#project.match(path, isFolder);
  }

  #repositoryOf(path: string): Patterns | undefined {
    return this.#repositories.find(
      ([workTree]) => workTree === '' || path.startsWith(`${workTree}/`),
    )?.[1];
  }
}
