import {
  bytesOfText,
  type JobId,
  type KeyedQueue,
  type Logger,
  type NodeId,
} from '../../util/index.ts';
import type { RoundRequest, TreeTerms } from '../../sync/thread/origin-interface.ts';
import { SHARED_TREE } from '../../protocol/sync/tree-session.ts';
import type { ProjectRegistry } from '../../sync/origin/project-registry.ts';
import { decisionsOf } from '../../sync/origin/joined-folders.ts';
import { isOldExecutor } from '../../sync/origin/old-executors.ts';
import type { SecretDecisions } from '../../sync/origin/secret-decisions.ts';
import type { TreeJobs } from '../../sync/origin/tree-jobs.ts';
import type { Config } from '../../settings/config-schema.ts';
import type { TreeLink } from '../../sync/thread/tree-channel.ts';
import type { ShippedJobs } from './shipped-jobs.ts';
import { SPARE_MIRROR } from '../thread-interface.ts';
import type { MirrorFiles } from './thread/mirror-operations.ts';

/**
 * The services that the code for mirrors depends on. A mirror is a tree on this machine that stands
 * in for an old executor's tree in rounds (see ../index.ts). A project has one mirror per old
 * executor.
 */
export interface Mirrors {
  /** `withMirrorLock` uses this queue to let one operation at a time work on each mirror. */
  readonly turns: KeyedQueue;
  readonly files: MirrorFiles;
  readonly shipped: ShippedJobs;
  readonly jobs: TreeJobs;
  readonly registry: ProjectRegistry;
  readonly secrets: SecretDecisions;
  readonly config: Pick<Config, 'workspaces' | 'jobs'>;
  /** The folder for copies of files that lose a conflict. */
  readonly conflictsFolder: string;
  readonly log: Logger;
  readonly link: (node: NodeId) => TreeLink | null;
  readonly decoderRefusal: (node: NodeId) => string | null;
}

/**
 * Serialises work on a mirror, so that it can't change while it is sent, and packs apply in their
 * jobs' order.
 */
export const withMirrorLock = <T>(
  { turns }: Mirrors,
  { scan, node }: TreeTerms,
  work: () => Promise<T>,
): Promise<T> => turns.run(`${scan.project.key}.${node}`, work);

/**
 * Finds a job whose changes are still in a tree of that node, from before the node was downgraded.
 */
export function strandedJob({ jobs }: Mirrors, { scan, node }: TreeTerms): JobId | null {
  const jobsThere = jobs.all.filter(
    ({ terms }) => terms.scan.project.key === scan.project.key && terms.node === node,
  );
  return jobsThere.find(({ returns, stage }) => returns && stage !== 'returned')?.job ?? null;
}

export function requestOf(
  mirrors: Mirrors,
  terms: TreeTerms,
  jobs: Pick<RoundRequest, 'jobs' | 'starting'>,
): RoundRequest {
  const { config, conflictsFolder, secrets, registry } = mirrors;
  const { scan, node } = terms;

  // The node may have a real tree, too. Then a spare mirror is used, so that the tree's agreed
  // state stays.
  const link = mirrors.link(node);
  const mayHaveRealTree =
    link === null || !isOldExecutor(link) || strandedJob(mirrors, terms) !== null;

  return {
    ...terms,
    ...jobs,
    kind: 'full',
    isPeriodic: false,
    isThorough: true,
    conflictsFolder,
    scan: { ...scan, secrets: decisionsOf(scan.project, secrets) },
    tree: mayHaveRealTree ? SPARE_MIRROR : SHARED_TREE,
    mayCompress: false,
    foldersNewerThere: registry.productsOn(scan.project, node).map(bytesOfText),
    bytesMax: config.workspaces.quota_bytes,
    shelfBytesMax: config.workspaces.shelf_bytes_max,
  };
}
