// Works out what a shell may expand a word to: its tilde, variables, braces and substitutions.
import type {
  Assignment,
  ParameterExpansionPart,
  Redirection,
  SyntaxNode,
  Word,
  WordPart,
} from 'unbash';
import { baseName, type CommandArg } from '../../../settings/rules/command-pattern.ts';
import type { Variables } from '../../../util/index.ts';
import { isKnownPrinter, printedByProgram } from './printed-paths.ts';
import { readWord } from './shell-line.ts';
import {
  capPaths,
  concatenated,
  LOCAL_NAMES,
  type Paths,
  pathsOf,
  PLACEHOLDER,
  type ShellState,
  staysBelow,
  UNKNOWN,
} from './word-paths.ts';

const ASSIGNED_MAX = 64;
const ASSIGNMENT = /^([A-Za-z_]\w*)=([^]*)/;

/** A `~` that a shell replaces by a home directory: `~/x`, `prefix=~/x`, `~ada/x`. */
const TILDE = /^((?:[A-Za-z_]\w*=)?)~([\w.+-]*)(?=\/|$)/;

export function expandWord(word: Word | Assignment, shell: ShellState): CommandArg {
  const paths =
    word.type === 'Word'
      ? wordPaths(word, shell)
      : concatenated([[`${word.name}=`], assignedPaths(word, shell)]);
  return { ...readWord(word), paths };
}

/** The values that an assignment may give its variable. For an array, these are its elements. */
export function assignedPaths({ name, value, append }: Assignment, shell: ShellState): Paths {
  if (value.type !== 'Word')
    return capPaths(value.elements.flatMap((element) => wordPaths(element, shell)));

  const earlier = append === true ? valueOf(name, shell) : undefined;
  // A shell does not split the value of an assignment into words.
  const isQuoted = true;
  return concatenated([earlier ?? [''], wordPaths(value, shell, isQuoted)]);
}

/** @param form finds the name and the value of an assignment */
export const assignmentsAmong = (words: readonly CommandArg[], form: RegExp) =>
  words.flatMap((word) => {
    const [, name, value = ''] = form.exec(pathsOf(word).at(-1) ?? '') ?? [];
    return name === undefined ? [] : [[name, value] as const];
  });

export function withAssigned(before: Variables, words: readonly CommandArg[]): Variables {
  const found = assignmentsAmong(words, ASSIGNMENT);
  if (found.length === 0) return before;
  return Object.fromEntries([...Object.entries(before), ...found].slice(-ASSIGNED_MAX));
}

function wordPaths(word: Word, shell: ShellState, isQuoted = false): Paths {
  const paths =
    word.parts === undefined
      ? [word.value]
      : concatenated(word.parts.map((one) => partPaths(one, shell, isQuoted)));

  const [upToTilde, beforeTilde = '', user] = TILDE.exec(word.text) ?? [];
  if (upToTilde === undefined) return paths;

  const home = user === '' ? (valueOf('HOME', shell) ?? UNKNOWN) : UNKNOWN;
  const afterTilde = paths.map((path) => path.slice(upToTilde.length));
  return concatenated([[beforeTilde], home, afterTilde]);
}

function partPaths(part: WordPart, shell: ShellState, isQuoted: boolean): Paths {
  const split = (paths: Paths): Paths =>
    isQuoted ? paths : capPaths(paths.flatMap((path) => path.trim().split(/\s+/)));
  switch (part.type) {
    case 'Literal':
    case 'SingleQuoted':
    case 'AnsiCQuoted':
      return [part.value];
    case 'DoubleQuoted':
    case 'LocaleString':
      return concatenated(part.parts.map((inner) => partPaths(inner, shell, true)));
    case 'SimpleExpansion':
      return split(valueOf(part.text.slice(1), shell) ?? UNKNOWN);
    case 'ParameterExpansion':
      return split(parameterPaths(part, shell));
    case 'CommandExpansion':
      return part.script === undefined ? UNKNOWN : printedBy(part.script, shell);
    case 'ProcessSubstitution':
      return [PLACEHOLDER.temporary];
    case 'BraceExpansion':
      return bracePaths(part.text);
    case 'Glob':
    case 'ExtendedGlob':
    case 'ArithmeticExpansion':
      return LOCAL_NAMES;
  }
}

const RANGE_IN_BRACES = /^\{[\w-]+\.\.[\w.-]+\}$/;

