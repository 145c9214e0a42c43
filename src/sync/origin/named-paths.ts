// Finds the paths of a project that a command names. A round holds back a job's changes to files
// that tools here obey, and deletions of most sources, unless the command names them, as
// `rm -r src` does.
import { relative, resolve } from 'node:path';
import { bytesOfText, escapeControls, textOfBytes } from '../../util/index.ts';
import type { TypedCommands } from '../../commands/rules/shell/command-walk.ts';
import { directoryAt } from '../../commands/rules/shell/shell-scope.ts';
import { literal, pathsOf, PLACEHOLDER } from '../../commands/rules/shell/word-paths.ts';
import { isProtected, parseChangedPath, type TreePath } from '../../protocol/sync/tree-path.ts';
import type { Redirected } from '../rules/round/merge-kinds.ts';
import { fromDotName } from '../rules/tool-config-files.ts';
import type { ProjectFacts } from '../thread/executor-interface.ts';

/**
 * At most this many named paths count as the user's consent. Changes to further ones wait for
 * `meshwork apply`.
 */
const CONSENTED_MAX = 64;

/** A job fails for the loss of at most this many paths by naming them. */
const MENTIONED_MAX = 64;

/** Merges are told of at most this many appended paths, and as many overwritten ones. */
const REDIRECTED_MAX = 256;

const APPENDING: ReadonlySet<string> = new Set(['>>', '&>>']);
const OVERWRITING: ReadonlySet<string> = new Set(['>', '>|', '&>', '>&']);
const REMOVERS: ReadonlySet<string> = new Set(['rm', 'rmdir', 'unlink']);
const RECURSIVE = /^(?:-[a-z]*r[a-z]*|--recursive)$/i;

interface ConsentedPaths {
  /**
   * The paths that the command names, if they are protected or have a hidden name that is not known
   * as harmless.
   */
  readonly named: string[];
  /** The paths that an `rm` in the command names. */
  readonly removed: string[];
  /** The folders that an `rm -r` in the command names. The user wants nothing in them to remain. */
  readonly cleared: string[];
}

/**
 * Finds the paths that a command names. Naming one consents to its change, except for paths such as
 * `.vscode`.
 * @param commands the number of commands whose words are in `typed`: more than one for a group
 */
export function consentedPaths(
  typed: TypedCommands,
  root: string,
  folderBytes: string,
  commands = 1,
): ConsentedPaths {
  const { touched, removals } = pathsInWords(typed, root, folderBytes);
  const withinLimit = (paths: readonly string[]): string[] =>
    [...new Set(paths)].slice(0, CONSENTED_MAX * commands);
  return {
    named: withinLimit(touched.filter((path) => isProtected(path) || fromDotName(path) !== null)),
    removed: withinLimit(removals.map(({ path }) => path)),
    cleared: withinLimit(removals.filter(({ isRecursive }) => isRecursive).map(({ path }) => path)),
  };
}

/** The paths, as text, that the words of a command may name. */
export const mentionedPaths = (typed: TypedCommands, root: string, folderBytes: string): string[] =>
  [...new Set(pathsInWords(typed, root, folderBytes).touched)]
    .slice(0, MENTIONED_MAX)
    .map(textOfBytes);

/**
 * Finds the paths to which a command redirects output. Merges take from it whether a new file is
 * joined, and whether equal lines count once or twice.
 */
export function redirectedPaths(
  typed: TypedCommands,
  root: string,
  folderBytes: string,
): Redirected {
  const pathsIn = (
    invocations: TypedCommands['invocations'],
    otherWords: TypedCommands['otherWords'],
  ): Set<string> => new Set(pathsInWords({ invocations, otherWords }, root, folderBytes).touched);

  const appends = typed.otherWords.filter(({ place }) => APPENDING.has(place));
  const nonAppends = typed.otherWords.filter(({ place }) => !APPENDING.has(place));
  const cwd = resolve(root, textOfBytes(folderBytes));
  const filledIn = (path: string): string =>
    path.replaceAll(PLACEHOLDER.ofCaller, '').replace(PLACEHOLDER.start, () => cwd);
  const overwrites = nonAppends
    .filter(({ place }) => OVERWRITING.has(place))
    .flatMap((one) => pathsOf(one.word).map((path) => ({ ...one, word: literal(filledIn(path)) })));

  // Another program of the command, such as `cp` or `rm`, may have made the file anew.
  const usedOtherwise = pathsIn(typed.invocations, nonAppends);
  const onlyAppended = [...pathsIn([], appends)].filter((path) => !usedOtherwise.has(path));
  return {
    appended: onlyAppended.slice(0, REDIRECTED_MAX),
    overwritten: [...pathsIn([], overwrites)].slice(0, REDIRECTED_MAX),
  };
}

/**
 * Lists, for a notice, the secrets that are not sent because the user has not decided. One about
 * which nobody is asked, such as `build/.env`, is listed only if the command names it, since most
 * commands do without.
 */
export function withheldFrom(
  { undecided, withheldInside }: Pick<ProjectFacts, 'undecided' | 'withheldInside'>,
  typed: TypedCommands,
  root: string,
  folderBytes: string,
): readonly string[] {
  if (withheldInside.length === 0) return undecided;
  const named = new Set<string>(pathsInWords(typed, root, folderBytes).touched);
  const namedSecrets = withheldInside.filter((path) => named.has(path));
  return [...namedSecrets.map((path) => escapeControls(textOfBytes(path))), ...undecided];
}

interface PathsInWords {
  /** Every path below the root that a word of the command may name. */
  readonly touched: readonly TreePath[];
  readonly removals: readonly { readonly path: TreePath; readonly isRecursive: boolean }[];
}

function pathsInWords(
  { invocations, otherWords }: TypedCommands,
  root: string,
  folderBytes: string,
): PathsInWords {
  const cwd = resolve(root, textOfBytes(folderBytes));
  const pathIfInProject = (directory: string | null, name: string): TreePath[] => {
    const absolute = resolve(cwd, directoryAt(directory, name));
    const path = parseChangedPath(bytesOfText(relative(root, absolute)));
    return path.ok ? [path.value] : [];
  };

  const removals = invocations.flatMap(({ name, args, directory }) => {
    if (!REMOVERS.has(name)) return [];
    const operands = args.filter(({ text, dynamic }) => !dynamic && !text.startsWith('-'));
    const isRecursive = name === 'rm' && args.some(({ text }) => RECURSIVE.test(text));
    return operands
      .flatMap(({ text }) => pathIfInProject(directory, text))
      .map((path) => ({ path, isRecursive }));
  });

  const words = [
    ...invocations.flatMap(({ argv, directory }) => argv.map((word) => ({ word, directory }))),
    ...otherWords,
  ];
  const touched = words.flatMap(({ word: { text }, directory }) => {
    const afterEquals = text.slice(text.indexOf('=') + 1);
    return [...pathIfInProject(directory, text), ...pathIfInProject(directory, afterEquals)];
  });
  return { touched, removals };
}
