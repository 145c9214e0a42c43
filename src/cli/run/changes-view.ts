// Prints what a job changed: which files came back, and which stayed on other nodes.
import { existsSync, realpathSync } from 'node:fs';
import { join, relative } from 'node:path';
import { escapeControls, formatSize, literalGlob, countOf, quoted } from '../../util/index.ts';
import { ifThere } from '../../platform/if-there.ts';
import { changeCounts, isExplained } from '../../client/run-reports.ts';
import type { Changes, LeftThere } from '../../client/types.ts';
import { withParents } from '../../platform/with-parents.ts';
import { printError, stderrColourWanted } from '../output.ts';
import { painter } from '../text-table.ts';

const LEFT_SHOWN_MAX = 3;
const ROOT_MARKS = ['.git', '.meshwork.toml', '.meshworkignore'] as const;

interface ChangeTotals {
  readonly returned: number;
  readonly returnedName: string | null;
  readonly deleted: number;
  readonly conflicts: number;
  readonly conflictName: string | null;
  readonly heldBack: number;
  /** Files and folders that stayed on other nodes. One that several jobs name is listed once. */
  readonly left: readonly (LeftThere & { readonly node: string | null })[];
  readonly leftCount: number;
}

export const EMPTY_TOTALS: ChangeTotals = {
  returned: 0,
  returnedName: null,
  deleted: 0,
  conflicts: 0,
  conflictName: null,
  heldBack: 0,
  left: [],
  leftCount: 0,
};

/** Adds a job's changes to the totals. @param notices the job's notices; files named in them are not listed again */
export function addChanges(
  seen: ChangeTotals,
  changes: Changes,
  node: string | null,
  notices: readonly string[] = [],
): ChangeTotals {
  const counts = changeCounts(changes);
  const known = (left: LeftThere): boolean => seen.left.some((one) => one.path === left.path && one.node === node);
  const news = changes.left_there.filter((left) => !known(left) && !isExplained(left, notices));
  return {
    returned: seen.returned + counts.returned,
    returnedName: seen.returnedName ?? changes.returned[0] ?? null,
    deleted: seen.deleted + counts.deleted,
    conflicts: seen.conflicts + counts.conflicts,
    conflictName: seen.conflictName ?? changes.conflicts[0] ?? null,
    heldBack: seen.heldBack + counts.heldBack,
    left: [...seen.left, ...news.slice(0, LEFT_SHOWN_MAX).map((left) => ({ ...left, node }))].slice(0, LEFT_SHOWN_MAX),
    leftCount: seen.leftCount + news.length + counts.leftThere - changes.left_there.length,
  };
}

export function returnedLine(seen: ChangeTotals): string | null {
  const { returned, deleted, conflicts, heldBack } = seen;
  const named = (count: number, name: string | null): string =>
    count === 1 && name !== null ? escapeControls(name) : files(count);
  const came = [
    ...(returned > 0 ? [`${named(returned, seen.returnedName)} came back`] : []),
    ...(deleted > 0 ? [`${returned > 0 ? deleted : files(deleted)} deleted`] : []),
    ...(conflicts > 0 ? [`${named(conflicts, seen.conflictName)} changed here too (one version was kept aside)`] : []),
    ...(heldBack > 0 ? [`${heldBack} held back`] : []),
  ];
  return came.length === 0 ? null : came.join(', ');
}

/** Names the first files that stayed on other nodes, each with the `--out` that returns it, relative to `folder`. */
export function leftLines({ left, leftCount }: ChangeTotals, folder: string): string[] {
  const lines = left.map((one) => {
    const where = one.node === null ? 'there' : `on ${escapeControls(one.node)}`;
    return `${leftText(one)} stayed ${where}: to bring it back, run the command with --out ${patternOf(one, folder)}`;
  });
  const rest = leftCount - left.length;
  return rest > 0 ? [...lines, `${rest} more stayed there`] : lines;
}

/** Says on stderr which files stayed on other nodes, as a script may need them; at a terminal also what came back. */
export function printChanges(seen: ChangeTotals, cwd: string, syncRoot: string | null): void {
  const returned = returnedLine(seen);
  if (process.stderr.isTTY && returned !== null) printRemarks([returned]);
  if (seen.left.length > 0) printRemarks(leftLines(seen, folderInProject(cwd, syncRoot)));
}

const files = (count: number): string => countOf(count, 'file');

const isFolder = ({ path, files: count }: LeftThere): boolean => path.endsWith('/') || count > 1;

/** `build/ (12 files, 3.4 MiB)` */
export function leftText(left: LeftThere): string {
  const name = escapeControls(left.path);
  const slash = isFolder(left) && !name.endsWith('/') ? '/' : '';
  return `${name}${slash} (${files(left.files)}, ${formatSize(left.bytes)})`;
}

/** The pattern that names these files in `--out`, quoted for a shell. */
function patternOf(left: LeftThere, folder: string): string {
  const { path } = left;
  const here = literalGlob(relative(join('/', folder), join('/', path)));
  // `here` is empty if what stayed on the other node is the working directory itself.
  const pattern = here === '' ? '**' : isFolder(left) ? `${here}/**` : here;
  return quoted(escapeControls(pattern));
}

/** The path of a directory below its project's root, which is `syncRoot` or the nearest folder with a `ROOT_MARKS`. */
export function folderInProject(cwd: string, syncRoot: string | null): string {
  if (syncRoot !== null) return relative(syncRoot, cwd);
  // A link may lead into another project.
  const realCwd = ifThere(() => realpathSync(cwd)) ?? cwd;
  const isRoot = (folder: string): boolean => ROOT_MARKS.some((mark) => existsSync(join(folder, mark)));
  return relative(withParents(realCwd).find(isRoot) ?? realCwd, realCwd);
}

/** Prints remarks on stderr: dim at a terminal, else after `meshwork:`, to tell them from the command's own output. */
export function printRemarks(lines: readonly string[]): void {
  const paint = painter(stderrColourWanted());
  for (const line of lines) {
    if (process.stderr.isTTY) process.stderr.write(`${paint('dim', line)}\n`);
    else printError(line);
  }
}
