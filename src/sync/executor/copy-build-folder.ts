// Shell lines that copy dependencies or build folders from the tree of another git work tree, to
// save making them.
import { join } from 'node:path';
import { fillScript, quoteWord, textOfBytes } from '../../util/index.ts';
import type { PrepareStep } from '../../protocol/sync/tree-session.ts';
import { COPIED_BUILDS } from '../../toolchains/tables/builds.ts';
import SCRIPT from './copy.sh' with { type: 'text' };

const BUILDS = [...COPIED_BUILDS.values()];
const FUNCTIONS = fillScript(SCRIPT, {
  is_mark: BUILDS.map((build) => `-name ${quoteWord(build.programsBeside)}`).join(' -o '),
  subfolders: BUILDS.flatMap((build) => build.subfolders.map(quoteWord)).join(' '),
});

const wordOf = (tree: string, path: string): string => quoteWord(join(tree, textOfBytes(path)));

/**
 * The shell line that replaces a build folder by the first one in `trees` that is not too large, or
 * else removes it and fails. Copied files are dated before all sources, so that the build tool
 * rebuilds what depends on those.
 */
export function copyBuildLine(trees: readonly string[], to: string, path: string): string {
  const folders = [to, ...trees].map((tree) => wordOf(tree, path));
  return `${FUNCTIONS}\ncopy_build ${folders.join(' ')}`;
}

/**
 * Prefixes a step's line with the removal of these paths, so that it happens with the rights of
 * commands. A folder is only emptied, since a container would lose the volume that it mounts there.
 * But poetry, and maybe a line of the user's, would take an empty folder for an install.
 */
export function afterRemoving(tree: string, paths: readonly string[], step: PrepareStep): string {
  if (paths.length === 0) return step.run;
  const words = paths.map((path) => wordOf(tree, path));
  const needsThemGone = step.tool === 'poetry' || step.is_configured === true;
  const remove = needsThemGone ? 'rm -rf --' : `${FUNCTIONS}\nempty`;
  return `${remove} ${words.join(' ')} && {\n${step.run}\n}`;
}

/**
 * The shell line that copies what a step has made to another tree, and fails if the step's inputs
 * differ there.
 */
export function copyLine(
  from: string,
  to: string,
  { inputs, makes }: Pick<PrepareStep, 'inputs' | 'makes'>,
): string {
  const both = (path: string): string => `${wordOf(from, path)} ${wordOf(to, path)}`;
  // What follows a `#` is a hash that is no part of the file's name, see `prepareSteps`.
  const files = inputs.filter((path) => !path.includes('#'));
  const steps = [
    ...files.map((path) => `same ${both(path)}`),
    ...makes.map((path) => `copy ${both(path)}`),
  ];
  return `${FUNCTIONS}\n${steps.join(' &&\n')}`;
}
