import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { textIn, UNREADABLE } from '../../../platform/files/if-there.ts';
import type { ProgramCall } from '../catching/caught-programs.ts';

export const CMAKE_CACHE = 'CMakeCache.txt';
export const CMAKE_LAUNCHERS = [
  'CMAKE_C_COMPILER_LAUNCHER',
  'CMAKE_CXX_COMPILER_LAUNCHER',
] as const;

/** The values of an option that is given as `-C dir`, `-Cdir` or `--directory=dir`. */
export const valuesOf = (args: readonly string[], option: string): string[] =>
  args.flatMap((word, at) => {
    if (word === option) return args[at + 1] ?? [];
    return word.startsWith(option) ? word.slice(option.length).replace(/^=/, '') : [];
  });

export const treeOf = ({ cwd, args }: ProgramCall): string =>
  resolve(cwd, ...valuesOf(args, '-C'), ...valuesOf(args, '--directory'));

export const textOf = (tree: string, name: string): string =>
  textIn(join(tree, name), UNREADABLE) ?? '';

export const isCmakeTree = (tree: string): boolean => existsSync(join(tree, 'CMakeFiles'));
