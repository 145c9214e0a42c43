// Works out from a command's arguments which files it reads, writes or removes, and which tools it
// needs.
import { canonicalName, type CommandArg } from '../../settings/rules/command-pattern.ts';
import type { Invocation, OtherWord, Walk } from './shell/command-walk.ts';
import { toolsOf } from './tools/needed-tools.ts';
import {
  type Access,
  COMMON_OPTIONS,
  INSTALLS,
  LIKE_INPUT,
  LIKE_OUTPUT,
  OUTPUT_IN_VALUE,
  OUTPUT_VARIABLES,
  type Program,
  type Role,
  TOOLS,
  UTILITIES,
} from './program-files.ts';
import {
  PLACEHOLDER,
  literal,
  type Paths,
  pathsOf,
  resolvePaths,
  startsOfFind,
  withPathsFromInput,
} from './shell/word-paths.ts';

export interface NamedFile {
  /**
   * The path is absolute, relative to where the line began, or begins with `~`. A `*` stands for
   * names that a shell fills in. A final `…` means that anything may follow, so `…` alone is a
   * wholly unknown path.
   */
  readonly path: string;
  readonly access: Access;
  /** The word that names the file, for messages. */
  readonly word?: string;
}

/**
 * What a command line touches and which tools it needs, as far as its words and package scripts
 * tell.
 */
export interface LineNeeds {
  readonly files: readonly NamedFile[];
  /**
   * Executables that PATH must have, without builtins and files named by path. At most
   * REQUIRED_TOOLS_MAX.
   */
  readonly tools: readonly string[];
  /** A program of the line that installs into places which no word names; null if there is none. */
  readonly installer: string | null;
  /**
   * Why the line may do more than these fields say, for messages; null if the line is understood.
   */
  readonly doubt: string | null;
}

export const isChange = ({ access }: NamedFile): boolean =>
  !['search', 'read', 'name'].includes(access);

/** An argument, what the program does with it, and the directories that it may be relative to. */
interface Use {
  readonly word: CommandArg;
  readonly role: Role;
  readonly folders: Paths;
}

/** Matches devices and descriptors. Writing to them changes no file. */
const STREAM =
  /^\/dev\/(?:null|zero|full|u?random|tty|std(?:in|out|err))$|^\/(?:dev\/(?:fd|tcp|udp)|proc\/self\/fd)\//;

export function needsOf(walk: Walk): LineNeeds {
  const { invocations, otherWords } = walk;
  // In `timeout 5 grep /tmp src` both commands hold the same words. A word belongs to the innermost
  // command, which comes last: only grep's entry says that `/tmp` is no file.
  const owners = new Map(
    invocations.flatMap((one) => one.argv.map((word) => [word, one] as const)),
  );
  const uses = invocations.flatMap((one) => usesOf(one, (word) => owners.get(word) === one));
  const all = [...uses, ...otherWords.flatMap(useOfOther)].flatMap(filesIn);
  const files = [...new Map(all.map((file) => [`${file.access} ${file.path}`, file])).values()];
  const lineOf = ({ name, args }: Invocation): string =>
    [name, ...args.map(({ text }) => text)].join(' ');
  const installer = invocations.find((one) => INSTALLS.test(lineOf(one)));
  return {
    files: files.filter(({ path }) => !STREAM.test(path)),
    tools: toolsOf(invocations),
    installer: installer?.name ?? null,
    doubt: doubtOf(walk),
  };
}

/**
 * Matches a program whose path is unknown at both ends. `$(npm bin)/jest` and `./$(cat name)` are
 * known enough.
 */
const UNKNOWN_PROGRAM = /^\0\?(?:.*\0\?)?$/;

function doubtOf({ invocations, hasSyntaxError, hasHitLimit }: Walk): string | null {
  if (hasSyntaxError || hasHitLimit) return 'the line is not understood, and may change any file';
  const unknown = invocations.find(({ argv: [first] }) =>
    first?.paths?.some((path) => UNKNOWN_PROGRAM.test(path)),
  );
  return unknown === undefined
    ? null
    : 'it runs a command that is known only when it runs, and may change any file';
}

/**
 * Whether a redirection names no file: `2>&1` copies a descriptor and `>&-` closes one, but `>&log`
 * writes a file.
 */
const isFdRedirect = ({ word, place }: OtherWord): boolean =>
  place === '<&' ||
  (place === '>&' && (/^\d*-?$/.test(word.text) || /^\$\{?\w*fd\w*\}?$/i.test(word.text)));

