// Walks a project or a tree for a scan. It keeps an `Item` for every path from one walk to the
// next, so that it need only check what the file watcher reported, and classify only what has a new
// stamp (inode, size, times) or new rules (`Scope`). A path ends up as an entry or as excluded. An
// entry's `top` is its topmost ignored folder. A folder is "locked" if its mode keeps its owner
// from reading it.
import { lstatSync, readdirSync, readlinkSync, type Stats } from 'node:fs';
import { systemCodeOf } from '../../util/index.ts';
import { isDependencyFolder, RECIPES } from '../rules/dependency-recipes.ts';
import { classifySecret } from '../../commands/rules/secret-files.ts';
import { syncThreadPosition } from '../../platform/thread-position.ts';
import type { ScanRefusal } from '../thread/executor-interface.ts';
import {
  type Entries,
  type Entry,
  FOLDER_MODE_BITS,
  type ExclusionReason,
} from '../../protocol/sync/file-entry.ts';
import { TREE_PATH_BYTES_MAX } from '../../protocol/sync/manifest.ts';
import {
  childPath,
  folderOf,
  nameOf,
  shownPath,
  filePathProblem,
} from '../../protocol/sync/tree-path.ts';
import { isTemporary, nativePath, readIgnoreFile } from '../files/byte-files.ts';
import { isSettled, mayHaveChangedSince } from '../../platform/disk-clock.ts';
import { isLocked, isUnlockedForNow, OWNER_READS, unlock } from '../files/folder-modes.ts';
import { freshStat, isOnLocalDisk } from '../files/fresh-stat.ts';
import { StoredMap } from '../files/stored-map.ts';
import { TimeSlice } from '../files/time-slice.ts';
import { isSameStamp } from './disk-facts.ts';
import { FileEntries, type ScannedPath } from './file-entries.ts';
import type { FolderWatch } from './folder-watch.ts';
import type { SecretFilter, FilterResult, Remark } from './secret-filter.ts';
import {
  type FolderVerdict,
  type PathClassifier,
  type OwnRules,
  type Verdict,
  IGNORE_FILE,
} from './path-classifier.ts';
import { isShallowEqual, SnapshotMap } from './snapshot-map.ts';
import { type Repository, type Scope, tracksBelow } from './path-set.ts';

/** An ignored folder with more files is left out as a whole. */
const IGNORED_FILES_MAX = 200_000;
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
const RECHECKED_MS = 5000;
/** Checking the time slice costs as much as an `lstat`, so it is done once for this many names. */
const NAMES_PER_SLICE_CHECK = 64;
const MISSING_CODES: ReadonlySet<string> = new Set(['ENOENT', 'ENOTDIR', 'ELOOP']);
/** Whether a folder of such a name holds dependencies depends on the files beside it. */
const KNOWN_BY_LOCK_FILE = new Set(
  RECIPES.flatMap(({ onlyBesideLock, makes }) => (onlyBesideLock ? makes.map(nameOf) : [])),
);
const NO_NAMES: readonly string[] = [];

