// What a shell knows at one place of a line, and how assignments and builtins change that.
import type { Assignment, SyntaxNode } from 'unbash';
import type { CommandArg } from '../../../settings/rules/command-pattern.ts';
import { readWord } from './shell-line.ts';
import {
  assignedPaths,
  capPaths,
  literal,
  LOCAL_NAMES,
  type Paths,
  type PathsFromInput,
  pathsOf,
  PLACEHOLDER,
  resolvePaths,
  type ShellState,
  stdinAfter,
  UNKNOWN,
} from './word-paths.ts';

/**
 * Limits for remembered variables, as in `CC=gcc; $CC x.c`. They are small, since each subshell
 * copies them.
 */
const VARIABLES_MAX = 64;
const VARIABLE_CHARS_MAX = 256;

export type Argv = readonly CommandArg[];

/** A function that the line defines, with the text that the positions in its body refer to. */
interface ShellFunction {
  readonly body: SyntaxNode;
  readonly source: string;
  readonly exported?: boolean;
}

/** The shell's state at a command; subshells copy it. */
export interface Scope extends ShellState {
  /**
   * The text that positions in the syntax tree refer to: a line, or the `source` of a script within
   * backquotes.
   */
  readonly source: string;
  readonly depth: number;
  readonly via: string | null;
  directory: string | null;
  folders: Paths;
  /** All that each variable may hold. */
  readonly values: Map<string, Paths>;
  readonly pathsFromInput: PathsFromInput | null;
  /** PATH was changed, or a sourced file may have changed it, so the programs on it are unknown. */
  pathUnknown: boolean;
  readonly hasOwnSearchPath: boolean;
  /** The variables that are known to hold one plain text. */
  readonly variables: Map<string, string>;
  assigned: Readonly<Record<string, string>>;
  readonly functions: Map<string, ShellFunction>;
  /** Package scripts being followed, so that one that runs itself is not followed for ever. */
  readonly runningScripts: readonly string[];
  readonly piped: boolean;
}

export const fork = (scope: Scope): Scope => ({
  ...scope,
  variables: new Map(scope.variables),
  values: new Map(scope.values),
  functions: new Map(scope.functions),
});

/** Defines a function in a scope. An exported function stays exported if it is redefined. */
export const define = ({ functions, source }: Scope, name: string, body: SyntaxNode): void =>
  void functions.set(name, { ...functions.get(name), body, source });

const LAST_BACKGROUND = '$!';

/**
 * Replaces a variable that holds `$!`, as in `x & pid=$!; kill $pid`: the line ends a process that
 * it started.
 */
export function ownProcess(arg: CommandArg, scope: Scope): CommandArg {
  return variableValue(arg, scope) === LAST_BACKGROUND
    ? { text: LAST_BACKGROUND, dynamic: true }
    : arg;
}

/** The plain value of a variable, if the word is only that variable, such as `$CC`. */
function variableValue(arg: CommandArg, scope: Scope): string | undefined {
  const match = arg.dynamic ? WHOLE_VARIABLE.exec(arg.text) : null;
  const name = match?.[1] ?? match?.[2];
  if (name === undefined) return undefined;
  return scope.values.has(name) ? scope.variables.get(name) : scope.callerEnv(name);
}

/** Remembers a variable if the line sets it to plain text, and else forgets its earlier value. */
export function rememberVariable(scope: Scope, assignment: Assignment): void {
  const { name, value, append, index } = assignment;
  addValue(scope, name, assignedPaths(assignment, scope));
  scope.variables.delete(name);
  if (value.type !== 'Word' || append === true || index !== undefined) return;
  const { text, dynamic } = readWord(value);
  const isKnown = !dynamic || text === LAST_BACKGROUND;
  if (isKnown && text.length <= VARIABLE_CHARS_MAX && scope.variables.size < VARIABLES_MAX) {
    scope.variables.set(name, text);
  }
}

/** An assignment may be skipped, as in `[ -d x ] && out=x`, so earlier values still count. */
export function addValue({ values }: Scope, name: string, paths: Paths): void {
  if (values.has(name) || values.size < VARIABLES_MAX)
    values.set(name, capPaths([...(values.get(name) ?? []), ...paths]));
}

