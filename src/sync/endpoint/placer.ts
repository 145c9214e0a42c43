// Changes single paths from what a scan saw to what a round has planned. People and jobs may write
// at the same time, so new content is first put together in a staging folder and then swapped in,
// and the old file is kept until nobody has it open.
import {
  constants,
  fchownSync,
  lchownSync,
  linkSync,
  lstatSync,
  openSync,
  readlinkSync,
  renameSync,
  rmdirSync,
  rmSync,
  type Stats,
  statSync,
  symlinkSync,
  unlinkSync,
  utimesSync,
} from 'node:fs';
import { closing, readAt } from '../../platform/files/descriptors.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import {
  type Entry,
  type FileEntry,
  FOLDER_MODE_BITS,
  type FolderEntry,
  hashOfEntry,
  ignoredRootOfEntry,
  isProductEntry,
} from '../../protocol/sync/file-entry.ts';
import {
  type PlacingResult,
  type Placing,
  USED_BY_CONTAINER,
} from '../../protocol/sync/tree-calls.ts';
import { folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { KIB, systemCodeOf } from '../../util/index.ts';
import { bufferOf, isTemporary } from '../files/byte-files.ts';
import { hashSteps, isDiskFull, openRegular, withReadable } from '../files/file-content.ts';
import { freshStat } from '../files/fresh-stat.ts';
import { copyWithHoles, writeFileWithHoles, writeWithHoles } from '../files/sparse-files.ts';
import { runAtOnce } from '../files/time-slice.ts';
import { pathIn, type TreeFolders } from '../files/tree-folders.ts';
import { isNumberedVersion } from '../rules/round/early-arrivals.ts';
import { isText } from '../rules/round/merge-kinds.ts';
import { foldersAbove } from '../rules/round/path-states.ts';
import { hasDependencyName } from '../rules/sent-dependencies.ts';
import { timeUsOf } from '../scan/disk-facts.ts';
import type { HashedFile } from '../scan/file-entries.ts';
import type { Scanner } from '../scan/scanners.ts';
import { type AttributeOptions, FileAttributes, SET_GROUP_ID } from './file-attributes.ts';
import type { InPlaceWriter } from './in-place-writer.ts';
import type { Receipts } from './receipts.ts';
import { NO_LINKS, OTHER_DISK, type ReplacedFiles } from './replaced-files.ts';
import { TwinLinks } from './twin-links.ts';

const CREATE = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW;
/** Error codes that mean that somebody changed the path after the scan. */
const RACED: readonly string[] = ['EEXIST', 'ENOENT', 'ENOTDIR', 'EISDIR', 'ELOOP'];
/**
 * After these errors a file is replaced instead of rewritten: it is running, read-only, or too
 * large to back up.
 */
const NOT_IN_PLACE: readonly string[] = ['ETXTBSY', 'EACCES', 'EPERM', 'ENOSPC', 'EDQUOT'];
/**
 * A file is taken for a text if it has no NUL in this many first bytes. The headers of databases
 * have many.
 */
const TEXT_PROBE_BYTES = 8 * KIB;
/** The round has written the content itself, which proves its hash (`scan/hash-proofs.ts`). */
const OWN_CONTENT = { isOwnContent: true };

/** The values for a parameter `unlocksFolder`. */
const AS_IT_IS = false;
const UNLOCKED = true;

/** What the endpoint's scanner knows of its files, and learns from a round. */
export type ScanCache = Pick<
  Scanner<never, never>,
  | 'entryIfUnchanged'
  | 'otherNamesOf'
  | 'unlistedDependencies'
  | 'expectReads'
  | 'noteHash'
  | 'noteFolderMode'
  | 'forgetEarlyScan'
  | 'stopWatching'
>;

interface PlacerOptions extends AttributeOptions {
  readonly folders: TreeFolders;
  readonly scanCache: ScanCache;
  readonly replacedFiles: ReplacedFiles;
  readonly receipts: Receipts;
  readonly inPlaceWriter: InPlaceWriter;
  readonly stagedPath: (name?: string) => string;
  /** The inode numbers of files whose other names all lie in dependencies that no scan lists. */
  readonly linkedToInstalls: ReadonlySet<number>;
  /** No job runs in the tree, so nobody reads or writes what is placed. */
  readonly isQuiet: boolean;
  /** Whether a container that runs would lose its own file or folder by a change of the path. */
  readonly isInUse: (path: string) => boolean;
}

/**
 * A path that is about to change. `diskPath` reaches it through its open folder, and so follows no
 * symbolic link.
 */
interface Destination {
  readonly path: string;
  readonly diskPath: Buffer;
  /** What lies at the path now. */
  readonly stat: Stats | undefined;
  /** What the scan saw there. */
  readonly seen: Entry | undefined;
}

/**
 * Writes or deletes single paths of an endpoint, atomically, and only if the path is still as the
 * scan saw it.
 */
export class Placer {
  readonly #options: PlacerOptions;
  readonly #attributes: FileAttributes;
  readonly #twins: TwinLinks;
  /** The folders of a tree that can't go, since a path in them has failed with this code. */
  readonly #stuckFolders = new Map<string, string>();

  constructor(options: PlacerOptions) {
    this.#options = options;
    this.#attributes = new FileAttributes(options);
    this.#twins = new TwinLinks(options);
  }

  /** The latest time that a placed file has on the disk, of those that are worth waiting for. */
  get newestMs(): number {
    return this.#attributes.newestMs;
  }

  /**
   * @param bytes the content, if it is not staged
   * @returns false if the path is no longer as the scan saw it, and the system's error code if it
   *   can't be changed
   * @throws the system's error if the disk is full
   */
  place(placing: Placing, bytes: Uint8Array | null): PlacingResult {
    const { path, entry } = placing;
    const { side, isInUse } = this.#options;
    const whyStuck = entry?.kind === 'folder' ? undefined : this.#stuckFolders.get(path);
    const result =
      whyStuck ?? (isInUse(path) ? USED_BY_CONTAINER : this.#tryToPlace(placing, bytes));
    if (side === 'there' && typeof result === 'string')
      for (const folder of foldersAbove(path)) this.#stuckFolders.set(folder, result);
    return result;
  }

  #tryToPlace(placing: Placing, bytes: Uint8Array | null): PlacingResult {
    try {
      return this.#place(placing, bytes, AS_IT_IS);
    } catch (error) {
      const mayFolderBeReadOnly = systemCodeOf(error) === 'EACCES';
      if (!mayFolderBeReadOnly) return this.#resultOfFailure(error);
    }

    try {
      return this.#place(placing, bytes, UNLOCKED);
    } catch (error) {
      return this.#resultOfFailure(error);
    }
  }

  /** A bug and a full disk are thrown again. */
  #resultOfFailure(error: unknown): PlacingResult {
    const code = systemCodeOf(error);
    if (code === '' || isDiskFull(error)) throw error;
    if (code === 'ENOTEMPTY' && this.#options.side === 'there') return false;
    return RACED.includes(code) ? false : code;
  }

  #place(placing: Placing, bytes: Uint8Array | null, unlocksFolder: boolean): PlacingResult {
    const { folders, isQuiet } = this.#options;
    const { path, seen, entry } = placing;
    const isFileWithoutSentContent = entry?.kind === 'file' && placing.content === undefined;
    // This enters the folder of the file's other name, so it comes before the path's is entered.
    const stagedLink = isFileWithoutSentContent ? this.#twins.stage(path, entry) : null;

    const prefix = folders.enter(folderOf(path));
    const isDeletion = entry === undefined;
    // Without its folder the path is gone already, and nothing can be written at it.
    if (prefix === null) return isDeletion;
    if (unlocksFolder) folders.unlock();

    const diskPath = pathIn(prefix, nameOf(path));
    // A new file in an idle tree needs no `lstat`, since creating the file fails if one exists.
    const isSurelyNew = isQuiet && seen === undefined && bytes !== null;
    const dest = { path, diskPath, seen, stat: isSurelyNew ? undefined : freshStat(diskPath) };

    if (isDeletion) return this.#delete(dest);
    if (entry.kind === 'folder') return this.#placeFolder(dest, entry);
    if (!this.#isAsSeen(dest, entry)) return false;
    if (entry.kind === 'link') return this.#placeLink(dest, prefix, entry.target);
    return this.#placeFile(dest, entry, placing, bytes, stagedLink);
  }

  #delete(dest: Destination): PlacingResult {
    if (dest.stat === undefined) return true;
    if (!this.#isAsSeen(dest, undefined)) return false;

    if (dest.seen?.kind === 'folder') {
      // What is left in the folder is new or left out of scans. Either way the folder is no longer
      // agreed.
      ifThere(() => rmdirSync(dest.diskPath), ['ENOTEMPTY', 'EEXIST']);
      return true;
    }

    const noteDone = this.#removeOld(dest, 'deleted');
    noteDone();
    return true;
  }

  #placeFolder(dest: Destination, entry: FolderEntry): PlacingResult {
    if (dest.stat?.isDirectory() === true) {
      // If a run has taken it since the scan, the next scan must find it new on both sides.
      const isTaken = dest.seen === undefined && isNumberedVersion(dest.path);
      return !isTaken && this.#setFolderMode(dest, entry);
    }
    if (!this.#isAsSeen(dest, entry)) return false;

    const noteDone = this.#removeOld(dest, 'replaced');
    this.#options.folders.makeInside(nameOf(dest.path));
    noteDone();

    // Most new folders have their mode already, and asking is cheaper than opening each to set it.
    const hasMode = (): boolean =>
      (lstatSync(dest.diskPath).mode & FOLDER_MODE_BITS) === entry.mode;
    return (this.#options.side === 'there' && hasMode()) || this.#setFolderMode(dest, entry);
  }

  #setFolderMode({ path, stat, seen }: Destination, { mode }: FolderEntry): PlacingResult {
    const { folders, side, scanCache } = this.#options;
    if (mode === undefined) return true;

    const oldMode = stat?.isDirectory() === true ? stat.mode & FOLDER_MODE_BITS : null;
    if (oldMode === mode) return true;
    const hasChangedSinceScan =
      oldMode !== null && seen?.kind === 'folder' && oldMode !== seen.mode;
    if (hasChangedSinceScan) return false;
    if (side === 'there') return folders.setMode(path, mode);

    // A new folder here inherits setgid from its parent, as it would if a command had made it here.
    const inherited = oldMode === null ? (folders.lstat(path)?.mode ?? 0) & SET_GROUP_ID : 0;
    scanCache.noteFolderMode(path, mode);
    return folders.setMode(path, mode | inherited);
  }

  #isAsSeen({ path, diskPath, stat, seen }: Destination, wanted: Entry | undefined): boolean {
    if (stat === undefined || seen === undefined) return stat === seen;
    if (seen.kind === 'folder') return stat.isDirectory();
    if (seen.kind === 'link')
      return stat.isSymbolicLink() && readlinkSync(diskPath, 'latin1') === seen.target;
    if (!stat.isFile() || stat.size !== seen.size) return false;

    const cached = this.#options.scanCache.entryIfUnchanged(path, stat);
    if (cached?.kind === 'file' && cached.timeUs === seen.timeUs) return true;

    // Placing another name of a hard link has changed the ctime of this one, and maybe its time.
    const timeUs = timeUsOf(diskPath, stat);
    if (timeUs === seen.timeUs) return true;
    return stat.nlink > 1 && wanted?.kind === 'file' && timeUs === wanted.timeUs;
  }

  /**
   * Removes what lies at the path. A file that somebody may have open is only moved aside.
   * @returns a function to call once its replacement, if any, is in place
   */
  #removeOld(
    { path, diskPath, stat, seen }: Destination,
    fate: 'replaced' | 'deleted',
  ): () => void {
    const { replacedFiles, isQuiet } = this.#options;
    if (stat === undefined) return nothingToNote;

    if (stat.isDirectory()) rmdirSync(diskPath);
    else if (isQuiet) unlinkSync(diskPath);
    else return replacedFiles.move(path, diskPath, stat, hashOfEntry(seen), fate === 'replaced');
    return nothingToNote;
  }

  #placeLink(dest: Destination, prefix: string, target: string): true {
    const noteDone = this.#removeOld(dest, 'replaced');
    symlinkSync(bufferOf(target), dest.diskPath);
    const owner = this.#attributes.ownerIn(prefix);
    if (owner !== null) lchownSync(dest.diskPath, owner.uid, owner.gid);
    noteDone();
    return true;
  }

  /** @param stagedLink a staged hard link to a file that has the content already */
  #placeFile(
    dest: Destination,
    entry: FileEntry,
    placing: Placing,
    bytes: Uint8Array | null,
    stagedLink: string | null,
  ): PlacingResult {
    const { content } = placing;
    if (placing.appends === true) return this.#rewrite(dest, entry, placing, bytes);
    if (this.#mayRewrite(dest, entry, content, bytes))
      return this.#rewriteOrReplace(dest, entry, placing, bytes);
    if (bytes !== null && this.#options.isQuiet) return this.#writeDirectly(dest, entry, bytes);
    if (stagedLink !== null)
      return this.#replaceBy(stagedLink, dest, entry, bytes, { isOwnContent: false });

    const stagedFile = this.#stagedFileFor(content);
    if (content === undefined) return this.#keepContent(dest, entry, stagedFile);
    return this.#replaceBy(stagedFile, dest, entry, bytes, OWN_CONTENT);
  }

  #stagedFileFor(content: Placing['content']): string {
    return this.#options.stagedPath(typeof content === 'string' ? content : undefined);
  }

  /**
   * Gives a file that has its content already a new time and mode.
   * @param copy the staged path to use if the file must first become a copy
   */
  #keepContent(dest: Destination, entry: FileEntry, copy: string): PlacingResult {
    const { seen } = dest;
    if (seen?.kind !== 'file' || seen.hash !== entry.hash) return false;
    if (!this.#mustBreakHardLink(dest, seen, entry)) return this.#setAttributes(dest, entry);

    copyWithHoles(dest.diskPath, copy);
    return this.#replaceBy(copy, dest, entry, null, OWN_CONTENT);
  }

  #rewriteOrReplace(
    dest: Destination,
    entry: FileEntry,
    placing: Placing,
    bytes: Uint8Array | null,
  ): PlacingResult {
    const placed = ifThere(() => this.#rewrite(dest, entry, placing, bytes), NOT_IN_PLACE);
    if (placed === null)
      return this.place({ ...placing, entry: { ...entry, isRewritten: undefined } }, bytes);

    const isInIgnoredFolder = isProductEntry(entry) && ignoredRootOfEntry(entry) !== dest.path;
    if (placed === true && isInIgnoredFolder) touchFolderOf(dest.diskPath);
    return placed;
  }

  /** In an idle tree nobody can see a half-written file, so it needs no staging. */
  #writeDirectly(dest: Destination, entry: FileEntry, bytes: Uint8Array): PlacingResult {
    this.#options.receipts.mark('doubt');
    this.#removeOld(dest, 'replaced');

    const fd = openSync(dest.diskPath, CREATE, entry.mode);
    try {
      const stat = this.#completeAndClose(fd, dest, entry, bytes);
      this.#cacheHash(dest.path, entry, stat, OWN_CONTENT);
      return true;
    } catch (error) {
      // A half-written file would count as a job's change.
      unlinkSync(dest.diskPath);
      throw error;
    }
  }

  /** Whether a file that keeps its content must become a copy before it gets its time and mode. */
  #mustBreakHardLink(dest: Destination, seen: FileEntry, entry: FileEntry): boolean {
    const hasOtherNames = (dest.stat?.nlink ?? 1) > 1;
    // A new mode would also apply to the file's other hard links, one of which may be held back.
    const wouldShareMode =
      this.#options.side === 'here' && hasOtherNames && seen.mode !== entry.mode;
    const leavesOtherNames = wouldShareMode
      ? ((dest.stat?.mode ?? 0) & 0o777) !== entry.mode
      : entry.twin === undefined && this.#twins.isLinkedTo(dest.stat, seen.twin);
    return leavesOtherNames || this.#mayBeInStore(dest, seen);
  }

  /** The store of pnpm or uv shares its files with other projects, and must not change. */
  #mayBeInStore({ path, stat }: Destination, seen: FileEntry): boolean {
    if (stat === undefined || stat.nlink === 1) return false;
    const otherNames = this.#options.scanCache.otherNamesOf(path, stat);
    if (otherNames === 'unknown') return hasDependencyName(ignoredRootOfEntry(seen) ?? '');
    return otherNames === 'store';
  }

  #replaceBy(
    stagedFile: string,
    dest: Destination,
    entry: FileEntry,
    bytes: Uint8Array | null,
    proof: Pick<HashedFile, 'isOwnContent'>,
  ): PlacingResult {
    const fd =
      bytes === null
        ? openSync(stagedFile, constants.O_RDONLY)
        : openSync(stagedFile, CREATE, 0o600);
    const stagedStat = this.#completeAndClose(fd, dest, entry, bytes);
    if (stagedStat.size !== entry.size) return false;

    const writtenStat = this.#moveIn(stagedFile, dest, entry, stagedStat);
    if (writtenStat === null) return false;

    const stat = lstatSync(dest.diskPath);
    const isUntouched = stat.size === writtenStat.size && stat.mtimeMs === writtenStat.mtimeMs;
    if (isUntouched) this.#cacheHash(dest.path, entry, stat, proof);
    return true;
  }

  /**
   * A text that was changed in place at the other endpoint (`isRewritten`) is written in place. Any
   * other content may be a database, whose readers rely on locks that a round does not take, so it
   * is replaced whole. So is a file with another name, which may lie outside of the project or be
   * one that must not change, unless that name is the file as an installed package has it.
   */
  #mayRewrite(
    dest: Destination,
    entry: FileEntry,
    content: Placing['content'],
    bytes: Uint8Array | null,
  ): boolean {
    const { stat, diskPath } = dest;
    if (entry.isRewritten !== true || content === undefined || stat?.isFile() !== true)
      return false;

    const mayChangeOthers = stat.nlink > 1 && !this.#options.linkedToInstalls.has(stat.ino);
    if (mayChangeOthers || entry.twin !== undefined || !this.#attributes.canSetTime(stat))
      return false;

    const isNewText =
      bytes === null
        ? beginsAsText(Buffer.from(this.#options.stagedPath(String(content))))
        : isText(bytes.subarray(0, TEXT_PROBE_BYTES));
    return isNewText && beginsAsText(diskPath);
  }

  /**
   * Moves a completed file into place.
   * @returns its `stat` from before anybody could write to it; null after a race
   */
  #moveIn(
    stagedFile: string,
    dest: Destination,
    entry: FileEntry,
    stagedStat: Stats,
  ): Stats | null {
    // Check for another disk first, so that the path is not left empty while the new file is
    // copied.
    const mayBeSameDisk = dest.stat === undefined || dest.stat.dev === stagedStat.dev;
    const swapIn = (): void => this.#swapInWitnessed(stagedFile, dest, entry);
    const isMoved = mayBeSameDisk && ifThere(swapIn, [OTHER_DISK]) !== null;
    return isMoved ? stagedStat : this.#moveInFromOtherDisk(stagedFile, dest, entry);
  }

  /** A rename can't cross disks, so the file is first copied into its destination's folder. */
  #moveInFromOtherDisk(stagedFile: string, dest: Destination, entry: FileEntry): Stats | null {
    const copy = this.#options.replacedFiles.temporaryBeside(dest.path, dest.diskPath);
    copyWithHoles(stagedFile, copy, constants.COPYFILE_EXCL);
    rmSync(stagedFile);
    const fd = openSync(copy, constants.O_RDONLY | constants.O_NOFOLLOW);
    const copyStat = this.#completeAndClose(fd, dest, entry, null);

    // Somebody may have saved the file while the copy was made.
    const destNow = { ...dest, stat: freshStat(dest.diskPath) };
    if (destNow.stat !== undefined && !this.#isAsSeen(destNow, entry)) return null;
    this.#swapInWitnessed(copy, destNow, entry);
    return copyStat;
  }

  /**
   * Swaps the file in so that, after a crash, the staged file shows whether that happened
   * (`receipts.ts`). A temporary file in the project can't show that, since people may move it.
   */
  #swapInWitnessed(newFile: string | Buffer, dest: Destination, entry: FileEntry): void {
    const { receipts } = this.#options;
    if (!isTemporary(String(newFile)))
      return receipts.witnessed(String(newFile), () => this.#swapIn(newFile, dest, entry));
    receipts.mark('doubt');
    this.#swapIn(newFile, dest, entry);
  }

  /**
   * Replaces the file. Where people edit, the old file is moved away and the new one linked in: a
   * reader may briefly find no file, but an editor's save by rename is never lost. Elsewhere the
   * new file is renamed over the old one, so that a running build always finds a file. So it is
   * with what may be a database (`#mayRewrite`): a reader that found none would make an empty one.
   */
  #swapIn(newFile: string | Buffer, dest: Destination, entry: FileEntry): void {
    const { side, replacedFiles, isQuiet } = this.#options;
    const { path, diskPath, stat, seen } = dest;
    const mayBeDatabase = (): boolean => entry.isRewritten === true && !beginsAsText(diskPath);
    const mustNeverBeMissing =
      stat?.isFile() === true && (side === 'there' || isProductEntry(entry) || mayBeDatabase());
    if (mustNeverBeMissing) {
      if (!isQuiet) replacedFiles.link(path, diskPath, stat, hashOfEntry(seen));
      renameSync(newFile, diskPath);
      return;
    }

    const noteDone = this.#removeOld(dest, 'replaced');
    // Unlike a rename, a link fails if somebody has saved a file at the path meanwhile.
    const isLinked = ifThere(() => linkSync(newFile, diskPath), NO_LINKS) !== null;
    if (isLinked) unlinkSync(newFile);
    else renameSync(newFile, diskPath);
    noteDone();
  }

  /** Writes into the file that is there: its whole content, or what it has gained at its end. */
  #rewrite(
    dest: Destination,
    entry: FileEntry,
    { content, appends }: Placing,
    bytes: Uint8Array | null,
  ): PlacingResult {
    const { inPlaceWriter, stagedPath, receipts } = this.#options;
    const fresh = this.#stagedFileFor(content);
    if (bytes !== null) writeFileWithHoles(fresh, bytes);
    const offset = appends === true ? (dest.stat?.size ?? 0) : 0;
    if (offset + statSync(fresh).size !== entry.size) return false;

    const staged = { fresh, offset, kept: stagedPath() };
    return inPlaceWriter.write(dest, staged, {
      isAsSeen: (now) => this.#isExpected(now, dest),
      beforeChange: () => receipts.mark('doubt'),
      afterWrite: (fd) => {
        receipts.mark('placed');
        const stat = this.#attributes.setTimeAndMode(fd, entry);
        // Only a verified hash is cached, so that a concurrent write shows as an edit. Appends are
        // not verified.
        const isVerified = appends !== true && runAtOnce(hashSteps(fd)).hash === entry.hash;
        if (isVerified) this.#cacheHash(dest.path, entry, stat, OWN_CONTENT);
      },
    });
  }

  #setAttributes(dest: Destination, entry: FileEntry): PlacingResult {
    const { path, diskPath, stat } = dest;
    const file = withReadable(diskPath, stat?.mode ?? 0, () => openRegular(diskPath));
    if (file === null) return false;

    return closing(file, () => {
      if (!this.#isExpected(file.stat, dest)) return false;
      const newStat = this.#attributes.setTimeAndMode(file.fd, entry);
      this.#cacheHash(path, entry, newStat, { before: file.stat });
      return true;
    });
  }

  /**
   * Whether the open file is the expected one. Another account's job could hard-link a file it may
   * not change.
   */
  #isExpected(now: Stats, { stat }: Destination): boolean {
    const { owner } = this.#options;
    const isUnchanged =
      now.ino === stat?.ino && now.size === stat.size && now.mtimeMs === stat.mtimeMs;
    return isUnchanged && (owner === null || now.uid === owner.uid);
  }

  #completeAndClose(
    fd: number,
    dest: Destination,
    entry: FileEntry,
    bytes: Uint8Array | null,
  ): Stats {
    return closing(fd, () => {
      if (bytes !== null) writeWithHoles(fd, bytes);
      const owner = this.#attributes.ownerOfFile(dest.diskPath, dest.stat);
      if (owner !== null) ifThere(() => fchownSync(fd, owner.uid, owner.gid), ['EPERM']);
      return this.#attributes.setTimeAndMode(fd, entry);
    });
  }

  #cacheHash(
    path: string,
    { hash, timeUs }: FileEntry,
    stat: Stats,
    proof: Pick<HashedFile, 'isOwnContent' | 'before'>,
  ): void {
    if (hash !== null) this.#options.scanCache.noteHash(path, { hash, timeUs, ...proof }, stat);
  }
}

const nothingToNote = (): void => undefined;

/** False also for a file that can't be read. */
function beginsAsText(diskPath: Buffer): boolean {
  const file = ifThere(() => openRegular(diskPath), NO_ACCESS);
  return file !== null && closing(file, () => isText(readAt(file.fd, 0, TEXT_PROBE_BYTES)));
}

/**
 * Folder times are not synced, but `make` may have an ignored folder as a target, so a write
 * updates its time.
 */
function touchFolderOf(diskPath: Buffer): void {
  const folder = diskPath.subarray(0, diskPath.lastIndexOf('/') + 1);
  const now = new Date();
  ifThere(() => utimesSync(folder, now, now), NO_ACCESS);
}
