// The target `test` of a CMake build calls ctest by its path, where no catcher stands. That call
// shows only afterwards, in the log that it has left.
import { statSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { ifThere, UNREADABLE } from '../../../../platform/files/if-there.ts';
import { pathWord } from '../../../../util/index.ts';
import { foldersFrom } from '../../../project-folders.ts';

const LOG = 'Testing/Temporary/LastTest.log';
const BETWEEN_WORDS = /[\s;&|()'"=]+/;

/**
 * Looks for a new log of ctest in the command's folder, below it, and in the folders that the
 * command's words name.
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
