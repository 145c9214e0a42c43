import { z } from 'zod';
import { hasCode, KIB, MIB } from '../../util/index.ts';
import type { JobRecord } from '../../client/types.ts';
import { withoutSubagent } from '../../client/job-spec.ts';
import { CONTEXT_LINES_MAX, patternOf, USUAL_CONTEXT_LINES } from '../../client/log-search.ts';
import type { DaemonApi, DaemonSettings } from '../daemon-connection.ts';
import { outputDocument, type OutputQuery, unreadOutputResult } from '../results/job-output.ts';
import { jobListSchema, jobOutputSchema } from '../results/result-schemas.ts';
import { USUAL_TAIL_LINES } from '../results/run-report.ts';
import { asManyAsFit, briefNotices } from '../results/brief-fields.ts';
import type { JsonDocument } from '../results/shown-text.ts';
import { seconds, waitOf } from './run-arguments.ts';
import { defineTool, type ToolCall, type ToolResult } from '../tool.ts';
import { jobNameOf, listedJob } from '../results/job-facts.ts';

const JOB_ID_CHARS_MAX = 200;
/**
 * Upper limit of `max_bytes`. It is more than a result can show, so clients may ask for more than
 * they get.
 */
const READ_BYTES_MAX = MIB;
const DEFAULT_LISTED_JOBS = 10;
const DEFAULT_READ_BYTES = 32 * KIB;

export const jobId = z.string().min(1).max(JOB_ID_CHARS_MAX).describe('The id, or its start.');

export const NO_JOB = {
  notices: [],
  state: null,
  return_code: null,
  success: null,
  reason: null,
  job_id: null,
};

const outputArguments = z.strictObject({
  job_id: jobId,
  until: z
    .enum(['output', 'end'])
    .optional()
    .describe('"end": wait for the end, not just for new output.'),
  tail: z.int().min(0).optional().describe('Only this many of the last lines.'),
  grep: z
    .string()
    .optional()
    .describe('A regular expression, such as "error|FAIL". Only lines that match, as OFFSET:LINE.'),
  context: z
    .int()
    .min(0)
    .max(CONTEXT_LINES_MAX)
    .default(USUAL_CONTEXT_LINES)
    .describe('Lines around each match.'),
  offset: z.int().default(0).describe('The last next_offset.'),
  stream: z
    .enum(['stdout', 'stderr', 'merged'])
    .default('merged')
    .describe('Offsets count within it.'),
  wait_s: seconds.optional().describe('How long to wait for output, a match or the end.'),
  max_bytes: z.int().min(1).max(READ_BYTES_MAX).default(DEFAULT_READ_BYTES),
});

export const jobOutput = defineTool({
  name: 'job_output',
  title: 'Output and state of a job',
  description: `Gives a job's state, with its stdout and stderr in their order. Use it for a job that goes on, instead of starting it again: until "end" with tail gives the exit code and the last lines. grep searches a long output.`,
  arguments: outputArguments,
  outputSchema: jobOutputSchema,
  readOnly: true,
  alwaysLoad: true,
  emptyResult: { ...NO_JOB, next_offset: null, output: '' },
  answer: (args, call) => {
    call.progress(() => `waiting for output of job ${args.job_id}`);
    return call.connection.ask(({ api, settings }) =>
      outputResult(api, outputQueryOf(args, call, settings), call.program),
    );
  },
});

async function outputResult(
  api: DaemonApi,
  query: OutputQuery,
  program: ToolCall['program'],
): Promise<ToolResult> {
  try {
    return { document: await outputDocument(api, query, program), isError: false };
  } catch (error) {
    const batchListing = hasCode(error, 'job_unknown') ? await jobsOfBatch(api, query) : null;
    if (batchListing !== null) return { document: batchListing, isError: false };
    return unreadOutputResult(api, query, error);
  }
}

