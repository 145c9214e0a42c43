// Helpers for open files. A system call may move fewer bytes than asked for, so `readAt` and
// `writeWhole` repeat it.
import { closeSync, readSync, writeSync } from 'node:fs';

/**
 * Reads `size` bytes at `offset`, or fewer if the file ends.
 * @param into the buffer to fill; the result shares it
 */
export function readAt(
  fd: number,
  offset: number,
  size: number,
  into: Buffer = Buffer.allocUnsafeSlow(size),
): Buffer {
  let filled = 0;
  while (filled < size) {
    const count = readSync(fd, into, filled, size - filled, offset + filled);
    if (count === 0) break;
    filled += count;
  }
  return into.subarray(0, filled);
}

/**
 * Writes all of `bytes`, at `position` or else at the current offset.
 * @returns the number of bytes
 */
export function writeWhole(fd: number, bytes: Uint8Array, position: number | null = null): number {
  for (let at = 0; at < bytes.length;)
    at += writeSync(fd, bytes, at, bytes.length - at, position === null ? null : position + at);
  return bytes.length;
}

type Resource = number | { readonly fd: number } | { close(): void };

function close(resource: Resource): void {
  if (typeof resource === 'number') closeSync(resource);
  else if ('close' in resource) resource.close();
  else closeSync(resource.fd);
}

/**
 * Calls `use`, then closes the resource, also after an exception. For an async `use`, call
 * `closingAsync`.
 */
export function closing<R extends Resource, T>(resource: R, use: (resource: R) => T): T {
  try {
    return use(resource);
  } finally {
    close(resource);
  }
}

/** Like `closing`, but closes the resource once the promise of `use` has settled. */
export async function closingAsync<R extends Resource, T>(
  resource: R,
  use: (open: R) => Promise<T> | T,
): Promise<T> {
  try {
    return await use(resource);
  } finally {
    close(resource);
  }
}