/** What differs between the user's folder and a tree on an executor. */
export interface ScanRules {
  readonly classifier: PathClassifier;
  /**
   * Null for a tree. This also tells the two apart: an unreadable source is refused here, and made
   * readable there.
   */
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

export interface WalkResult {
  readonly entries: Entries;
  readonly excluded: ReadonlyMap<string, ExclusionReason>;
  readonly remarks: ReadonlyMap<string, Remark>;
  /** The scopes of those folders in which other rules hold than around them. */
  readonly scopes: ReadonlyMap<string, Scope>;
  /** The folders that were entered and hold a `.git`, whether git ignores them or not. */
  readonly withDotGit: ReadonlyMap<string, true>;
}

/**
 * Why an ignored folder is left out as a whole. `holds` checks whether that reason still applies.
 */
interface Fault {
  readonly reason: 'unreadable' | 'too_many';
  readonly holds: () => boolean;
}

/**
 * What the walker remembers of one path. There is one for each file, so it stores nothing that can
 * be derived.
 */
interface Item extends ScannedPath {
  /** The scope in which the item was classified; null if it has to be classified again. */
  scope: Scope | null;
  excluded: ExclusionReason | null;
  folder: Folder | null;
}

interface Folder {
  names: readonly string[];
  /** The names from which `children` was last made. */
  matched: readonly string[];
  children: readonly Item[];
  ignoredFiles: number;
  inner: Scope | null;
  /**
   * Why the folder is left out whole. It is tried again after `untilMs`, or when anything in
   * `around` changes.
   */
  fault: (Fault & { readonly around: object; readonly untilMs: number }) | null;
}

interface Inherited {
  /** Paths that the file watcher did not report count as unchanged. */
  readonly trusts: boolean;
  /**
   * The watcher reported this folder or one above it, so it may have been replaced, and needs a new
   * watch.
   */
  readonly isReported: boolean;
  /** The count of files in the topmost ignored folder; null outside of one. */
  readonly tally: { files: number; fault: Fault | null } | null;
}

/** Where the file watcher is trusted to have reported every change. */
export type WatcherTrust = 'everywhere' | 'in dependencies' | 'nowhere';

interface Walk extends ScanRules {
  readonly trusted: WatcherTrust;
  readonly watch: FolderWatch | null;
  readonly reported: ReadonlySet<string>;
  readonly scanMs: number;
  readonly slice: TimeSlice;
  /** Paths that are checked in any case, with the folders above them. */
  readonly suspects: ReadonlySet<string>;
  names: number;
  sources: number;
  refusal: ScanRefusal | null;
}

export class Walker {
  readonly files: FileEntries;
  readonly #root: string;
  readonly #items = new Map<string, Item>();
  readonly #excluded = new SnapshotMap<ExclusionReason>();
  readonly #remarks = new SnapshotMap<Remark>();
  readonly #scopes = new SnapshotMap<Scope>();
  readonly #withDotGit = new SnapshotMap<true>();
  /** Paths that may change without a report from the file watcher, and until when. */
  readonly #alwaysChecked = new Map<string, number>();
  /**
   * The folders here that a round has locked. A folder that the user has locked is never entered.
   */
  readonly #lockedByRounds: StoredMap<true>;
  /** If this is set, the remembered items are incomplete. */
  #wasAborted = false;

