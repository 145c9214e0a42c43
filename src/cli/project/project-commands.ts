// The commands for projects and their copies: `workspaces`, `unmark` and `secrets`.
import {
  escapeControls,
  formatDuration,
  formatSize,
  MeshError,
  cliCommand,
} from '../../util/index.ts';
import { currentFolder } from '../../platform/current-folder.ts';
import type { SecretsReport, WorkspacesReport } from '../../client/types.ts';
import { askDaemon, type CliCommand, type CliContext, withApi } from '../command-context.ts';
import { colourWanted, printAnswer, printReport, terminalColumns } from '../output/print.ts';
import { type Cell, fitted, headerOf, painter, textTable } from '../output/text-table.ts';
import type { ApiClient } from '../../client/api-client.ts';
import { checkWorkspacesCommand } from './workspace-check.ts';

/** The exit code if one of the named workspaces was not removed. rm(1) uses 1, too. */
const EXIT_KEPT = 1;

const NAMES_MAX = 64;

export function addProjectCommands(program: CliCommand): void {
  const workspaces = program
    .subcommand('workspaces', 'list, check or remove the copies of projects that nodes keep')
    .example('meshwork workspaces rm');
  workspaces
    .subcommand('ls', 'list these projects, with their size and last use', { isDefault: true })
    .example('meshwork workspaces ls --json')
    .runs(workspacesCommand);
  workspaces
    .subcommand(
      'rm',
      "remove copies of other nodes' projects, and what `undo` needs of your own; with a name, held changes too",
    )
    .argument('[name...]', 'projects, as `ls` shows them; default: all that no job uses')
    .example('meshwork workspaces rm')
    .runs(removeWorkspacesCommand);
  workspaces
    .subcommand(
      'check',
      'compare this project with its copies on other nodes afresh, and give each difference its reason',
    )
    .argument('[node]', 'check only the copy on this node')
    .example('meshwork workspaces check', 'meshwork workspaces check tower --json')
    .runs(checkWorkspacesCommand);
  program
    .subcommand(
      'unmark',
      'let a command go again to nodes on which it has failed, or has left processes running',
    )
    .argument('<id>', 'the mark, as `explain` names it')
    .example('meshwork unmark 3f9c0a17d2b4e865')
    .runs(unmarkCommand);
  const secrets = program
    .subcommand(
      'secrets',
      'choose which secrets are sent with commands of this project: git-ignored files and variables',
    )
    .example('meshwork secrets send .env');
  secrets
    .subcommand('ls', 'list the secrets, and whether they are sent', { isDefault: true })
    .example('meshwork secrets ls')
    .runs((context) => secretsCommand(context, 'ask', []));
  for (const [decision, what] of [
    [
      'send',
      'send these to the node that runs a command; only its account can read the files there',
    ],
    ['skip', 'keep these on this machine'],
    ['forget', 'take back what was decided about these'],
  ] as const) {
    secrets
      .subcommand(decision, what)
      .argument(
        '<name...>',
        'names of files or folders, relative to the current one, or of variables',
      )
      .example(`meshwork secrets ${decision} .env`)
      .runs((context, names: string[]) =>
        secretsCommand(context, decision === 'forget' ? 'ask' : decision, names),
      );
  }
}

export async function workspacesCommand(context: CliContext): Promise<void> {
  const report = await askDaemon(context.connect, 'workspaces', {});
  printReport(context, report, () =>
    workspacesView(report, Date.now(), terminalColumns(), colourWanted()),
  );
}

/**
 * `workspaces rm`: removes those named, or all that no job uses. Returns 1 if one of those named
 * stays.
 */
export async function removeWorkspacesCommand(
  context: CliContext,
  names: string[],
): Promise<number> {
  refuseEmptyNameOrTooMany(names, 'workspace');
  const report = await askDaemon(context.connect, 'workspaces_rm', { names });
  const { removed, bytes, notices } = report;
  printAnswer(context, report, [
    ...removed.map((name) => `removed ${name}`),
    removed.length === 0 && bytes === 0
      ? 'nothing was removed'
      : `${formatSize(bytes)} are free again`,
    ...notices.map((notice) => `! ${notice}`),
  ]);
  return names.every((name) => removed.includes(name)) ? 0 : EXIT_KEPT;
}

/**
 * `secrets`: records a decision for files or variables, and lists this project's secrets. `ask`
 * clears a decision.
 */
