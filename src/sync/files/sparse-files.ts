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

/** How many of the bytes lie in whole blocks of zeros. */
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
  let done = 0;
  for (let start = 0, end = 0; start < bytes.length; start = end) {
    end = Math.min(bytes.length, start + BLOCK_BYTES - ((position + start) % BLOCK_BYTES));
    if (!areZeros(bytes, start, end)) continue;
    if (done < start) writeWhole(fd, bytes.subarray(done, start), position + done);
    done = end;
  }
  if (done < bytes.length) writeWhole(fd, bytes.subarray(done), position + done);
  else if (done > 0 && fstatSync(fd).size < position + done) ftruncateSync(fd, position + done);
}

/** Makes a file with these bytes that only its owner can read. */
export function writeFileWithHoles(path: string, bytes: Uint8Array): void {
  closing(openSync(path, 'w', 0o600), (fd) => writeWithHoles(fd, bytes));
}

/** Copies a file and keeps its holes, which `copyFileSync` would fill. */
export function copyWithHoles(from: string | Buffer, to: string | Buffer, flags = 0): void {
  const { size, blocks, mode } = statSync(from);
  if (blocks * SECTOR_BYTES + BLOCK_BYTES > size) return copyFileSync(from, to, flags);
  closing(openSync(from, 'r'), (source) => {
    closing(
      openSync(to, (flags & constants.COPYFILE_EXCL) === 0 ? 'w' : 'wx', mode & 0o777),
      (target) => {
        const buffer = Buffer.allocUnsafeSlow(COPIED_BYTES);
        for (let at = 0; at < size; at += COPIED_BYTES)
          writeWithHoles(target, readAt(source, at, COPIED_BYTES, buffer), at);
      },
    );
  });
}
