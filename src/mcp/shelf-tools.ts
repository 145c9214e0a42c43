// The MCP tools that show, take back or apply what a job changed in a project.
import { ownCommand } from '../util/index.ts';
import type { DiffFile, DiffReport } from '../client/types.ts';
import type { Daemon } from './daemon-connection.ts';
import { jobNameOf } from './job-facts.ts';
import { jobDiffSchema, jobUndoSchema } from './result-schemas.ts';
import { asManyAsFit, brief, briefChanges, briefNotices } from './run-report.ts';
import { fitText, type JsonDocument } from './shown-text.ts';
import { jobDiffArguments, jobUndoArguments } from './tool-arguments.ts';
import { toolOf } from './tool.ts';
import type { WorkingDirectory } from './working-directory.ts';

/** Small enough that one file always fits into a result beside the notices, so that every call makes progress. */
const PATCH_CHARS_MAX = 20_000;
const PATH_CHARS_MAX = 1000;

export const jobDiff = toolOf({
  name: 'job_diff',
  title: 'What a job changed in the project',
  description: `Shows what a job on another machine did to the project's sources and branches, as a diff for each file. A file that is "held" or a "conflict" waits for \`meshwork apply JOB PATH\`.`,
  arguments: jobDiffArguments,
  outputSchema: jobDiffSchema,
  readOnly: true,
  none: { notices: [], job_id: null, git: [], files: [] },
  answer: ({ offset, ...args }, { connection, directory }) =>
    connection.ask(async (daemon) => {
      const report = await daemon.api.call('diff', { ...(await jobInProject(args, daemon, directory)), offset });
      return { document: diffDocument(report, offset) };
    }),
});

function diffDocument({ job, notices, git, files, more }: DiffReport, offset: number): JsonDocument {
  const mark = `\n[... cut here: \`${ownCommand(`diff ${job}`)}\` in a shell prints all of it ...]\n`;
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
    return { notices: briefNotices(notices), job_id: job, git: briefNotices(git), files: some, ...rest };
  });
}

export const jobUndo = toolOf({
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
    const { job, changes, notices } = await daemon.api.call('undo', await jobInProject(args, daemon, directory));
    const failed = changes.conflicts.length === 0 ? [] : ['not all could be taken back: see changes.conflicts'];
    const document = { notices: briefNotices([...failed, ...notices]), job_id: job, changes: briefChanges(changes) };
    return { document };
  },
});

/** @throws MeshError if no command could run in that directory either */
async function jobInProject(
  args: { readonly job_id?: string | undefined; readonly cwd?: string | undefined },
  { settings }: Daemon,
  directory: WorkingDirectory,
): Promise<{ readonly job?: string; readonly cwd: string }> {
  const cwd = await directory.resolve(args.cwd, settings.roots);
  return { ...(args.job_id === undefined ? {} : { job: jobNameOf(args.job_id) }), cwd };
}
