import { readdirSync, readFileSync } from 'node:fs';
import { systemCodeOf } from '../../util/index.ts';

/** Error codes to tolerate for meshwork's own files: only that the file is missing. */
const ABSENT: readonly string[] = ['ENOENT'];
/** The file is missing, or a file stands in place of a folder above it. */
export const MISSING: readonly string[] = ['ENOENT', 'ENOTDIR'];
/**
 * Error codes to tolerate for other people's files, where it does not matter why this process can't
 * see them.
 */
export const NO_ACCESS: readonly string[] = [
  'ENOENT',
  'ENOTDIR',
  'EACCES',
  'EPERM',
  'EISDIR',
  'ELOOP',
  'ENAMETOOLONG',
  'ENXIO',
  'ESRCH',
];
/**
 * Error codes to tolerate when probing the machine: also those of a dead mount or an unusual
 * driver.
 */
export const UNREADABLE: readonly string[] = [
  ...NO_ACCESS,
  'EINVAL',
  'EIO',
  'ENODEV',
  'EOPNOTSUPP',
  'ESTALE',
];
export const DENIED: readonly string[] = ['EACCES', 'EPERM'];
export const NO_ROOM: readonly string[] = ['ENOSPC', 'EDQUOT'];
/** Error codes to tolerate for a write that this process can do without. */
export const UNWRITABLE: readonly string[] = [...NO_ACCESS, ...NO_ROOM, 'EROFS'];

/**
 * Runs `read`, and returns null if it fails with one of these system error codes, by default for a
 * missing file.
 */
export function ifThere<T>(read: () => T, codes = ABSENT): T | null {
  try {
    return read();
  } catch (error) {
    if (codes.includes(systemCodeOf(error))) return null;
    throw error;
  }
}

/** Runs a system call, and returns the code of its error if it fails. */
export function orErrorCode<T extends object | void>(call: () => T): T | string {
  try {
    return call();
  } catch (error) {
    if (systemCodeOf(error) === '') throw error;
    return systemCodeOf(error);
  }
}

export async function whenThere<T>(read: Promise<T>, codes = ABSENT): Promise<T | null> {
  try {
    return await read;
  } catch (error) {
    if (codes.includes(systemCodeOf(error))) return null;
    throw error;
  }
}

export const textIn = (file: string, codes = ABSENT): string | null =>
  ifThere(() => readFileSync(file, 'utf8'), codes);

export const textIfReadable = (file: string): string | null => textIn(file, UNREADABLE);

export const namesIn = (folder: string, codes = ABSENT): string[] =>
  ifThere(() => readdirSync(folder), codes) ?? [];
