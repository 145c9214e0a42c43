// One walk through a project or a tree. It asks the disk about every path that may have changed,
// and records each as an entry or as excluded.
import { lstatSync, readdirSync, readlinkSync, type Stats } from 'node:fs';
import { systemCodeOf } from '../../util/index.ts';
import { isDependencyFolder, RECIPES } from '../rules/dependency-recipes.ts';
import { classifySecret } from '../../commands/rules/secrets/secret-files.ts';
import { syncThreadPosition } from '../../platform/thread-position.ts';
import type { ScanRefusal } from '../thread/executor-interface.ts';
import { childPath, nameOf, shownPath } from '../../protocol/sync/tree-path.ts';
import { isTemporary, nativePath, readIgnoreFile } from '../files/byte-files.ts';
import { isSettled, mayHaveChangedSince } from '../../platform/files/disk-clock.ts';
import { isClosedFile } from '../files/file-content.ts';
import { isLocked, OWNER_READS_FOLDER, unlock } from '../files/folder-modes.ts';
import { freshStat, isOnLocalDisk } from '../files/fresh-stat.ts';
import type { TimeSlice } from '../files/time-slice.ts';
import { isSameStamp } from './disk-facts.ts';
import { type FolderContents, IGNORE_FILE } from './folder-contents.ts';
import type { FolderWatch } from './folder-watch.ts';
import type { PathClassifier } from './path-classifier.ts';
import { type Repository, type Scope, tracksBelow } from './scope.ts';
import type { SecretFilter } from './secret-filter.ts';
import { isShallowEqual } from './snapshot-map.ts';
import { exclusionForBadName, isSpecialFile, listingOfSpecialFile } from './special-files.ts';
import { Sweep } from './sweep.ts';
import { excludedAs, type FolderTreatment, type Listing, type Treatment } from './treatment.ts';
import {
  emptyFolder,
  type Folder,
  ignoredFilesOf,
  isSource,
  type Item,
  NO_NAMES,
  type Obstacle,
  setStamp,
  type WalkMemory,
} from './walk-memory.ts';
import { orErrorCode } from '../../platform/files/if-there.ts';

/** An ignored folder with more files is left out as a whole. */
export const IGNORED_FILES_MAX = 200_000;
/**
 * A folder that was left out as a whole is tried again after this many times the walk's duration.
 */
const RETRY_DURATIONS = 100;
const RETRY_MS_MIN = 30_000;
/**
 * The walk goes on to this multiple of the limit for sources, so that the refusal can name the
 * largest folders.
 */
const OVERSHOOT_FACTOR = 4;
/**
 * File watchers miss writes through mmap(2), so a file is checked by every scan for this long after
 * each change.
 */
const RECHECK_AFTER_CHANGE_MS = 5000;
const MISSING_CODES: ReadonlySet<string> = new Set(['ENOENT', 'ENOTDIR', 'ELOOP']);
/** Whether a folder of such a name holds dependencies depends on the files beside it. */
const KNOWN_BY_LOCK_FILE = new Set(
  RECIPES.flatMap(({ onlyBesideLock, makes }) => (onlyBesideLock ? makes.map(nameOf) : [])),
);

/** What differs between the user's folder and a tree on an executor. */
export interface ScanRules {
  readonly classifier: PathClassifier;
  /** An unreadable source is refused here, and made readable there. */
  readonly side: 'here' | 'there';
  /** Null for a tree. */
  readonly secretFilter: SecretFilter | null;
  readonly filesMax: number;
  readonly bytesMax: number;
  /** The repository that begins at this folder, if any. It is not called for ignored folders. */
  repositoryAt(folder: string, hasDotGit: boolean): Promise<Repository | null> | Repository | null;
  /**
   * Whether a folder with a `.git` is a linked work tree of the project's repository. Trees have
   * none.
   */
  readonly isOtherWorkTree?: (folder: string) => boolean;
}

/** Where the file watcher is trusted to have reported every change. */
export type WatcherTrust = 'everywhere' | 'in dependencies' | 'nowhere';

