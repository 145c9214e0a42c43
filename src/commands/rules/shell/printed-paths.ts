// Says which paths well-known programs print, for lines such as `rm $(find build)`, and which paths
// `xargs` and its like hand to the command that they run.
import { byNames, itemsBefore } from '../../../util/index.ts';
import type { CommandArg } from '../../../settings/rules/command-pattern.ts';
import {
  capPaths,
  concatenated,
  literal,
  LOCAL_NAMES,
  type Paths,
  pathsOf,
  PLACEHOLDER,
  type ShellState,
  staysBelow,
  UNKNOWN,
} from './word-paths.ts';

type Printer = (args: readonly CommandArg[], shell: ShellState) => Paths;

const operandPaths = (args: readonly CommandArg[]): Paths =>
  args.filter(({ text }) => !text.startsWith('-')).flatMap(pathsOf);
/**
 * What `ls` and the like print: names below the working directory, and any operands that lead out
 * of it.
 */
const printedByLs: Printer = (args) => [
  ...LOCAL_NAMES,
  ...operandPaths(args).filter((path) => !staysBelow(path)),
];

const LISTS_FILES = /^-[A-Za-z]*[lL]|^--files/;
const ONLY_MATCHING_OR_RECURSIVE = /^-\w*[or]/;

/** What grep prints: the names of files, or else some lines of its input, if it reads no file. */
const printedByGrep: Printer = (args, shell) => {
  const hasOption = (option: RegExp): boolean => args.some(({ text }) => option.test(text));
  if (hasOption(LISTS_FILES)) return printedByLs(args, shell);

  const onlyFiltersInput =
    operandPaths(args).length === 1 && !hasOption(ONLY_MATCHING_OR_RECURSIVE);
  return onlyFiltersInput ? shell.stdinLines : UNKNOWN;
};

