import type { Assignment, Redirection, SyntaxNode } from 'unbash';
import type { CommandArg } from '../../../settings/rules/command-pattern.ts';
import type { Variables } from '../../../util/index.ts';
import type { PathsFromInput } from './printed-paths.ts';
import { readWord } from './shell-line.ts';
import { assignedPaths, expandWord, stdinAfter, withAssigned } from './word-expansion.ts';
import {
  capPaths,
  literal,
  LOCAL_NAMES,
  type Paths,
  pathsOf,
  PLACEHOLDER,
  resolvePaths,
  type ShellState,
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
export interface ShellFunction {
  readonly body: SyntaxNode;
  readonly source: string;
  readonly exported?: boolean;
}

/**
 * The shell's state at a command. The walk changes it as the shell would, and gives each subshell a
 * copy.
 */
export interface Scope extends ShellState {
  /**
   * The text that positions in the syntax tree refer to: a line, or the `source` of a script within
   * backquotes.
   */
  readonly source: string;
  /** How many wrappers, shells and package scripts are around this place. */
  readonly depth: number;
  /** The package script or wrapper that runs the commands here, named in reasons. */
  readonly via: string | null;
  /** The directory that an earlier `cd` chose, as `directoryAt` returns it. */
  directory: string | null;
  folders: Paths;
  readonly possibleValues: Map<string, Paths>;
  /** The variables that are known to hold one plain text. */
  readonly plainValues: Map<string, string>;
  /** The variables that the line has set for the commands here. */
  assigned: Variables;
  readonly functions: Map<string, ShellFunction>;
  readonly pathsFromInput: PathsFromInput | null;
  /** PATH was changed, or a sourced file may have changed it, so the programs on it are unknown. */
  isPathUnknown: boolean;
  /** Programs may come from node_modules, a virtualenv or the like. */
  readonly hasOwnSearchPath: boolean;
  /** Package scripts being followed, so that one that runs itself is not followed for ever. */
  readonly runningScripts: readonly string[];
  /** The standard input is a pipe from another command of the line. */
  readonly isPiped: boolean;
}

export const startScope = (env: Variables = {}): Scope => ({
  source: '',
  depth: 0,
  via: null,
  directory: null,
  folders: [PLACEHOLDER.start],
  possibleValues: new Map(),
  plainValues: new Map(),
  assigned: {},
  functions: new Map(),
  callerEnv: (name) => (Object.hasOwn(env, name) ? env[name] : undefined),
  stdinLines: UNKNOWN,
  pathsFromInput: null,
  isPathUnknown: false,
  hasOwnSearchPath: false,
  runningScripts: [],
  isPiped: false,
});

export const fork = (scope: Scope): Scope => ({
  ...scope,
  plainValues: new Map(scope.plainValues),
  possibleValues: new Map(scope.possibleValues),
  functions: new Map(scope.functions),
});

/** An exported function stays exported if it is redefined. */
export function defineFunction({ functions, source }: Scope, name: string, body: SyntaxNode): void {
  functions.set(name, { ...functions.get(name), body, source });
}

/** Parameters such as `$1` have other names, and end with their function. */
const VARIABLE_NAME = /^[A-Za-z_]/;

/** A function runs in the shell of its caller, so what it has changed lasts after the call. */
export function keepChangesOfFunction(caller: Scope, afterCall: Scope): void {
  caller.folders = afterCall.folders;
  caller.directory = afterCall.directory;

  for (const [name, paths] of afterCall.possibleValues) {
    if (VARIABLE_NAME.test(name)) addValue(caller, name, paths);
  }
  for (const [name, text] of caller.plainValues) {
    if (afterCall.plainValues.get(name) !== text) caller.plainValues.delete(name);
  }
  for (const [name, defined] of afterCall.functions) caller.functions.set(name, defined);
}

const LAST_BACKGROUND = '$!';
const WHOLE_VARIABLE = /^\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)\})$/;

/**
 * Replaces a variable that holds `$!`, as in `x & pid=$!; kill $pid`: the line ends a process that
 * it started.
 */
export function expandBackgroundPid(arg: CommandArg, scope: Scope): CommandArg {
  if (plainValueOf(arg, scope) !== LAST_BACKGROUND) return arg;
  return { text: LAST_BACKGROUND, dynamic: true };
}

/**
 * `CC=gcc; $CC x.c` runs gcc: a variable that holds plain text is replaced, and split into words.
 */
export function expandProgram(words: Argv, scope: Scope): Argv {
  const [program, ...args] = words;
  if (program === undefined) return words;

  const value = plainValueOf(program, scope);
  if (value === undefined || value === LAST_BACKGROUND) return words;

  const expanded = value.split(/\s+/).filter((word) => word !== '');
  return [...expanded.map((text) => ({ ...literal(text), written: program.text })), ...args];
}

/** The plain value of a variable, if the word is only that variable, such as `$CC`. */
function plainValueOf(arg: CommandArg, scope: Scope): string | undefined {
  const match = arg.dynamic ? WHOLE_VARIABLE.exec(arg.text) : null;
  const name = match?.[1] ?? match?.[2];
  if (name === undefined) return undefined;

  const isSetByLine = scope.possibleValues.has(name);
  return isSetByLine ? scope.plainValues.get(name) : scope.callerEnv(name);
}

