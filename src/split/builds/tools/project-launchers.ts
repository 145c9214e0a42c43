// A CMake project may put ccache or its like before each compiler, by RULE_LAUNCH_COMPILE. With the
// launcher of meshwork its commands would be `ccache env cc`, which ccache never caches.
import { type Dirent, existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { entriesOf, foldersFrom } from '../../project-folders.ts';
import { findInPath } from '../../variables.ts';
import type { ProgramCall } from '../catching/caught-programs.ts';
import { textOf, valuesOf } from './build-trees.ts';

const CMAKE_LISTS = 'CMakeLists.txt';
const SETS_LAUNCHER = /^[^#\n]*\bRULE_LAUNCH_COMPILE\b/m;
const COMPILER_CACHES: readonly string[] = ['ccache', 'sccache'];

/** Whether the CMake files that this call configures may put a compiler cache before the compiler. */
export function mayHaveOwnLauncher(call: ProgramCall): boolean {
  if (COMPILER_CACHES.every((name) => findInPath(name, call.env) === null)) return false;

  return sourceFoldersOf(call).some((source) => foldersFrom(source).some(namesLauncher));
}

function namesLauncher(folder: string): boolean {
  const cmakeFiles = entriesOf(folder).filter(isCmakeFile);
  return cmakeFiles.some(({ name }) => SETS_LAUNCHER.test(textOf(folder, name)));
}

/** The source is the current folder, or one that an argument names. */
const sourceFoldersOf = ({ args, cwd }: ProgramCall): string[] =>
  ['.', ...args, ...valuesOf(args, '-S')]
    .map((word) => resolve(cwd, word))
    .filter((folder) => existsSync(join(folder, CMAKE_LISTS)));

const isCmakeFile = (entry: Dirent): boolean =>
  !entry.isDirectory() && (entry.name === CMAKE_LISTS || entry.name.endsWith('.cmake'));
