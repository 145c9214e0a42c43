// A restart takes a project out of memory, although its user goes on working. So when a node links
// up, the project that last ran there is loaded again on both sides, before a command waits for it.
import { join } from 'node:path';
import { messageOf, type NodeId } from '../../util/index.ts';
import type { ThisNode } from '../../mesh/index.ts';
import { whenThere } from '../../platform/if-there.ts';
import { userFiles, whenResponsive } from '../../platform/user-files.ts';
import type { ProjectFiles } from '../thread/origin-operations.ts';
import { IN_USE_MS } from '../thread/projects-in-use.ts';
import { requestEarlyScan } from './early-scans.ts';
import type { ProjectRegistry } from './project-registry.ts';
import type { ProjectService } from './project-service.ts';
import { settingsOf } from './project-parts.ts';
import { PROJECT_FILE, storesIn } from '../round/state/store-paths.ts';
import { hadLastRound, type TreeJobs } from './tree-jobs.ts';

export interface ReloadOptions extends Pick<ThisNode, 'home' | 'link' | 'log'> {
  readonly registry: Pick<ProjectRegistry, 'all'>;
  readonly jobs: Pick<TreeJobs, 'all'>;
  readonly files: Pick<ProjectFiles, 'findProject' | 'isLoaded' | 'survey'>;
  readonly projects: Pick<ProjectService, 'scanRequest'>;
}

/** Never rejects: if loading fails now, the next command loads the project, and reports why not. */
export async function reloadProjectInUse(node: NodeId, options: ReloadOptions): Promise<void> {
  const { registry, files, log } = options;
  const last = registry.all.findLast(({ warm }) => warm.some((one) => one.node === node));
  if (last === undefined || awaitsRound(last.key, options)) return;

  try {
    if (!(await isInUse(last.key, options))) return;
    requestEarlyScan(node, last.key, options);
    if (!(await files.isLoaded(last.key))) await loadHere(last, node, options);
  } catch (error) {
    log.info('a project was not loaded ahead of its next command', { error: messageOf(error) });
  }
}

/**
 * Such a project is left to its next round, which first puts back the files that a crash has left
 * moved aside or half written. An earlier scan would list them as deleted or changed, and where the
 * file watcher reports late, a periodic round would go by that list.
 */
function awaitsRound(key: string, { jobs }: ReloadOptions): boolean {
  return jobs.all.some(
    ({ terms, stage }) => terms.scan.project.key === key && !hadLastRound(stage),
  );
}

async function isInUse(key: string, { home }: ReloadOptions): Promise<boolean> {
  const file = await whenThere(userFiles.stat(join(storesIn(home.workspaces), key, PROJECT_FILE)));
  return file !== null && Date.now() - file.mtimeMs < IN_USE_MS;
}

async function loadHere(
  { key, root }: { readonly key: string; readonly root: string },
  node: NodeId,
  { files, projects }: ReloadOptions,
): Promise<void> {
  await whenResponsive(root);
  const found = await files.findProject(root, null);
  if (!found.ok || found.value?.key !== key) return;

  const scan = projects.scanRequest(found.value, await settingsOf(found.value));
  await files.survey({ scan, isBusy: false, budget: null, warm: [node], isAheadOfCommand: true });
}
