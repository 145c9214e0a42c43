import { listedCommand } from '../../jobs/rules/part-title.ts';
import type { JobRecord } from '../../client/types.ts';
import {
  awayNotices,
  brief,
  briefChanges,
  briefError,
  briefNotices,
  NOTICES_MAX,
} from './brief-fields.ts';
import { withToolArgs, type JsonDocument, escaped, escapeDeep } from './shown-text.ts';
import { hasSucceeded, submittedIn } from '../../jobs/rules/run-object.ts';
import { pickFields, RESULT_FIELDS } from '../../protocol/jobs/result-fields.ts';

const COMMAND_CHARS_MAX = 1000;
const LISTED_COMMAND_CHARS_MAX = 200;
const LINE_CHARS_MAX = 1000;
const ERROR_CHARS_MAX = 4000;

/** The URI of a job as an MCP resource begins with this. MCP clients show that URI. */
export const JOB_URI_PREFIX = 'meshwork://jobs/';

export const jobNameOf = (given: string): string =>
  given.startsWith(JOB_URI_PREFIX) ? given.slice(JOB_URI_PREFIX.length) : given.trim();

const briefOrNull = (text: string | null, charsMax = LINE_CHARS_MAX): string | null =>
  text === null ? null : brief(text, charsMax);

/** The state of any job of the mesh: the fields of the run object, without output. */
export function jobFacts(record: JobRecord): JsonDocument {
  const isFinished = record.state === 'finished';
  const { notices: _notices, changes, ...fields } = pickFields(RESULT_FIELDS, record);
  return {
    ...escapeDeep(fields),
    return_code: isFinished ? record.return_code : null,
    success: isFinished ? hasSucceeded(record) : null,
    reason: isFinished ? record.reason : null,
    job_id: record.job,
    command: brief(listedCommand(record.command), COMMAND_CHARS_MAX),
    submitted_at: escaped(record.origin),
    cwd: briefOrNull(record.cwd, 2 * LINE_CHARS_MAX),
    ...(isFinished
      ? {}
      : { detail: brief(record.detail, LINE_CHARS_MAX), queue_position: record.queue_position }),
    route: brief(withToolArgs(record.route), LINE_CHARS_MAX),
    ...(changes === null ? {} : { changes: briefChanges(changes) }),
    ...(record.late ? { late: true } : {}),
    ...briefError(record.error, ERROR_CHARS_MAX),
  };
}

/** @param own notices of the tool itself, which come before those of the job */
export function jobNotices(record: JobRecord, own: readonly string[] = []): string[] {
  // A job such as a server may run for days. Its latest notices matter most, and earlier calls have
  // shown the others.
  const first = [...awayNotices(record.away), ...own];
  const room = NOTICES_MAX - first.length;
  const ofJob = record.state === 'finished' ? record.notices : record.notices.slice(-room);
  return briefNotices([...first, ...ofJob]);
}

export function listedJob(record: JobRecord): JsonDocument {
  const isFinished = record.state === 'finished';
  return {
    job_id: record.job,
    state: record.state,
    command: brief(listedCommand(record.command), LISTED_COMMAND_CHARS_MAX),
    submitted_at: escaped(record.origin),
    cwd: briefOrNull(submittedIn(record)),
    session: briefOrNull(record.session ?? null),
    submitted: new Date(record.submitted_ms).toISOString(),
    executed_on: briefOrNull(record.executed_on),
    return_code: isFinished ? record.return_code : null,
    reason: isFinished ? record.reason : null,
    ...(isFinished
      ? { duration_ms: record.duration_ms }
      : {
          detail: brief(record.detail, LISTED_COMMAND_CHARS_MAX),
          queue_position: record.queue_position,
        }),
    ...(record.ports === undefined ? {} : { ports: escapeDeep(record.ports) }),
    ...(record.late ? { late: true } : {}),
  };
}
