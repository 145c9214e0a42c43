// A restart takes a project out of memory, although its user goes on working. So when a node links
// up, both sides load the project that last ran there by scanning it, before a command waits.
import { join } from 'node:path';
import { messageOf, type NodeId } from '../../util/index.ts';
import type { ThisNode } from '../../mesh/index.ts';
import { whenThere } from '../../platform/files/if-there.ts';
import { userFiles, whenResponsive } from '../../platform/files/user-files.ts';
import type { ProjectFiles } from '../thread/origin-operations.ts';
import { IN_USE_MS } from '../thread/projects-in-use.ts';
import { requestScanThere } from './early-scans.ts';
import type { ProjectRef, ProjectRegistry } from './project-registry.ts';
import type { ProjectService } from './project-service.ts';
import { settingsOf } from './joined-folders.ts';
import { PROJECT_FILE, storesIn } from '../round/state/store-paths.ts';
import { hadFinalRound, projectKeyOf, type TreeJobs } from './tree-jobs.ts';

export interface ReloadOptions extends Pick<ThisNode, 'home' | 'link' | 'log'> {
  readonly registry: Pick<ProjectRegistry, 'latestWithTreeOn'>;
  readonly jobs: Pick<TreeJobs, 'all'>;
  readonly files: Pick<ProjectFiles, 'findProject' | 'isLoaded' | 'survey'>;
  readonly projects: Pick<ProjectService, 'scanRequest'>;
}

/**
 * Loads only the latest project with a tree on the node, and only if it is still in use. A failure
 * to load is only logged: the next command tries again, and reports why it can't.
 */
export async function reloadProjectInUse(node: NodeId, options: ReloadOptions): Promise<void> {
  const { registry, files, log } = options;
  const project = registry.latestWithTreeOn(node);
  if (project === undefined) return;
  // A job's round first puts back the files that a crash has left moved aside or half written. An
  // earlier scan would list them as deleted or changed, and where the file watcher reports late, a
  // periodic round would go by that list.
  if (hasJobAwaitingRound(project.key, options)) return;

  try {
    if (!(await hasStartedJobLately(project.key, options))) return;
    requestScanThere(node, project.key, options);
    if (!(await files.isLoaded(project.key))) await scanHere(project, node, options);
  } catch (error) {
    log.info('a project was not loaded ahead of its next command', { error: messageOf(error) });
  }
}

function hasJobAwaitingRound(key: string, { jobs }: ReloadOptions): boolean {
  return jobs.all.some((job) => projectKeyOf(job) === key && !hadFinalRound(job.stage));
}

/** The sync thread touches the project's file in each round before the start of a job. */
async function hasStartedJobLately(key: string, { home }: ReloadOptions): Promise<boolean> {
  const projectFile = join(storesIn(home.workspaces), key, PROJECT_FILE);
  const stat = await whenThere(userFiles.stat(projectFile));
  return stat !== null && Date.now() - stat.mtimeMs < IN_USE_MS;
}

async function scanHere(
  { key, root }: ProjectRef,
  node: NodeId,
  { files, projects }: ReloadOptions,
): Promise<void> {
  await whenResponsive(root);
  const rootNamedBySync = null;
  const found = await files.findProject(root, rootNamedBySync);
  // The folder may be gone or belong to another project by now. Then there is nothing to load.
  if (!found.ok || found.value?.key !== key) return;

  const scan = projects.scanRequest(found.value, await settingsOf(found.value));
  // The survey's result is not needed: its scan leaves the project in the sync thread's memory.
  await files.survey({ scan, isBusy: false, budget: null, nodesWithTree: [node] });
}
