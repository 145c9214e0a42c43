// Packs what a job has changed in a tree for an old origin, and notes it in the tree's ledger.
import {
  type Stats,
  closeSync,
  fstatSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readlinkSync,
  renameSync,
  rmSync,
} from 'node:fs';
import { createHash } from 'node:crypto';
import { dirname } from 'node:path';
import { bytesOfText, GIB, systemCodeOf, textOfBytes } from '../../../util/index.ts';
import { system } from '../../../platform/system/this-system.ts';
import type { OldJob } from '../../../sync/thread/executor-interface.ts';
import { type ChangeList, encodeChangeList } from '../../packs/change-pack.ts';
import {
  CHANGE_PROBLEM_CHARS_MAX,
  type ChangePack,
  CHANGES_NAMED_MAX,
  CHANGES_SHOWN_CHARS_MAX,
  LEFT_THERE_MAX,
  NO_CHANGE_PACK,
} from '../../../protocol/sync/changes.ts';
import {
  type FileEntry,
  type ManifestEntry,
  MTIME_MS_MAX,
  sortEntries,
} from '../../packs/manifest-codec.ts';
import {
  type Chunk,
  type ObjectHash,
  type TreePath,
  CHUNK_BYTES_MAX,
  MANIFEST_ENTRIES_MAX,
  WHOLE_FILE_BYTES_MAX,
} from '../../../protocol/sync/manifest.ts';
import { parseChangedPath, shownPath, kindProblem } from '../../../protocol/sync/tree-path.ts';
import { isSettled } from '../../../platform/files/disk-clock.ts';
import { hashOf, isDiskFull, openRegular, withReadable } from '../../../sync/files/file-content.ts';
import { TreeChanges } from './changes.ts';
import { fitsStamp, DELETED, type Ledger, type Row } from './tree-state.ts';
import { rowOf } from './plan.ts';
import { type Found, isInGit, TreeReader } from './tree-reader.ts';
import { closingAsync, readAt, writeWhole } from '../../../platform/files/descriptors.ts';
import { encodeBlock } from '../../packs/object-pack.ts';
import { TimeSlice } from '../../../sync/files/time-slice.ts';
import { PRIVATE_FOLDER_MODE } from '../../../sync/trees/tree.ts';

/**
 * How many earlier versions of a file a ledger row keeps. By the time one is dropped, the origin
 * has a later one.
 */
const EARLIER_MAX = 16;
const PROBLEMS_SHOWN_MAX = 5;

interface CollectRequest {
  readonly ledger: Ledger;
  readonly job: OldJob;
  readonly attempt: string;
  /** The job was cancelled, timed out or lost, so its origin holds its changes back. */
  readonly wasInterrupted: boolean;
  readonly pack: string;
}

/**
 * Writes a tree's changes into a change pack, and records them in the ledger so that no other job
 * resends them.
 */
export const collectTree = (collecting: CollectRequest): Promise<ChangePack> =>
  closingAsync(new TreeReader(collecting.ledger.tree.root, collecting.job), (reader) =>
    closingAsync(new PackWriter(collecting.pack), (writer) =>
      new Collector(collecting, reader, writer).collect(),
    ),
  );

class Collector {
  readonly #collecting: CollectRequest;
  readonly #reader: TreeReader;
  readonly #writer: PackWriter;
  readonly #changes: TreeChanges;
  readonly #isShared: boolean;
  readonly #entries: ManifestEntry[] = [];
  readonly #reported = new Map<string, Row>();
  /** Files were left for a later pack. */
  #hasPending = false;

  constructor(collecting: CollectRequest, reader: TreeReader, writer: PackWriter) {
    const { ledger, job, attempt } = collecting;
    this.#collecting = collecting;
    this.#reader = reader;
    this.#writer = writer;
    this.#changes = new TreeChanges(ledger, reader, job, attempt);
    this.#isShared = ledger.tree.running.some((other) => other !== attempt);
  }

