// Reads a change pack: the file in which protocols 1 and 2 stored what a job had changed.
//
//   pack  := "MWCP" 1, length of the lists (u32, big endian), entries, deleted paths, …, block*
//   entry := kind (0 file, 1 link, 2 folder), path, (file | target of the link | nothing)
//   path  := how many bytes it shares with the one before, length of the rest, the rest
//   file  := size, mode, mtime, hash, and for a large one (hash, size)* of its pieces
//   block := is compressed (u8), count (u32), length of the body (u32), (hash, size u32)*, body
//
// Each list begins with its length. Numbers are LEB128, or little-endian where a size is given.
import { hash } from 'node:crypto';
import { fstatSync } from 'node:fs';
import { brotliDecompressSync } from 'node:zlib';
import { readAt } from '../../platform/files/descriptors.ts';
import { MIB } from '../../util/index.ts';

const MAGIC = 'MWCP\x01';
/** The head of the pack has this size, and so has that of each block. */
const HEAD_BYTES = 9;
const HASH_BYTES = 32;
const PIECE_HEAD_BYTES = HASH_BYTES + 4;
const PIECE_BYTES_MAX = 2 * MIB;
const BLOCK_BYTES_MAX = 3 * MIB;

export interface PackedFile {
  readonly kind: 'file';
  readonly path: string;
  readonly mode: number;
  /** The hashes of the pieces of its content, in order. */
  readonly pieces: readonly string[];
}

/** Paths and targets have one character for each byte. */
export type PackedEntry =
  | PackedFile
  | { readonly kind: 'link'; readonly path: string; readonly target: string }
  | { readonly kind: 'folder'; readonly path: string };

interface Block {
  readonly isCompressed: boolean;
  readonly bodyAt: number;
  readonly bodyBytes: number;
}

/** Where a piece lies in the decompressed body of its block. */
interface Place {
  readonly block: Block;
  readonly start: number;
  readonly end: number;
}

export class ChangePack {
  readonly changed: readonly PackedEntry[];
  readonly deleted: readonly string[];
  readonly #fd: number;
  readonly #size: number;
  readonly #places = new Map<string, Place>();
  /** One block holds many small files, so the last one is kept. */
  #last: { readonly block: Block; readonly body: Buffer } | null = null;

  /** @throws if the lists are damaged. Damage behind them affects only single files */
  constructor(fd: number) {
    this.#fd = fd;
    this.#size = fstatSync(fd).size;
    const head = this.#read(0, HEAD_BYTES);
    if (head.toString('latin1', 0, MAGIC.length) !== MAGIC) throw new Error('it is no change pack');

    const listBytes = head.readUInt32BE(MAGIC.length);
    const lists = new ListReader(this.#read(HEAD_BYTES, listBytes));
    this.changed = lists.list(() => lists.entry());
    this.deleted = lists.list(() => lists.path());

    let at = HEAD_BYTES + listBytes;
    while (at + HEAD_BYTES <= this.#size) at = this.#noteBlock(at);
  }

  /** @throws if a piece is missing or damaged */
  *contentOf({ pieces }: PackedFile): Generator<Buffer> {
    for (const piece of pieces) {
      const place = this.#places.get(piece);
      if (place === undefined) throw new Error('its content is missing');
      const bytes = this.#bodyOf(place.block).subarray(place.start, place.end);
      if (hash('sha256', bytes, 'hex') !== piece) throw new Error('its content is damaged');
      yield bytes;
    }
  }

  /** @returns where the next block begins */
  #noteBlock(at: number): number {
    const head = this.#read(at, HEAD_BYTES);
    const heads = this.#read(at + HEAD_BYTES, head.readUInt32LE(1) * PIECE_HEAD_BYTES);
    const bodyAt = at + HEAD_BYTES + heads.length;
    const block = { isCompressed: head[0] === 1, bodyAt, bodyBytes: head.readUInt32LE(5) };

    let start = 0;
    for (let row = 0; row + PIECE_HEAD_BYTES <= heads.length; row += PIECE_HEAD_BYTES) {
      const end = start + heads.readUInt32LE(row + HASH_BYTES);
      this.#places.set(heads.toString('hex', row, row + HASH_BYTES), { block, start, end });
      start = end;
    }
    return bodyAt + block.bodyBytes;
  }

  #bodyOf(block: Block): Buffer {
    if (this.#last?.block === block) return this.#last.body;
    const stored = this.#read(block.bodyAt, block.bodyBytes);
    const limit = { maxOutputLength: BLOCK_BYTES_MAX };
    this.#last = { block, body: block.isCompressed ? brotliDecompressSync(stored, limit) : stored };
    return this.#last.body;
  }

  /** A damaged length must not take more memory than the file has bytes. */
  #read(at: number, bytes: number): Buffer {
    return readAt(this.#fd, at, Math.min(bytes, this.#size - at));
  }
}

class ListReader {
  readonly #bytes: Buffer;
  #at = 0;
  #lastPath = '';

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  list<T>(readItem: () => T): T[] {
    const items: T[] = [];
    for (let left = this.#number(); left > 0; left--) items.push(readItem());
    return items;
  }

  path(): string {
    const path = this.#lastPath.slice(0, this.#number()) + this.#text(this.#number());
    const isInside = path.split('/').every((name) => !['', '.', '..'].includes(name));
    if (!isInside) throw new Error('a path leads out of the project');
    this.#lastPath = path;
    return path;
  }

  entry(): PackedEntry {
    const kind = this.#number();
    const path = this.path();
    if (kind === 2) return { kind: 'folder', path };
    if (kind === 1) return { kind: 'link', path, target: this.#text(this.#number()) };

    const size = this.#number();
    const mode = this.#number();
    // The time is passed over, so that build tools take a copy of the file for new.
    this.#number();
    const whole = this.#text(HASH_BYTES, 'hex');
    if (size <= PIECE_BYTES_MAX)
      return { kind: 'file', path, mode, pieces: size > 0 ? [whole] : [] };

    const pieces: string[] = [];
    for (let left = size; left > 0; left -= this.#number())
      pieces.push(this.#text(HASH_BYTES, 'hex'));
    return { kind: 'file', path, mode, pieces };
  }

  #number(): number {
    let value = 0;
    for (let scale = 1, group = 0x80; group >= 0x80; scale *= 0x80) {
      group = this.#text(1).charCodeAt(0);
      value += (group % 0x80) * scale;
    }
    return value;
  }

  #text(length: number, encoding: BufferEncoding = 'latin1'): string {
    const start = this.#at;
    this.#at += length;
    if (this.#at > this.#bytes.length) throw new Error('its list of files ends too early');
    return this.#bytes.toString(encoding, start, this.#at);
  }
}
