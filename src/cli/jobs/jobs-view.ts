// Formats the table that `meshwork jobs` prints, and the texts for a job's state and age that other
// commands share.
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
import {
  adviceOf,
  awayText,
  endedByShutdown,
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
  const lines: string[] = [];
  if (report.jobs.length === 0) lines.push('no jobs');
  else {
    const idChars = idCharsOf(report.jobs.map(({ job }) => job));
    const header = headerOf(HEADERS, ['AGE', 'TOOK']);
    const rows = [header, ...report.jobs.map((job) => cellsOf(job, idChars, nowMs))];
    const isContended = report.jobs.some(({ waits_for: waitsFor = [] }) => waitsFor.length > 0);
    const shown = isContended
      ? fittedTo(rows, columns, [...OPTIONAL_COLUMNS, ...OWNER_COLUMNS])
      : fittedTo(OWNER_COLUMNS.reduce(withoutColumn, rows), columns, OPTIONAL_COLUMNS);
    lines.push(textTable(shown, paint), ...report.jobs.flatMap((job) => portLines(job, idChars)));
  }
  if (report.more > 0)
    lines.push(paint('dim', `and ${report.more} more (\`${cliCommand('jobs --all')}\`)`));
  const late = report.jobs.filter((job) => needsLateNotice(job, nowMs)).slice(0, LATE_SHOWN_MAX);
  const notices = [...report.notices, ...awayNotices(report.jobs), ...late.map(lateText)];
  for (const notice of notices)
    lines.push(paint('yellow', `! ${escapeControls(withShortIds(notice))}`));
  return lines.join('\n');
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

/**
 * Whether to mention a late result: while untold, or for LATE_SHOWN_MS if the job advises `apply`
 * or `wait`.
 */
function needsLateNotice(job: JobRecord, nowMs: number): boolean {
  const mayWait = hasPendingChanges(job) || (job.late && adviceOf(job) !== undefined);
  return job.untold === true || (mayWait && nowMs - (job.finished_ms ?? 0) < LATE_SHOWN_MS);
}

/**
 * The time since a job's command began, since a job that never ran has ended, or that a queued job
 * has waited.
 */
export function ageText(job: JobRecord, nowMs: number): string {
  if (job.state === 'queued') return formatDuration(job.queue_ms);
  if (job.state !== 'finished' && job.attempts === 0) return '-';
  if (job.state === 'running' && job.duration_ms > 0) return formatDuration(job.duration_ms);
  return formatDuration(
    Math.max(0, nowMs - job.submitted_ms - job.queue_ms - job.sync_ms - job.dispatch_ms),
  );
}

const fittedTo = (
  rows: readonly (readonly Cell[])[],
  columns: number | null,
  leaveOut: readonly string[],
) =>
  narrowed(rows, columns, leaveOut, (some, isLastTry) =>
    fitted(some, columns, { charsMin: isLastTry ? 1 : COMMAND_CHARS_MIN, kept: 'start' }),
  );

/**
 * How many first characters of these ids to show: enough to tell them apart, and at least
 * ID_CHARS_MIN.
 */
export function idCharsOf(ids: readonly string[]): number {
  const sorted = [...ids].sort();
  let chars = ID_CHARS_MIN;
  for (const [index, id] of sorted.entries()) {
    const next = sorted[index + 1];
    if (next === undefined || next === id) continue;
    let same = 0;
    while (same < id.length && id[same] === next[same]) same += 1;
    chars = Math.max(chars, same + 1);
  }
  return chars;
}

/** The node that runs or ran the job; or for which job it waits, such as `after 01MA54W5KB +2`. */
function placeOf(
  { executed_on: node, waits_for: waitsFor = [] }: ListedJob,
  idChars: number,
): string {
  const [first, ...more] = waitsFor;
  if (first === undefined) return node ?? '-';
  return `after ${first.slice(0, idChars)}${more.length === 0 ? '' : ` +${more.length}`}`;
}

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
    { text: escapeControls(job.project?.split('/').at(-1) || (job.project ?? '-')) },
    { text: escapeControls(shortSession(job.session)) },
    { text: escapeControls(listedCommand(job.command).replaceAll('\n', ' ')) },
  ];
}

function colourOf(job: JobRecord): Colour {
  if (job.state !== 'finished') return stateText(job) === 'running' ? 'green' : 'yellow';
  return hasSucceeded(job) || job.reason === 'cancelled' ? 'dim' : 'red';
}

/**
 * The state of a job or how it ended, such as `running`, `queued #3`, `exit 0`, `SIGKILL` or
 * `timeout`.
 */
export function stateText(record: JobRecord): string {
  if (record.away !== undefined)
    return record.away.restarting === true ? 'node restarts' : 'unreachable';
  if (record.stopped === true) return 'stopped';
  if (record.cluster_wait !== undefined) return escapeControls(record.cluster_wait);
  if (record.state !== 'finished')
    return record.queue_position === null ? record.state : `queued #${record.queue_position}`;
  const late = record.late ? ' (late)' : '';
  if (record.reason === 'exited') return `exit ${record.return_code ?? '?'}${late}`;
  if (record.reason === 'signaled') return `${record.signal ?? 'signal'}${late}`;
  if (record.reason === 'lost' && endedByShutdown(record)) return `node went down${late}`;
  return record.reason === null ? 'finished' : `${record.reason}${late}`;
}