export async function secretsCommand(
  context: CliContext,
  decision: Decision,
  files: string[],
): Promise<void> {
  refuseEmptyNameOrTooMany(files, 'secret');
  const ask = (api: ApiClient) => api.call('secrets', { cwd: currentFolder(), decision, files });
  printReport(context, await withApi(context.connect, ask), secretsView);
}

async function unmarkCommand(context: CliContext, id: string): Promise<void> {
  const report = await askDaemon(context.connect, 'unmark', { id });
  printAnswer(context, report, ['the command may run on other nodes again']);
}

function refuseEmptyNameOrTooMany(names: readonly string[], noun: string): void {
  if (names.includes(''))
    throw new MeshError('bad_argument', `a ${noun}'s name is empty; nothing was changed`);
  if (names.length > NAMES_MAX) {
    const text = `${names.length} ${noun}s are too many at once: give at most ${NAMES_MAX}; nothing was changed`;
    throw new MeshError('bad_argument', text);
  }
}

const PATH_CHARS_MIN = 20;

/**
 * The table of workspaces. `nowMs` counts from 1970. Long paths are cut to `columns`; null keeps
 * them.
 */
export function workspacesView(
  report: WorkspacesReport,
  nowMs: number,
  columns: number | null,
  colour: boolean,
): string {
  const paint = painter(colour);
  const lines: string[] = [];
  const { projects = [] } = report;
  if (report.workspaces.length + projects.length === 0)
    lines.push('no workspaces: nothing is kept here of the projects of others');
  if (report.workspaces.length > 0) {
    const rows = report.workspaces.map((one): Cell[] => [
      { text: escapeControls(one.name), colour: 'bold' },
      { text: escapeControls(one.origin) },
      { text: String(one.slots), right: true },
      { text: String(one.in_use), right: true },
      { text: formatSize(one.bytes), right: true },
      { text: `${formatDuration(Math.max(0, nowMs - one.used_ms))} ago`, right: true },
      { text: escapeControls(one.root) },
    ]);
    const header = headerOf(
      ['PROJECT', 'FROM', 'COPIES', 'IN USE', 'SIZE', 'USED', 'PATH THERE'],
      ['COPIES', 'IN USE', 'SIZE', 'USED'],
    );
    lines.push(
      textTable(
        fitted([header, ...rows], columns, { charsMin: PATH_CHARS_MIN, kept: 'end' }),
        paint,
      ),
    );
  }
  if (projects.length > 0) {
    const rows = projects.map((one): Cell[] => [
      { text: escapeControls(one.name), colour: 'bold' },
      { text: formatSize(one.bytes), right: true },
      { text: String(one.waiting.length), right: true },
      { text: escapeControls(one.root) },
    ]);
    const header = headerOf(
      ['OWN PROJECT', 'STORED', 'JOBS HELD', 'PATH'],
      ['STORED', 'JOBS HELD'],
    );
    if (lines.length > 0) lines.push('');
    lines.push(
      textTable(
        fitted([header, ...rows], columns, { charsMin: PATH_CHARS_MIN, kept: 'end' }),
        paint,
      ),
    );
  } else if (report.store_bytes > 0)
    lines.push(
      paint(
        'dim',
        `also ${formatSize(report.store_bytes)} of stored files, from which new copies are made`,
      ),
    );
  for (const notice of report.notices) lines.push(paint('yellow', `! ${escapeControls(notice)}`));
  return lines.join('\n');
}

const DECISIONS = { send: 'sent', skip: 'not sent', ask: 'not decided' } as const;
type Decision = keyof typeof DECISIONS;

export function secretsView(report: SecretsReport): string {
  const root = escapeControls(report.root);
  const variables = (report.variables ?? []).map(({ name, decision }) => ({
    path: `$${name}`,
    decision,
  }));
  const lines = [...report.files, ...variables].map(
    ({ path, decision }) =>
      `${DECISIONS[decision ?? 'ask'].padEnd(DECISIONS.ask.length)}  ${escapeControls(path)}`,
  );
  const open = report.files.some(({ decision }) => decision === null);
  const isHeld = variables.some(({ decision }) => decision === null);
  return [
    lines.length === 0 ? `${root}: no untracked secrets` : `${root}:`,
    ...lines.map((line) => `  ${line}`),
    ...(open
      ? [
          `decide with \`${cliCommand('secrets send FILE…')}\` or \`${cliCommand('secrets skip FILE…')}\``,
        ]
      : []),
    ...(isHeld
      ? [`variables like these are not sent before \`${cliCommand('secrets send NAME…')}\``]
      : []),
    ...report.notices.map((notice) => `! ${escapeControls(notice)}`),
  ].join('\n');
}