  constructor(root: string, memory: string) {
    this.#root = root;
    this.files = new FileEntries(root, memory, this.#items);
    this.#lockedByRounds = new StoredMap(`${memory}.locked`);
  }

  noteFolder(path: string, mode: number): void {
    const locks = (mode & OWNER_READS) !== OWNER_READS;
    if (locks === this.#lockedByRounds.all.has(path)) return;
    this.#lockedByRounds.set(path, locks ? true : null);
    this.#lockedByRounds.flush();
  }

  /**
   * A walk that meets far too many sources ends early, and returns those.
   * @param reported the paths at or below which the system saw changes
   */
  async walk(
    scanRules: ScanRules,
    root: Stats,
    watch: FolderWatch | null,
    reported: ReadonlySet<string>,
    trusted: WatcherTrust,
  ): Promise<WalkResult | ScanRefusal> {
    const scanMs = Date.now();
    const top = this.#itemAt('');
    if (this.#wasAborted) this.#clear(top, watch);
    this.#wasAborted = true;
    // A path that no scan has seen yet is found anyway when its folder is checked.
    const noted = this.files
      .begin(scanMs)
      .map((path) => (this.#items.has(path) ? path : folderOf(path)));
    const suspects = new Set<string>();
    for (const paths of [noted, reported, this.#alwaysChecked.keys()])
      for (const path of paths)
        for (let at = path; !suspects.has(at); at = folderOf(at)) suspects.add(at);
    for (const [path, untilMs] of this.#alwaysChecked)
      if (untilMs < scanMs) this.#alwaysChecked.delete(path);
    const trusts = trusted === 'everywhere';
    const found = { names: 0, sources: 0, refusal: null };
    const walk: Walk = {
      ...scanRules,
      trusted,
      watch,
      reported,
      scanMs,
      slice: new TimeSlice(),
      suspects,
      ...found,
    };
    const inherited: Inherited = { trusts, isReported: false, tally: null };
    await this.#visitFolder(walk, top, root, scanRules.classifier.outermost, inherited);
    if (trusts && this.files.hasNewLink && !mustStop(walk))
      await this.#visitFolder(walk, top, root, scanRules.classifier.outermost, {
        ...inherited,
        trusts: false,
      });
    if (walk.refusal !== null) return walk.refusal;
    await this.files.finish(walk.slice);
    this.#wasAborted = mustStop(walk);
    return {
      entries: this.files.entries.snapshot(),
      excluded: this.#excluded.snapshot(),
      remarks: this.#remarks.snapshot(),
      scopes: this.#scopes.snapshot(),
      withDotGit: this.#withDotGit.snapshot(),
    };
  }

  #itemAt(path: string): Item {
    let item = this.#items.get(path);
    if (item !== undefined) return item;
    item = {
      path,
      ino: 0,
      size: 0,
      mtimeMs: NaN,
      ctimeMs: NaN,
      scope: null,
      entry: null,
      excluded: null,
      folder: null,
    };
    this.#items.set(path, item);
    return item;
  }

  async #visitFolder(
    walk: Walk,
    item: Item,
    stat: Stats,
    scope: Scope,
    inherited: Inherited,
  ): Promise<void> {
    const { path } = item;
    const isLockedByRound = this.#lockedByRounds.all.has(path);
    // The user has unlocked the folder, so forget that a round locked it. A later lock is then the
    // user's own.
    if (isLockedByRound && !isLocked(stat, OWNER_READS) && !isUnlockedForNow(stat))
      this.noteFolder(path, OWNER_READS);
    const mustUnlock =
      (walk.secretFilter === null || isLockedByRound) && isLocked(stat, OWNER_READS);
    const relock = mustUnlock ? unlock(this.#nativeOf(item), stat, OWNER_READS) : null;
    try {
      await this.#visitOpenFolder(walk, item, stat, scope, inherited);
    } finally {
      relock?.();
    }
  }

  async #visitOpenFolder(
    walk: Walk,
    item: Item,
    stat: Stats,
    scope: Scope,
    inherited: Inherited,
  ): Promise<void> {
    const { path } = item;
    const { classifier } = walk;
    const first = classifier.folder(scope, path);
    if (item.folder === null || !first.isEntered) this.#clear(item, walk.watch);
    item.scope = scope;
    if (KNOWN_BY_LOCK_FILE.has(nameOf(path))) this.#alwaysChecked.set(path, 0);
    if (!first.isEntered) return this.#setResult(item, first, first.isDependency);
    if (this.#excludeBadName(item)) return;
    item.folder ??= {
      names: NO_NAMES,
      matched: NO_NAMES,
      children: [],
      ignoredFiles: 0,
      inner: null,
      fault: null,
    };
    const { folder } = item;
    const isReported = inherited.isReported || walk.reported.has(path);
    // On network disks and FUSE, neither the file watcher nor a folder's time shows that its names
    // have changed.
    const areTimesReliable = this.#traced(item, (native) => isOnLocalDisk(native, stat));
    if (!areTimesReliable) walk.watch?.stop();
    const isWatchNew = this.#traced(item, () => walk.watch?.add(path, isReported)) === true;
    if (isWatchNew || !areTimesReliable || !isSameStamp(item, stat)) {
      // The names are read without their types, since some file systems have none in their
      // listings.
      const names = orCode(() => this.#traced(item, (native) => readdirSync(native, 'latin1')));
      if (typeof names === 'string') return this.#fail(walk, item, scope, inherited, names, first);
      folder.names = names.filter((name) => !isTemporary(name));
      setStamp(item, stat);
      if (!isSettled(stat, walk.scanMs)) item.ctimeMs = NaN;
    }
    if (folder.names.includes('.git') && walk.isOtherWorkTree?.(path) === true) {
      this.#clear(item, walk.watch);
      this.#alwaysChecked.set(path, 0);
      return this.#setResult(item, { excluded: 'work_tree', top: null });
    }
    this.#withDotGit.set(path, folder.names.includes('.git') ? true : null);
    const own = await this.#ownRules(walk, path, folder, scope, first);
    const around = { scope, ino: stat.ino, names: own.names.length, rules: own.meshworkignore };
    const known = folder.fault;
    if (
      known !== null &&
      !(walk.scanMs < known.untilMs && isShallowEqual(known.around, around) && known.holds())
    )
      folder.fault = null;
    // The loop runs twice if the first pass finds that an ignored folder must be left out as a
    // whole.
    for (let fault = folder.fault?.reason ?? null; ; fault = folder.fault.reason) {
      const { verdict, inner } = classifier.enter(
        scope,
        path,
        first,
        { ...own, fault },
        folder.inner,
      );
      folder.inner = inner;
      this.#scopes.set(path, inner === scope ? null : inner);
      const beginsTrust = inner.isInstalled && !scope.isInstalled && walk.trusted !== 'nowhere';
      const trusts = (inherited.trusts || beginsTrust) && !isReported && !isWatchNew;
      const tally =
        verdict.ignored === path && fault === null
          ? { files: 0, fault: null as Fault | null }
          : null;
      this.#matchChildren(walk, item, folder, verdict.isEntered ? folder.names : NO_NAMES);
      await this.#visitChildren(walk, folder, inner, {
        trusts,
        isReported,
        tally: tally ?? inherited.tally,
      });
      if (fault !== null) this.#alwaysChecked.set(path, 0);
      if (tally === null || tally.fault === null)
        return this.#finishFolder(item, folder, verdict, stat);
      const waitMs = Math.max(RETRY_MS_MIN, RETRY_DURATIONS * (Date.now() - walk.scanMs));
      folder.fault = { ...tally.fault, around, untilMs: walk.scanMs + waitMs };
    }
  }

  async #ownRules(
    walk: Walk,
    path: string,
    { names }: Folder,
    scope: Scope,
    verdict: Verdict,
  ): Promise<OwnRules> {
    const isRuled = !scope.isAboveParts || walk.classifier.kindOfPart(path) !== undefined;
    const isOpen = isRuled && verdict.ignored === null;
    const repository = isOpen ? await walk.repositoryAt(path, names.includes('.git')) : null;
    // Nothing in `.git` is watched.
    if (repository !== null || names.includes('.git')) this.#alwaysChecked.set(path, 0);
    const textOf = (name: string): string =>
      names.includes(name) ? readIgnoreFile(`${this.#root}/${childPath(path, name)}`) : '';
    const gitignore = isOpen ? textOf('.gitignore') : '';
    const meshworkignore = isRuled ? textOf(IGNORE_FILE) : '';
    return { names, gitignore, meshworkignore, repository, fault: null };
  }

  #matchChildren(walk: Walk, { path }: Item, folder: Folder, names: readonly string[]): void {
    if (folder.matched === names) return;
    const before = folder.children;
    folder.matched = names;
    folder.children = names
      .filter((name) => name !== '.git')
      .map((name) => this.#itemAt(childPath(path, name)));
    const staying = new Set(before.length === 0 ? [] : folder.children);
    for (const child of before) if (!staying.has(child)) this.#remove(child, walk.watch);
  }

  async #visitChildren(
    walk: Walk,
    folder: Folder,
    scope: Scope,
    inherited: Inherited,
  ): Promise<void> {
    const { tally } = inherited;
    for (const item of folder.children) {
      const filesBefore = tally?.files ?? 0;
      if (!inherited.trusts || item.scope !== scope || walk.suspects.has(item.path)) {
        if (++walk.names % NAMES_PER_SLICE_CHECK === 0 && walk.slice.isOver())
          await walk.slice.pause();
        const stat = this.#visitUnlessFolder(walk, item, scope, inherited);
        if (stat !== null) await this.#visitFolder(walk, item, stat, scope, inherited);
      }
      if (mustStop(walk)) return;
      if (tally === null) continue;
      tally.files = filesBefore + ignoredFilesOf(item);
      if (tally.files > IGNORED_FILES_MAX)
        tally.fault ??= { reason: 'too_many', holds: () => true };
      // After a fault, the caller walks the folder again as an excluded one, to find the files that
      // still travel.
      if (tally.fault !== null) return;
    }
  }

  /**
   * Checks an item and updates its entry. For a folder it only returns the stat, and the caller
   * descends.
   */
  #visitUnlessFolder(walk: Walk, item: Item, scope: Scope, inherited: Inherited): Stats | null {
    try {
      const stat = this.#traced(item, freshStat);
      if (stat?.isDirectory() === true) return stat;
      if (stat === undefined) this.#clear(item, walk.watch);
      else if (item.scope !== scope || !isSameStamp(item, stat))
        this.#visitFile(walk, item, stat, scope);
      if (isSource(item)) walk.sources += 1;
    } catch (error) {
      const code = systemCodeOf(error);
      if (code === '') throw error;
      this.#fail(walk, item, scope, inherited, code, null);
    }
    return null;
  }

  #visitFile(walk: Walk, item: Item, stat: Stats, scope: Scope): void {
    const { path } = item;
    const isFile = stat.isFile();
    const target =
      !isFile && stat.isSymbolicLink() ? readlinkSync(this.#nativeOf(item), 'latin1') : null;
    const isSpecial = target === null ? !isFile : target.length > TREE_PATH_BYTES_MAX;
    const verdict = walk.classifier.file(scope, path, target !== null);
    const outcome = isSpecial
      ? special(path, scope, verdict)
      : (walk.secretFilter?.check(scope, path, verdict, target) ?? verdict);
    if (item.folder !== null || !isFile || outcome.excluded !== null) this.#clear(item, walk.watch);
    if (outcome.excluded !== null || !this.#excludeBadName(item))
      this.#setResult(item, outcome, verdict.isDependency);
    const { top } = outcome;
    if (item.excluded === null && target === null)
      this.files.update(item, stat, top ?? undefined, scope.isInstalled);
    if (item.excluded === null && target !== null)
      this.files.set(item, { kind: 'link', target, ...(top !== null && { top }) });
    setStamp(item, stat);
    // Classify it again next time if a link's target matters, or if a change in this clock tick
    // could go unseen.
    const isOpen =
      (target !== null && dependsOnTarget(path)) || mayHaveChangedSince(stat.ctimeMs, walk.scanMs);
    item.scope = isOpen ? null : scope;
    const untilMs =
      stat.nlink > 1 && !scope.isInstalled
        ? Infinity
        : Math.min(stat.mtimeMs, stat.ctimeMs) + RECHECKED_MS;
    if (isOpen || untilMs > walk.scanMs) this.#alwaysChecked.set(path, untilMs);
    else this.#alwaysChecked.delete(path);
  }

  #finishFolder(item: Item, folder: Folder, verdict: FolderVerdict, stat: Stats): void {
    const { children, names } = folder;
    const isBare = children.every(({ entry }) => entry === null);
    const excluded = isBare ? verdict.excluded : null;
    // A folder with a source in it is a source.
    const top = children.some(isSource) ? null : verdict.top;
    // If a folder is excluded as a whole, its contents are not listed one by one.
    for (const child of children)
      this.#excluded.set(child.path, excluded === null ? child.excluded : null);
    this.#setResult(item, { excluded, top }, verdict.isDependency);
    folder.ignoredFiles = children.reduce((sum, child) => sum + ignoredFilesOf(child), 0);
    const isHollow = isBare && names.length > 0;
    const mode = stat.mode & FOLDER_MODE_BITS;
    const entry: Entry = {
      kind: 'folder',
      mode,
      ...(isHollow && { isHollow }),
      ...(top !== null && { top }),
    };
    if (item.path !== '') this.files.set(item, excluded === null ? entry : null);
  }

  /** Records whether the item is excluded, and the remark from which notices about it are made. */
  #setResult(item: Item, { excluded, remark }: FilterResult, isDependency = false): void {
    item.excluded = excluded;
    this.#remarks.set(item.path, isDependency ? 'dependency' : (remark ?? null));
  }

