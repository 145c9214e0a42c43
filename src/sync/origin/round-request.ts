// Joins all that is demanded of a tree into the one request that the sync thread gets for a round.
import { bytesOfText, type JobId, type NodeId } from '../../util/index.ts';
import type { ThisNode } from '../../mesh/index.ts';
import { SHARED_TREE } from '../../protocol/sync/tree-session.ts';
import type { ScanRequest } from '../thread/executor-interface.ts';
import type {
  RoundJob,
  RoundOutcome,
  RoundProgress,
  RoundRequest,
  TreeTerms,
} from '../thread/origin-interface.ts';
import { isWorthCompressing, type TreeLink } from '../thread/tree-channel.ts';
import { decisionsOf } from './joined-folders.ts';
import type { ProjectRegistry } from './project-registry.ts';
import type { SecretDecisions } from './secret-decisions.ts';
import { hadFinalRound, type TreeJob } from './tree-jobs.ts';

/**
 * The final round of a job shorter than this trusts the file watcher, if other jobs are under way.
 */
const SHORT_JOB_MS = 2000;

type RoundReason =
  /** A job is about to start in this tree. */
  | 'start'
  /** A job is about to start in another tree, and needs what was written in this one. */
  | 'start elsewhere'
  /** A node gets the project although no job is about to start there. Nobody waits for that. */
  | 'first copy'
  /** The node has installed dependencies, and a job is about to start. */
  | 'installed'
  /** Jobs run in the tree, and it is time for their periodic round. */
  | 'tick'
  /** Somebody waits for the changes of a job. */
  | 'end'
  /** The last round of a batch trusted the file watcher, so a thorough one follows. */
  | 'closing'
  /** A batch's second copy of a slow job was stopped, and its changes are not wanted. */
  | 'discard';

export interface Demand {
  readonly terms: TreeTerms;
  readonly why: RoundReason;
  /** Set if a job starts in the tree after this round. */
  readonly starting?: {
    readonly job: JobId;
    readonly isCompared?: boolean | undefined;
    readonly isNamedTest?: boolean | undefined;
    readonly onProgress: (progress: RoundProgress) => void;
    /** Called before the project's next round begins, so that the next round knows of the job. */
    readonly onRoundEnded: (outcome: RoundOutcome) => void;
    /**
     * Set if the terms are a guess at the node's grant. The round gets the node's answers only once
     * this resolves with true; false aborts the round.
     */
    readonly confirmGuess?: (() => Promise<boolean>) | undefined;
  };
  /** Set if the job that is about to start is an item of a batch. The time is monotonic. */
  readonly item?: { readonly batch: string; readonly submittedMs: number } | undefined;
  /**
   * For `end`: how long the request may wait to share another's round, as long as enough jobs wait
   * for a slot.
   */
  readonly lingersMs?: number;
  /** Aborts the round, unless another request shares it. */
  readonly signal?: AbortSignal;
}

export interface DueRound {
  /** The terms of the last job that is about to start, or else of the last demand. */
  readonly terms: TreeTerms;
  readonly demands: readonly Demand[];
  /** The tree's jobs whose changes no full round has brought yet, the oldest first. */
  readonly jobs: readonly TreeJob[];
  readonly link: TreeLink;
  /** Jobs of the project wait for a slot, or run in any of its trees. */
  readonly hasJobsUnderWay: boolean;
}

export interface RequestSources extends Pick<ThisNode, 'config' | 'home'> {
  readonly registry: ProjectRegistry;
  readonly secrets: SecretDecisions;
  /** Whether a container may write into a project's tree; undefined if that is not known. */
  readonly hasContainers?: (node: NodeId, root: string) => boolean | undefined;
}

export function roundRequestOf(due: DueRound, sources: RequestSources): RoundRequest {
  const { config, home, secrets, registry } = sources;
  const { terms, demands, jobs, link } = due;
  const { node, scan } = terms;
  const allTerms = [...jobs, ...demands].map((jobOrDemand) => jobOrDemand.terms);
  const kind = kindOf(due);
  const hasContainers = sources.hasContainers?.(node, scan.project.root);

  return {
    ...terms,
    ...joinedProductTerms(terms, allTerms),
    scan: { ...joinedScan(scan, allTerms), secrets: decisionsOf(scan.project, secrets, node) },
    ...joinedContainerTerms(due, hasContainers === true),
    mayCompress: isWorthCompressing(link),
    kind,
    isPeriodic: isPeriodic(due),
    isAhead: demands.every(({ why }) => why === 'first copy'),
    isThorough: kind === 'overwrite' || needsThoroughScan(due),
    isRetry: isDemandedFor(due, 'end') && !jobs.some(hasEnded),
    jobs: kind === 'overwrite' ? [] : jobs.map(roundJobOf),
    hasContainers: hasContainers ?? registry.imagesAt(scan.project) === node,
    hasDeadLocks: hasDeadLocksBesideFollowers(due) || undefined,
    followsInstall: isDemandedFor(due, 'installed'),
    starting: demands.flatMap(({ starting }) => starting?.job ?? []),
    startsComparison: demands.some(({ starting }) => starting?.isCompared),
    namedTests: demands.flatMap(({ starting }) => (starting?.isNamedTest ? starting.job : [])),
    includedByStarting: demands.flatMap((demand) =>
      demand.starting === undefined ? [] : (demand.terms.scan.typedInclude ?? []),
    ),
    batch: batchOf(due),
    foldersNewerThere: registry.productsOn(scan.project, node).map(bytesOfText),
    bytesMax: config.workspaces.quota_bytes,
    shelfBytesMax: config.workspaces.shelf_bytes_max,
    conflictsFolder: home.conflicts,
  };
}