function outputQueryOf(
  args: z.output<typeof outputArguments>,
  { client, signal }: ToolCall,
  settings: DaemonSettings,
): OutputQuery {
  const { grep, context: contextLines } = args;
  const search = grep === undefined ? null : { pattern: patternOf(grep, '`grep`'), contextLines };

  // The last lines are there at once, so whoever asks for them and waits, waits for the end.
  const waitsForTail = args.tail !== undefined && search === null && args.wait_s !== undefined;
  const isUntilEnd = (args.until ?? (waitsForTail ? 'end' : 'output')) === 'end';
  const waitArguments = isUntilEnd ? args : { wait_s: args.wait_s ?? 0 };
  const { waitMs, usualS } = waitOf(waitArguments, settings, client);
  // A model that waits for the job's end wants the last lines. A program may read on from piece to
  // piece.
  const defaultsToTail = isUntilEnd && search === null && client.showsResultsToModel;

  return {
    job: jobNameOf(args.job_id),
    stream: args.stream,
    offset: args.offset,
    tail: args.tail ?? (defaultsToTail ? USUAL_TAIL_LINES : null),
    search,
    bytesMax: args.max_bytes,
    charsMax: client.resultCharsMax,
    isForModel: client.showsResultsToModel,
    isUntilEnd,
    waitMs,
    waitS: usualS,
    signal,
  };
}

/**
 * Lists a batch's jobs for `job_output`, as `job_diff` and `job_undo` may name a batch. Null if
 * the query names no batch.
 */
async function jobsOfBatch(
  api: DaemonApi,
  { job: name, charsMax }: OutputQuery,
): Promise<JsonDocument | null> {
  const { jobs } = await api.call('jobs', { all: true });
  const items = jobs.filter(
    ({ batch }) => name !== '' && batch?.startsWith(name.toUpperCase()) === true,
  );
  const matchingBatches = new Set(items.map(({ batch }) => batch));
  if (matchingBatches.size !== 1) return null;

  const state = items.every((item) => item.state === 'finished') ? 'finished' : 'running';
  const notices = [
    `this is a batch of ${items.length} commands: call job_output with a job_id from \`jobs\``,
  ];
  const facts = {
    ...NO_JOB,
    notices,
    state,
    job_id: items[0]?.batch,
    next_offset: null,
    output: '',
  };
  return asManyAsFit(items, charsMax, (some) => ({ ...facts, jobs: some.map(listedJob) }));
}

export const jobList = defineTool({
  name: 'job_list',
  title: 'Jobs of the mesh',
  description: `Lists the jobs of all machines with their directory and session, your own first. Use it to find a job_id.`,
  arguments: z.strictObject({
    all: z.boolean().default(false).describe('Also older jobs.'),
    limit: z.int().min(1).default(DEFAULT_LISTED_JOBS),
  }),
  outputSchema: jobListSchema,
  readOnly: true,
  emptyResult: { notices: [], jobs: [], jobs_left_out: 0 },
  answer: ({ all, limit }, { connection, client, caller }) =>
    connection.ask(async ({ api }) => {
      const { notices, jobs, more } = await api.call('jobs', { all });
      const document = (some: readonly JobRecord[]): JsonDocument => ({
        notices: briefNotices(notices),
        jobs: some.map((job) => ({ ...listedJob(job), ...ownFlag(job, caller.session) })),
        jobs_left_out: more + jobs.length - some.length,
      });
      const listed = withOwnFirst(jobs, caller.session).slice(0, limit);
      return { document: asManyAsFit(listed, client.resultCharsMax, document) };
    }),
});

const ownFlag = ({ session }: JobRecord, ownSession: string): JsonDocument =>
  session === ownSession ? { own: true } : {};

/** The caller's jobs come first, then those of the other agents of its session. */
function withOwnFirst(jobs: readonly JobRecord[], ownSession: string): JobRecord[] {
  const rank = ({ session = '' }: JobRecord): number => {
    if (session === ownSession) return 0;
    return withoutSubagent(session) === withoutSubagent(ownSession) ? 1 : 2;
  };
  return jobs.toSorted((a, b) => rank(a) - rank(b));
}
