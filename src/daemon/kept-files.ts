// Tells a spread build which files stay on this machine: withheld secrets, and what is left out.
import { dirname } from 'node:path';
import type { ApiResults } from '../protocol/control-reports.ts';
import type { ApiParams } from '../protocol/control-requests.ts';
import { type Project, type ProjectFiles, settingsOf } from '../sync/index.ts';
import { holdsPath } from '../util/index.ts';
import type { LocalProjects } from './local-projects.ts';
import { projectAround } from './project-paths.ts';

interface KeptFilesOptions {
  readonly files: ProjectFiles;
  readonly projects: LocalProjects;
}

/** The rules are those of the command's project, and of the source's if that lies in another one. */
export async function findKeptFiles(
  { files, projects }: KeptFilesOptions,
  { build, cwd, sync, source, paths }: ApiParams<'kept_files'>,
): Promise<ApiResults['kept_files']> {
  const keptIn = async (project: Project | null): Promise<string[]> => {
    if (project === null) return [];
    await projects.secrets.locate(project.root);
    const scan = projects.service.scanRequest(
      project,
      await settingsOf(project),
      sync ?? undefined,
    );
    const inside = paths.filter((path) => holdsPath(project.root, path));
    return files.keptAmong(build, scan, inside);
  };

  const own = await projectAround(files, cwd, sync?.root);
  const holdsSource = own !== null && holdsPath(own.root, source);
  const other = holdsSource ? null : await projectAround(files, dirname(source));
  return { paths: [...(await keptIn(own)), ...(await keptIn(other))] };
}
