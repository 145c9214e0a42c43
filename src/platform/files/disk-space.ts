import { statfsSync } from 'node:fs';
import { MIB } from '../../util/index.ts';

/** Part of the disk that meshwork leaves to journals, results and the user: see `makeRoom`. */
const RESERVE_BYTES_MAX = 16 * MIB;
const RESERVE_SHARE = 1 / 16;

/**
 * `bytes` is the free space minus the reserve, so it is negative once the reserve is in use.
 * @throws a system error
 */
export function freeDiskSpace(folder: string): {
  readonly bytes: number;
  readonly reserveBytes: number;
} {
  const { bavail, blocks, bsize } = statfsSync(folder);
  const reserveBytes = Math.min(RESERVE_BYTES_MAX, blocks * bsize * RESERVE_SHARE);
  const reportsNoSize = blocks === 0;
  return { bytes: reportsNoSize ? Infinity : bavail * bsize - reserveBytes, reserveBytes };
}
