// Puts the catchers of `catchers/` into a command's environment, and takes them out again for a
// runner that was caught, so that a runner which a test starts is left alone.
import { accessSync, constants, realpathSync, statSync } from 'node:fs';
import { basename, delimiter, dirname, isAbsolute, join } from 'node:path';
import { isAtOrBelow } from '../../util/index.ts';
import { ifThere, UNREADABLE } from '../../platform/if-there.ts';
import { CATCHERS_FOLDER, CAUGHT_IN_PATH, NODE_CATCHER } from './catcher-files.ts';
import type { Variables } from './runner.ts';
import { pythonFolderOf, SESSION_PREFIX } from './session.ts';

const NODE_CATCHER_OPTION = new RegExp(String.raw`--require="[^"]*/${NODE_CATCHER}" ?`, 'g');

/** The name of the folder in MESHWORK_HOME that has the catchers of builds. */
export const BUILD_CATCHERS = 'build-catchers';
/** Where a build calls a compiler by its path, this program stands before it, and is caught. */
export const LAUNCHER = 'env';

export const foldersOf = (list: string | undefined): string[] =>
  list ? list.split(delimiter) : [];
const isInSession = (folder: string): boolean =>
  [folder, dirname(folder)].some((one) => basename(one).startsWith(SESSION_PREFIX));
const isBuildCatcher = (folder: string): boolean => folder.includes(`/${BUILD_CATCHERS}/`);
const isPathCatcher = (folder: string): boolean =>
  basename(dirname(folder)) === CATCHERS_FOLDER && CAUGHT_IN_PATH.includes(basename(folder));

/**
 * The variables with which a command's test runners report to this session.
 * @param cliPath that of dist/cli.js
 */
export function catchingVariables(
  given: Variables,
  session: string,
  cliPath: string,
): Record<string, string> {
  const env = withoutCatchers(given);
  const catchers = join(dirname(cliPath), CATCHERS_FOLDER);
  // A script that looks for a program must not find a catcher in the place of one that is not
  // installed.
  const installed = CAUGHT_IN_PATH.filter((name) => findInPath(name, env) !== null);
  return {
    PATH: [
      ...installed.map((name) => join(catchers, name)),
      session,
      ...foldersOf(env['PATH']),
    ].join(delimiter),
    NODE_OPTIONS: [`--require="${join(catchers, NODE_CATCHER)}"`, env['NODE_OPTIONS'] ?? []]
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
    (folder) => !isInSession(folder) && !isPathCatcher(folder) && !isBuildCatcher(folder),
  );
  const pythonPath = foldersOf(env['PYTHONPATH']).filter((folder) => !isInSession(folder));
  return {
    ...env,
    PATH: path.join(delimiter) || undefined,
    NODE_OPTIONS: env['NODE_OPTIONS']?.replaceAll(NODE_CATCHER_OPTION, '').trim() || undefined,
    PYTHONPATH: pythonPath.join(delimiter) || undefined,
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

function isProgram(path: string): boolean {
  const isFile = ifThere(() => statSync(path).isFile(), UNREADABLE) === true;
  return isFile && ifThere(() => accessSync(path, constants.X_OK), UNREADABLE) !== null;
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
