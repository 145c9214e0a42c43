import { createHash } from 'node:crypto';
import {
  closeSync,
  fstatSync,
  fsyncSync,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
  type Stats,
} from 'node:fs';
import { dirname } from 'node:path';
import { readAt, writeWhole } from '../../../platform/files/descriptors.ts';
import {
  type Chunk,
  CHUNK_BYTES_MAX,
  type ObjectHash,
  type TreePath,
  WHOLE_FILE_BYTES_MAX,
} from '../../../protocol/sync/manifest.ts';
import { hashOf, openRegular, withReadable } from '../../../sync/files/file-content.ts';
import { TimeSlice } from '../../../sync/files/time-slice.ts';
import { PRIVATE_FOLDER_MODE } from '../../../sync/trees/tree.ts';
import { type ChangeList, encodeChangeList } from '../../packs/change-pack.ts';
import { type FileEntry, MTIME_MS_MAX } from '../../packs/manifest-codec.ts';
import { encodeBlock } from '../../packs/object-pack.ts';
import type { TreeReader } from './tree-reader.ts';

/**
 * Writes a change pack. It begins with a list of all hashes, so contents are buffered in an
 * unlinked file first.
 */
export class PackWriter {
  readonly #file: string;
  readonly #bufferFd: number;
  /** The hashes of the objects in the buffer. */
  readonly #written = new Set<string>();
  #bufferedBytes = 0;

  constructor(file: string) {
    this.#file = file;
    mkdirSync(dirname(file), { recursive: true, mode: PRIVATE_FOLDER_MODE });
    this.#bufferFd = openSync(`${file}.tmp`, 'w+', 0o600);
    rmSync(`${file}.tmp`);
  }

  /**
   * Adds a file's content. If the file differs from `stat` while it is read, adds nothing and
   * returns null.
   */
  async add(reader: TreeReader, path: TreePath, stat: Stats): Promise<FileEntry | null> {
    const gitIndex = reader.indexAt(path, stat);
    const where = reader.folders.find(path);
    const opened = where === null ? null : withReadable(where, stat.mode, () => openRegular(where));
    if (opened === null) return null;

    const bytesBefore = this.#bufferedBytes;
    const added: string[] = [];
    let entry: FileEntry | null = null;
    try {
      const size = gitIndex?.length ?? stat.size;
      const chunkBytes = size > WHOLE_FILE_BYTES_MAX ? CHUNK_BYTES_MAX : size;
      const sum = createHash('sha256');
      const chunks: Chunk[] = [];
      // Even an empty file has one object.
      for (let at = 0; at < size || chunks.length === 0; at += chunkBytes) {
        const bytes =
          gitIndex?.subarray(at, at + chunkBytes) ??
          readAt(opened.fd, at, Math.min(chunkBytes, size - at));
        const hash = hashOf(bytes);
        sum.update(bytes);
        chunks.push({ hash, size: bytes.length });
        if (this.#addObject(hash, bytes)) added.push(hash);
        if (reader.timeSlice.isOver()) await reader.timeSlice.pause();
      }

      const statAfter = fstatSync(opened.fd);
      const hasChangedMeanwhile =
        statAfter.size !== stat.size ||
        statAfter.mtimeMs !== stat.mtimeMs ||
        statAfter.ino !== stat.ino;
      if (hasChangedMeanwhile) return null;

      const mtimeMs = Math.min(Math.max(0, Math.floor(stat.mtimeMs)), MTIME_MS_MAX);
      const isOneObject = chunkBytes === size;
      const content = {
        hash: sum.digest('hex') as ObjectHash,
        chunks: isOneObject ? null : chunks,
      };
      entry = { kind: 'file', path, size, mode: stat.mode & 0o777, mtimeMs, ...content };
      return entry;
    } finally {
      closeSync(opened.fd);
      if (entry === null) this.#takeBack(added, bytesBefore);
    }
  }

  /** Writes the pack atomically and flushes it to the disk, since the job's result refers to it. */
  async finish(
    list: ChangeList,
  ): Promise<{ readonly pack_bytes: number; readonly pack_sha256: string }> {
    const head = encodeChangeList(list);
    const sum = createHash('sha256').update(head);
    const slice = new TimeSlice();

    const fd = openSync(`${this.#file}.tmp`, 'w', 0o600);
    try {
      writeWhole(fd, head);
      for (let at = 0; at < this.#bufferedBytes; at += CHUNK_BYTES_MAX) {
        const bytes = readAt(
          this.#bufferFd,
          at,
          Math.min(CHUNK_BYTES_MAX, this.#bufferedBytes - at),
        );
        writeWhole(fd, bytes);
        sum.update(bytes);
        if (slice.isOver()) await slice.pause();
      }

      fsyncSync(fd);
      renameSync(`${this.#file}.tmp`, this.#file);
      return { pack_bytes: head.length + this.#bufferedBytes, pack_sha256: sum.digest('hex') };
    } finally {
      closeSync(fd);
      rmSync(`${this.#file}.tmp`, { force: true });
    }
  }

  close(): void {
    closeSync(this.#bufferFd);
  }

  /** Forgets the objects that were added last. The next ones overwrite them in the buffer. */
  #takeBack(hashes: readonly string[], bytesBefore: number): void {
    this.#bufferedBytes = bytesBefore;
    for (const hash of hashes) this.#written.delete(hash);
  }

  /**
   * Each object is a block of its own.
   * @returns false if the pack has it already
   */
  #addObject(hash: ObjectHash, bytes: Uint8Array): boolean {
    if (this.#written.has(hash)) return false;
    const block = encodeBlock([{ hash, bytes }]);
    writeWhole(this.#bufferFd, block, this.#bufferedBytes);
    this.#bufferedBytes += block.length;
    this.#written.add(hash);
    return true;
  }
}
