// The list of a project's shelved changes. They are kept in sets, each for one round and one
// reason.
import type { Entry } from '../../protocol/sync/file-entry.ts';
import { StoredMap } from '../files/stored-map.ts';
import { withStoredNames } from '../files/stored-names.ts';
import type { GitChange } from '../repository/git-shelf.ts';
import type { HoldReason } from '../rules/round/held-changes.ts';
import { TEXT_BYTES_MAX } from '../rules/round/merge-kinds.ts';
import {
  fileOf,
  hasSameContent,
  isFileOrLink,
  type MaybeEntry,
  sizeOf,
} from '../rules/round/path-states.ts';
import type { Rename } from '../rules/round/renames.ts';

/** Beyond this many sets for `undo`, the oldest are dropped. A live job may add one a second. */
export const SETS_MAX = 10_000;
/**
 * Later rounds of the same jobs are joined into a set only up to this size, since each join
 * rewrites all of it.
 */
const JOINED_FILES_MAX = 256;

export interface ShelfFile {
  readonly path: string;
  /** The file's version without the change. */
  readonly before?: Entry | undefined;
  /** Its version with the change. */
  readonly after?: Entry | undefined;
  /** Whether the project has the change. */
  readonly isApplied: boolean;
  /**
   * An `apply` or `undo` was interrupted, and may have changed this file. So neither version is a
   * base for a merge.
   */
  readonly isInDoubt?: true;
  /** The file is held, and its command names it after `>`. */
  readonly isOverwritten?: true;
  /**
   * The build folder or database that the file belongs to. All files of a unit are applied and
   * undone together.
   */
  readonly unit?: { readonly name: string; readonly kind: 'build' | 'database' } | undefined;
}

export interface ShelvedGitChange {
  readonly change: GitChange;
  /** Whether the repository here has the change. */
  readonly isApplied: boolean;
}

/** Changes of one round that belong together. Their contents are in the `ContentStore`. */
export interface ShelfSet {
  /** The jobs that ran in the tree. If there were several, nobody knows which of them made what. */
  readonly jobs: readonly string[];
  /**
   * The batch that the first of the jobs belongs to. `undo` and `apply` also find the set by this
   * name.
   */
  readonly batch?: string | undefined;
  readonly nodeName: string;
  /**
   * What came home is kept for `undo`. Losers of conflicts and held changes are kept for `apply`.
   */
  readonly why: 'came home' | 'conflict' | HoldReason;
  readonly atMs: number;
  /** All of its jobs are checks or builds, so they can make their products again. */
  readonly isOfChecksOrBuilds?: true;
  /** When `apply` or `undo` last changed its files. Its age counts from then. */
  readonly takenMs?: number;
  /** When it was last kept in spite of its age, for an only copy. */
  readonly keptMs?: number;
  readonly files: readonly ShelfFile[];
  readonly git: readonly ShelvedGitChange[];
  /**
   * The folders that were renamed here, in that order. `files` has each as deletions and new files,
   * too.
   */
  readonly renames?: readonly Rename[] | undefined;
  /**
   * The set was dropped for its age or the shelf's size. This marker stays until its jobs are
   * forgotten, too.
   */
  readonly isGone?: true;
  /** When the user was warned that the shelf may have to drop the set, and in which batch. */
  readonly evictionWarning?:
    | { readonly atMs: number; readonly batch?: string | undefined }
    | undefined;
}

const SET_FORMAT = withStoredNames<ShelfSet>({ evictionWarning: 'named' });

interface FileUpdates {
  /** A new record replaces the set's record of the same path, or is added if there is none. */
  readonly newRecords: readonly ShelfFile[];
  readonly markInDoubt?: ReadonlySet<string>;
}

/**
 * A project's sets of changes: those held back, losers of conflicts, and what rounds replaced or
 * deleted here.
 */
export class Shelf {
  /** The key is a number that grows with each set. */
  readonly #sets: StoredMap<ShelfSet>;
  #lastId = 0;
  #hasChanged = true;