  async collect(): Promise<ChangePack> {
    const { ledger, job, attempt, wasInterrupted } = this.#collecting;
    const changes = this.#changes;
    await changes.find();
    if (Math.max(changes.changed.length, changes.deleted.length) > MANIFEST_ENTRIES_MAX)
      throw new Error(`more than ${MANIFEST_ENTRIES_MAX} files changed there`);
    if (job.returns)
      for (const found of this.#withoutOpenFiles(changes.changed)) await this.#add(found);
    const deleted = (job.returns ? changes.deleted.toSorted() : []) as TreePath[];
    const touched = await this.#addRaisedSources();
    const changed = sortEntries(this.#entries);
    const earlier = changed.map(({ path }) => path).filter((path) => changes.earlier.has(path));
    const list = { changed, deleted, earlier, ignored: this.#ignoredRoots(deleted), touched };
    const written = changed.length + deleted.length === 0 ? {} : await this.#writer.finish(list);
    // In a shared tree it is unknown which job changed what. So the jobs that still run send the
    // changed sources.
    const othersBring = wasInterrupted && this.#isShared;
    for (const path of deleted) this.#reported.set(path, { content: DELETED });
    for (const [path, row] of this.#reported) {
      if (othersBring && this.#reader.ignoredRootOf(path, false) === null) continue;
      const before = ledger.rows.get(path);
      const contents = [before?.content ?? DELETED, ...(before?.earlier ?? [])].slice(
        0,
        EARLIER_MAX,
      );
      ledger.rows.set(path, { ...row, by: attempt, earlier: contents });
    }
    const { manifest, newestUnsentProductMs, awaitedPacks } = ledger.facts;
    ledger.save({
      // A job that still waits for its files has a manifest without these changes.
      mayHaveUnpackedChanges: this.#hasPending || ledger.tree.leases.size > 1,
      newestUnsentProductMs: Math.max(newestUnsentProductMs, changes.newestUnsentProductMs),
      awaitedPacks: [
        ...awaitedPacks.filter((other) => ledger.isPending(other)),
        ...(wasInterrupted ? [] : [attempt]),
      ],
    });
    return {
      ...summaryOf(list, changes),
      ...written,
      ...(job.bring === null || manifest === null ? {} : { base: manifest }),
      ...(job.bring !== null && othersBring ? { others_bring: true } : {}),
    };
  }

  /**
   * Leaves out files that another job in the tree has open for writing. They are sent when that job
   * ends.
   */
  #withoutOpenFiles(changed: readonly Found[]): readonly Found[] {
    if (!this.#isShared) return changed;
    const root = bytesOfText(this.#collecting.ledger.tree.root);
    const regular = changed.filter(({ stat }) => stat.isFile());
    const files = regular.map((found) => ({
      found,
      path: `${root}/${found.path}`,
      stat: found.stat,
    }));
    const open = new Set(system.filesBeingWritten(files).map(({ found }) => found));
    return changed.filter((found) => !open.has(found));
  }

  async #add({ path: name, stat }: Found): Promise<void> {
    const { problems } = this.#changes;
    const parsed = parseChangedPath(name);
    if (!parsed.ok) return void problems.push(parsed.error);
    const path = parsed.value;
    const kind = kindOf(stat);
    const wrong = kindProblem(path, kind) ?? (stat.size > FILE_BYTES_MAX ? 'is too large' : null);
    if (wrong !== null) return void problems.push(`${shownPath(path)} ${wrong}: it stays there`);
    const startedMs = Date.now();
    let entry: ManifestEntry | null = null;
    try {
      if (kind === 'file') entry = await this.#writer.add(this.#reader, path, stat);
      else if (kind === 'folder') entry = { kind, path };
      else
        entry = {
          kind,
          path,
          target: readlinkSync(this.#reader.folders.find(path) ?? '', 'latin1'),
        };
    } catch (error) {
      if (systemCodeOf(error) === '' || isDiskFull(error)) throw error;
      return void problems.push(`${shownPath(path)} cannot be read there (${systemCodeOf(error)})`);
    }
    if (entry === null) {
      this.#hasPending = true;
      if (!this.#isShared)
        problems.push(`${shownPath(path)} changed while it was read: it stays there`);
      return;
    }
    this.#entries.push(entry);
    const row = rowOf(entry, stat);
    // Another change within the same tick of the disk's clock would not show, so such a file is
    // read again.
    const isRacy = row.stamp !== undefined && !isSettled(stat, startedMs);
    this.#reported.set(
      path,
      isRacy ? { ...row, stamp: [stat.size, stat.mtimeMs, 0, stat.ino] } : row,
    );
  }

  /**
   * Adds unchanged sources that are newer than a build product in this tree, but not at the origin.
   * Without their modification times, the origin would take the stale product for up to date.
   */
  async #addRaisedSources(): Promise<TreePath[]> {
    const { ledger, job } = this.#collecting;
    const madeMs = this.#entries.flatMap((entry) => (entry.kind === 'file' ? [entry.mtimeMs] : []));
    if (job.bring === null || madeMs.length === 0) return [];
    const touched: TreePath[] = [];
    for (const entry of ledger.placed()?.entries ?? []) {
      const row = ledger.rows.get(entry.path);
      const hereMs = Math.floor(row?.stamp?.[1] ?? 0);
      if (
        entry.kind !== 'file' ||
        hereMs <= entry.mtimeMs ||
        row?.by !== undefined ||
        isInGit(entry.path)
      )
        continue;
      const isNewerThanProduct = madeMs.some((ms) => ms >= entry.mtimeMs && ms < hereMs);
      const stat = isNewerThanProduct ? this.#reader.statAt(entry.path) : undefined;
      if (stat === undefined || !fitsStamp(row?.stamp, stat)) continue;
      await this.#add({ path: entry.path, stat, isEmpty: false });
      if (this.#reported.has(entry.path)) touched.push(entry.path);
    }
    return touched;
  }

  /**
   * The topmost ignored paths with changes; all of them if sources were deleted, so the origin can
   * count sources.
   */
  #ignoredRoots(deleted: readonly string[]): TreePath[] {
    const { ledger, job } = this.#collecting;
    if (job.bring === null) return [];
    const ignoredRootOf = (path: string, isFolder = false): string[] => {
      const ignoredRoot = this.#reader.ignoredRootOf(path, isFolder);
      return ignoredRoot === null ? [] : [ignoredRoot || path];
    };
    const known = deleted.some((path) => ignoredRootOf(path).length === 0)
      ? [...ledger.rows.all.keys()]
      : deleted;
    const changed = this.#entries.flatMap(({ path, kind }) =>
      ignoredRootOf(path, kind === 'folder'),
    );
    return [
      ...new Set([...changed, ...known.flatMap((path) => ignoredRootOf(path))]),
    ].toSorted() as TreePath[];
  }
}

function summaryOf({ changed, deleted, earlier }: ChangeList, changes: TreeChanges): ChangePack {
  const own = changed.map(({ path }) => path).filter((path) => !changes.earlier.has(path));
  const left = changes.left.toSorted((one, other) => other.bytes - one.bytes);
  const shown = fitting(left.slice(0, LEFT_THERE_MAX), ({ path }) => path);
  const { problems, unmatched } = changes;
  const more =
    problems.length > PROBLEMS_SHOWN_MAX
      ? [`and ${problems.length - PROBLEMS_SHOWN_MAX} more`]
      : [];
  const problem = [...problems.slice(0, PROBLEMS_SHOWN_MAX), ...more]
    .join('; ')
    .slice(0, CHANGE_PROBLEM_CHARS_MAX);
  return {
    ...NO_CHANGE_PACK,
    changed: changed.length - earlier.length,
    deleted: deleted.length,
    named: fitting(
      [...own, ...deleted].slice(0, CHANGES_NAMED_MAX).map(textOfBytes),
      (name) => name,
    ),
    left_there: shown,
    left_more: left.length - shown.length,
    unmatched,
    problem: problem === '' ? null : problem,
  };
}

/** The first items, as many as fit into a message. */
function fitting<T>(items: readonly T[], textOf: (item: T) => string): T[] {
  let chars = 0;
  return items.filter((item) => (chars += textOf(item).length) <= CHANGES_SHOWN_CHARS_MAX);
}

/** Larger files stay in the tree. A job can make a sparse file of any size in an instant. */
const FILE_BYTES_MAX = 16 * GIB;

/**
 * Writes a change pack. It begins with a list of all hashes, so contents are buffered in an
 * unlinked file first.
 */
class PackWriter {
  readonly #file: string;
  readonly #objects: number;
  readonly #written = new Set<string>();
  #bytes = 0;

  constructor(file: string) {
    this.#file = file;
    mkdirSync(dirname(file), { recursive: true, mode: PRIVATE_FOLDER_MODE });
    this.#objects = openSync(`${file}.tmp`, 'w+', 0o600);
    rmSync(`${file}.tmp`);
  }

  /**
   * Adds a file's content. If the file differs from `stat` while it is read, adds nothing and
   * returns null.
   */
  async add(reader: TreeReader, path: TreePath, stat: Stats): Promise<FileEntry | null> {
    const index = reader.indexAt(path, stat);
    const where = reader.folders.find(path);
    const open = where === null ? null : withReadable(where, stat.mode, () => openRegular(where));
    if (open === null) return null;
    const bytesBefore = this.#bytes;
    const added = new Array<string>();
    let entry: FileEntry | null = null;
    try {
      const size = index?.length ?? stat.size;
      const step = size > WHOLE_FILE_BYTES_MAX ? CHUNK_BYTES_MAX : size;
      const sum = createHash('sha256');
      const chunks = new Array<Chunk>();
      for (let at = 0; at < size || chunks.length === 0; at += step) {
        const bytes =
          index?.subarray(at, at + step) ?? readAt(open.fd, at, Math.min(step, size - at));
        const hash = hashOf(bytes);
        sum.update(bytes);
        chunks.push({ hash, size: bytes.length });
        if (this.#addObject(hash, bytes)) added.push(hash);
        if (reader.timeSlice.isOver()) await reader.timeSlice.pause();
      }
      const now = fstatSync(open.fd);
      if (now.size !== stat.size || now.mtimeMs !== stat.mtimeMs || now.ino !== stat.ino)
        return null;
      const mtimeMs = Math.min(Math.max(0, Math.floor(stat.mtimeMs)), MTIME_MS_MAX);
      const content = {
        hash: sum.digest('hex') as ObjectHash,
        chunks: step === size ? null : chunks,
      };
      return (entry = { kind: 'file', path, size, mode: stat.mode & 0o777, mtimeMs, ...content });
    } finally {
      closeSync(open.fd);
      if (entry === null) this.#bytes = bytesBefore;
      if (entry === null) for (const hash of added) this.#written.delete(hash);
    }
  }

  /** Writes the pack atomically and flushes it to the disk, since the job's result refers to it. */
  async finish(
    list: ChangeList,
  ): Promise<{ readonly pack_bytes: number; readonly pack_sha256: string }> {
    const head = encodeChangeList(list);
    const sum = createHash('sha256').update(head);
    const turn = new TimeSlice();
    const fd = openSync(`${this.#file}.tmp`, 'w', 0o600);
    try {
      writeWhole(fd, head);
      for (let at = 0; at < this.#bytes; at += CHUNK_BYTES_MAX) {
        const bytes = readAt(this.#objects, at, Math.min(CHUNK_BYTES_MAX, this.#bytes - at));
        writeWhole(fd, bytes);
        sum.update(bytes);
        if (turn.isOver()) await turn.pause();
      }
      fsyncSync(fd);
      renameSync(`${this.#file}.tmp`, this.#file);
      return { pack_bytes: head.length + this.#bytes, pack_sha256: sum.digest('hex') };
    } finally {
      closeSync(fd);
      rmSync(`${this.#file}.tmp`, { force: true });
    }
  }

  close(): void {
    closeSync(this.#objects);
  }

  /**
   * Each object is a block of its own.
   * @returns false if the pack has it already
   */
  #addObject(hash: ObjectHash, bytes: Uint8Array): boolean {
    if (this.#written.has(hash)) return false;
    const block = encodeBlock([{ hash, bytes }]);
    writeWhole(this.#objects, block, this.#bytes);
    this.#bytes += block.length;
    this.#written.add(hash);
    return true;
  }
}

function kindOf(stat: Found['stat']): 'folder' | 'file' | 'link' {
  if (stat.isDirectory()) return 'folder';
  return stat.isFile() ? 'file' : 'link';
}
