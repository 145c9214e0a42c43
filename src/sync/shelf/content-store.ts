import { constants, mkdirSync, openSync, readdirSync, renameSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { addCount, MIB, sumOf, totalOf } from '../../util/index.ts';
import { isText, TEXT_BYTES_MAX } from '../rules/round/merge-kinds.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import type { Chunk } from '../../protocol/sync/chunks.ts';
import { hashOf } from '../files/file-content.ts';
import { closing, readAt, writeWhole } from '../../platform/files/descriptors.ts';
import { copyWithHoles, SECTOR_BYTES, writeFileWithHoles } from '../files/sparse-files.ts';
import { StoredMap } from '../files/stored-map.ts';
import { flushPath } from '../../platform/files/replace-file.ts';
import { makeRoom } from '../../platform/storage/room.ts';
import { fileOf, type MaybeEntry } from '../rules/round/path-states.ts';
import { applyDifference, writeDifference } from './difference.ts';

const PACK_BYTES_MAX = 32 * MIB;
/**
 * Once all packs together exceed this size, texts that only a later merge might need are no longer
 * stored.
 */
const TEXTS_BYTES_MAX = 1024 * MIB;
const PACK = /^pack-(\d+)$/;
/** The name of the temporary file into which a large content is copied before it is renamed. */
const COPY = 'copy';
/** The ending of a large content that is stored as its difference to another version. */
const DIFFERENCE = '.difference';
const LARGE = /^([0-9a-f]{64})(?:\.difference)?$/;

type PackLocation = readonly [pack: number, offset: number, size: number];

/**
 * Stores file contents by their hash: agreed texts, which merges need, and all versions that the
 * shelf refers to. Small ones are appended to packs, since a first sync brings thousands; large
 * ones are files of their own.
 */
export class ContentStore {
  readonly #folder: string;
  readonly #index: StoredMap<PackLocation>;
  readonly #packBytes = new Map<number, number>();
  /** The room that each large content takes, by the name of its file. */
  readonly #largeBytes = new Map<string, number>();
  #newestPack = 0;
  /** The contents that the next `flush` appends to the newest pack, by their hash. */
  #unwritten = new Map<string, Uint8Array>();
  /** Those that it appends only if the disk has room. */
  readonly #unwrittenTexts = new Map<string, Uint8Array>();
  /**
   * Packs that have not been fsynced since they were written, so that a power cut might still
   * truncate them.
   */
  readonly #unsynced = new Set<string>();

  constructor(folder: string) {
    this.#folder = folder;
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    this.#index = new StoredMap(join(folder, 'index'));

    for (const name of readdirSync(folder)) {
      const pack = Number(PACK.exec(name)?.[1] ?? -1);
      if (pack >= 0) this.#packBytes.set(pack, statSync(join(folder, name)).size);
      if (LARGE.test(name)) this.#noteLarge(name);
      if (name === COPY) rmSync(join(folder, name));
      this.#newestPack = Math.max(this.#newestPack, pack);
    }
  }

  get bytes(): number {
    const sizes = [...this.#packBytes.values(), ...this.#largeBytes.values()];
    return totalOf(sizes);
  }

  bytesOf(hash: string): number {
    const whole = this.#largeBytes.get(hash) ?? 0;
    const asDifference = this.#largeBytes.get(hash + DIFFERENCE) ?? 0;
    const inPack = this.#index.get(hash)?.[2] ?? 0;
    return whole + asDifference + inPack;
  }

  /** Whether this content is kept, and could be the base of a merge. */
  hasText(hash: string): boolean {
    const bytes = this.read(hash);
    return bytes !== null && isText(bytes);
  }

  has(hash: string): boolean {
    return (
      this.#index.all.has(hash) ||
      statSync(join(this.#folder, hash), { throwIfNoEntry: false }) !== undefined
    );
  }

  /**
   * Stores a content of at most TEXT_BYTES_MAX. The caller must not change `bytes` until `flush`
   * has run.
   */
  keep(hash: string, bytes: Uint8Array): void {
    if (!this.#index.all.has(hash)) this.#add(hash, bytes);
  }

  /**
   * Like `keep`, for what may become the only copy. It verifies a stored copy, which a power cut
   * may have damaged.
   */
  keepVerified(hash: string, bytes: Uint8Array): void {
    if (this.read(hash) === null) return this.#add(hash, bytes);

    // The stored copy may have been written without an fsync.
    const pack = this.#index.get(hash)?.[0] ?? this.#newestPack;
    this.#unsynced.add(this.#pathOf(pack));
  }

  #add(hash: string, bytes: Uint8Array): void {
    if (!this.#unwritten.has(hash)) this.#unwritten.set(hash, bytes);
  }

  /** Like `keep`, for a text that nothing but a later merge needs. It is kept only if there is room. */
  keepForMerges(hash: string, bytes: Uint8Array): void {
    const isWanted = this.#packBytes.size * PACK_BYTES_MAX < TEXTS_BYTES_MAX && isText(bytes);
    if (isWanted && !this.#index.all.has(hash)) this.#unwrittenTexts.set(hash, bytes);
  }

  /**
   * Stores a copy of a large file.
   * @param hasThatHash is called after copying; if it gives false, nothing is stored
   */
  keepFile(hash: string, from: string | Buffer, hasThatHash = (): boolean => true): boolean {
    if (this.has(hash)) return true;

    const temporary = join(this.#folder, COPY);
    copyWithHoles(from, temporary, constants.COPYFILE_FICLONE);
    if (!hasThatHash()) {
      rmSync(temporary);
      return false;
    }

    flushPath(temporary);
    this.#commitCopy(hash);
    return true;
  }

  /**
   * Replaces a large content by its difference to a file with these chunks, if that is much
   * smaller.
   */
  async keepAsDifference(hash: string, base: readonly Chunk[]): Promise<void> {
    const whole = join(this.#folder, hash);
    const isWritten = await writeDifference(whole, base, join(this.#folder, COPY));
    if (!isWritten) return;

    this.#commitCopy(hash + DIFFERENCE);
    this.#dropLargeFile(hash);
  }

  /**
   * Rebuilds a content from its stored difference, as a new file.
   * @returns false if it has no stored difference
   */
  async copyFromDifference(hash: string, baseFd: number, path: string): Promise<boolean> {
    const isKept = this.#largeBytes.has(hash + DIFFERENCE);
    if (isKept) await applyDifference(join(this.#folder, hash + DIFFERENCE), baseFd, path);
    return isKept;
  }

  #commitCopy(name: string): void {
    renameSync(join(this.#folder, COPY), join(this.#folder, name));
    this.#noteLarge(name);
  }

  #noteLarge(name: string): void {
    const { size, blocks } = statSync(join(this.#folder, name));
    this.#largeBytes.set(name, Math.min(size, blocks * SECTOR_BYTES));
  }

  #dropLargeFile(name: string): void {
    rmSync(join(this.#folder, name), { force: true });
    this.#largeBytes.delete(name);
  }

  /**
   * Writes the pending contents.
   * @param mustSync also fsync them, since one may be the user's only copy
   */
  flush(mustSync = false): void {
    const texts = [...this.#unwrittenTexts];
    this.#unwrittenTexts.clear();
    const textBytes = sumOf(texts, ([, bytes]) => bytes.length);
    if (texts.length > 0 && makeRoom(this.#folder, textBytes))
      for (const [hash, bytes] of texts) this.#add(hash, bytes);

    const contents = this.#unwritten;
    this.#unwritten = new Map();
    if (contents.size > 0) this.#write(contents);

    if (!mustSync || this.#unsynced.size === 0) return;
    for (const file of [...this.#unsynced, join(this.#folder, 'index')])
      ifThere(() => flushPath(file));
    this.#unsynced.clear();
  }

  #write(contents: ReadonlyMap<string, Uint8Array>): void {
    const offset = this.#packBytes.get(this.#newestPack) ?? 0;
    const packFile = this.#pathOf(this.#newestPack);
    closing(openSync(packFile, constants.O_WRONLY | constants.O_CREAT, 0o600), (fd) => {
      writeWhole(fd, Buffer.concat([...contents.values()]), offset);
      this.#unsynced.add(packFile);
    });

    let end = offset;
    for (const [hash, { length }] of contents) {
      this.#index.set(hash, [this.#newestPack, end, length]);
      end += length;
    }
    this.#packBytes.set(this.#newestPack, end);
    if (end >= PACK_BYTES_MAX) this.#newestPack += 1;
    this.#index.flush();
  }

  /** The content of this version of a file, as by `read`. Null also if it is no hashed file. */
  readVersion(entry: MaybeEntry): Uint8Array | null {
    return this.read(fileOf(entry)?.hash ?? '');
  }

  /** A content of at most TEXT_BYTES_MAX; null if it is not kept, larger or damaged. */
  read(hash: string): Uint8Array | null {
    const location = this.#index.get(hash);
    if (location === undefined) return null;
    const [pack, offset, size] = location;
    if (size > TEXT_BYTES_MAX) return null;

    const fd = ifThere(() => openSync(this.#pathOf(pack), 'r'));
    if (fd === null) return null;
    const bytes = closing(fd, () => readAt(fd, offset, size));
    return hashOf(bytes) === hash ? bytes : null;
  }

  /**
   * Writes a content to a new file. Only a small one passes through memory, and has its hash checked.
   * @returns null if it is not kept
   */
  copyTo(hash: string, path: string | Buffer): 'verified' | 'unverified' | null {
    const bytes = this.read(hash);
    if (bytes !== null) {
      writeFileWithHoles(path, bytes);
      return 'verified';
    }

    const largeFile = join(this.#folder, hash);
    const copied = ifThere(() => copyWithHoles(largeFile, path, constants.COPYFILE_FICLONE));
    return copied === null ? null : 'unverified';
  }

  dropLarge(isNeeded: (hash: string) => boolean): void {
    for (const name of this.#largeBytes.keys())
      if (!isNeeded(LARGE.exec(name)?.[1] ?? '')) this.#dropLargeFile(name);
  }

  /**
   * Deletes unneeded contents. A pack that is mostly needed is rewritten only to get below
   * `bytesMax`.
   */
  keepOnly(isNeeded: (hash: string) => boolean, bytesMax = Number.POSITIVE_INFINITY): void {
    this.flush();
    this.dropLarge(isNeeded);
    this.#compact(isNeeded, { neededShareMin: 1 / 2 });
    if (this.bytes > bytesMax) this.#compact(isNeeded, { neededShareMin: 1 });
  }

  /** Rewrites the packs of which less than this share is needed. */
  #compact(
    isNeeded: (hash: string) => boolean,
    { neededShareMin }: { neededShareMin: number },
  ): void {
    const neededBytes = new Map<number, number>();
    for (const [hash, [pack, , size]] of this.#index.all) {
      if (isNeeded(hash)) addCount(neededBytes, pack, size);
      else this.#index.delete(hash);
    }

    const wasteful = [...this.#packBytes].filter(
      ([pack, bytes]) => (neededBytes.get(pack) ?? 0) < bytes * neededShareMin,
    );
    // The newest pack may be among them, so their contents move to a new one.
    if (wasteful.length > 0) this.#newestPack += 1;
    for (const [pack] of wasteful) this.#dissolve(pack);
    this.#index.flush();
  }

  /** Moves the contents of a pack to the newest one, and deletes it once they are on the disk. */
  #dissolve(pack: number): void {
    for (const [hash, [packOfHash]] of Array.from(this.#index.all)) {
      if (packOfHash !== pack) continue;
      const bytes = this.read(hash);
      if (bytes === null) this.#index.delete(hash);
      else this.#add(hash, bytes);
    }

    const mustSync = true;
    this.flush(mustSync);
    this.#index.flush();
    rmSync(this.#pathOf(pack));
    this.#packBytes.delete(pack);
  }

  #pathOf(pack: number): string {
    return join(this.#folder, `pack-${pack}`);
  }
}
