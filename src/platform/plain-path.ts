import { createHash, randomBytes } from 'node:crypto';
import {
  lstatSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  renameSync,
  rmdirSync,
  rmSync,
  symlinkSync,
  unlinkSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { ifThere } from './if-there.ts';

/** Makefiles break at spaces, and web servers refuse files below hidden folders. */
const AWKWARD = /\s|\/\./;
const PLAIN_FOLDER = 'meshwork-projects';
const NAME_CHARS = 8;
const NAME = new RegExp(`^[0-9a-f]{${NAME_CHARS}}$`);

/**
 * If the path of `folder` has a space or a hidden folder, at which many tools fail, moves it to
 * `~/meshwork-projects` (or makes it there) and leaves a symlink. Not needed if a view shows each
 * tree at its project's path.
 */
export function moveToPlainPath(folder: string, home: string): void {
  const found = lstatSync(folder, { throwIfNoEntry: false });
  const plainRoot = join(home, PLAIN_FOLDER);
  if (!AWKWARD.test(folder) || AWKWARD.test(plainRoot) || found?.isSymbolicLink() === true) return;

  const plain = unusedPlainPath(folder, plainRoot);
  mkdirSync(plain, { recursive: true, mode: 0o700 });

  // A rename can't move trees to another file system, so they stay.
  const mustStay =
    found !== undefined && ifThere(() => renameSync(folder, plain), ['EXDEV']) === null;
  if (mustStay) removeWithFolder(plain);
  else symlinkSync(plain, folder);
}

function unusedPlainPath(folder: string, plainRoot: string): string {
  const hash = createHash('sha256').update(folder).digest('hex');
  const usual = join(plainRoot, hash.slice(0, NAME_CHARS));
  // Trees that lie there are those of a MESHWORK_HOME that was moved or removed by hand, and may
  // hold the only results.
  const isTaken = (ifThere(() => readdirSync(usual)) ?? []).length > 0;
  return isTaken ? join(plainRoot, randomBytes(NAME_CHARS / 2).toString('hex')) : usual;
}

/**
 * Makes the folder behind the link again if somebody has removed it. Does nothing if `folder` was
 * not moved.
 */
export function restorePlainPath(folder: string): void {
  const plain = targetOf(folder);
  if (plain !== null) mkdirSync(plain, { recursive: true, mode: 0o700 });
}

/**
 * Removes the moved trees and the link to them. A link that the user has made stays, with all that
 * it leads to.
 */
export function removePlainPath(folder: string): void {
  const plain = targetOf(folder);
  if (plain === null || basename(dirname(plain)) !== PLAIN_FOLDER || !NAME.test(basename(plain)))
    return;
  removeWithFolder(plain);
  unlinkSync(folder);
}

const targetOf = (folder: string): string | null =>
  ifThere(() => readlinkSync(folder), ['ENOENT', 'ENOTDIR', 'EINVAL']);

function removeWithFolder(plain: string): void {
  rmSync(plain, { recursive: true, force: true });
  // Another node of this account may have its trees there.
  if (ifThere(() => readdirSync(dirname(plain)))?.length === 0) rmdirSync(dirname(plain));
}
