import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { silentLogger } from '../util/index.ts';
import type { Home } from '../settings/home-paths.ts';
import { ProjectRegistry, TreeJobs } from '../sync/index.ts';

/**
 * Reads, without a daemon, the projects that a node has sent and its jobs whose changes have not
 * all come back.
 */
export function projectRecords({ workspaces }: Home) {
  const folder = join(workspaces, 'jobs');
  const jobs = existsSync(folder) ? new TreeJobs(folder, silentLogger).all : [];
  return {
    projects: new ProjectRegistry(join(workspaces, 'projects.json'), silentLogger).all,
    // No changes are expected with `--no-return`, or from a batch's duplicate of a slow job
    // (`isSecondCopy`).
    pending: jobs.filter(
      ({ returns, stage, terms }) => returns && stage !== 'returned' && !terms.isSecondCopy,
    ),
  };
}
