// A folder is "locked" if its mode denies its owner access. A round adds the missing bits while it
// works in it.
import { chmodSync, lstatSync, type Stats } from 'node:fs';
import { ifThere, UNREADABLE } from '../../platform/files/if-there.ts';
import { listNames, lstatOrNull, bufferOf } from './byte-files.ts';
import type { TimeSlice } from './time-slice.ts';

export const OWNER_READS_FOLDER = 0o500;
export const OWNER_ALL = 0o700;
const OWNER_EDITS_FILE = 0o600;
const MODE_BITS = 0o7777;

/**
 * The folders that are unlocked right now. A scan for one job may run while the round of another
 * places files.
 */
const unlocked = new Set<Stats>();

/**
 * Whether this process owns the folder but lacks some of the `needed` permissions. Root is never
 * locked out.
 */
export const isLocked = ({ mode, uid }: Stats, needed: number): boolean =>
  (mode & needed) !== needed && uid !== 0 && uid === process.geteuid?.();

/**
 * Whether this process has unlocked the folder for a moment, so that its present mode is not the
 * user's.
 */
export const isUnlockedForNow = ({ dev, ino }: Stats): boolean =>
  [...unlocked].some((one) => one.ino === ino && one.dev === dev);

const changeMode = (path: string | Buffer, mode: number): boolean =>
  ifThere(() => chmodSync(path, mode & MODE_BITS), [...UNREADABLE, 'EROFS']) !== null;

/**
 * Gives the owner the `needed` permissions on a locked folder.
 * @returns a function that restores the mode unless somebody has changed it meanwhile; null if
 *   nothing was unlocked
 */
export function unlock(folder: string | Buffer, stat: Stats, needed: number): (() => void) | null {
  if (!stat.isDirectory() || !isLocked(stat, needed)) return null;
  const unlockedMode = stat.mode | needed;
  if (!changeMode(folder, unlockedMode)) return null;

  unlocked.add(stat);
  return () => {
    unlocked.delete(stat);
    const now = ifThere(() => lstatSync(folder), UNREADABLE);
    const isAsLeft = now?.ino === stat.ino && (now.mode & 0o777) === (unlockedMode & 0o777);
    if (isAsLeft) changeMode(folder, stat.mode);
  };
}

/**
 * If a folder is locked, permanently restores its owner's access to it and to everything in it.
 * This is for those folders of a tree whose modes are not synced, since no later round would unlock
 * them.
 * @param root the folder's path, one character per byte
 */
export async function unlockPermanently(root: string, slice: TimeSlice): Promise<void> {
  const rootStat = lstatOrNull(root);
  if (rootStat?.isDirectory() !== true || !isLocked(rootStat, OWNER_ALL)) return;

  const toVisit = [root];
  for (let path = toVisit.pop(); path !== undefined; path = toVisit.pop()) {
    const stat = lstatOrNull(path);
    if (stat === null || stat.isSymbolicLink()) continue;

    const needed = stat.isDirectory() ? OWNER_ALL : OWNER_EDITS_FILE;
    if (isLocked(stat, needed)) changeMode(bufferOf(path), stat.mode | needed);
    if (stat.isDirectory()) for (const name of listNames(path)) toVisit.push(`${path}/${name}`);
    if (slice.isOver()) await slice.pause();
  }
}
