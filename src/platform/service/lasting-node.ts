// Starts this program also after its Node.js was replaced by another version, as with nvm.
import { dirname, join } from 'node:path';
import { quoted } from '../../util/index.ts';
import { isVersionedPath, stablePath } from './lasting-path.ts';

/** The build copies find-node.sh there. */
export const finderOf = (cliPath: string): string => join(dirname(cliPath), 'find-node.sh');

/** A command of `sh` that sets `node` to a Node.js that can run this program, if there is one. */
export const nodeSearch = (cliPath: string): string =>
  `node=$(/bin/sh ${quoted(finderOf(cliPath))} ${quoted(cliPath)} --version)`;

/** The words that start this process's Node.js, or another one if that version is gone by then. */
export function lastingNode(cliPath: string): [string, ...string[]] {
  const node = stablePath(process.execPath);
  if (!isVersionedPath(node)) return [node];
  const script = `node=$0; [ -x "$node" ] || ${nodeSearch(cliPath)}; exec "$node" "$@"`;
  return ['/bin/sh', '-c', script, node];
}
