// A large file can be stored as its difference to another version, the base. Such a file has a
// record for each chunk: the chunk's size, its offset in the base or else -1, and in that case its
// bytes.
import { fstatSync, fsyncSync, openSync } from 'node:fs';
import { CHUNK_BYTES_MAX, type Chunk } from '../../protocol/sync/chunks.ts';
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
  const offsetsInBase = offsetsOf(base);
  const wholeFd = openSync(whole, 'r');
  const chunker = new Chunker(base);
  const slice = new TimeSlice();

  return closingAsync(wholeFd, async () => {
    await slice.runInSlices(hashSteps(wholeFd, chunker.add));
    const chunks = chunker.finish();
    const newChunks = chunks.filter(({ hash }) => !offsetsInBase.has(hash));
    const newBytes = newChunks.reduce((sum, { size }) => sum + size, 0);
    if (newBytes * 2 > fstatSync(wholeFd).size) return false;

    await closingAsync(openSync(to, 'w', 0o600), async (toFd) => {
      let at = 0;
      for (const { hash, size } of chunks) {
        writeWhole(toFd, recordOfChunk(wholeFd, at, size, offsetsInBase.get(hash)));
        at += size;
        if (slice.isOver()) await slice.pause();
      }
      fsyncSync(toFd);
    });
    return true;
  });
}

/** The record for the chunk that lies at `at` in the open file. */
function recordOfChunk(
  fd: number,
  at: number,
  size: number,
  offsetInBase: number | undefined,
): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt32LE(size);
  header.writeDoubleLE(offsetInBase ?? NOT_IN_BASE, SIZE_BYTES);
  return offsetInBase === undefined ? Buffer.concat([header, readAt(fd, at, size)]) : header;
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
  const differenceFd = openSync(difference, 'r');
  return closingAsync(differenceFd, () =>
    closingAsync(openSync(to, 'w', 0o600), (toFd) => applyRecords(differenceFd, baseFd, toFd)),
  );
}

async function applyRecords(differenceFd: number, baseFd: number, toFd: number): Promise<void> {
  const buffer = Buffer.allocUnsafeSlow(CHUNK_BYTES_MAX);
  const slice = new TimeSlice();
  let read = 0;
  let written = 0;
  for (;;) {
    const header = readAt(differenceFd, read, HEADER_BYTES);
    if (header.length < HEADER_BYTES) return;
    const size = Math.min(header.readUInt32LE(0), CHUNK_BYTES_MAX);
    const offsetInBase = header.readDoubleLE(SIZE_BYTES);
    read += HEADER_BYTES;

    if (offsetInBase === NOT_IN_BASE) {
      writeWithHoles(toFd, readAt(differenceFd, read, size, buffer), written);
      read += size;
    } else {
      writeWithHoles(toFd, readAt(baseFd, offsetInBase, size, buffer), written);
    }
    written += size;
    if (slice.isOver()) await slice.pause();
  }
}
