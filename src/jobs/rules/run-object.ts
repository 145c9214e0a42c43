import { cliCommand } from '../../util/index.ts';
import type { RunObject } from '../../protocol/control-reports.ts';
import type { Changes } from '../../protocol/sync/changes.ts';
import type { JobError, JobRecord } from '../../protocol/jobs/job-record.ts';
import {
  type ResultField,
  type ResultName,
  mapFields,
  pickFields,
  RESULT_FIELDS,
} from '../../protocol/jobs/result-fields.ts';

/** Not imported from `protocol/sync/changes.ts`: the command line would load zod with it. */
const NO_CHANGES: Changes = {
  returned: [],
  deleted: [],
  conflicts: [],
  held_back: [],
  left_there: [],
};

type Submitted = 'job' | 'origin_id' | 'origin' | 'command' | 'background' | 'submitted_ms';

export const NO_RECORD: Omit<JobRecord, Submitted> = {
  ...(mapFields(RESULT_FIELDS, ({ initial }: ResultField) => initial) as Pick<
    JobRecord,
    ResultName
  >),
  finished_ms: null,
  detail: '',
  queue_position: null,
  late: false,
  error: null,
  attempt: 0,
};

/** The command has run, and its changes are on their way back. */
export const isReturning = ({ state, duration_ms: durationMs }: JobRecord): boolean =>
  state === 'syncing' && durationMs > 0;

/** Whether the command exited with 0 and nothing of its output and changes was lost. */
export const hasSucceeded = ({
  reason,
  return_code: code,
  error,
}: Pick<JobRecord, 'reason' | 'return_code' | 'error'>) =>
  reason === 'exited' && code === 0 && error === null;

/**
 * Makes the run object (docs/reference/json.md) of a job, finished or not. The client fills in
 * stdout and stderr.
 */
export function runObjectOf(
  record: Omit<JobRecord, Submitted> & { readonly job: string },
): RunObject {
  const isFinished = record.state === 'finished';
  const fields = pickFields(RESULT_FIELDS, record);
  const { notices, state, return_code, executed_on, cwd, changes, signal, reason, ...others } =
    fields;
  return {
    notices,
    state,
    return_code,
    executed_on,
    cwd,
    stdout: '',
    stderr: '',
    changes: changes ?? NO_CHANGES,
    success: isFinished ? hasSucceeded(record) : null,
    signal,
    reason,
    job_id: record.job,
    ...others,
    ...(record.error === null ? {} : { error: shownError(record.error) }),
    ...(isFinished ? {} : { next: howToFollow(record.job), detail: record.detail }),
    ...(record.away === undefined ? {} : { away: record.away }),
    ...(record.late ? { late: true as const } : {}),
    ...(record.notice_facts === undefined ? {} : { notice_facts: record.notice_facts }),
    ...(record.local_cause === undefined ? {} : { local_cause: record.local_cause }),
  };
}

export function shownRun<
  Run extends Pick<RunObject, 'changes' | 'notice_facts' | 'local_cause' | 'away'>,
>(run: Run & { readonly group_index?: number }) {
  const {
    notice_facts: _noticeFacts,
    local_cause: _cause,
    away: _away,
    group_index: _index,
    ...shown
  } = run;
  const { summary: _summary, ...changes } = run.changes;
  return { ...shown, changes };
}

/** Whether held changes of the job, or losers of its conflicts, wait for `apply`. */
export const hasChangesToApply = ({ changes, all_applied: areApplied }: JobRecord): boolean =>
  changes !== null && changes.conflicts.length + changes.held_back.length > 0 && !areApplied;

export const shownError = ({ code, message }: JobError) => ({ code, message });

const howToFollow = (job: string): string =>
  `follow it with \`${cliCommand(`logs -f ${job}`)}\` or the tool job_output, wait for it with \`${cliCommand(`wait ${job}`)}\`; do not start it again`;

export const SHELL_COMMAND = 'shell';

/**
 * The directory in which a job was submitted, or at least its work tree. The record's `cwd` is
 * where it ran, which may be a path of another node.
 */
export const submittedIn = ({ again, project, cwd }: JobRecord): string | null =>
  again?.cwd ?? project ?? cwd;
