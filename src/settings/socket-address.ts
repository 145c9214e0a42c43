import { system } from '../platform/system/this-system.ts';
import { MeshError } from '../util/index.ts';

/** Some systems silently cut off a longer path. */
export const SOCKET_PATH_BYTES_MAX = system.socketPathBytesMax;

/** The address of a Unix socket. Throws if the path is too long: no daemon can listen there. */
export function socketAddress(path: string): string {
  if (Buffer.byteLength(path) <= SOCKET_PATH_BYTES_MAX) return path;
  const text = `no daemon can run here: ${path} is too long for a socket (${SOCKET_PATH_BYTES_MAX} bytes). Give a shorter folder with --home or MESHWORK_HOME`;
  throw new MeshError('daemon_not_running', text);
}