function useOfOther(other: OtherWord): Use[] {
  const { word, place, folders } = other;
  if (isFdRedirect(other)) return [];
  if (place === 'environment') return [{ ...assignmentOf(word), folders }];
  if (place === 'assignment') {
    // No tool sees a plain shell variable, as in `out=$(make)`. A well-known output variable may be
    // exported later.
    const { word: value, role } = assignmentOf(word);
    const isOutput = OUTPUT_VARIABLES.has(word.text.split('=', 1)[0] ?? '');
    return [{ word: value, folders, role: role === 'text' || isOutput ? role : 'read' }];
  }
  if (place === 'argument') return [{ word, folders, role: 'name' }];
  return [{ word, folders, role: place.includes('>') ? 'write' : 'read' }];
}

const sliceWord = (word: CommandArg, chars: number): CommandArg => ({
  ...word,
  text: word.text.slice(chars),
  // Tools such as make and cmake replace a `~` that the shell has left alone.
  paths: pathsOf(word).map((path) => path.slice(chars).replace(/^~(?=\/)/, PLACEHOLDER.home)),
});

/** `CC=gcc`, and `-DCC=gcc` or `-DCC:PATH=gcc` of cmake. */
const ASSIGNMENT = /^(?:-D)?([A-Za-z_][\w.]*)(?::[A-Z]+)?[+:?]?=/;
/** Settings that say where tools and their caches are. Every node has its own. */
const PER_NODE_SETTING = /^(?:PATH|GOPATH|CARGO_HOME|GRADLE_USER_HOME)$|cache/i;

function assignmentOf(word: CommandArg): Omit<Use, 'folders'> {
  const [before = '', name = ''] = ASSIGNMENT.exec(word.text) ?? [];
  const value = sliceWord(word, before.length);
  if (PER_NODE_SETTING.test(name) || (/^TE?MP|tmpdir$/.test(name) && value.text === '/tmp'))
    return { word: value, role: 'text' };
  if (OUTPUT_VARIABLES.has(name.toUpperCase()) || LIKE_OUTPUT.test(name))
    return { word: value, role: 'write' };
  return { word: value, role: LIKE_INPUT.test(name) || before.startsWith('-D') ? 'read' : 'name' };
}

const ANY_PROGRAM: Program = { operands: ['name*'] };
const HERE = literal('.');
/**
 * Every node has these folders, and only the line itself learns the name of what `mktemp` makes in
 * them.
 */
const IN_TEMPORARY_FOLDER =
  /^(?:--tmpdir=)?(?:(?:\/var)?\/tmp|\$TMPDIR|\$\{TMPDIR[^}]*\})(?:\/[^/]*)?$/;

/**
 * Lists how a command uses its arguments.
 * @param isOwn is false for words of a command that this one starts
 */
function usesOf(invocation: Invocation, isOwn: (word: CommandArg) => boolean): Use[] {
  const { argv, folders, onlyRunsOthers, hereDoc } = invocation;
  const canonical = canonicalName(invocation.name);
  const name = canonical === 'git' && invocation.args[0]?.text === 'grep' ? 'git:grep' : canonical;
  const own = invocation.args.slice(name === canonical ? 0 : 1).filter(isOwn);
  const args = withPathsFromInput(
    name === 'tar' ? withDashes(own) : own,
    onlyRunsOthers ? null : invocation.pathsFromInput,
  );
  const itself = argv.slice(0, 1).filter(({ text }) => text.includes('/'));
  const uses = itself.map((word): Use => ({ word, role: 'search', folders }));
  if (name === 'find') return [...uses, ...usesOfFind(args, folders)];
  if (name === 'cd' && args.length === 0)
    return [{ word: literal(PLACEHOLDER.home), role: 'search', folders }];
  if (name === 'mktemp' && args.some(({ text }) => IN_TEMPORARY_FOLDER.test(text))) return uses;
  const isUtility = UTILITIES.has(name);
  const entry = UTILITIES.get(name) ?? TOOLS.get(name) ?? ANY_PROGRAM;
  const { program, operands, values } = parseArgs(args, entry, isUtility);
  const moves = values.filter(({ role }) => role === 'folder').map(({ word }) => word);
  const moved = moves.reduce((from, word) => resolvePaths(from, pathsOf(word)), folders);
  const here = moves.at(-1) ?? HERE;
  const isSure = isUtility || moved.some((folder) => folder.startsWith(PLACEHOLDER.unknown));
  const worksHere: Use = {
    word: { ...here, paths: moved },
    role: isSure ? 'write' : 'name',
    folders,
  };
  // `ln -s a b` writes into its working directory only if `b` is missing.
  const isHereWritten =
    program.operands.includes('writes here') && !(name === 'ln' && operands.length > 1);
  if (isUtility ? isHereWritten : !onlyRunsOthers) uses.push(worksHere);
  if (hereDoc !== null && program.code !== undefined)
    uses.push({ word: literal(hereDoc), role: 'code', folders });
  return [
    ...uses,
    ...values
      .filter(({ role }) => role !== 'folder')
      .map((use) => ({ ...use, folders: isUtility ? folders : moved })),
    ...operands.map((use) => ({ ...use, folders: moved })),
  ];
}

