import { ownCommand } from '../../util/meshwork-command.ts';
import type { RunObject } from '../../protocol/control-socket.ts';
import type { Changes } from '../../protocol/sync/changes.ts';
import type { JobRecord } from '../../protocol/job-record.ts';

/** Not imported from `wire/changes.ts`: the command line would load zod with it. */
const NO_CHANGES: Changes = { returned: [], deleted: [], conflicts: [], held_back: [], left_there: [] };

type Submitted = 'job' | 'origin_id' | 'origin' | 'command' | 'background' | 'submitted_ms';

/** The record of a job that was just submitted; everything else is still empty. */
export const NO_RECORD: Omit<JobRecord, Submitted> = {
  finished_ms: null,
  state: 'queued',
  detail: '',
  queue_position: null,
  return_code: null,
  signal: null,
  reason: null,
  late: false,
  error: null,
  notices: [],
  executed_on: null,
  executed_on_id: null,
  os: null,
  arch: null,
  tools: {},
  attempt: 0,
  attempts: 0,
  cwd: null,
  route: '',
  auto_routed: false,
  stdout_bytes: 0,
  stderr_bytes: 0,
  truncated: false,
  changes: null,
  queue_ms: 0,
  dispatch_ms: 0,
  sync_ms: 0,
  duration_ms: 0,
};

/** Whether the command exited with 0 and nothing of its output and changes was lost. */
export const hasSucceeded = ({
  reason,
  return_code: code,
  error,
}: Pick<JobRecord, 'reason' | 'return_code' | 'error'>) => reason === 'exited' && code === 0 && error === null;

/** Makes the run object (docs/cli.md) of a job, finished or not. The client fills in stdout and stderr. */
export function runObjectOf(record: Omit<JobRecord, Submitted> & { readonly job: string }): RunObject {
  const isFinished = record.state === 'finished';
  return {
    notices: record.notices,
    state: record.state,
    return_code: record.return_code,
    executed_on: record.executed_on,
    cwd: record.cwd,
    stdout: '',
    stderr: '',
    changes: record.changes ?? NO_CHANGES,
    success: isFinished ? hasSucceeded(record) : null,
    signal: record.signal,
    reason: record.reason,
    job_id: record.job,
    executed_on_id: record.executed_on_id,
    os: record.os,
    arch: record.arch,
    tools: record.tools,
    route: record.route,
    auto_routed: record.auto_routed,
    attempts: record.attempts,
    stdout_bytes: record.stdout_bytes,
    stderr_bytes: record.stderr_bytes,
    truncated: record.truncated,
    queue_ms: record.queue_ms,
    dispatch_ms: record.dispatch_ms,
    sync_ms: record.sync_ms,
    duration_ms: record.duration_ms,
    ...(record.error === null ? {} : { error: record.error }),
    ...(isFinished ? {} : { next: howToFollow(record.job) }),
    ...(record.ports === undefined ? {} : { ports: record.ports }),
    ...(record.late ? { late: true as const } : {}),
  };
}

const howToFollow = (job: string): string =>
  `follow it with \`${ownCommand(`logs -f ${job}`)}\` or the tool job_output, wait for it with \`${ownCommand(`wait ${job}`)}\`; do not start it again`;
