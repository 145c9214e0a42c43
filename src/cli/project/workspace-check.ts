import { countOf, escapeControls, formatSize } from '../../util/index.ts';
import { currentFolder } from '../../platform/files/current-folder.ts';
import type {
  CheckReport,
  DifferenceReason,
  ReportedDifference,
} from '../../protocol/sync/check.ts';
import { askDaemon, type CliContext } from '../command-context.ts';
import { colourWanted, printReport } from '../output/print.ts';
import { type Cell, type Paint, painter, textTable } from '../output/text-table.ts';

const EXIT_UNEXPLAINED = 1;
const EXIT_UNCHECKED = 125;

type CheckedTree = CheckReport['trees'][number];

const SIDES: Readonly<Record<ReportedDifference['side'], string>> = {
  here: 'only here',
  there: 'only there',
  both: 'differs',
};

const REASONS: Readonly<Record<DifferenceReason, string>> = {
  changed_here: 'changed here; the next command there gets it',
  not_home_yet: 'changed by a command, and not copied back yet',
  postponed: 'changed there, but not copied back yet; the next command there tries again',
  held: 'changed there, and held back for `apply`; the next command there gets your version',
  rebase: 'changed there, and waits for the end of a rebase, a bisect or the like here',
  withdrawn: 'a secret that is no longer sent; the next command there removes it',
  install_due:
    'installed there from another lockfile; the next command that needs it installs again',
  no_agreed_state:
    'what both sides last had in common is unknown; the next command there settles it',
  changing: 'a program changed it during the check',
  ignore_file: 'left out by .meshworkignore or the settings',
  option: 'left out by --exclude',
  secret: 'a secret that is not sent',
  dependency: 'dependencies, which each side installs itself',
  made_there: 'dependencies that a command has made there, and that are not copied',
  cache: 'a cache that its tool makes again',
  outward: 'a link here that leads out of the project',
  work_tree: 'a git work tree, which is a project of its own',
  unreadable: "can't be read",
  too_many: 'has too many files to copy',
  special: "a FIFO, socket, device or name that can't be copied",
  other_place: 'a build that works only on the platform and at the path where it was made',
  over_budget: 'too large to send unless you name the node',
  same_name: 'on one of the disks its name collides with another in the project',
  tool_record: "a tool's record of its work, which holds for one side only",
  jj_state: "jj's own state, which is not copied back; the next command there gets yours",
  git_stays: 'a repository that is not copied',
  never_travels: 'a kind of ref or index entry that is not copied',
  temporary: 'a temporary file of meshwork',
};

/**
 * @returns 1 if a difference has no reason, and 125 if there are trees, but none of them could be
 *   checked
 */
export async function checkWorkspacesCommand(
  context: CliContext,
  node: string | undefined,
): Promise<number> {
  const params = { cwd: currentFolder(), ...(node === undefined ? {} : { node }) };
  const report = await askDaemon(context.connect, 'workspaces_check', params);
  printReport(context, report, () => checkView(report, node, painter(colourWanted())));

  if (report.ok) return 0;
  return report.trees.length === 0 ? EXIT_UNCHECKED : EXIT_UNEXPLAINED;
}

function checkView(
  { root, trees, unchecked }: CheckReport,
  namedNode: string | undefined,
  paint: Paint,
): string {
  if (trees.length + unchecked.length === 0) {
    const who = namedNode === undefined ? 'no node has a' : `${namedNode} has no`;
    return escapeControls(`${who} tree of ${root}, so there is nothing to check`);
  }

  const skipped = unchecked.map(({ node, why }) =>
    paint('yellow', escapeControls(`! ${node} was not checked: ${why}`)),
  );
  return [...trees.map((tree) => treeView(tree, paint)), ...skipped].join('\n');
}

function treeView(tree: CheckedTree, paint: Paint): string {
  const { differences, more } = tree;
  const node = escapeControls(tree.node);
  const lines = [
    `${paint('bold', node)}: ${countOf(tree.files_alike, 'file')} alike, ${differencesTextOf(tree)}`,
  ];

  if (differences.length > 0)
    lines.push(textTable(differences.map(rowOf), paint).replaceAll(/^/gm, '  '));
  if (more > 0) lines.push(`  and ${more} more`);
  for (const remedy of remediesOf(differences, node)) lines.push(paint('yellow', `! ${remedy}`));
  return lines.join('\n');
}

function remediesOf(differences: readonly ReportedDifference[], node: string): string[] {
  const faults = differences.filter(({ reason }) => reason === null);
  const isPassedOver = ({ disproved }: ReportedDifference): boolean => disproved !== undefined;

  const remedies: string[] = [];
  if (!faults.every(isPassedOver))
    remedies.push(
      `The next command on ${node} gets your version. What it replaces there is saved on this machine.`,
    );
  if (faults.some(isPassedOver))
    remedies.push(
      `Syncing skips some files by mistake. Remove the project's copy with \`meshwork workspaces rm\` on ${node}, so that the next command sends it anew.`,
    );
  return remedies;
}

function differencesTextOf({ differences, more, unexplained }: CheckedTree): string {
  const count = differences.length + more;
  if (count === 0) return 'no difference';
  if (unexplained > 0) return `${countOf(count, 'difference')}, ${unexplained} without a reason`;
  return count === 1 ? '1 difference, with a reason' : `${count} differences, each with a reason`;
}

function rowOf({ path, side, files, bytes, reason, disproved }: ReportedDifference): Cell[] {
  const extent = files > 1 ? ` (${countOf(files, 'file')}, ${formatSize(bytes)})` : '';
  const mistake = disproved === undefined ? '' : `: wrongly taken for "${REASONS[disproved]}"`;
  const why: Cell =
    reason === null ? { text: `NO REASON${mistake}`, colour: 'red' } : { text: REASONS[reason] };
  return [{ text: SIDES[side] }, { text: escapeControls(path) + extent }, why];
}