const isDemandedFor = ({ demands }: DueRound, reason: RoundReason): boolean =>
  demands.some(({ why }) => why === reason);

const isPeriodic = ({ demands }: DueRound): boolean => demands.every(({ why }) => why === 'tick');

const hasEnded = ({ stage }: TreeJob): boolean => stage === 'done' || stage === 'interrupted';

/** A tree removes git's locks by itself only once no job runs, which may be weeks away. */
function hasDeadLocksBesideFollowers({ jobs }: DueRound): boolean {
  const running = jobs.filter((job) => !hasEnded(job));
  const onlyFollowersRun = running.length > 0 && running.every((job) => job.isFollower === true);
  return onlyFollowersRun && jobs.some(({ stage }) => stage === 'interrupted');
}

function kindOf(due: DueRound): RoundRequest['kind'] {
  const isPrivateTree = due.terms.tree !== SHARED_TREE;
  if (isPrivateTree && (isDemandedFor(due, 'start') || isDemandedFor(due, 'discard')))
    return 'overwrite';

  // A live job, such as a dev server, has its changes brought home while it runs.
  const hasChangesToBring = due.jobs.some((job) => hasEnded(job) || job.isLive);
  return isPeriodic(due) && !hasChangesToBring ? 'outward' : 'full';
}

function needsThoroughScan(due: DueRound): boolean {
  if (isDemandedFor(due, 'closing') || isDemandedFor(due, 'installed')) return true;
  const ended = due.jobs.filter(hasEnded);
  if (ended.length === 0) return false;

  const wereAllShort = ended.every(({ sinceMs }) => Date.now() - sinceMs < SHORT_JOB_MS);
  const mayTrustWatcher = wereAllShort && due.hasJobsUnderWay && due.terms.tree === SHARED_TREE;
  return !mayTrustWatcher;
}

/** The batch that a round is counted for, which is that of its oldest ended job if there is one. */
function batchOf({ jobs, demands }: DueRound): TreeTerms['batch'] {
  const cause = jobs.find(hasEnded) ?? jobs[0] ?? demands.find(({ why }) => why === 'closing');
  return cause?.terms.batch;
}

/**
 * Jobs that share a tree get the largest of their limits for ignored files. The node keeps the
 * dependencies that it installs for any of them, and is sent all others that any of them sends.
 */
function joinedProductTerms(
  terms: TreeTerms,
  allTerms: readonly TreeTerms[],
): Pick<TreeTerms, 'budget' | 'prepared' | 'installed'> {
  const largestFirst = allTerms
    .flatMap(({ budget }) => budget ?? [])
    .sort((one, other) => other.bytesMax - one.bytesMax);
  const sentByAny = new Set(allTerms.flatMap(({ installed }) => installed ?? []));
  return {
    budget: largestFirst[0] ?? null,
    prepared: [...new Set(allTerms.flatMap(({ prepared }) => prepared))],
    installed: terms.installed && [...sentByAny].toSorted(),
  };
}

/**
 * Merges the scan requests of jobs that share a tree: it gets what any includes, and omits what all
 * exclude. It also omits what any of them hands over as a result: that is no file of the project.
 */
function joinedScan(scan: ScanRequest, allTerms: readonly TreeTerms[]): ScanRequest {
  const scans = allTerms.map((terms) => terms.scan);
  const typedInclude = [...new Set(scans.flatMap((request) => request.typedInclude ?? []))];
  const isWantedByAnother = (glob: string): boolean =>
    hasTypedExclude(scan, glob) && scans.some((request) => !hasTypedExclude(request, glob));
  const handedOver = [...new Set(scans.flatMap((request) => request.handedOver ?? []))];
  const joinedExclude = (globs: readonly string[] = []): string[] => [
    ...globs.filter((glob) => !isWantedByAnother(glob) && !handedOver.includes(glob)),
    ...handedOver,
  ];

  const addedInclude = typedInclude.filter((glob) => !scan.ship.include.includes(glob));
  const ship = {
    ...scan.ship,
    include: [...scan.ship.include, ...addedInclude],
    exclude: joinedExclude(scan.ship.exclude),
  };
  return {
    ...scan,
    ship,
    typedInclude,
    handedOver,
    typedExclude: joinedExclude(scan.typedExclude),
  };
}

/**
 * A build that starts gets its files. A command without containers would have them removed, so it
 * counts as one with containers while a build or a container may still use them.
 */
function joinedContainerTerms(
  { terms, demands, jobs }: DueRound,
  hasContainers: boolean,
): Pick<TreeTerms, 'containerWork' | 'imageArchs'> {
  const build = demands.find(
    (one) => one.starting !== undefined && (one.terms.containerWork ?? 'other') !== 'other',
  );
  if (build !== undefined)
    return { containerWork: build.terms.containerWork, imageArchs: build.terms.imageArchs };

  const running = jobs.find((job) => job.stage === 'running' && job.terms.containerWork);
  const isInUse = running !== undefined || hasContainers;
  const { imageArchs } = running?.terms ?? terms;
  return { containerWork: isInUse ? 'other' : terms.containerWork, imageArchs };
}

const hasTypedExclude = ({ typedExclude = [] }: ScanRequest, glob: string): boolean =>
  typedExclude.includes(glob);

/** A job's record has all that the sync thread needs of it, but for what its terms say. */
export function roundJobOf({ terms, ...job }: TreeJob): RoundJob {
  return {
    ...job,
    outputs: job.isFailedTry === true ? [] : job.outputs,
    included: terms.scan.typedInclude,
    doesBuildRunHere: terms.doesBuildRunHere,
    stage: hadFinalRound(job.stage) ? 'done' : job.stage,
  };
}