/** Turns tar's old form `cfz a.tar` into `-c -f a.tar -z`. */
function withDashes(args: readonly CommandArg[]): readonly CommandArg[] {
  const [first, ...rest] = args;
  if (first === undefined || !/^[A-Za-z]+$/.test(first.text)) return args;
  const options = first.text
    .split('')
    .flatMap((letter) => [
      literal(`-${letter}`),
      ...rest.splice(0, /[fCTXbgI]/.test(letter) ? 1 : 0),
    ]);
  return [...options, ...rest];
}

function usesOfFind(args: readonly CommandArg[], folders: Paths): Use[] {
  const role = args.some(({ text }) => text === '-delete') ? 'remove' : 'search';
  const written = args.filter((_, at) => /^-f(?:print[0f]?|ls)$/.test(args[at - 1]?.text ?? ''));
  return [
    ...startsOfFind(args).map((word): Use => ({ word, role, folders })),
    ...written.map((word): Use => ({ word, role: 'write', folders })),
  ];
}

const OPTION_ROLES: readonly Role[] = ['write', 'owner', 'folder', 'code', 'read', 'text'];

/** The role of an option's value; undefined if the option is not known to take a value. */
function roleOfOption(option: string, program: Program, isUtility: boolean): Role | undefined {
  const own = OPTION_ROLES.find((role) => program[role]?.includes(option));
  const takesOnlyText =
    program.operands.every((role) => role === 'text*') && program.write === undefined;
  if (own !== undefined || takesOnlyText || (isUtility && !option.startsWith('--'))) return own;
  return COMMON_OPTIONS.find(([pattern]) => pattern.test(option))?.[1];
}

interface ParsedArgs {
  /** The program's entry in program-files.ts, in its variant for the given options. */
  readonly program: Program;
  readonly operands: readonly Omit<Use, 'folders'>[];
  readonly values: readonly Omit<Use, 'folders'>[];
}

function parseArgs(args: readonly CommandArg[], entry: Program, isUtility: boolean): ParsedArgs {
  const takesValue = (option: string): boolean =>
    roleOfOption(option, entry, isUtility) !== undefined;
  const options: { readonly option: string; readonly value: CommandArg | undefined }[] = [];
  const operands: CommandArg[] = [];
  const assignments: CommandArg[] = [];
  const waiting = args.toReversed();
  for (let word = waiting.pop(); word !== undefined; word = waiting.pop()) {
    const { text } = word;
    const [name = ''] = text.split('=', 1);
    // After `--`, a tool's words are mostly for a program that the tool runs, so they may be
    // options again.
    if (text === '--') operands.push(...(isUtility ? waiting.splice(0).toReversed() : []));
    else if (name !== text && takesValue(name))
      options.push({ option: name, value: sliceWord(word, name.length + 1) });
    else if (ASSIGNMENT.test(text) && (!isUtility || entry === UTILITIES.get('export')))
      assignments.push(word);
    else if (!/^-./.test(text)) operands.push(word);
    else if (takesValue(text)) options.push({ option: text, value: waiting.pop() });
    else if (name !== text && text.startsWith('--'))
      options.push({ option: name, value: sliceWord(word, name.length + 1) });
    else if (text.startsWith('--')) options.push({ option: text, value: undefined });
    else {
      const letters = (isUtility ? /^-(\w+)/ : /^-(\w)/).exec(text)?.[1]?.split('') ?? [];
      const valued = letters.findIndex((letter) => takesValue(`-${letter}`));
      const last = valued < 0 ? letters.length - 1 : valued;
      const value = sliceWord(word, last + 2);
      const attached = value.text === '' ? undefined : value;
      const given = attached === undefined && valued >= 0 ? waiting.pop() : attached;
      letters
        .slice(0, last + 1)
        .forEach((letter, at) =>
          options.push({ option: `-${letter}`, value: at === last ? given : undefined }),
        );
    }
  }
  const isGiven = (some: readonly string[] = []): boolean =>
    options.some(({ option }) => some.includes(option));
  const variants = (entry.variants ?? []).filter(({ given }) => isGiven(given));
  const program: Program = Object.assign({}, entry, ...variants);
  const roles = program.operands
    .filter((role) => role !== 'writes here')
    .slice(isGiven(entry.insteadOfFirstOperand) ? 1 : 0);
  const roleOfUnknown: Role = program.operands.some((role) => role.startsWith('name'))
    ? 'name'
    : 'read';
  const values = options.flatMap(({ option, value }) => {
    if (value === undefined || PER_NODE_SETTING.test(option)) return [];
    const known = roleOfOption(option, program, isUtility);
    // The value of an unknown option, as in `-O2` or `--color=auto`, counts only if it looks like a
    // path.
    if (
      known === undefined &&
      (isUtility || !pathsOf(value).some((path) => /[/\0]|\.\./.test(path)))
    )
      return [];
    return [{ word: value, role: known ?? roleOfUnknown }];
  });
  return {
    program,
    operands: withRoles(operands, roles),
    values: [...values, ...assignments.map(assignmentOf)],
  };
}

