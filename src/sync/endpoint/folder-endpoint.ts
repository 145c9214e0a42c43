// All that a round does to the files of one endpoint: it hashes and reads them, collects new
// contents in a private staging folder, and then writes or deletes paths.
import { createHash, type Hash } from 'node:crypto';
import {
  constants,
  fstatSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readlinkSync,
  rmSync,
  type Stats,
  statSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { bytesOfText, HOUR_MS, MeshError, MIB } from '../../util/index.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import { system } from '../../platform/system/this-system.ts';
import { type Entry, FOLDER_MODE_BITS } from '../../protocol/sync/file-entry.ts';
import type { Chunk } from '../../protocol/sync/manifest.ts';
import {
  type Hashed,
  type Piece,
  type PlacingResult,
  type Placing,
  type FileToHash,
  type TreeAnswer,
  BODY_BYTES_MAX,
} from '../../protocol/sync/tree-calls.ts';
import { filePathProblem, folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { Chunker } from '../files/chunker.ts';
import { waitForDiskClock } from '../../platform/files/disk-clock.ts';
import { hashSteps, openRegular, withReadable } from '../files/file-content.ts';
import { closing, closingAsync, readAt } from '../../platform/files/descriptors.ts';
import { writeWithHoles } from '../files/sparse-files.ts';
import { Remover } from '../files/remover.ts';
import { pathIn, TreeFolders, type TreeOwner } from '../files/tree-folders.ts';
import { TimeSlice } from '../files/time-slice.ts';
import { latestTimes } from '../rules/round/file-times.ts';
import { timeUsOf } from '../scan/disk-facts.ts';
import { ReplacedFiles } from './replaced-files.ts';
import { type ScanCache, Placer } from './placer.ts';
import { Receipts } from './receipts.ts';
import { InPlaceWriter } from './in-place-writer.ts';
import { InstalledNames } from './installed-names.ts';
import { countWritten } from './written-files.ts';

const READ_BYTES = MIB;
/**
 * Checking the time slice costs as much as a system call, so it is done once for this many files.
 */
const FILES_PER_SLICE_CHECK = 32;
/**
 * The prefix of staged files that are named after their content. The next round resumes them after
 * an interruption.
 */
const RESUMABLE = 'part-';
const RESUMABLE_MS_MAX = HOUR_MS;
const LISTED_FILES_MAX = 20_000;
/**
 * A shared read buffer. Every user consumes its bytes before yielding, so one buffer serves all.
 */
const scratch = Buffer.allocUnsafeSlow(READ_BYTES);

/**
 * The file operations of a round on one copy of a project. `FolderEndpoint` is local, and
 * `TreeClient` remote.
 */
export interface Endpoint {
  /** Gives null for a file that is gone, shorter than it was, or unreadable. */
  hash(files: readonly FileToHash[]): Promise<readonly (Hashed | null)[]>;
  /** Returns those of the paths that a process has open or mapped for writing. */
  beingWritten(paths: readonly string[]): Promise<readonly string[]>;
  /** Gives null for a piece that the file no longer has. The pieces may total BODY_BYTES_MAX. */
  read(pieces: readonly Piece[]): Promise<readonly (Uint8Array | null)[]>;
  /** The content-defined chunks of a large file; none if it can't be read. */
  chunks(path: string): Promise<readonly Chunk[]>;
  /**
   * Writes into a staged file from `offset` on: bytes of `body`, or pieces of local files. False if
   * one is gone.
   */
  stage(
    name: string,
    offset: number,
    parts: readonly (number | Piece)[],
    body: Uint8Array,
  ): Promise<boolean>;
  stagedBytes(name: string): Promise<number>;
  clear(paths: readonly string[]): Promise<void>;
  /**
   * Writes or deletes paths. `body` has their contents in order.
   * @param id names the call's receipt
   */
  place(
    placings: readonly Placing[],
    body: Uint8Array,
    areClocksApart: boolean,
    id?: string,
  ): Promise<readonly PlacingResult[]>;
}

export interface FolderEndpointOptions {
  readonly side: 'here' | 'there';
  readonly root: string;
  /** A folder in MESHWORK_HOME for this endpoint alone. */
  readonly privateFolder: string;
  readonly scanCache: ScanCache;
  readonly owner: TreeOwner;
  /** Whether nothing else touches the folder. For the user's own folder that is never certain. */
  readonly isQuiet: () => boolean;
}

export interface OpenFile {
  readonly fd: number;
  readonly stat: Stats;
  readonly diskPath: Buffer;
}
export type FileOpener = (path: string) => OpenFile | null;

/**
 * The files of a project's folder or of a tree on this machine. Nothing is read or written through
 * a symbolic link.
 */
export class FolderEndpoint implements Endpoint {
  readonly receipts: Receipts;
  readonly #options: FolderEndpointOptions;
  readonly #replacedFiles: ReplacedFiles;
  readonly #inPlaceWriter: InPlaceWriter;
  readonly #installedNames = new InstalledNames();
  readonly #staging: string;
  /**
   * Running hashes of staged files that reuse local pieces, so that those can be verified without a
   * second read.
   */
  readonly #sums = new Map<string, { readonly sum: Hash; readonly size: number }>();
  #hasStaging = false;
  #stagedCount = 0;
  #newestPlacedMs = 0;

  constructor(options: FolderEndpointOptions) {
    this.#options = options;
    this.#replacedFiles = new ReplacedFiles(
      bytesOfText(options.root),
      join(options.privateFolder, 'displaced'),
    );
    this.#staging = join(options.privateFolder, 'staged');
    this.#inPlaceWriter = new InPlaceWriter(join(options.privateFolder, 'rewrites'));
    this.receipts = new Receipts(join(options.privateFolder, 'receipts'));
    this.receipts.complete();
    if (this.#inPlaceWriter.isSettled) this.#clearStaging();
    else this.#hasStaging = true;
  }

  /**
   * The path of the staged file of that name, or of a new one. Staged files are removed by
   * `finish`.
   */
  stagedPath = (name = this.newStagedName()): string => {
    if (!this.#hasStaging) mkdirSync(this.#staging, { recursive: true, mode: 0o700 });
    this.#hasStaging = true;
    return join(this.#staging, name);
  };

  newStagedName(): string {
    this.#stagedCount += 1;
    return `${this.#options.side}-${this.#stagedCount}`;
  }

  /** Calls `use` with a function that opens files of the project. The caller closes them. */
  async withFiles<T>(use: (open: FileOpener) => Promise<T> | T): Promise<T> {
    return this.#withFolders(
      (folders) =>
        use((path) => {
          const diskPath = folders.find(path);
          if (diskPath === null) return null;
          const open = (): ReturnType<typeof openRegular> => openRegular(diskPath);
          const file =
            this.#options.side === 'here'
              ? open()
              : (ifThere(open, ['EACCES']) ?? openUnreadable(diskPath));
          return file === null ? null : { fd: file.fd, stat: file.stat, diskPath };
        }),
      this.#options.side === 'here' && statSync(this.#options.root).uid === process.geteuid?.(),
    );
  }

  /** What lies at these paths now, whether or not a scan lists them. No file is hashed. */
  async entriesAt(paths: Iterable<string>): Promise<Map<string, Entry>> {
    return this.#withFolders((folders) => {
      const entries = new Map<string, Entry>();
      for (const path of paths) {
        const diskPath = ifThere(() => folders.find(path), NO_ACCESS);
        const stat = diskPath === null ? undefined : lstatSync(diskPath, { throwIfNoEntry: false });
        if (diskPath === null || stat === undefined) continue;
        const file = {
          kind: 'file',
          size: stat.size,
          mode: stat.mode & 0o777,
          hash: null,
        } as const;
        if (stat.isDirectory())
          entries.set(path, { kind: 'folder', mode: stat.mode & FOLDER_MODE_BITS });
        else if (stat.isSymbolicLink())
          entries.set(path, { kind: 'link', target: readlinkSync(diskPath, 'latin1') });
        else
          entries.set(
            path,
            this.#options.scanCache.entryIfUnchanged(path, stat) ?? {
              ...file,
              timeUs: timeUsOf(diskPath, stat),
            },
          );
      }
      return entries;
    });
  }

  async hash(files: readonly FileToHash[]): Promise<readonly (Hashed | null)[]> {
    this.#options.scanCache.expectReads(files.map(({ path }) => path));
    const slice = new TimeSlice();
    return this.withFiles(async (open) => {
      const hashed: (Hashed | null)[] = [];
      for (const wanted of files) {
        const file = ifThere(() => open(wanted.path), NO_ACCESS);
        hashed.push(
          file &&
            (await closingAsync(file, () => slice.runInSlices(this.#hashSteps(wanted, file)))),
        );
      }
      return hashed;
    });
  }

  *#hashSteps(
    { path, size, timeUs, prefixBytes }: FileToHash,
    file: OpenFile,
  ): Generator<void, Hashed | null> {
    const { scanCache } = this.#options;
    const known = scanCache.entryIfUnchanged(path, file.stat);
    const wasSeen =
      (known?.kind === 'file' ? known.timeUs : timeUsOf(file.diskPath, file.stat)) === timeUs;
    const sum = createHash('sha256');
    const readMs = Date.now();
    let prefixHash = '';
    let done = 0;
    for (const end of [Math.min(prefixBytes, size), size]) {
      while (done < end) {
        const bytes = readAt(file.fd, done, Math.min(READ_BYTES, end - done), scratch);
        if (bytes.length === 0) return null;
        sum.update(bytes);
        done += bytes.length;
        yield;
      }
      prefixHash ||= sum.copy().digest('hex');
    }
    const hash = sum.digest('hex');
    const isSteady = wasSeen && file.stat.size === size && isUnchanged(file);
    if (isSteady) scanCache.noteHash(path, { hash, timeUs, readMs }, file.stat);
    return { hash, prefixHash, isSteady };
  }

  async beingWritten(paths: readonly string[]): Promise<readonly string[]> {
    const root = bytesOfText(this.#options.root);
    return this.#withFolders((folders) => {
      const files = paths.flatMap((name) => {
        const stat = ifThere(() => folders.lstat(name), NO_ACCESS);
        return stat?.isFile() === true ? [{ name, path: `${root}/${name}`, stat }] : [];
      });
      return system.filesBeingWritten(files).map(({ name }) => name);
    });
  }

  async read(pieces: readonly Piece[]): Promise<readonly (Uint8Array | null)[]> {
    const bytes = pieces.reduce((sum, { size }) => sum + size, 0);
    if (bytes > BODY_BYTES_MAX)
      throw new MeshError('limit', `${bytes} bytes were asked for at once`);
    return this.withFiles((open) => pieces.map((piece) => readPiece(open, piece)));
  }

  async chunks(path: string): Promise<readonly Chunk[]> {
    return this.withFiles(async (open) => {
      const file = ifThere(() => open(path), NO_ACCESS);
      if (file === null) return [];
      return closingAsync(file, async () => {
        const chunks = new Chunker();
        const slice = new TimeSlice();
        for (let done = 0; done < file.stat.size; done += READ_BYTES) {
          chunks.add(readAt(file.fd, done, Math.min(READ_BYTES, file.stat.size - done), scratch));
          if (slice.isOver()) await slice.pause();
        }
        return chunks.finish();
      });
    });
  }

  async stage(
    name: string,
    offset: number,
    parts: readonly (number | Piece)[],
    body: Uint8Array,
  ): Promise<boolean> {
    return closingAsync(
      openSync(this.stagedPath(name), constants.O_WRONLY | constants.O_CREAT, 0o600),
      async (fd) => {
        let position = offset;
        let used = 0;
        const isFirst = offset === 0 && parts.some((part) => typeof part !== 'number');
        const hashed = isFirst ? { sum: createHash('sha256'), size: 0 } : this.#sums.get(name);
        const isHashed = hashed?.size === offset && fstatSync(fd).size === offset;
        this.#sums.delete(name);
        return await this.withFiles(async (open) => {
          const slice = new TimeSlice();
          for (const part of parts) {
            const size = typeof part === 'number' ? part : part.size;
            if (typeof part !== 'number' && size > READ_BYTES) return false;
            const bytes =
              typeof part === 'number'
                ? body.subarray(used, used + size)
                : readPiece(open, part, scratch);
            if (typeof part === 'number') used += size;
            if (bytes?.length !== size) return false;
            writeWithHoles(fd, bytes, position);
            if (isHashed) hashed.sum.update(bytes);
            position += size;
            if (slice.isOver()) await slice.pause();
          }
          if (isHashed) this.#sums.set(name, { sum: hashed.sum, size: position });
          return true;
        });
      },
    );
  }

  async stagedBytes(name: string): Promise<number> {
    return statSync(this.stagedPath(name), { throwIfNoEntry: false })?.size ?? 0;
  }

  /** Counts the files at and below each path that were written since `sinceMs`. */
  async countWritten(paths: readonly string[], sinceMs: number): Promise<TreeAnswer<'written'>> {
    return this.#withFolders((folders) => countWritten(folders, paths, sinceMs));
  }

  /** Lists those files of `countWritten` that may be new at their path, up to a limit. */
  async listWritten(paths: readonly string[], sinceMs: number): Promise<[string, Entry][]> {
    const written: string[] = [];
    const note = (path: string): void => {
      if (written.length < LISTED_FILES_MAX && filePathProblem(path) === null) written.push(path);
    };
    await this.#withFolders((folders) => countWritten(folders, paths, sinceMs, note));
    return [...(await this.entriesAt(written))];
  }

  async hashOfStaged(name: string): Promise<string> {
    const hashed = this.#sums.get(name);
    this.#sums.delete(name);
    if (hashed?.size === (await this.stagedBytes(name))) return hashed.sum.digest('hex');
    const fd = openSync(this.stagedPath(name), constants.O_RDONLY);
    return (await closingAsync(fd, () => new TimeSlice().runInSlices(hashSteps(fd)))).hash;
  }

  async clear(paths: readonly string[]): Promise<void> {
    const { side, privateFolder } = this.#options;
    const remover = side === 'there' ? new Remover(join(privateFolder, 'trash')) : null;
    await this.#withFolders(async (folders) => {
      for (const path of paths) {
        const prefix = folders.enter(folderOf(path));
        if (prefix === null) continue;
        folders.unlock();
        if (remover !== null) await remover.removeInSlices(prefix, [nameOf(path)], new TimeSlice());
        // What can't be removed stays, and so does its folder. The round tolerates that.
        else
          ifThere(
            () => rmSync(pathIn(prefix, nameOf(path)), { recursive: true, force: true }),
            NO_ACCESS,
          );
      }
    });
  }

  async place(
    placings: readonly Placing[],
    body: Uint8Array,
    areClocksApart: boolean,
    id?: string,
  ): Promise<readonly PlacingResult[]> {
    return this.receipts.withReceipt(id, placings.length, () =>
      this.#place(placings, body, areClocksApart),
    );
  }

  async #place(
    placings: readonly Placing[],
    body: Uint8Array,
    areClocksApart: boolean,
  ): Promise<readonly PlacingResult[]> {
    const clock = {
      nowUs: Date.now() * 1000,
      newestPlacedUs: Math.round(this.#newestPlacedMs * 1000),
    };
    const latestUsOf = areClocksApart ? latestTimes(placings, clock) : null;
    const isQuiet = this.#options.isQuiet();
    return this.#withFolders(
      async (folders) => {
        const own = {
          replacedFiles: this.#replacedFiles,
          inPlaceWriter: this.#inPlaceWriter,
          receipts: this.receipts,
        };
        const placer = new Placer({
          ...this.#options,
          ...own,
          staged: this.stagedPath,
          folders,
          linkedToInstalls: await this.#linkedToInstalls(folders, placings),
          isQuiet,
          latestUsOf,
        });
        const slice = new TimeSlice();
        const placed: PlacingResult[] = [];
        let used = 0;
        for (const placing of placings) {
          const { content } = placing;
          const bytes = typeof content === 'number' ? body.subarray(used, used + content) : null;
          if (typeof content === 'number') used += content;

          this.receipts.index = placed.length;
          // The placer itself marks the receipt of a placing with content, just before it changes
          // the project.
          if (content === undefined) this.receipts.mark('doubt');
          const isDamaged = placing.isUnchecked === true && !(await this.#verifyStaged(placing));
          placed.push(isDamaged ? false : placer.place(placing, bytes));
          this.receipts.mark(placed.at(-1) === true ? 'placed' : 'unplaced');
          if (placed.length % FILES_PER_SLICE_CHECK === 0 && slice.isOver()) await slice.pause();
        }
        this.#newestPlacedMs = Math.max(this.#newestPlacedMs, placer.newestMs);
        return placed;
      },
      isQuiet && this.#options.owner === null,
    );
  }

  /** Of the files to be written in place, finds those that only unlisted dependencies share. */
  #linkedToInstalls(folders: TreeFolders, placings: readonly Placing[]): Promise<Set<number>> {
    const { scanCache } = this.#options;
    const files = new Map<string, Stats>();
    for (const { path, seen, entry, content } of placings) {
      const isRewritten = entry?.kind === 'file' && entry.isRewritten === true;
      if (!isRewritten || seen === undefined || content === undefined) continue;
      const stat = ifThere(() => folders.lstat(path), NO_ACCESS);
      if (stat?.isFile() !== true || stat.nlink === 1) continue;
      if (scanCache.otherNamesOf(path, stat) === 'unknown') files.set(path, stat);
    }

    const installs = files.size === 0 ? [] : scanCache.unlistedDependencies();
    return this.#installedNames.withAllOtherNamesIn(folders, installs, files);
  }

  /**
   * Tidies up after a round, and before the next one in case of an interruption. It waits until the
   * disk's clock has passed the times of the placed files.
   * @param isWhole the round was completed, so partial transfers can be deleted
   */
  async finish(isWhole = false): Promise<void> {
    this.receipts.complete();
    if (!this.#inPlaceWriter.isSettled)
      await this.#withFolders((folders) => this.#inPlaceWriter.rollBackAll(folders));
    if (this.#newestPlacedMs > 0)
      await waitForDiskClock(this.#newestPlacedMs, this.stagedPath('clock'));
    this.#newestPlacedMs = 0;
    if (this.#hasStaging) this.#clearStaging(isWhole);
    if (!this.#replacedFiles.isEmpty)
      await this.#withFolders((folders) => this.#replacedFiles.cleanUp(folders));
  }

  /**
   * Checks the hash of a staged file with parts that its sender never saw (`isUnchecked`), and
   * removes a wrong one.
   */
  async #verifyStaged({ content, entry }: Placing): Promise<boolean> {
    const name = String(content);
    const isSound =
      entry?.kind === 'file' &&
      (await this.stagedBytes(name)) > 0 &&
      (await this.hashOfStaged(name)) === entry.hash;
    if (!isSound) rmSync(this.stagedPath(name), { force: true });
    return isSound;
  }

  #clearStaging(isWhole = false): void {
    this.#sums.clear();
    const paths = (ifThere(() => readdirSync(this.#staging)) ?? []).map((name) =>
      join(this.#staging, name),
    );
    const stays = (path: string): boolean =>
      !isWhole &&
      basename(path).startsWith(RESUMABLE) &&
      statSync(path).mtimeMs > Date.now() - RESUMABLE_MS_MAX;
    const going = paths.filter((path) => !stays(path));
    for (const path of going) rmSync(path, { force: true });
    this.#hasStaging = going.length < paths.length;
  }

  async #withFolders<T>(
    use: (folders: TreeFolders) => Promise<T> | T,
    isAlone = false,
  ): Promise<T> {
    const { root, owner, side } = this.#options;
    return closingAsync(
      new TreeFolders(root, owner, side === 'there' ? 'ours' : 'theirs', isAlone),
      use,
    );
  }
}

/**
 * The name under which a large file is staged.
 * @param facts values that identify this content at this path
 */
export const resumableName = (...facts: readonly (string | number | null)[]): string =>
  RESUMABLE + createHash('sha256').update(JSON.stringify(facts)).digest('hex').slice(0, 40);

/** Whether nobody has written to the file since it was opened. */
export function isUnchanged({ fd, stat }: OpenFile): boolean {
  const now = fstatSync(fd);
  return now.size === stat.size && now.mtimeMs === stat.mtimeMs && now.ctimeMs === stat.ctimeMs;
}

/** Opens a file of a tree that a job has made unreadable. */
function openUnreadable(diskPath: Buffer): ReturnType<typeof openRegular> {
  const stat = lstatSync(diskPath, { throwIfNoEntry: false });
  const file =
    stat?.isFile() === true ? withReadable(diskPath, stat.mode, () => openRegular(diskPath)) : null;
  // Taking the permission away again has changed the file's ctime.
  return file === null ? null : { fd: file.fd, stat: fstatSync(file.fd) };
}

function readPiece(
  open: FileOpener,
  { path, offset, size }: Piece,
  into?: Buffer,
): Uint8Array | null {
  const file = ifThere(() => open(path), NO_ACCESS);
  if (file === null) return null;
  return closing(file, () => {
    const bytes = readAt(file.fd, offset, size, into);
    return bytes.length === size ? bytes : null;
  });
}
