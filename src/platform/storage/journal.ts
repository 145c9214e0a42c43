import {
  closeSync,
  existsSync,
  fchmodSync,
  fdatasync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  renameSync,
  rmSync,
  writeSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { promisify } from 'node:util';
import { assert, MeshError, messageOf, MIB } from '../../util/index.ts';
import { fileFault } from '../files/file-fault.ts';
import { flushPath } from '../files/replace-file.ts';
import { readAt, writeWhole } from '../files/descriptors.ts';
import { decodeJournal, encodeEntry, type JournalDamage } from './journal-lines.ts';

/** A last resort: the owner of a journal rewrites it long before it reaches this size. */
const BYTES_MAX = 256 * MIB;
/** The largest record contains a job's specification, which fits into a frame of 1 MiB. */
const RECORD_BYTES_MAX = 4 * MIB;
/** A rewrite pauses each time it has written this much. */
const REWRITE_SLICE_BYTES = MIB;
/**
 * Records appended during a rewrite are copied in further passes. The last pass is synchronous, so
 * none can follow.
 */
const REWRITE_PASSES_MAX = 4;
/** Command lines may contain secrets, so only the owner may read the file. */
const FILE_MODE = 0o600;

const forceToDisk = promisify(fdatasync);

export type Journal = Readonly<FileJournal>;

export interface OpenedJournal {
  /** Parsed JSON in the order in which it was appended. Its shape is not checked. */
  readonly entries: readonly unknown[];
  readonly damage: readonly JournalDamage[];
  readonly journal: Journal;
}

/**
 * Opens or makes a journal. Cuts off an incomplete last line, and all beyond `bytesMax`.
 * @throws the system's error
 */
export function openJournal(path: string, { bytesMax = BYTES_MAX } = {}): OpenedJournal {
  rmSync(temporaryOf(path), { recursive: true, force: true });
  const isNew = !existsSync(path);
  const fd = openSync(path, 'a+', FILE_MODE);
  try {
    fchmodSync(fd, FILE_MODE);
    if (isNew) flushPath(dirname(path));
    const { size } = fstatSync(fd);
    const { entries, damage, wholeBytes, lacksLastNewline } = decodeJournal(
      readAt(fd, 0, Math.min(size, bytesMax)),
    );
    const what = `the file is longer than the ${bytesMax} bytes that a journal may have`;
    const excess =
      size > bytesMax ? [{ line: 0, offset: bytesMax, bytes: size - bytesMax, what }] : [];
    if (size > wholeBytes) ftruncateSync(fd, wholeBytes);
    const bytes = wholeBytes + (lacksLastNewline ? writeSync(fd, '\n') : 0);
    return {
      entries,
      damage: [...damage, ...excess],
      journal: new FileJournal(path, fd, bytes, bytesMax),
    };
  } catch (error) {
    closeSync(fd);
    throw error;
  }
}

/**
 * An append-only file of JSON records. Its owner watches `bytes` and decides when to rewrite it.
 */
class FileJournal {
  readonly #path: string;
  readonly #bytesMax: number;
  #fd: number;
  bytes: number;
  /** True if a failed append left an incomplete record that could not be cut off yet. */
  #hasTornEnd = false;
  #isClosed = false;
  #appendedCount = 0;
  #syncedCount = 0;
  #syncing: Promise<void> | null = null;
  #rewriting: Promise<void> | null = null;
  /** Lines appended since a rewrite began. They are written after the rewritten ones. */
  #rewriteBacklog: Uint8Array[] = [];

  constructor(path: string, fd: number, bytes: number, bytesMax: number) {
    this.#path = path;
    this.#fd = fd;
    this.bytes = bytes;
    this.#bytesMax = bytesMax;
  }

  get isRewriting(): boolean {
    return this.#rewriting !== null;
  }

  /**
   * Appends a record. It survives a crash of this process at once, and a power cut only after
   * `sync`.
   * @throws MeshError `io`, or `limit` if the record or the journal would be too large; nothing was
   *   appended then
   */
  append(entry: object): void {
    assert(!this.#isClosed, 'appended to a journal that was closed');
    const line = encodeEntry(entry);
    if (line.byteLength > RECORD_BYTES_MAX)
      throw new MeshError(
        'limit',
        `a record of ${line.byteLength} bytes is too long for the journal ${this.#path}`,
      );
    if (this.bytes + line.byteLength > this.#bytesMax)
      throw new MeshError('limit', `the journal ${this.#path} is full (${this.#bytesMax} bytes)`);
    try {
      if (this.#hasTornEnd) this.#cutTornEnd();
      this.#hasTornEnd = true;
      writeWhole(this.#fd, line);
      this.#hasTornEnd = false;
    } catch (error) {
      throw this.#undoAppend(error);
    }
    this.bytes += line.byteLength;
    this.#appendedCount += 1;
    if (this.#rewriting !== null) this.#rewriteBacklog.push(line);
  }

  /**
   * Resolves when all that was appended before is on the disk. Calls share a flush.
   * @throws MeshError `io`
   */
  async sync(): Promise<void> {
    assert(!this.#isClosed, 'synced a journal that was closed');
    const wantedCount = this.#appendedCount;
    // A sync that is already under way may not include the last record.
    while (this.#syncedCount < wantedCount) {
      this.#syncing ??= this.#forceFileToDisk();
      await this.#syncing;
    }
  }

  /**
   * Replaces the content by `entries`, which must not change meanwhile, plus later appends. A crash
   * leaves the old content or the new; a MeshError `io` leaves the old. Must not be called while
   * `isRewriting`.
   */
  rewrite(entries: readonly object[]): Promise<void> {
    assert(!this.#isClosed, 'rewrote a journal that was closed');
    assert(this.#rewriting === null, 'the journal is being rewritten already');
    this.#rewriting = this.#rewrite([...entries]).finally(() => {
      this.#rewriting = null;
      this.#rewriteBacklog = [];
    });
    return this.#rewriting;
  }

  /** Finishes what is under way and closes the file. Nothing may be called afterwards. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    // Failures are ignored here: the callers of `rewrite` and `sync` get them.
    await Promise.allSettled([this.#rewriting]);
    // A `sync` that has waited for one flush begins the next.
    while (this.#syncing !== null) await Promise.allSettled([this.#syncing]);
    closeSync(this.#fd);
  }

  async #forceFileToDisk(): Promise<void> {
    const coveredCount = this.#appendedCount;
    try {
      await forceToDisk(this.#fd);
      this.#syncedCount = Math.max(this.#syncedCount, coveredCount);
    } catch (error) {
      throw ioError(`the journal ${this.#path} cannot be forced to the disk`, error);
    } finally {
      this.#syncing = null;
    }
  }

  async #rewrite(entries: readonly object[]): Promise<void> {
    const temporary = temporaryOf(this.#path);
    let fd: number | null = null;
    try {
      // In append mode, the record after one that was cut off follows without a gap.
      fd = openSync(temporary, 'ax', FILE_MODE);
      let bytes = await writeEntries(fd, entries);
      for (let pass = 1; this.#rewriteBacklog.length > 0 || pass === 1; pass += 1) {
        bytes += writeWhole(fd, Buffer.concat(this.#rewriteBacklog.splice(0)));
        if (pass < REWRITE_PASSES_MAX) await forceToDisk(fd);
        else fsyncSync(fd);
      }
      // Nothing can be appended between the check above and this exchange, since no other code runs
      // in between.
      renameSync(temporary, this.#path);
      const oldFd = this.#fd;
      this.#fd = fd;
      fd = null;
      this.bytes = bytes;
      this.#hasTornEnd = false;
      this.#syncedCount = this.#appendedCount;
      await Promise.allSettled([this.#syncing]);
      closeSync(oldFd);
      flushPath(dirname(this.#path));
    } catch (error) {
      if (fd !== null) {
        closeSync(fd);
        rmSync(temporary, { force: true });
      }
      throw ioError(`the journal ${this.#path} cannot be rewritten`, error);
    }
  }

  #cutTornEnd(): void {
    ftruncateSync(this.#fd, this.bytes);
    this.#hasTornEnd = false;
  }

  /**
   * Cuts off what a failed append has written, or leaves that to the next append.
   * @returns the error to throw
   */
  #undoAppend(error: unknown): MeshError {
    const what = `the journal ${this.#path} cannot be written`;
    try {
      this.#cutTornEnd();
    } catch (cutError) {
      return ioError(
        `${what}, and what was written of the record cannot be cut off: ${messageOf(cutError)}`,
        error,
      );
    }
    return fileFault(error, this.#path) ?? ioError(what, error);
  }
}

/**
 * Lets other code run between slices.
 * @returns the number of bytes written
 */
async function writeEntries(fd: number, entries: readonly object[]): Promise<number> {
  let bytes = 0;
  let bytesAtPause = 0;
  for (const entry of entries) {
    bytes += writeWhole(fd, encodeEntry(entry));
    if (bytes - bytesAtPause < REWRITE_SLICE_BYTES) continue;
    bytesAtPause = bytes;
    await nextTurn();
  }
  return bytes;
}

const temporaryOf = (path: string): string => `${path}.new`;

const ioError = (what: string, error: unknown): MeshError =>
  new MeshError('io', `${what}: ${messageOf(error)}`, error);
