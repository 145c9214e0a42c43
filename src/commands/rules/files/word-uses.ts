// Says for each word of a line what is done with it: whether it is read, written, removed or only
// text, and at which folders it begins if it is a relative path.
import type { PathRoles } from '../../../toolchains/forms/path-roles.ts';
import type { CommandArg } from '../../../settings/rules/command-pattern.ts';
import { itemsBefore, splitAtEquals } from '../../../util/index.ts';
import { CONTAINER_CLIENTS } from '../environment/server-tools.ts';
import {
  type Invocation,
  isCalledByPath,
  isOwnFile,
  type OtherWord,
  type TypedCommands,
} from '../shell/command-walk.ts';
import { startsOfFind, withPathsFromInput } from '../shell/printed-paths.ts';
import type { Argv } from '../shell/shell-scope.ts';
import { literal, type Paths, pathsOf, PLACEHOLDER, resolvePaths } from '../shell/word-paths.ts';
import { readArguments, valueOfAssignment, type WordWithRole } from './program-arguments.ts';
import { OUTPUT_VARIABLES, TOOLS, UNLISTED_TOOL, UTILITIES } from './program-files.ts';

export interface Use extends WordWithRole {
  /** The directories that the word may be relative to. */
  readonly folders: Paths;
}

export function usesIn({ invocations, otherWords }: TypedCommands): Use[] {
  // In `timeout 5 grep /tmp src` both commands hold the same words. A word belongs to the innermost
  // command, which comes last: only grep's entry says that `/tmp` is no file.
  const owners = new Map(
    invocations.flatMap((one) => one.argv.map((word) => [word, one] as const)),
  );
  const ofCommands = invocations.flatMap((one) =>
    usesOfCommand(one, (word) => owners.get(word) === one),
  );
  return [...ofCommands, ...otherWords.flatMap(usesOfOtherWord)];
}

function usesOfOtherWord(other: OtherWord): Use[] {
  const { word, place, folders } = other;
  if (isFdRedirect(other)) return [];
  if (place === 'environment') return [{ ...valueOfAssignment(word), folders }];
  if (place === 'assignment') return [{ ...valueOfShellVariable(word), folders }];
  if (place === 'argument') return [{ word, folders, role: 'name' }];
  return [{ word, folders, role: place.includes('>') ? 'write' : 'read' }];
}

/**
 * Whether a redirection names no file: `2>&1` copies a descriptor and `>&-` closes one, but `>&log`
 * writes a file.
 */
function isFdRedirect({ word, place }: OtherWord): boolean {
  const isDescriptor = /^\d*-?$/.test(word.text) || /^\$\{?\w*fd\w*\}?$/i.test(word.text);
  return place === '<&' || (place === '>&' && isDescriptor);
}

/**
 * No tool sees a plain shell variable, as in `out=$(make)`, so nothing writes to its value. But a
 * well-known output variable may be exported later.
 */
function valueOfShellVariable(assignment: CommandArg): WordWithRole {
  const value = valueOfAssignment(assignment);
  const [name] = splitAtEquals(assignment.text);
  return value.role === 'text' || OUTPUT_VARIABLES.has(name) ? value : { ...value, role: 'read' };
}

/**
 * Every node has these folders, and only the line itself learns the name of what `mktemp` makes in
 * them.
 */
const IN_TEMPORARY_FOLDER =
  /^(?:--tmpdir=)?(?:(?:\/var)?\/tmp|\$TMPDIR|\$\{TMPDIR[^}]*\})(?:\/[^/]*)?$/;

/** @param isOwn is false for words of a command that this one starts */
function usesOfCommand(invocation: Invocation, isOwn: (word: CommandArg) => boolean): Use[] {
  const { argv, folders } = invocation;
  const { name, args } = asInTables(invocation, isOwn);
  if (name === 'cd' && args.length === 0)
    return [{ word: literal(PLACEHOLDER.home), role: 'search', folders }];

  const programFile = isCalledByPath(invocation) ? argv.slice(0, 1) : [];
  return [
    ...programFile.map((word): Use => ({ word, role: 'search', folders })),
    ...usesOfArguments(name, args, invocation),
  ];
}

/** The name and the arguments of a command, in the form that program-files.ts describes. */
function asInTables(
  invocation: Invocation,
  isOwn: (word: CommandArg) => boolean,
): { readonly name: string; readonly args: Argv } {
  const { args, onlyRunsOthers, pathsFromInput } = invocation;
  const withInputPaths = (words: Argv): Argv =>
    onlyRunsOthers ? words : withPathsFromInput(words, pathsFromInput);

  const name = invocation.program;
  if (name === 'git' && args[0]?.text === 'grep')
    return { name: 'git:grep', args: withInputPaths(args.slice(1).filter(isOwn)) };

  const own = args.filter(isOwn);
  if (CONTAINER_CLIENTS.includes(name)) return { name: 'docker', args: outsideOfContainer(own) };
  return { name, args: withInputPaths(name === 'tar' ? withDashes(own) : own) };
}

const OPTION_WITH_FILE = /^(?:-[dit]*v|--(?:volume|mount|env-file))$/;

