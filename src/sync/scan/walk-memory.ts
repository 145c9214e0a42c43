// What is remembered of every path from one walk to the next. With it, a walk need only check what
// the file watcher reported, and classify only what has a new stamp or new rules.
import {
  type Entries,
  type Entry,
  type ExclusionReason,
  FOLDER_MODE_BITS,
  isProductEntry,
} from '../../protocol/sync/file-entry.ts';
import { childPath, folderOf } from '../../protocol/sync/tree-path.ts';
import type { Stamp } from './disk-facts.ts';
import { FileEntries } from './file-entries.ts';
import type { FolderWatch } from './folder-watch.ts';
import { FoldersLockedByRounds } from './locked-folders.ts';
import type { ScannedPath } from './scan-types.ts';
import type { Scope } from './scope.ts';
import { SnapshotMap } from './snapshot-map.ts';
import type { FolderTreatment, Listing, Remark } from './treatment.ts';

export const NO_NAMES: readonly string[] = [];

export interface WalkResult {
  readonly entries: Entries;
  readonly excluded: ReadonlyMap<string, ExclusionReason>;
  readonly remarks: ReadonlyMap<string, Remark>;
  /** The scopes of those folders in which other rules hold than around them. */
  readonly scopes: ReadonlyMap<string, Scope>;
  /** The folders that were entered and hold a `.git`, whether git ignores them or not. */
  readonly withDotGit: ReadonlyMap<string, true>;
}

/** One path. There is an item for each file, so it stores nothing that can be derived. */
export interface Item extends ScannedPath {
  /** The scope in which the item was classified; null if it has to be classified again. */
  scope: Scope | null;
  excluded: ExclusionReason | null;
  /** Null unless the path is a folder that was entered. */
  folder: Folder | null;
}

export interface Folder {
  names: readonly string[];
  /** The names from which `children` was last made. */
  namesOfChildren: readonly string[];
  children: readonly Item[];
  /** How many ignored files are listed below the folder, at any depth. */
  ignoredFiles: number;
  innerScope: Scope | null;
  obstacle: RememberedObstacle | null;
}

export interface Obstacle {
  readonly reason: 'unreadable' | 'too_many';
  readonly stillApplies: () => boolean;
}

interface RememberedObstacle extends Obstacle {
  /** The folder is tried again as soon as any of these values changes. */
  readonly circumstances: object;
  readonly retryAtMs: number;
}

export class WalkMemory {
  /** The last walk ended early or threw, so the next one begins from nothing. */
  isIncomplete = false;
  readonly root: string;
  readonly files: FileEntries;
  readonly lockedByRounds: FoldersLockedByRounds;
  readonly scopes = new SnapshotMap<Scope>();
  readonly withDotGit = new SnapshotMap<true>();
  /** Paths that may change without a report from the file watcher, and until when. */
  readonly recheckedUntilMs = new Map<string, number>();
  readonly #items = new Map<string, Item>();
  readonly #excluded = new SnapshotMap<ExclusionReason>();
  readonly #remarks = new SnapshotMap<Remark>();

