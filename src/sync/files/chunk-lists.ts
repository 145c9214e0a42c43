import { rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { z } from 'zod';
import { ifThere, namesIn, NO_ROOM } from '../../platform/files/if-there.ts';
import { readJsonFile, writeJsonFile } from '../../platform/files/json-file.ts';
import { makeRoom } from '../../platform/storage/room.ts';
import { TREE_ANSWERS } from '../../protocol/sync/tree-calls.ts';
import type { ListedChunk } from './chunker.ts';

const chunkSchema = TREE_ANSWERS.chunks.unwrap().element;
const listSchema = z.array(chunkSchema.extend({ crc: z.uint32().optional() }));

/** A list takes about 350 KiB for each GiB of its file. */
const LISTS_MAX = 64;
const CHUNK_TEXT_BYTES = 128;

/**
 * Caches the chunk lists of the large files that were sent last, by file hash, so that no node has
 * to split the old version into chunks again. A list is only a hint: a node checks the hash of each
 * file that it assembles from one. If that fails, as after a collision of CRCs, the next try uses
 * the node's own list, which has none, and replaces the list that the failed try has kept.
 */
export class ChunkLists {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Null if there is no list, or an unreadable one. */
  get(hash: string | null = null): readonly ListedChunk[] | null {
    if (hash === null) return null;
    const read = readJsonFile(join(this.#folder, hash), listSchema);
    return read.ok ? (read.value as readonly ListedChunk[] | null) : null;
  }

  /** On a full disk nothing is kept. */
  keep(hash: string, chunks: readonly ListedChunk[]): void {
    this.#makeRoomForOne();
    if (!makeRoom(dirname(this.#folder), chunks.length * CHUNK_TEXT_BYTES)) return;
    const write = (): void =>
      writeJsonFile(join(this.#folder, hash), chunks, { makesFolder: true });
    ifThere(write, NO_ROOM);
  }

  #makeRoomForOne(): void {
    const newestFirst = namesIn(this.#folder)
      .map((name) => join(this.#folder, name))
      .toSorted((one, other) => statSync(other).mtimeMs - statSync(one).mtimeMs);
    for (const path of newestFirst.slice(LISTS_MAX - 1)) rmSync(path);
  }

  drop(hash: string | null = null): void {
    if (hash !== null) rmSync(join(this.#folder, hash), { force: true });
  }
}
