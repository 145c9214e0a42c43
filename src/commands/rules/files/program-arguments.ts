// Reads the arguments of one program by its entry in program-files.ts, and gives each a role.
import type { PathRoles, Role } from '../../../toolchains/forms/path-roles.ts';
import { anyOfNames, variablesOfToolchains } from '../../../toolchains/tables/collect.ts';
import type { CommandArg } from '../../../settings/rules/command-pattern.ts';
import { splitAtEquals } from '../../../util/index.ts';
import type { Argv } from '../shell/shell-scope.ts';
import { pathsOf, PLACEHOLDER } from '../shell/word-paths.ts';
import { COMMON_OPTIONS, LIKE_OUTPUT, namesInput, OUTPUT_VARIABLES } from './program-files.ts';

export interface WordWithRole {
  readonly word: CommandArg;
  readonly role: Role;
}

interface Syntax {
  /**
   * The program is in UTILITIES, so its entry lists all its short options that take a path. `-rf` is
   * then two options, and not `-r` with the value `f`. All words after `--` are operands, whereas those
   * of a tool are mostly for a program that it runs, and so may be options again.
   */
  readonly isUtility: boolean;
  /** A word such as `CC=gcc` sets a variable. */
  readonly takesAssignments: boolean;
}

interface Arguments {
  /** The program's entry, in its variant for the given options. */
  readonly program: PathRoles;
  readonly operands: readonly WordWithRole[];
  /** The values of options and assignments, without the `moves`. */
  readonly values: readonly WordWithRole[];
  /** The values of options such as `-C`, which change the working directory. */
  readonly moves: Argv;
}

export function readArguments(args: Argv, entry: PathRoles, syntax: Syntax): Arguments {
  const { options, operands, assignments } = sortWords(args, entry, syntax);
  const isAnyGiven = (names: readonly string[] = []): boolean =>
    options.some(({ name }) => names.includes(name));

  const variants = (entry.variants ?? []).filter(({ given }) => isAnyGiven(given));
  const program: PathRoles = Object.assign({}, entry, ...variants);

  const allRoles = program.operands.filter((role) => role !== 'writes here');
  const roles = isAnyGiven(entry.insteadOfFirstOperand) ? allRoles.slice(1) : allRoles;

  const values = [
    ...options.flatMap((option) => valueOfOption(option, program, syntax) ?? []),
    ...assignments.map(valueOfAssignment),
  ];
  return {
    program,
    operands: withRoles(operands, roles),
    values: values.filter(({ role }) => role !== 'folder'),
    moves: values.filter(({ role }) => role === 'folder').map(({ word }) => word),
  };
}

interface GivenOption {
  readonly name: string;
  readonly value?: CommandArg | undefined;
}

interface SortedWords {
  readonly options: GivenOption[];
  readonly operands: CommandArg[];
  readonly assignments: CommandArg[];
}

interface ValueSource {
  readonly takesValue: (option: string) => boolean;
  readonly takeNextWord: () => CommandArg | undefined;
}

function sortWords(args: Argv, entry: PathRoles, syntax: Syntax): SortedWords {
  const unread = args.toReversed();
  const source: ValueSource = {
    takesValue: (option) => roleOfOption(option, entry, syntax) !== undefined,
    takeNextWord: () => unread.pop(),
  };

  const sorted: SortedWords = { options: [], operands: [], assignments: [] };
  for (let word = unread.pop(); word !== undefined; word = unread.pop()) {
    const [name, afterEquals] = splitAtEquals(word.text);
    if (word.text === '--') {
      if (syntax.isUtility) sorted.operands.push(...unread.splice(0).toReversed());
    } else if (afterEquals !== undefined && source.takesValue(name)) {
      sorted.options.push(optionWithEquals(word));
    } else if (syntax.takesAssignments && ASSIGNMENT.test(word.text)) {
      sorted.assignments.push(word);
    } else if (/^-./.test(word.text)) {
      sorted.options.push(...optionsIn(word, source, syntax));
    } else {
      sorted.operands.push(word);
    }
  }
  return sorted;
}

function optionWithEquals(word: CommandArg): GivenOption {
  const [name] = splitAtEquals(word.text);
  return { name, value: sliceWord(word, name.length + 1) };
}

function optionsIn(word: CommandArg, source: ValueSource, syntax: Syntax): GivenOption[] {
  const { text } = word;
  if (source.takesValue(text)) return [{ name: text, value: source.takeNextWord() }];
  if (text.startsWith('--')) return [text.includes('=') ? optionWithEquals(word) : { name: text }];

  const letters = (syntax.isUtility ? /^-(\w+)/ : /^-(\w)/).exec(text)?.[1] ?? '';
  return shortOptionsIn(word, letters, source);
}

/**
 * Reads a word such as `-uo` or `-Idir`. Its options end with the first that takes a value. The rest
 * of the word is the value of the last one.
 */