  #nativeOf({ path }: Item): string | Buffer {
    return nativePath(path === '' ? this.#root : `${this.#root}/${path}`);
  }

  /**
   * Makes a file system call, and notes the path first, so that the daemon can name it if a dead
   * mount hangs.
   */
  #traced<T>({ path }: Item, call: (native: string | Buffer) => T): T {
    const whole = path === '' ? this.#root : `${this.#root}/${path}`;
    return syncThreadPosition.touching(whole, () => call(nativePath(whole)));
  }

  #excludeBadName(item: Item): boolean {
    const problem = item.path === '' ? null : filePathProblem(item.path);
    if (problem === null) return false;
    const remark = { notice: `left out: ${shownPath(item.path)} ${problem}` };
    this.#setResult(item, { excluded: 'special', top: null, remark });
    return true;
  }

  /**
   * Handles a path whose `lstat` failed, or a folder that can't be listed. `ofFolder` is that
   * folder's verdict.
   */
  #fail(
    walk: Walk,
    item: Item,
    scope: Scope,
    { tally }: Inherited,
    code: string,
    ofFolder: Verdict | null,
  ): void {
    const { path } = item;
    const native = this.#nativeOf(item);
    const isListing = ofFolder !== null;
    const verdict = ofFolder ?? walk.classifier.file(scope, path, false);
    this.#clear(item, walk.watch);
    this.#alwaysChecked.set(path, 0);
    const notice = `${shownPath(path)} can't be read: what it holds is left out`;
    const isNeeded =
      code !== 'ENAMETOOLONG' &&
      (isListing ? tracksBelow(scope, path) : verdict.excluded === null && verdict.top === null);
    if (path === '' || (isListing && scope.isAboveParts)) {
      const message = `${shownPath(childPath(this.#root, path))} cannot be read (${code}); nothing was sent.`;
      walk.refusal = { code: 'no_project', message };
    } else if (MISSING_CODES.has(code)) return;
    else if (isNeeded && walk.secretFilter !== null) walk.refusal = unreadable(path, code);
    else if (verdict.excluded !== null) this.#setResult(item, verdict, verdict.isDependency);
    else if (verdict.top === null)
      this.#setResult(item, { excluded: 'unreadable', top: null, remark: { notice } });
    else {
      this.#setResult(item, { excluded: 'unreadable', top: null }, verdict.isDependency);
      const holds = (): boolean =>
        orCode(() => (isListing ? readdirSync(native) : lstatSync(native))) === code;
      if (tally !== null) tally.fault ??= { reason: 'unreadable', holds };
    }
  }

  #remove(item: Item, watch: FolderWatch | null): void {
    this.#clear(item, watch);
    this.#excluded.set(item.path, null);
    this.#items.delete(item.path);
  }

  #clear(item: Item, watch: FolderWatch | null): void {
    const { path, folder } = item;
    if (folder !== null) {
      for (const child of folder.children) this.#remove(child, watch);
      this.#scopes.set(path, null);
      this.#withDotGit.set(path, null);
      watch?.remove(path);
    }
    this.files.drop(item);
    this.files.set(item, null);
    this.#remarks.set(path, null);
    this.#alwaysChecked.delete(path);
    Object.assign(item, { scope: null, ctimeMs: NaN, excluded: null, folder: null });
  }
}

