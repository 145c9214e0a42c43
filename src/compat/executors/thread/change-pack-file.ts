// Reads a change pack that was fetched from an old executor. `packs/change-pack.ts` has its format.
import { createHash } from 'node:crypto';
import { fstatSync } from 'node:fs';
import { readAt } from '../../../platform/files/descriptors.ts';
import { shownPath } from '../../../protocol/sync/tree-path.ts';
import { PACK_BYTES_MAX } from '../../../protocol/sync/tree-session.ts';
import { hashSteps } from '../../../sync/files/file-content.ts';
import { TimeSlice } from '../../../sync/files/time-slice.ts';
import { formatSize, MeshError, RecentMap, type Result, sumOf } from '../../../util/index.ts';
import {
  CHANGE_HEAD_BYTES,
  type ChangeList,
  decodeChangeHead,
  decodeChangeList,
} from '../../packs/change-pack.ts';
import type { FileEntry } from '../../packs/manifest-codec.ts';
import { BLOCK_HEAD_BYTES, blockBytes, decodePack } from '../../packs/object-pack.ts';

/**
 * How many decoded blocks stay in memory, up to 2 MiB each. One block holds the contents of many
 * small files.
 */
const BLOCKS_KEPT_MAX = 12;

export class MalformedPack extends MeshError {
  constructor(what: string) {
    super('io', `what came from there is malformed: ${what}`);
  }
}

/** A change pack that came from an executor. All of it is checked before anything is used. */
export class ChangePackFile {
  readonly list: ChangeList;
  readonly #fd: number;
  /** Where the block of each object begins. */
  readonly #offsets = new Map<string, number>();
  readonly #blocks = new RecentMap<number, ReadonlyMap<string, Uint8Array>>(BLOCKS_KEPT_MAX);

  private constructor(fd: number, list: ChangeList) {
    this.#fd = fd;
    this.list = list;
  }

  /**
   * Validates a pack.
   * @param bytesMax limits the unpacked size, as files may share objects
   * @throws MalformedPack
   */
  static async check(fd: number, sha256: string, bytesMax: number): Promise<ChangePackFile> {
    const slice = new TimeSlice();
    const { hash } = await slice.runInSlices(hashSteps(fd));
    if (hash !== sha256) throw new MalformedPack('it has another hash than was announced');

    const listBytes = valueOf(decodeChangeHead(readAt(fd, 0, CHANGE_HEAD_BYTES)));
    const list = valueOf(decodeChangeList(readAt(fd, CHANGE_HEAD_BYTES, listBytes)));
    const files = list.changed.filter((entry) => entry.kind === 'file');
    const unpackedBytes = sumOf(files, ({ size }) => size);
    if (unpackedBytes > bytesMax)
      throw new MeshError(
        'io',
        `its files have more than ${formatSize(bytesMax)} (workspaces.quota_bytes)`,
      );

    const pack = new ChangePackFile(fd, list);
    await slice.runInSlices(pack.#findObjects(CHANGE_HEAD_BYTES + listBytes));
    await slice.runInSlices(pack.#checkHashes(files));
    return pack;
  }

  /** Yields a file's content, object by object. */
  *piecesOf(entry: FileEntry): Generator<Uint8Array> {
    if (entry.size === 0) return;

    for (const { hash, size } of entry.chunks ?? [entry]) {
      const offset = this.#offsets.get(hash);
      const bytes = offset === undefined ? undefined : this.#blockAt(offset).get(hash);
      if (bytes?.length !== size)
        throw new MalformedPack(`it lacks the content of ${shownPath(entry.path)}`);
      yield bytes;
    }
  }

  /** Reads all blocks from this offset on, and notes in which one each object is. */
  *#findObjects(from: number): Generator<void, void> {
    const { size } = fstatSync(this.#fd);
    for (let start = from; start < size; start += this.#lengthAt(start)) {
      for (const hash of this.#blockAt(start).keys()) this.#offsets.set(hash, start);
      yield;
    }
  }

  *#checkHashes(files: readonly FileEntry[]): Generator<void, void> {
    for (const file of files) {
      const hash = createHash('sha256');
      for (const piece of this.piecesOf(file)) yield void hash.update(piece);
      if (hash.digest('hex') !== file.hash)
        throw new MalformedPack(`${shownPath(file.path)} does not fit its hash`);
    }
  }

  #lengthAt(offset: number): number {
    const bytes = blockBytes(readAt(this.#fd, offset, BLOCK_HEAD_BYTES));
    if (bytes === null || bytes > PACK_BYTES_MAX)
      throw new MalformedPack(`no block begins at byte ${offset}`);
    return bytes;
  }

  #blockAt(offset: number): ReadonlyMap<string, Uint8Array> {
    const cached = this.#blocks.get(offset);
    if (cached !== undefined) return cached;

    const block = valueOf(decodePack(readAt(this.#fd, offset, this.#lengthAt(offset))));
    const objects = new Map(block.map(({ hash, bytes }) => [hash, bytes]));
    this.#blocks.set(offset, objects);
    return objects;
  }
}

function valueOf<T>(result: Result<T, string>): T {
  if (!result.ok) throw new MalformedPack(result.error);
  return result.value;
}
