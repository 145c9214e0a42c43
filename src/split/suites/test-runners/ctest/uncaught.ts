// The target `test` of a CMake build calls ctest by its path, where no catcher stands. That call
// shows only afterwards, in the log that it has left.
import { readdirSync, statSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { ifThere, UNREADABLE } from '../../../../platform/files/if-there.ts';
import { pathWord } from '../../../../util/index.ts';

const LOG = 'Testing/Temporary/LastTest.log';
const BETWEEN_WORDS = /[\s;&|()'"=]+/;
const NOT_SEARCHED: readonly string[] = ['.git', 'CMakeFiles', 'node_modules'];
/** The search goes no deeper once it has found this many folders. */
const FOLDERS_MAX = 2000;

/**
 * Searches the command's folder, those below it, and those that its words name.
 * @param sinceMs when the command began, in ms since 1970
 * @returns null if ctest has not run in any of them
 */
export function uncaughtCtestNotice(cwd: string, line: string, sinceMs: number): string | null {
  const named = ['.', ...line.split(BETWEEN_WORDS)].map((word) => resolve(cwd, word));
  const folders = [...named, ...foldersFrom(cwd)];
  const loggedMs = (folder: string): number =>
    ifThere(() => statSync(join(folder, LOG)).mtimeMs, [...UNREADABLE, 'ENAMETOOLONG']) ?? 0;
  const tree = folders.find((folder) => loggedMs(folder) >= sinceMs);
  if (tree === undefined) return null;

  const command = tree === cwd ? 'ctest' : `ctest --test-dir ${pathWord(relative(cwd, tree))}`;
  return `the suite ran whole: ctest was called by its path, as the target \`test\` of CMake does. \`${command}\` can be split`;
}

/** A folder and those below it, level by level. A link may lead to a tree, so it counts as one. */
function foldersFrom(top: string): string[] {
  // The loop also visits the folders that it adds.
  const folders = [top];
  for (const folder of folders) {
    if (folders.length >= FOLDERS_MAX) break;
    const entries = ifThere(() => readdirSync(folder, { withFileTypes: true }), UNREADABLE) ?? [];
    for (const entry of entries)
      if (!entry.isFile() && !NOT_SEARCHED.includes(entry.name))
        folders.push(join(folder, entry.name));
  }
  return folders;
}
