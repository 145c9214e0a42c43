import { escapeControls, cliCommand, ID_CHARS_SHOWN, sumOf } from '../../util/index.ts';
import type { JobRecord, NodeReport, StatusReport } from '../../client/types.ts';
import { listedCommand } from '../../jobs/rules/part-title.ts';
import { LOAD_FIELDS, REPORTED_LOAD_NAMES } from '../../protocol/mesh/load-fields.ts';
import { sharesJobs, slotsInUse } from '../../client/nodes.ts';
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
  type Paint,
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

type Rows = readonly (readonly Cell[])[];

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
  const notices = [...status.notices, ...awayNotices(jobs)].map((notice) =>
    paint('yellow', wrapped(`! ${escapeControls(notice)}`, columns, '  ')),
  );
  const running = jobs.filter(({ state }) => state === 'running');

  return [
    textTable(fittedNodeRows(status, columns), paint),
    ...notices,
    ...runningSection(running, columns, paint),
    ...nearbySection(status, columns, paint),
  ].join('\n');
}

/** Gives up bars first, then some columns, then the ends of long texts, and then more columns. */
function fittedNodeRows(status: StatusReport, columns: number | null): Rows {
  const barsFit = columns !== null && widthOf(nodeRows(status, { hasBars: true })) <= columns;
  const rows = nodeRows(status, { hasBars: barsFit });

  const areNamesUnique = new Set(status.nodes.map(({ name }) => name)).size === status.nodes.length;
  const leftOutFirst = LEFT_OUT_FIRST.filter((header) => header !== 'ID' || areNamesUnique);
  const narrow = narrowed(rows, columns, leftOutFirst);

  const cutTexts = (some: Rows): Rows =>
    withShortNames(fitted(some, columns, LAST_COLUMN), columns);
  return narrowed(narrow, columns, LEFT_OUT_LAST, cutTexts);
}

function nodeRows(
  { nodes, local_node: ownId }: StatusReport,
  { hasBars }: { readonly hasBars: boolean },
): Rows {
  const sorted = nodes.toSorted(
    (a, b) => Number(b.id === ownId) - Number(a.id === ownId) || a.name.localeCompare(b.name),
  );
  const rows = sorted.map((node) => cellsOf(node, node.id === ownId, hasBars));
  return [headerOf(HEADERS, HEADERS_RIGHT), ...rows];
}

function runningSection(
  running: readonly JobRecord[],
  columns: number | null,
  paint: Paint,
): string[] {
  if (running.length === 0) return [];

  const rows = fitted(runningRows(running.slice(0, JOBS_SHOWN_MAX)), columns, LAST_COLUMN);
  const lines = ['', textTable(rows, paint)];
  const more = running.length - JOBS_SHOWN_MAX;
  if (more > 0) lines.push(paint('dim', `and ${more} more (\`${cliCommand('jobs')}\`)`));
  return lines;
}

function nearbySection(status: StatusReport, columns: number | null, paint: Paint): string[] {
  const { nearby } = status;
  if (nearby.length === 0) return [];

  const title = wrapped(`Nearby, not joined (${howToInvite(status)}):`, columns);
  const lines = ['', paint('dim', title)];
  for (const { name, address } of nearby.slice(0, NEARBY_SHOWN_MAX))
    lines.push(`  ${escapeControls(name)}  ${escapeControls(address)}`);

  const more = nearby.length - NEARBY_SHOWN_MAX;
  if (more > 0) lines.push(`  and ${more} more`);
  return lines;
}

/**
 * Says how to invite a machine. Only admins can, so if this node is no admin, the text names the
 * nodes that are.
 */
function howToInvite({ nodes, local_node: ownId }: StatusReport): string {
  const admins = nodes.filter(({ roles }) => roles.includes('admin'));
  if (admins.length === 0 || admins.some(({ id }) => id === ownId)) {
    return `invite one with \`${cliCommand('invite')}\`, then \`meshwork join\` there`;
  }
  const names = admins.map(({ name }) => escapeControls(name)).join(' or ');
  return `invite one with \`meshwork invite\` on ${names}, then \`meshwork join\` there`;
}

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

function cellsOf(node: NodeReport, isLocal: boolean, hasBars: boolean): Cell[] {
  // What a node that is down has reported last says nothing about now.
  const isDown = node.state === 'dead' || node.state === 'left' || node.stopped === true;
  const figures = [...loadTexts(node, hasBars), jobsText(node)];

  return [
    { text: `${isLocal ? '*' : ' '} ${escapeControls(node.name)}`, colour: 'bold' },
    stateCell(node),
    ...figures.map((text) => ({ text: isDown ? '-' : text, right: true })),
    { text: node.os === null ? '-' : `${node.os}/${node.arch} ${node.cores}c` },
    { text: node.id.slice(0, ID_CHARS_SHOWN), colour: 'dim' },
    { text: escapeControls(addressOf(node)) },
    { text: notesOf(node, isLocal), colour: 'dim' },
  ];
}

