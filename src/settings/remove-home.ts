// Removes what meshwork has written into MESHWORK_HOME, and nothing else: that may be a folder which
// the user has for more.
import { readdirSync, realpathSync, rmdirSync, rmSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileFault } from '../platform/files/file-fault.ts';
import { ifThere } from '../platform/files/if-there.ts';
import { dropCopiedLink, removePlainPath, restorePlainPath } from '../platform/files/plain-path.ts';
import { cliCommand, MeshError, messageOf, namesOf, systemCodeOf } from '../util/index.ts';
import { isTreeOrShelf, JOURNALS, SHARED_FOLDERS, writtenPaths } from './home-contents.ts';
import { type Home, isOfNode } from './home-paths.ts';
import { removeFolderForPath } from './path-folder.ts';

export const nodeOwnedPaths = (home: Home): string[] => writtenPaths(home.path, isOfNode(home));

/**
 * Call this for a home without a key.
 * @returns why removing it may lose work; null if it has no tree and no shelf
 */
export function uncheckedWork(home: Home): string | null {
  if (!nodeOwnedPaths(home).some(isTreeOrShelf)) return null;
  const what = `${home.workspaces} holds files of projects, which may be only copies`;
  return `${what}, and the node has no key: \`${cliCommand('up')}\` starts a new node that can check them`;
}

/**
 * Removes what meshwork has written, the key first.
 * @returns why the folder itself stays; null if it is gone, too
 * @throws MeshError `io` about the first thing that could not be removed, once all others are gone
 */
export function removeHome(home: Home): string | null {
  const [fault] = removeContents(home);
  if (fault !== undefined)
    throw new MeshError('io', `not all of ${home.path} could be removed: ${fault.message}`, fault);

  return isUsersHome(home) ? 'it is your home directory' : removeIfEmpty(home.path);
}

/** Call this if `removeHome` has failed: containers may have left other users' folders in trees. */
export async function handBackTrees(home: Home): Promise<void> {
  // Every command loads this file, and few need the schemas of engines.
  const { handBackForRemoval } = await import('../platform/hand-back.ts');
  const account = { env: process.env, user: null };
  for (const path of nodeOwnedPaths(home).filter(isTreeOrShelf)) {
    const folder = ifThere(() => realpathSync(join(home.path, path)));
    if (folder !== null) await handBackForRemoval(folder, folder, account);
  }
}

/** Goes on after a fault, and returns all faults. */
function removeContents(home: Home): MeshError[] {
  const faults: MeshError[] = [];
  const attempt = (act: () => void): void => {
    try {
      act();
    } catch (error) {
      faults.push(fileFault(error, home.path) ?? new MeshError('io', messageOf(error), error));
    }
  };

  const wasOfNode = isOfNode(home);
  if (wasOfNode) attempt(() => dropCopiedLink(home.trees));
  // If that failed, the link is still there, and may lead to the trees of another home.
  const mayRemoveTrees = faults.length === 0;
  // A link whose folder is gone would count as a file of the user's.
  if (wasOfNode) attempt(() => restorePlainPath(home.trees));
  // The record that names this folder lies in the home, so the folder goes first.
  attempt(() => removeFolderForPath(home));

  const paths = nodeOwnedPaths(home).filter((path) => mayRemoveTrees || !isTreeOrShelf(path));
  for (const path of paths) {
    // After a fault the journals stay, by which the next try knows that a node has run here.
    if (faults.length > 0 && JOURNALS.includes(path)) continue;
    attempt(() => removeRecursively(join(home.path, path)));
  }
  if (wasOfNode && mayRemoveTrees) attempt(() => removePlainPath(home.trees));

  const wasUsed = (folder: string): boolean =>
    wasOfNode || paths.some((path) => dirname(path) === folder);
  for (const folder of SHARED_FOLDERS.filter(wasUsed))
    ifThere(() => rmdirSync(join(home.path, folder)), SHARED_FOLDER_STAYS);
  return faults;
}

const SHARED_FOLDER_STAYS = ['ENOENT', 'ENOTDIR', 'ENOTEMPTY', 'EBUSY', 'EACCES', 'EPERM'];

const isUsersHome = ({ path }: Home): boolean =>
  ifThere(() => realpathSync(path) === realpathSync(homedir())) === true;

/** @returns why the folder stays; null if it is gone */
function removeIfEmpty(folder: string): string | null {
  try {
    rmdirSync(folder);
    return null;
  } catch (error) {
    const code = systemCodeOf(error);
    if (code === 'ENOENT') return null;
    if (code === 'ENOTEMPTY') return `other files are in it (${namesOf(readdirSync(folder))})`;
    return code === 'EBUSY' ? 'it is a mount point' : `the system keeps it (${code})`;
  }
}

/**
 * Removes a folder with everything in it. A mount point can't be removed, so it is emptied and
 * stays.
 */
function removeRecursively(path: string): void {
  try {
    rmSync(path, { recursive: true, force: true });
  } catch (error) {
    if (systemCodeOf(error) !== 'EBUSY' || !statSync(path).isDirectory()) throw error;
    for (const name of readdirSync(path)) removeRecursively(join(path, name));
  }
}
