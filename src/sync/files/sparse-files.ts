// Writes and copies sparse files. Node.js can't find a file's holes, so every block of zeros
// becomes one.
import { constants, copyFileSync, fstatSync, ftruncateSync, openSync, statSync } from 'node:fs';
import { KIB, MIB } from '../../util/index.ts';
import { closing, readAt, writeWhole } from '../../platform/files/descriptors.ts';

/** Most file systems store files in blocks of this size. */
const BLOCK_BYTES = 4 * KIB;
const ZEROS = Buffer.alloc(BLOCK_BYTES);
/** The unit of `Stats.blocks`. */
export const SECTOR_BYTES = 512;
const COPIED_BYTES = MIB;

/** The first and the last byte rule out nearly every block of an ordinary file. */
const areZeros = (bytes: Uint8Array, start: number, end: number): boolean =>
  bytes[start] === 0 &&
  bytes[end - 1] === 0 &&
  ZEROS.compare(bytes, start, end, 0, end - start) === 0;

export function zeroBytesIn(bytes: Uint8Array): number {
  let zeros = 0;
  for (let end = BLOCK_BYTES; end <= bytes.length; end += BLOCK_BYTES)
    if (areZeros(bytes, end - BLOCK_BYTES, end)) zeros += BLOCK_BYTES;
  return zeros;
}

/**
 * Writes bytes, with holes for blocks of zeros. The range must be new in the file, or old bytes
 * would stay.
 */
export function writeWithHoles(fd: number, bytes: Uint8Array, position = 0): void {
  // All bytes before `done` are written, or left as a hole.
  let done = 0;
  for (let start = 0, end = 0; start < bytes.length; start = end) {
    const restOfBlock = BLOCK_BYTES - ((position + start) % BLOCK_BYTES);
    end = Math.min(bytes.length, start + restOfBlock);
    if (!areZeros(bytes, start, end)) continue;
    if (done < start) writeWhole(fd, bytes.subarray(done, start), position + done);
    done = end;
  }

  if (done < bytes.length) {
    writeWhole(fd, bytes.subarray(done), position + done);
    return;
  }
  // A hole at the end exists only once the file is that long.
  if (done > 0 && fstatSync(fd).size < position + done) ftruncateSync(fd, position + done);
}

/** Makes a file with these bytes that only its owner can read. */
export function writeFileWithHoles(path: string | Buffer, bytes: Uint8Array): void {
  closing(openSync(path, 'w', 0o600), (fd) => writeWithHoles(fd, bytes));
}

/** Copies a file and keeps its holes, which `copyFileSync` would fill. */
export function copyWithHoles(from: string | Buffer, to: string | Buffer, flags = 0): void {
  const { size, blocks, mode } = statSync(from);
  const hasHoles = blocks * SECTOR_BYTES + BLOCK_BYTES <= size;
  if (!hasHoles) return copyFileSync(from, to, flags);

  const openFlags = (flags & constants.COPYFILE_EXCL) === 0 ? 'w' : 'wx';
  closing(openSync(from, 'r'), (source) => {
    closing(openSync(to, openFlags, mode & 0o777), (target) => copyBytes(source, target, size));
  });
}

function copyBytes(source: number, target: number, size: number): void {
  const buffer = Buffer.allocUnsafeSlow(COPIED_BYTES);
  for (let at = 0; at < size; at += COPIED_BYTES)
    writeWithHoles(target, readAt(source, at, COPIED_BYTES, buffer), at);
}
