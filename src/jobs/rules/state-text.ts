// A job's state in a word or two, for the command line and the page.
import { escapeControls } from '../../util/index.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import { endedByShutdown } from './node-away-text.ts';
import { hasSucceeded } from './run-object.ts';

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

  const isLate = record.late && record.reason !== null;
  return isLate ? `${endText(record)} (late)` : endText(record);
}

function endText(record: JobRecord): string {
  if (record.check_code !== undefined && hasSucceeded(record)) return 'exit 0 (check failed)';
  if (record.reason === 'exited')
    return `exit ${record.return_code ?? '?'}${record.error === null ? '' : ', but incomplete'}`;
  if (record.reason === 'signaled') return record.signal ?? 'signal';
  if (record.reason === 'lost' && endedByShutdown(record)) return 'node went down';
  return record.reason ?? 'finished';
}
