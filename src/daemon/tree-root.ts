// Tells `meshwork cp` where another node keeps its tree of a project. Nothing is sent there, and no
// tree is made.
import type { MeshJobs } from '../jobs/index.ts';
import type { ApiResults } from '../protocol/control-reports.ts';
import type { ApiParams } from '../protocol/control-requests.ts';
import type { ProjectFiles } from '../sync/index.ts';
import type { LocalProjects } from './local-projects.ts';
import { projectAround } from './project-paths.ts';

export interface TreeRootOptions {
  readonly files: Pick<ProjectFiles, 'findProject'>;
  readonly projects: Pick<LocalProjects, 'registry'>;
  readonly jobs: Pick<MeshJobs, 'askForTreeRoot'>;
}

export async function findTreeRoot(
  { files, projects, jobs }: TreeRootOptions,
  { cwd, node }: ApiParams<'tree_root'>,
): Promise<ApiResults['tree_root']> {
  const project = await projectAround(files, cwd);
  if (project === null || !projects.registry.nodesWithTree(project).includes(node))
    return { roots: null };
  const there = await jobs.askForTreeRoot(node, project.key);
  return { roots: there === null ? null : { here: project.root, there } };
}
