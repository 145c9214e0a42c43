// Reads and hashes regular files, without following a link.
import { createHash, hash as digest } from 'node:crypto';
import {
  chmodSync,
  closeSync,
  constants,
  fstatSync,
  openSync,
  readSync,
  type Stats,
} from 'node:fs';
import { systemCodeOf } from '../../util/index.ts';
import type { ObjectHash } from '../../protocol/sync/chunks.ts';
import { closing, closingAsync, readAt } from '../../platform/files/descriptors.ts';
import { ifThere, NO_ROOM } from '../../platform/files/if-there.ts';
import type { TimeSlice } from './time-slice.ts';

/** O_NONBLOCK keeps a FIFO in a file's place from blocking the open. */
export const READ_FLAGS = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
const OTHERS_READ = 0o004;
const READ_BYTES = 256 * 1024;
const buffer = Buffer.allocUnsafe(READ_BYTES);

export const isDiskFull = (error: unknown): boolean => NO_ROOM.includes(systemCodeOf(error));

export const hashOf = (bytes: Uint8Array): ObjectHash =>
  digest('sha256', bytes, 'hex') as ObjectHash;
const HASH_OF_NOTHING: string = hashOf(new Uint8Array());

/**
 * Opens a regular file without following a link.
 * @returns null if there is no regular file
 */
export function openRegular(where: Buffer): { readonly fd: number; readonly stat: Stats } | null {
  const fd = ifThere(
    () => openSync(where, READ_FLAGS),
    ['ENOENT', 'ELOOP', 'ENXIO', 'EMLINK', 'ENOTDIR'],
  );
  if (fd === null) return null;
  const stat = fstatSync(fd);
  if (stat.isFile()) return { fd, stat };
  closeSync(fd);
  return null;
}

/** Root may do anything with any file, so for root this is never true. */
export function isOfOtherUser({ uid }: Stats): boolean {
  const ownUid = process.geteuid?.() ?? 0;
  return ownUid !== 0 && uid !== ownUid;
}

/** Whether this is another user's file that this process may not read. */
export function isClosedFile(where: string | Buffer, stat: Stats): boolean {
  if ((stat.mode & OTHERS_READ) !== 0 || !stat.isFile() || !isOfOtherUser(stat)) return false;
  return ifThere(() => closeSync(openSync(where, READ_FLAGS)), ['EACCES']) === null;
}

/**
 * Hashes an open file in steps, up to its size at the beginning: a process may append to it without
 * end.
 * @param prefixBytes `prefixHash` is the hash of so many first bytes
 */
export function* hashSteps(
  fd: number,
  onBytes?: (bytes: Buffer) => void,
  { bytesMax, prefixBytes } = { bytesMax: fstatSync(fd).size, prefixBytes: 0 },
): Generator<void, { hash: ObjectHash; prefixHash: string; size: number }> {
  const hash = createHash('sha256');
  let prefixHash = prefixBytes === 0 ? HASH_OF_NOTHING : '';
  let size = 0;
  for (const end of [Math.min(prefixBytes, bytesMax), bytesMax]) {
    while (size < end) {
      const read = readSync(fd, buffer, 0, Math.min(READ_BYTES, end - size), size);
      if (read === 0) break;

      // All calls share one buffer. So its bytes must be used up before the `yield`.
      const bytes = buffer.subarray(0, read);
      hash.update(bytes);
      onBytes?.(bytes);
      size += read;
      yield;
    }
    prefixHash ||= hash.copy().digest('hex');
  }
  return { hash: hash.digest('hex') as ObjectHash, prefixHash, size };
}

/**
 * Hashes a file in time slices, even if a job has made it unreadable. Null if there is no regular
 * file.
 */
export async function hashFileInSlices(
  where: Buffer,
  mode: number,
  slice: TimeSlice,
): Promise<ObjectHash | null> {
  const file = withReadable(where, mode, () => openRegular(where));
  if (file === null) return null;
  return closingAsync(file, async () => (await slice.runInSlices(hashSteps(file.fd))).hash);
}

/**
 * Calls `use` on a file. If access is denied, makes the file readable, calls `use` again and
 * restores `mode`.
 */
export function withReadable<T>(where: Buffer, mode: number, use: () => T): T {
  try {
    return use();
  } catch (error) {
    if (systemCodeOf(error) !== 'EACCES') throw error;
    chmodSync(where, (mode & 0o777) | 0o400);
    try {
      return use();
    } finally {
      chmodSync(where, mode & 0o777);
    }
  }
}

/** Follows no link. Null if there is no regular file, or a larger one than `bytesMax`. */
export function readRegular(where: Buffer, bytesMax: number): Buffer | null {
  const file = openRegular(where);
  if (file === null) return null;
  return closing(file, () =>
    file.stat.size > bytesMax ? null : readAt(file.fd, 0, file.stat.size),
  );
}
