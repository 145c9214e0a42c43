// Finds the two accidents that nothing can undo: a line removes `/` or a home folder, or it writes
// to a disk device. The line may run on any node, so folders and devices are known by their paths.
//
// This is no sandbox. What the line itself does not show passes: a script's content, a variable of
// the caller, a link, or a line that is too long to parse.
import { baseName, type CommandArg } from '../../settings/rules/command-pattern.ts';
import { escapeControls, holdsPath, itemsBefore, wordSet } from '../../util/index.ts';
import { isDiskDevice, wordsWrittenBy } from './disk-writes.ts';
import { type Invocation, type OtherWord, walkCommand } from './shell/command-walk.ts';
import { startsOfFind, withPathsFromInput } from './shell/printed-paths.ts';
import type { Argv } from './shell/shell-scope.ts';
import { type Paths, pathsOf, PLACEHOLDER, resolvePaths } from './shell/word-paths.ts';

type Destruction =
  | { readonly kind: 'removes root'; readonly program: string }
  /** The folder is a home folder, or has one below it. */
  | { readonly kind: 'removes home'; readonly program: string; readonly folder: string }
  /** The program is null for a redirection. */
  | { readonly kind: 'writes disk'; readonly program: string | null; readonly device: string };

interface Place {
  /** Where the line begins, as an absolute path. */
  readonly cwd: string;
  /** The absolute path of its user's home folder. */
  readonly home: string;
  /** The environment in which the line begins. */
  readonly variables: Readonly<Record<string, string | undefined>>;
}

/** Lists the absolute paths that a word may name, as far as they are known. */
type Locate = (word: CommandArg) => string[];

/** Says what a shell line would destroy, or null. It only reads the line. */
export function destructionOf(line: string, place: Place): Destruction | null {
  const { invocations, otherWords } = walkCommand({ kind: 'line', line });
  const ofCommands = invocations.flatMap((invocation) => {
    const locate: Locate = (word) => {
      const asInShell = withoutEmptyVariable(withRealHome(word, otherWords), line, place);
      return absolutePaths(asInShell, invocation, place);
    };
    return [...removalsBy(invocation, locate, place), ...diskWritesBy(invocation, locate)];
  });
  const ofRedirections = otherWords
    .filter((other) => WRITING_REDIRECTIONS.has(other.place))
    .flatMap((other) => diskWrites(null, absolutePaths(other.word, other, place)));
  return ofCommands[0] ?? ofRedirections[0] ?? null;
}

/** Words a destruction as one clause, such as "`dd` would write to the disk /dev/sda". */
export function describeDestruction(destruction: Destruction): string {
  const { program } = destruction;
  const subject = program === null ? 'a redirection' : `\`${program}\``;
  return escapeControls(`${subject} would ${effectOf(destruction)}`);
}

function effectOf(destruction: Destruction): string {
  switch (destruction.kind) {
    case 'removes root':
      return 'remove all that is in /';
    case 'removes home':
      return `remove all that is in ${destruction.folder}, which is or holds a home folder`;
    case 'writes disk':
      return `write to the disk ${destruction.device}`;
  }
}

const WRITING_REDIRECTIONS = wordSet('> >> >| >& &> &>> <>');

const diskWrites = (program: string | null, paths: readonly string[]): Destruction[] =>
  paths.filter(isDiskDevice).map((device) => ({ kind: 'writes disk', program, device }));

const diskWritesBy = (invocation: Invocation, locate: Locate): Destruction[] =>
  diskWrites(invocation.name, wordsWrittenBy(invocation.name, argsOf(invocation)).flatMap(locate));

/**
 * A command's words, with the paths that `xargs` hands to it. The names that a search finds are left
 * out, since they are only some of those in their folder.
 */
function argsOf({ args, pathsFromInput: input }: Invocation): Argv {
  if (input === null) return args;
  const paths = input.paths.filter((path) => !path.includes(PLACEHOLDER.names));
  return withPathsFromInput(args, { ...input, paths });
}

/** The home folders of Linux and macOS, and the folders that hold them. */
const HOME_FOLDER =
  /^(?:\/System\/Volumes\/Data)?(?:(?:\/var)?\/home|\/Users)(?:\/[^/]+)?$|^(?:(?:\/private)?\/var)?\/root$/;

const FINAL_STARS = /(?:\/\*+)+$/;

function removalsBy(invocation: Invocation, locate: Locate, { home }: Place): Destruction[] {
  const program = invocation.name;
  return treesRemovedBy(invocation.program, argsOf(invocation))
    .flatMap(locate)
    .map((path) => path.replace(FINAL_STARS, '') || '/')
    .flatMap((folder): Destruction[] => {
      if (folder === '/') return [{ kind: 'removes root', program }];
      const holdsHome = HOME_FOLDER.test(folder) || holdsPath(folder, normalised(home));
      return holdsHome ? [{ kind: 'removes home', program, folder }] : [];
    });
}

function treesRemovedBy(program: string, args: Argv): Argv {
  if (program === 'find') return findRemovesAll(args) ? startsOfFind(args) : [];
  return removesTrees(program, args) ? args.filter(({ text }) => !text.startsWith('-')) : [];
}

/** GNU rm takes options after its operands, too, and any beginning of `--recursive`. */
const RECURSIVE_OPTION = /^-[A-Za-z]*[rR]|^--r[a-z]*$/;

