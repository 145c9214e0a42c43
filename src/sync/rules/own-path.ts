// Rules for showing a tree at the path that its project has at the origin, and for the commands
// and files that name this path.
import { literalPattern } from '../../util/index.ts';
import type { ShownFolder } from '../../processes/rules/shown-folder.ts';

/**
 * An executor shows a tree at its project's own path (the origin's), but never on top of these
 * system folders.
 */
const SYSTEM = /^\/(?:bin|boot|dev|etc|lib(?:32|64|x32)?|proc|run|sbin|sys|usr)(?:\/|$)/;
/** Folders that hold the folders of users and services. None of them is a project. */
const SHARED = new Set([
  '/',
  '/home',
  '/media',
  '/mnt',
  '/opt',
  '/root',
  '/srv',
  '/tmp',
  '/var',
  '/Users',
  '/Volumes',
]);
const SYSTEM_OF_VAR = /^\/var\/(?:(?:cache|lib|lock|log|mail|run|spool)(?:\/|$)|tmp\/?$)/;

/**
 * Returns why this node can't show a project at `path`, or null if it can.
 * @param visible folders that the project must not hide
 */
export function whyNotShown(path: string, visible: readonly string[]): string | null {
  const hasDots = path.split('/').some((name) => name === '.' || name === '..');
  if (!path.startsWith('/') || path.includes('\0') || hasDots) return 'its path is not absolute';
  if (SHARED.has(path) || SYSTEM.test(path) || SYSTEM_OF_VAR.test(path))
    return `${path} belongs to the system`;
  const hidden = visible.find((folder) => folder === path || folder.startsWith(`${path}/`));
  return hidden === undefined ? null : `${hidden} lies there on this node`;
}

/**
 * Lists the paths at which a project is shown: its own and, if the user came there through a
 * symbolic link, that one.
 * @param folder the command's directory below the root
 * @param typed the path of that directory in the submitter's shell
 * @param projectFolders those that are shown, the command's one first; '' is the root
 */
export function shownFolders(
  root: string,
  folder: string,
  typed: string,
  projectFolders: readonly string[] = [''],
): readonly ShownFolder[] {
  const absolute = (below: string): string => (below === '' ? root : `${root}/${below}`);
  const atOwnPaths = projectFolders.map((one) => ({ folder: one, path: absolute(one) }));
  if (typed === absolute(folder)) return atOwnPaths;

  const [projectFolder = ''] = projectFolders;
  return [...atOwnPaths, shownThroughLink(projectFolder, folder, typed)];
}

/**
 * If the typed path ends with the way from the project's folder to the command's directory, the
 * link leads to all of that folder. Otherwise only the directory is shown at the typed path.
 */
function shownThroughLink(projectFolder: string, folder: string, typed: string): ShownFolder {
  const way = projectFolder === '' ? folder : folder.slice(projectFolder.length + 1);
  const endsWithWay = way !== '' && typed.endsWith(`/${way}`);
  if (!endsWithWay) return { folder, path: typed };
  return { folder: projectFolder, path: typed.slice(0, -way.length - 1) };
}

/** Folders where programs and libraries have the same place on every machine. */
const PROGRAMS = /^\/(?:bin|lib\w*|opt|sbin|usr)\//;

/**
 * Whether a symbolic link's absolute target (bytes) works on other nodes: it is in PROGRAMS, or in
 * the project.
 */
export const isPortableTarget = (target: string, root: string): boolean =>
  !target.split('/').includes('..') &&
  (PROGRAMS.test(target) || target === root || target.startsWith(`${root}/`));

/**
 * The characters that may surround a path in a text. An option's letter may precede it, as in
 * `-I/home/ann/app`.
 */
const BEFORE = String.raw`(^|[^\w./-]|(?<![\w./-])-[A-Za-z])`;
const AFTER = String.raw`(?=$|/|[^\w.-])`;

/**
 * Replaces the origin's path `root` in a text by the tree's path, for executors that can't provide
 * a view.
 */
