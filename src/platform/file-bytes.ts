// One call of the system may read or write fewer bytes than were asked for. These functions go on until all are done.
import { readSync, writeSync } from 'node:fs';

/** Fewer bytes than `size` if the file ends before. @param into buffer for them; the result is a view of it */
export function readAt(fd: number, offset: number, size: number, into: Buffer = Buffer.allocUnsafeSlow(size)): Buffer {
  let at = 0;
  for (let got = -1; at < size && got !== 0; at += got) got = readSync(fd, into, at, size - at, offset + at);
  return into.subarray(0, at);
}

/** @returns the number of bytes */
export function writeWhole(fd: number, bytes: Uint8Array, position: number | null = null): number {
  for (let at = 0; at < bytes.length;)
    at += writeSync(fd, bytes, at, bytes.length - at, position === null ? null : position + at);
  return bytes.length;
}