function removesTrees(program: string, args: Argv): boolean {
  if (program === 'rimraf') return true;
  if (program !== 'rm' && program !== 'grm') return false;

  const options = itemsBefore(args, ({ text }) => text === '--').flatMap(pathsOf);
  return options.some((option) => RECURSIVE_OPTION.test(option));
}

const ACTION_THAT_MAY_REMOVE = /^-(?:delete|exec|execdir)$/;
const BEGINS_EXPRESSION = /^(?:-[a-z]{2}|[(!])/;
/** The parts of find's expression that spare no file. */
const SPARES_NO_FILE = / (?:-depth|-d|-xdev|-mount|-print0?|-mindepth \d+|-type f)(?= |$)/g;
/** Removing the topmost entries spares nothing either, if all below them goes along. */
const TOPMOST_ENTRIES = /^ -maxdepth \d+$/;

/** Whether find removes what it meets, with no test such as `-name` before that. */
function findRemovesAll(args: Argv): boolean {
  const words = args.map(({ text }) => text);
  const actionAt = words.findIndex((word) => ACTION_THAT_MAY_REMOVE.test(word));
  if (actionAt < 0) return false;

  const expressionAt = words.findIndex((word) => BEGINS_EXPRESSION.test(word));
  const beforeAction = ['', ...words.slice(expressionAt, actionAt)].join(' ');
  const sparingTests = beforeAction.replaceAll(SPARES_NO_FILE, '');
  if (words[actionAt] === '-delete') return sparingTests === '';

  const program = baseName(words[actionAt + 1] ?? '');
  // With `-type f`, the program gets no folders.
  const isRecursive = removesTrees(program, args.slice(actionAt + 2)) && !words.includes('-type');
  if (!words.includes('{}')) return false;
  if (sparingTests === '') return program === 'rm' || isRecursive;
  return isRecursive && TOPMOST_ENTRIES.test(sparingTests);
}

function absolutePaths(
  word: CommandArg,
  { folders, directory }: Pick<OtherWord, 'folders' | 'directory'>,
  { cwd, home }: Place,
): string[] {
  // An empty word names nothing, whereas it would resolve to the working directory.
  const paths = withOtherHome(word.text, pathsOf(word)).filter((path) => path !== '');
  // The walk has one marker for a glob and for a name such as a date. Only `*` stands for all names.
  const anyName = ALL_NAMES.test(word.text) ? '*' : ELLIPSIS;
  return resolvePaths(withOtherHome(directory ?? '', folders), paths)
    .map((path) =>
      path
        .replaceAll(PLACEHOLDER.start, () => cwd)
        .replaceAll(PLACEHOLDER.home, () => home)
        .replaceAll(PLACEHOLDER.names, anyName)
        .replaceAll(ANY_PLACEHOLDER, ELLIPSIS),
    )
    .filter((path) => path.startsWith('/'))
    .map(normalised);
}

const ANY_PLACEHOLDER = /\0./g;
const ALL_NAMES = /(?:^|\/)\*+(?:\/|$)/;
/** Stands in a path for a part that only the shell knows. */
const ELLIPSIS = '…';

/** The walk does not know where `~ada` lies. Its usual place serves, since it is a home anywhere. */
function withOtherHome(typed: string, paths: Paths): Paths {
  const user = /^~(\w[\w.-]*)(?:\/|$)/.exec(typed)?.[1];
  if (user === undefined) return paths;
  const home = user === 'root' ? '/root' : `/home/${user}`;
  return paths.map((path) =>
    path.startsWith(PLACEHOLDER.unknown) ? home + path.slice(PLACEHOLDER.unknown.length) : path,
  );
}

const BEGINS_WITH_HOME = /^(?:~|\$HOME|\$\{HOME\})(?=\/|$)/;

/** After `HOME=/tmp/x make`, the walk takes `~` for /tmp/x. The shell has the real home again. */
function withRealHome(word: CommandArg, otherWords: readonly OtherWord[]): CommandArg {
  const isAffected =
    BEGINS_WITH_HOME.test(word.text) &&
    otherWords.some(
      (other) => other.place === 'environment' && other.word.text.startsWith('HOME='),
    );
  return isAffected
    ? { ...word, paths: [word.text.replace(BEGINS_WITH_HOME, PLACEHOLDER.home)] }
    : word;
}

const ALL_BELOW_VARIABLE = /^\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)\})(\/\**)$/;
/** The shell sets these itself. */
const OF_SHELL = wordSet('HOME PWD OLDPWD');

/** `rm -r "$BUILD"/*` removes all that is in / if nothing has set the variable. */
function withoutEmptyVariable(word: CommandArg, line: string, { variables }: Place): CommandArg {
  const [, plain, inBraces, rest] = ALL_BELOW_VARIABLE.exec(word.text) ?? [];
  const name = plain ?? inBraces;
  if (name === undefined || rest === undefined || OF_SHELL.has(name)) return word;

  const maySetIt = new RegExp(String.raw`(?<![\w{$])${name}\b|(?:^|[\s;&|(])(?:source|eval|\.)\s`);
  const isEmpty = (variables[name] ?? '') === '' && !maySetIt.test(line);
  return isEmpty ? { ...word, paths: [rest] } : word;
}

function normalised(path: string): string {
  const names: string[] = [];
  for (const name of path.split('/')) {
    if (name === '..') names.pop();
    else if (name !== '' && name !== '.') names.push(name);
  }
  return `/${names.join('/')}`;
}