/**
 * Spreads roles such as `read* write` over the operands. The role with `*` gets the operands that
 * are left over.
 */
function withRoles(given: readonly CommandArg[], roles: readonly string[]): Omit<Use, 'folders'>[] {
  // One word may become all operands, as in `cp a{,.old}`.
  const operands =
    given.length === 1 && given.flatMap(pathsOf).length > 1 && roles.length > 1
      ? [...given, ...given]
      : given;
  const many = roles.findIndex((role) => role.endsWith('*'));
  const taken = Math.max(operands.length - roles.length + 1, many === roles.length - 1 ? 0 : 1);
  return operands.map((word, at) => {
    const role = roles[at < many ? at : Math.max(many, at - taken + 1)] ?? 'text';
    return { word, role: role.replace('*', '') as Role };
  });
}

const URL = /^(?!file:)[a-z][a-z\d+.-]*:\/\//i;
/** What may stand before a path in a value: `@`, `KEY=`, or an option within `CFLAGS`. */
const BEFORE_PATH = /^(?:[-+\w.]+=)+@?|^-[A-Za-z](?=[./\0])|^@/;
/**
 * Finds quoted paths that lead out of the directory in a program's text, such as the text after
 * `python -c`.
 */
const QUOTED_PATH = /(?<=["'>] ?)(?:\/[\w.-]+|~|\.\.)\/[^"'\s]*/g;
const CHANGES_FILES =
  /write|append|dump|save|unlink|remove|\brm|mkdir|makedirs|touch|rename|copy|move|system|exec|[^=-]> ?["'/]|["'][wax]b?\+?["']/i;

/** The files that a word may name. What the line has made with `mktemp` is left out. */
function filesIn({ word, role, folders }: Use): NamedFile[] {
  if (role === 'text' || role === 'folder' || word.text === '-') return [];
  const fileAt = (path: string, access: Access): NamedFile[] =>
    resolvePaths(folders, [path])
      .filter((place) => !place.startsWith(PLACEHOLDER.temporary) || access === 'owner')
      .map((place) => ({ path: displayPath(place), access, word: word.text }));
  if (role === 'code') {
    const access = CHANGES_FILES.test(word.text) ? 'name' : 'search';
    return (word.text.match(QUOTED_PATH) ?? []).flatMap((path) =>
      fileAt(path.replace(/^~/, PLACEHOLDER.home), access),
    );
  }
  return pathsOf(word).flatMap((marked) => {
    const path = marked.replaceAll(PLACEHOLDER.ofCaller, '');
    if (path === '') return [];
    if (role !== 'search' && role !== 'read' && role !== 'name') return fileAt(path, role);
    const output = OUTPUT_IN_VALUE.exec(path)?.[1];
    if (output !== undefined) return fileAt(output, 'write');
    // Each node has its own value of variables such as JAVA_HOME. If a variable is not sent, a
    // notice says so.
    if (
      URL.test(path) ||
      path.startsWith(PLACEHOLDER.unknown) ||
      (path !== marked && role !== 'name')
    )
      return [];
    // The value may be a search path, `file:../x`, `-Wl,-rpath,/x` or a sentence. Its parts count
    // only if they exist.
    const parts = path.replace(BEFORE_PATH, '').split(/[:,]/);
    // `//x` is a target of Bazel, and `/` alone mostly a separator.
    const meant = parts.filter((part) => !/^(?:\/?$|\/\/)/.test(part));
    if (parts.length === 1 && !/\s/.test(path)) return meant.flatMap((part) => fileAt(part, role));
    return meant
      .filter((part) => /^[/\0]|\.\./.test(part))
      .flatMap((part) => fileAt(part, 'search'));
  });
}

/** Replaces the placeholders of PLACEHOLDER by the `~`, `*` and `…` that `NamedFile.path` uses. */
function displayPath(place: string): string {
  const [known = '', ...rest] = place.split(/\0[?t]/, 2);
  const path = known
    .replaceAll(PLACEHOLDER.ofCaller, '')
    .replace(/^\0([~.])/, '$1')
    .replaceAll(/\0./g, '*')
    .replace(/^(?:\.\/)+(?=[^~/])/, '')
    .replace(/(?<=.)\/\.$/, '');
  return rest.length === 0 ? path : `${path}…`;
}
