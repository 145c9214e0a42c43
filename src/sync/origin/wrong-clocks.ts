import { type NodeId, RecentMap } from '../../util/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { RECHECK_MS } from './installs/installs.ts';
import type { JobProject } from './job-project.ts';
import { PROJECTS_MAX } from './project-registry.ts';

export class WrongClocks {
  readonly #found = new RecentMap<string, { why: string; atMs: number }>(PROJECTS_MAX);

  note({ project }: JobProject, node: NodeId, why: string): void {
    this.#found.set(`${node} ${project.key}`, { why, atMs: nowMs() });
  }

  whyAvoided(job: JobProject, node: NodeId): string | null {
    const found = this.#found.get(`${node} ${job.project.key}`);
    if (found === undefined || nowMs() - found.atMs > RECHECK_MS) return null;
    return mayStayHere(job) ? found.why : null;
  }
}

/** False for a job that its user has placed, or that can't run here. */
export const mayStayHere = ({ acceptsOtherPackages, toolsOfOthers = [] }: JobProject): boolean =>
  !acceptsOtherPackages && toolsOfOthers.length === 0;
