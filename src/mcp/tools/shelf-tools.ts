import { z } from 'zod';
import { cliCommand, nothingChanged, RecentMap } from '../../util/index.ts';
import type { DiffFile, DiffReport } from '../../client/types.ts';
import { jobDiffSchema, jobUndoSchema } from '../results/result-schemas.ts';
import { asManyAsFit, brief, briefChanges, briefNotices } from '../results/brief-fields.ts';
import { fitText, type JsonDocument } from '../results/shown-text.ts';
import { cwdArgument } from './run-arguments.ts';
import { defineTool, type ServerContext, type Tool, type ToolCall } from '../tool.ts';
import { jobNameOf } from '../results/job-facts.ts';
import { jobId } from './job-tools.ts';

const jobInProjectArguments = z.strictObject({
  job_id: jobId.optional().describe('Default: the last job that changed sources.'),
  cwd: cwdArgument,
});

/** One file then always fits into a result beside the notices, so that every call makes progress. */
const PATCH_SHARE_OF_RESULT = 0.45;
const PATH_CHARS_MAX = 1000;

export const jobDiff = defineTool({
  name: 'job_diff',
  title: 'What a job changed in the project',
  description: `Shows what a job on another machine did to the project's sources and branches, as a diff for each file. A file that is "held" or a "conflict" waits for \`meshwork apply JOB PATH\`.`,
  arguments: jobInProjectArguments.extend({
    offset: z.int().min(0).default(0).describe('The last next_offset.'),
  }),
  outputSchema: jobDiffSchema,
  readOnly: true,
  emptyResult: { notices: [], job_id: null, git: [], files: [] },
  answer: ({ offset, ...args }, call) =>
    call.connection.ask(async (daemon) => {
      const jobAndCwd = await jobInProject(args, call);
      const report = await daemon.api.call('diff', { ...jobAndCwd, offset });
      return { document: diffDocument(report, offset, call.client.resultCharsMax) };
    }),
});

function diffDocument(
  { job, notices, git, files, more }: DiffReport,
  offset: number,
  charsMax: number,
): JsonDocument {
  const marker = `\n[... cut here: \`${cliCommand(`diff ${job}`)}\` in a shell prints all of it ...]\n`;
  const shownFiles = files.map(({ path, state, deleted, patch }): DiffFile => ({
    path: brief(path, PATH_CHARS_MAX),
    state,
    ...(deleted && { deleted }),
    patch: fitText(patch, null, marker, Math.floor(charsMax * PATCH_SHARE_OF_RESULT)).text,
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

const undoArguments = jobInProjectArguments.extend({
  job_id: jobId.optional().describe('Default: your own last job that changed sources.'),
  with_others: z.boolean().optional().describe('Also undo the jobs that shared its tree.'),
});

/** The questions of `job_undo` that have had no yes so far, by the id of their job. */
type OpenQuestions = Map<string, { readonly session: string; readonly consent: string }>;
const OPEN_QUESTIONS_MAX = 100;

export function jobUndo(server: ServerContext): Tool {
  const questions: OpenQuestions = new RecentMap(OPEN_QUESTIONS_MAX);
  return defineTool({
    name: 'job_undo',
    title: "Take back a job's changes",
    description: `Takes back what a job on another machine did to the project's sources and branches. Later edits stay.`,
    arguments: undoArguments,
    outputSchema: jobUndoSchema,
    readOnly: false,
    emptyResult: { notices: [], job_id: null },
    answer: async (args, call) => ({ document: await undo(args, call, questions) }),
  })(server);
}

async function undo(
  args: z.output<typeof undoArguments>,
  call: ToolCall,
  questions: OpenQuestions,
): Promise<JsonDocument> {
  // A lost request is not repeated: without job_id, the second one could take back another job.
  const daemon = await call.connection.daemon();
  const { session } = call.caller;
  const selection = { ...(await jobInProject(args, call)), session };
  const yes = args.with_others === true ? yesTo(questions, selection) : {};
  const answer = await daemon.api.call('undo', { ...selection, ...yes });

  if ('consent' in answer) {
    questions.set(answer.job, { session, consent: answer.consent });
    const remedy = `If that may go, call again with job_id "${answer.job}" and with_others true`;
    throw nothingChanged('shared_changes', answer.text, remedy);
  }

  const { job, changes, notices } = answer;
  questions.delete(job);
  const conflictNotices =
    changes.conflicts.length === 0 ? [] : ['not all could be taken back: see changes.conflicts'];
  return {
    notices: briefNotices([...conflictNotices, ...notices]),
    job_id: job,
    changes: briefChanges(changes),
  };
}

/** After a question, `with_others` holds for the jobs that it has named. Otherwise it holds for all. */
function yesTo(
  questions: OpenQuestions,
  { job, session }: { readonly job?: string; readonly session: string },
): { readonly consent: string } | { readonly with_others: true } {
  const [, question] =
    [...questions].findLast(([id, asked]) =>
      job === undefined ? asked.session === session : id.startsWith(job.toUpperCase()),
    ) ?? [];
  return question === undefined ? { with_others: true } : { consent: question.consent };
}

/**
 * Resolves the job and directory of `job_diff` or `job_undo`.
 * @throws MeshError if commands may not run there
 */
async function jobInProject(args: z.output<typeof jobInProjectArguments>, call: ToolCall) {
  const cwd = await call.directory.resolve(args.cwd, call);
  return { ...(args.job_id === undefined ? {} : { job: jobNameOf(args.job_id) }), cwd };
}
