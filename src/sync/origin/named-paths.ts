// A round holds back a job's changes to "protected" files (which tools here obey), and deletions of
// most sources, unless the user's command names them, as `rm -r src` does. This file finds them in
// a parsed command (`TypedParts`).
import { join, relative, resolve, sep } from 'node:path';
import {
  bytesOfText,
  escapeControls,
  isAtOrBelow,
  cliCommand,
  quoteWord,
  textOfBytes,
} from '../../util/index.ts';
import type { TypedParts } from '../../commands/rules/command-walk.ts';
import { directoryAt } from '../../commands/rules/shell-scope.ts';
import { fromDotName } from '../rules/tool-config-files.ts';
import type { Redirected } from '../rules/round/merge-kinds.ts';
import type { Project, ProjectFacts } from '../thread/executor-interface.ts';
import type { TreePath } from '../../protocol/sync/manifest.ts';
import { isProtected, parseChangedPath } from '../../protocol/sync/tree-path.ts';
import type { NamedFile } from '../../commands/rules/line-needs.ts';
import type { StaysHere } from '../../commands/rules/placement-request.ts';
import type { Survey } from '../thread/origin-interface.ts';
import { fromOwnFolder, rootsOf } from './project-parts.ts';

/**
 * At most this many named paths count as the user's consent. Changes to further ones wait for
 * `meshwork apply`.
 */
const CONSENTED_MAX = 64;

/**
 * Of further paths to which a command redirects output, merges do not know how they were written.
 */
const REDIRECTED_MAX = 256;

const APPENDING: ReadonlySet<string> = new Set(['>>', '&>>']);
const OVERWRITING: ReadonlySet<string> = new Set(['>', '>|', '&>']);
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
  typed: TypedParts,
  root: string,
  folderBytes: string,
  commands = 1,
): ConsentedPaths {
  const { touched, removals } = pathsInWords(typed, root, folderBytes);
  const few = (paths: readonly string[]): string[] =>
    [...new Set(paths)].slice(0, CONSENTED_MAX * commands);
  return {
    named: few(touched.filter((path) => isProtected(path) || fromDotName(path) !== null)),
    removed: few(removals.map(({ path }) => path)),
    cleared: few(removals.flatMap(({ path, isWhole }) => (isWhole ? [path] : []))),
  };
}

/**
 * Finds the paths to which a command redirects output. Merges take from it whether equal lines
 * count once or twice.
 */
export function redirectedPaths(typed: TypedParts, root: string, folderBytes: string): Redirected {
  const pathsIn = (
    invocations: TypedParts['invocations'],
    otherWords: TypedParts['otherWords'],
  ): Set<string> => new Set(pathsInWords({ invocations, otherWords }, root, folderBytes).touched);
  const appends = typed.otherWords.filter(({ place }) => APPENDING.has(place));
  const others = typed.otherWords.filter(({ place }) => !APPENDING.has(place));
  const overwrites = others.filter(({ place }) => OVERWRITING.has(place));
  // Another part of the command, such as `cp` or `rm`, may have made the file anew.
  const usedOtherwise = pathsIn(typed.invocations, others);
  return {
    appended: [...pathsIn([], appends)]
      .filter((path) => !usedOtherwise.has(path))
      .slice(0, REDIRECTED_MAX),
    overwritten: [...pathsIn([], overwrites)].slice(0, REDIRECTED_MAX),
  };
}

/**
 * Lists, for a notice, the secrets that are not sent because the user has not decided. One in an
 * ignored folder, such as `build/.env`, is listed only if the command names it, since most commands
 * do without.
 */
export function withheldFrom(
  { undecided, withheldInside }: Pick<ProjectFacts, 'undecided' | 'withheldInside'>,
  typed: TypedParts,
  root: string,
  folder: string,
): readonly string[] {
  if (withheldInside.length === 0) return undecided;
  const named = new Set<string>(pathsInWords(typed, root, folder).touched);
  const missed = withheldInside.filter((path) => named.has(path));
  return [...missed.map((path) => escapeControls(textOfBytes(path))), ...undecided];
}

/**
 * The command line that allows sending these secrets, for the user to copy.
 * @param names relative to the root
 */
export const sendCommand = (names: readonly string[]): string => secretsCommand('send', names);

