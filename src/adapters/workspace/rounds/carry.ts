import { createHash } from 'node:crypto';
import { MIB } from '../../../base/units.ts';
import { SpareBuffers } from '../../../host/spare-buffers.ts';
import { CHUNK_BYTES_MAX } from '../../../wire/manifest.ts';
import { PATHS_PER_CALL_MAX, type Piece, PIECE_BYTES, USUAL_CALL_BYTES_MAX } from '../../../wire/tree-calls.ts';
import { NO_BYTES } from '../side/call-frame.ts';
import type { Side } from '../side/folder-side.ts';

/** Carries contents from one side to the other, in either direction. */

/** A call carries about this much. A larger file is put together in a staged file before it is placed. */
export const BATCH_BYTES = MIB;
/** Calls that are under way at once, so that neither side waits for the other. */
const CALLS_AHEAD_MAX = 4;
const PIECES_AHEAD_MAX = 2;
/** So many bytes of its own files a side copies in one call. */
const REUSED_BYTES_MAX = 64 * MIB;
/** Serves the pieces that are read ahead, and the calls that carry them. */
export const CALL_MEMORY = new SpareBuffers(USUAL_CALL_BYTES_MAX, 2 * CALLS_AHEAD_MAX);

/** Keeps a few calls under way, and hands their answers on in their order. */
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
  readonly from: Side;
  readonly to: Side;
  readonly name: string;
  /** A file that the receiver has: with the same content (`isSame`), or an earlier version. */
  readonly like: { readonly path: string; readonly isSame: boolean } | null;
  readonly onBytes: (bytes: number) => void;
}

/**
 * Puts a large piece of a file together as a staged file on the other side. What that side has is not carried, also
 * from a round that was cut off.
 * @returns null if a file changed meanwhile; else the hash of the piece, if all of it was carried
 */
export async function copyLarge(copy: LargeCopy): Promise<{ readonly hash: string | null } | null> {
  const { from, to, name, onBytes } = copy;
  const [steps, had] = await Promise.all([stepsOf(copy), to.stagedBytes(name)]);
  const sum = had === 0 && steps.every(({ isReused }) => !isReused) ? createHash('sha256') : null;
  const [reads, writes] = [new Pipeline(PIECES_AHEAD_MAX), new Pipeline(PIECES_AHEAD_MAX)];
  let [offset, isWhole] = [0, true];
  for (const { piece, isReused } of steps) {
    const at = offset;
    offset += piece.size;
    if (offset <= had) continue;
    await reads.add(
      isReused ? Promise.resolve([NO_BYTES]) : from.read([piece], CALL_MEMORY),
      async ([bytes = null]) => {
        isWhole &&= bytes !== null;
        if (bytes === null || !isWhole) return;
        const call = to.stage(name, at, isReused ? piecesOf(piece, BATCH_BYTES) : [bytes.length], bytes);
        sum?.update(bytes);
        await writes.add(call, (isStaged) => {
          isWhole &&= isStaged;
          CALL_MEMORY.giveBack(bytes);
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

interface Step {
  readonly piece: Piece;
  /** The piece is of the receiver's own file. */
  readonly isReused: boolean;
}

async function stepsOf({ from, to, path, offset, size, like }: LargeCopy): Promise<Step[]> {
  const whole = (of: string, isReused: boolean): Step[] =>
    piecesOf({ path: of, offset, size }, isReused ? REUSED_BYTES_MAX : PIECE_BYTES).map((piece) => ({
      piece,
      isReused,
    }));
  if (like === null || like.isSame) return whole(like?.path ?? path, like !== null);
  const [wanted, had] = await Promise.all([from.chunks(path), to.chunks(like.path)]);
  const isSound =
    wanted.reduce((sum, one) => sum + one.size, 0) === size && wanted.every((one) => one.size <= CHUNK_BYTES_MAX);
  if (!isSound) return whole(path, false);
  const offsets = new Map<string, number>();
  had.reduce((at, chunk) => (offsets.set(chunk.hash, at), at + chunk.size), 0);
  const steps: Step[] = [];
  let at = 0;
  for (const chunk of wanted) {
    const known = offsets.get(chunk.hash);
    const isReused = known !== undefined;
    const piece = { path: isReused ? like.path : path, offset: known ?? at, size: chunk.size };
    const last = steps.at(-1);
    const joined = (last?.piece.size ?? 0) + chunk.size;
    const follows = last?.isReused === isReused && last.piece.offset + last.piece.size === piece.offset;
    if (follows && joined <= (isReused ? REUSED_BYTES_MAX : PIECE_BYTES)) {
      steps[steps.length - 1] = { isReused, piece: { ...last.piece, size: joined } };
    } else steps.push({ piece, isReused });
    at += chunk.size;
  }
  return steps;
}

function piecesOf({ path, offset, size }: Piece, bytesMax: number): Piece[] {
  return Array.from({ length: Math.ceil(size / bytesMax) }, (_, index) => ({
    path,
    offset: offset + index * bytesMax,
    size: Math.min(bytesMax, size - index * bytesMax),
  }));
}

/** Cuts a list into batches that fit into one call. */
export function* batchesOf<T>(items: Iterable<T>, bytesOf: (item: T) => number): Generator<T[]> {
  let [batch, bytes]: [T[], number] = [[], 0];
  for (const item of items) {
    if (batch.length >= PATHS_PER_CALL_MAX / 4 || (batch.length > 0 && bytes + bytesOf(item) > BATCH_BYTES)) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(item);
    bytes += bytesOf(item);
  }
  if (batch.length > 0) yield batch;
}
