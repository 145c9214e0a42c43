// Puts the catchers of `catchers/` into a command's environment, and takes them out again for a
// test runner that was caught, so that a test runner which a test starts is left alone.
import { writeFileSync } from 'node:fs';
import { basename, delimiter, dirname, join } from 'node:path';
import type { Home } from '../client/types.ts';
import { CAUGHT_IN_PATH, NODE_CATCHER } from './catcher-files.ts';
import { installPathCatchers, nodeCatcherOf, SESSION_PREFIX } from './catcher-scripts.ts';
import { LOADER_COPY } from './loader-variables.ts';
import { pythonFolderOf } from './session.ts';
import { findInPath, foldersOf, type Variables } from './variables.ts';

const NODE_CATCHER_OPTION = new RegExp(String.raw`--require="[^"]*/${NODE_CATCHER}" ?`, 'g');

/** From this file of the session, catch-in-node.cjs learns where the catcher `node` lies. */
const NODE_FOLDER_NOTE = 'node-catcher';

/** The name of the folder that has all catchers. Build trees have noted it, so it must not change. */
export const CATCHERS = 'build-catchers';
/** Where a build calls a compiler by its path, this program stands before it, and is caught. */
export const LAUNCHER = 'env';

const isInSession = (folder: string): boolean =>
  [folder, dirname(folder)].some((one) => basename(one).startsWith(SESSION_PREFIX));
export const isCatcher = (path: string): boolean => path.includes(`/${CATCHERS}/`);

/**
 * Each catcher has a folder of its own, which it takes out of the PATH.
 * @param cliPath that of dist/cli.js
 * @returns the folders that come first in the PATH
 */
export function installTestRunnerCatchers(
  home: Home,
  commandEnv: Variables,
  session: string,
  cliPath: string,
): string[] {
  const folder = installPathCatchers(home, cliPath);

  // A script that looks for a program must not find a catcher in the place of one that is not
  // installed.
  const env = withoutCatchers(commandEnv);
  const installed = CAUGHT_IN_PATH.filter((name) => findInPath(name, env) !== null);
  if (installed.includes('node'))
    writeFileSync(join(session, NODE_FOLDER_NOTE), join(folder, 'node'));
  return installed.map((name) => join(folder, name));
}

/**
 * The variables with which a command's test runners report to this session.
 * @param catchers these folders come first in the PATH
 */
export function catchingVariables(
  commandEnv: Variables,
  session: string,
  cliPath: string,
  catchers: readonly string[],
): Record<string, string> {
  const env = withoutCatchers(commandEnv);
  const loadCatcher = `--require="${nodeCatcherOf(cliPath)}"`;
  const usersOptions = env['NODE_OPTIONS'];
  return {
    PATH: [...catchers, session, ...foldersOf(env['PATH'])].join(delimiter),
    NODE_OPTIONS: usersOptions === undefined ? loadCatcher : `${loadCatcher} ${usersOptions}`,
    PYTHONPATH: [...foldersOf(env['PYTHONPATH']), pythonFolderOf(session)].join(delimiter),
  };
}

/**
 * The environment without the catchers of any split run. A variable that only they filled is
 * undefined.
 */
export function withoutCatchers(env: Variables): Variables {
  const path = foldersOf(env['PATH']).filter(
    (folder) => !isInSession(folder) && !isCatcher(folder),
  );
  const pythonPath = foldersOf(env['PYTHONPATH']).filter((folder) => !isInSession(folder));
  return {
    ...env,
    PATH: path.join(delimiter) || undefined,
    NODE_OPTIONS: env['NODE_OPTIONS']?.replaceAll(NODE_CATCHER_OPTION, '').trim() || undefined,
    PYTHONPATH: pythonPath.join(delimiter) || undefined,
    ...(LOADER_COPY in env && { [LOADER_COPY]: undefined }),
    ...(env['CCACHE_PREFIX'] === LAUNCHER && { CCACHE_PREFIX: undefined }),
  };
}
