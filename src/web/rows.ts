import { escapeControls, shortened } from '../util/index.ts';
import { listedCommand, readPartTitle } from '../jobs/rules/part-title.ts';
import { hasSucceeded } from '../jobs/rules/run-object.ts';
import type { JobRecord } from '../client/types.ts';
import type { Result, Row } from './api-types.ts';

const TEXT_CHARS_MAX = 300;

const brief = (text: string): string => escapeControls(shortened(text, TEXT_CHARS_MAX), '\n\t');

/** Exit codes after Ctrl-C, and after the reader of the output has gone, as with `| head`. */
const ENDED_BY_USER: ReadonlySet<number | null> = new Set([130, 141]);
const NO_SUCH_COMMAND = 127;
const NO_SUCH_NAME: ReadonlySet<string> = new Set(['unknown_node', 'ambiguous_node', 'no_capable_node', 'cwd_missing']);

/** A shell's exit code is only that of its last command, which its user has seen. */
const isHarmless = ({ return_code: code, error, command }: JobRecord): boolean =>
  error === null ? code === NO_SUCH_COMMAND || command === 'shell' : NO_SUCH_NAME.has(error.code);

function resultOf(record: JobRecord): Result {
  if (record.state !== 'finished') return record.state === 'running' || record.duration_ms > 0 ? 'running' : 'waiting';
  const isCancelled = record.reason === 'cancelled' || (record.error === null && ENDED_BY_USER.has(record.return_code));
  return hasSucceeded(record) ? 'ok' : isCancelled ? 'cancelled' : 'failed';
}

function textOf({ reason, return_code: code, signal, error, detail, state }: JobRecord): string {
  if (reason === 'exited') return error === null ? `exit ${code}` : `exit ${code}, but incomplete`;
  if (reason === 'signaled') return `ended by ${signal ?? 'a signal'}`;
  if (reason === 'timeout') return 'timed out';
  if (reason === 'unknown') return 'outcome unknown';
  return reason ?? (detail === '' ? state : detail);
}

/** Makes the page's row for a job. @param nowMs the time on the clock of the node that reported the record */
export function rowOf(record: JobRecord, nowMs: number): Row {
  const { finished_ms: finishedMs, duration_ms: durationMs, queue_position: position, changes, batch: run } = record;
  const result = resultOf(record);
  const submittedMs = record.submitted_ms;
  // A clock may be set back while a job runs. Still no job ends before it began.
  const endMs = finishedMs === null ? null : Math.max(submittedMs, finishedMs - (record.trace?.returning_ms ?? 0));
  const hasRun = result === 'running' || (endMs !== null && record.executed_on_id !== null);
  const title = readPartTitle(record.command);
  return {
    id: record.job,
    command: brief(listedCommand(record.command)),
    ...(title === null || run === undefined ? {} : { split: { run, command: brief(title.command) } }),
    origin: record.origin_id,
    node: record.executed_on_id,
    nodeName: brief(record.executed_on ?? ''),
    project: brief(record.project ?? record.cwd ?? ''),
    result,
    text: brief(textOf(record)),
    submittedMs,
    startMs: hasRun ? Math.max(submittedMs, (endMs ?? nowMs) - durationMs) : null,
    endMs,
    ...(result === 'failed' && !isHarmless(record) ? { isFailure: true } : {}),
    ...(record.slotless === true ? { slotless: true } : {}),
    ...(position === null ? {} : { queue: { position, nodes: record.waits_at ?? [] } }),
    ...(changes !== null && changes.conflicts.length + changes.held_back.length > 0 ? { needsLook: true } : {}),
  };
}

/** Escapes the control characters in all texts of a document, except for ends of lines and tabs. */
export const shownDeep = <T>(document: T): T =>
  JSON.parse(JSON.stringify(document), (_, value: unknown) =>
    typeof value === 'string' ? escapeControls(value, '\n\t') : value,
  ) as T;
