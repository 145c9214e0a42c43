// Turns the record of a job into what the page's lists and time line show.
import { escapeControls, shortened } from '../util/index.ts';
import type { JobRecord } from '../client/types.ts';
import type { Result, Row } from './api-types.ts';
import { listedCommand, readPartTitle, WHOLE_RUN } from '../jobs/rules/part-title.ts';
import { hasChangesToApply, hasSucceeded } from '../jobs/rules/run-object.ts';
import { stateText } from '../jobs/rules/state-text.ts';

const TEXT_CHARS_MAX = 300;

const escaped = (text: string): string => escapeControls(text, '\n\t');
const brief = (text: string): string => escaped(shortened(text, TEXT_CHARS_MAX));

/** Exit codes after Ctrl-C, and after the reader of the output has gone, as with `| head`. */
const ENDED_BY_USER: ReadonlySet<number | null> = new Set([130, 141]);

/**
 * The exit code of a shell for a mistyped command, and of the jobs of `meshwork cp` for a mistyped
 * path.
 */
const NOT_FOUND = 127;

const NO_SUCH_NAME: ReadonlySet<string> = new Set([
  'unknown_node',
  'ambiguous_node',
  'no_capable_node',
  'cwd_missing',
]);

function failureOf({
  return_code: code,
  error,
  command,
}: JobRecord): Pick<Row, 'isFailure' | 'isNotFound'> {
  if (error !== null) return NO_SUCH_NAME.has(error.code) ? {} : { isFailure: true };
  // The user of a shell has already seen its last exit code.
  if (command === 'shell') return {};
  return code === NOT_FOUND ? { isNotFound: true } : { isFailure: true };
}

function membershipOf({ job, group, batch, command }: JobRecord): Pick<Row, 'batch' | 'split'> {
  const isGroupOfItems = group === job;
  if (batch === undefined || isGroupOfItems) return {};

  const title = readPartTitle(command);
  if (title === null) return { batch };
  const isWhole = title.what === WHOLE_RUN;
  return { split: { run: batch, command: brief(title.command), ...(isWhole && { isWhole }) } };
}

function resultOf(record: JobRecord): Result {
  if (record.state !== 'finished')
    return record.state === 'running' || record.duration_ms > 0 ? 'running' : 'waiting';
  if (hasSucceeded(record)) return 'ok';
  if (record.reason === 'unknown') return 'unknown';

  const isCancelled =
    record.reason === 'cancelled' ||
    (record.error === null && ENDED_BY_USER.has(record.return_code));
  return isCancelled ? 'cancelled' : 'failed';
}

/**
 * Makes the page's row for a job.
 * @param nowMs the time on the clock of the node that reported the record
 */
export function rowOf(record: JobRecord, nowMs: number): Row {
  const { queue_position: position, locks, state, detail } = record;
  const result = resultOf(record);

  return {
    id: record.job,
    // The items of a `map` may differ anywhere in their commands, so none is cut.
    command: escaped(listedCommand(record.command)),
    ...membershipOf(record),
    origin: record.origin_id,
    originName: brief(record.origin),
    node: record.executed_on_id,
    nodeName: brief(record.executed_on ?? ''),
    project: brief(record.project ?? record.cwd ?? ''),
    result,
    text: brief(stateText(record)),
    ...(state !== 'finished' && detail !== '' && { detail: brief(detail) }),
    ...timesOf(record, result, nowMs),
    ...(result === 'failed' && failureOf(record)),
    ...(record.slotless === true && { slotless: true }),
    ...(locks !== undefined && { locks }),
    ...(position !== null && { queue: { position, nodes: record.waits_at ?? [] } }),
    ...(hasChangesToApply(record) && { needsLook: true }),
  };
}

/** Ends the row of an unfinished job of which nothing was heard after `heardMs`. */
export function asUnknown({ queue: _queue, detail: _detail, ...row }: Row, heardMs: number): Row {
  const endMs = Math.max(heardMs, row.startMs ?? row.submittedMs);
  return { ...row, result: 'unknown', text: 'unknown', endMs };
}

function timesOf(
  record: JobRecord,
  result: Result,
  nowMs: number,
): Pick<Row, 'submittedMs' | 'startMs' | 'endMs'> {
  const { submitted_ms: submittedMs, finished_ms: finishedMs, duration_ms: durationMs } = record;
  // A clock may be set back while a job runs. Still no job ends before it began.
  const notBeforeSubmission = (atMs: number): number => Math.max(submittedMs, atMs);

  const returningMs = record.trace?.returning_ms ?? 0;
  const endMs = finishedMs === null ? null : notBeforeSubmission(finishedMs - returningMs);

  const hasRun = result === 'running' || (endMs !== null && record.executed_on_id !== null);
  const startMs = hasRun ? notBeforeSubmission((endMs ?? nowMs) - durationMs) : null;
  return { submittedMs, startMs, endMs };
}

/** Escapes the control characters in all texts of a document, except for ends of lines and tabs. */
export const escapeDeep = <T>(document: T): T =>
  JSON.parse(JSON.stringify(document), (_, value: unknown) =>
    typeof value === 'string' ? escapeControls(value, '\n\t') : value,
  ) as T;
