import {
  escapeControls,
  formatDuration,
  HOUR_MS,
  namesOf,
  cliCommand,
  withShortIds,
} from '../../util/index.ts';
import { hasSucceeded } from '../../jobs/rules/run-object.ts';
import type { JobRecord, JobsReport, ListedJob } from '../../client/types.ts';
import { listedCommand } from '../../jobs/rules/part-title.ts';
import { stateText } from '../../jobs/rules/state-text.ts';
import {
  lastRemedyOf,
  awayText,
  hasPendingChanges,
  lateText,
} from '../../jobs/rules/node-away-text.ts';
import {
  type Cell,
  type Colour,
  fitted,
  headerOf,
  narrowed,
  painter,
  textTable,
  withoutColumn,
  type Paint,
} from '../output/text-table.ts';

/**
 * The least number of characters shown of an id. Jobs submitted in the same second differ only in
 * later ones.
 */
const ID_CHARS_MIN = 8;
const COMMAND_CHARS_MIN = 20;
const SESSION_CHARS = 6;
/** Scripts rely on the order of these columns. */
const HEADERS = ['JOB', 'STATE', 'NODE', 'AGE', 'TOOK', 'FROM', 'PROJECT', 'SESSION', 'COMMAND'];
/** Columns that say whose job it is. They are shown only if a job waits for another one. */
const OWNER_COLUMNS = ['SESSION', 'PROJECT'];
/** The columns that are dropped in a narrow terminal, in this order. */
const OPTIONAL_COLUMNS = ['AGE', 'TOOK', 'FROM'];
const RIGHT_ALIGNED = ['AGE', 'TOOK'];
const PORTS_SHOWN_MAX = 2;
const LATE_SHOWN_MAX = 5;
const LATE_SHOWN_MS = HOUR_MS;

/**
 * A table of jobs in the report's order. `nowMs` counts from 1970. Commands are cut to `columns`;
 * null keeps them.
 */
export function jobsView(
  report: JobsReport,
  nowMs: number,
  columns: number | null,
  colour: boolean,
): string {
  const paint = painter(colour);
  const { jobs, more } = report;
  const lines = jobs.length === 0 ? ['no jobs'] : tableLines(jobs, nowMs, columns, paint);
  if (more > 0) lines.push(paint('dim', `and ${more} more (\`${cliCommand('jobs --all')}\`)`));

  const late = jobs.filter((job) => needsLateNotice(job, nowMs)).slice(0, LATE_SHOWN_MAX);
  const onNodes = [...awayNotices(jobs), ...awaitedNodeNotices(jobs)];
  for (const notice of [...report.notices, ...onNodes, ...late.map(lateText)])
    lines.push(paint('yellow', `! ${escapeControls(withShortIds(notice))}`));
  return lines.join('\n');
}

function tableLines(
  jobs: readonly ListedJob[],
  nowMs: number,
  columns: number | null,
  paint: Paint,
): string[] {
  const idChars = idCharsOf(jobs.map(({ job }) => job));
  const header = headerOf(HEADERS, RIGHT_ALIGNED);
  const rows = [header, ...jobs.map((job) => cellsOf(job, idChars, nowMs))];

  const showsOwners = jobs.some(({ waits_for: waitsFor = [] }) => waitsFor.length > 0);
  const shown = showsOwners
    ? fittedTo(rows, columns, [...OPTIONAL_COLUMNS, ...OWNER_COLUMNS])
    : fittedTo(OWNER_COLUMNS.reduce(withoutColumn, rows), columns, OPTIONAL_COLUMNS);

  return [textTable(shown, paint), ...jobs.flatMap((job) => portLines(job, idChars))];
}

/**
 * Says which ports of the origin lead `there`, to a job's servers, since a background job can't
 * print that itself.
 */
function portLines({ job, origin, ports = [] }: JobRecord, idChars: number): string[] {
  const open = ports
    .filter(({ leads }) => leads === 'there')
    .map(({ port }) => `localhost:${port}`);
  if (open.length === 0) return [];
  const shown = namesOf(open, open.length, PORTS_SHOWN_MAX);
  return [`${job.slice(0, idChars)} is reached from ${escapeControls(origin)} at ${shown}`];
}

/**
 * Says what will happen to the jobs on nodes that are out of reach, without repeating a sentence.
 */
export const awayNotices = (jobs: readonly JobRecord[]): string[] => [
  ...new Set(jobs.flatMap(({ away }) => (away === undefined ? [] : [awayText(away)]))),
];

