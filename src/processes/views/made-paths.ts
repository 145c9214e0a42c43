import { appendFileSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { holdsPath, KeyedQueue, systemCodeOf } from '../../util/index.ts';
import {
  ifThere,
  NO_ACCESS,
  textIn,
  UNREADABLE,
  whenThere,
} from '../../platform/files/if-there.ts';
import { replaceFile } from '../../platform/files/replace-file.ts';
import { userFiles } from '../../platform/files/user-files.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { waitUpTo } from '../../platform/pause.ts';
import { system } from '../../platform/system/this-system.ts';
import { fieldOf, type MadePath, parseLine } from '../rules/made-path.ts';

/** With these errors, no link can be made at a path. */
const NOT_LINKABLE = [...NO_ACCESS, 'EEXIST', 'EROFS', 'EOPNOTSUPP'];
/** In folders such as ~/Documents, macOS blocks a write until somebody answers its dialog. */
const WRITE_MS_MAX = 2000;

/** A `pending` link was not made in time, and may still appear. */
export type LinkOutcome = 'linked' | 'impossible' | 'pending';

/**
 * Tracks and removes the folders and symlinks made outside MESHWORK_HOME to show trees at their
 * projects' paths.
 */
export class MadePaths {
  readonly #listFile: string;
  readonly #asksInDialogs: boolean;
  /** Serializes the work on each path, since two commands may ask for the same symlink at once. */
  readonly #queue = new KeyedQueue();
  /** The paths at which a write may be waiting for a dialog. */
  readonly #pending = new Set<string>();
  /** Set if a command has asked for a path since `tidy` began. */
  #isTidyingStopped = false;

  /**
   * @param list a file beside the folder of the trees, with a line for each `MadePath` and tabs
   *   between its fields
   */
  constructor(list: string, asksInDialogs = system.asksInDialogs) {
    this.#listFile = list;
    this.#asksInDialogs = asksInDialogs;
  }

  record({ topmostMade, path, target }: MadePath & { readonly target: string }): void {
    const line = [topmostMade, path, target].map(fieldOf).join('\t');
    this.#isTidyingStopped = true;
    if (!this.#readLines().includes(line)) appendFileSync(this.#listFile, `${line}\n`);
  }

  /** Makes a link from `path` to a tree if nothing is there. Nobody waits twice for a pending one. */
  link(tree: string, path: string): Promise<LinkOutcome> {
    this.#isTidyingStopped = true;
    return this.#queue.run(path, () => this.#link(tree, path));
  }

  async #link(tree: string, path: string): Promise<LinkOutcome> {
    if (this.#pending.has(path)) return 'pending';
    try {
      // A dangling symlink that this class made, to a tree that was removed since, is replaced.
      const isOwn = await this.#isOwnLink(path);
      const isDangling = isOwn && (await whenThere(userFiles.realpath(path))) === null;
      if (isDangling || (await whenThere(userFiles.lstat(path))) === null) {
        const written = await this.#write(path, async () => {
          if (isDangling) await userFiles.unlink(path);
          const topmostMade = await userFiles.mkdir(dirname(path), { recursive: true });
          // The record comes first, since the link may appear long after it was asked for.
          this.record({ topmostMade: topmostMade ?? path, path, target: tree });
          await userFiles.symlink(tree, path);
        });
        if (written === 'pending') return 'pending';
      }
      const leadsToTree = (await userFiles.realpath(path)) === (await userFiles.realpath(tree));
      return leadsToTree ? 'linked' : 'impossible';
    } catch (error) {
      if (NOT_LINKABLE.includes(systemCodeOf(error))) return 'impossible';
      throw error;
    }
  }

  /** Waits for a write at a path, unless that seems to wait for a dialog. Reads never do. */
  async #write<T>(path: string, write: () => Promise<T>): Promise<T | 'pending'> {
    if (!this.#asksInDialogs) return write();

    this.#pending.add(path);
    const writing = write().finally(() => this.#pending.delete(path));
    // If it fails after this wait, the next command tries again and gets the error.
    await waitUpTo(writing, WRITE_MS_MAX);
    return this.#pending.has(path) ? 'pending' : writing;
  }

  /**
   * Whether a link lies at the path and leads where a recorded one did. The user may have put their
   * own in its place.
   */
  async #isOwnLink(path: string): Promise<boolean> {
    const target = await whenThere(userFiles.readlink(path), UNREADABLE);
    if (target === null) return false;

    const all = this.#readLines().map(parseLine);
    const recordedTargets = all.filter((made) => made.path === path).map((made) => made.target);
    if (recordedTargets.includes(target)) return true;
    const isRecordedWithoutTarget = recordedTargets.includes(undefined);
    return isRecordedWithoutTarget && this.#isOwnPlace(target, all);
  }

  /** Own links lead to a tree, or to another path of the list. */
  #isOwnPlace(target: string, all: readonly MadePath[]): boolean {
    const trees = join(dirname(this.#listFile), 'for');
    const realTrees = ifThere(() => realpathSync(trees)) ?? trees;
    const places = [trees, realTrees, ...all.map((made) => made.path)];
    return places.some((place) => holdsPath(place, target));
  }

  /** The topmost recorded folder that is this one or lies above it. */
  topmostAround(folder: string): string | undefined {
    const made = new Set(this.#readLines().map((line) => parseLine(line).topmostMade));
    return [...made].filter((one) => holdsPath(one, folder)).toSorted()[0];
  }

  get isEmpty(): boolean {
    return this.#readLines().length === 0;
  }

  /**
   * Removes the symlinks and empty folders. Call it only while no command runs. It stops early if a
   * new command asks for a path.
   */
  async tidy(): Promise<void> {
    this.#isTidyingStopped = false;
    const lines = this.#readLines();
    const paths = new Set(lines.map(parseLine).flatMap(pathsOf));
    // Projects share folders such as ~/src, which only the first of them has made, so the deepest
    // path goes first.
    const deepestFirst = [...paths].toSorted((a, b) => b.length - a.length);

    const busy: string[] = [];
    for (const path of deepestFirst) {
      if (this.#isTidyingStopped) return;
      // A pending link keeps its folders and its record, by which a later call removes them.
      if ([...this.#pending].some((pending) => holdsPath(path, pending))) {
        busy.push(path);
        continue;
      }
      await this.#queue.run(path, async () => {
        const isOwnLink = await this.#isOwnLink(path);
        const isRemoved = await this.#write(path, () => tryRemove(path, isOwnLink));
        if (isRemoved !== true) busy.push(path);
      });
    }
    if (this.#isTidyingStopped) return;

    const hasBusyPath = (line: string): boolean =>
      busy.some((path) => holdsPath(parseLine(line).topmostMade, path));
    this.#removeLines(new Set(lines.filter((line) => !hasBusyPath(line))));
  }

  #removeLines(removed: ReadonlySet<string>): void {
    const kept = this.#readLines().filter((line) => !removed.has(line));
    replaceFile(this.#listFile, kept.map((line) => `${line}\n`).join(''));
  }

  #readLines(): string[] {
    const text = textIn(this.#listFile) ?? '';
    return text.split('\n').filter((line) => line !== '');
  }
}

/** The topmost folder that has to be made for `path`; null if something is there already. */
export async function topmostMissing(path: string): Promise<string | null> {
  if ((await whenThere(userFiles.lstat(path), NO_ACCESS)) !== null) return null;
  return (await topmostMissing(dirname(path))) ?? path;
}

/** The path itself, and the folders above it that were made for it. */
const pathsOf = ({ topmostMade, path }: MadePath): string[] =>
  withParents(path).filter((one) => holdsPath(topmostMade, one));

/**
 * Removes a link or an empty folder.
 * @returns false if it is busy: it has to be tried again
 */
async function tryRemove(path: string, isOwnLink: boolean): Promise<boolean> {
  try {
    await (isOwnLink ? userFiles.unlink(path) : userFiles.rmdir(path));
    return true;
  } catch (error) {
    // It is gone, or somebody else uses the folder now, so that it stays.
    return systemCodeOf(error) !== 'EBUSY';
  }
}
