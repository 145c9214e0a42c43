// Changes single paths from what a scan saw to what a round has planned. People and jobs may write
// at the same time, so new content is first put together in a staging folder and then swapped in,
// and the old file is kept until nobody has it open.
import {
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  futimesSync,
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
  ignoredRootOfEntry,
  isProductEntry,
} from '../../protocol/sync/file-entry.ts';
import type { PlacingResult, Placing } from '../../protocol/sync/tree-calls.ts';
import { folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { KIB, systemCodeOf } from '../../util/index.ts';
import { bufferOf, isTemporary } from '../files/byte-files.ts';
import { hashSteps, isDiskFull, openRegular, withReadable } from '../files/file-content.ts';
import { AHEAD_WAIT_MS_MAX } from '../../platform/files/disk-clock.ts';
import { secondsToSet } from '../files/file-time.ts';
import { freshStat } from '../files/fresh-stat.ts';
import { copyWithHoles, writeFileWithHoles, writeWithHoles } from '../files/sparse-files.ts';
import { runAtOnce } from '../files/time-slice.ts';
import { ownerFor, pathIn, type TreeFolders, type TreeOwner } from '../files/tree-folders.ts';
import { isText } from '../rules/round/merge-kinds.ts';
import { hasDependencyName } from '../rules/sent-dependencies.ts';
import { timeUsOf } from '../scan/disk-facts.ts';
import type { HashedFile } from '../scan/file-entries.ts';
import type { Scanner } from '../scan/scanners.ts';
import type { InPlaceWriter } from './in-place-writer.ts';
import type { Receipts } from './receipts.ts';
import { NO_LINKS, OTHER_DISK, type ReplacedFiles } from './replaced-files.ts';

const CREATE = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW;
const SET_GROUP_ID = 0o2000;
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
const OWN_CONTENT = { isOwnContent: true };

export type ScanCache = Pick<
  Scanner<never, never>,
  | 'entryIfUnchanged'
  | 'otherNamesOf'
  | 'unlistedDependencies'
  | 'expectReads'
  | 'noteHash'
  | 'noteFolderMode'
>;

export interface PlacerOptions {
  readonly side: 'here' | 'there';
  readonly folders: TreeFolders;
  readonly scanCache: ScanCache;
  readonly replacedFiles: ReplacedFiles;
  readonly receipts: Receipts;
  readonly inPlaceWriter: InPlaceWriter;
  readonly owner: TreeOwner;
  /** The path of a staged file of that name, or of a new one. */
  readonly staged: (name?: string) => string;
  /** The inode numbers of files whose other names all lie in dependencies that no scan lists. */
  readonly linkedToInstalls: ReadonlySet<number>;
  /** No job runs in the tree, so nobody reads or writes what is placed. */
  readonly isQuiet: boolean;
  /**
   * Gives the latest time that a file may get, since a later one comes from a clock that is far
   * ahead. Null if the clocks agree.
   */
  readonly latestUsOf: ((entry: FileEntry) => number) | null;
}

/**
 * A path that is about to change. `diskPath` reaches it through its open folder, and so follows no
 * symbolic link.
 */
interface TargetPath {
  readonly path: string;
  readonly diskPath: Buffer;
  readonly stat: Stats | undefined;
  readonly seen: Entry | undefined;
}

/**
 * Writes or deletes single paths of an endpoint, atomically, and only if the path is still as the
 * scan saw it.
 */
export class Placer {
  /** The latest time that a placed file has on the disk, of those that are worth waiting for. */
  newestMs = 0;
  readonly #options: PlacerOptions;

  constructor(options: PlacerOptions) {
    this.#options = options;
  }

  /**
   * @param bytes the content, if it is not staged
   * @throws the system's error if the disk is full
   */
  place(placing: Placing, bytes: Uint8Array | null): PlacingResult {
    for (let unlocks = false; ; unlocks = true) {
      try {
        return this.#place(placing, bytes, unlocks);
      } catch (error) {
        const code = systemCodeOf(error);
        if (code === '' || isDiskFull(error)) throw error;
        if (code === 'ENOTEMPTY' && this.#options.side === 'there') return false;
        if (code !== 'EACCES' || unlocks) return RACED.includes(code) ? false : code;
      }
    }
  }

  /** @param unlocks an earlier try has shown that the folder may be read-only */
  #place(placing: Placing, bytes: Uint8Array | null, unlocks: boolean): PlacingResult {
    const { folders, isQuiet } = this.#options;
    const { path, seen, entry } = placing;
    const stagedLink =
      entry?.kind === 'file' && placing.content === undefined
        ? this.#stageHardLink(path, entry)
        : null;
    const prefix = folders.enter(folderOf(path));
    if (prefix === null) return entry === undefined;
    if (unlocks) folders.unlock();

    const diskPath = pathIn(prefix, nameOf(path));
    // A new file in an idle tree needs no `lstat`, since creating the file fails if one exists.
    const isSurelyNew = isQuiet && seen === undefined && bytes !== null;
    const dest = { path, diskPath, seen, stat: isSurelyNew ? undefined : freshStat(diskPath) };
    if (entry === undefined && dest.stat === undefined) return true;
    if (entry?.kind === 'folder' && dest.stat?.isDirectory() === true)
      return this.#setMode(dest, entry);
    if (!this.#isAsSeen(dest, entry)) return false;

    if (entry?.kind === 'file') return this.#placeFile(dest, entry, placing, bytes, stagedLink);
    if (seen?.kind === 'folder' && entry === undefined) {
      // What is left in the folder is new or left out of scans. Either way the folder is no longer
      // agreed.
      ifThere(() => rmdirSync(diskPath), ['ENOTEMPTY', 'EEXIST']);
      return true;
    }
    const replaced = this.#removeOld(dest, entry !== undefined);
    if (entry?.kind === 'folder') folders.make(path, () => undefined);
    else if (entry !== undefined) this.#makeLink(diskPath, prefix, entry.target);
    replaced();
    return entry?.kind !== 'folder' || this.#setMode(dest, entry);
  }

  #setMode({ path, stat, seen }: TargetPath, { mode }: FolderEntry): PlacingResult {
    const { folders, side, scanCache } = this.#options;
    if (mode === undefined) return true;
    const now = stat?.isDirectory() === true ? stat.mode & FOLDER_MODE_BITS : null;
    if (now === mode) return true;
    if (now !== null && seen?.kind === 'folder' && now !== seen.mode) return false;
    // A new folder here inherits setgid from its parent, as it would if a command had made it here.
    const inherited =
      side === 'here' && now === null ? (folders.lstat(path)?.mode ?? 0) & SET_GROUP_ID : 0;
    if (side === 'here') scanCache.noteFolderMode(path, mode);
    return folders.setMode(path, mode | inherited);
  }

  #isAsSeen({ path, diskPath, stat, seen }: TargetPath, wanted: Entry | undefined): boolean {
    if (stat === undefined || seen === undefined) return stat === seen;
    if (seen.kind === 'folder') return stat.isDirectory();
    if (seen.kind === 'link')
      return stat.isSymbolicLink() && readlinkSync(diskPath, 'latin1') === seen.target;
    if (!stat.isFile() || stat.size !== seen.size) return false;
    const known = this.#options.scanCache.entryIfUnchanged(path, stat);
    if (known?.kind === 'file' && known.timeUs === seen.timeUs) return true;
    // Placing another name of a hard link has changed the ctime of this one, and maybe its time.
    const timeUs = timeUsOf(diskPath, stat);
    return (
      timeUs === seen.timeUs ||
      (stat.nlink > 1 && wanted?.kind === 'file' && timeUs === wanted.timeUs)
    );
  }

  /**
   * Removes what lies at the path.
   * @returns a function to call once its replacement is in place
   */
  #removeOld({ path, diskPath, stat, seen }: TargetPath, isReplaced: boolean): () => void {
    const { replacedFiles, isQuiet } = this.#options;
    if (stat?.isDirectory() === true) rmdirSync(diskPath);
    else if (stat !== undefined && isQuiet) unlinkSync(diskPath);
    else if (stat !== undefined)
      return replacedFiles.move(path, diskPath, stat, hashOfEntry(seen), isReplaced);
    return () => undefined;
  }

  #makeLink(diskPath: Buffer, prefix: string, target: string): void {
    symlinkSync(bufferOf(target), diskPath);
    const owner = this.#ownerIn(prefix);
    if (owner !== null) lchownSync(diskPath, owner.uid, owner.gid);
  }

  /** @param stagedLink a staged hard link to a file that has the content already */
  #placeFile(
    dest: TargetPath,
    entry: FileEntry,
    placing: Placing,
    bytes: Uint8Array | null,
    stagedLink: string | null,
  ): PlacingResult {
    const { staged, isQuiet } = this.#options;
    const { content } = placing;
    if (placing.appends === true) return this.#rewrite(dest, entry, placing, bytes);
    if (this.#mayRewrite(dest, entry, content, bytes))
      return this.#rewriteOrReplace(dest, entry, placing, bytes);
    if (bytes !== null && isQuiet) return this.#writeDirectly(dest, entry, bytes);
    if (stagedLink !== null)
      return this.#replaceBy(stagedLink, dest, entry, bytes, { isOwnContent: false });

    const ready = staged(typeof content === 'string' ? content : undefined);
    if (content === undefined) {
      if (dest.seen?.kind !== 'file' || dest.seen.hash !== entry.hash) return false;
      if (!this.#mustBreakHardLink(dest, dest.seen, entry)) return this.#setAttributes(dest, entry);
      copyWithHoles(dest.diskPath, ready);
    }
    return this.#replaceBy(ready, dest, entry, bytes, OWN_CONTENT);
  }

  #rewriteOrReplace(
    dest: TargetPath,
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
  #writeDirectly(dest: TargetPath, entry: FileEntry, bytes: Uint8Array): PlacingResult {
    this.#options.receipts.mark('doubt');
    this.#removeOld(dest, true);
    const fd = openSync(dest.diskPath, CREATE, entry.mode);
    try {
      return this.#cacheHash(dest.path, entry, this.#finish(fd, dest, entry, bytes), OWN_CONTENT);
    } catch (error) {
      // A half-written file would count as a job's change.
      unlinkSync(dest.diskPath);
      throw error;
    }
  }

  /** Whether a file that keeps its content must become a copy before it gets its time and mode. */
  #mustBreakHardLink(dest: TargetPath, seen: FileEntry, entry: FileEntry): boolean {
    const hasOtherNames = (dest.stat?.nlink ?? 1) > 1;
    // A new mode would also apply to the file's other hard links, one of which may be held back.
    const wouldShareMode =
      this.#options.side === 'here' && hasOtherNames && seen.mode !== entry.mode;
    const partsFromOthers = wouldShareMode
      ? ((dest.stat?.mode ?? 0) & 0o777) !== entry.mode
      : entry.twin === undefined && this.#isLinkedTo(dest, seen.twin);
    return partsFromOthers || this.#mayBeInStore(dest, seen);
  }

  /** The store of pnpm or uv shares its files with other projects, and must not change. */
  #mayBeInStore({ path, stat }: TargetPath, seen: FileEntry): boolean {
    if (stat === undefined || stat.nlink === 1) return false;
    const otherNames = this.#options.scanCache.otherNamesOf(path, stat);
    if (otherNames === 'unknown') return hasDependencyName(ignoredRootOfEntry(seen) ?? '');
    return otherNames === 'store';
  }

  /**
   * Finishes the staged file `ready`, which is made from `bytes` if there are any, and moves it in.
   */
  #replaceBy(
    ready: string,
    dest: TargetPath,
    entry: FileEntry,
    bytes: Uint8Array | null,
    proof: Pick<HashedFile, 'isOwnContent'>,
  ): PlacingResult {
    const fd =
      bytes === null ? openSync(ready, constants.O_RDONLY) : openSync(ready, CREATE, 0o600);
    const made = this.#finish(fd, dest, entry, bytes);
    if (made.size !== entry.size) return false;
    const written = this.#moveIn(ready, dest, entry, made);
    if (written === null) return false;

    const stat = lstatSync(dest.diskPath);
    const isUntouched = stat.size === written.size && stat.mtimeMs === written.mtimeMs;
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
    dest: TargetPath,
    entry: FileEntry,
    content: Placing['content'],
    bytes: Uint8Array | null,
  ): boolean {
    const { stat, diskPath } = dest;
    if (entry.isRewritten !== true || content === undefined || stat?.isFile() !== true)
      return false;
    const mayChangeOthers = stat.nlink > 1 && !this.#options.linkedToInstalls.has(stat.ino);
    if (mayChangeOthers || entry.twin !== undefined || !this.#canSetTime(stat)) return false;
    const isNewText =
      bytes === null
        ? beginsAsText(Buffer.from(this.#options.staged(String(content))))
        : isText(bytes.subarray(0, TEXT_PROBE_BYTES));
    return isNewText && beginsAsText(diskPath);
  }

  /**
   * Moves a finished file into place.
   * @returns its `stat` from before anybody could write to it; null after a race
   */
  #moveIn(ready: string, dest: TargetPath, entry: FileEntry, made: Stats): Stats | null {
    const swapIn = (): void => this.#swapInWitnessed(ready, dest, entry);
    // Check for another disk first, so that the path is not left empty while the new file is
    // copied.
    const isSameDisk = dest.stat === undefined || dest.stat.dev === made.dev;
    if (isSameDisk && ifThere(swapIn, [OTHER_DISK]) !== null) return made;
    const near = this.#options.replacedFiles.temporaryBeside(dest.path, dest.diskPath);
    copyWithHoles(ready, near, constants.COPYFILE_EXCL);
    rmSync(ready);
    const copied = this.#finish(
      openSync(near, constants.O_RDONLY | constants.O_NOFOLLOW),
      dest,
      entry,
      null,
    );
    // Somebody may have saved the file while the copy was made.
    const now = { ...dest, stat: freshStat(dest.diskPath) };
    if (now.stat !== undefined && !this.#isAsSeen(now, entry)) return null;
    this.#swapInWitnessed(near, now, entry);
    return copied;
  }

  /**
   * Swaps the file in so that, after a crash, the staged file shows whether that happened
   * (`receipts.ts`). A temporary file in the project can't show that, since people may move it.
   */
  #swapInWitnessed(ready: string | Buffer, dest: TargetPath, entry: FileEntry): void {
    const { receipts } = this.#options;
    if (!isTemporary(String(ready)))
      return receipts.witnessed(String(ready), () => this.#swapIn(ready, dest, entry));
    receipts.mark('doubt');
    this.#swapIn(ready, dest, entry);
  }

  /**
   * Replaces the file. Where people edit, the old file is moved away and the new one linked in: a
   * reader may briefly find no file, but an editor's save by rename is never lost. Elsewhere the
   * new file is renamed over the old one, so that a running build always finds a file. So it is
   * with what may be a database (`#mayRewrite`): a reader that found none would make an empty one.
   */
  #swapIn(ready: string | Buffer, dest: TargetPath, entry: FileEntry): void {
    const { side, replacedFiles, isQuiet } = this.#options;
    const { path, diskPath, stat, seen } = dest;
    const mayBeDatabase = (): boolean => entry.isRewritten === true && !beginsAsText(diskPath);
    if (stat?.isFile() === true && (side === 'there' || isProductEntry(entry) || mayBeDatabase())) {
      if (!isQuiet) replacedFiles.link(path, diskPath, stat, hashOfEntry(seen));
      return renameSync(ready, diskPath);
    }
    const replaced = this.#removeOld(dest, true);
    if (ifThere(() => linkSync(ready, diskPath), NO_LINKS) === null) renameSync(ready, diskPath);
    else unlinkSync(ready);
    replaced();
  }

  /** Writes into the file that is there: its whole content, or what it has gained at its end. */
  #rewrite(
    dest: TargetPath,
    entry: FileEntry,
    { content, appends }: Placing,
    bytes: Uint8Array | null,
  ): PlacingResult {
    const { inPlaceWriter, staged, receipts } = this.#options;
    const fresh = staged(typeof content === 'string' ? content : undefined);
    if (bytes !== null) writeFileWithHoles(fresh, bytes);
    const offset = appends === true ? (dest.stat?.size ?? 0) : 0;
    if (offset + statSync(fresh).size !== entry.size) return false;
    const finish = (fd: number): void => {
      receipts.mark('placed');
      const stat = this.#setTimeAndMode(fd, entry);
      // Only a verified hash is cached, so that a concurrent write shows as an edit. Appends are
      // not verified.
      if (appends !== true && runAtOnce(hashSteps(fd)).hash === entry.hash)
        this.#cacheHash(dest.path, entry, stat, OWN_CONTENT);
    };
    const isAsSeen = (now: Stats) => this.#isExpected(now, dest);
    const begin = () => receipts.mark('doubt');
    return inPlaceWriter.write(dest, { fresh, offset, kept: staged() }, isAsSeen, begin, finish);
  }

  #setAttributes(dest: TargetPath, entry: FileEntry): PlacingResult {
    const open = withReadable(dest.diskPath, dest.stat?.mode ?? 0, () =>
      openRegular(dest.diskPath),
    );
    if (open === null) return false;
    const stamp = (): true =>
      this.#cacheHash(dest.path, entry, this.#setTimeAndMode(open.fd, entry), {
        before: open.stat,
      });
    return closing(open, () => this.#isExpected(open.stat, dest) && stamp());
  }

  /**
   * Whether the open file is the expected one. Another account's job could hard-link a file it may
   * not change.
   */
  #isExpected(now: Stats, { stat }: TargetPath): boolean {
    const { owner } = this.#options;
    const isUnchanged =
      now.ino === stat?.ino && now.size === stat.size && now.mtimeMs === stat.mtimeMs;
    return isUnchanged && (owner === null || now.uid === owner.uid);
  }

  /** Only a file's owner, or root, can set its modification time. */
  #canSetTime({ uid }: Stats): boolean {
    const own = this.#options.owner?.uid ?? process.geteuid?.();
    return own === uid || own === 0;
  }

  #isLinkedTo({ stat }: TargetPath, twin: string | undefined): boolean {
    return twin !== undefined && stat !== undefined && this.#inodeAt(twin) === stat.ino;
  }

  #inodeAt(path: string): number | undefined {
    return ifThere(() => this.#options.folders.lstat(path), NO_ACCESS)?.ino;
  }

  /**
   * Makes a staged hard link to the entry's twin, or a copy if that is a file of a package store.
   * Null if there is no twin, or the path is linked to it already.
   */
  #stageHardLink(path: string, entry: FileEntry): string | null {
    const { folders, scanCache, staged, owner, replacedFiles } = this.#options;
    const diskPath = entry.twin === undefined ? null : folders.find(entry.twin);
    const stat = diskPath === null ? undefined : lstatSync(diskPath, { throwIfNoEntry: false });
    if (entry.twin === undefined || diskPath === null || stat?.isFile() !== true) return null;
    if (stat.ino === this.#inodeAt(path) || (owner !== null && stat.uid !== owner.uid)) return null;
    const isMeant =
      hashOfEntry(scanCache.entryIfUnchanged(entry.twin, stat)) === entry.hash ||
      timeUsOf(diskPath, stat) === entry.timeUs;
    if (!isMeant) return null;
    const name = staged();
    const root = folders.enter('') ?? '';
    const isLinked = (to: string | Buffer): boolean =>
      ifThere(
        () => linkSync(folders.find(entry.twin ?? '') ?? '', to),
        [...NO_LINKS, OTHER_DISK, 'EACCES'],
      ) !== null;
    if (scanCache.otherNamesOf(entry.twin, stat) !== 'store') {
      if (isLinked(name)) return name;
      // Staged files may lie on another disk. The root stays open while other folders are entered.
      const near = replacedFiles.temporaryBeside('', pathIn(root, ''));
      if (isLinked(near)) return near.toString();
    }
    copyWithHoles(folders.find(entry.twin) ?? '', name);
    return name;
  }

  /** Writes the content, sets the file's owner, permissions and time, and closes it. */
  #finish(
    fd: number,
    { diskPath, stat }: TargetPath,
    entry: FileEntry,
    bytes: Uint8Array | null,
  ): Stats {
    return closing(fd, () => {
      if (bytes !== null) writeWithHoles(fd, bytes);
      const { side, owner: ofTree } = this.#options;
      const owner =
        side === 'there'
          ? ofTree
          : this.#ownerIn(diskPath.toString('latin1', 0, diskPath.lastIndexOf('/') + 1), stat);
      if (owner !== null) ifThere(() => fchownSync(fd, owner.uid, owner.gid), ['EPERM']);
      return this.#setTimeAndMode(fd, entry);
    });
  }

  /**
   * The owner that a new file would get if a command made it in that folder; null if that is this
   * process.
   */
  #ownerIn(prefix: string, replaced?: Stats): TreeOwner {
    if (this.#options.side === 'there') return this.#options.owner;
    const folder = statSync(bufferOf(prefix));
    return (
      ownerFor(replaced ?? folder) ??
      ((folder.mode & SET_GROUP_ID) === 0 ? null : { uid: -1, gid: folder.gid })
    );
  }

  #setTimeAndMode(fd: number, entry: FileEntry): Stats {
    const { mode, timeUs } = entry;
    const wantedUs = Math.min(timeUs, this.#options.latestUsOf?.(entry) ?? timeUs);
    const seconds = secondsToSet(wantedUs);
    futimesSync(fd, seconds, seconds);
    let stat = fstatSync(fd);
    if ((stat.mode & 0o7777) !== mode) {
      // Some file systems have no permission bits.
      ifThere(() => fchmodSync(fd, mode), ['ENOTSUP', 'EOPNOTSUPP', 'ENOSYS']);
      stat = fstatSync(fd);
    }
    // On a disk that stores whole seconds, round up: a source must not get the same time as an
    // older product.
    if (!isProductEntry(entry) && stat.mtimeMs % 1000 === 0 && stat.mtimeMs * 1000 < wantedUs) {
      const nextSecond = Math.floor(seconds) + 1;
      futimesSync(fd, nextSecond, nextSecond);
      stat = fstatSync(fd);
    }
    if (stat.mtimeMs <= Date.now() + AHEAD_WAIT_MS_MAX)
      this.newestMs = Math.max(this.newestMs, stat.mtimeMs);
    return stat;
  }

  #cacheHash(
    path: string,
    { hash, timeUs }: FileEntry,
    stat: Stats,
    proof: Pick<HashedFile, 'isOwnContent' | 'before'>,
  ): true {
    if (hash !== null) this.#options.scanCache.noteHash(path, { hash, timeUs, ...proof }, stat);
    return true;
  }
}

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
  const now = new Date();
  ifThere(
    () => utimesSync(diskPath.subarray(0, diskPath.lastIndexOf('/') + 1), now, now),
    NO_ACCESS,
  );
}

const hashOfEntry = (entry: Entry | null | undefined): string | null =>
  entry?.kind === 'file' ? entry.hash : null;