/**
 * The command line that leaves these secrets out for good.
 * @param names relative to the root
 */
export const skipCommand = (names: readonly string[]): string => secretsCommand('skip', names);

function secretsCommand(decision: 'send' | 'skip', names: readonly string[]): string {
  // A name may begin with a dash, which would look like an option.
  const words = names.map((name) => quoteWord(name.startsWith('-') ? `./${name}` : name));
  return cliCommand(`secrets ${decision} ${words.join(' ')}`);
}

/**
 * The paths below `root` that a command's words may name, and those that it deletes, each marked if
 * by `rm -r`.
 */
function pathsInWords({ invocations, otherWords }: TypedParts, root: string, folder: string) {
  const cwd = resolve(root, textOfBytes(folder));
  const pathOf = (directory: string | null, name: string): TreePath[] => {
    const path = parseChangedPath(
      bytesOfText(relative(root, resolve(cwd, directoryAt(directory, name)))),
    );
    return path.ok ? [path.value] : [];
  };
  const removals = invocations.flatMap(({ name, args, directory }) => {
    const named = REMOVERS.has(name)
      ? args.filter(({ text, dynamic }) => !dynamic && !text.startsWith('-'))
      : [];
    const isWhole = name === 'rm' && args.some(({ text }) => RECURSIVE.test(text));
    return named.flatMap(({ text }) => pathOf(directory, text)).map((path) => ({ path, isWhole }));
  });
  const words = [
    ...invocations.flatMap(({ argv, directory }) => argv.map((word) => ({ word, directory }))),
    ...otherWords,
  ];
  const touched = words.flatMap(({ word: { text }, directory }) =>
    [text, text.slice(text.indexOf('=') + 1)].flatMap((name) => pathOf(directory, name)),
  );
  return { touched, removals };
}

// The functions below detect a command that names paths of its project which no round syncs.

interface UnsyncedQuery {
  readonly project: Project;
  readonly survey: Pick<Survey, 'home' | 'workTrees'>;
  /** The job's directory relative to the root, one character per byte. */
  readonly folder: string;
  readonly files: readonly NamedFile[];
}

/** Why automatic routing keeps the command here; null if rounds carry all that it names. */
export function whyUnsynced({ project, survey, folder, files }: UnsyncedQuery): StaysHere | null {
  const from = join(project.root, textOfBytes(folder));
  const withHome = (path: string): string => path.replace(/^~(?=\/|$)/, () => survey.home);
  const placeOf = ({ path }: NamedFile): string => resolve(from, withHome(path));
  const tree = survey.workTrees.find((one) =>
    files.some((file) => mayLeadInto(one, relative(project.root, placeOf(file)))),
  );
  if (tree !== undefined) {
    const text = `the command names ${fromOwnFolder(project, tree)}, and other work trees of the repository are not sent`;
    return { code: 'sync', text: `${text} (start it in that work tree instead)` };
  }
  const hasNoMode = (place: string): boolean =>
    rootsOf(project).some((root) => place === root || isAtOrBelow(join(root, '.git'), place));
  const changed = files.find((file) => file.access === 'mode' && hasNoMode(placeOf(file)));
  if (changed === undefined) return null;
  const rule = "the modes of the project's own folder and of .git do not travel";
  return {
    code: 'files',
    text: `the command changes the mode of \`${changed.word ?? changed.path}\`, and ${rule}`,
  };
}

export function unsyncedNotices(asked: UnsyncedQuery): string[] {
  const why = whyUnsynced(asked);
  return why === null ? [] : [why.text];
}

/**
 * Whether a path, in which `*` stands for what a shell fills in, may be this folder or lie in it.
 */
function mayLeadInto(folder: string, path: string): boolean {
  const patterns = path.split(sep);
  return folder.split(sep).every((name, at) => mayBeNamed(name, patterns[at] ?? ''));
}

/**
 * Only the two ends of a pattern are compared. As in a shell, a `*` at the start finds no hidden
 * name.
 */
function mayBeNamed(name: string, pattern: string): boolean {
  const [start = '', ...rest] = pattern.split('*');
  const end = rest.at(-1);
  if (end === undefined) return name === pattern;
  return name.startsWith(start) && name.endsWith(end) && (start !== '' || !name.startsWith('.'));
}
