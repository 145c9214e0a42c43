import { createHash } from 'node:crypto';
import { closeSync, fstatSync, fsyncSync, mkdirSync, openSync, renameSync, rmSync, type Stats } from 'node:fs';
import { dirname } from 'node:path';
import { GIB } from '../../../util/index.ts';
import { type ChangeList, encodeChangeList } from '../../packs/change-pack.ts';
import {
  type Chunk,
  CHUNK_BYTES_MAX,
  type ObjectHash,
  type TreePath,
  WHOLE_FILE_BYTES_MAX,
} from '../../../protocol/sync/manifest.ts';
import { encodeBlock } from '../../packs/object-pack.ts';
import { hashOf, openRegular, withReadable } from '../../../sync/files/file-content.ts';
import { readAt, writeWhole } from '../../../platform/file-bytes.ts';
import { TimeSlice } from '../../../sync/files/time-slice.ts';
import { PRIVATE_FOLDER_MODE } from '../../../sync/trees/tree.ts';
import type { TreeReader } from './tree-reader.ts';
import { type FileEntry, MTIME_MS_MAX } from '../../packs/manifest-entries.ts';

/** Larger files stay in the tree. A job can make a sparse file of any size in an instant. */
export const FILE_BYTES_MAX = 16 * GIB;

/** Writes a change pack. Its list comes first and names all hashes, so the objects wait in a file without a name. */
export class PackWriter {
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

  /** Adds a file's content. If the file differs from `stat` while it is read, adds nothing and returns null. */
  async add(reader: TreeReader, path: TreePath, stat: Stats): Promise<FileEntry | null> {
    const index = reader.indexAt(path, stat);
    const where = reader.folders.find(path);
    const open = where === null ? null : withReadable(where, stat.mode, () => openRegular(where));
    if (open === null) return null;
    const [bytesBefore, added] = [this.#bytes, new Array<string>()];
    let entry: FileEntry | null = null;
    try {
      const size = index?.length ?? stat.size;
      const step = size > WHOLE_FILE_BYTES_MAX ? CHUNK_BYTES_MAX : size;
      const [sum, chunks] = [createHash('sha256'), new Array<Chunk>()];
      for (let at = 0; at < size || chunks.length === 0; at += step) {
        const bytes = index?.subarray(at, at + step) ?? readAt(open.fd, at, Math.min(step, size - at));
        const hash = hashOf(bytes);
        sum.update(bytes);
        chunks.push({ hash, size: bytes.length });
        if (this.#addObject(hash, bytes)) added.push(hash);
        if (reader.turn.isOver()) await reader.turn.pass();
      }
      const now = fstatSync(open.fd);
      if (now.size !== stat.size || now.mtimeMs !== stat.mtimeMs || now.ino !== stat.ino) return null;
      const mtimeMs = Math.min(Math.max(0, Math.floor(stat.mtimeMs)), MTIME_MS_MAX);
      const content = { hash: sum.digest('hex') as ObjectHash, chunks: step === size ? null : chunks };
      return (entry = { kind: 'file', path, size, mode: stat.mode & 0o777, mtimeMs, ...content });
    } finally {
      closeSync(open.fd);
      if (entry === null) this.#bytes = bytesBefore;
      if (entry === null) for (const hash of added) this.#written.delete(hash);
    }
  }

  /** Writes all or nothing, and forces it to the disk, since the job's result refers to it. */
  async finish(list: ChangeList): Promise<{ readonly pack_bytes: number; readonly pack_sha256: string }> {
    const head = encodeChangeList(list);
    const [sum, turn] = [createHash('sha256').update(head), new TimeSlice()];
    const fd = openSync(`${this.#file}.tmp`, 'w', 0o600);
    try {
      writeWhole(fd, head);
      for (let at = 0; at < this.#bytes; at += CHUNK_BYTES_MAX) {
        const bytes = readAt(this.#objects, at, Math.min(CHUNK_BYTES_MAX, this.#bytes - at));
        writeWhole(fd, bytes);
        sum.update(bytes);
        if (turn.isOver()) await turn.pass();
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

  /** Each object is a block of its own. @returns false if the pack has it already */
  #addObject(hash: ObjectHash, bytes: Uint8Array): boolean {
    if (this.#written.has(hash)) return false;
    const block = encodeBlock([{ hash, bytes }]);
    writeWhole(this.#objects, block, this.#bytes);
    this.#bytes += block.length;
    this.#written.add(hash);
    return true;
  }
}
