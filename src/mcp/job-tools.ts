// The MCP tools and resources for jobs that were submitted earlier, and for what they changed in a
// project.
import { z } from 'zod';
import { hasCode, KIB, MeshError, MIB, cliCommand } from '../util/index.ts';
import type { DiffFile, DiffReport, JobRecord } from '../client/types.ts';
import { endJob } from '../client/batch/halt.ts';
import { withoutSubagent } from '../client/job-spec.ts';
import { CONTEXT_LINES_MAX, patternOf, USUAL_CONTEXT_LINES } from '../client/log-search.ts';
import type { Daemon, DaemonApi, DaemonConnection, DaemonSettings } from './daemon-connection.ts';
import { outputDocument, outputErrorResult, type OutputQuery } from './job-output.ts';
import { readOutput } from './output-reading.ts';
import { RESULT_CHARS_MAX } from './clients.ts';
import {
  jobDiffSchema,
  jobListSchema,
  jobOutputSchema,
  jobSchema,
  jobUndoSchema,
} from './result-schemas.ts';
import { asManyAsFit, brief, briefChanges, briefNotices, USUAL_TAIL_LINES } from './run-report.ts';
import { fitText, jsonChars, type JsonDocument, escaped } from './shown-text.ts';
import { cwdArgument, seconds, waitOf } from './run-arguments.ts';
import { defineTool, type ToolCall, type ToolParts } from './tool.ts';
import { JOB_URI_PREFIX, jobFacts, jobNameOf, jobNotices, listedJob } from './job-facts.ts';

/**
 * How long `job_cancel` waits for the end: time for SIGTERM, 5 s of grace, SIGKILL, and the network
 * round trip.
 */
const CANCEL_WAIT_MS_MAX = 8000;
const JOB_ID_CHARS_MAX = 200;
/**
 * Upper limit of `max_bytes`. It is more than a result can show, so clients may ask for more than
 * they get.
 */
const READ_BYTES_MAX = MIB;
const DEFAULT_LISTED_JOBS = 10;
const DEFAULT_READ_BYTES = 32 * KIB;

const jobId = z.string().min(1).max(JOB_ID_CHARS_MAX).describe('The id, or its start.');
const jobUndoArguments = z.strictObject({
  job_id: jobId.optional().describe('Default: the last job that changed sources.'),
  cwd: cwdArgument,
});