/** After `run` and `exec`, only the sources of mounts and `--env-file` are paths of this machine. */
function outsideOfContainer(args: Argv): Argv {
  const before = itemsBefore(args, ({ text }) => ['run', 'create', 'exec'].includes(text));
  const files = args.slice(before.length).filter((word, at, words) => {
    const option = word.text.startsWith('--') ? splitAtEquals(word.text)[0] : words[at - 1]?.text;
    return OPTION_WITH_FILE.test(option ?? '');
  });
  const sourceOf = (path: string): string => path.replace(/^--[\w-]+=/, '').replace(/:.*/, ':');
  return [
    ...before,
    ...files.map((word) => ({
      ...word,
      text: sourceOf(word.text),
      paths: pathsOf(word).map(sourceOf),
    })),
  ];
}

const TAR_LETTER_WITH_VALUE = /[fCTXbgI]/;

/** Turns tar's old form `cfz a.tar` into `-c -f a.tar -z`. */
function withDashes(args: Argv): Argv {
  const [letters, ...rest] = args;
  if (letters === undefined || !/^[A-Za-z]+$/.test(letters.text)) return args;

  const options: CommandArg[] = [];
  for (const letter of letters.text) {
    options.push(literal(`-${letter}`));
    const value = TAR_LETTER_WITH_VALUE.test(letter) ? rest.shift() : undefined;
    if (value !== undefined) options.push(value);
  }
  return [...options, ...rest];
}

function usesOfArguments(name: string, args: Argv, invocation: Invocation): Use[] {
  if (name === 'find') return usesOfFind(args, invocation.folders);
  if (name === 'mktemp' && args.some(({ text }) => IN_TEMPORARY_FOLDER.test(text))) return [];

  const utility = isOwnFile(invocation) ? undefined : UTILITIES.get(name);
  if (utility !== undefined) return usesOfUtility(name, utility, args, invocation);
  return usesOfTool(TOOLS.get(name) ?? UNLISTED_TOOL, args, invocation);
}

const OUTPUT_OPTION_OF_FIND = /^-f(?:print[0f]?|ls)$/;

function usesOfFind(args: Argv, folders: Paths): Use[] {
  const role = args.some(({ text }) => text === '-delete') ? 'remove' : 'search';
  const written = args.filter((_, at) => OUTPUT_OPTION_OF_FIND.test(args[at - 1]?.text ?? ''));
  return [
    ...startsOfFind(args).map((word): Use => ({ word, role, folders })),
    ...written.map((word): Use => ({ word, role: 'write', folders })),
  ];
}

function usesOfUtility(name: string, entry: PathRoles, args: Argv, invocation: Invocation): Use[] {
  const { folders } = invocation;
  const syntax = { isUtility: true, takesAssignments: name === 'export' };
  const { program, operands, values, moves } = readArguments(args, entry, syntax);
  const directory = directoryAfter(moves, folders);

  // `ln -s a b` writes into its working directory only if `b` is missing.
  const writesHere =
    program.operands.includes('writes here') && !(name === 'ln' && operands.length > 1);
  const ofDirectory: Use[] = writesHere ? [{ word: directory, role: 'write', folders }] : [];

  // In `tar -C dir -f a.tar x`, only the operand lies in that directory.
  return [
    ...ofDirectory,
    ...usesOfHereDoc(program, invocation),
    ...beginningAt(folders, values),
    ...beginningAt(pathsOf(directory), operands),
  ];
}

function usesOfTool(entry: PathRoles, args: Argv, invocation: Invocation): Use[] {
  const { folders, onlyRunsOthers } = invocation;
  const syntax = { isUtility: false, takesAssignments: true };
  const { program, operands, values, moves } = readArguments(args, entry, syntax);
  const directory = directoryAfter(moves, folders);

  // An unknown path keeps a command here only if it counts as written.
  const isUnknown = pathsOf(directory).some((path) => path.startsWith(PLACEHOLDER.unknown));
  const roleOfDirectory = isUnknown ? 'write' : 'name';
  const ofDirectory: Use[] = onlyRunsOthers
    ? []
    : [{ word: directory, role: roleOfDirectory, folders }];

  return [
    ...ofDirectory,
    ...usesOfHereDoc(program, invocation),
    ...beginningAt(pathsOf(directory), [...values, ...operands]),
  ];
}

/** The directory in which a program works after options such as `-C`, as a word. */
function directoryAfter(moves: Argv, folders: Paths): CommandArg {
  const paths = moves.reduce((from, word) => resolvePaths(from, pathsOf(word)), folders);
  return { ...(moves.at(-1) ?? literal('.')), paths };
}

/** An interpreter takes its here-document as code. */
function usesOfHereDoc(program: PathRoles, { hereDoc, folders }: Invocation): Use[] {
  if (hereDoc === null || program.code === undefined) return [];
  return [{ word: literal(hereDoc), role: 'code', folders }];
}

const beginningAt = (folders: Paths, words: readonly WordWithRole[]): Use[] =>
  words.map((word) => ({ ...word, folders }));
