import { hash, randomBytes } from 'node:crypto';
import {
  lstatSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
} from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { ifThere, namesIn, NO_ACCESS, textIn, UNWRITABLE } from './if-there.ts';
import { replaceFile } from './replace-file.ts';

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
  dropCopiedLink(folder);
  moveIfAwkward(folder, home);
  noteOwner(folder);
}

function moveIfAwkward(folder: string, home: string): void {
  const found = lstatSync(folder, { throwIfNoEntry: false });
  const plainRoot = join(home, PLAIN_FOLDER);
  if (!AWKWARD.test(folder) || AWKWARD.test(plainRoot) || found?.isSymbolicLink() === true) return;

  const plain = unusedPlainPath(folder, plainRoot);
  mkdirSync(plain, { recursive: true, mode: 0o700 });

  // A rename can't move trees to another file system, so they stay.
  const mustStay =
    found !== undefined && ifThere(() => renameSync(folder, plain), ['EXDEV']) === null;
  if (mustStay) removeWithEmptyParent(plain);
  else symlinkSync(plain, folder);
}

const usualNameOf = (folder: string): string => hash('sha256', folder, 'hex').slice(0, NAME_CHARS);

function unusedPlainPath(folder: string, plainRoot: string): string {
  const usual = join(plainRoot, usualNameOf(folder));
  // Trees that lie there are those of a MESHWORK_HOME that was moved or removed by hand, and may
  // hold the only results.
  const isTaken = namesIn(usual).length > 0;
  return isTaken ? join(plainRoot, randomBytes(NAME_CHARS / 2).toString('hex')) : usual;
}

/** This file names the link whose node uses the trees. */
const ownerFileOf = (plain: string): string => join(dirname(plain), `.${basename(plain)}.owner`);

const ownerOf = (plain: string): string | null => textIn(ownerFileOf(plain), NO_ACCESS);

function noteOwner(folder: string): void {
  const plain = plainPathOf(folder);
  // A node starts even if it can't note that the trees are its own.
  if (plain !== null && ownerOf(plain) !== folder)
    ifThere(() => replaceFile(ownerFileOf(plain), folder), UNWRITABLE);
}

/**
 * A copy of MESHWORK_HOME has the link of its original, and would use or remove the same trees. So
 * it loses the link, unless the original is gone.
 */
export function dropCopiedLink(folder: string): void {
  const plain = plainPathOf(folder);
  if (plain === null) return;
  const wasMadeForThisPath = basename(plain) === usualNameOf(folder);
  if (wasMadeForThisPath) return;

  const owner = ownerOf(plain);
  const hasNoOriginal = owner === null || ifThere(() => targetOf(owner), NO_ACCESS) !== plain;
  if (hasNoOriginal) return;
  const isOriginal = isSameFolder(dirname(owner), dirname(folder));
  if (!isOriginal) unlinkSync(folder);
}

function isSameFolder(one: string, other: string): boolean {
  const first = statSync(one, { bigint: true });
  const second = statSync(other, { bigint: true });
  return first.dev === second.dev && first.ino === second.ino;
}

/**
 * Makes the folder behind the link again if somebody has removed it. Does nothing if `folder` is no
 * link.
 */
export function restorePlainPath(folder: string): void {
  const target = targetOf(folder);
  if (target !== null)
    mkdirSync(resolve(realpathSync(dirname(folder)), target), { recursive: true, mode: 0o700 });
}

/**
 * Removes the moved trees and the link to them. A link that the user has made stays, with all that
 * it leads to.
 */
export function removePlainPath(folder: string): void {
  const plain = plainPathOf(folder);
  if (plain === null) return;
  removeWithEmptyParent(plain);
  unlinkSync(folder);
}

/** Where `folder` was moved to; null if it is no link, or one that the user has made. */
function plainPathOf(folder: string): string | null {
  const plain = targetOf(folder);
  if (plain === null) return null;
  return basename(dirname(plain)) === PLAIN_FOLDER && NAME.test(basename(plain)) ? plain : null;
}

const targetOf = (folder: string): string | null =>
  ifThere(() => readlinkSync(folder), ['ENOENT', 'ENOTDIR', 'EINVAL']);

function removeWithEmptyParent(plain: string): void {
  rmSync(plain, { recursive: true, force: true });
  rmSync(ownerFileOf(plain), { force: true });
  // Another node of this account may have its trees there.
  if (ifThere(() => readdirSync(dirname(plain)))?.length === 0) rmdirSync(dirname(plain));
}
