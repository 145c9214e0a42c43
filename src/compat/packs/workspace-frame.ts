import { CHANGED_PACK_BYTES_MAX, MANIFEST_BYTES_MAX, PACK_BYTES_MAX } from '../../protocol/sync/tree-session.ts';
import { err, ok, type Result } from '../../util/result.ts';

/**
 * Frames that carry a project's files: `u8 kind | u32 length (big endian) | payload`. First comes at most one MANIFEST
 * or CHANGED, then PACKs, then END. CHANGED is `u32 length of the manifest (big endian) | manifest | pack`, with the
 * objects that the receiver probably lacks. Chunks of the stream may cut frames anywhere.
 */
export const WORKSPACE_FRAME_KINDS = { manifest: 1, pack: 2, end: 3, changed: 4 } as const;
const HEADER_BYTES = 5;
const LENGTH_BYTES = 4;
const CHANGED_BYTES_MAX = LENGTH_BYTES + MANIFEST_BYTES_MAX + CHANGED_PACK_BYTES_MAX;
/** Smaller chunks are collected in blocks. One object per byte would take a hundred times the memory. */
const CHUNK_BYTES_MIN = 8 * 1024;
const BLOCK_BYTES = 64 * 1024;
/** Buffers of used packs that are kept for the next ones: as many as a window holds. */
const SPARES_MAX = 4;
/** Buffers are rounded up to this, so that they fit the next pack, whose length differs a little. */
const MEMORY_STEP_BYTES = 256 * 1024;

export type WorkspaceFrame =
  /** An encoded manifest or difference, compressed. */
  | { readonly kind: 'manifest'; readonly payload: Uint8Array }
  /** A manifest and a pack of at most CHANGED_PACK_BYTES_MAX, as views of the same memory. */
  | { readonly kind: 'changed'; readonly payload: Uint8Array; readonly pack: Uint8Array }
  | { readonly kind: 'pack'; readonly payload: Uint8Array }
  | { readonly kind: 'end' };

export function encodeFrameHeader(kind: WorkspaceFrame['kind'], payloadBytes: number): Uint8Array {
  const header = new Uint8Array(HEADER_BYTES);
  header[0] = WORKSPACE_FRAME_KINDS[kind];
  new DataView(header.buffer).setUint32(1, payloadBytes);
  return header;
}

/** Puts frames together as bytes arrive. Memory for a pack is taken at once, so its bytes are copied only once. */
export class WorkspaceFrameDecoder {
  #pieces: Uint8Array[] = [];
  /** The block that the last piece is a view of, with room for small chunks after that piece. */
  #block: Uint8Array | null = null;
  #storedBytes = 0;
  #pack: { readonly bytes: Uint8Array; filled: number } | null = null;
  #spares: ArrayBufferLike[] = [];
  #stage: 'first' | 'packs' | 'ended' | 'refused' = 'first';

