// Formats the table of nodes that `meshwork status` prints.
import { escapeControls, cliCommand } from '../../util/index.ts';
import type { JobRecord, NodeReport, StatusReport } from '../../client/types.ts';
import { listedCommand } from '../../jobs/rules/part-title.ts';
import { LOAD_FIELDS, REPORTED_LOAD_NAMES } from '../../protocol/load-fields.ts';
import {
  displayWidth,
  fitted,
  headerOf,
  narrowed,
  painter,
  textTable,
  type Cell,
  widthOf,
  wrapped,
  cutCell,
} from '../output/text-table.ts';
import { ageText, awayNotices, idCharsOf } from '../jobs/jobs-view.ts';

const LABELS_SHOWN_MAX = 4;
const NEARBY_SHOWN_MAX = 20;

const LOAD_COLUMNS = REPORTED_LOAD_NAMES.flatMap((name) => {
  const field = LOAD_FIELDS[name];
  return 'column' in field
    ? [{ name, heading: field.column, isPercent: field.kind === 'percent' }]
    : [];
});
const HEADERS_RIGHT: readonly string[] = [...LOAD_COLUMNS.map(({ heading }) => heading), 'JOBS'];
const HEADERS = ['  NODE', 'STATE', ...HEADERS_RIGHT, 'PLATFORM', 'ID', 'ADDRESS', 'NOTES'];
/**
 * The columns that are dropped first in a narrow terminal, because a node's name identifies it well
 * enough.
 */
const LEFT_OUT_FIRST: readonly string[] = ['ID', 'ADDRESS'];
/** Left out only if the table is still too wide with short names and notes. */
const LEFT_OUT_LAST: readonly string[] = ['PLATFORM', '1M', 'MEM'];
const LAST_COLUMN = { charsMin: 12, kept: 'start' } as const;
const NAME_CHARS_MIN = 12;
const BAR_CELLS = 6;
const EIGHTHS = ['', '▏', '▎', '▍', '▌', '▋', '▊', '▉'];
const JOBS_SHOWN_MAX = 10;
const DEFAULT_PORT = ':47470';

/**
 * The table of nodes, this one first, and running jobs. Wide terminals get bars, and narrow ones
 * fewer details.
 */
export function statusView(
  status: StatusReport,
  jobs: readonly JobRecord[],
  columns: number | null,
  colour: boolean,
): string {
  const paint = painter(colour);
  const nodes = [...status.nodes].sort(
    (a, b) =>
      Number(b.id === status.local_node) - Number(a.id === status.local_node) ||
      a.name.localeCompare(b.name),
  );
  const rowsWith = (hasBars: boolean) => [
    headerOf(HEADERS, HEADERS_RIGHT),
    ...nodes.map((node) => cellsOf(node, node.id === status.local_node, hasBars)),
  ];
  const wide = rowsWith(columns !== null);
  const rows = columns !== null && widthOf(wide) <= columns ? wide : rowsWith(false);
  const isNameEnough = new Set(nodes.map(({ name }) => name)).size === nodes.length;
  const leftOutFirst = LEFT_OUT_FIRST.filter((header) => header !== 'ID' || isNameEnough);
  const narrow = narrowed(rows, columns, leftOutFirst);
  const fitToColumns = (some: Rows): Rows =>
    withShortNames(fitted(some, columns, LAST_COLUMN), columns);
  const lines = [textTable(narrowed(narrow, columns, LEFT_OUT_LAST, fitToColumns), paint)];
  for (const notice of [...status.notices, ...awayNotices(jobs)]) {
    lines.push(paint('yellow', wrapped(`! ${escapeControls(notice)}`, columns, '  ')));
  }
  const running = jobs.filter(({ state }) => state === 'running');
  if (running.length > 0) {
    const table = fitted(runningRows(running.slice(0, JOBS_SHOWN_MAX)), columns, LAST_COLUMN);
    lines.push('', textTable(table, paint));
    const more = running.length - JOBS_SHOWN_MAX;
    if (more > 0) lines.push(paint('dim', `and ${more} more (\`${cliCommand('jobs')}\`)`));
  }
  if (status.nearby.length > 0) {
    lines.push('', paint('dim', wrapped(`Nearby, not joined (${howToInvite(status)}):`, columns)));
    for (const { name, address } of status.nearby.slice(0, NEARBY_SHOWN_MAX))
      lines.push(`  ${escapeControls(name)}  ${escapeControls(address)}`);
    const more = status.nearby.length - NEARBY_SHOWN_MAX;
    if (more > 0) lines.push(`  and ${more} more`);
  }
  return lines.join('\n');
}

