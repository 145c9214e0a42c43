// Works out what a shell may expand a word to, as far as that is needed to tell where a path leads.
import type { Assignment, ParameterExpansionPart, SyntaxNode, Word, WordPart } from 'unbash';
import { baseName, type CommandArg } from '../../../settings/rules/command-pattern.ts';
import { byNames } from '../word-lists.ts';
import { readWord } from './shell-line.ts';

/**
 * Placeholders ("marks") in `CommandArg.paths` for what a shell fills in. Each has a NUL, which no
 * word holds.
 */
export const PLACEHOLDER = {
  home: '\0~',
  /** The directory in which the line began. */
  start: '\0.',
  /** What the line has made for itself, such as the folder of `mktemp -d`. */
  temporary: '\0t',
  /** Text that can't lead a path out of its folder: what a glob matches, a number, a date. */
  names: '\0*',
  unknown: '\0?',
  /** This mark follows a value that came from the caller's variables. */
  ofCaller: '\0$',
} as const;

/**
 * All texts that a word may become. A variable has several values if it is a loop's, or if it is
 * set twice.
 */
export type Paths = readonly string[];

export const UNKNOWN: Paths = [PLACEHOLDER.unknown];
export const LOCAL_NAMES: Paths = [PLACEHOLDER.names];
const PATHS_MAX = 32;
const ASSIGNED_MAX = 64;
const PATH_CHARS_MAX = 4096;

/** The state that a shell uses to expand a word. */
export interface ShellState {
  /** The variables that the line has set. */
  readonly values: ReadonlyMap<string, Paths>;
  readonly folders: Paths;
  /** The lines that come on the standard input. */
  readonly stdinLines: Paths;
  readonly callerEnv: (name: string) => string | undefined;
}

export const literal = (text: string): CommandArg => ({ text, dynamic: false });
export const pathsOf = ({ text, paths }: CommandArg): Paths => paths ?? [text];

const isAnchored = (path: string): boolean => /^(?:\/|\0[~.t?])/.test(path);
const staysBelow = (path: string): boolean =>
  !isAnchored(path) && !/(?:^|[/\s])\.\.|\s\//.test(path);

/**
 * Bounds a list of paths. If it is too long, those below the directory become LOCAL_NAMES, or else
 * all UNKNOWN.
 */
export function capPaths(paths: Paths): Paths {
  if (paths.some((path) => path.length > PATH_CHARS_MAX)) return UNKNOWN;
  if (paths.length <= 1) return paths;
  const all = [...new Set(paths)];
  if (all.length <= PATHS_MAX) return all;
  const leading = all.filter((path) => !staysBelow(path));
  return leading.length < PATHS_MAX ? [...leading, ...LOCAL_NAMES] : UNKNOWN;
}

export const resolvePaths = (folders: Paths, paths: Paths): Paths =>
  capPaths(
    paths.flatMap((path) =>
      isAnchored(path) ? path : folders.map((folder) => `${folder}/${path}`),
    ),
  );

const joined = (parts: readonly Paths[]): Paths =>
  parts.reduce(
    (starts, ends) => capPaths(starts.flatMap((start) => ends.map((end) => start + end))),
    [''],
  );

/** A `~` that a shell replaces by a home directory: `~/x`, `prefix=~/x`, `~ada/x`. */
const TILDE = /^((?:[A-Za-z_]\w*=)?)~([\w.+-]*)(?=\/|$)/;

export function expandWord(word: Word | Assignment, known: ShellState): CommandArg {
  const paths =
    word.type === 'Word'
      ? wordPaths(word, known)
      : joined([[`${word.name}=`], assignedPaths(word, known)]);
  return { ...readWord(word), paths };
}

export function assignedPaths({ name, value, append }: Assignment, known: ShellState): Paths {
  if (value.type !== 'Word')
    return capPaths(value.elements.flatMap((element) => wordPaths(element, known)));
  return joined([
    append === true ? (valueOf(name, known) ?? ['']) : [''],
    wordPaths(value, known, true),
  ]);
}

/** Adds the assignments among these words to the variables of a command. */
export function withAssigned(
  before: Readonly<Record<string, string>>,
  words: readonly CommandArg[],
): typeof before {
  const found = words.flatMap((word) => {
    const [, name, value = ''] = /^([A-Za-z_]\w*)=([^]*)/.exec(pathsOf(word).at(-1) ?? '') ?? [];
    return name === undefined ? [] : [[name, value] as const];
  });
  return found.length === 0
    ? before
    : Object.fromEntries([...Object.entries(before), ...found].slice(-ASSIGNED_MAX));
}

function wordPaths(word: Word, known: ShellState, isQuoted = false): Paths {
  const paths =
    word.parts === undefined
      ? [word.value]
      : joined(word.parts.map((one) => partPaths(one, known, isQuoted)));
  const [tilde, before = '', user] = TILDE.exec(word.text) ?? [];
  if (tilde === undefined) return paths;
  const home = user === '' ? (valueOf('HOME', known) ?? UNKNOWN) : UNKNOWN;
  return joined([[before], home, paths.map((path) => path.slice(tilde.length))]);
}