export interface WalkRequest extends ScanRules {
  readonly watch: FolderWatch | null;
  readonly trust: WatcherTrust;
  /** The paths at or below which the file watcher saw changes. */
  readonly reported: ReadonlySet<string>;
}

interface WalkOptions extends WalkRequest {
  readonly root: string;
  /** When the walk began, by the wall clock. */
  readonly scanMs: number;
  readonly slice: TimeSlice;
  /** Paths that are checked in any case, with the folders above them. */
  readonly suspects: ReadonlySet<string>;
}

interface Parent {
  readonly scope: Scope;
  /** Paths that the file watcher did not report count as unchanged. */
  readonly trustsWatcher: boolean;
  /** The watcher reported this folder or one above it, so those below need new watches. */
  readonly isReported: boolean;
  /** Changes of the folder's own paths may have gone unreported. Its subfolders have own watches. */
  readonly isWatchNew: boolean;
  /** Null outside of ignored folders. */
  readonly tally: IgnoredTally | null;
}

interface IgnoredTally {
  files: number;
  obstacle: Obstacle | null;
}

/** A folder whose names are up to date, and whose children are visited next. */
interface OpenFolder {
  readonly item: Item;
  readonly folder: Folder;
  readonly stat: Stats;
  readonly parent: Parent;
  /** Its treatment before its contents were known. */
  readonly treatmentByPath: FolderTreatment;
  /** The file watcher reported this folder or one above it. */
  readonly isReported: boolean;
  readonly isWatchNew: boolean;
}

interface FailedRead {
  readonly call: 'lstat' | 'readdir';
  readonly code: string;
  readonly treatment: Treatment;
}

export class Walk {
  refusal: ScanRefusal | null = null;
  readonly #memory: WalkMemory;
  readonly #options: WalkOptions;
  #checkedSources = 0;
  /** Null unless the root is on a local disk. */
  #sweep: Sweep | null = null;

  constructor(memory: WalkMemory, options: WalkOptions) {
    this.#memory = memory;
    this.#options = options;
  }

  get mustStop(): boolean {
    return (
      this.refusal !== null || this.#checkedSources > this.#options.filesMax * OVERSHOOT_FACTOR
    );
  }

  visitRoot(
    item: Item,
    stat: Stats,
    { trustsWatcher }: Pick<Parent, 'trustsWatcher'>,
  ): Promise<void> {
    const { root, slice, trust, classifier } = this.#options;
    const entersDependencies = trust === 'nowhere';
    if (this.#traced(item, (native) => isOnLocalDisk(native, stat)))
      this.#sweep = new Sweep({ root, device: stat.dev, slice, entersDependencies });

    const scope = classifier.outermost;
    const parent = { scope, trustsWatcher, isReported: false, isWatchNew: false, tally: null };
    return this.#visitFolder(item, stat, parent);
  }

  async #visitFolder(item: Item, stat: Stats, parent: Parent): Promise<void> {
    const lockAgain = this.#unlockIfAllowed(item, stat);
    try {
      const treatmentByPath = this.#reclassifyFolder(item, parent.scope);
      if (!treatmentByPath.shouldEnter) {
        this.#memory.record(item, treatmentByPath, treatmentByPath.isDependency);
        return;
      }

      const open = this.#openFolder(item, stat, parent, treatmentByPath);
      if (open === null) return;

      const contents = await this.#readContents(open);
      await this.#descendWithFallback(open, contents);
    } finally {
      lockAgain?.();
    }
  }

  /**
   * Makes a folder readable whose mode locks its owner out: any in a tree, but in a project only
   * one that a round has locked.
   * @returns the function that locks it again, or null if it was left as it is
   */
  #unlockIfAllowed(item: Item, stat: Stats): (() => void) | null {
    const { lockedByRounds } = this.#memory;
    const { side } = this.#options;
    const wasLockedByRound = lockedByRounds.has(item.path);
    if (wasLockedByRound) lockedByRounds.forgetIfUnlocked(item.path, stat);

