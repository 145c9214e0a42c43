import {
  countOf,
  escapeControls,
  formatDuration,
  formatSize,
  cliCommand,
  hasCode,
  nothingChanged,
  sumOf,
} from '../../util/index.ts';
import { currentFolder } from '../../platform/files/current-folder.ts';
import type { SecretsReport, WorkspacesReport } from '../../client/types.ts';
import { askDaemon, type CliCommand, type CliContext, withApi } from '../command-context.ts';
import {
  colourWanted,
  marked,
  printAnswer,
  printError,
  printReport,
  terminalColumns,
} from '../output/print.ts';
import { canAsk, requireYes } from '../output/questions.ts';
import { type Cell, fitted, headerOf, painter, textTable } from '../output/text-table.ts';
import type { ApiClient } from '../../client/api-client.ts';
import { answersOf, choiceOfAnswers } from '../../client/variable-answers.ts';
import { decideAll } from './deciding.ts';
import { answerLines, idsOf } from './variable-answers.ts';
import { checkWorkspacesCommand } from './workspace-check.ts';

/** The exit code if one of the named workspaces was not removed. rm(1) uses 1, too. */
const EXIT_KEPT = 1;

export function addProjectCommands(program: CliCommand): void {
  addWorkspacesCommand(program);
  addUnmarkCommand(program);
  addSecretsCommand(program);
}

function addWorkspacesCommand(program: CliCommand): void {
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
    .option('--force', 'with a name: do not ask, even if files exist nowhere else')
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
}

function addUnmarkCommand(program: CliCommand): void {
  program
    .subcommand(
      'unmark',
      'offload a command again to nodes on which it has failed, or has left processes running',
    )
    .argument('<id>', 'the mark, as `explain` names it')
    .example('meshwork unmark 3f9c0a17d2b4e865')
    .runs(unmarkCommand);
}

const DECIDING_COMMANDS = [
  {
    name: 'send',
    decision: 'send',
    help: 'send these to the node that runs a command; only its account can read the files there',
  },
  { name: 'skip', decision: 'skip', help: 'keep these on this machine' },
  { name: 'forget', decision: 'ask', help: 'take back what was decided about these' },
] as const;

function addSecretsCommand(program: CliCommand): void {
  const secrets = program
    .subcommand(
      'secrets',
      'choose which secrets are sent with commands: git-ignored files of this project, and variables',
    )
    .example('meshwork secrets send .env');
  secrets
    .subcommand('ls', 'list the secrets, and whether they are sent', { isDefault: true })
    .example('meshwork secrets ls')
    .runs((context) => secretsCommand(context, 'ask', []));

  for (const { name, decision, help } of DECIDING_COMMANDS) {
    const command = secrets
      .subcommand(name, help)
      .argument(
        '[name...]',
        'names of files or folders, relative to the current one, or of variables',
      );
    if (decision !== 'ask')
      command.option(
        '--all',
        'all that `secrets` lists as not decided, and the variables that follow',
      );
    command
      .option('--variables', "this machine's secret variables, also later ones, in all projects")
      .option('--to <node...>', 'with --variables: only for these nodes; default: the present ones')
      .example(`meshwork secrets ${name} .env`, `meshwork secrets ${name} --variables --to tower`)
      .runs((context, names: string[], flags: DecidingFlags) =>
        decideCommand(context, decision, names, flags),
      );
  }
}

interface DecidingFlags {
  readonly all?: true;
  readonly variables?: true;
  readonly to?: readonly string[];
}