/** Says for which drained or absent nodes queued jobs wait, in one line for all that wait alike. */
function awaitedNodeNotices(jobs: readonly JobRecord[]): string[] {
  const details = jobs.flatMap(({ awaits_node: awaitsNode, detail }) => (awaitsNode ? detail : []));
  return [...new Set(details)].map((detail) => {
    const count = details.filter((other) => other === detail).length;
    return `${count === 1 ? 'a queued job' : `each of ${count} queued jobs`} ${detail}`;
  });
}

/**
 * Whether to mention a late result: while untold, or for LATE_SHOWN_MS if the job advises `apply`
 * or `wait`.
 */
function needsLateNotice(job: JobRecord, nowMs: number): boolean {
  if (job.untold === true) return true;
  const hasAdvice = hasPendingChanges(job) || (job.late && lastRemedyOf(job) !== undefined);
  return hasAdvice && nowMs - (job.finished_ms ?? 0) < LATE_SHOWN_MS;
}

/**
 * The time since a job's command began, since a job that never ran has ended, or that a queued job
 * has waited.
 */
export function ageText(job: JobRecord, nowMs: number): string {
  if (job.state === 'queued') return formatDuration(job.queue_ms);
  const isYetToStart = job.state !== 'finished' && job.attempts === 0;
  if (isYetToStart) return '-';
  if (job.state === 'running' && job.duration_ms > 0) return formatDuration(job.duration_ms);

  const beganMs = job.submitted_ms + job.queue_ms + job.sync_ms + job.dispatch_ms;
  return formatDuration(Math.max(0, nowMs - beganMs));
}

const fittedTo = (
  rows: readonly (readonly Cell[])[],
  columns: number | null,
  leaveOut: readonly string[],
) =>
  narrowed(rows, columns, leaveOut, (some, isLastTry) =>
    fitted(some, columns, { charsMin: isLastTry ? 1 : COMMAND_CHARS_MIN, kept: 'start' }),
  );

export function idCharsOf(ids: readonly string[]): number {
  const sorted = [...ids].sort();
  let chars = ID_CHARS_MIN;
  for (const [index, id] of sorted.entries()) {
    const next = sorted[index + 1];
    if (next === undefined || next === id) continue;
    chars = Math.max(chars, sharedStartChars(id, next) + 1);
  }
  return chars;
}

function sharedStartChars(one: string, other: string): number {
  let chars = 0;
  while (chars < one.length && one[chars] === other[chars]) chars += 1;
  return chars;
}

/** The node that runs or ran the job; or for which job it waits, such as `after 01MA54W5KB +2`. */
function placeOf(
  { executed_on: node, first_try_on: firstNode, waits_for: waitsFor = [] }: ListedJob,
  idChars: number,
): string {
  if (node !== null && firstNode !== undefined) return `${node} (second try)`;
  const [first, ...more] = waitsFor;
  if (first === undefined) return node ?? '-';
  return `after ${first.slice(0, idChars)}${more.length === 0 ? '' : ` +${more.length}`}`;
}

const shortProject = (root: string): string => root.split('/').at(-1) || root;

function shortSession(session = '-'): string {
  const [agent, id] = session.split(':');
  return id === undefined ? session : `${agent} ${id.slice(0, SESSION_CHARS)}`;
}

function cellsOf(job: ListedJob, idChars: number, nowMs: number): Cell[] {
  return [
    { text: job.job.slice(0, idChars), colour: 'bold' },
    { text: escapeControls(stateText(job)), colour: colourOf(job) },
    { text: escapeControls(placeOf(job, idChars)) },
    { text: ageText(job, nowMs), right: true },
    { text: job.duration_ms > 0 ? formatDuration(job.duration_ms) : '-', right: true },
    { text: escapeControls(job.origin) },
    { text: escapeControls(shortProject(job.project ?? '-')) },
    { text: escapeControls(shortSession(job.session)) },
    { text: escapeControls(listedCommand(job.command).replaceAll('\n', ' ')) },
  ];
}

function colourOf(job: JobRecord): Colour {
  if (job.state !== 'finished') return stateText(job) === 'running' ? 'green' : 'yellow';
  if (job.check_code !== undefined) return 'red';
  return hasSucceeded(job) || job.reason === 'cancelled' ? 'dim' : 'red';
}

/** The state of a job that has not begun, and why. The reason has its own position in the queue. */
export function notYetText(record: JobRecord): string {
  if (record.detail === '') return stateText(record);
  return `${stateText({ ...record, queue_position: null })} (${record.detail})`;
}