export function replaceRoot(text: string, root: string, tree: string): string {
  if (!text.includes(root)) return text;

  const named = new RegExp(`${BEFORE}${literalPattern(root)}${AFTER}`, 'g');
  return text.replaceAll(named, (_, before: string) => before + tree);
}

/** What follows `home` in a path below it, such as `/app`; null for any other path. */
export const belowHome = (path: string, home: string): string | null =>
  path.startsWith(`${home}/`) ? path.slice(home.length) : null;

/**
 * Finds `~`, `$HOME`, and what decides whether a shell expands them: quotes, escapes, comments,
 * `<<` and `HOME=`.
 */
const LINE_TOKENS =
  /"\$(?:HOME|\{HOME\})"|\$(?:HOME\b|\{HOME\})|(?<=^|[\s;&|(<>])[~#]|\\.|<<|\bHOME=|\$[(']|['"`]/gs;
/**
 * What may follow a whole name. Any other character would continue the name, as in `~/app+old` or
 * `~/app$n`.
 */
const ENDS_NAME = /^(?:$|[\s/:;&|)<>"'`])/;
const NEEDS_NO_QUOTES = /^[\w./@+-]+$/;

/**
 * Expands `~` and `$HOME` as the submitter's shell would, where they lead to one of these paths.
 * The command then finds the project without a view, and its builds record the project's own path.
 * Doubtful cases are left unchanged.
 */
export function withHomeExpanded(line: string, home: string, paths: readonly string[]): string {
  const suffixes = paths.flatMap((path) => belowHome(path, home) ?? []);
  if (suffixes.length === 0 || !NEEDS_NO_QUOTES.test(home)) return line;

  const beginsWithSuffix = (text: string): boolean =>
    suffixes.some((suffix) => text.startsWith(suffix) && ENDS_NAME.test(text.slice(suffix.length)));

  let expanded = '';
  let copiedUpTo = 0;
  for (const { start, end } of mentionsOfHome(line)) {
    if (!beginsWithSuffix(line.slice(end))) continue;
    expanded += line.slice(copiedUpTo, start) + home;
    copiedUpTo = end;
  }
  return expanded + line.slice(copiedUpTo);
}

type OpenQuote = '"' | "'" | null;

/** Finds where a shell would put in the home folder, as far as the line can be followed. */
function* mentionsOfHome(line: string): Generator<{ start: number; end: number }> {
  let quote: OpenQuote = null;

  for (const { 0: token, index } of line.matchAll(LINE_TOKENS)) {
    if (quote === "'") {
      if (token.endsWith("'")) quote = null;
    } else if (token === quote) {
      quote = null;
    } else if (token === '"' || token === "'") {
      quote ??= token;
    } else if (makesRestDoubtful(token, quote)) {
      return;
    } else if (standsForHome(token, quote)) {
      yield { start: index, end: index + token.length };
    }
  }
}

function makesRestDoubtful(token: string, quote: OpenQuote): boolean {
  if (token === '<<' || token === 'HOME=') return true;
  if (quote === null) return token === '#' || token === "$'";
  return token === '$(' || token === '`';
}

function standsForHome(token: string, quote: OpenQuote): boolean {
  if (token.startsWith('$')) return token.includes('HOME');
  return quote === null && (token === '~' || token.startsWith('"$'));
}

/** Files in which CMake, autotools and Meson write the project's path. */
const BUILD_TREE = /(?:^|\/)(?:CMakeCache\.txt|config\.status|meson-private\/coredata\.dat)$/;

export const isBuildTreeFile = (path: string): boolean => BUILD_TREE.test(path);

/**
 * Whether a file, or a link with that target, works only where the project is seen at `root`. All
 * are bytes.
 */
export const needsOwnPath = (path: string, target: string | null, root: string): boolean =>
  isBuildTreeFile(path) || (target !== null && `${target}/`.startsWith(`${root}/`));

export const mentionsPath = (text: string, root: string): boolean =>
  replaceRoot(text, root, '') !== text;