async function decideCommand(
  context: CliContext,
  decision: Decision,
  names: string[],
  { all, variables, to }: DecidingFlags,
): Promise<void> {
  if ([names.length > 0, all, variables].filter(Boolean).length !== 1) {
    const text =
      decision === 'ask'
        ? '`secrets forget` takes either names or --variables'
        : `\`secrets ${decision}\` takes either names, --all or --variables`;
    throw nothingChanged('bad_argument', text);
  }
  if (variables) return variablesCommand(context, decision, to);
  if (to !== undefined) throw nothingChanged('bad_argument', '--to is only for --variables');
  if (decision === 'ask' || !all) return secretsCommand(context, decision, names);

  const report = await withApi(context.connect, (api) => decideAll(api, currentFolder(), decision));
  printReport(context, report, secretsView);
}

/** `secrets … --variables`: gives the standing answer, which belongs to no project. */
async function variablesCommand(
  context: CliContext,
  decision: Decision,
  named: readonly string[] | undefined,
): Promise<void> {
  if (named?.includes('')) throw nothingChanged('bad_argument', "a node's name is empty");
  const report = await withApi(context.connect, async (api) => {
    const nodes = [...(named ?? idsOf((await answersOf(api)).answers))];
    return api.call('variable_answers', { decision, nodes });
  });

  const { answers, covered } = report;
  const inShell = `in this shell: ${covered.length === 0 ? 'none' : covered.join(', ')}`;
  const alone = 'this mesh has no other node, so nothing was changed';
  printAnswer(context, report, answers.length === 0 ? [alone] : [...answerLines(report), inShell]);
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
  { force = false }: { readonly force?: boolean } = {},
): Promise<number> {
  refuseEmptyNameOrTooMany(names, 'workspace');
  const remove = (givesUp: boolean) =>
    askDaemon(context.connect, 'workspaces_rm', { names, force: givesUp });
  const report = await remove(force).catch(async (error: unknown) => {
    if (!hasCode(error, 'refused') || !canAsk(context.json)) throw error;
    printError(error.message);
    await requireYes('Give them up?');
    return remove(true);
  });

  const { removed, bytes, notices } = report;
  const isUnchanged = removed.length === 0 && bytes === 0;
  printAnswer(context, report, [
    ...removed.map((name) => `removed ${name}`),
    isUnchanged ? 'nothing was removed' : `${formatSize(bytes)} are free again`,
    ...marked(notices),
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
  names: string[],
): Promise<void> {
  refuseEmptyNameOrTooMany(names, 'secret');
  const decideAndList = (api: ApiClient) =>
    api.call('secrets', { cwd: currentFolder(), decision, files: names });
  printReport(context, await withApi(context.connect, decideAndList), secretsView);
}

async function unmarkCommand(context: CliContext, id: string): Promise<void> {
  const report = await askDaemon(context.connect, 'unmark', { id });
  printAnswer(context, report, ['the command may run on other nodes again']);
}

const NAMES_MAX = 64;

function refuseEmptyNameOrTooMany(names: readonly string[], noun: string): void {
  if (names.includes('')) throw nothingChanged('bad_argument', `a ${noun}'s name is empty`);
  if (names.length > NAMES_MAX) {
    const text = `${names.length} ${noun}s are too many at once: give at most ${NAMES_MAX}`;
    throw nothingChanged('bad_argument', text);
  }
}

const PATH_COLUMN = { charsMin: 20, kept: 'end' } as const;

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
  const { workspaces, projects, store_bytes: storeBytes } = report;

  const tables: (readonly Cell[])[][] = [];
  if (workspaces.length > 0) tables.push(treeRows(workspaces, nowMs));
  if (projects.length > 0) tables.push(ownProjectRows(projects));
  const shownTables = tables.map((rows) => textTable(fitted(rows, columns, PATH_COLUMN), paint));

  const nothing = 'no workspaces: nothing is kept here of the projects of others';
  const lines = [tables.length === 0 ? nothing : shownTables.join('\n\n')];
  if (projects.length === 0 && storeBytes > 0) {
    const stored = `also ${formatSize(storeBytes)} of stored files, from which new copies are made`;
    lines.push(paint('dim', stored));
  }
  const removed = projects.filter((one) => one.is_removed === true);
  if (removed.length > 0) {
    const stored = `${formatSize(sumOf(removed, ({ bytes }) => bytes))} are stored for ${countOf(removed.length, 'removed work tree')}`;
    lines.push(`${stored}: \`${cliCommand('workspaces rm')}\` drops what no job needs`);
  }
  for (const notice of report.notices) lines.push(paint('yellow', `! ${escapeControls(notice)}`));
  return lines.join('\n');
}

function treeRows(workspaces: WorkspacesReport['workspaces'], nowMs: number): (readonly Cell[])[] {
  const header = headerOf(
    ['PROJECT', 'FROM', 'COPIES', 'IN USE', 'SIZE', 'USED', 'PATH THERE'],
    ['COPIES', 'IN USE', 'SIZE', 'USED'],
  );
  const rows = workspaces.map((one): Cell[] => [
    { text: escapeControls(one.name), colour: 'bold' },
    { text: escapeControls(one.origin) },
    { text: String(one.slots), right: true },
    { text: String(one.in_use), right: true },
    { text: formatSize(one.bytes), right: true },
    { text: `${formatDuration(Math.max(0, nowMs - one.used_ms))} ago`, right: true },
    { text: escapeControls(one.root) },
  ]);
  return [header, ...rows];
}

function ownProjectRows(projects: NonNullable<WorkspacesReport['projects']>): (readonly Cell[])[] {
  const header = headerOf(['OWN PROJECT', 'STORED', 'JOBS HELD', 'PATH'], ['STORED', 'JOBS HELD']);
  const rows = projects.map((one): Cell[] => [
    { text: escapeControls(one.name), colour: 'bold' },
    { text: formatSize(one.bytes), right: true },
    { text: String(one.waiting.length), right: true },
    { text: escapeControls(one.root) + (one.is_removed === true ? ' (removed)' : '') },
  ]);
  return [header, ...rows];
}

const DECISION_LABELS = { send: 'sent', skip: 'not sent', ask: 'not decided' } as const;
type Decision = keyof typeof DECISION_LABELS;
const AGENT_NOTE = " (an agent's key, which `send --all` leaves out)";

const ANSWER_NOTE = ' (by the answer for each node)';

export function secretsView(report: SecretsReport): string {
  const { root, files, variables, notices } = report;
  const listed = [
    ...files.map(({ path, decision }) => secretLine(path, decision)),
    ...variables.map(({ name, decision, of_agent: isOfAgent, by_answer: isByAnswer }) =>
      secretLine(
        `$${name}${isOfAgent ? AGENT_NOTE : ''}${isByAnswer && decision !== null ? ANSWER_NOTE : ''}`,
        decision,
      ),
    ),
  ];
  const title = `${escapeControls(root)}:${listed.length === 0 ? ' no untracked secrets' : ''}`;

  const advice: string[] = [];
  if ([...files, ...variables].some(({ decision }) => decision === null))
    advice.push(
      `decide with \`${cliCommand('secrets send NAME…')}\` or \`${cliCommand('secrets skip NAME…')}\`, or for all with --all`,
    );
  if (variables.some(({ decision, by_answer: isByAnswer }) => isByAnswer && decision === null))
    advice.push(`tests and builds stay here until then. ${choiceOfAnswers()}`);

  const saysAnswers =
    variables.some(({ by_answer: isByAnswer }) => isByAnswer) ||
    report.answers.some(({ decision }) => decision !== null);
  const answers = saysAnswers ? answerLines(report) : [];

  const noticeLines = notices.map((notice) => `! ${escapeControls(notice)}`);
  return [title, ...listed, ...answers, ...advice, ...noticeLines].join('\n');
}

function secretLine(name: string, decision: Decision | null): string {
  const state = DECISION_LABELS[decision ?? 'ask'].padEnd(DECISION_LABELS.ask.length);
  return `  ${state}  ${escapeControls(name)}`;
}