/**
 * Says how to invite a machine. Only admins can, so if this node is no admin, the text names the
 * nodes that are.
 */
function howToInvite({ nodes, local_node: own }: StatusReport): string {
  const admins = nodes.filter(({ roles }) => roles.includes('admin'));
  if (admins.length === 0 || admins.some(({ id }) => id === own)) {
    return `invite one with \`${cliCommand('invite')}\`, then \`meshwork join\` there`;
  }
  const names = admins.map(({ name }) => escapeControls(name)).join(' or ');
  return `invite one with \`meshwork invite\` on ${names}, then \`meshwork join\` there`;
}

type Rows = readonly (readonly Cell[])[];

function withShortNames(rows: Rows, columns: number | null): Rows {
  const excess = columns === null ? 0 : widthOf(rows) - columns;
  if (excess <= 0) return rows;
  const widest = Math.max(...rows.map(([name]) => displayWidth(name?.text ?? '')));
  const widthLeft = Math.max(NAME_CHARS_MIN, widest - excess);
  return rows.map(([name = { text: '' }, ...rest]) => [cutCell(name, widthLeft, 'start'), ...rest]);
}

function runningRows(running: readonly JobRecord[]): Rows {
  const idChars = idCharsOf(running.map(({ job }) => job));
  return [
    headerOf(['JOB', 'NODE', 'AGE', 'COMMAND'], ['AGE']),
    ...running.map((job): readonly Cell[] => [
      { text: job.job.slice(0, idChars), colour: 'bold' },
      { text: escapeControls(job.executed_on ?? '-') },
      { text: ageText(job, Date.now()), right: true },
      { text: escapeControls(listedCommand(job.command).replaceAll('\n', ' ')) },
    ]),
  ];
}

/** `2/4`, or `2/4 +1 without a slot` if a job runs that takes no slot. */
function slotsText({ slots, jobs_slotless: slotless }: NodeReport, running: number): string {
  return `${running - (slotless ?? 0)}/${slots ?? '?'}${slotless ? ` +${slotless} without a slot` : ''}`;
}

function cellsOf(node: NodeReport, isLocal: boolean, hasBars: boolean): Cell[] {
  const isDown = node.state === 'dead' || node.state === 'left' || node.stopped === true;
  const known = (value: number | null, text: (value: number) => string): string =>
    value === null || isDown ? '-' : text(value);
  return [
    { text: `${isLocal ? '*' : ' '} ${escapeControls(node.name)}`, colour: 'bold' },
    stateCell(node),
    ...LOAD_COLUMNS.map(({ name, isPercent }) => ({
      text: known(node[name] ?? null, (value) =>
        isPercent ? percentText(value, hasBars) : value.toFixed(2),
      ),
      right: true,
    })),
    {
      text: known(node.jobs_running, (value) => `${slotsText(node, value)}${queued(node)}`),
      right: true,
    },
    { text: node.os === null ? '-' : `${node.os}/${node.arch} ${node.cores}c` },
    { text: node.id.slice(0, 8), colour: 'dim' },
    { text: escapeControls(addressOf(node)) },
    { text: notesOf(node, isLocal), colour: 'dim' },
  ];
}

