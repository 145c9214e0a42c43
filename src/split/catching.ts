// Puts the catchers of `catchers/` into a command's environment, and takes them out again for a
// runner that was caught, so that a runner which a test starts is left alone.
import { realpathSync, writeFileSync } from 'node:fs';
import { basename, delimiter, dirname, isAbsolute, join } from 'node:path';
import { fillScript, isAtOrBelow, quoted } from '../util/index.ts';
import {
  isProgram,
  passThroughScript,
  starterScript,
  writeIfChanged,
} from '../platform/pass-through.ts';
import type { Home } from '../client/types.ts';
import { CATCHERS_FOLDER, CAUGHT_IN_PATH, NODE_CATCHER } from './catcher-files.ts';
import { installCatcherFolder } from './catcher-folders.ts';
import CATCH_IN_PATH from './catchers/catch-in-path.sh' with { type: 'text' };
import { LOADER_COPY } from './loader-variables.ts';
import type { Variables } from './suites/test-runner.ts';
import { pythonFolderOf, SESSION_PREFIX } from './session.ts';

const NODE_CATCHER_OPTION = new RegExp(String.raw`--require="[^"]*/${NODE_CATCHER}" ?`, 'g');

const PATH_SCRIPT = 'catch-in-path.sh';
/** From this file of the session, catch-in-node.cjs learns where the catcher `node` lies. */
const NODE_FOLDER_NOTE = 'node-catcher';

/** The name of the folder that has all catchers. Those of earlier releases know it, too. */
export const CATCHERS = 'build-catchers';
/** Where a build calls a compiler by its path, this program stands before it, and is caught. */
export const LAUNCHER = 'env';

export const foldersOf = (list: string | undefined): string[] =>
  list ? list.split(delimiter) : [];
const isInSession = (folder: string): boolean =>
  [folder, dirname(folder)].some((one) => basename(one).startsWith(SESSION_PREFIX));
export const isCatcher = (path: string): boolean => path.includes(`/${CATCHERS}/`);

/**
 * Each catcher has a folder of its own, which it takes out of the PATH.
 * @param cliPath that of dist/cli.js
 * @returns the folders that come first in the PATH
 */
export function installRunnerCatchers(
  home: Home,
  given: Variables,
  session: string,
  cliPath: string,
): string[] {
  const values = { node_catcher: quoted(nodeCatcherOf(cliPath)) };
  const script = `${passThroughScript(fillScript(CATCH_IN_PATH, values))}\n`;
  const folder = installCatcherFolder(home, [script, CAUGHT_IN_PATH], (draft, final) => {
    writeIfChanged(join(draft, PATH_SCRIPT), script);
    for (const name of CAUGHT_IN_PATH) {
      const words = { script: quoted(join(final, PATH_SCRIPT)), mw_name: name };
      writeIfChanged(join(draft, name, name), starterScript(words));
    }
  });

  // A script that looks for a program must not find a catcher in the place of one that is not
  // installed.
  const env = withoutCatchers(given);
  const installed = CAUGHT_IN_PATH.filter((name) => findInPath(name, env) !== null);
  if (installed.includes('node'))
    writeFileSync(join(session, NODE_FOLDER_NOTE), join(folder, 'node'));
  return installed.map((name) => join(folder, name));
}

const nodeCatcherOf = (cliPath: string): string =>
  join(dirname(cliPath), CATCHERS_FOLDER, NODE_CATCHER);

/**
 * The variables with which a command's test runners report to this session.
 * @param catchers these folders come first in the PATH
 */
export function catchingVariables(
  given: Variables,
  session: string,
  cliPath: string,
  catchers: readonly string[],
): Record<string, string> {
  const env = withoutCatchers(given);
  return {
    PATH: [...catchers, session, ...foldersOf(env['PATH'])].join(delimiter),
    NODE_OPTIONS: [`--require="${nodeCatcherOf(cliPath)}"`, env['NODE_OPTIONS'] ?? []]
      .flat()
      .join(' '),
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

export function findInPath(name: string, env: Variables): string | null {
  return (
    foldersOf(env['PATH'])
      .map((folder) => join(folder, name))
      .find(isProgram) ?? null
  );
}

/**
 * A catcher knows the interpreter by its absolute path, which another node need not have. Unless it
 * lies in the project, it is called by its name, and the PATH is made to find this very one, whose
 * version the other nodes then have to match.
 */
export function byNameInPath(
  program: string,
  env: Variables,
  root: string,
): { program: string; env: Variables } {
  if (!isAbsolute(program) || isAtOrBelow(root, program)) return { program, env };
  const name = basename(program);
  const found = findInPath(name, env);
  // The python of a virtual environment is a link to the system's, so the folders are compared and
  // not the files.
  if (found !== null && realpathSync(dirname(found)) === realpathSync(dirname(program)))
    return { program: name, env };
  return {
    program: name,
    env: { ...env, PATH: [dirname(program), ...foldersOf(env['PATH'])].join(delimiter) },
  };
}