export function assignForCommands(scope: Scope, assignments: readonly Assignment[]): void {
  for (const assignment of assignments)
    scope.assigned = withAssigned(scope.assigned, [expandWord(assignment, scope)]);
}

/** Remembers a variable if the line sets it to plain text, and else forgets its earlier value. */
export function rememberVariable(scope: Scope, assignment: Assignment): void {
  const { name, value, append, index } = assignment;
  addValue(scope, name, assignedPaths(assignment, scope));
  scope.plainValues.delete(name);
  if (value.type !== 'Word' || append === true || index !== undefined) return;

  const { text, dynamic } = readWord(value);
  const isKnown = !dynamic || text === LAST_BACKGROUND;
  const hasRoom = text.length <= VARIABLE_CHARS_MAX && scope.plainValues.size < VARIABLES_MAX;
  if (isKnown && hasRoom) scope.plainValues.set(name, text);
}

/** An assignment may be skipped, as in `[ -d x ] && out=x`, so earlier values still count. */
export function addValue({ possibleValues }: Scope, name: string, paths: Paths): void {
  if (!possibleValues.has(name) && possibleValues.size >= VARIABLES_MAX) return;
  possibleValues.set(name, capPaths([...(possibleValues.get(name) ?? []), ...paths]));
}

const PARAMETERS_MAX = 9;
/** Stands for the parameters of a function where it is defined, and none are known yet. */
export const ANY_PARAMETERS: Argv = Array.from({ length: PARAMETERS_MAX + 1 }, () => ({
  ...literal(''),
  paths: LOCAL_NAMES,
}));

/** A copy of the scope in which these words are `$0`, `$1` and so on. */
export function withParameters(scope: Scope, words: Argv): Scope {
  const inner = fork(scope);
  for (let at = 0; at <= PARAMETERS_MAX; at++) inner.possibleValues.delete(String(at));

  for (const [at, word] of words.slice(0, PARAMETERS_MAX + 1).entries())
    inner.possibleValues.set(String(at), pathsOf(word));
  inner.possibleValues.set('@', capPaths(words.slice(1).flatMap(pathsOf)));
  return inner;
}

export const allParametersOf = (scope: Scope): Paths => scope.possibleValues.get('@') ?? UNKNOWN;

export function withInput(scope: Scope, redirects: readonly Redirection[]): Scope {
  const stdinLines = stdinAfter(redirects, scope);
  return stdinLines === scope.stdinLines ? scope : { ...scope, stdinLines };
}

/** Changes the scope as a builtin changes its shell. Other commands change nothing. */
export function applyBuiltin(name: string, args: Argv, scope: Scope): void {
  switch (name) {
    case 'cd':
    case 'pushd':
    case 'popd':
      return changeDirectory(name, args, scope);
    case 'read':
    case 'mapfile':
    case 'readarray':
      return readIntoVariables(args, scope);
    case 'shift':
      return mixParameters(scope);
    case 'set':
      return setParameters(args, scope);
    case 'export':
    case 'declare':
    case 'typeset':
      return applyDeclaration(args, scope);
    case 'source':
    case '.':
      scope.isPathUnknown = true;
  }
}

function changeDirectory(builtin: string, args: Argv, scope: Scope): void {
  // Without an operand `cd` goes home. Where pushd and popd go then is not known.
  const home = { text: '~', dynamic: builtin !== 'cd' };
  const to: CommandArg = args.find(({ text }) => !/^-./.test(text)) ?? home;
  const paths = to.paths ?? [to.text === '~' ? PLACEHOLDER.home : to.text];
  const goesBack = to.text === '-' || builtin === 'popd';

  const earlierFolders = scope.possibleValues.get('OLDPWD') ?? UNKNOWN;
  addValue(scope, 'OLDPWD', scope.folders);
  scope.folders = goesBack ? earlierFolders : resolvePaths(scope.folders, paths);

  if (to.dynamic || to.text === '-') scope.directory = UNKNOWN_DIRECTORY;
  else if (to.text !== '.') scope.directory = directoryAt(scope.directory, to.text);
}

function readIntoVariables(args: Argv, scope: Scope): void {
  const variables = args.filter(({ text }) => /^\w+$/.test(text));
  for (const { text } of variables) addValue(scope, text, scope.stdinLines);
}

/** Nobody counts how often a line shifts, so afterwards each parameter may be any of them. */
function mixParameters(scope: Scope): void {
  for (let at = 1; at <= PARAMETERS_MAX; at++) addValue(scope, String(at), allParametersOf(scope));
}

function setParameters(args: Argv, scope: Scope): void {
  if (args[0]?.text !== '--') return;
  addValue(scope, '@', args.flatMap(pathsOf));
  mixParameters(scope);
}

function applyDeclaration(args: Argv, scope: Scope): void {
  if (args.some(({ text }) => text.startsWith('PATH='))) scope.isPathUnknown = true;

  const namesFunctions = args.some(({ text }) => /^-\w*f/.test(text));
  if (!namesFunctions) return;
  for (const { text } of args) {
    const defined = scope.functions.get(text);
    if (defined !== undefined) scope.functions.set(text, { ...defined, exported: true });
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