/** `{a,b}` has two values. Braces that hold further syntax are not read. */
function bracePaths(braces: string): Paths {
  if (RANGE_IN_BRACES.test(braces)) return LOCAL_NAMES;
  if (/[{$`~"'\\]/.test(braces.slice(1))) return UNKNOWN;
  return capPaths(braces.slice(1, -1).split(','));
}

/** Variables that a shell, meshwork or a package manager sets to a number or a name. */
const SET_TO_NAMES =
  /^(?:[$!?#0]|S?RANDOM|PPID|BASHPID|E?UID|(?:EPOCH)?SECONDS|HOSTNAME|MESHWORK_JOB_ID|npm_package_\w+)$/;

/**
 * The values that a variable may have, or undefined. The caller's counts too, since an assignment
 * may not run.
 */
function valueOf(name: string, shell: ShellState): Paths | undefined {
  if (name === 'PWD') return shell.folders;

  const ofLine = shell.possibleValues.get(name === '*' ? '@' : name);
  if (SET_TO_NAMES.test(name)) return ofLine ?? LOCAL_NAMES;
  if (name === 'HOME') return ofLine ?? [PLACEHOLDER.home];
  if (name === 'OLDPWD') return ofLine ?? UNKNOWN;

  const ofCaller = shell.callerEnv(name);
  if (ofCaller === undefined) return ofLine;
  return capPaths([...(ofLine ?? []), ofCaller + PLACEHOLDER.ofCaller]);
}

function parameterPaths(
  { parameter, prefix, operation }: ParameterExpansionPart,
  shell: ShellState,
): Paths {
  // `${#A}` is a number, and `${!A}` may be the value of any variable.
  if (prefix !== undefined) return prefix === '#' ? LOCAL_NAMES : UNKNOWN;

  const value = valueOf(parameter, shell);
  // The operand of `${A:?x}` is a message, and never the value.
  if (operation?.type === 'Default' && !operation.operator.endsWith('?')) {
    const alternative = wordPaths(operation.operand, shell);
    if (!operation.operator.endsWith('+')) return withDefault(value, alternative);
    // `${A:+x}` is x if the variable is set, and empty otherwise.
    return value === undefined ? [''] : alternative;
  }

  const paths = value ?? UNKNOWN;
  if (operation === undefined || operation.type === 'Default') return paths;
  if (operation.type === 'Remove') {
    const { operator, operand } = operation;
    const isBaseName = operator === '##' && operand.text === '*/';
    if (isBaseName) return LOCAL_NAMES;
    // Removing a suffix keeps the beginning of the value, which shows where the path leads.
    if (operator.startsWith('%')) return paths.map((path) => withoutSuffix(path, operand.value));
  }

  const inserted = operation.type === 'Replace' ? wordPaths(operation.replacement, shell) : [];
  return [...paths, ...inserted].every(staysBelow) ? LOCAL_NAMES : UNKNOWN;
}

/** `${A:-x}` is x if the variable is unset or empty. */
function withDefault(value: Paths | undefined, fallback: Paths): Paths {
  if (value === undefined) return fallback;
  return value.flatMap((path) => (path === '' || path === PLACEHOLDER.ofCaller ? fallback : path));
}

const withoutSuffix = (text: string, suffix: string): string =>
  text.endsWith(suffix) ? text.slice(0, text.length - suffix.length) : text;

/** The paths that a command or a pipeline prints, as `find src | sort` does. */
export function printedBy(node: SyntaxNode, shell: ShellState): Paths {
  switch (node.type) {
    case 'Statement':
      return printedBy(node.command, shell);
    case 'Script':
      return capPaths(node.commands.flatMap((command) => printedBy(command, shell)));
    case 'Pipeline':
      return node.commands.reduce(
        (stdinLines, command) => printedBy(command, { ...shell, stdinLines }),
        shell.stdinLines,
      );
    case 'Command': {
      const name = baseName(node.name?.value ?? '');
      if (!isKnownPrinter(name)) return UNKNOWN;

      const args = node.args.map((word) => expandWord(word, shell));
      const stdinLines = stdinAfter(node.redirects, shell);
      return printedByProgram(name, args, { ...shell, stdinLines });
    }
    default:
      return UNKNOWN;
  }
}

/**
 * The lines that a command with these redirections may read. Those of another descriptor count
 * besides the standard input, since `read -u 3` or a `<&3` within the command reads them.
 */
export function stdinAfter(redirects: readonly Redirection[], shell: ShellState): Paths {
  let lines = shell.stdinLines;
  for (const input of redirects.filter(isInput)) {
    const ofInput = linesOf(input, shell);
    lines = replacesAllLines(input) ? ofInput : capPaths([...lines, ...ofInput]);
  }
  return lines;
}

/** These are `<`, `<>`, `<&`, here-documents and here-strings. */
const isInput = ({ operator }: Redirection): boolean => operator.startsWith('<');

/** `<&3` does not, since the lines so far include those of descriptor 3. */
function replacesAllLines({ descriptor, operator }: Redirection): boolean {
  if (operator === '<&') return false;
  return (
    descriptor === undefined || (descriptor.type === 'FileDescriptor' && descriptor.value === 0)
  );
}

function linesOf(input: Redirection, shell: ShellState): Paths {
  switch (input.type) {
    case 'HereDoc':
      return UNKNOWN;
    case 'HereString':
      return input.target === undefined ? UNKNOWN : wordPaths(input.target, shell);
    case 'Redirect': {
      // Of files, only `<(command)` is known.
      const file = input.target?.parts?.[0];
      const command = file?.type === 'ProcessSubstitution' ? file.script : undefined;
      return command === undefined ? UNKNOWN : printedBy(command, shell);
    }
  }
}
