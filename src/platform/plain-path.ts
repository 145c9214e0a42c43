import { createHash } from 'node:crypto';
import { lstatSync, mkdirSync, readdirSync, readlinkSync, renameSync, rmdirSync, rmSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ifThere } from './if-there.ts';

/** Makefiles break at spaces, and web servers refuse files below hidden folders. */
const AWKWARD = /\s|\/\./;
const NAME_CHARS = 8;

/**
 * If the path of `folder` has a space or a hidden folder, at which many tools fail, moves it to `~/meshwork-projects`
 * (or makes it there) and leaves a symlink. Not needed if a view shows each tree at its project's path.
 */
export function moveToPlainPath(folder: string, home: string): void {
  const found = lstatSync(folder, { throwIfNoEntry: false });
  const plain = join(home, 'meshwork-projects', createHash('sha256').update(folder).digest('hex').slice(0, NAME_CHARS));
  if (!AWKWARD.test(folder) || AWKWARD.test(plain) || found?.isSymbolicLink() === true) return;
  // The target folder may be left over from a MESHWORK_HOME that was removed by hand.
  rmSync(plain, { recursive: true, force: true });
  mkdirSync(plain, { recursive: true, mode: 0o700 });
  // A rename can't move trees to another file system, so they stay.
  const isMoved = found === undefined || ifThere(() => renameSync(folder, plain) ?? true, ['EXDEV']) === true;
  if (isMoved) symlinkSync(plain, folder);
  else removeWithFolder(plain);
}

/** Makes the folder behind the link again if somebody has removed it. Does nothing if `folder` was not moved. */
export function restorePlainPath(folder: string): void {
  const plain = targetOf(folder);
  if (plain !== null) mkdirSync(plain, { recursive: true, mode: 0o700 });
}

/** Removes the moved trees. Called before MESHWORK_HOME is removed, which holds only the link to them. */
export function removePlainPath(folder: string): void {
  const plain = targetOf(folder);
  if (plain !== null) removeWithFolder(plain);
}

const targetOf = (folder: string): string | null => ifThere(() => readlinkSync(folder), ['ENOENT', 'EINVAL']);

function removeWithFolder(plain: string): void {
  rmSync(plain, { recursive: true, force: true });
  // Another node of this account may have its trees there.
  if (ifThere(() => readdirSync(dirname(plain)))?.length === 0) rmdirSync(dirname(plain));
}
