import { existsSync, realpathSync } from 'node:fs';
import { join, relative } from 'node:path';
import {
  escapeControls,
  formatSize,
  literalGlob,
  countOf,
  namesOf,
  quoted,
  summedCounts,
} from '../../util/index.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { changeCounts } from '../../client/run-reports.ts';
import type { Changes, LeftThere, RunObject } from '../../client/types.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { printError, printErrorLines, stderrColourWanted } from '../output/print.ts';
import { painter } from '../output/text-table.ts';

const LEFT_SHOWN_MAX = 3;
const NAMES_SHOWN_MAX = 3;
const NAMES_KEPT_MAX = 1024;
const ROOT_MARKERS = ['.git', '.meshwork.toml', '.meshworkignore'] as const;

/** A number of files, and the names of the first and of the latest ones. */
interface SomeFiles {
  readonly count: number;
  readonly names: readonly string[];
}

const NO_FILES: SomeFiles = { count: 0, names: [] };

type CountsByFolder = Readonly<Record<string, number>>;

interface ChangeTotals {
  readonly returned: SomeFiles;
  readonly deleted: SomeFiles;
  /** The number of written and of deleted products. The two lists above lack these. */
  readonly ignored: CountsByFolder;
  readonly ignoredDeleted: CountsByFolder;
  readonly conflicts: SomeFiles;
  readonly heldBack: SomeFiles;
  /** Files and folders that stayed on other nodes. One that several jobs name is listed once. */
  readonly left: readonly (LeftThere & { readonly node: string | null })[];
  readonly leftCount: number;
}

export const EMPTY_TOTALS: ChangeTotals = {
  returned: NO_FILES,
  deleted: NO_FILES,
  ignored: {},
  ignoredDeleted: {},
  conflicts: NO_FILES,
  heldBack: NO_FILES,
  left: [],
  leftCount: 0,
};

/** @param explainedPaths what stayed there and is named in a notice; it is not listed again */
export function addChanges(
  totals: ChangeTotals,
  all: Changes,
  node: string | null,
  explainedPaths: readonly string[] = [],
): ChangeTotals {
  const changes = { ...all, ...all.summary };
  const counts = changeCounts(changes);
  const isListed = (left: LeftThere): boolean =>
    totals.left.some((one) => one.path === left.path && one.node === node);
  const newlyLeft = changes.left_there
    .filter((left) => !isListed(left) && !explainedPaths.includes(left.path))
    .map((left) => ({ ...left, node }));
  const unlistedLeft = counts.leftThere - changes.left_there.length;

  return {
    returned: withFiles(totals.returned, changes.returned, counts.returned),
    deleted: withFiles(totals.deleted, changes.deleted, counts.deleted),
    ignored: withCounts(totals.ignored, changes.ignored),
    ignoredDeleted: withCounts(totals.ignoredDeleted, changes.ignored_deleted),
    conflicts: withFiles(totals.conflicts, changes.conflicts, counts.conflicts),
    heldBack: withFiles(totals.heldBack, changes.held_back, counts.heldBack),
    left: [...totals.left, ...newlyLeft].slice(0, NAMES_KEPT_MAX),
    leftCount: totals.leftCount + newlyLeft.length + unlistedLeft,
  };
}

const withCounts = (soFar: CountsByFolder, added: CountsByFolder = {}): CountsByFolder =>
  summedCounts([...Object.entries(soFar), ...Object.entries(added)]);

/**
 * A file that several jobs report counts once, as far as its name is known. All jobs of a round
 * report its files, so the latest names are kept.
 */
function withFiles(soFar: SomeFiles, names: readonly string[], count: number): SomeFiles {
  const fresh = names.filter((name) => !soFar.names.includes(name));
  const repeated = names.length - fresh.length;
  const all = [...soFar.names, ...fresh];
  return {
    count: soFar.count + count - repeated,
    names: all.toSpliced(NAMES_SHOWN_MAX, Math.max(0, all.length - NAMES_KEPT_MAX)),
  };
}

/**
 * `a.c copied back`, or `5 files copied back (a.c, b.c, c.c and 2 more)`. Nothing if there are no
 * such files.
 */
function clauseOf({ count, names }: SomeFiles, what: string): string[] {
  if (count === 0) return [];
  if (names.length === 0) return [`${filesText(count)} ${what}`];
  const listed = namesOf(names, count, NAMES_SHOWN_MAX);
  return [count === 1 ? `${listed} ${what}` : `${filesText(count)} ${what} (${listed})`];
}

