import { escapeControls, formatDuration, formatSize, MeshError, ownCommand } from '../util/index.ts';
import { currentFolder } from '../platform/current-folder.ts';
import type { SecretsReport, WorkspacesReport } from '../client/types.ts';
import { withApi, type CliContext, askDaemon } from './connect.ts';
import { colourWanted, terminalColumns, printReport, printAnswer } from './output.ts';
import { type Cell, fitted, headerOf, painter, textTable } from './text-table.ts';

/** One of the named workspaces was not removed. rm(1) uses 1, too. */
const EXIT_KEPT = 1;

const NAMES_MAX = 64;

/** `workspaces [ls]`: what this node keeps of the projects of others, and for its own. */
export async function workspacesCommand(context: CliContext): Promise<void> {
  const report = await askDaemon(context.connect, 'workspaces', {});
  printReport(context, report, () => workspacesView(report, Date.now(), terminalColumns(), colourWanted()));
}

/** `workspaces rm`: removes those named, or all that no job uses. Returns 1 if one of those named stays. */
export async function removeWorkspacesCommand(context: CliContext, names: string[]): Promise<number> {
  refuseEmptyNameOrTooMany(names, 'workspace');
  const report = await askDaemon(context.connect, 'workspaces_rm', { names });
  const { removed, bytes, notices } = report;
  printAnswer(context, report, [
    ...removed.map((name) => `removed ${name}`),
    removed.length === 0 && bytes === 0 ? 'nothing was removed' : `${formatSize(bytes)} are free again`,
    ...notices.map((notice) => `! ${notice}`),
  ]);
  return names.every((name) => removed.includes(name)) ? 0 : EXIT_KEPT;
}

/** `secrets`: decides on files or variables, and lists this project's secrets. `ask` takes a decision back. */
export async function secretsCommand(context: CliContext, decision: Decision, files: string[]): Promise<void> {
  refuseEmptyNameOrTooMany(files, 'name');
  const report = await withApi(context.connect, (api) =>
    api.call('secrets', { cwd: currentFolder(), decision, files }),
  );
  printReport(context, report, secretsView);
}

export async function unmarkCommand(context: CliContext, id: string): Promise<void> {
  printAnswer(context, await askDaemon(context.connect, 'unmark', { id }), [
    'the command may run on other nodes again',
  ]);
}

function refuseEmptyNameOrTooMany(names: readonly string[], noun: string): void {
  if (names.includes('')) throw new MeshError('bad_argument', `a ${noun}'s name is empty; nothing was changed`);
  if (names.length > NAMES_MAX) {
    const text = `${names.length} ${noun}s are too many at once: give at most ${NAMES_MAX}; nothing was changed`;
    throw new MeshError('bad_argument', text);
  }
}

const PATH_CHARS_MIN = 20;

/** The table of workspaces. `nowMs` counts from 1970. Long paths are cut to `columns`; null keeps them. */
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
    lines.push(textTable(fitted([header, ...rows], columns, { charsMin: PATH_CHARS_MIN, kept: 'end' }), paint));
  }
  if (projects.length > 0) {
    const rows = projects.map((one): Cell[] => [
      { text: escapeControls(one.name), colour: 'bold' },
      { text: formatSize(one.bytes), right: true },
      { text: String(one.waiting.length), right: true },
      { text: escapeControls(one.root) },
    ]);
    const header = headerOf(['OWN PROJECT', 'STORED', 'JOBS HELD', 'PATH'], ['STORED', 'JOBS HELD']);
    if (lines.length > 0) lines.push('');
    lines.push(textTable(fitted([header, ...rows], columns, { charsMin: PATH_CHARS_MIN, kept: 'end' }), paint));
  } else if (report.store_bytes > 0)
    lines.push(paint('dim', `also ${formatSize(report.store_bytes)} of stored files, from which new copies are made`));
  for (const notice of report.notices) lines.push(paint('yellow', `! ${escapeControls(notice)}`));
  return lines.join('\n');
}

const DECISIONS = { send: 'sent', skip: 'not sent', ask: 'not decided' } as const;
type Decision = keyof typeof DECISIONS;

export function secretsView(report: SecretsReport): string {
  const root = escapeControls(report.root);
  const variables = (report.variables ?? []).map(({ name, decision }) => ({ path: `$${name}`, decision }));
  const lines = [...report.files, ...variables].map(
    ({ path, decision }) => `${DECISIONS[decision ?? 'ask'].padEnd(DECISIONS.ask.length)}  ${escapeControls(path)}`,
  );
  const open = report.files.some(({ decision }) => decision === null);
  const isHeld = variables.some(({ decision }) => decision === null);
  return [
    lines.length === 0 ? `${root}: no untracked secrets` : `${root}:`,
    ...lines.map((line) => `  ${line}`),
    ...(open ? [`decide with \`${ownCommand('secrets send FILE…')}\` or \`${ownCommand('secrets skip FILE…')}\``] : []),
    ...(isHeld ? [`variables like these are not sent before \`${ownCommand('secrets send NAME…')}\``] : []),
    ...report.notices.map((notice) => `! ${escapeControls(notice)}`),
  ].join('\n');
}
