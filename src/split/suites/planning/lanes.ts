// Follows the nodes of a split call while its parts run: which still get parts, how fast each has
// turned out to be, and when it will be free.
import { sumOf, totalOf } from '../../../util/index.ts';
import type { CallHistory } from '../call-history.ts';
import type { Schedule } from '../test-runner.ts';
import { costOf, idsOf, type Piece } from './pieces.ts';
import { divide, type Lane, nextPart } from './shares.ts';
import type { Part, SuiteNode } from './suite-nodes.ts';

/** An overdue part is assumed to need this fraction of its delay so far to finish. */
const OVERDUE_SHARE = 0.5;
/**
 * At least this fraction of a part's time counts as work, however long the test runner's start is
 * estimated to take.
 */
const WORK_SHARE_MIN = 0.2;
/**
 * While costs are only guessed, a node must have run this many units before its measured speed is
 * trusted.
 */
const SAMPLE_UNITS_MIN = 8;
/** The time that even an idle cluster is assumed to need to begin a part. */
const CLUSTER_START_MS = 1000;
/** A part that is this late in a cluster's queue is not counted on any more. */
const QUEUED_MS_MAX = 2000;
/** The same for any other wait, as for a slot, for files or for dependencies. */
const PREPARING_MS_MAX = 20_000;
/**
 * A part that is due hands back what it has not begun, if that is this fraction of its work and
 * takes as long as this many test runner starts. Less would not pay for the further parts.
 *
 * A part can't see whether another node is free. If the whole suite takes longer than last time, all
 * parts are late, and each would pay a start for nothing. So the fraction is reached only by a part
 * that takes 1.5 times as long as planned, which is more than a machine varies from run to run.
 */
const LATE_SHARE_MIN = 1 / 3;
const LATE_STARTS_MIN = 4;

export class Lanes {
  readonly all: readonly SuiteNode[];
  /** How long the test runner takes to start. */
  readonly startMs: number;
  /** Whether the costs come from an earlier run. */
  readonly areCostsKnown: boolean;
  #active: readonly SuiteNode[];

  constructor(nodes: readonly SuiteNode[], startMs: number, areCostsKnown: boolean) {
    this.all = nodes;
    this.startMs = startMs;
    this.areCostsKnown = areCostsKnown;
    this.#active = nodes;
  }

  /** The nodes that still get parts. */
  get active(): readonly SuiteNode[] {
    return this.#active;
  }

  useOnly(node: SuiteNode): void {
    this.#active = [node];
  }

  useThisNodeToo(): void {
    this.#active = this.all.filter((node) => node.isHere || this.#active.includes(node));
  }

  /**
   * A cluster also loses its free places, where the units would meet the same trouble. If no node
   * is left, the first one that has not been tried takes their place.
   */
  drop(node: SuiteNode, triedNames: ReadonlySet<string>): void {
    const others = this.#active.filter(({ id, part }) => id !== node.id || part !== null);
    const untried = this.all.filter(({ name }) => !triedNames.has(name));
    this.#active = others.length > 0 ? others : untried.slice(0, 1);
  }

  laneOf(node: SuiteNode): Lane {
    const { part, width, isHere } = node;
    const nowMs = performance.now();
    const speed = this.#speedOf(node);
    const hasBegun = node.done.length > 0 || part?.output.beganMs != null;
    const launchMs = node.isCluster && part?.output.beganMs == null ? CLUSTER_START_MS : 0;
    const waitMs = launchMs + (hasBegun ? 0 : Math.max(0, node.readyMs - nowMs));
    if (part === null) return { speed, width, isHere, freeInMs: waitMs };

    const costMs = costOf(part.pieces);
    const workedMs = nowMs - (part.output.beganMs ?? nowMs) - this.startMs;
    const leftMs = costMs / speed - workedMs;
    if (leftMs >= 0) return { speed, width, isHere, freeInMs: waitMs + leftMs };

    // The part is overdue, so the node is at best as fast as if the part ended now.
    return { speed: costMs / workedMs, width, isHere, freeInMs: -leftMs * OVERDUE_SHARE };
  }

  /** How long these nodes need to finish their running parts and the pending pieces. */
  endMs(nodes: readonly SuiteNode[], pending: readonly Piece[]): number {
    const lanes = nodes.map((node) => this.laneOf(node));
    const shares = divide(pending, lanes, this.startMs);

    const shareEndsMs = shares.map(({ pieces, endMs }) => (pieces.length === 0 ? 0 : endMs));
    const busyLanes = lanes.filter((_, at) => nodes[at]?.part !== null);
    return Math.max(...shareEndsMs, ...busyLanes.map(({ freeInMs }) => freeInMs));
  }

  nextPart(node: SuiteNode, pending: readonly Piece[]): Piece[] {
    const others = this.#active
      .filter((other) => other !== node && !isStuck(other))
      .map((other) => this.laneOf(other));
    const isMeasured = this.areCostsKnown && (node.done.length > 0 || node.isSpeedMeasured);
    const startMs = this.startMs + (node.isCluster ? CLUSTER_START_MS : 0);
    return nextPart(pending, this.laneOf(node), others, { startMs, isMeasured });
  }