  constructor(path: string) {
    this.#sets = new StoredMap(path, SET_FORMAT);
    for (const id of this.#sets.all.keys()) this.#lastId = Math.max(this.#lastId, Number(id));
  }

  /** Lists all sets with their ids, the oldest first. */
  get all(): (readonly [string, ShelfSet])[] {
    return [...this.#sets.all];
  }

  get(id: string): ShelfSet | undefined {
    return this.#sets.get(id);
  }

  /** Lists the sets of a job or a batch, with their ids. */
  of(job: string): (readonly [string, ShelfSet])[] {
    return this.all.filter(([, { jobs, batch }]) => jobs.includes(job) || batch === job);
  }

  /**
   * Writes a set to the disk. An empty one is removed.
   * @returns its id
   */
  put(set: ShelfSet | null, id = String(++this.#lastId)): string {
    const isEmpty =
      set === null || (set.files.length + set.git.length === 0 && set.isGone !== true);
    this.#hasChanged = true;
    const before = this.#sets.get(id);
    this.#sets.set(id, isEmpty ? null : set);

    try {
      this.#sets.flush();
    } catch (error) {
      // New held or losing versions must not seem shelved, or a later round would remove the only
      // copy. Any other change stays in memory, and the next flush writes it.
      const addsHeldOrLosingFiles =
        set !== null && set.why !== 'came home' && set.files.length > (before?.files.length ?? 0);
      if (addsHeldOrLosingFiles) this.#sets.set(id, before ?? null);
      throw error;
    }
    return id;
  }

  /**
   * Updates a set after `apply` or `undo`: `newRecords` replaces its records by path. New paths are
   * added.
   */
  updateFiles(id: string, { newRecords, markInDoubt = new Set() }: FileUpdates): void {
    const set = this.#sets.get(id);
    if (set === undefined || set.isGone === true) return;
    // The whole set is written, which takes long for thousands of files.
    const present = new Set(set.files);
    if (newRecords.every((file) => present.has(file)) && markInDoubt.size === 0) return;

    const newByPath = new Map(newRecords.map((file) => [file.path, file]));
    const updated = set.files.map((file): ShelfFile => {
      if (markInDoubt.has(file.path)) return { ...file, isInDoubt: true };
      return newByPath.get(file.path) ?? file;
    });
    const knownPaths = new Set(set.files.map(({ path }) => path));
    const added = newRecords.filter(({ path }) => !knownPaths.has(path));
    this.put({ ...set, files: [...updated, ...added], takenMs: Date.now() }, id);
  }

  /**
   * Joins this set with the one before, if the same jobs made both and nobody changed a file in
   * between.
   */
  joinWithEarlier(id: string): void {
    const later = this.#sets.get(id);
    const [earlierId, earlier] = this.all.findLast(([other]) => other !== id) ?? [];
    if (later === undefined || earlier === undefined || !mayJoin(earlier, later)) return;
    const files = joinedFiles(earlier, later);
    if (files === null) return;

    this.#sets.delete(id);
    const renames = [...(earlier.renames ?? []), ...(later.renames ?? [])];
    this.put({ ...earlier, atMs: later.atMs, files, renames }, earlierId);
  }

  /** Whether a set may have changed since the last call. */
  takeChanged(): boolean {
    const hasChanged = this.#hasChanged;
    this.#hasChanged = false;
    return hasChanged;
  }

  hashes(): Set<string> {
    return hashesOfAll([...this.#sets.all.values()]);
  }

  /**
   * Drops a set's changes. A marker stays so that `undo` and `apply` can say so, unless there are
   * too many markers.
   */
  evict(id: string): void {
    const set = this.#sets.get(id);
    if (set === undefined) return;
    const hasTooManyMarkers = this.#sets.all.size > 2 * SETS_MAX;
    this.put(hasTooManyMarkers ? null : markerOf(set), id);
  }

  /**
   * Drops the sets older than `momentMs` that have no only copy, and the markers of those twice as
   * old.
   * @returns all of these sets
   */
  evictBefore(momentMs: number, nowMs: number): ShelfSet[] {
    const twiceAsOldMs = 2 * momentMs - nowMs;
    const old = this.all.filter(([, set]) => changedMsOf(set) < momentMs && !hasOnlyCopy(set));
    for (const [id, set] of old) {
      if (changedMsOf(set) < twiceAsOldMs) this.put(null, id);
      else if (set.isGone !== true) this.put(markerOf(set), id);
    }
    return old.map(([, set]) => set);
  }
}

const changedMsOf = ({ takenMs, atMs }: ShelfSet): number => takenMs ?? atMs;

function mayJoin(earlier: ShelfSet, later: ShelfSet): boolean {
  if (earlier.why !== later.why || earlier.jobs.join() !== later.jobs.join()) return false;
  if (earlier.git.length > 0 || later.git.length > 0) return false;
  return earlier.files.length <= JOINED_FILES_MAX && earlier.isGone !== true;
}

/** @returns null if a file was undone or changed between the two sets */
function joinedFiles(earlier: ShelfSet, later: ShelfSet): ShelfFile[] | null {
  const files = new Map(earlier.files.map((file) => [file.path, file]));
  for (const file of later.files) {
    const first = files.get(file.path);
    const wasTouchedBetween =
      first !== undefined && (!first.isApplied || !hasSameContent(first.after, file.before));
    if (wasTouchedBetween) return null;
    files.set(file.path, first === undefined ? file : { ...file, before: first.before });
  }
  return [...files.values()];
}

export const hashesOfAll = (sets: readonly ShelfSet[]): Set<string> =>
  new Set(sets.flatMap((set) => [...hashesOf(set)]));

const markerOf = (set: ShelfSet): ShelfSet => ({ ...set, files: [], git: [], isGone: true });

/** Whether all of the set is applied here, so that only `undo` needs it. */
export const isUndoOnly = ({ files, git }: ShelfSet): boolean =>
  [...files, ...git].every(({ isApplied }) => isApplied);

/**
 * Whether a set waits for `apply`. Changes that came home and were undone don't: the user has
 * rejected them. Nor do those of a failed try.
 */
export const isWaiting = (set: ShelfSet): boolean =>
  set.why !== 'came home' && set.why !== 'failed try' && !isUndoOnly(set);

/** Whether a waiting set has work that is nowhere else, and that no check or build makes again. */
export function hasOnlyCopy(set: ShelfSet): boolean {
  // In one folder, too, the items of a batch overwrite each other's reports and caches.
  const hasLostInBatch = set.why === 'conflict' && set.batch !== undefined;
  const areProductsSpare = set.isOfChecksOrBuilds === true || hasLostInBatch;
  const isOnlyCopy = ({ isApplied, after }: ShelfFile): boolean => {
    const isSpare = areProductsSpare && after?.top !== undefined;
    return !isApplied && isFileOrLink(after) && !isSpare;
  };
  const hasGitChange = set.git.some(({ isApplied }) => !isApplied);
  return isWaiting(set) && (hasGitChange || set.files.some(isOnlyCopy));
}

/** The name of the build folder or database that a file belongs to, or else its own path. */
export const unitOrPath = ({ path, unit }: ShelfFile): string => unit?.name ?? path;

/** The topmost ignored path at or above a file when it was shelved. A source has none. */
export const shelvedIgnoredRoot = ({ before, after }: ShelfFile): string | undefined =>
  before?.top ?? after?.top;

export const versionInProject = (file: ShelfFile): MaybeEntry =>
  file.isApplied ? file.after : file.before;

export const versionOnShelf = (file: ShelfFile): MaybeEntry =>
  file.isApplied ? file.before : file.after;

/**
 * The contents that a set needs: each file's version that is not in the project, and for merges the
 * other if small.
 */
export function hashesOf({ files }: ShelfSet): Set<string> {
  const needed = files.flatMap((file) => {
    const inProject = versionInProject(file);
    return sizeOf(inProject) > TEXT_BYTES_MAX
      ? [versionOnShelf(file)]
      : [versionOnShelf(file), inProject];
  });
  return new Set(needed.flatMap((entry) => fileOf(entry)?.hash ?? []));
}