const OPTION_OF_FIND = /^-[HLPEXsx]$/;
const BEGINS_EXPRESSION = /^[-(!]/;

/** The folders in which find begins: the words between its own options and its expression. */
export function startsOfFind(args: readonly CommandArg[]): readonly CommandArg[] {
  const words = args.filter(({ text }) => !OPTION_OF_FIND.test(text));
  const starts = itemsBefore(words, ({ text }) => BEGINS_EXPRESSION.test(text));
  return starts.length === 0 ? [literal('.')] : starts;
}

const OPTION_OR_NUMBER = /^-|^\d+$/;
const GIT_PRINTS_NAMES =
  /^(?:ls-files|describe|branch|rev-parse (?!.*-(?:dir|path)))|--name-only|^grep -\w*l/;

const PRINTERS = byNames<Printer>({
  'date basename seq nproc uname arch hostname whoami id wc expr uuidgen': () => LOCAL_NAMES,
  mktemp: () => [PLACEHOLDER.temporary],
  'which command': () => [`/${PLACEHOLDER.names}/${PLACEHOLDER.names}`],
  pwd: (_, { folders }) => folders,
  'echo realpath readlink': operandPaths,
  printf: (args) =>
    operandPaths(args).map((path) => path.replaceAll(/%[\d.-]*\w|\\./g, PLACEHOLDER.names)),
  dirname: (args) =>
    operandPaths(args).map((path) => (staysBelow(path) ? PLACEHOLDER.names : `${path}/..`)),
  'ls fd fdfind': printedByLs,
  'grep egrep rg': printedByGrep,
  find: (args) =>
    startsOfFind(args).flatMap((start) =>
      concatenated([pathsOf(start), [`/${PLACEHOLDER.names}`]]),
    ),
  'sort uniq head tail tac shuf cat': (args, { stdinLines }) =>
    args.every(({ text }) => OPTION_OR_NUMBER.test(text)) ? stdinLines : UNKNOWN,
  go: (args, { callerEnv }) =>
    operandPaths(args).join(' ') === 'env GOPATH'
      ? [(callerEnv('GOPATH') ?? `${PLACEHOLDER.home}/go`) + PLACEHOLDER.ofCaller]
      : UNKNOWN,
  git: (args) => {
    const words = args.map(({ text }) => text).join(' ');
    if (words === 'rev-parse --show-toplevel') return [PLACEHOLDER.start];
    return GIT_PRINTS_NAMES.test(words) ? LOCAL_NAMES : UNKNOWN;
  },
});

export const isKnownPrinter = (name: string): boolean => PRINTERS.has(name);

export const printedByProgram = (
  name: string,
  args: readonly CommandArg[],
  shell: ShellState,
): Paths => capPaths(PRINTERS.get(name)?.(args, shell) ?? UNKNOWN);

/** The paths that a program such as `xargs` or `find` hands to the command that it runs. */
export interface PathsFromInput {
  /**
   * The text that the paths replace, such as `{}`; null if they are added as further words at the
   * end.
   */
  readonly token: string | null;
  readonly paths: Paths;
}

/** `{}`, and its variants in parallel and fd, such as `{.}` and `{1}`. */
const BRACES = /\{[\d./]*\}/;
/** `{/}` and `{/.}` of parallel and fd are a file's name alone. */
const BRACES_FOR_NAME = /\{\d*\/\.?\}/g;
const CHOSEN_TOKEN = /^(?:-\S+ (?:\d+ )?)*?-[IJ] ?(\S+)/;
const READS_LIST_FROM_FILE = /^(?:-\S+ (?:\d+ )?)*(?:-a |--arg-file)| :::: /;

/** Null for a program that hands no paths to another one. */
export function pathsFromInputOf(
  name: string,
  args: readonly CommandArg[],
  shell: ShellState,
): PathsFromInput | null {
  switch (name) {
    case 'find':
      return { token: '{}', paths: printedByProgram(name, args, shell) };
    case 'fd':
    case 'fdfind': {
      const beforeExec = itemsBefore(args, ({ text }) => /^-[xX]$|^--exec/.test(text));
      return { token: bracesAmong(args), paths: printedByLs(beforeExec, shell) };
    }
    case 'xargs':
    case 'parallel':
      return inputOfXargs(args, shell);
    default:
      return null;
  }
}

const bracesAmong = (args: readonly CommandArg[]): string | null =>
  args.some(({ text }) => BRACES.test(text)) ? '{}' : null;

/** GNU parallel works like xargs, but may also have its input among its words, after `:::`. */
function inputOfXargs(args: readonly CommandArg[], shell: ShellState): PathsFromInput {
  const words = args.map(({ text }) => text).join(' ');
  const token = CHOSEN_TOKEN.exec(words)?.[1] ?? bracesAmong(args);
  if (READS_LIST_FROM_FILE.test(words)) return { token, paths: UNKNOWN };

  const listAt = args.findIndex(({ text }) => text === ':::');
  if (listAt < 0) return { token, paths: shell.stdinLines };
  return { token, paths: capPaths(args.slice(listAt + 1).flatMap(pathsOf)) };
}

export function withPathsFromInput(
  args: readonly CommandArg[],
  pathsFromInput: PathsFromInput | null,
): readonly CommandArg[] {
  if (pathsFromInput === null) return args;
  const { token, paths } = pathsFromInput;
  if (token === null) return [...args, { text: 'its input', dynamic: true, paths }];

  const filled = (path: string): Paths => {
    const aroundTokens = path
      .replaceAll(BRACES_FOR_NAME, PLACEHOLDER.names)
      .split(token === '{}' ? BRACES : token);
    return paths.map((one) => aroundTokens.join(one));
  };
  // The first character is enough, since `{}` has variants such as `{.}`.
  const mayHoldToken = ({ text }: CommandArg): boolean => text.includes(token.charAt(0));
  return args.map((arg) =>
    mayHoldToken(arg) ? { ...arg, paths: capPaths(pathsOf(arg).flatMap(filled)) } : arg,
  );
}
