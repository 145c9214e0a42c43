// Chooses where a node keeps what enters a PATH: its shims and catchers. Makefiles and scripts use
// `$(which cc)` without quotes, so that place needs a plain path, which the default MESHWORK_HOME of
// macOS lacks. A link to it would not do, since `readlink -f` leads back there.
import { hash } from 'node:crypto';
import { lstatSync, mkdirSync, realpathSync, rmSync } from 'node:fs';
import { basename, isAbsolute, join } from 'node:path';
import { isPlainPath } from '../util/index.ts';
import { ifThere, UNREADABLE } from '../platform/files/if-there.ts';
import { homeRisk } from './home-risk.ts';
import { noteMadeFolders, readMadeFolders, removeEmptyFolders } from './made-folders.ts';

type NodeHome = Readonly<Record<'path' | 'madeFolders', string>>;

const HASH_CHARS = 8;
/** The folder is laid out as MESHWORK_HOME is, but has only these. */
const CONTENTS = ['shims', 'jobs'];
const UNWRITABLE = [...UNREADABLE, 'EEXIST', 'EROFS'];

/** Each node has its own name, so that a copy of a home never uses or removes the original's. */
const nameFor = ({ path }: NodeHome): string =>
  `.meshwork-path-${hash('sha256', path).slice(0, HASH_CHARS)}`;

const recordedFolders = (home: NodeHome): string[] =>
  readMadeFolders(home).filter((folder) => basename(folder) === nameFor(home));

/** Whether the path is plain both as it is written and with its links resolved. */
const isReallyPlain = (folder: string): boolean =>
  isPlainPath(folder) && isPlainPath(ifThere(() => realpathSync(folder), UNREADABLE) ?? '');

/**
 * MESHWORK_HOME, which must exist, if its path is plain. Otherwise this makes a private folder, and
 * records it. If no place will do, MESHWORK_HOME still serves all callers that quote its path.
 */
export function folderForPath(home: NodeHome, env: NodeJS.ProcessEnv): string {
  if (isReallyPlain(home.path)) return home.path;

  // Shells and build trees keep these paths, and after a cleaner of /var/tmp another account could
  // make the same one. So the user's own folders come first.
  const parents = [env['HOME'] ?? '', env['XDG_RUNTIME_DIR'] ?? '', '/var/tmp'];
  const recorded = recordedFolders(home);
  const candidates = parents.filter(isAbsolute).map((parent) => join(parent, nameFor(home)));
  const folder = [...recorded, ...candidates].find(claim);
  if (folder === undefined) return home.path;

  if (!recorded.includes(folder)) noteMadeFolders(home, [folder]);
  return folder;
}

/** Makes the folder if need be. It may be used only if no other account can put programs there. */
function claim(folder: string): boolean {
  if (!isPlainPath(folder) || !isReallyPlain(join(folder, '..')) || homeRisk(folder) !== null)
    return false;
  ifThere(() => mkdirSync(folder, { mode: 0o700 }), UNWRITABLE);
  return isOwnFolder(folder);
}

function isOwnFolder(path: string): boolean {
  const found = ifThere(() => lstatSync(path), UNREADABLE);
  return found?.isDirectory() === true && found.uid === process.geteuid?.();
}

/** Removes what `folderForPath` has made outside of MESHWORK_HOME. A file of the user's stays. */
export function removeFolderForPath(home: NodeHome): void {
  const folders = recordedFolders(home).filter(isOwnFolder);
  for (const folder of folders)
    for (const name of CONTENTS) rmSync(join(folder, name), { recursive: true, force: true });
  removeEmptyFolders(folders);
}
