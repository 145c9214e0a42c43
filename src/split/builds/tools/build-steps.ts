// Tells from the shell line of a build's step whether it works on this machine. That decides only how
// many steps run at once, and any line that is not understood counts as work.
import { basename } from 'node:path';
import { isCatcher, LAUNCHER } from '../../catching.ts';
import { COMPILER_NAME } from '../catching/build-catchers.ts';

/** A `compilation` is caught, and waits for its slot by itself. A `trifle` needs none. */
type StepKind = 'compilation' | 'trifle' | 'work';

const WORD_OR_OPERATOR = /(?:"(?:\\.|[^"\\])*"|'[^']*'|\\.|>&|[^\s"'\\;&|])+|[;&|\n]+/g;
const OPERATOR = /^[;&|\n]+$/;
const ASSIGNMENT = /^\w+=/;
const TRIFLES: readonly string[] = [':', 'cd', 'echo', 'mkdir', 'mv', 'rm', 'touch', 'true'];
const CMAKE_TRIFLES: readonly string[] = ['cmake_echo_color', 'cmake_progress_start'];
/** CMake's Makefiles call each other. Such a make only waits for its own steps. */
const CMAKE_MAKEFILE = /(?:^|\/)CMakeFiles\/(?:Makefile2|.+\/build\.make)$/;

/** @param catchesByName whether the build's PATH has the catchers of compilers */
export function kindOfStep(line: string, catchesByName: boolean): StepKind {
  const kinds = new Set(commandsOf(line).map((words) => kindOfCommand(words, catchesByName)));
  if (kinds.has('work')) return 'work';
  return kinds.has('compilation') ? 'compilation' : 'trifle';
}

function commandsOf(line: string): string[][] {
  const commands: string[][] = [[]];
  for (const word of line.match(WORD_OR_OPERATOR) ?? []) {
    const command = commands.at(-1) ?? [];
    if (OPERATOR.test(word)) commands.push([]);
    else if (command.length > 0 || !ASSIGNMENT.test(word))
      command.push(word.replaceAll(/["']/g, ''));
  }
  return commands.filter((words) => words.length > 0);
}

function kindOfCommand(words: readonly string[], catchesByName: boolean): StepKind {
  const [program = '', ...args] = words;
  if (TRIFLES.includes(program) || isTrifleOfCmake(args)) return 'trifle';
  return args.includes('-c') && isCaughtCompiler(words, catchesByName) ? 'compilation' : 'work';
}

const isTrifleOfCmake = (args: readonly string[]): boolean =>
  (args[0] === '-E' && CMAKE_TRIFLES.includes(args[1] ?? '')) ||
  (args.includes('-f') && CMAKE_MAKEFILE.test(args[args.indexOf('-f') + 1] ?? ''));

/** `env` and ccache start the next word, which is then caught if it is a known compiler. */
const isLauncher = (word: string): boolean => word === LAUNCHER || basename(word) === 'ccache';

function isCaughtCompiler(words: readonly string[], catchesByName: boolean): boolean {
  const [first = ''] = words;
  const compiler = words.find((word) => !isLauncher(word)) ?? '';
  if (!COMPILER_NAME.test(basename(compiler))) return false;

  const isLinkToCcache = compiler.split('/').includes('ccache');
  const isCaughtByName = catchesByName && !compiler.includes('/');
  return isLauncher(first) || isLinkToCcache || isCatcher(compiler) || isCaughtByName;
}