function partPaths(part: WordPart, known: ShellState, isQuoted: boolean): Paths {
  const split = (paths: Paths): Paths =>
    isQuoted ? paths : capPaths(paths.flatMap((path) => path.trim().split(/\s+/)));
  switch (part.type) {
    case 'Literal':
    case 'SingleQuoted':
    case 'AnsiCQuoted':
      return [part.value];
    case 'DoubleQuoted':
    case 'LocaleString':
      return joined(part.parts.map((inner) => partPaths(inner, known, true)));
    case 'SimpleExpansion':
      return split(valueOf(part.text.slice(1), known) ?? UNKNOWN);
    case 'ParameterExpansion':
      return split(parameterPaths(part, known));
    case 'CommandExpansion':
      return part.script === undefined ? UNKNOWN : printedBy(part.script, known);
    case 'ProcessSubstitution':
      return [PLACEHOLDER.temporary];
    case 'BraceExpansion':
      if (/^\{[\w-]+\.\.[\w.-]+\}$/.test(part.text)) return LOCAL_NAMES;
      return /[{$`~"'\\]/.test(part.text.slice(1))
        ? UNKNOWN
        : capPaths(part.text.slice(1, -1).split(','));
    case 'Glob':
    case 'ExtendedGlob':
    case 'ArithmeticExpansion':
      return LOCAL_NAMES;
  }
}

/** Variables that a shell, meshwork or a package manager sets to a number or a name. */
const SET_TO_NAMES =
  /^(?:[$!?#0]|S?RANDOM|PPID|BASHPID|E?UID|(?:EPOCH)?SECONDS|HOSTNAME|MESHWORK_JOB_ID|npm_package_\w+)$/;

/**
 * The values that a variable may have, or undefined. The caller's counts too, since an assignment
 * may not run.
 */
function valueOf(name: string, { values, folders, callerEnv }: ShellState): Paths | undefined {
  if (name === 'PWD') return folders;
  const own = values.get(name === '*' ? '@' : name);
  if (SET_TO_NAMES.test(name)) return own ?? LOCAL_NAMES;
  if (name === 'HOME' || name === 'OLDPWD')
    return own ?? (name === 'HOME' ? [PLACEHOLDER.home] : UNKNOWN);
  const given = callerEnv(name);
  return given === undefined ? own : capPaths([...(own ?? []), given + PLACEHOLDER.ofCaller]);
}

function parameterPaths(
  { parameter, prefix, operation }: ParameterExpansionPart,
  known: ShellState,
): Paths {
  if (prefix !== undefined) return prefix === '#' ? LOCAL_NAMES : UNKNOWN;
  const value = valueOf(parameter, known);
  if (operation === undefined) return value ?? UNKNOWN;
  if (operation.type === 'Default') {
    if (operation.operator.endsWith('?')) return value ?? UNKNOWN;
    const other = wordPaths(operation.operand, known);
    if (operation.operator.endsWith('+')) return value === undefined ? [''] : other;
    return (
      value?.flatMap((path) => (path === '' || path === PLACEHOLDER.ofCaller ? other : path)) ??
      other
    );
  }
  if (operation.type === 'Remove' && operation.operator === '##' && operation.operand.text === '*/')
    return LOCAL_NAMES;
  // Removing a suffix keeps the beginning of the value, which shows where the path leads.
  if (operation.type === 'Remove' && operation.operator.startsWith('%')) {
    const end = operation.operand.value;
    return (value ?? UNKNOWN).map((path) =>
      path.endsWith(end) ? path.slice(0, path.length - end.length) : path,
    );
  }
  const added = operation.type === 'Replace' ? wordPaths(operation.replacement, known) : [];
  return [...(value ?? UNKNOWN), ...added].every(staysBelow) ? LOCAL_NAMES : UNKNOWN;
}

type Printer = (args: readonly CommandArg[], known: ShellState) => Paths;

const operandPaths = (args: readonly CommandArg[]): Paths =>
  args.filter(({ text }) => !text.startsWith('-')).flatMap(pathsOf);
/**
 * What `ls` and the like print: names below the working directory, and any operands that lead out
 * of it.
 */
const listed: Printer = (args) => [
  ...LOCAL_NAMES,
  ...operandPaths(args).filter((path) => !staysBelow(path)),
];
const searched: Printer = (args, known) => {
  if (args.some(({ text }) => /^-[A-Za-z]*[lL]|^--files/.test(text))) return listed(args, known);
  return operandPaths(args).length === 1 && !args.some(({ text }) => /^-\w*[or]/.test(text))
    ? known.stdinLines
    : UNKNOWN;
};

export function startsOfFind(args: readonly CommandArg[]): readonly CommandArg[] {
  const words = args.filter(({ text }) => !/^-[HLPEXsx]$/.test(text));
  const end = words.findIndex(({ text }) => /^[-(!]/.test(text));
  return end === 0 || words.length === 0
    ? [literal('.')]
    : words.slice(0, end < 0 ? undefined : end);
}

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
  'ls fd fdfind': listed,
  'grep egrep rg': searched,
  find: (args) =>
    startsOfFind(args).flatMap((start) => joined([pathsOf(start), [`/${PLACEHOLDER.names}`]])),
  'sort uniq head tail tac shuf cat': (args, { stdinLines }) =>
    args.every(({ text }) => /^-|^\d+$/.test(text)) ? stdinLines : UNKNOWN,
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

const printedByProgram = (name: string, args: readonly CommandArg[], known: ShellState): Paths =>
  capPaths(PRINTERS.get(name)?.(args, known) ?? UNKNOWN);

/** The paths that a part of a line prints, as `find src | sort` does. */
export function printedBy(node: SyntaxNode, known: ShellState): Paths {
  if (node.type === 'Statement') return printedBy(node.command, known);
  if (node.type === 'Script')
    return capPaths(node.commands.flatMap((command) => printedBy(command, known)));
  if (node.type === 'Pipeline')
    return node.commands.reduce(
      (stdinLines, command) => printedBy(command, { ...known, stdinLines }),
      known.stdinLines,
    );
  const name = node.type === 'Command' ? baseName(node.name?.value ?? '') : '';
  if (node.type !== 'Command' || !PRINTERS.has(name)) return UNKNOWN;
  const args = node.args.map((word) => expandWord(word, known));
  return printedByProgram(name, args, { ...known, stdinLines: stdinAfter(node.redirects, known) });
}

/** What comes on the standard input of a command with these redirections. */
export function stdinAfter(redirects: readonly SyntaxNode[], known: ShellState): Paths {
  const input = redirects.findLast((one) => one.type !== 'Redirect' || one.operator === '<');
  if (input === undefined) return known.stdinLines;
  if (input.type === 'HereString' && input.target !== undefined)
    return wordPaths(input.target, known);
  const part = input.type === 'Redirect' ? input.target?.parts?.[0] : undefined;
  return part?.type === 'ProcessSubstitution' && part.script !== undefined
    ? printedBy(part.script, known)
    : UNKNOWN;
}

/** The paths that a program such as `xargs` or `find` hands to the command that it runs. */
export interface PathsFromInput {
  /**
   * The text that the paths replace, such as `{}`; null if they are added as further words at the
   * end.
   */
  readonly token: string | null;
  readonly paths: Paths;
}

export function pathsFromInputOf(
  name: string,
  args: readonly CommandArg[],
  known: ShellState,
): PathsFromInput | null {
  const token = args.some(({ text }) => /\{[\d./]*\}/.test(text)) ? '{}' : null;
  const before = (end: number): readonly CommandArg[] => args.slice(0, end < 0 ? undefined : end);
  if (name === 'find') return { token: '{}', paths: printedByProgram(name, args, known) };
  if (name === 'fd' || name === 'fdfind')
    return {
      token,
      paths: listed(before(args.findIndex(({ text }) => /^-[xX]$|^--exec/.test(text))), known),
    };
  if (name !== 'xargs' && name !== 'parallel') return null;
  const words = args.map(({ text }) => text).join(' ');
  const own = /^(?:-\S+ (?:\d+ )?)*?-[IJ] ?(\S+)/.exec(words)?.[1] ?? token;
  if (/^(?:-\S+ (?:\d+ )?)*(?:-a |--arg-file)| :::: /.test(words))
    return { token: own, paths: UNKNOWN };
  const at = args.findIndex(({ text }) => text === ':::');
  return {
    token: own,
    paths: at < 0 ? known.stdinLines : capPaths(args.slice(at + 1).flatMap(pathsOf)),
  };
}

/** Adds the paths that `xargs` or `find` hands to a command to that command's arguments. */
export function withPathsFromInput(
  args: readonly CommandArg[],
  pathsFromInput: PathsFromInput | null,
): readonly CommandArg[] {
  if (pathsFromInput === null) return args;
  const { token, paths } = pathsFromInput;
  if (token === null) return [...args, { text: 'its input', dynamic: true, paths }];
  // `{/}` and `{/.}` of parallel and fd are a file's name alone.
  const filled = (path: string): Paths => {
    const parts = path
      .replaceAll(/\{\d*\/\.?\}/g, PLACEHOLDER.names)
      .split(token === '{}' ? /\{[\d./]*\}/ : token);
    return paths.map((one) => parts.join(one));
  };
  return args.map((arg) =>
    arg.text.includes(token.charAt(0))
      ? { ...arg, paths: capPaths(pathsOf(arg).flatMap(filled)) }
      : arg,
  );
}
