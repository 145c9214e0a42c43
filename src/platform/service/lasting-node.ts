// Starts this program also after its Node.js was replaced by another version, as with nvm.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { quoted } from '../../util/index.ts';
import { isVersionedPath, linksOf, realPathOf, stablePath } from './lasting-path.ts';

const SEARCH_MS_MAX = 5000;
const PLAIN_START = 'exec "$node" "$@"';

/** The build copies find-node.sh there. */
export const finderOf = (cliPath: string): string => join(dirname(cliPath), 'find-node.sh');

/** A command of `sh` that sets `node` to a Node.js that can run this program, if there is one. */
export const nodeSearch = (cliPath: string): string =>
  `node=$(/bin/sh ${quoted(finderOf(cliPath))} ${quoted(cliPath)} --version)`;

type Words = [string, ...string[]];

/**
 * The words that start this process's Node.js.
 * @param start commands of `sh` that start `$node`
 */
export function sameNode(start = PLAIN_START): Words {
  const node = stablePath(process.execPath);
  return start === PLAIN_START ? [node] : ['/bin/sh', '-c', `node=$0; ${start}`, node];
}

/** Like `sameNode`, but the words start another Node.js if that version is gone by then. */
export function lastingNode(cliPath: string, start = PLAIN_START): Words {
  const mayVanish = isVersionedPath(stablePath(process.execPath));
  return sameNode(mayVanish ? `[ -x "$node" ] || ${nodeSearch(cliPath)}; ${start}` : start);
}

/** The result of the last search, which holds up this process and so is not repeated. */
let foundNode: string | null = null;

/**
 * The Node.js for a child process: that of this process, or another one once it has been removed,
 * as by `brew upgrade node`.
 */
export function nodeForChildren(): string {
  const { execPath } = process;
  const known = [execPath, ...linksOf(execPath), foundNode ?? ''].find((path) => existsSync(path));
  return known ?? (foundNode = searchNode()) ?? execPath;
}

function searchNode(): string | null {
  const cliPath = join(dirname(realPathOf(process.argv[1] ?? '/') ?? '/'), 'cli.js');
  const { status, stdout } = spawnSync('/bin/sh', [finderOf(cliPath), cliPath, '--version'], {
    encoding: 'utf8',
    timeout: SEARCH_MS_MAX,
  });
  return status === 0 ? stdout.trimEnd() : null;
}
