import { z } from 'zod';
import { endJob } from '../../client/batch/halt.ts';
import type { JobRecord } from '../../client/types.ts';
import { hasPendingChanges } from '../../jobs/rules/node-away-text.ts';
import { err, errorCodeOf, messageOf, ok, type Result } from '../../util/index.ts';
import type { DaemonApi } from '../daemon-connection.ts';
import { asManyAsFit, brief, briefError, briefNotices } from '../results/brief-fields.ts';
import { jobFacts, jobNameOf, jobNotices } from '../results/job-facts.ts';
import { cancelSchema } from '../results/result-schemas.ts';
import { charsMaxOf } from '../results/short-errors.ts';
import { escaped, type JsonDocument } from '../results/shown-text.ts';
import { defineTool, type ToolCall, type ToolResult } from '../tool.ts';
import { jobId, NO_JOB } from './job-tools.ts';
import { COMMANDS_MAX } from './run-arguments.ts';

/**
 * How long `job_cancel` waits for the end: time for SIGTERM, 5 s of grace, SIGKILL, and the network
 * round trip.
 */
const CANCEL_WAIT_MS_MAX = 8000;
const LISTED_ERROR_CHARS_MAX = 300;

export const jobCancel = defineTool({
  name: 'job_cancel',
  title: 'End jobs',
  description: `Ends a job, or a list of jobs, that runs or waits on any machine, and says how it ended. On a cluster, a process that it has detached may run on. Its output stays readable.`,
  arguments: z.strictObject({
    job_id: z.union([jobId, z.array(z.string()).min(1).max(COMMANDS_MAX)], {
      error: 'give an id, or a list of ids',
    }),
  }),
  outputSchema: cancelSchema,
  readOnly: false,
  emptyResult: NO_JOB,
  answer: async ({ job_id: given }, call) => {
    if (typeof given !== 'string') return cancelAll([...new Set(given)], call);
    const record = await cancelAndWait(given, call);
    return {
      document: { notices: jobNotices(record, cancelNotices(record)), ...jobFacts(record) },
    };
  },
});

function cancelAndWait(given: string, { connection }: ToolCall): Promise<JobRecord> {
  return connection.ask(async ({ api }, isRepeat) => {
    const job = await cancelJob(api, jobNameOf(given), isRepeat);
    return api.call('wait', { job, wait_ms: CANCEL_WAIT_MS_MAX });
  });
}

/** Ends the jobs together. The result is an error only if every id was refused. */
async function cancelAll(ids: readonly string[], call: ToolCall): Promise<ToolResult> {
  const entries = await Promise.all(
    ids.map(async (id) => entryOf(id, await cancelAndWait(id, call).then(ok, err))),
  );
  const ended = entries.filter((entry) => entry['state'] === 'finished').length;
  const isError = entries.every((entry) => 'error' in entry);

  // If not all entries fit, those that need a look must be among the ones shown.
  const isPlain = (entry: JsonDocument): boolean => !('error' in entry || 'notices' in entry);
  const listed = entries.toSorted((a, b) => Number(isPlain(a)) - Number(isPlain(b)));
  const document = (some: readonly JsonDocument[]): JsonDocument => ({
    ...NO_JOB,
    ended,
    jobs: some,
    jobs_left_out: listed.length - some.length,
    ...(isError && { error: listed[0]?.['error'] }),
  });
  return { document: asManyAsFit(listed, charsMaxOf(call.client, isError), document), isError };
}

function entryOf(id: string, end: Result<JobRecord, unknown>): JsonDocument {
  if (!end.ok) {
    const error = { code: errorCodeOf(end.error), message: messageOf(end.error) };
    return {
      job_id: brief(id, LISTED_ERROR_CHARS_MAX),
      ...briefError(error, LISTED_ERROR_CHARS_MAX),
    };
  }

  const { job, state, reason, executed_on: node } = end.value;
  const notices = briefNotices(cancelNotices(end.value));
  return {
    job_id: job,
    state,
    reason: state === 'finished' ? reason : null,
    executed_on: node === null ? null : escaped(node),
    ...(notices.length > 0 && { notices }),
  };
}

/**
 * Cancelling a finished job is an error, except in a repeated request: the first one may have ended
 * the job.
 * @returns the id by which to wait for the job
 */
async function cancelJob(api: DaemonApi, job: string, isRepeat: boolean): Promise<string> {
  if (!isRepeat) return (await api.call('cancel', { job })).job;
  await endJob(api, job);
  return job;
}

function cancelNotices(record: JobRecord): string[] {
  const { state, reason, away } = record;
  const node = record.executed_on ?? 'its node';
  const isSilent = away !== undefined && away.restarting !== true;
  const mayStillRun = isSilent && away.fate !== 'changes_wait';
  if (mayStillRun || reason === 'unknown')
    return [
      `${node} is silent, so the command may still run there. It is ended when ${node} is back`,
    ];
  if (state !== 'finished')
    return ['its end was asked for and is not confirmed yet: see job_output'];

  // The error of such a job says what has happened.
  const isExplained = reason === 'lost' || hasPendingChanges(record);
  if (reason === 'cancelled' || isExplained) return [];
  return ['it ended by itself before it could be cancelled'];
}
