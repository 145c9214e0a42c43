// A starting job must see what earlier ones have written, also if they ran in another tree.
import { SHARED_TREE } from '../../../protocol/sync/tree-session.ts';
import type { NodeId } from '../../../util/index.ts';
import type { TreeTerms } from '../../thread/origin-interface.ts';
import type { Demand } from '../round-request.ts';
import type { JobStartsOptions } from './start-types.ts';

interface OwnTree {
  readonly projectKey: string;
  readonly node: NodeId;
  readonly isShared: boolean;
}

/**
 * Before a job starts, fetches what the project's jobs have written in its shared trees elsewhere.
 * @param own names the tree of the job that starts
 * @returns a notice for each node on which a job runs and whose round failed; null if there is no
 *   such tree
 */
export async function syncOtherTrees(
  { rounds, jobs }: Pick<JobStartsOptions, 'rounds' | 'jobs'>,
  own: OwnTree,
  item: Demand['item'],
): Promise<string[] | null> {
  const isOtherSharedTree = ({ scan, node, tree }: TreeTerms): boolean =>
    scan.project.key === own.projectKey &&
    tree === SHARED_TREE &&
    (node !== own.node || !own.isShared);
  // Nothing of a compared run is wanted, and a round would take back what it has written so far.
  const jobsElsewhere = jobs.all.filter(
    ({ terms, stage, isCompared }) =>
      isOtherSharedTree(terms) && isCompared !== true && stage !== 'returned',
  );
  const latestTermsByNode = new Map(jobsElsewhere.map(({ terms }) => [terms.node, terms]));
  if (latestTermsByNode.size === 0) return null;

  const notices = [...latestTermsByNode.values()].map(async (terms) => {
    const hasRunningJob = jobsElsewhere.some(
      (job) => job.terms.node === terms.node && job.stage === 'running',
    );
    const { fault } = await rounds.run({ terms, why: 'start elsewhere', item });
    if (fault === null || !hasRunningJob) return [];
    const why = fault.code === 'away' ? 'that node does not answer' : fault.message;
    return [`what commands on ${terms.nodeName} have written lately may be missing: ${why}`];
  });
  return (await Promise.all(notices)).flat();
}
