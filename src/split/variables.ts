import { realpathSync } from 'node:fs';
import { basename, delimiter, dirname, isAbsolute, join } from 'node:path';
import { isProgram } from '../platform/pass-through.ts';
import { holdsPath } from '../util/index.ts';

export type Variables = Readonly<Record<string, string | undefined>>;

/** @param list the value of a variable such as PATH */
export const foldersOf = (list: string | undefined): string[] =>
  list ? list.split(delimiter) : [];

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
  if (!isAbsolute(program) || holdsPath(root, program)) return { program, env };

  const name = basename(program);
  const folder = dirname(program);
  const found = findInPath(name, env);
  // The python of a virtual environment is a link to the system's, so the folders are compared and
  // not the files.
  const isFoundByName = found !== null && realpathSync(dirname(found)) === realpathSync(folder);
  if (isFoundByName) return { program: name, env };

  const path = [folder, ...foldersOf(env['PATH'])].join(delimiter);
  return { program: name, env: { ...env, PATH: path } };
}