    const mustUnlock = (side === 'there' || wasLockedByRound) && isLocked(stat, OWNER_READS_FOLDER);
    return mustUnlock ? unlock(nativePath(this.#absolute(item)), stat, OWNER_READS_FOLDER) : null;
  }

  #reclassifyFolder(item: Item, scope: Scope): FolderTreatment {
    const { classifier, watch } = this.#options;
    const treatment = classifier.folder(scope, item.path);
    const wasEnteredBefore = item.folder !== null;
    if (!wasEnteredBefore || !treatment.shouldEnter) this.#memory.forget(item, watch);

    item.scope = scope;
    if (KNOWN_BY_LOCK_FILE.has(nameOf(item.path))) this.#memory.recheckInNextWalk(item.path);
    return treatment;
  }

  /**
   * Watches a folder and reads its names. If it has a bad name, can't be read or is another work
   * tree, records that and returns null.
   */
  #openFolder(
    item: Item,
    stat: Stats,
    parent: Parent,
    treatmentByPath: FolderTreatment,
  ): OpenFolder | null {
    const { watch, reported } = this.#options;
    const badName = exclusionForBadName(item.path);
    if (badName !== null) {
      this.#memory.record(item, badName);
      return null;
    }

    // On network disks and FUSE, neither the file watcher nor a folder's time shows that its names
    // have changed.
    const areTimesReliable = this.#traced(item, (native) => isOnLocalDisk(native, stat));
    if (!areTimesReliable) watch?.stop();
    const hasChanged = !isSameStamp(item, stat);
    const mayBeReplacedUnseen = parent.isWatchNew && hasChanged;
    const isReported = parent.isReported || reported.has(item.path) || mayBeReplacedUnseen;
    const isWatchNew = this.#traced(item, () => watch?.add(item.path, isReported)) === true;

    item.folder ??= emptyFolder();
    const open = {
      item,
      folder: item.folder,
      stat,
      parent,
      treatmentByPath,
      isReported,
      isWatchNew,
    };
    const mayHaveNewNames = isWatchNew || !areTimesReliable || hasChanged;
    if (mayHaveNewNames) {
      const couldRead = this.#tryReadNames(open);
      if (!couldRead) return null;
    }

    const hasDotGit = open.folder.names.includes('.git');
    if (hasDotGit && this.#options.isOtherWorkTree?.(item.path) === true) {
      this.#excludeOtherWorkTree(item);
      return null;
    }
    this.#memory.withDotGit.set(item.path, hasDotGit ? true : null);
    return open;
  }

  #tryReadNames({ item, folder, stat, parent, treatmentByPath }: OpenFolder): boolean {
    // The names are read without their types, since some file systems have none in their listings.
    const namesOrCode = orErrorCode(() =>
      this.#traced(item, (native) => readdirSync(native, 'latin1')),
    );
    if (typeof namesOrCode === 'string') {
      this.#onFailedRead(item, parent, {
        call: 'readdir',
        code: namesOrCode,
        treatment: treatmentByPath,
      });
      return false;
    }

    folder.names = namesOrCode.filter((name) => !isTemporary(name));
    setStamp(item, stat);
    // NaN equals no later stamp, so the names of a folder that has just changed are read again.
    if (!isSettled(stat, this.#options.scanMs)) item.ctimeMs = NaN;
    return true;
  }

  async #readContents({
    item,
    folder,
    parent,
    treatmentByPath,
  }: OpenFolder): Promise<FolderContents> {
    const { classifier, root } = this.#options;
    const { path } = item;
    const { names } = folder;
    const isInProject =
      !parent.scope.isOutsideProject || classifier.kindOfProjectFolder(path) !== undefined;
    const isReadByGit = isInProject && treatmentByPath.gitIgnoredRoot === null;

    const hasDotGit = names.includes('.git');
    const repository = isReadByGit ? await this.#options.repositoryAt(path, hasDotGit) : null;
    // Nothing in `.git` is watched, so only a visit to the folder shows a change of its repository.
    if (repository !== null || hasDotGit) this.#memory.recheckInNextWalk(path);

    const ignoreFileText = (name: string): string =>
      names.includes(name) ? readIgnoreFile(`${root}/${childPath(path, name)}`) : '';
    const gitignore = isReadByGit ? ignoreFileText('.gitignore') : '';
    const meshworkignore = isInProject ? ignoreFileText(IGNORE_FILE) : '';
    return { names, gitignore, meshworkignore, repository, whyUnlistable: null };
  }

  /**
   * Walks what a folder holds. An ignored folder in which that meets an obstacle is walked again as
   * an excluded one, to find the files that still travel. Later walks exclude it at once.
   */
  async #descendWithFallback(open: OpenFolder, contents: FolderContents): Promise<void> {
    const { scanMs } = this.#options;
    const { folder, parent, stat } = open;
    const circumstances = {
      scope: parent.scope,
      ino: stat.ino,
      nameCount: contents.names.length,
      meshworkignore: contents.meshworkignore,
    };
    forgetOutdatedObstacle(folder, circumstances, scanMs);

    if (folder.obstacle === null) {
      const obstacle = await this.#descendAndRecord(open, contents);
      if (obstacle === null) return;
      const waitMs = Math.max(RETRY_MS_MIN, RETRY_DURATIONS * (Date.now() - scanMs));
      folder.obstacle = { ...obstacle, circumstances, retryAtMs: scanMs + waitMs };
    }

    await this.#descendAndRecord(open, { ...contents, whyUnlistable: folder.obstacle.reason });
    this.#memory.recheckInNextWalk(open.item.path);
  }

  /**
   * Visits the children, and records the folder.
   * @returns the obstacle instead, if this is a topmost ignored folder and one was met in it
   */
  async #descendAndRecord(open: OpenFolder, contents: FolderContents): Promise<Obstacle | null> {
    const { classifier, watch } = this.#options;
    const { item, folder, parent, treatmentByPath, isReported, isWatchNew } = open;
    const { path } = item;
    const { treatment, inner } = classifier.enter(
      parent.scope,
      path,
      treatmentByPath,
      contents,
      folder.innerScope,
    );
    folder.innerScope = inner;
    this.#memory.scopes.set(path, inner === parent.scope ? null : inner);
    this.#memory.setChildren(path, folder, treatment.shouldEnter ? folder.names : NO_NAMES, watch);

    const beginsTally = treatment.gitIgnoredRoot === path && contents.whyUnlistable === null;
    const ownTally: IgnoredTally | null = beginsTally ? { files: 0, obstacle: null } : null;
    await this.#visitChildren(folder, {
      scope: inner,
      trustsWatcher: this.#trustsWatcherIn(open, inner),
      isReported,
      isWatchNew,
      tally: ownTally ?? parent.tally,
    });

    const obstacle = ownTally?.obstacle ?? null;
    if (obstacle === null) this.#memory.recordFolder(item, folder, treatment, open.stat.mode);
    return obstacle;
  }

  #trustsWatcherIn({ parent, isReported }: OpenFolder, inner: Scope): boolean {
    // A watch that has stopped during this walk no longer says which folders it did not cover.
    if (isReported || this.#options.watch?.mayHaveLostEvents === true) return false;
    const beginsDependencies = inner.listsDependencies && !parent.scope.listsDependencies;
    return parent.trustsWatcher || (beginsDependencies && this.#options.trust !== 'nowhere');
  }

  async #visitChildren(folder: Folder, parent: Parent): Promise<void> {
    const { suspects, slice } = this.#options;
    const { scope, tally } = parent;
    const trustsWatcher = parent.trustsWatcher && !parent.isWatchNew;
    // Folders that may need new watches get them only by a visit.
    const sweep = parent.isReported || parent.isWatchNew ? null : this.#sweep;
    for (const item of folder.children) {
      const filesBefore = tally?.files ?? 0;
      const mustVisit = !isClassifiedIn(item, scope) || suspects.has(item.path);
      let mayHaveChanged = !trustsWatcher;
      if (mayHaveChanged && !mustVisit && sweep !== null && item.folder !== null)
        mayHaveChanged = !(await sweep.isUnchanged(item, item.folder));
      if (mustVisit || mayHaveChanged) {
        if (slice.isOver()) await slice.pause();
        const folderStat = this.#visitUnlessFolder(item, parent);
        if (folderStat !== null) await this.#visitFolder(item, folderStat, parent);
      }
      if (this.mustStop) return;
      if (tally === null) continue;

      // The visit of a subfolder may have counted some of its files already.
      setFileCount(tally, filesBefore + ignoredFilesOf(item));
      if (tally.obstacle !== null) return;
    }
  }

  /**
   * Checks an item and updates its entry, unless it is a folder. This needs no `await`, which would
   * cost time for each file.
   * @returns the stat of a folder, which the caller has yet to visit; otherwise null
   */
  #visitUnlessFolder(item: Item, parent: Parent): Stats | null {
    const { scope } = parent;
    try {
      const stat = this.#traced(item, freshStat);
      if (stat?.isDirectory() === true) return stat;

      if (stat === undefined) this.#memory.forget(item, this.#options.watch);
      else if (!isClassifiedIn(item, scope) || !isSameStamp(item, stat))
        this.#visitFile(item, stat, scope);
      if (isSource(item)) this.#checkedSources += 1;
    } catch (error) {
      const code = systemCodeOf(error);
      if (code === '') throw error;
      const treatment = this.#options.classifier.file(scope, item.path);
      this.#onFailedRead(item, parent, { call: 'lstat', code, treatment });
    }
    return null;
  }

  #visitFile(item: Item, stat: Stats, scope: Scope): void {
    const { classifier, secretFilter, watch } = this.#options;
    const { path } = item;
    const isLink = stat.isSymbolicLink();
    const target = isLink ? this.#traced(item, readLinkTarget) : null;

    const treatment = classifier.file(scope, path, isLink);
    const listing = isSpecialFile(stat, target)
      ? listingOfSpecialFile(path, scope, treatment)
      : (secretFilter?.check(scope, path, treatment, target) ??
        this.#unlessClosed(item, stat, treatment));

    const isExcluded = listing.excluded !== null;
    const wasFolder = item.folder !== null;
    const mayKeepWhatIsKnown = stat.isFile() && !wasFolder && !isExcluded;
    if (!mayKeepWhatIsKnown) this.#memory.forget(item, watch);

    const badName = isExcluded ? null : exclusionForBadName(path);
    if (badName === null) this.#memory.record(item, listing, treatment.isDependency);
    else this.#memory.record(item, badName);

    if (!isExcluded && badName === null) {
      const { files } = this.#memory;
      if (target === null) files.setFile(item, stat, listing.ignoredRoot, scope.listsDependencies);
      else files.setLink(item, target, listing.ignoredRoot);
    }

    setStamp(item, stat);
    this.#planNextCheck(item, stat, scope, isLink);
  }

  /** A tree's scan leaves out a file that another user has closed to this account. */
  #unlessClosed(item: Item, stat: Stats, treatment: Treatment): Listing {
    if (this.#options.side === 'here' || treatment.excluded !== null) return treatment;
    const isClosed = this.#traced(item, (native) => isClosedFile(native, stat));
    return isClosed ? excludedAs('unreadable') : treatment;
  }

  #planNextCheck(item: Item, stat: Stats, scope: Scope, isLink: boolean): void {
    const { scanMs } = this.#options;
    const { recheckedUntilMs } = this.#memory;
    // The stamp shows neither a change at a link's target, nor a second one in this clock tick.
    const mustClassifyAgain =
      (isLink && dependsOnTarget(item.path)) || mayHaveChangedSince(stat.ctimeMs, scanMs);
    item.scope = mustClassifyAgain ? null : scope;

    // The file watcher misses a write through a hard link from outside, so every walk checks files
    // that have other names. With pnpm or uv, dependencies have too many for that.
    const mayChangeByOtherName = stat.nlink > 1 && !scope.listsDependencies;
    const untilMs = mayChangeByOtherName
      ? Infinity
      : Math.min(stat.mtimeMs, stat.ctimeMs) + RECHECK_AFTER_CHANGE_MS;
    if (mustClassifyAgain || untilMs > scanMs) recheckedUntilMs.set(item.path, untilMs);
    else recheckedUntilMs.delete(item.path);
  }

  #excludeOtherWorkTree(item: Item): void {
    this.#memory.forget(item, this.#options.watch);
    this.#memory.recheckInNextWalk(item.path);
    this.#memory.record(item, excludedAs('work_tree'));
  }

  /**
   * Refuses the scan if the project's own folder can't be read, or a source here. Any other path is
   * only forgotten if it has vanished, and else excluded.
   */
  #onFailedRead(item: Item, { scope, tally }: Parent, failure: FailedRead): void {
    const { root, side, watch } = this.#options;
    const { path } = item;
    const { call, code } = failure;
    this.#memory.forget(item, watch);
    this.#memory.recheckInNextWalk(path);

    const isProjectItself = path === '' || (call === 'readdir' && scope.isOutsideProject);
    if (isProjectItself) {
      const message = `${shownPath(childPath(root, path))} cannot be read (${code}); nothing was sent.`;
      this.refusal = { code: 'no_project', message };
      return;
    }

    if (MISSING_CODES.has(code)) return;
    if (side === 'here' && hidesSources(path, scope, failure))
      this.refusal = refusalOfUnreadable(path, code);
    else this.#excludeUnreadable(item, tally, failure);
  }

  /** An unreadable source gets a notice. An unreadable product is an obstacle in its folder. */
  #excludeUnreadable(item: Item, tally: IgnoredTally | null, failure: FailedRead): void {
    const { call, code, treatment } = failure;
    const { excluded, ignoredRoot, isDependency } = treatment;
    if (excluded !== null) {
      this.#memory.record(item, treatment, isDependency);
      return;
    }
    if (ignoredRoot === null) {
      const notice = `${shownPath(item.path)} can't be read: what it holds is left out`;
      this.#memory.record(item, excludedAs('unreadable', { notice }));
      return;
    }

    this.#memory.record(item, excludedAs('unreadable'), isDependency);
    const native = nativePath(this.#absolute(item));
    const readAgain = (): object => (call === 'readdir' ? readdirSync(native) : lstatSync(native));
    const stillApplies = (): boolean => orErrorCode(readAgain) === code;
    if (tally !== null) tally.obstacle ??= { reason: 'unreadable', stillApplies };
  }

  #absolute({ path }: Item): string {
    const { root } = this.#options;
    return path === '' ? root : `${root}/${path}`;
  }

  /**
   * Makes a file system call, and notes the path first, so that the daemon can name it if a dead
   * mount hangs.
   */
  #traced<T>(item: Item, call: (native: string | Buffer) => T): T {
    const absolute = this.#absolute(item);
    return syncThreadPosition.touching(absolute, () => call(nativePath(absolute)));
  }
}

