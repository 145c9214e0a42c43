// Copies file contents from one endpoint to the other, in either direction, with several calls in
// flight. As with rsync, a large file is cut into chunks, and the receiver takes those that it has
// from its own older version. The file is put together as a "staged" file in a private folder, so
// that an interrupted copy can be resumed.
import { createHash } from 'node:crypto';
import { MIB } from '../../../util/index.ts';
import { readAt } from '../../../platform/descriptors.ts';
import { type Chunk, CHUNK_BYTES_MAX } from '../../../protocol/sync/manifest.ts';
import { PATHS_PER_CALL_MAX, type Piece, PIECE_BYTES } from '../../../protocol/sync/tree-calls.ts';
import { NO_BYTES } from '../../endpoint/call-frame.ts';
import type { Endpoint } from '../../endpoint/folder-endpoint.ts';
import { Chunker, offsetsOf } from '../../files/chunker.ts';
import type { ChunkLists } from '../../files/chunk-lists.ts';
import { TimeSlice } from '../../files/time-slice.ts';

/**
 * A call carries about this much. A larger file is put together in a staged file before it is
 * placed.
 */
export const BATCH_BYTES = MIB;
/** How many calls may be in flight at once, so that neither endpoint waits for the other. */
const CALLS_AHEAD_MAX = 4;
export const PIECES_AHEAD_MAX = 2;
/**
 * A lost link wastes the pieces in flight. So pieces grow beyond BATCH_BYTES only to this share of
 * the bytes sent.
 */
const PIECE_SHARE = 1 / 8;
/** The most bytes that an endpoint copies from its own files in one call. */
const REUSED_BYTES_MAX = 32 * MIB;
/** The chunk list of a smaller file is not cached, since a node can compute it again quickly. */
const LISTED_BYTES_MIN = 8 * MIB;

const pieceBytesAfter = (carried: number): number =>
  Math.min(
    PIECE_BYTES,
    Math.max(1, Math.floor((carried * PIECE_SHARE) / BATCH_BYTES)) * BATCH_BYTES,
  );

/**
 * Keeps a few calls in flight, and passes their answers to the callbacks in the order of the calls.
 */
export class Pipeline {
  readonly #waiting: (() => Promise<void>)[] = [];
  readonly #aheadMax: number;

  constructor(aheadMax = CALLS_AHEAD_MAX) {
    this.#aheadMax = aheadMax;
  }

  async add<T>(call: Promise<T>, onAnswer: (answer: T) => Promise<void> | void): Promise<void> {
    // A failure is thrown when the call's turn comes. Until then it must not count as unhandled.
    const settled = Promise.allSettled([call]);
    this.#waiting.push(async () => {
      await settled;
      await onAnswer(await call);
    });
    if (this.#waiting.length >= this.#aheadMax) await this.#waiting.shift()?.();
  }

  async end(): Promise<void> {
    for (const next of this.#waiting.splice(0)) await next();
  }
}

export interface LargeCopy extends Piece {
  readonly from: Endpoint;
  readonly to: Endpoint;
  readonly name: string;
  /** A file that the receiver has: with the same content (`isSame`), or an earlier version. */
  readonly like: { readonly path: string; readonly isSame: boolean } | null;
  readonly onBytes: (bytes: number) => void;
}

/**
 * Copies a large piece of a file into a staged file at the receiver. Chunks that the receiver has
 * are not sent, nor is what an interrupted round has staged.
 * @returns null if a file changed meanwhile; else the piece's hash, which is null unless this call
 *   sent all of it
 */
export async function copyLarge(copy: LargeCopy): Promise<{ readonly hash: string | null } | null> {
  const { from, to, name, onBytes } = copy;
  const [runs, had] = await Promise.all([runsOf(copy), to.stagedBytes(name)]);
  const sum = had === 0 && runs.every(({ isReused }) => !isReused) ? createHash('sha256') : null;
  const reads = new Pipeline(PIECES_AHEAD_MAX);
  const writes = new Pipeline(PIECES_AHEAD_MAX);
  let isWhole = true;
  for (const { piece, isReused, at } of stepsOf(runs, had)) {
    await reads.add(
      isReused ? Promise.resolve([NO_BYTES]) : from.read([piece]),
      async ([bytes = null]) => {
        isWhole &&= bytes !== null;
        if (bytes === null || !isWhole) return;
        const call = to.stage(
          name,
          at,
          isReused ? piecesOf(piece, BATCH_BYTES) : [bytes.length],
          bytes,
        );
        sum?.update(bytes);
        await writes.add(call, (isStaged) => {
          isWhole &&= isStaged;
          onBytes(bytes.length);
        });
      },
    );
    if (!isWhole) break;
  }
  await reads.end();
  await writes.end();
  return isWhole ? { hash: sum?.digest('hex') ?? null } : null;
}

/**
 * Sends a whole open file into a new staged file. It is read once: each piece is hashed, chunked
 * and sent while the receiver writes the previous one.
 * @param had the chunks of the receiver's file at `path`
 * @param lists gets the file's chunks, for the next version; null if the file is unlikely to be
 *   edited
 * @returns the hash of what was read; null if the sender's or the receiver's file has become
 *   shorter
 */