/** Such as `git-ignored files copied back to target/ (312), dist/ (4)`, or nothing. */
function ignoredClause(ignored: CountsByFolder, what: string): string[] {
  const folders = Object.entries(ignored).map(([folder, count]) => `${folder} (${count})`);
  if (folders.length === 0) return [];
  return [`git-ignored files ${what} ${namesOf(folders, folders.length, NAMES_SHOWN_MAX)}`];
}

export function returnedLine({
  returned,
  deleted,
  ignored,
  ignoredDeleted,
  conflicts,
  heldBack,
}: ChangeTotals): string | null {
  const clauses = [
    ...clauseOf(returned, 'copied back'),
    ...clauseOf(deleted, 'deleted'),
    ...ignoredClause(ignored, 'copied back to'),
    ...ignoredClause(ignoredDeleted, 'deleted in'),
    ...clauseOf(conflicts, 'changed here too').map(
      (clause) => `${clause}: one version was kept aside`,
    ),
    ...clauseOf(heldBack, 'held back'),
  ];
  return clauses.length === 0 ? null : clauses.join('; ');
}

/**
 * Names the first files that stayed on other nodes, each with the `--out` that returns it, relative
 * to `folder`.
 */
export function leftLines({ left, leftCount }: ChangeTotals, folder: string): string[] {
  const lines = left.slice(0, LEFT_SHOWN_MAX).map((one) => {
    const where = one.node === null ? 'there' : `on ${escapeControls(one.node)}`;
    return `${leftText(one)} stayed ${where}: to bring it back, run the command with --out ${patternOf(one, folder)}`;
  });
  const rest = leftCount - lines.length;
  return rest > 0 ? [...lines, `${rest} more stayed there`] : lines;
}

/**
 * Only names the files whose notice this session has had before. Its reader may be another by now,
 * since subagents share the session of their shell.
 */
export function leftAgainLines({ executed_on: node, notice_facts: facts }: RunObject): string[] {
  const paths = facts?.explained_paths ?? [];
  if (paths.length === 0 || facts?.explained_before !== true) return [];
  return [`left on ${escapeControls(node ?? '')}: ${namesOf(paths, paths.length, LEFT_SHOWN_MAX)}`];
}

/**
 * Says on stderr which files stayed on other nodes, as a script may need them; at a terminal also
 * what came back.
 */
export function printChanges(totals: ChangeTotals, cwd: string, syncRoot: string | null): void {
  const returned = returnedLine(totals);
  if (process.stderr.isTTY && returned !== null) printRemarks([returned]);
  if (totals.left.length > 0) printRemarks(leftLines(totals, folderInProject(cwd, syncRoot)));
}

const filesText = (count: number): string => countOf(count, 'file');

const isFolder = ({ path, files: count }: LeftThere): boolean => path.endsWith('/') || count > 1;

/** `build/ (12 files, 3.4 MiB)` */
export function leftText(left: LeftThere): string {
  const name = escapeControls(left.path);
  const slash = isFolder(left) && !name.endsWith('/') ? '/' : '';
  return `${name}${slash} (${filesText(left.files)}, ${formatSize(left.bytes)})`;
}

/** The pattern that names these files in `--out`, quoted for a shell. */
function patternOf(left: LeftThere, folder: string): string {
  const { path } = left;
  const glob = literalGlob(relative(join('/', folder), join('/', path)));
  // `glob` is empty if what stayed on the other node is the working directory itself.
  if (glob === '') return quoted('**');
  const pattern = isFolder(left) ? `${glob}/**` : glob;
  return quoted(escapeControls(pattern));
}

/**
 * The path of a directory below its project's root, which is `syncRoot` or the nearest folder with
 * one of ROOT_MARKERS.
 */
export function folderInProject(cwd: string, syncRoot: string | null): string {
  if (syncRoot !== null) return relative(syncRoot, cwd);
  // A link may lead into another project.
  const realCwd = ifThere(() => realpathSync(cwd)) ?? cwd;
  const isRoot = (folder: string): boolean =>
    ROOT_MARKERS.some((marker) => existsSync(join(folder, marker)));
  return relative(withParents(realCwd).find(isRoot) ?? realCwd, realCwd);
}

/**
 * Prints remarks on stderr: dim at a terminal, else after `meshwork:`, to tell them from the
 * command's own output.
 */
export function printRemarks(lines: readonly string[]): void {
  const paint = painter(stderrColourWanted());
  for (const line of lines) {
    if (process.stderr.isTTY) printErrorLines(`${paint('dim', line)}\n`);
    else printError(line);
  }
}
