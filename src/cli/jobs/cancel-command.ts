import type { ApiClient, JobRecord, StatusReport } from '../../client/types.ts';
import { runObjectOf, shownRun } from '../../jobs/rules/run-object.ts';
import { stateText } from '../../jobs/rules/state-text.ts';
import { err, errorCodeOf, escapeControls, messageOf, ok, type Result } from '../../util/index.ts';
import { type CliContext, givenJobId, withApi } from '../command-context.ts';
import { printError, printJson, printLine } from '../output/print.ts';
import { exitCodeOf } from '../run/exit-code.ts';
import { reportFailure } from '../run/own-failures.ts';

const ON_ONE_LINE = 0;

/**
 * Ends all jobs at once, and reports each in the order given. An id that is refused does not keep
 * the other jobs from being ended.
 * @returns 0, unless an id was refused, a job was lost or its end is unknown
 */
export async function cancelCommand(
  context: CliContext,
  given: readonly string[],
): Promise<number> {
  const [only] = given;
  if (only !== undefined && given.length === 1) return cancelOne(context, givenJobId(only));

  return withApi(context.connect, async (api) => {
    const ends = [...new Set(given)].map((job) => ({
      job,
      end: cancelAndWait(api, job).then(ok, err),
    }));
    const status = await api.call('status', {});

    let exitCode = 0;
    for (const { job, end } of ends) {
      const ended = await end;
      if (context.json) printJson(documentOf(job, ended), ON_ONE_LINE);
      else if (ended.ok) reportCancelled(ended.value, status);

      const code = ended.ok ? exitCodeAfter(ended.value) : reportFailure(ended.error, false);
      exitCode = Math.max(exitCode, code);
    }
    return exitCode;
  });
}

function cancelOne({ connect, json }: CliContext, job: string): Promise<number> {
  return withApi(connect, async (api) => {
    const record = await cancelAndWait(api, job);
    if (json) printJson(shownRun(runObjectOf(record)));
    else reportCancelled(record, await api.call('status', {}));
    return exitCodeAfter(record);
  });
}

function documentOf(job: string, ended: Result<JobRecord, unknown>): object {
  if (ended.ok) return shownRun(runObjectOf(ended.value));
  return {
    job_id: job,
    error: { code: errorCodeOf(ended.error), message: messageOf(ended.error) },
  };
}

function exitCodeAfter(record: JobRecord): number {
  const isEndUnknown = record.reason === 'unknown' || record.reason === 'lost';
  return isEndUnknown ? exitCodeOf(runObjectOf(record)) : 0;
}

async function cancelAndWait(api: ApiClient, job: string): Promise<JobRecord> {
  const { job: wholeId } = await api.call('cancel', { job: givenJobId(job) });
  return api.call('wait', { job: wholeId, wait_ms: null });
}

function reportCancelled(record: JobRecord, { nodes }: StatusReport): void {
  const { job, executed_on: node } = record;
  // Only the job's process group gets a signal there. What becomes of others is up to the cluster.
  const ofProcesses = nodes.some(({ name, is_cluster }) => name === node && is_cluster)
    ? 'a process that it has detached may still run on the cluster'
    : 'its process tree is gone';
  if (record.reason === 'unknown') {
    const where = escapeControls(node ?? 'its node');
    printLine(`may still run on ${where}: ${job}; it is ended once that node answers`);
  } else if (record.reason !== 'cancelled') {
    // The job ended by itself just as it was cancelled, or its node went down.
    printLine(`ended (${escapeControls(stateText(record))}): ${job}`);
  } else if (node === null) printLine(`cancelled before it ran: ${job}`);
  else printLine(`cancelled on ${escapeControls(node)}: ${job}; ${ofProcesses}`);
  for (const notice of record.notices) printError(notice);
}
