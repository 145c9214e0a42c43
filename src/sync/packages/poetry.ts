// Asks poetry where it keeps a project's virtual environment. That is mostly in its cache folder,
// and depends on its settings, on `poetry env use` and on an environment that is active.
import { posix } from 'node:path';
import { bytesOfText, textOfBytes } from '../../util/index.ts';
import { lstatOrNull } from '../files/byte-files.ts';
import type { InstallRequest } from '../thread/executor-interface.ts';
import { askForPath } from './ask-for-path.ts';
import { fingerprintOf } from './package-source.ts';

/** The variables by which poetry is found, and by which it chooses an environment. */
const CHOOSING = /^(?:POETRY_|CONDA_|XDG_|PYENV_|(?:VIRTUAL_ENV|HOME|PATH)$)/;

/** A virtual environment that poetry keeps outside of the project. */
export interface PoetryEnvironment {
  /** An absolute path, as bytes. */
  readonly path: string;
  /** A hash of what decides which environment poetry uses. */
  readonly stamp: string;
}

/**
 * Finds the environment of a step's folder; undefined if poetry names none. poetry takes about a
 * second to answer, so the earlier answer serves while nothing has changed that it depends on.
 */
export async function findPoetryEnvironment(
  { root, step, env }: InstallRequest,
  earlier: PoetryEnvironment | undefined,
): Promise<PoetryEnvironment | undefined> {
  const variables = Object.entries(env).filter(([name]) => CHOOSING.test(name));
  const inputs = step.inputs.map((input) => `${bytesOfText(root)}/${input}`);
  const stampOf = (path: string): string => {
    // poetry keeps all environments in one folder, with its record of `poetry env use`.
    const ofPoetry = [path, posix.dirname(path), posix.join(path, '../envs.toml')];
    const times = [...inputs, ...ofPoetry].map((file) => lstatOrNull(file)?.mtimeMs);
    return fingerprintOf([variables, times]);
  };
  if (earlier !== undefined && earlier.stamp === stampOf(earlier.path)) return earlier;

  // poetry fails if there is no environment. Any other failure has the same effect: no package is
  // known here, so the install of each node counts as different.
  const question = ['env', 'info', '--path', '--no-interaction'];
  const cwd = posix.join(root, textOfBytes(step.folder));
  const path = await askForPath('poetry', question, { cwd, env });
  return path === undefined ? undefined : { path, stamp: stampOf(path) };
}
