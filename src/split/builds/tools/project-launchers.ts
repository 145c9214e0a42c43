// A CMake project may put ccache or its like before each compiler, by RULE_LAUNCH_COMPILE. With the
// launcher of meshwork its commands would be `ccache env cc`, which ccache never caches.
import { type Dirent, existsSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { ifThere, UNREADABLE } from '../../../platform/files/if-there.ts';
import { findInPath } from '../../variables.ts';
import type { ProgramCall } from '../catching/caught-programs.ts';
import { textOf, valuesOf } from './build-trees.ts';

const CMAKE_LISTS = 'CMakeLists.txt';
const SETS_LAUNCHER = /^[^#\n]*\bRULE_LAUNCH_COMPILE\b/m;
const NOT_SEARCHED: readonly string[] = ['.git', 'CMakeFiles', 'node_modules', 'site-packages'];
const COMPILER_CACHES: readonly string[] = ['ccache', 'sccache'];
/** The upper folders come first, and that is where projects set such things. */
const FOLDERS_MAX = 2000;

/** Whether the project that this call of CMake configures seems to have a launcher of its own. */
export function mayHaveOwnLauncher(call: ProgramCall): boolean {
  if (COMPILER_CACHES.every((name) => findInPath(name, call.env) === null)) return false;

  // The loop also visits the folders that it adds.
  const folders = new Set(sourceFoldersOf(call));
  for (const folder of folders) {
    const entries = ifThere(() => readdirSync(folder, { withFileTypes: true }), UNREADABLE) ?? [];
    const cmakeFiles = entries.filter(isCmakeFile);
    if (cmakeFiles.some(({ name }) => SETS_LAUNCHER.test(textOf(folder, name)))) return true;
    if (folders.size >= FOLDERS_MAX) continue;
    for (const { name } of entries.filter(isSearchedFolder)) folders.add(join(folder, name));
  }
  return false;
}

/** The source is the current folder, or one that an argument names. */
const sourceFoldersOf = ({ args, cwd }: ProgramCall): string[] =>
  ['.', ...args, ...valuesOf(args, '-S')]
    .map((word) => resolve(cwd, word))
    .filter((folder) => existsSync(join(folder, CMAKE_LISTS)));

const isCmakeFile = (entry: Dirent): boolean =>
  !entry.isDirectory() && (entry.name === CMAKE_LISTS || entry.name.endsWith('.cmake'));

const isSearchedFolder = (entry: Dirent): boolean =>
  entry.isDirectory() && !NOT_SEARCHED.includes(entry.name);
