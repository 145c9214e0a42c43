// Runs a file operation and turns expected errors, such as a missing file, into null.
import { systemCodeOf } from '../util/index.ts';

/** For meshwork's own files: any error but a missing file is thrown. */
export const ABSENT: readonly string[] = ['ENOENT'];
/** For files of others: it does not matter why this process can't see them. */
export const UNSEEN: readonly string[] = 'ENOENT ENOTDIR EACCES EPERM EISDIR ELOOP ENAMETOOLONG ENXIO ESRCH'.split(' ');
/** For facts of the machine: includes what a dead mount or an odd driver answers. */
export const UNREADABLE: readonly string[] = [...UNSEEN, 'EINVAL', 'EIO', 'ENODEV', 'EOPNOTSUPP', 'ESTALE'];

/** Runs `read`, and returns null if it fails with one of these system error codes, by default for a missing file. */
export function ifThere<T>(read: () => T, codes = ABSENT): T | null {
  try {
    return read();
  } catch (error) {
    if (codes.includes(systemCodeOf(error))) return null;
    throw error;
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
