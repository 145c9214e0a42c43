// A round can't tell which job has made a change. The changes of a run of `compare` are all held, and
// those of other jobs come home, so such a run never shares a tree with another job.
import { SHARED_TREE } from '../../../protocol/sync/tree-session.ts';
import type { NodeId } from '../../../util/index.ts';
import type { JobProject } from '../job-project.ts';
import type { TreeJob } from '../tree-jobs.ts';
import type { JobStartsOptions, LeasedJob } from './start-types.ts';

export interface WantedTree {
  readonly node: NodeId;
  readonly scanned: JobProject;
  /** The other jobs that have asked for the same shared tree, and have not started yet. */
  readonly starting: readonly LeasedJob[];
}

const jobsInSharedTree = (
  { jobs }: Pick<JobStartsOptions, 'jobs'>,
  { node, scanned }: WantedTree,
): TreeJob[] => jobs.inTree({ scan: scanned.scan, node, tree: SHARED_TREE });

/** Whether a run of `compare` needs a snapshot, since the shared tree has the work of other jobs. */
export function needsSnapshot(
  options: Pick<JobStartsOptions, 'jobs' | 'registry'>,
  wanted: WantedTree,
): boolean {
  const { registry } = options;
  const { node, scanned, starting } = wanted;
  const { project, containers } = scanned;
  // The run could overwrite the only copy of a build.
  const hasProducts =
    registry.productsOn(project, node).length > 0 && !registry.areProductsOfChecks(project);
  // A container may write into the tree after its job has ended.
  if (hasProducts || containers !== null || starting.length > 0) return true;
  return jobsInSharedTree(options, wanted).some(({ stage }) => stage !== 'returned');
}

/** Whether a run of `compare` is about to start in the shared tree, or runs there. */
export const isTakenByComparison = (
  options: Pick<JobStartsOptions, 'jobs'>,
  wanted: WantedTree,
): boolean =>
  wanted.starting.some(({ spec }) => spec.compared === true) ||
  jobsInSharedTree(options, wanted).some(
    ({ isCompared, stage }) => isCompared === true && stage === 'running',
  );
