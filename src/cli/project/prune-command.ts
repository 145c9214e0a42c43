// `meshwork prune`: shows what takes room on this node, and removes what is spare.
import { cliCommand, escapeControls, formatSize, sumOf } from '../../util/index.ts';
import type { KindOfRoom, Pruned } from '../../client/prune.ts';
import { keptChangesNotices } from '../../protocol/sync/only-copies.ts';
import type { CliCommand, CliContext } from '../command-context.ts';
import { colourWanted, printJson, printLine } from '../output/print.ts';
import { canAsk, saysYes } from '../output/questions.ts';
import { type Cell, headerOf, painter, textTable } from '../output/text-table.ts';

const LABELS: Readonly<Record<KindOfRoom['kind'], string>> = {
  output: 'output of jobs',
  mcp_output: 'copies of output for MCP',
  trees: "copies of other nodes' projects",
  shelves: 'versions for undo and apply',
  other: 'records and logs',
};

const WHY_STAYING = {
  'in use': 'a job uses it',
  unsettled: 'its origin has yet to fetch what a job changed',
  'only copies': 'it has the only copy of some files: `meshwork workspaces` names them',
};

export function addPruneCommand(program: CliCommand): void {
  program
    .subcommand(
      'prune',
      "show this node's disk use, and remove the output of ended jobs and spare project copies",
    )
    .option('-y, --yes', 'remove them without asking')
    .example('meshwork prune', 'meshwork prune --yes')
    .runs((context, { yes }: { yes?: true }) => pruneCommand(context, yes === true));
}

async function pruneCommand({ home, cliPath, json }: CliContext, removes: boolean): Promise<void> {
  const { prune } = await import('../../client/prune.ts');
  const found = await prune(home, cliPath, removes);
  const spareBytes = spareBytesOf(found);
  const notices = noticesOf(found);
  if (json) {
    const freedBytes = removes ? spareBytes : 0;
    printJson({ notices, kinds: found.kinds, removed: removes, freed_bytes: freedBytes });
    return;
  }

  printLine(tableOf(found));
  for (const notice of notices) printLine(`! ${escapeControls(notice)}`);

  const size = formatSize(spareBytes);
  if (spareBytes === 0) printLine('nothing is spare');
  else if (removes) printLine(freedText(found));
  else if (canAsk(json) && (await saysYes(`Remove the ${size} that are spare?`)))
    printLine(freedText(await prune(home, cliPath, true)));
  else printLine(`nothing was removed: \`${cliCommand('prune --yes')}\` frees ${size}`);
}

const spareBytesOf = ({ kinds }: Pruned): number => sumOf(kinds, (kind) => kind.spare_bytes);
const freedText = (pruned: Pruned): string => `${formatSize(spareBytesOf(pruned))} are free again`;

function noticesOf({ trees, shelves }: Pruned): string[] {
  const notices = trees.flatMap(({ name, state }) =>
    state === 'spare' ? [] : `${name} stays, since ${WHY_STAYING[state]}`,
  );
  return [...new Set(notices), ...shelves.flatMap(keptChangesNotices)];
}

function tableOf({ kinds }: Pruned): string {
  const numbers = ['COUNT', 'SIZE', 'SPARE'];
  const rows = kinds.map(({ kind, count, bytes, spare_bytes: spareBytes }): Cell[] => [
    { text: LABELS[kind] },
    { text: String(count), right: true },
    { text: formatSize(bytes), right: true },
    { text: formatSize(spareBytes), right: true },
  ]);
  return textTable([headerOf(['KIND', ...numbers], numbers), ...rows], painter(colourWanted()));
}