function shortOptionsIn(word: CommandArg, letters: string, source: ValueSource): GivenOption[] {
  const names = letters.split('').map((letter) => `-${letter}`);
  const valuedAt = names.findIndex(source.takesValue);
  const given = valuedAt < 0 ? names : names.slice(0, valuedAt + 1);

  const attached = sliceWord(word, '-'.length + given.length);
  const needsNextWord = attached.text === '' && valuedAt >= 0;
  const inWord = attached.text === '' ? undefined : attached;
  const value = needsNextWord ? source.takeNextWord() : inWord;
  return given.map((name, at) => (at === given.length - 1 ? { name, value } : { name }));
}

/** Takes characters off the beginning of a word, and of all that it may become. */
const sliceWord = (word: CommandArg, chars: number): CommandArg => ({
  ...word,
  text: word.text.slice(chars),
  // Tools such as make and cmake replace a `~` that the shell has left alone.
  paths: pathsOf(word).map((path) => path.slice(chars).replace(/^~(?=\/)/, PLACEHOLDER.home)),
});

const OPTION_ROLES: readonly Role[] = ['write', 'owner', 'folder', 'code', 'read', 'text'];

/** The role of an option's value; undefined if the option is not known to take a value. */
function roleOfOption(option: string, program: PathRoles, syntax: Syntax): Role | undefined {
  const listed = OPTION_ROLES.find((role) => program[role]?.includes(option));
  if (listed !== undefined) return listed;

  const takesOnlyText =
    program.operands.every((role) => role === 'text*') && program.write === undefined;
  if (takesOnlyText || (syntax.isUtility && !option.startsWith('--'))) return undefined;
  return COMMON_OPTIONS.find(([pattern]) => pattern.test(option))?.[1];
}

/** Null if the option has no value that could matter. */
function valueOfOption(
  { name, value }: GivenOption,
  program: PathRoles,
  syntax: Syntax,
): WordWithRole | null {
  if (value === undefined || PER_NODE_SETTING.test(name)) return null;

  const role = roleOfOption(name, program, syntax);
  if (role !== undefined) return { word: value, role };

  // The value of an unknown option, as in `-O2` or `--color=auto`, counts only if it looks like a
  // path.
  const looksLikePath = pathsOf(value).some((path) => /[/\0]|\.\./.test(path));
  if (syntax.isUtility || !looksLikePath) return null;

  const mayWriteOperands = program.operands.some((one) => one.startsWith('name'));
  return { word: value, role: mayWriteOperands ? 'name' : 'read' };
}

/** `CC=gcc`, and `-DCC=gcc` or `-DCC:PATH=gcc` of cmake. */
const ASSIGNMENT = /^(?:-D)?([A-Za-z_][\w.]*)(?::[A-Z]+)?[+:?]?=/;
/** Settings that say where tools and their caches are. Every node has its own. */
const PER_NODE_NAMES = [...variablesOfToolchains('perNode'), 'PATH'];
const PER_NODE_SETTING = new RegExp(`^(?:${anyOfNames(PER_NODE_NAMES)})$|cache`, 'i');

/** The value in a word such as `DESTDIR=/x`, with the role that the variable's name suggests. */
export function valueOfAssignment(assignment: CommandArg): WordWithRole {
  const [upToEquals = '', name = ''] = ASSIGNMENT.exec(assignment.text) ?? [];
  const word = sliceWord(assignment, upToEquals.length);

  const isUsualTemporaryFolder = /^TE?MP|tmpdir$/.test(name) && word.text === '/tmp';
  if (PER_NODE_SETTING.test(name) || isUsualTemporaryFolder) return { word, role: 'text' };
  if (OUTPUT_VARIABLES.has(name.toUpperCase()) || LIKE_OUTPUT.test(name))
    return { word, role: 'write' };

  const isInput = namesInput(name) || upToEquals.startsWith('-D');
  return { word, role: isInput ? 'read' : 'name' };
}

/**
 * Spreads roles such as `read* write` over the operands. The role with `*` gets the operands that
 * are left over.
 */
function withRoles(words: Argv, roles: readonly string[]): WordWithRole[] {
  // One word may become all operands, as in `cp a{,.old}`.
  const standsForAll = words.length === 1 && words.flatMap(pathsOf).length > 1 && roles.length > 1;
  const operands = standsForAll ? [...words, ...words] : words;

  // The role with `*` gets an operand before later roles do: `cp a` reads a.
  const operandsOfStar = Math.max(1, operands.length - (roles.length - 1));
  const roleOfEach = roles.flatMap((role) =>
    role.endsWith('*') ? Array.from({ length: operandsOfStar }, () => role.slice(0, -1)) : [role],
  );
  return operands.map((word, at) => ({ word, role: (roleOfEach[at] ?? 'text') as Role }));
}
