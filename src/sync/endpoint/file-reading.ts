import { fstatSync, lstatSync, type Stats } from 'node:fs';
import { closing, readAt } from '../../platform/files/descriptors.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import type { Chunk } from '../../protocol/sync/chunks.ts';
import type { Piece } from '../../protocol/sync/tree-calls.ts';
import { MIB } from '../../util/index.ts';
import { Chunker } from '../files/chunker.ts';
import { openRegular, withReadable } from '../files/file-content.ts';
import { TimeSlice } from '../files/time-slice.ts';

const READ_BYTES = MIB;
/**
 * A shared read buffer. Every user consumes its bytes before yielding, so one buffer serves all.
 */
const scratch = Buffer.allocUnsafeSlow(READ_BYTES);

/** What is written next into a staged file: so many bytes of a call's body, or a local piece. */
export type Segment = number | Piece;

export interface OpenFile {
  readonly fd: number;
  readonly stat: Stats;
  readonly diskPath: Buffer;
}
export type FileOpener = (path: string) => OpenFile | null;

export function isUnchanged({ fd, stat }: OpenFile): boolean {
  const now = fstatSync(fd);
  return now.size === stat.size && now.mtimeMs === stat.mtimeMs && now.ctimeMs === stat.ctimeMs;
}

/** Opens a file of a tree, even if a job has made it unreadable. */
export function openInTree(diskPath: Buffer): ReturnType<typeof openRegular> {
  const readable = ifThere(() => openRegular(diskPath), ['EACCES']);
  if (readable !== null) return readable;

  const stat = lstatSync(diskPath, { throwIfNoEntry: false });
  if (stat?.isFile() !== true) return null;
  const file = withReadable(diskPath, stat.mode, () => openRegular(diskPath));
  // Taking the permission away again has changed the file's ctime.
  return file === null ? null : { fd: file.fd, stat: fstatSync(file.fd) };
}

/**
 * Reads a file up to the size that it had when it was opened, with pauses for other work.
 * @param use must use up the bytes at once, since they lie in a shared buffer
 */
export async function readInSlices(
  { fd, stat }: Pick<OpenFile, 'fd' | 'stat'>,
  use: (bytes: Buffer, offset: number) => void,
): Promise<void> {
  const slice = new TimeSlice();
  for (let offset = 0; offset < stat.size; offset += READ_BYTES) {
    use(readAt(fd, offset, Math.min(READ_BYTES, stat.size - offset), scratch), offset);
    if (slice.isOver()) await slice.pause();
  }
}

export async function chunksOf(file: OpenFile): Promise<readonly Chunk[]> {
  const chunker = new Chunker();
  await readInSlices(file, chunker.add);
  return chunker.finish();
}

/**
 * Yields the bytes of each segment, or null if they can't be had. They may lie in `scratch`, so the
 * caller must use them up at once.
 */
export function* contentsOf(
  segments: readonly Segment[],
  body: Uint8Array,
  open: FileOpener,
): Generator<Uint8Array | null> {
  let bodyOffset = 0;
  for (const segment of segments) {
    if (typeof segment === 'number') {
      const bytes = body.subarray(bodyOffset, bodyOffset + segment);
      bodyOffset += segment;
      yield bytes.length === segment ? bytes : null;
    } else {
      yield segment.size > READ_BYTES ? null : readPiece(open, segment, scratch);
    }
  }
}

export function readPiece(
  open: FileOpener,
  { path, offset, size }: Piece,
  into?: Buffer,
): Uint8Array | null {
  const file = ifThere(() => open(path), NO_ACCESS);
  if (file === null) return null;
  return closing(file, () => {
    const bytes = readAt(file.fd, offset, size, into);
    return bytes.length === size ? bytes : null;
  });
}
