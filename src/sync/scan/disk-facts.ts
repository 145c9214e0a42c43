// Reads the facts of the file system that scans rely on: whether a file has changed, its exact
// time, and its identity.
import { lstatSync, rmSync, type Stats, writeFileSync } from 'node:fs';
import { ifThere, UNREADABLE } from '../../platform/files/if-there.ts';
import { system } from '../../platform/system/this-system.ts';
import { listNames, lstatOrNull, nativePath, temporaryName } from '../files/byte-files.ts';
import { microsecondOf } from '../files/file-time.ts';

/** The number of fraction bits in a double. It gives the rounding error of `mtimeMs`. */
const MANTISSA_BITS = 52;
/** Rounding errs by up to half the gap between two doubles; this has a small margin on top. */
const ERROR_US_PER_GAP_MS = 501;

/** The fields of `stat` by which a change of a file or folder is detected. */
export type Stamp = Pick<Stats, 'ino' | 'size' | 'mtimeMs' | 'ctimeMs'>;

export const isSameStamp = (one: Stamp | null | undefined, other: Stamp): boolean =>
  one?.ctimeMs === other.ctimeMs &&
  one.mtimeMs === other.mtimeMs &&
  one.size === other.size &&
  one.ino === other.ino;

const exactStat = (path: string | Buffer) =>
  ifThere(
    () => lstatSync(typeof path === 'string' ? nativePath(path) : path, { bigint: true }),
    UNREADABLE,
  );

/**
 * A file's time in microseconds, rounded as by `microsecondOf`; 0 before 1970.
 * @param path absolute, as bytes
 */
export function timeUsOf(path: string | Buffer, { mtimeMs }: Pick<Stats, 'mtimeMs'>): number {
  if (mtimeMs <= 0) return 0;
  const wholeMs = Math.floor(mtimeMs);
  const restUs = (mtimeMs - wholeMs) * 1000;
  const timeUs = Math.min(wholeMs * 1000 + Math.floor(restUs), Number.MAX_SAFE_INTEGER);

  // `mtimeMs` was rounded to a double, perhaps across a whole microsecond.
  const gapBetweenDoublesMs = 2 ** (Math.floor(Math.log2(mtimeMs)) - MANTISSA_BITS);
  const errorUs = gapBetweenDoublesMs * ERROR_US_PER_GAP_MS;
  const isCertain = restUs === 0 || Math.abs(restUs - Math.round(restUs)) > errorUs;
  // A file that a round has placed may lie in the last half of the microsecond before its own.
  const mayStandForNext = (restUs % 1) + errorUs > 0.5;
  if (isCertain && !mayStandForNext) return timeUs;

  const exactUs = microsecondOf(exactStat(path)?.mtimeNs ?? 0n);
  // If the times differ by more than a microsecond, the file has changed or gone since `stat`.
  return Math.abs(exactUs - timeUs) <= 1 ? Math.min(exactUs, Number.MAX_SAFE_INTEGER) : timeUs;
}

/**
 * An id that all hard links of a file share. Some file systems have inode numbers that a double
 * can't hold.
 */
export const inodeOf = (path: string, stat: Stats): string =>
  `${stat.dev}:${Number.isSafeInteger(stat.ino) ? stat.ino : (exactStat(path)?.ino ?? path)}`;

/** Cached, since a `stat` of /proc counts all processes. */
let procStat: Stats | null = null;

/**
 * An id that tells a folder from a later one at its path. It omits the device number, which a
 * reboot may change.
 */
export function identityOf(stat: Stats): string {
  const hasBirthTime = areBirthTimesReal() && stat.birthtimeMs > 0;
  return hasBirthTime ? `${stat.ino}:${stat.birthtimeMs}` : `${stat.ino}`;
}

/**
 * When Linux refuses statx(2), Node.js reports the ctime as the birth time. Equal times of /proc
 * reveal that.
 */
function areBirthTimesReal(): boolean {
  if (!system.hasProc) return true;
  procStat ??= lstatOrNull('/proc');
  return procStat === null || procStat.birthtimeMs !== procStat.ctimeMs;
}

const swapCase = (name: string): string =>
  name.replaceAll(/[a-z]/gi, (letter) =>
    letter < 'a' ? letter.toLowerCase() : letter.toUpperCase(),
  );

/**
 * Whether the disk ignores case. It looks up an existing name in another case, or else makes a file
 * to test with.
 */
export function probeIgnoresCase(folder: string): boolean {
  const names = listNames(folder);
  const probe = temporaryName('spelling', folder);
  const probeFile = nativePath(`${folder}/${probe}`);
  // A killed process may have left the probe behind.
  if (names.includes(probe)) ifThere(() => rmSync(probeFile), [...UNREADABLE, 'EROFS']);

  const exists = (name: string): boolean => lstatOrNull(`${folder}/${name}`) !== null;
  for (const name of names) {
    const swapped = swapCase(name);
    if (swapped === name) continue;
    const isFound = exists(swapped);
    // A name that has vanished since the listing shows nothing.
    if (exists(name)) return isFound && !names.includes(swapped);
  }

  const probeWritten = ifThere(
    () => writeFileSync(probeFile, '', { flag: 'wx' }),
    [...UNREADABLE, 'EROFS', 'ENOSPC', 'EDQUOT'],
  );
  if (probeWritten === null) return system.foldsNames;
  const isFound = exists(swapCase(probe));
  rmSync(probeFile, { force: true });
  return isFound;
}