function percentText(percent: number, hasBar: boolean): string {
  const text = `${Math.round(percent)}%`;
  if (!hasBar) return text;
  const eighths = Math.round((Math.min(100, Math.max(0, percent)) / 100) * BAR_CELLS * 8);
  const bar = '█'.repeat(Math.floor(eighths / 8)) + (EIGHTHS[eighths % 8] ?? '');
  return `${bar.padEnd(BAR_CELLS)} ${text.padStart(4)}`;
}

/**
 * Shows an overloaded node as `overloaded`, not `alive`. A state is one word, since scripts split
 * the table at spaces. `stopped`: its daemon said that it was told to stop. `away`: it is out of
 * reach with a job of this node.
 */
function stateCell({ state, status, stopped, restarting, away }: NodeReport): Cell {
  if (stopped === true && state !== 'left') return { text: 'stopped', colour: 'dim' };
  if (restarting === true) return { text: 'restarting', colour: 'yellow' };
  if (away !== undefined || state === 'suspect' || state === 'dead')
    return { text: 'unreachable', colour: 'yellow' };
  if (state !== 'alive') return { text: state, colour: 'red' };
  return status === 'overloaded'
    ? { text: status, colour: 'yellow' }
    : { text: state, colour: 'green' };
}

const queued = ({ jobs_queued: jobs }: NodeReport): string =>
  jobs === null || jobs === 0 ? '' : ` +${jobs} queued`;

function addressOf({ addresses: [first = '-'] }: NodeReport): string {
  return first.endsWith(DEFAULT_PORT) ? first.slice(0, -DEFAULT_PORT.length) : first;
}

/**
 * `other_paths`: its jobs don't see their projects' own paths. `overridden`: MESHWORK_FACTS_FILE
 * sets its facts.
 */
function notesOf(node: NodeReport, isLocal: boolean): string {
  const labels = Object.entries(node.labels)
    .slice(0, LABELS_SHOWN_MAX)
    .map(([key, value]) => `${key}=${value}`);
  const notes = [
    ...(isLocal || node.reachable || node.state === 'left' || node.stopped === true
      ? []
      : ['no link']),
    ...(node.draining === true ? ['drained'] : []),
    ...(node.other_paths === true ? ['other paths'] : []),
    ...(node.roles.includes('admin') ? ['admin'] : []),
    ...(node.roles.includes('run') ? [] : ['submits only']),
    ...(node.facts === 'overridden' ? ['facts overridden'] : []),
    ...(node.capabilities.includes('gpu') ? ['gpu'] : []),
    ...labels,
  ];
  return escapeControls(notes.join(', '));
}

/**
 * A one-line status for prompts and status lines: `meshwork: 2/2 slots here, 3 wait, 1/8 elsewhere`
 */
export function shortStatus(
  status: Pick<StatusReport, 'nodes' | 'local_node'>,
  only?: NodeReport,
): string {
  const { nodes, local_node: own } = status;
  if (only?.reachable === false)
    return `meshwork: ${only.name} is ${only.restarting === true ? 'restarting' : 'unreachable'}`;
  const here = nodes.filter(({ id }) => id === (only?.id ?? own));
  const others =
    only === undefined ? nodes.filter(({ id, reachable }) => id !== own && reachable) : [];
  const sum = (counts: readonly (number | null)[]): number =>
    counts.reduce<number>((all, one) => all + (one ?? 0), 0);
  const used = (some: StatusReport['nodes']): string =>
    `${sum(some.map((node) => (node.jobs_running ?? 0) - (node.jobs_slotless ?? 0)))}/${sum(some.map((node) => node.slots))}`;
  const waiting = sum(here.map((node) => node.jobs_queued));
  const parts = [
    `${used(here)} slots ${only === undefined ? 'here' : `on ${only.name}`}`,
    ...(waiting > 0 ? [`${waiting} wait`] : []),
    ...(others.length > 0 ? [`${used(others)} elsewhere`] : []),
  ];
  return `meshwork: ${parts.join(', ')}`;
}