export async function sendLarge(
  { to, name, path, size, onBytes }: Omit<LargeCopy, 'like'>,
  fd: number,
  had: readonly Chunk[],
  lists: ChunkLists | null,
): Promise<{ readonly hash: string } | null> {
  const sum = createHash('sha256');
  const offsets = offsetsOf(had);
  const buffer = Buffer.allocUnsafeSlow(PIECE_BYTES);
  const writes = new Pipeline(PIECES_AHEAD_MAX);
  const slice = new TimeSlice();
  const parts: (number | Piece)[] = [];
  const sent: Uint8Array[] = [];
  const add = (bytes: Uint8Array, offset?: number): void => {
    parts.push(offset === undefined ? bytes.length : { path, offset, size: bytes.length });
    if (offset === undefined) sent.push(had.length === 0 ? bytes : Buffer.from(bytes));
    added += bytes.length;
  };
  const isListed = lists !== null && size >= LISTED_BYTES_MIN;
  const isChunked = had.length > 0 || isListed;
  const addChunk = ({ hash }: Chunk, bytes: Uint8Array): void => add(bytes, offsets.get(hash));
  const cutter = new Chunker(had, had.length === 0 ? undefined : addChunk);
  let read = 0;
  let added = 0;
  let staged = 0;
  let carried = 0;
  let isWhole = true;
  while (read < size && isWhole) {
    const wanted = Math.min(size - read, pieceBytesAfter(carried));
    const bytes = readAt(fd, read, wanted, buffer);
    read += wanted;
    isWhole = bytes.length === wanted;
    if (!isWhole) break;
    sum.update(bytes);
    if (isChunked) cutter.add(bytes);
    if (read === size) cutter.finish();
    if (had.length === 0) add(bytes);
    const isDue =
      added - staged >= REUSED_BYTES_MAX ||
      sent.reduce((all, { length }) => all + length, 0) >= BATCH_BYTES;
    if (isDue || read === size) {
      const body = sent.length === 1 ? (sent.pop() ?? NO_BYTES) : Buffer.concat(sent.splice(0));
      const call = to.stage(name, staged, parts.splice(0), body);
      staged = added;
      carried = carried + body.length;
      await writes.add(call, (isStaged) => {
        isWhole &&= isStaged;
        onBytes(body.length);
      });
    }
    if (slice.isOver()) await slice.pause();
  }
  await writes.end();
  if (!isWhole) return null;
  const hash = sum.digest('hex');
  if (isListed) lists.keep(hash, cutter.finish());
  return { hash };
}

/** A stretch of the file that is either sent or copied from the receiver's own file. */
interface Run {
  readonly piece: Piece;
  readonly isReused: boolean;
}

/**
 * Cuts the rest after the first `had` bytes into one piece for each call. `at` is its offset in the
 * staged file.
 */
function* stepsOf(runs: readonly Run[], had: number): Generator<Run & { readonly at: number }> {
  let at = had;
  let end = 0;
  let carried = 0;
  for (const { piece, isReused } of runs) {
    const start = end;
    end += piece.size;
    while (at < end) {
      const size = Math.min(end - at, isReused ? REUSED_BYTES_MAX : pieceBytesAfter(carried));
      yield { piece: { path: piece.path, offset: piece.offset + at - start, size }, isReused, at };
      at += size;
      if (!isReused) carried += size;
    }
  }
}

async function runsOf({ from, to, path, offset, size, like }: LargeCopy): Promise<Run[]> {
  const whole = (of: string, isReused: boolean): Run[] => [
    { piece: { path: of, offset, size }, isReused },
  ];
  if (like === null || like.isSame) return whole(like?.path ?? path, like !== null);
  const [wanted, had] = await Promise.all([from.chunks(path), to.chunks(like.path)]);
  const isSound =
    wanted.reduce((sum, one) => sum + one.size, 0) === size &&
    wanted.every((one) => one.size <= CHUNK_BYTES_MAX);
  if (!isSound) return whole(path, false);
  const offsets = offsetsOf(had);
  const runs: Run[] = [];
  let at = 0;
  for (const chunk of wanted) {
    const known = offsets.get(chunk.hash);
    const isReused = known !== undefined;
    const piece = { path: isReused ? like.path : path, offset: known ?? at, size: chunk.size };
    const last = runs.at(-1);
    if (last?.isReused === isReused && last.piece.offset + last.piece.size === piece.offset) {
      runs[runs.length - 1] = {
        isReused,
        piece: { ...last.piece, size: last.piece.size + chunk.size },
      };
    } else runs.push({ piece, isReused });
    at += chunk.size;
  }
  return runs;
}

function piecesOf({ path, offset, size }: Piece, bytesMax: number): Piece[] {
  return Array.from({ length: Math.ceil(size / bytesMax) }, (_, index) => ({
    path,
    offset: offset + index * bytesMax,
    size: Math.min(bytesMax, size - index * bytesMax),
  }));
}

export function* batchesOf<T>(items: Iterable<T>, bytesOf: (item: T) => number): Generator<T[]> {
  let batch: T[] = [];
  let bytes: number = 0;
  for (const item of items) {
    if (
      batch.length >= PATHS_PER_CALL_MAX / 4 ||
      (batch.length > 0 && bytes + bytesOf(item) > BATCH_BYTES)
    ) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(item);
    bytes += bytesOf(item);
  }
  if (batch.length > 0) yield batch;
}
