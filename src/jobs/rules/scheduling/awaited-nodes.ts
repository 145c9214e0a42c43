// People leave background jobs and `map` alone, so these outwait an absence of the only nodes that
// can take them. The caller of any other job is at hand, and is better served by a refusal.
import { MINUTE_MS, namesOf, type NodeId, RecentMap } from '../../../util/index.ts';
import { reasonsText } from '../../../protocol/jobs/refusal-reasons.ts';
import type { Rejection } from './candidate.ts';
import { type OriginJob, termsOf } from './job-table.ts';
import { hasOnlyMismatch } from './node-objections.ts';
import type { OriginState } from './origin-state.ts';

const LOST_LINKS_MAX = 1024;

/** For how long on end a node may be away. */
interface Patience {
  readonly ms: number;
  readonly text: string;
}

const OF_BACKGROUND_JOB: Patience = { ms: 12 * 60 * MINUTE_MS, text: '12 hours' };
const OF_MAP: Patience = { ms: 10 * MINUTE_MS, text: '10 minutes' };

export interface Absence {
  /** All of the nodes have been away for too long. */
  readonly isOver: boolean;
  /** Why the job waits or, once that is over, why it is refused. */
  readonly text: string;
}

export class AwaitedNodes {
  readonly #shared: OriginState;
  readonly #linkLostAtMs = new RecentMap<NodeId, number>(LOST_LINKS_MAX);

  constructor(shared: OriginState) {
    this.#shared = shared;
  }

  noteLinkLost(node: NodeId, nowMs: number): void {
    this.#linkLostAtMs.set(node, nowMs);
  }

  linkLostAtMs(node: NodeId): number | undefined {
    return this.#linkLostAtMs.get(node);
  }

  /** A drained node that the job waits for, without a limit; null if there is none. */
  drainedNode(job: OriginJob, rejected: readonly Rejection[]): Rejection | null {
    const isAwaited = ({ id, drained }: Rejection): boolean =>
      drained === true && (job.wasPlaceable || this.#shared.nodesOfMap(job).has(id));
    return rejected.find(isAwaited) ?? null;
  }

  /** Null unless the job outwaits absences, and one is all that keeps a node of its own from it. */
  absence(job: OriginJob, rejected: readonly Rejection[], nowMs: number): Absence | null {
    const patience = this.#patienceOf(job);
    if (patience === null) return null;

    const mayComeBack = ({ id }: Rejection): boolean =>
      patience !== OF_MAP || this.#shared.nodeView(id)?.isDownOnRequest !== true;
    // A background job that was accepted before one of the two was upgraded waits for the other.
    const awaitsUpgrade = ({ id, reasons }: Rejection): boolean =>
      patience === OF_BACKGROUND_JOB && hasOnlyMismatch(this.#shared.nodeView(id), reasons);
    const away = rejected.filter(
      (node) =>
        (this.#isAway(node) || awaitsUpgrade(node)) &&
        mayComeBack(node) &&
        this.#couldTake(node.id, job),
    );
    if (away.length === 0) return null;

    const awaited = away.filter(
      ({ id }) => nowMs - this.#awaySinceMs(id, job, nowMs) < patience.ms,
    );
    const outdated = awaited.find(awaitsUpgrade);
    if (outdated !== undefined)
      return {
        isOver: false,
        text: `waits for ${outdated.name}, which ${reasonsText(outdated.reasons)}`,
      };
    return awaited.length === 0
      ? { isOver: true, text: refusalText(away, patience) }
      : { isOver: false, text: waitText(awaited, patience) };
  }

  #patienceOf(job: OriginJob): Patience | null {
    // Somebody waits for the end of this daemon, and so for that of its jobs.
    if (this.#shared.options.isGoingDownForGood?.() === true) return null;
    if (this.#shared.options.endsWithClient?.(job.submission.job) === false)
      return OF_BACKGROUND_JOB;
    const mayHaveBegun = this.#shared.nodesOfMap(job).size > 0 || isRestored(job);
    return termsOf(job).map !== undefined && mayHaveBegun ? OF_MAP : null;
  }

  /** The memory that a node had free before it went says nothing. */
  #isAway({ id, reasons }: Rejection): boolean {
    const hasLeft =
      this.#shared.nodeView(id)?.state === 'left' || this.#shared.options.isMember?.(id) === false;
    const lasting = reasons.filter(({ code }) => code !== 'memory');
    return !hasLeft && lasting.length > 0 && isOnlyAway({ reasons: lasting });
  }

  #couldTake(node: NodeId, job: OriginJob): boolean {
    if (isRestored(job) || this.#shared.nodesOfMap(job).has(node)) return true;
    return job.firstCandidates?.includes(node) === true;
  }

  /** The link of a node that has just fallen silent is not closed yet. */
  #awaySinceMs(node: NodeId, job: OriginJob, nowMs: number): number {
    if (this.#shared.nodeView(node)?.reachable === true) return nowMs;
    return this.#linkLostAtMs.get(node) ?? job.impossibleSinceMs ?? nowMs;
  }
}

export const isOnlyAway = ({ reasons }: Pick<Rejection, 'reasons'>): boolean =>
  reasons.every(({ code }) => code === 'state' || code === 'unreachable');

/** The journal does not say which nodes could take the job of an earlier daemon, so any may have. */
const isRestored = ({ wasPlaceable, firstCandidates }: OriginJob): boolean =>
  wasPlaceable && firstCandidates === undefined;

const namesOfNodes = (nodes: readonly Rejection[]): string =>
  namesOf(nodes.map(({ name }) => name));

function waitText(nodes: readonly Rejection[], { text: limit }: Patience): string {
  return nodes.length === 1
    ? `waits for ${namesOfNodes(nodes)}, which is unreachable, until it has been away for ${limit}`
    : `waits for one of ${namesOfNodes(nodes)}, which are unreachable, until they have been away for ${limit}`;
}

function refusalText(nodes: readonly Rejection[], { text: limit }: Patience): string {
  const verb = nodes.length === 1 ? 'has' : 'have';
  return `${namesOfNodes(nodes)} ${verb} been away for ${limit}, and no other node can take it; nothing ran`;
}
