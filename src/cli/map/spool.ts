import { closeSync, mkdtempSync, openSync, readSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { GIB, HeadAndTail, KIB, MeshError, MIB, systemCodeOf } from '../../util/index.ts';
import { writeWhole } from '../../platform/files/descriptors.ts';
import { makeRoom } from '../../platform/storage/room.ts';
import type { JobEvent, OutputHandler } from '../../client/types.ts';
import type { JobOutput } from '../../client/batch/batch-job.ts';
import type { LinkReporter } from '../run/live-notices.ts';

interface SpoolLimits {
  readonly memoryBytesMax: number;
  readonly fileBytesMax: number;
}

const LIMITS: SpoolLimits = { memoryBytesMax: 16 * MIB, fileBytesMax: 2 * GIB };
/**
 * If the disk is full and the jobs must not be blocked, the memory limit is multiplied by this
 * factor.
 */
const OVERFLOW_FACTOR = 32;
const BLOCK_BYTES = 64 * KIB;
const DISK_FULL_CODES = ['ENOSPC', 'EDQUOT', 'EFBIG'];

type Piece =
  | { readonly kind: 'memory'; readonly bytes: Uint8Array }
  | { readonly kind: 'block'; readonly block: number; readonly size: number };

/**
 * Buffers the output of `map`'s jobs until it is printed, in memory or a temporary file. If both
 * are full, the jobs are blocked. But the job to print next may need their slots, so until it has
 * begun, the spool exceeds its limits.
 */
export class Spool {
  /**
   * Set by the caller: whether the job to print next has not begun. Call `wake` when this becomes
   * true.
   */
  mustOverflow: () => boolean = () => false;
  /** Whether `keep` has run out of space, and none has been freed since. */
  full = false;
  readonly #limits: SpoolLimits;
  #memoryBytes = 0;
  #file: { readonly folder: string; readonly fd: number } | null = null;
  #blocksInFile = 0;
  readonly #freeBlocks: number[] = [];
  /** How many blocks fit on the disk; known once the disk has been full. */
  #blocksOnFullDisk = Number.POSITIVE_INFINITY;
  #waiting: (() => void)[] = [];
  #onFull: () => void = () => undefined;

  constructor(limits: SpoolLimits = LIMITS) {
    this.#limits = limits;
  }

  /**
   * Calls `listener` when the spool is full, or at once if it is already. Replaces earlier
   * listeners.
   */
  whenFull(listener: () => void): void {
    this.#onFull = listener;
    if (this.full) listener();
  }

  /**
   * Stores a piece of output of at most BLOCK_BYTES.
   * @returns null if there is no space
   */
  keep(bytes: Uint8Array): Piece | null {
    const { memoryBytesMax, fileBytesMax } = this.#limits;
    const piece =
      this.#keepInMemory(bytes, memoryBytesMax) ??
      this.#keepInFile(bytes, fileBytesMax / BLOCK_BYTES);
    if (piece !== null) return piece;

    this.full = true;
    this.#onFull();
    if (!this.mustOverflow()) return null;
    return (
      this.#keepInFile(bytes, this.#blocksOnFullDisk) ??
      this.#keepInMemory(bytes, OVERFLOW_FACTOR * memoryBytesMax)
    );
  }

  #keepInMemory(bytes: Uint8Array, bytesMax: number): Piece | null {
    if (this.#memoryBytes + bytes.byteLength > bytesMax) return null;
    this.#memoryBytes += bytes.byteLength;
    return { kind: 'memory', bytes };
  }

  free(piece: Piece): void {
    if (piece.kind === 'memory') this.#memoryBytes -= piece.bytes.byteLength;
    else this.#freeBlocks.push(piece.block);
    this.full = false;
    this.wake();
  }

  #keepInFile(bytes: Uint8Array, blocksMax: number): Piece | null {
    const mayGrow = this.#blocksInFile < Math.min(blocksMax, this.#blocksOnFullDisk);
    const block = this.#freeBlocks.pop() ?? (mayGrow ? this.#blocksInFile : null);
    if (block === null) return null;

    try {
      this.#file ??= openFile();
      if (block === this.#blocksInFile && !makeRoom(this.#file.folder, BLOCK_BYTES)) {
        this.#blocksOnFullDisk = this.#blocksInFile;
        return null;
      }
      writeWhole(this.#file.fd, bytes, block * BLOCK_BYTES);
    } catch (error) {
      const wasReused = block < this.#blocksInFile;
      if (wasReused) this.#freeBlocks.push(block);
      if (!DISK_FULL_CODES.includes(systemCodeOf(error))) throw error;
      this.#blocksOnFullDisk = this.#blocksInFile;
      return null;
    }

    if (block === this.#blocksInFile) this.#blocksInFile += 1;
    return { kind: 'block', block, size: bytes.byteLength };
  }

  read(piece: Piece): Uint8Array {
    if (piece.kind === 'memory') return piece.bytes;
    const bytes = Buffer.alloc(piece.size);
    if (this.#file !== null)
      readSync(this.#file.fd, bytes, 0, piece.size, piece.block * BLOCK_BYTES);
    return bytes;
  }

  /**
   * Settles when there may be space again. Rejects if even the overflow is full, since the wait
   * might never end.
   */
  whenSpaceIsFree(): Promise<void> {
    if (!this.mustOverflow()) return new Promise((resolve) => this.#waiting.push(resolve));
    return Promise.reject(
      new MeshError('io', `it was ended, since its output has no room in ${tmpdir()}: set TMPDIR`),
    );
  }

  wake(): void {
    for (const wake of this.#waiting.splice(0)) wake();
  }

  close(): void {
    const file = this.#file;
    this.#file = null;
    if (file === null) return;
    closeSync(file.fd);
    rmSync(file.folder, { recursive: true, force: true });
  }
}

function openFile(): { folder: string; fd: number } {
  const folder = mkdtempSync(join(tmpdir(), 'meshwork-map-'));
  return { folder, fd: openSync(join(folder, 'output'), 'wx+', 0o600) };
}

/**
 * One output stream of a job. Its bytes are buffered until `drain` is called, and passed straight
 * on after that.
 */
export class SpooledOutput {
  readonly #spool: Spool;
  #pieces: Piece[] = [];
  #buffer = new HeadAndTail(BLOCK_BYTES, 0);
  /**
   * Set while a `push` waits for space. Later pushes wait for this promise, which keeps their
   * order.
   */
  #blocked: Promise<void> | null = null;
  #write: OutputHandler | null = null;
  #discarded = false;

  constructor(spool: Spool) {
    this.#spool = spool;
  }

  /**
   * Takes output; bytes that are kept are copied.
   * @returns a promise if the sender must wait
   */
  push(bytes: Uint8Array): void | Promise<void> {
    if (this.#discarded) return;
    if (this.#blocked !== null) return this.#keepOrWriteLater(bytes.slice());
    if (this.#write !== null) return this.#write(bytes);
    const taken = this.#keep(bytes);
    if (taken < bytes.byteLength) return this.#keepOrWriteLater(bytes.slice(taken));
  }

  #keepOrWriteLater(bytes: Uint8Array): Promise<void> {
    const handled = this.#keepOrWriteAfter(this.#blocked, bytes);

    const unblock = (): void => {
      if (this.#blocked === blocked) this.#blocked = null;
    };
    // A failure is reported to the sender of these bytes, and not to later ones.
    const blocked = handled.then(unblock, unblock);
    this.#blocked = blocked;
    return handled;
  }

  async #keepOrWriteAfter(earlier: Promise<void> | null, bytes: Uint8Array): Promise<void> {
    await earlier;
    for (let at = 0; at < bytes.byteLength && !this.#discarded;) {
      if (this.#write !== null) return this.#write(bytes.subarray(at));
      at += this.#keep(bytes.subarray(at));
      if (at < bytes.byteLength) await this.#spool.whenSpaceIsFree();
    }
  }

  /**
   * Stores as many bytes as fit.
   * @returns how many
   */
  #keep(bytes: Uint8Array): number {
    for (let at = 0; at < bytes.byteLength;) {
      if (this.#buffer.totalBytes === BLOCK_BYTES && !this.#moveToSpool()) return at;
      const fitting = bytes.subarray(at, at + BLOCK_BYTES - this.#buffer.totalBytes);
      this.#buffer.push(fitting);
      at += fitting.byteLength;
    }
    return bytes.byteLength;
  }

  #moveToSpool(): boolean {
    const piece = this.#spool.keep(this.#buffer.kept().head);
    if (piece === null) return false;
    this.#pieces.push(piece);
    this.#buffer = new HeadAndTail(BLOCK_BYTES, 0);
    return true;
  }

  /** Called when the job has ended: moves the rest of the buffer to the spool. */
  seal(): void {
    if (this.#buffer.totalBytes > 0 && this.#write === null) this.#moveToSpool();
  }

  /** Writes all that was kept, in order. Later output is written at once. */
  drain(write: OutputHandler): Promise<void> {
    const flushed = this.#flush(write);
    this.#write = (bytes) => flushed.then(() => write(bytes));
    this.#spool.wake();
    return flushed;
  }

  async #flush(write: OutputHandler): Promise<void> {
    const last = this.#buffer.kept().head;
    const pieces = this.#pieces.splice(0);
    this.#buffer = new HeadAndTail(BLOCK_BYTES, 0);
    for (const [index, piece] of pieces.entries()) {
      try {
        await write(this.#spool.read(piece));
      } catch (error) {
        for (const rest of pieces.slice(index)) this.#spool.free(rest);
        throw error;
      }
      this.#spool.free(piece);
    }
    if (last.byteLength > 0) await write(last);
  }

  /** Drops what was kept, and all that comes later. */
  discard(): void {
    this.#discarded = true;
    for (const piece of this.#pieces.splice(0)) this.#spool.free(piece);
    this.#buffer = new HeadAndTail(BLOCK_BYTES, 0);
    this.#spool.wake();
  }
}

export class SpooledJob implements JobOutput {
  readonly stdout: SpooledOutput;
  readonly stderr: SpooledOutput;
  readonly onEvent: (event: JobEvent) => void;

  /** @param announce gets the notices that must not wait for the job's end */
  constructor(spool: Spool, announce: (notice: string) => void, linkReporter: LinkReporter) {
    this.onEvent = (event) => {
      linkReporter.onEvent(event);
      if (event.kind === 'state' && event.notice !== undefined) announce(event.notice);
    };
    this.stdout = new SpooledOutput(spool);
    this.stderr = new SpooledOutput(spool);
  }

  readonly onStdout = (bytes: Uint8Array): void | Promise<void> => this.stdout.push(bytes);
  readonly onStderr = (bytes: Uint8Array): void | Promise<void> => this.stderr.push(bytes);
  readonly discard = (): void => {
    this.stdout.discard();
    this.stderr.discard();
  };
}
