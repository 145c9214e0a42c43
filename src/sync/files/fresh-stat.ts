import {
  accessSync,
  closeSync,
  constants,
  lstatSync,
  openSync,
  readdirSync,
  statfsSync,
  type Stats,
} from 'node:fs';
import { ifThere, UNREADABLE, orErrorCode } from '../../platform/files/if-there.ts';
import { system } from '../../platform/system/this-system.ts';
import { openRegular, READ_FLAGS } from './file-content.ts';
import { closing, readAt } from '../../platform/files/descriptors.ts';

const IF_THERE = { throwIfNoEntry: false } as const;
/**
 * A new mount may get the device number of an old one, so the cache of devices is cleared after
 * this time.
 */
const DEVICE_CACHE_MS = 2000;
const isLocalByDevice = new Map<number, boolean>();
let cachedUntilMs = 0;

/** Whether a file or folder is on a local file system, and not on a network or FUSE file system. */
export function isOnLocalDisk(where: string | Buffer, { dev }: Stats): boolean {
  if (performance.now() > cachedUntilMs) {
    isLocalByDevice.clear();
    cachedUntilMs = performance.now() + DEVICE_CACHE_MS;
  }

  const cached = isLocalByDevice.get(dev);
  if (cached !== undefined) return cached;

  const type = ifThere(() => statfsSync(where).type, [...UNREADABLE, 'ENOSYS']);
  if (type === null) return false;
  isLocalByDevice.set(dev, system.isOwnDisk(type));
  return system.isOwnDisk(type);
}

/**
 * Like `lstat`, but never from a cache. NFS and FUSE answer `lstat` from memory for up to a minute,
 * although another machine has changed the file.
 * @returns undefined if nothing is there
 * @throws the system's error
 */
export function freshStat(where: string | Buffer): Stats | undefined {
  const stat = lstatSync(where, IF_THERE);
  if (stat === undefined) return undefined;
  const mayBeOutdated = (stat.isFile() || stat.isDirectory()) && !isOnLocalDisk(where, stat);
  if (!mayBeOutdated) return stat;

  const refresh = () =>
    stat.isFile() ? refreshStat(Buffer.from(where), stat) : readdirSync(where);
  const isRefreshed = ifThere(refresh, UNREADABLE) !== null;
  return !isRefreshed && isGone(where) ? undefined : lstatSync(where, IF_THERE);
}

/**
 * Where a disk ignores case, `lstat` still finds a file for a while that was deleted by another
 * spelling.
 */
function isGone(where: string | Buffer): boolean {
  return orErrorCode(() => closeSync(openSync(where, READ_FLAGS))) === 'ENOENT';
}

/**
 * Refreshes a file's cached stats. NFS does so on `open`; FUSE after a read, or before it denies a
 * permission.
 * @returns null if no regular file could be opened
 */
function refreshStat(where: Buffer, { size }: Stats): true | null {
  const file = openRegular(where);
  if (file === null) return null;
  closing(file, () => {
    if (size > 0) readAt(file.fd, 0, 1);
    else accessSync(where, constants.X_OK);
  });
  return true;
}