function loadTexts(node: NodeReport, hasBars: boolean): string[] {
  return LOAD_COLUMNS.map(({ name, isPercent }) => {
    const value = node[name] ?? null;
    if (value === null) return '-';
    return isPercent ? percentText(value, hasBars) : value.toFixed(2);
  });
}

/** Such as `2/4`, or `2/4 +1 without a slot +3 queued`. */
function jobsText(node: NodeReport): string {
  if (node.jobs_running === null) return '-';

  const counts = [`${slotsInUse(node)}/${node.slots ?? '?'}`];
  if (node.jobs_slotless) counts.push(`+${node.jobs_slotless} without a slot`);
  if (node.jobs_queued) counts.push(`+${node.jobs_queued} queued`);
  return counts.join(' ');
}

function percentText(percent: number, hasBar: boolean): string {
  const text = `${Math.round(percent)}%`;
  if (!hasBar) return text;

  const share = Math.min(100, Math.max(0, percent)) / 100;
  const eighths = Math.round(share * BAR_CELLS * 8);
  const bar = '█'.repeat(Math.floor(eighths / 8)) + (EIGHTHS[eighths % 8] ?? '');
  return `${bar.padEnd(BAR_CELLS)} ${text.padStart(4)}`;
}

/** A state is one word, since scripts cut the table's lines at spaces. */
function stateCell({ state, status, stopped, restarting, away }: NodeReport): Cell {
  if (stopped === true && state !== 'left') return { text: 'stopped', colour: 'dim' };
  if (restarting === true) return { text: 'restarting', colour: 'yellow' };
  // `away` is set while the node is out of reach with a job of this one.
  if (away !== undefined || state === 'suspect' || state === 'dead')
    return { text: 'unreachable', colour: 'yellow' };
  if (state !== 'alive') return { text: state, colour: 'red' };
  return status === 'overloaded'
    ? { text: status, colour: 'yellow' }
    : { text: state, colour: 'green' };
}

function addressOf({ linked_at: inUse, addresses }: NodeReport): string {
  const address = inUse ?? addresses[0] ?? '-';
  return address.endsWith(DEFAULT_PORT) ? address.slice(0, -DEFAULT_PORT.length) : address;
}

function notesOf(node: NodeReport, isLocal: boolean): string {
  const needsLink = !isLocal && node.state !== 'left' && node.stopped !== true;

  const notes: string[] = [];
  if (needsLink && !node.reachable) notes.push('no link');
  if (node.needs_upgrade === true) notes.push('needs an upgrade');
  if (node.draining === true) notes.push('drained');
  // Its jobs don't see their projects' own paths.
  if (node.other_paths === true) notes.push('other paths');
  if (node.roles.includes('admin')) notes.push('admin');
  if (!node.roles.includes('run')) notes.push('submits only');
  // MESHWORK_FACTS_FILE sets its facts.
  if (node.facts === 'overridden') notes.push('facts overridden');
  if (node.core_speed) notes.push(`core speed ${Math.round(node.core_speed)}`);

  const labels = Object.entries(node.labels).slice(0, LABELS_SHOWN_MAX);
  for (const [key, value] of labels) notes.push(`${key}=${value}`);
  // These come last, since they are long, and a narrow terminal cuts the notes.
  for (const [name, { length }] of Map.groupBy(node.gpus ?? [], (one) => one))
    notes.push(length === 1 ? `gpu ${name}` : `gpu ${name} (${length})`);
  return escapeControls(notes.join(', '));
}

/**
 * A one-line status for prompts and status lines: `meshwork: 2/2 slots here, 3 wait, 1/8 elsewhere`
 */
export function shortStatus(
  { nodes, local_node: ownId }: Pick<StatusReport, 'nodes' | 'local_node'>,
  only?: NodeReport,
): string {
  if (only !== undefined) return `meshwork: ${shortStatusOfNode(only)}`;

  const here = nodes.filter(({ id }) => id === ownId);
  const others = nodes.filter((node) => node.id !== ownId && sharesJobs(node));
  const elsewhere = others.length > 0 ? `, ${usedSlotsText(others)} elsewhere` : '';
  return `meshwork: ${usedSlotsText(here)} slots here${waitingText(here)}${elsewhere}`;
}

function shortStatusOfNode(node: NodeReport): string {
  if (node.needs_upgrade === true) return `${node.name} needs an upgrade`;
  if (node.reachable) return `${usedSlotsText([node])} slots on ${node.name}${waitingText([node])}`;
  return `${node.name} is ${node.restarting === true ? 'restarting' : 'unreachable'}`;
}

function usedSlotsText(nodes: readonly NodeReport[]): string {
  return `${sumOf(nodes, slotsInUse)}/${sumOf(nodes, ({ slots }) => slots ?? 0)}`;
}

function waitingText(nodes: readonly NodeReport[]): string {
  const waiting = sumOf(nodes, (node) => node.jobs_queued ?? 0);
  return waiting > 0 ? `, ${waiting} wait` : '';
}