const isClassifiedIn = (item: Item, scope: Scope): boolean => item.scope === scope;

function setFileCount(tally: IgnoredTally, files: number): void {
  tally.files = files;
  if (files > IGNORED_FILES_MAX)
    tally.obstacle ??= { reason: 'too_many', stillApplies: () => true };
}

function forgetOutdatedObstacle(folder: Folder, circumstances: object, scanMs: number): void {
  const { obstacle } = folder;
  if (obstacle === null) return;
  const isCurrent =
    scanMs < obstacle.retryAtMs &&
    isShallowEqual(obstacle.circumstances, circumstances) &&
    obstacle.stillApplies();
  if (!isCurrent) folder.obstacle = null;
}

function hidesSources(path: string, scope: Scope, { call, code, treatment }: FailedRead): boolean {
  if (code === 'ENAMETOOLONG') return false;
  if (call === 'readdir') return tracksBelow(scope, path);
  return treatment.excluded === null && treatment.ignoredRoot === null;
}

/** Whether the treatment of a link with this name depends on what it leads to. */
function dependsOnTarget(link: string): boolean {
  const asIfIgnored = true;
  return isDependencyFolder(link) || classifySecret(link, asIfIgnored) === 'content';
}

const refusalOfUnreadable = (path: string, code: string): ScanRefusal => ({
  code: 'unreadable_file',
  message: `${shownPath(path)} cannot be read here (${code}); nothing was sent. Make it readable, or leave it out (.meshworkignore, --exclude).`,
});

const readLinkTarget = (native: string | Buffer): string => readlinkSync(native, 'latin1');
