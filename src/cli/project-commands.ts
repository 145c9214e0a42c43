import { escapeControls, formatDuration, formatSize, MeshError, ownCommand } from '../util/index.ts';
import { currentFolder } from '../platform/current-folder.ts';
import type { SecretsReport, WorkspacesReport } from '../client/types.ts';
import { type Connect, withApi } from './connect.ts';
import { colourWanted, printJson, printLine, terminalColumns } from './output.ts';
import { type Cell, fitted, headerOf, painter, textTable } from './text-table.ts';

/** One of the named workspaces was not removed. rm(1) uses 1, too. */
const EXIT_KEPT = 1;

const NAMES_MAX = 64;

/** `workspaces [ls]`: what this node keeps of the projects of others, and for its own. */
export async function workspacesCommand(connect: Connect, json: boolean): Promise<number> {
  return withApi(connect, async (api) => {
    const report = await api.call('workspaces', {});
    if (json) printJson(report);
    else printLine(workspacesView(report, Date.now(), terminalColumns(), colourWanted()));
    return 0;
  });
}

/** `workspaces rm`: removes those named, or all that no job uses. Returns 1 if one of those named stays. */
export async function removeWorkspacesCommand(
  connect: Connect,
  names: readonly string[],
  json: boolean,
): Promise<number> {
  refuseEmptyNameOrTooMany(names, 'workspace');
  return withApi(connect, async (api) => {
    const report = await api.call('workspaces_rm', { names: [...names] });
    if (json) printJson(report);
    else {
      for (const name of report.removed) printLine(`removed ${escapeControls(name)}`);
      if (report.removed.length === 0 && report.bytes === 0) printLine('nothing was removed');
      else printLine(`${formatSize(report.bytes)} are free again`);
      for (const notice of report.notices) printLine(`! ${escapeControls(notice)}`);
    }
    return names.every((name) => report.removed.includes(name)) ? 0 : EXIT_KEPT;
  });
}

/** `secrets`: decides on files or variables, and lists this project's secrets. `ask` takes a decision back. */
export async function secretsCommand(
  connect: Connect,
  decision: 'send' | 'skip' | 'ask',
  names: readonly string[],
  json: boolean,
): Promise<number> {
  refuseEmptyNameOrTooMany(names, 'name');
  return withApi(connect, async (api) => {
    const report = await api.call('secrets', { cwd: currentFolder(), decision, files: [...names] });
    if (json) printJson(report);
    else printLine(secretsView(report));
    return 0;
  });
}

export async function unmarkCommand(connect: Connect, id: string, json: boolean): Promise<number> {
  const report = await withApi(connect, (api) => api.call('unmark', { id }));
  if (json) printJson(report);
  else printLine('the command may run on other nodes again');
  return 0;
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