const NO_JOB = {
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
  description: `Says how a job stands, with its stdout and stderr in their order. Use it for a job that goes on, instead of starting it again: until "end" with tail gives the exit code and the last lines. grep searches a long output.`,
  arguments: outputArguments,
  outputSchema: jobOutputSchema,
  readOnly: true,
  alwaysLoad: true,
  none: { ...NO_JOB, next_offset: null, output: '' },
  answer: (args, call) => {
    call.progress(() => `waiting for output of job ${args.job_id}`);
    return call.connection.ask(async ({ api, settings }) => {
      const query = outputQueryOf(args, call, settings);
      try {
        return { document: await outputDocument(api, query, call.program) };
      } catch (error) {
        const ofBatch = hasCode(error, 'job_unknown') ? await batchDocument(api, query) : null;
        if (ofBatch !== null) return { document: ofBatch };
        return { document: await outputErrorResult(api, query, error), isError: true };
      }
    });
  },
});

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
  const wait = isUntilEnd ? args : { wait_s: args.wait_s ?? 0 };
  const { waitMs, usualS } = waitOf(wait, settings, client);
  // A model that waits for the end wants the end. A program may read on from piece to piece.
  const wantsEnd = isUntilEnd && search === null && client.showsResultsToModel;

  return {
    job: jobNameOf(args.job_id),
    stream: args.stream,
    offset: args.offset,
    tail: args.tail ?? (wantsEnd ? USUAL_TAIL_LINES : null),
    search,
    bytesMax: args.max_bytes,
    charsMax: client.resultCharsMax,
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
async function batchDocument(
  api: DaemonApi,
  { job: name, charsMax }: OutputQuery,
): Promise<JsonDocument | null> {
  const { jobs } = await api.call('jobs', { all: true });
  const items = jobs.filter(
    ({ batch }) => name !== '' && batch?.startsWith(name.toUpperCase()) === true,
  );
  if (new Set(items.map(({ batch }) => batch)).size !== 1) return null;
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

export const jobCancel = defineTool({
  name: 'job_cancel',
  title: 'End a job',
  description: `Ends a job that runs or waits on any machine, with all its processes, and says how it ended. Its output stays readable.`,
  arguments: z.strictObject({ job_id: jobId }),
  outputSchema: jobSchema,
  readOnly: false,
  none: NO_JOB,
  answer: ({ job_id }, { connection }) =>
    connection.ask(async ({ api }, isRepeat) => {
      let job = jobNameOf(job_id);
      // Cancelling a finished job is an error, except in a repeated request: the first one may have
      // ended the job.
      if (isRepeat) await endJob(api, job);
      else ({ job } = await api.call('cancel', { job }));
      const record = await api.call('wait', { job, wait_ms: CANCEL_WAIT_MS_MAX });
      const notices = jobNotices(record, cancelNotices(record));
      return { document: { notices, ...jobFacts(record) } };
    }),
});

function cancelNotices(record: JobRecord): string[] {
  if (record.state !== 'finished')
    return ['its end was asked for and is not confirmed yet: see job_output'];
  return record.reason === 'cancelled' ? [] : ['it ended by itself before it could be cancelled'];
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
  none: { notices: [], jobs: [], jobs_left_out: 0 },
  answer: ({ all, limit }, { connection, client, caller }) =>
    connection.ask(async ({ api }) => {
      const { notices, jobs, more } = await api.call('jobs', { all });
      const document = (some: readonly JobRecord[]): JsonDocument => ({
        notices: briefNotices(notices),
        jobs: some.map((job) => ({ ...listedJob(job), ...ownMark(job, caller.session) })),
        jobs_left_out: more + jobs.length - some.length,
      });
      const listed = withOwnFirst(jobs, caller.session).slice(0, limit);
      return { document: asManyAsFit(listed, client.resultCharsMax, document) };
    }),
});

const ownMark = ({ session }: JobRecord, own: string): JsonDocument =>
  session === own ? { own: true } : {};

/** The caller's jobs come first, then those of the other agents of its session. */
function withOwnFirst(jobs: readonly JobRecord[], own: string): JobRecord[] {
  const rank = ({ session = '' }: JobRecord): number => {
    if (session === own) return 0;
    return withoutSubagent(session) === withoutSubagent(own) ? 1 : 2;
  };
  return jobs.toSorted((a, b) => rank(a) - rank(b));
}

/** How many jobs are offered as resources. Nobody picks from a longer list. */
const LISTED_MAX = 50;
const NAME_CHARS_MAX = 80;
const TAIL_BYTES_MAX = 24 * 1024;
const SLACK_CHARS = 1000;

interface Resource {
  readonly uri: string;
  readonly name: string;
  readonly description: string;
}

/** Offers jobs as MCP resources, each at a fixed address. */
export class JobResources {
  readonly template = {
    uriTemplate: `${JOB_URI_PREFIX}{job_id}`,
    name: 'job',
    title: 'A job of the mesh',
    description: 'How a job stands, and the end of its output',
    mimeType: 'application/json',
  };
  readonly #connection: DaemonConnection;

  constructor({ connection }: Pick<ToolParts, 'connection'>) {
    this.#connection = connection;
  }

  async list(): Promise<readonly Resource[]> {
    const { api } = await this.#connection.daemon();
    const { jobs } = await api.call('jobs', { all: false });
    return jobs.slice(0, LISTED_MAX).map((record) => ({
      ...jobResource(record.job),
      name: brief(record.command.replaceAll(/\s+/g, ' '), NAME_CHARS_MAX),
      description: [record.state, escaped(record.executed_on ?? ''), listedJob(record)['submitted']]
        .filter((part) => part !== '')
        .join(', '),
    }));
  }

  async read(uri: string): Promise<JsonDocument> {
    if (!uri.startsWith(JOB_URI_PREFIX)) {
      throw new MeshError(
        'bad_argument',
        `${escaped(uri)} is no address of a job: give ${JOB_URI_PREFIX}JOB_ID`,
      );
    }
    const { api } = await this.#connection.daemon();
    return jobWithLastOutput(api, jobNameOf(uri));
  }
}

export const jobResource = (job: string): Resource => ({
  uri: `${JOB_URI_PREFIX}${job}`,
  name: `job ${job}`,
  description: 'How the job stands, and the end of its output',
});

async function jobWithLastOutput(api: DaemonApi, name: string): Promise<JsonDocument> {
  const record = await api.call('job', { job: name });
  const facts = { notices: jobNotices(record), ...jobFacts(record) };
  if (record.executed_on_id === null) return { ...facts, output: '' };
  const offset = Math.max(0, record.stdout_bytes + record.stderr_bytes - TAIL_BYTES_MAX);
  const wish = {
    job: record.job,
    stream: 'merged',
    offset,
    bytesMax: TAIL_BYTES_MAX,
    waitMs: 0,
  } as const;
  const reading = await readOutput(api, { ...wish, signal: new AbortController().signal });
  const piece = reading.piece(RESULT_CHARS_MAX - jsonChars(facts) - SLACK_CHARS);
  return {
    ...facts,
    stream: 'merged',
    offset: piece.offset,
    next_offset: piece.nextOffset,
    output: escaped(piece.text),
  };
}

/** One file then always fits into a result beside the notices, so that every call makes progress. */
const PATCH_SHARE_OF_RESULT = 0.45;
const PATH_CHARS_MAX = 1000;

export const jobDiff = defineTool({
  name: 'job_diff',
  title: 'What a job changed in the project',
  description: `Shows what a job on another machine did to the project's sources and branches, as a diff for each file. A file that is "held" or a "conflict" waits for \`meshwork apply JOB PATH\`.`,
  arguments: jobUndoArguments.extend({
    offset: z.int().min(0).default(0).describe('The last next_offset.'),
  }),
  outputSchema: jobDiffSchema,
  readOnly: true,
  none: { notices: [], job_id: null, git: [], files: [] },
  answer: ({ offset, ...args }, call) =>
    call.connection.ask(async (daemon) => {
      const report = await daemon.api.call('diff', {
        ...(await jobInProject(args, daemon, call)),
        offset,
      });
      return { document: diffDocument(report, offset, call.client.resultCharsMax) };
    }),
});

function diffDocument(
  { job, notices, git, files, more }: DiffReport,
  offset: number,
  charsMax: number,
): JsonDocument {
  const mark = `\n[... cut here: \`${cliCommand(`diff ${job}`)}\` in a shell prints all of it ...]\n`;
  const shownFiles = files.map(({ path, state, patch }): DiffFile => ({
    path: brief(path, PATH_CHARS_MAX),
    state,
    patch: fitText(patch, null, mark, Math.floor(charsMax * PATCH_SHARE_OF_RESULT)).text,
  }));
  return asManyAsFit(shownFiles, charsMax, (some) => {
    const leftOut = more + files.length - some.length;
    const nextOffset = offset + some.length;
    const next = `Call job_diff with job_id "${job}" and offset ${nextOffset} for the other files.`;
    const rest = leftOut === 0 ? {} : { files_left_out: leftOut, next_offset: nextOffset, next };
    return {
      notices: briefNotices(notices),
      job_id: job,
      git: briefNotices(git),
      files: some,
      ...rest,
    };
  });
}

export const jobUndo = defineTool({
  name: 'job_undo',
  title: "Take back a job's changes",
  description: `Takes back what a job on another machine did to the project's sources and branches. Later edits stay. The last job may be another session's: look at job_diff first, and pass its job_id.`,
  arguments: jobUndoArguments,
  outputSchema: jobUndoSchema,
  readOnly: false,
  none: { notices: [], job_id: null },
  answer: async (args, call) => {
    // A lost request is not repeated: without job_id, the second one could take back another job.
    const daemon = await call.connection.daemon();
    const { job, changes, notices } = await daemon.api.call(
      'undo',
      await jobInProject(args, daemon, call),
    );
    const failed =
      changes.conflicts.length === 0 ? [] : ['not all could be taken back: see changes.conflicts'];
    const document = {
      notices: briefNotices([...failed, ...notices]),
      job_id: job,
      changes: briefChanges(changes),
    };
    return { document };
  },
});

/**
 * Resolves the job and directory of `job_diff` or `job_undo`.
 * @throws MeshError if commands may not run there
 */
async function jobInProject(
  args: z.output<typeof jobUndoArguments>,
  { settings }: Daemon,
  call: ToolCall,
) {
  const cwd = await call.directory.resolve(args.cwd, settings.roots, call);
  return { ...(args.job_id === undefined ? {} : { job: jobNameOf(args.job_id) }), cwd };
}
