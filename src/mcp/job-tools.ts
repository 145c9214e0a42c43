// The MCP tools and resources for jobs that were submitted earlier, and for what they changed in a
// project.
import { z } from 'zod';
import { hasCode, KIB, MeshError, MIB, MS_PER_SECOND, cliCommand } from '../util/index.ts';
import type { DiffFile, DiffReport, JobRecord } from '../client/types.ts';
import { endJob } from '../client/batch/halt.ts';
import type { Daemon, DaemonApi, DaemonConnection } from './daemon-connection.ts';
import { outputDocument, outputErrorResult, readOutput } from './job-output.ts';
import {
  jobDiffSchema,
  jobListSchema,
  jobOutputSchema,
  jobSchema,
  jobUndoSchema,
} from './result-schemas.ts';
import { asManyAsFit, brief, briefChanges, briefNotices, RESULT_CHARS_MAX } from './run-report.ts';
import { fitText, jsonChars, type JsonDocument, escaped } from './shown-text.ts';
import { cwdArgument, seconds, defineTool, type ToolParts, waitOf } from './tool.ts';
import type { WorkingDirectory } from './working-directory.ts';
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

export const jobOutput = defineTool({
  name: 'job_output',
  title: 'Output and state of a job',
  description: `Reads a job's output from offset on, and says how the job stands. Use it for a job that goes on, instead of starting it again, and for output that was cut. \`next\` says how to read on.`,
  arguments: z.strictObject({
    job_id: jobId,
    offset: z.int().default(0).describe('The last next_offset.'),
    stream: z
      .enum(['stdout', 'stderr', 'merged'])
      .default('merged')
      .describe('Offsets count within it.'),
    until: z
      .enum(['output', 'end'])
      .optional()
      .describe('"end": wait for the end, not just for new output.'),
    wait_s: seconds.optional().describe('How long to wait for output or the end.'),
    max_bytes: z.int().min(1).max(READ_BYTES_MAX).default(DEFAULT_READ_BYTES),
  }),
  outputSchema: jobOutputSchema,
  readOnly: true,
  alwaysLoad: true,
  none: { ...NO_JOB, next_offset: null, output: '' },
  answer: (
    { job_id, offset, stream, wait_s, until, max_bytes },
    { connection, program, signal, progress, client },
  ) => {
    progress(() => `waiting for output of job ${job_id}`);
    return connection.ask(async ({ api, settings }) => {
      const { usualS } = waitOf({}, settings, client);
      const wish = {
        job: jobNameOf(job_id),
        offset,
        stream,
        waitMs: (wait_s ?? (until === 'end' ? usualS : 0)) * MS_PER_SECOND,
        isUntilEnd: until === 'end',
        bytesMax: max_bytes,
        usualS,
        signal,
      };
      try {
        return { document: await outputDocument(api, wish, program) };
      } catch (error) {
        const ofBatch = hasCode(error, 'job_unknown') ? await batchDocument(api, wish.job) : null;
        if (ofBatch !== null) return { document: ofBatch };
        return { document: await outputErrorResult(api, wish, error), isError: true };
      }
    });
  },
});

/**
 * Lists a batch's jobs for `job_output`, as `job_diff` and `job_undo` may name a batch. Null if
 * `name` is no batch.
 */
async function batchDocument(api: DaemonApi, name: string): Promise<JsonDocument | null> {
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
  return asManyAsFit(items, (some) => ({ ...facts, jobs: some.map(listedJob) }));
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
  description: `Lists the jobs of all machines: those that wait or run, then those that ended, newest first. Use it to find a job_id.`,
  arguments: z.strictObject({
    all: z.boolean().default(false).describe('Also older jobs.'),
    limit: z.int().min(1).default(DEFAULT_LISTED_JOBS),
  }),
  outputSchema: jobListSchema,
  readOnly: true,
  none: { notices: [], jobs: [], jobs_left_out: 0 },
  answer: ({ all, limit }, { connection }) =>
    connection.ask(async ({ api }) => {
      const { notices, jobs, more } = await api.call('jobs', { all });
      const document = (some: readonly JobRecord[]): JsonDocument => ({
        notices: briefNotices(notices),
        jobs: some.map(listedJob),
        jobs_left_out: more + jobs.length - some.length,
      });
      return { document: asManyAsFit(jobs.slice(0, limit), document) };
    }),
});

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
  const piece = reading.piece(TAIL_BYTES_MAX, RESULT_CHARS_MAX - jsonChars(facts) - SLACK_CHARS);
  return {
    ...facts,
    stream: 'merged',
    offset: piece.offset,
    next_offset: piece.nextOffset,
    output: escaped(piece.text),
  };
}

/**
 * Small enough that one file always fits into a result beside the notices, so that every call makes
 * progress.
 */
const PATCH_CHARS_MAX = 20_000;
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
  answer: ({ offset, ...args }, { connection, directory }) =>
    connection.ask(async (daemon) => {
      const report = await daemon.api.call('diff', {
        ...(await jobInProject(args, daemon, directory)),
        offset,
      });
      return { document: diffDocument(report, offset) };
    }),
});

function diffDocument(
  { job, notices, git, files, more }: DiffReport,
  offset: number,
): JsonDocument {
  const mark = `\n[... cut here: \`${cliCommand(`diff ${job}`)}\` in a shell prints all of it ...]\n`;
  const shownFiles = files.map(({ path, state, patch }): DiffFile => ({
    path: brief(path, PATH_CHARS_MAX),
    state,
    patch: fitText(patch, null, mark, PATCH_CHARS_MAX).text,
  }));
  return asManyAsFit(shownFiles, (some) => {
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
  answer: async (args, { connection, directory }) => {
    // A lost request is not repeated: without job_id, the second one could take back another job.
    const daemon = await connection.daemon();
    const { job, changes, notices } = await daemon.api.call(
      'undo',
      await jobInProject(args, daemon, directory),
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
  directory: WorkingDirectory,
) {
  const cwd = await directory.resolve(args.cwd, settings.roots);
  return { ...(args.job_id === undefined ? {} : { job: jobNameOf(args.job_id) }), cwd };
}