function setStamp(item: Item, stat: Stats): void {
  ({ ino: item.ino, size: item.size, mtimeMs: item.mtimeMs, ctimeMs: item.ctimeMs } = stat);
}

/**
 * Runs a system call.
 * @returns the code of its error if it fails
 */
function orCode<T extends object>(call: () => T): T | string {
  try {
    return call();
  } catch (error) {
    if (systemCodeOf(error) === '') throw error;
    return systemCodeOf(error);
  }
}

const isSource = ({ entry }: Item): boolean => entry !== null && entry.top === undefined;

const ignoredFilesOf = ({ folder, entry }: Item): number =>
  folder?.ignoredFiles ?? (entry?.top === undefined ? 0 : 1);

const mustStop = (walk: Walk): boolean =>
  walk.refusal !== null || walk.sources > walk.filesMax * OVERSHOOT_FACTOR;

const dependsOnTarget = (link: string): boolean =>
  isDependencyFolder(link) || classifySecret(link, true) === 'content';

function special(path: string, scope: Scope, verdict: Verdict): FilterResult {
  if (verdict.excluded !== null) return verdict;
  if (nameOf(path) !== '.gitignore' || scope.repository === null)
    return { excluded: 'special', top: null };
  const repository =
    scope.repository.folder === '' ? 'the repository' : shownPath(scope.repository.folder);
  const notice = `${repository}: ${shownPath(path)} is no regular file, and git would wait for it: remove it`;
  return { excluded: 'special', top: null, remark: { notice } };
}

const unreadable = (path: string, code: string): ScanRefusal => ({
  code: 'unreadable_file',
  message: `${shownPath(path)} cannot be read here (${code}); nothing was sent. Make it readable, or leave it out (.meshworkignore, --exclude).`,
});