const PARAMETERS_MAX = 9;
export const ANY_NAMES = Array.from({ length: PARAMETERS_MAX + 1 }, () => ({
  ...literal(''),
  paths: LOCAL_NAMES,
}));

export function withParameters(scope: Scope, words: Argv): Scope {
  const inner = fork(scope);
  const { values } = inner;
  const all = words.slice(0, PARAMETERS_MAX + 1).map(pathsOf);
  for (let at = 0; at <= PARAMETERS_MAX; at++) values.delete(String(at));
  all.forEach((paths, at) => values.set(String(at), paths));
  values.set('@', capPaths(words.slice(1).flatMap(pathsOf)));
  return inner;
}

export function withInput(scope: Scope, redirects: readonly SyntaxNode[]): Scope {
  const stdinLines = stdinAfter(redirects, scope);
  return stdinLines === scope.stdinLines ? scope : { ...scope, stdinLines };
}
const WHOLE_VARIABLE = /^\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)\})$/;

/**
 * `CC=gcc; $CC x.c` runs gcc: a variable that holds plain text is replaced, and split into words.
 */
export function expandFirst(words: Argv, scope: Scope): Argv {
  const [first, ...rest] = words;
  const value = first === undefined ? undefined : variableValue(first, scope);
  if (value === undefined || value === LAST_BACKGROUND) return words;
  const split = value.split(/\s+/).filter((word) => word !== '');
  return [...split.map((text) => ({ ...literal(text), written: first?.text ?? '' })), ...rest];
}

export function applyBuiltin(name: string, args: Argv, scope: Scope): void {
  if (name === 'cd' || name === 'pushd' || name === 'popd') {
    const to = args.find((arg) => !/^-./.test(arg.text)) ?? { text: '~', dynamic: name !== 'cd' };
    const before = scope.values.get('OLDPWD') ?? UNKNOWN;
    const isBack = to.text === '-' || name === 'popd';
    addValue(scope, 'OLDPWD', scope.folders);
    scope.folders = isBack
      ? before
      : resolvePaths(scope.folders, to.paths ?? (to.text === '~' ? [PLACEHOLDER.home] : [to.text]));
    if (to.dynamic || to.text === '-') scope.directory = UNKNOWN_DIRECTORY;
    else if (to.text !== '.') scope.directory = directoryAt(scope.directory, to.text);
  } else if (name === 'read' || name === 'mapfile' || name === 'readarray') {
    for (const { text } of args) if (/^\w+$/.test(text)) addValue(scope, text, scope.stdinLines);
  } else if (name === 'shift' || (name === 'set' && args[0]?.text === '--')) {
    if (name === 'set') addValue(scope, '@', args.flatMap(pathsOf));
    for (let at = 1; at <= PARAMETERS_MAX; at++)
      addValue(scope, String(at), scope.values.get('@') ?? UNKNOWN);
  } else if (name === 'source' || name === '.') scope.pathUnknown = true;
  else if (name === 'export' || name === 'declare' || name === 'typeset') {
    if (args.some((arg) => arg.text.startsWith('PATH='))) scope.pathUnknown = true;
    for (const { text } of args.some((arg) => /^-\w*f/.test(arg.text)) ? args : []) {
      const defined = scope.functions.get(text);
      if (defined !== undefined) scope.functions.set(text, { ...defined, exported: true });
    }
  }
}

const DIRECTORY_CHARS_MAX = 4096;
/** Stands for a directory that can't be known. No real path holds a NUL. */
export const UNKNOWN_DIRECTORY = '\0';

/**
 * Joins the path `to` to the directory `from`, where null is the directory in which the line began.
 * The result is absolute, relative to where the line began, or begins with `~`. It begins with a
 * NUL if the place can't be known.
 */
export function directoryAt(from: string | null, to: string): string {
  const path = from === null || to.startsWith('/') || to.startsWith('~') ? to : `${from}/${to}`;
  return path.length <= DIRECTORY_CHARS_MAX ? path : UNKNOWN_DIRECTORY;
}