  /** Takes back the buffer of a used pack, for a later one. */
  reuse(memory: ArrayBufferLike): void {
    if (this.#stage === 'packs' && this.#spares.length < SPARES_MAX) this.#spares.push(memory);
  }

  /** Size of the unfinished frame with its header; 0 if there is none or its size is not known yet. */
  get pendingBytes(): number {
    if (this.#pack !== null) return HEADER_BYTES + this.#pack.bytes.byteLength;
    if (this.#storedBytes < HEADER_BYTES || this.#stage === 'ended') return 0;
    return HEADER_BYTES + lengthOf(this.#firstBytes(HEADER_BYTES));
  }

  /** Copies what it keeps of `chunk`. An error is final. A complete pack lies at the start of a buffer of its own. */
  push(chunk: Uint8Array): Result<WorkspaceFrame[], string> {
    this.#storeBytes(this.#pack === null ? chunk : chunk.subarray(this.#fillPack(this.#pack, chunk)));
    const frames: WorkspaceFrame[] = [];
    for (;;) {
      const next = this.#nextFrame();
      if (!next.ok) {
        this.#stage = 'refused';
        this.#spares = [];
        this.#pieces = [];
        this.#block = null;
        this.#storedBytes = 0;
        return next;
      }
      if (next.value === null) return ok(frames);
      frames.push(next.value);
    }
  }

  #storeBytes(chunk: Uint8Array): void {
    this.#storedBytes += chunk.byteLength;
    if (chunk.byteLength >= CHUNK_BYTES_MIN) {
      this.#pieces.push(chunk.slice());
      this.#block = null;
      return;
    }
    if (chunk.byteLength === 0) return;
    const block = this.#block;
    const last = this.#pieces.at(-1);
    const end = block === null || last === undefined ? BLOCK_BYTES : last.byteOffset + last.byteLength;
    if (block !== null && last !== undefined && end + chunk.byteLength <= BLOCK_BYTES) {
      block.set(chunk, end);
      this.#pieces[this.#pieces.length - 1] = block.subarray(last.byteOffset, end + chunk.byteLength);
      return;
    }
    this.#block = new Uint8Array(BLOCK_BYTES);
    this.#block.set(chunk);
    this.#pieces.push(this.#block.subarray(0, chunk.byteLength));
  }

  /** Removes the next frame from the stored bytes and returns it; null until it has arrived whole. */
  #nextFrame(): Result<WorkspaceFrame | null, string> {
    if (this.#stage === 'refused') return err('bytes after a malformed frame');
    if (this.#pack !== null) return ok(this.#wholePack(this.#pack));
    if (this.#stage === 'ended') return this.#storedBytes === 0 ? ok(null) : err('bytes after the end of the files');
    if (this.#storedBytes < HEADER_BYTES) return ok(null);
    const head = this.#firstBytes(HEADER_BYTES);
    const length = lengthOf(head);
    const kind = this.#checkKind(head[0] ?? 0, length);
    if (typeof kind === 'object') return err(kind.wrong);
    if (kind === 'pack') return ok(this.#beginPack(length));
    if (this.#storedBytes < HEADER_BYTES + length) return ok(null);
    const payload = this.#takeBytes(HEADER_BYTES + length).subarray(HEADER_BYTES);
    this.#stage = kind === 'end' ? 'ended' : 'packs';
    if (kind === 'end') this.#spares = [];
    if (kind === 'changed') return changedFrameOf(payload);
    return ok(kind === 'end' ? { kind } : { kind, payload });
  }

  /** @returns the pack if all of it has arrived already, else null */
  #beginPack(length: number): WorkspaceFrame | null {
    this.#takeBytes(HEADER_BYTES);
    this.#stage = 'packs';
    const pack = { bytes: this.#bufferFor(length), filled: 0 };
    this.#pack = pack;
    const came = this.#takeBytes(Math.min(length, this.#storedBytes));
    this.#fillPack(pack, came);
    return this.#wholePack(pack);
  }

  #bufferFor(bytes: number): Uint8Array {
    const spare = this.#spares.pop();
    const isEnough = spare !== undefined && spare.byteLength >= bytes;
    if (isEnough) return new Uint8Array(spare, 0, bytes);
    // Small packs may be many, so they get only what they need.
    if (bytes < MEMORY_STEP_BYTES) return new Uint8Array(bytes);
    const steps = Math.ceil(bytes / MEMORY_STEP_BYTES);
    return new Uint8Array(new ArrayBuffer(steps * MEMORY_STEP_BYTES), 0, bytes);
  }

  /** @returns how many bytes of `chunk` belong to the pack */
  #fillPack(pack: { readonly bytes: Uint8Array; filled: number }, chunk: Uint8Array): number {
    const part = chunk.subarray(0, pack.bytes.byteLength - pack.filled);
    pack.bytes.set(part, pack.filled);
    pack.filled += part.byteLength;
    return part.byteLength;
  }

  /** Hands out the pack once it is full; null before. */
  #wholePack({ bytes, filled }: { readonly bytes: Uint8Array; readonly filled: number }): WorkspaceFrame | null {
    if (filled < bytes.byteLength) return null;
    this.#pack = null;
    return { kind: 'pack', payload: bytes };
  }

  #checkKind(code: number, length: number): WorkspaceFrame['kind'] | { readonly wrong: string } {
    switch (code) {
      case WORKSPACE_FRAME_KINDS.manifest:
        if (this.#stage !== 'first') return { wrong: 'a manifest that is not the first frame' };
        return length <= MANIFEST_BYTES_MAX ? 'manifest' : { wrong: `a manifest of ${length} bytes` };
      case WORKSPACE_FRAME_KINDS.changed:
        if (this.#stage !== 'first') return { wrong: 'a manifest that is not the first frame' };
        return length <= CHANGED_BYTES_MAX ? 'changed' : { wrong: `a manifest and a pack of ${length} bytes` };
      case WORKSPACE_FRAME_KINDS.pack:
        return length <= PACK_BYTES_MAX ? 'pack' : { wrong: `a pack of ${length} bytes` };
      case WORKSPACE_FRAME_KINDS.end:
        return length === 0 ? 'end' : { wrong: `an end of ${length} bytes` };
      default:
        return { wrong: `an unknown frame kind ${code}` };
    }
  }

  /** Returns the first stored bytes in one piece, without removing them. */
  #firstBytes(bytes: number): Uint8Array {
    const first = this.#pieces[0];
    if (first !== undefined && first.byteLength >= bytes) return first.subarray(0, bytes);
    const joined = new Uint8Array(bytes);
    let at = 0;
    for (const piece of this.#pieces) {
      if (at === bytes) break;
      const part = piece.subarray(0, bytes - at);
      joined.set(part, at);
      at += part.byteLength;
    }
    return joined;
  }

  #takeBytes(bytes: number): Uint8Array {
    const taken = this.#firstBytes(bytes);
    let left = bytes;
    let used = 0;
    for (const piece of this.#pieces) {
      if (piece.byteLength > left) break;
      left -= piece.byteLength;
      used++;
    }
    this.#pieces.splice(0, used);
    const first = this.#pieces[0];
    if (left > 0 && first !== undefined) this.#pieces[0] = first.subarray(left);
    this.#storedBytes -= bytes;
    if (this.#pieces.length === 0) this.#block = null;
    return taken;
  }
}

function changedFrameOf(bytes: Uint8Array): Result<WorkspaceFrame, string> {
  const manifestBytes = bytes.byteLength < LENGTH_BYTES ? Number.POSITIVE_INFINITY : uint32At(bytes, 0);
  const packBytes = bytes.byteLength - LENGTH_BYTES - manifestBytes;
  if (packBytes < 0 || manifestBytes > MANIFEST_BYTES_MAX || packBytes > CHANGED_PACK_BYTES_MAX) {
    return err(`${bytes.byteLength} bytes that are no manifest with a pack of at most ${CHANGED_PACK_BYTES_MAX}`);
  }
  const end = LENGTH_BYTES + manifestBytes;
  return ok({ kind: 'changed', payload: bytes.subarray(LENGTH_BYTES, end), pack: bytes.subarray(end) });
}

const uint32At = (bytes: Uint8Array, at: number): number => new DataView(bytes.buffer, bytes.byteOffset).getUint32(at);

const lengthOf = (head: Uint8Array): number => uint32At(head, 1);
