// Answers a split run that wants to know what its parts do to the project's files.
import { relative } from 'node:path';
import { userFiles, whenResponsive } from '../platform/files/user-files.ts';
import type { ApiResults } from '../protocol/control-reports.ts';
import type { ApiParams } from '../protocol/control-requests.ts';
import { type ProjectFiles, settingsOf } from '../sync/index.ts';
import { bytesOfText, MeshError } from '../util/index.ts';
import type { ApiHandlers } from './control/server.ts';
import type { LocalProjects } from './local-projects.ts';

interface WriteLogOptions {
  readonly files: ProjectFiles;
  readonly projects: LocalProjects;
}

export function writeLogHandlers(options: WriteLogOptions) {
  return {
    writes_open: (params) => openWriteLog(options, params),
    writes_part_ended: async ({ log, job }) => {
      await options.files.endPartInWriteLog(log, job);
      return {};
    },
    writes_judge: ({ log, parts }) => options.files.judgeWriteLog(log, parts),
    writes_close: async ({ log, take_back: jobs }) => ({
      taken_back: await options.files.closeWriteLog(log, jobs),
    }),
  } satisfies Partial<ApiHandlers>;
}

async function openWriteLog(
  { files, projects }: WriteLogOptions,
  { log, cwd, sync }: ApiParams<'writes_open'>,
): Promise<ApiResults['writes_open']> {
  await whenResponsive(cwd);
  const found = await files.findProject(cwd, sync.root);
  if (!found.ok) throw new MeshError('no_project', found.error.message);
  const project = found.value;
  if (project === null) return { root: null };

  const scan = projects.service.scanRequest(project, await settingsOf(project), sync);
  const folder = relative(project.root, await userFiles.realpath(cwd));
  await files.openWriteLog(log, scan, bytesOfText(folder));
  return { root: project.root };
}
