// A large file can be stored as its difference to another version, the base. Such a file has a
// record for each chunk: the chunk's size, its offset in the base or else -1, and in that case its
// bytes.
import { fstatSync, fsyncSync, openSync } from 'node:fs';
import { CHUNK_BYTES_MAX, type Chunk } from '../../protocol/sync/manifest.ts';
import { Chunker, offsetsOf } from '../files/chunker.ts';
import { hashSteps } from '../files/file-content.ts';
import { closingAsync, readAt, writeWhole } from '../../platform/files/descriptors.ts';
import { writeWithHoles } from '../files/sparse-files.ts';
import { TimeSlice } from '../files/time-slice.ts';

const SIZE_BYTES = 4;
const OFFSET_BYTES = 8;
const HEADER_BYTES = SIZE_BYTES + OFFSET_BYTES;
const NOT_IN_BASE = -1;

/**
 * Writes the difference of `whole` to `base`.
 * @returns false, writing nothing, if over half of the file is new
 */
export async function writeDifference(
  whole: string,
  base: readonly Chunk[],
  to: string,
): Promise<boolean> {
  const offsets = offsetsOf(base);
  const from = openSync(whole, 'r');
  const chunker = new Chunker(base);
  const slice = new TimeSlice();
  return closingAsync(from, async () => {
    await slice.runInSlices(hashSteps(from, chunker.add));
    const chunks = chunker.finish();
    const ownBytes = chunks.reduce(
      (sum, { hash, size }) => sum + (offsets.has(hash) ? 0 : size),
      0,
    );
    if (ownBytes * 2 > fstatSync(from).size) return false;
    await closingAsync(openSync(to, 'w', 0o600), async (fd) => {
      let at = 0;
      for (const { hash, size } of chunks) {
        const header = Buffer.alloc(HEADER_BYTES);
        header.writeUInt32LE(size);
        header.writeDoubleLE(offsets.get(hash) ?? NOT_IN_BASE, SIZE_BYTES);
        writeWhole(
          fd,
          offsets.has(hash) ? header : Buffer.concat([header, readAt(from, at, size)]),
        );
        at += size;
        if (slice.isOver()) await slice.pause();
      }
      fsyncSync(fd);
    });
    return true;
  });
}

/**
 * Rebuilds the file from its difference and the base. The caller checks its hash, as the base may
 * have changed.
 */
export async function applyDifference(
  difference: string,
  baseFd: number,
  to: string,
): Promise<void> {
  const from = openSync(difference, 'r');
  const buffer = Buffer.allocUnsafeSlow(CHUNK_BYTES_MAX);
  const slice = new TimeSlice();
  const write = async (fd: number): Promise<void> => {
    let read = 0;
    let written = 0;
    for (;;) {
      const header = readAt(from, read, HEADER_BYTES);
      if (header.length < HEADER_BYTES) return;
      const size = Math.min(header.readUInt32LE(0), CHUNK_BYTES_MAX);
      const offset = header.readDoubleLE(SIZE_BYTES);
      read += HEADER_BYTES;
      const bytes =
        offset === NOT_IN_BASE
          ? readAt(from, read, size, buffer)
          : readAt(baseFd, offset, size, buffer);
      writeWithHoles(fd, bytes, written);
      written += size;
      if (offset === NOT_IN_BASE) read += size;
      if (slice.isOver()) await slice.pause();
    }
  };
  return closingAsync(from, () => closingAsync(openSync(to, 'w', 0o600), write));
}
