// Gives a socket in MESHWORK_HOME an address that is short enough for the system.
import { closeSync, constants, fstatSync, openSync, statSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { system } from '../platform/system/this-system.ts';
import { MeshError, systemCodeOf } from '../util/index.ts';

/**
 * Size of `sun_path` (unix(7)) without its closing NUL. Some systems silently cut off a longer
 * path.
 */
export const SOCKET_PATH_BYTES_MAX = system.socketPathBytesMax;

/**
 * Open descriptors of folders with long socket paths. They stay open while their sockets may be
 * used.
 */
const openFolders = new Map<string, number>();
const OPEN_FOLDERS_MAX = 16;

/**
 * The address of a Unix socket. On Linux, a path that is too long is replaced by a descriptor of
 * its folder.
 */
export function socketAddress(path: string): string {
  if (Buffer.byteLength(path) <= SOCKET_PATH_BYTES_MAX) return path;
  const remedy = 'Give a shorter folder with --home or MESHWORK_HOME.';
  if (!system.hasProc) {
    throw new MeshError(
      'limit',
      `The socket path ${path} is longer than ${SOCKET_PATH_BYTES_MAX} bytes. ${remedy}`,
    );
  }
  const address = `/proc/self/fd/${folderDescriptor(dirname(path))}/${basename(path)}`;
  if (Buffer.byteLength(address) > SOCKET_PATH_BYTES_MAX) {
    throw new MeshError('limit', `The socket name ${basename(path)} is too long. ${remedy}`);
  }
  return address;
}

function folderDescriptor(folder: string): number {
  try {
    closeIfReplaced(folder);
    return openFolders.get(folder) ?? openFolder(folder);
  } catch (error) {
    if (!['ENOENT', 'ENOTDIR'].includes(systemCodeOf(error))) throw error;
    const text = `The folder ${folder} does not exist: no daemon runs there.`;
    throw new MeshError('daemon_not_running', text, error);
  }
}

/** If the folder was removed and made again (`leave --purge`), its descriptor is the old one's. */
function closeIfReplaced(folder: string): void {
  const atPath = statSync(folder);
  const descriptor = openFolders.get(folder);
  if (descriptor === undefined) return;

  const opened = fstatSync(descriptor);
  if (opened.ino === atPath.ino && opened.dev === atPath.dev) return;
  openFolders.delete(folder);
  closeSync(descriptor);
}

function openFolder(folder: string): number {
  if (openFolders.size >= OPEN_FOLDERS_MAX) {
    const text = `More than ${OPEN_FOLDERS_MAX} folders with long socket paths are in use.`;
    throw new MeshError('limit', text);
  }

  const descriptor = openSync(folder, constants.O_RDONLY | constants.O_DIRECTORY);
  openFolders.set(folder, descriptor);
  return descriptor;
}
