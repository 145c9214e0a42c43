import { accessSync, constants, existsSync, mkdirSync, statfsSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { explainingFaults, fullDiskText } from '../platform/files/file-fault.ts';
import { ifThere } from '../platform/files/if-there.ts';
import { KIB, MeshError, messageOf, namesOf, systemCodeOf } from '../util/index.ts';
import { takenPaths, topNamesInUse } from './home-contents.ts';
import { hasNode, type Home, isOfNode } from './home-paths.ts';
import { homeRisk } from './home-risk.ts';
import { missingFolders, noteMadeFolders } from './made-folders.ts';

const WRITABLE_BY_OTHERS = 0o002;

/**
 * Makes the folder (0700) if it does not exist. An existing one keeps its mode, because it may be
 * named by mistake.
 * @throws MeshError `home_not_writable`, also if all may write in it or others could replace a new
 *   one; `io` if full
 */
export function ensureHome(home: Home): void {
  try {
    if (!existsSync(home.path)) requireSafePlace(home);
    const missingAbove = missingFolders(dirname(home.path));
    makeFolder(home.path);

    requireOwnFolder(home);
    // These names leave out config.toml. It may belong to somebody else, for example where an
    // administrator provides it.
    for (const name of topNamesInUse(home.path)) requireAccess(join(home.path, name));
    requireDiskSpace(home);

    noteMadeFolders(home, missingAbove);
  } catch (error) {
    if (error instanceof MeshError) throw error;
    const cause = systemCodeOf(error) || messageOf(error);
    throw notWritable(home, `cannot be made or written (${cause})`, error);
  }
}

function requireSafePlace(home: Home): void {
  const risk = homeRisk(home.path);
  if (risk === null) return;

  const remedy = risk.remedy === null ? '' : ` (\`${risk.remedy}\` ends that)`;
  throw notWritable(home, `is not made: ${risk.what}, and so could replace it${remedy}`);
}

function requireOwnFolder(home: Home): void {
  const stats = statSync(home.path);
  if (!stats.isDirectory()) throw notWritable(home, 'is not a folder');
  if ((stats.mode & WRITABLE_BY_OTHERS) !== 0) {
    const mode = (stats.mode & 0o7777).toString(8);
    throw notWritable(home, `can be written by everybody (mode ${mode})`);
  }
  accessSync(home.path, constants.R_OK | constants.W_OK | constants.X_OK);
}

/** Before it is ready, a daemon writes a lock, its state and a log. */
const FREE_BYTES_MIN = 128 * KIB;

/** @throws MeshError `io` if the disk is too full to change anything */
export function requireDiskSpace({ path }: Home): void {
  const { bavail, bsize, blocks } = statfsSync(path);
  const reportsNoSize = blocks === 0;
  if (reportsNoSize || bavail * bsize >= FREE_BYTES_MIN) return;
  throw new MeshError('io', `${path}: ${fullDiskText()}. Nothing was changed`);
}

/**
 * Call this before a daemon writes to its home. A home with a key passes unchecked, so the caller
 * must also load that key before it writes.
 * @throws MeshError `home_not_writable` if a new node would overwrite files, or take them for its
 *   own
 */
export function requireFreeNames(home: Home): void {
  if (hasNode(home) || isOfNode(home)) return;

  const taken = takenPaths(home.path);
  if (taken.length === 0) return;
  throw notWritable(
    home,
    `has no node, but has ${namesOf(taken)}, where a node keeps its own files`,
  );
}

/**
 * Also makes the parents. `recursive` of Node.js never returns if `mkdir` wrongly says ENOENT, as
 * in /proc.
 */
function makeFolder(path: string): void {
  if (existsSync(path)) return;
  const parent = dirname(path);
  if (parent !== path) makeFolder(parent);
  // Another start may make the folder at the same moment. The caller checks whether it is a folder.
  ifThere(() => mkdirSync(path, { mode: 0o700 }), ['EEXIST']);
}

/**
 * Checks that a file can be read and written. It may have gone meanwhile, like the socket of a
 * daemon that ends.
 */
function requireAccess(path: string): void {
  explainingFaults(path, () => ifThere(() => accessSync(path, constants.R_OK | constants.W_OK)));
}

function notWritable(home: Home, what: string, cause?: unknown): MeshError {
  const remedy = 'Give a folder of your own with --home or MESHWORK_HOME; nothing was changed.';
  return new MeshError('home_not_writable', `MESHWORK_HOME ${home.path} ${what}. ${remedy}`, cause);
}
