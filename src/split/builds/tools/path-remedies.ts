// No catcher sees a compiler that is called by its path. Each remedy tells whether a tree seems to
// call one so, and gives the line that puts the launcher before it. Null means that all is well.
import { isAbsolute, relative } from 'node:path';
import { pathWord, quoteWord } from '../../../util/index.ts';
import { isCatcher, LAUNCHER } from '../../catching.ts';
import { line, shellWords } from '../../shell-lines.ts';
import type { ProgramCall } from '../catching/caught-programs.ts';
import { CMAKE_CACHE, CMAKE_LAUNCHERS, textOf } from './build-trees.ts';

const CAUGHT_LAUNCHER = new RegExp(
  String.raw`^CMAKE_C(?:XX)?_COMPILER_LAUNCHER:\w+=(?:${LAUNCHER}|(?:.*/)?ccache)$`,
  'm',
);
/** The tree's compiler is a link to ccache, or the project has looked for ccache by itself. */
const FOUND_CCACHE = /^\w+:(?:FILEPATH|STRING)=.*\/ccache(?:\/(?:bin\/|libexec\/)?[^/\n]+)?$/m;

const treeWord = (tree: string, commandFolder: string): string =>
  pathWord(relative(commandFolder, tree) || '.');

export function cmakeRemedy(tree: string, commandFolder: string): string | null {
  const cache = textOf(tree, CMAKE_CACHE);
  const hasCompiler = /^CMAKE_C(?:XX)?_FLAGS:/m.test(cache);
  if (!hasCompiler || CAUGHT_LAUNCHER.test(cache) || FOUND_CCACHE.test(cache)) return null;
  const options = CMAKE_LAUNCHERS.map((name) => `-D${name}=${LAUNCHER}`).join(' ');
  return `run \`cmake ${options} ${treeWord(tree, commandFolder)}\` once`;
}

const isUncaughtPath = (compiler: string): boolean =>
  isAbsolute(compiler) && !compiler.includes('/ccache') && !isCatcher(compiler);

/** Assignments of CC and CXX that put the launcher before each compiler which a path names. */
function behindLauncher(compilerOf: (variable: 'CC' | 'CXX') => string): string {
  const assignments = (['CC', 'CXX'] as const).flatMap((variable) => {
    const compiler = compilerOf(variable).trim();
    return isUncaughtPath(compiler) ? `${variable}=${quoteWord(`${LAUNCHER} ${compiler}`)}` : [];
  });
  return assignments.join(' ');
}

export function mesonRemedy(tree: string, commandFolder: string): string | null {
  const rules = textOf(tree, 'build.ninja');
  const commands = {
    CC: /^rule c_COMPILER\n command = (.*?) \$ARGS/m,
    CXX: /^rule cpp_COMPILER\n command = (.*?) \$ARGS/m,
  };
  const assignments = behindLauncher((variable) => commands[variable].exec(rules)?.[1] ?? '');
  if (assignments === '') return null;
  return `run \`${assignments} meson setup --wipe ${treeWord(tree, commandFolder)}\` once`;
}

export function makeRemedy({ args, env }: ProgramCall, tree: string): string | null {
  // An argument wins over the Makefile, and that over the environment.
  const lines = [...args, textOf(tree, 'Makefile')].join('\n');
  const assignedTo = (variable: string): string | undefined =>
    new RegExp(`^${variable}[ \t]*:?=([^#\n]*)`, 'm').exec(lines)?.[1];
  const assignments = behindLauncher((variable) => assignedTo(variable) ?? env[variable]);
  if (assignments === '') return null;

  const isReplaced = (word: string): boolean =>
    isUncaughtPath(/^(?:CC|CXX)=(.*)/.exec(word)?.[1] ?? '');
  const kept = args.filter((word) => !isReplaced(word));
  return `use \`${line('make', shellWords(kept), assignments)}\``;
}