  /**
   * The schedule of a node's next part. There is none if nobody could take over, if the costs are
   * only guessed, or if units of the part can't run apart.
   *
   * Only a node's first part gets one. Later parts are sized by the speed that the node has just
   * shown. They are also short, and would look late merely because loading the project's code takes
   * longer than `startMs`, which is measured without it.
   * @param pending with the part's pieces
   */
  scheduleOf(
    node: SuiteNode,
    pieces: readonly Piece[],
    pending: readonly Piece[],
  ): Schedule | undefined {
    const hasTies = pieces.some(({ units }) => units.length > 1);
    if (this.#active.length === 1 || !this.areCostsKnown || hasTies) return undefined;
    if (node.done.length > 0) return undefined;

    const speed = this.#speedOf(node);
    const costMs = costOf(pieces);
    return {
      dueMs: Math.max(this.endMs(this.#active, pending), this.startMs + costMs / speed),
      costsMs: pieces.map((piece) => Math.ceil(piece.costMs)),
      lateCostMs: Math.max(LATE_SHARE_MIN * costMs, LATE_STARTS_MIN * this.startMs * speed),
    };
  }

  /**
   * The parts that have not begun in time, and that the free machines at hand should take over.
   * These take one part, or as much work as they do in the time that has been waited. So the others
   * keep their place in the queue, and a long wait still needs only a few starts here.
   */
  partsToReclaim(): Part[] {
    const free = this.#active.filter(({ part, isCluster }) => part === null && !isCluster);
    const takers = free.filter(({ isHere, done }) => isHere || done.length > 0);
    if (takers.length === 0) return [];
    const speed = sumOf(takers, (node) => this.#speedOf(node));

    // The last parts to be submitted are the last in the queue.
    const stuck = this.#active.filter(isStuck).flatMap(({ part }) => part ?? []);
    const candidates = stuck.filter(({ reclaimedMs }) => reclaimedMs === undefined).toReversed();
    let costMs = 0;
    return candidates.filter(({ pieces, submittedMs }, at) => {
      costMs += costOf(pieces);
      return at === 0 || costMs / speed <= performance.now() - submittedMs;
    });
  }

  /** @param ran the time of each unit, as the test runner reports it */
  notePart(
    node: SuiteNode,
    pieces: readonly Piece[],
    tookMs: number,
    ran: ReadonlyMap<string, number>,
  ): void {
    const workMs = Math.max(1, tookMs - this.startMs, tookMs * WORK_SHARE_MIN);
    const reportedMs = new Map(idsOf(pieces).map((id) => [id, Math.max(0, ran.get(id) ?? 0)]));
    const msByUnit = divideWork(workMs, reportedMs, node.width);
    node.done.push({ costMs: costOf(pieces), workMs, msByUnit });
  }

  /** The unit costs and node speeds that this run has measured, relative to the first node. */
  get learned(): Pick<CallHistory, 'costs_ms' | 'speeds'> {
    const [first] = this.all;
    const learned: Pick<CallHistory, 'costs_ms' | 'speeds'> = { costs_ms: [], speeds: {} };

    for (const node of this.all) {
      const speed = this.#speedOf(node) / this.#speedOf(first ?? node);
      learned.speeds[node.id] = node.isCluster ? speed / node.width : speed;
      for (const [id, ms] of node.done.flatMap(({ msByUnit }) => [...msByUnit]))
        learned.costs_ms.push([id, Math.ceil(ms * speed)]);
    }
    return learned;
  }

  /** The cost that a node completes per millisecond. */
  #speedOf(node: SuiteNode): number {
    const { done, expectedSpeed } = node;
    const doneUnits = sumOf(done, ({ msByUnit }) => msByUnit.size);
    const isReliable = done.length > 0 && (this.areCostsKnown || doneUnits >= SAMPLE_UNITS_MIN);
    if (isReliable) return doneCostMsOf(node) / doneWorkMsOf(node);

    // Otherwise the expected speed is corrected by how far all nodes together have missed theirs.
    const expectedCostMs = sumOf(this.all, (one) => one.expectedSpeed * doneWorkMsOf(one));
    if (expectedCostMs === 0) return expectedSpeed;
    return (expectedSpeed * sumOf(this.all, doneCostMsOf)) / expectedCostMs;
  }
}

/**
 * Whether the node's part should have begun by now. A part here only waits for the slot that
 * another call of the same command has borrowed, and without this node the call would have to run
 * whole.
 */
function isStuck({ part, isHere, isCluster, readyMs }: SuiteNode): boolean {
  if (isHere || part === null || part.output.beganMs !== null) return false;

  const nowMs = performance.now();
  const lateInQueueMs = nowMs - Math.max(part.output.queuedMs ?? nowMs, readyMs);
  const isLateInQueue = isCluster && lateInQueueMs >= QUEUED_MS_MAX;
  return isLateInQueue || nowMs - part.submittedMs >= PREPARING_MS_MAX;
}

const doneCostMsOf = ({ done }: SuiteNode): number => sumOf(done, ({ costMs }) => costMs);
const doneWorkMsOf = ({ done }: SuiteNode): number => sumOf(done, ({ workMs }) => workMs);

/**
 * Divides a part's work time among its units. Test runners don't count the time to load a unit, so
 * unreported time is divided evenly. If units ran in parallel, all their times are scaled down by
 * the same factor.
 */
function divideWork(
  workMs: number,
  reportedMs: ReadonlyMap<string, number>,
  width: number,
): Map<string, number> {
  const unitCount = reportedMs.size;
  const allReportedMs = totalOf([...reportedMs.values()]);
  const loadMs = Math.max(0, workMs * Math.min(width, unitCount) - allReportedMs) / unitCount;

  const allMs = allReportedMs + loadMs * unitCount;
  return new Map([...reportedMs].map(([id, ms]) => [id, ((ms + loadMs) * workMs) / allMs]));
}