  constructor(root: string, hashFile: string) {
    this.root = root;
    this.files = new FileEntries(root, hashFile, this.#items);
    this.lockedByRounds = new FoldersLockedByRounds(`${hashFile}.locked`);
  }

  /**
   * Begins a walk.
   * @returns the paths that it must check in any case, with the folders above them
   */
  begin(scanMs: number, reported: ReadonlySet<string>): ReadonlySet<string> {
    const touchedByRounds = this.files.begin(scanMs);
    // A path that no scan has seen yet is found anyway when its folder is checked.
    const toCheck = touchedByRounds.map((path) => (this.#items.has(path) ? path : folderOf(path)));

    const suspects = new Set<string>();
    addWithFolders(suspects, toCheck);
    addWithFolders(suspects, reported);
    addWithFolders(suspects, this.recheckedUntilMs.keys());

    for (const [path, untilMs] of this.recheckedUntilMs) {
      if (untilMs < scanMs) this.recheckedUntilMs.delete(path);
    }
    return suspects;
  }

  snapshot(): WalkResult {
    return {
      entries: this.files.entries.snapshot(),
      excluded: this.#excluded.snapshot(),
      remarks: this.#remarks.snapshot(),
      scopes: this.scopes.snapshot(),
      withDotGit: this.withDotGit.snapshot(),
    };
  }

  ensureItem(path: string): Item {
    const existing = this.#items.get(path);
    if (existing !== undefined) return existing;

    const item: Item = {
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

  recheckInNextWalk(path: string): void {
    // `begin` takes a path among the suspects once more before it drops an expired time.
    this.recheckedUntilMs.set(path, 0);
  }

  /** Gives the folder one child for each of these names, and forgets its other children. */
  setChildren(
    path: string,
    folder: Folder,
    names: readonly string[],
    watch: FolderWatch | null,
  ): void {
    if (folder.namesOfChildren === names) return;

    const previous = folder.children;
    folder.namesOfChildren = names;
    folder.children = names
      .filter((name) => name !== '.git')
      .map((name) => this.ensureItem(childPath(path, name)));
    if (previous.length === 0) return;

    const staying = new Set(folder.children);
    for (const child of previous) if (!staying.has(child)) this.#remove(child, watch);
  }

  record(item: Item, { excluded, remark }: Listing, isDependency = false): void {
    item.excluded = excluded;
    this.#remarks.set(item.path, isDependency ? 'dependency' : (remark ?? null));
  }

  /** Records a folder after its children. It is excluded only if none of them is listed. */
  recordFolder(item: Item, folder: Folder, treatment: FolderTreatment, mode: number): void {
    const { children, names } = folder;
    const listsNothing = children.every(({ entry }) => entry === null);
    const excluded = listsNothing ? treatment.excluded : null;
    // A folder with a source in it is a source.
    const ignoredRoot = children.some(isSource) ? null : treatment.ignoredRoot;

    // If a folder is excluded as a whole, its contents are not listed one by one.
    for (const child of children)
      this.#excluded.set(child.path, excluded === null ? child.excluded : null);
    this.record(item, { excluded, ignoredRoot }, treatment.isDependency);
    folder.ignoredFiles = children.reduce((sum, child) => sum + ignoredFilesOf(child), 0);

    const isHollow = listsNothing && names.length > 0;
    const entry: Entry = {
      kind: 'folder',
      mode: mode & FOLDER_MODE_BITS,
      ...(isHollow && { isHollow }),
      ...(ignoredRoot !== null && { top: ignoredRoot }),
    };
    if (item.path !== '') this.files.set(item, excluded === null ? entry : null);
  }

  /** Forgets what is known of the item and of all below it, and ends their watches. */
  forget(item: Item, watch: FolderWatch | null): void {
    const { path, folder } = item;
    if (folder !== null) {
      for (const child of folder.children) this.#remove(child, watch);
      this.scopes.set(path, null);
      this.withDotGit.set(path, null);
      watch?.remove(path);
    }

    this.files.forgetDerived(item);
    this.files.set(item, null);
    this.#remarks.set(path, null);
    this.recheckedUntilMs.delete(path);

    item.scope = null;
    item.ctimeMs = NaN;
    item.excluded = null;
    item.folder = null;
  }

  #remove(item: Item, watch: FolderWatch | null): void {
    this.forget(item, watch);
    this.#excluded.set(item.path, null);
    this.#items.delete(item.path);
  }
}

export function addWithFolders(set: Set<string>, paths: Iterable<string>): void {
  for (const path of paths) {
    for (let at = path; !set.has(at); at = folderOf(at)) set.add(at);
  }
}

export const emptyFolder = (): Folder => ({
  names: NO_NAMES,
  namesOfChildren: NO_NAMES,
  children: [],
  ignoredFiles: 0,
  innerScope: null,
  obstacle: null,
});

export function setStamp(item: Item, stamp: Stamp): void {
  item.ino = stamp.ino;
  item.size = stamp.size;
  item.mtimeMs = stamp.mtimeMs;
  item.ctimeMs = stamp.ctimeMs;
}

export const isSource = ({ entry }: Item): boolean => entry !== null && !isProductEntry(entry);

export const ignoredFilesOf = ({ folder, entry }: Item): number =>
  folder?.ignoredFiles ?? (isProductEntry(entry) ? 1 : 0);
