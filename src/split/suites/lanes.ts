// Tracks the nodes of a split call, and decides which units go into the next part. A cost is the
// time that a unit adds to a run on the first node, which is this one if it takes part. A speed is
// relative to that node.
import { append, MS_PER_SECOND } from '../../util/index.ts';
import type { ExplainReport, StatusReport } from '../../client/types.ts';
import type { StartedPart } from './part-jobs.ts';
import type { Suite, Unit } from './test-runner.ts';
import type { CallHistory } from './suite-history.ts';

/**
 * A node's first part is this fraction of its planned work, so a node at half its speed still ends
 * in time.
 */
const FIRST_SHARE = 2 / 3;
/**
 * The rest of a node's work becomes a separate part only if it takes as long as this many test
 * runner starts.
 */
const REST_STARTS_MIN = 2;
/**
 * The same once costs and speed are measured, when the rest only guards against surprises. A
 * further part costs more than a start, since the test runner loads the project's code again, so
 * only a long suite can afford that guard.
 */
const MEASURED_REST_STARTS_MIN = 30;
/** From this use of its processor on, a node is not expected to be as fast as in earlier runs. */
const BUSY_PERCENT = 50;
/** The names of a part's units must fit into one line, and into one pattern of ctest. */
const PART_CHARS_MAX = 28_000;
const UNIT_EXTRA_CHARS = 6;

/** Units that go into one part together. */
export interface Piece {
  readonly units: readonly Unit[];
  readonly costMs: number;
  readonly hasFailed: boolean;
  /** A result from another node would not count. */
  readonly staysHere: boolean;
}

/**
 * A node as the planner sees it: its relative speed, and how long until it can begin another part.
 */
interface Lane {
  readonly speed: number;
  /** How many units the test runner runs at once on that node. */
  readonly width: number;
  readonly freeInMs: number;
  readonly isHere: boolean;
}

const costOf = (pieces: readonly Piece[]): number =>
  pieces.reduce((sum, { costMs }) => sum + costMs, 0);
export const unitsOf = (pieces: readonly Piece[]): Unit[] => pieces.flatMap(({ units }) => units);

/**
 * Sorts the pieces that only this node may run first, then those that failed last time, then the
 * longest.
 */
export const byPriority = (pieces: readonly Piece[]): Piece[] =>
  pieces.toSorted(
    (a, b) =>
      Number(b.staysHere) - Number(a.staysHere) ||
      Number(b.hasFailed) - Number(a.hasFailed) ||
      b.costMs - a.costMs,
  );

/** Joins the units that can't run apart. */
export function groupsOf(units: readonly Unit[]): Unit[][] {
  const groups = new Map<string | Unit, Unit[]>();
  for (const unit of units) append(groups, unit.tie ?? unit, unit);
  return [...groups.values()];
}

export const listOfNames = (nodes: readonly { readonly name: string }[]): string =>
  new Intl.ListFormat('en-GB').format(nodes.map(({ name }) => name));

/**
 * Gives each piece to the lane that would end it first (Graham's list scheduling). The first lane
 * wins a tie.
 */
function assign(pieces: readonly Piece[], lanes: readonly Lane[], startMs: number) {
  const loads = lanes.map(({ speed, freeInMs, isHere }) => ({
    speed,
    isHere,
    endMs: freeInMs + startMs,
    share: new Array<Piece>(),
  }));
  const here = loads.find(({ isHere }) => isHere);
  for (const piece of pieces) {
    const endWith = ({ endMs, speed }: (typeof loads)[number]): number =>
      endMs + piece.costMs / speed;
    const earliest = loads.reduce((least, load) => (endWith(load) < endWith(least) ? load : least));
    const best = piece.staysHere ? (here ?? earliest) : earliest;
    best.endMs = endWith(best);
    best.share.push(piece);
  }
  const ends = loads.map(({ share, endMs }) => (share.length === 0 ? 0 : endMs));
  return { shares: loads.map(({ share }) => share), endMs: Math.max(...ends) };
}

/**
 * The next part for a node that is free; empty if others will do the rest sooner.
 * @param isMeasured whether the costs and the node's speed were measured
 */
export function nextPart(
  pending: readonly Piece[],
  own: Lane,
  others: readonly Lane[],
  { startMs, isMeasured }: { readonly startMs: number; readonly isMeasured: boolean },
): Piece[] {
  const [share = []] = assign(pending, [own, ...others], startMs).shares;
  const first = takeWhile(share, FIRST_SHARE * costOf(share), ({ costMs }) => costMs);
  const rest = share.slice(first.length);
  const restMsMin = (isMeasured ? MEASURED_REST_STARTS_MIN : REST_STARTS_MIN) * startMs;
  const isRestSmall = costOf(rest) / own.speed < restMsMin || unitsOf(rest).length < own.width;
  const charsOf = ({ units }: Piece): number =>
    units.reduce((sum, { id }) => sum + id.length + UNIT_EXTRA_CHARS, 0);
  return takeWhile(isRestSmall || others.length === 0 ? share : first, PART_CHARS_MAX, charsOf);
}

/** The first pieces, up to the one that reaches the bound. */
function takeWhile(
  pieces: readonly Piece[],
  bound: number,
  sizeOf: (piece: Piece) => number,
): Piece[] {
  let sum = 0;
  const last = pieces.findIndex((piece) => (sum += sizeOf(piece)) >= bound);
  return pieces.slice(0, last < 0 ? undefined : last + 1);
}

/**
 * Divides a part's work time among its units. Test runners don't count the time to load a unit, so
 * unreported time is divided evenly. If units ran in parallel, all their times are scaled down by
 * the same factor.
 */
function sharesOfTime(reportedMs: readonly number[], workMs: number, width: number): number[] {
  const sum = reportedMs.reduce((all, ms) => all + ms, 0);
  const extraMs =
    Math.max(0, workMs * Math.min(width, reportedMs.length) - sum) / reportedMs.length;
  return reportedMs.map((ms) => ((ms + extraMs) * workMs) / (sum + extraMs * reportedMs.length));
}

/** An overdue part is assumed to need this fraction of its delay so far to finish. */
const OVERDUE_SHARE = 0.5;
/**
 * At least this fraction of a part's time counts as work, however long the runner's start is
 * estimated to take.
 */
const WORK_SHARE_MIN = 0.2;
/**
 * While costs are only guessed, a node must have run this many units before its measured speed is
 * trusted.
 */
const SAMPLE_UNITS_MIN = 8;

export interface Part extends StartedPart {
  readonly pieces: readonly Piece[];
  readonly submittedMs: number;
  isTakenBack?: boolean;
}

export interface Node {
  readonly id: string;
  readonly name: string;
  readonly isHere: boolean;
  readonly width: number;
  /** The node's expected speed, from earlier runs or else from its cores. */
  readonly expected: number;
  /** An earlier run has measured that speed, and nothing else keeps the node busy now. */
  readonly isSpeedMeasured: boolean;
  /** When the node is expected to have the project's files and a free slot. */
  readonly readyMs: number;
  /** The build folders here that the tests may use, and that don't travel to the node. */
  readonly lackedBuilds: readonly string[];
  part: Part | null;
  readonly done: {
    readonly costMs: number;
    readonly workMs: number;
    readonly times: Map<string, number>;
  }[];
}

/** On this node, one job and some use of the processor are the split run's own. */
function hasOtherWork(
  { jobs_running: jobs, cpu_percent: cpuPercent }: StatusReport['nodes'][number],
  isHere: boolean,
) {
  if (isHere) return (jobs ?? 0) > 1;
  return (jobs ?? 0) > 0 || (cpuPercent ?? 0) >= BUSY_PERCENT;
}

/**
 * The nodes that automatic routing would take, this one first. `slowness`: the time there divided
 * by that here.
 */
export function nodesOf(
  explained: ExplainReport,
  status: StatusReport,
  suite: Suite,
  history: CallHistory,
): Node[] {
  // If the user has ruled this node out, the other nodes' own builds are the ones that were asked
  // for.
  const usesBuildsHere =
    suite.buildsOnEachNode !== true &&
    explained.candidates.some(({ id }) => id === status.local_node);
  const nodes = explained.candidates.flatMap(
    ({ id, name, slowness, slowness_source, terms, lacked_builds }): Node[] => {
      const member = status.nodes.find((one) => one.id === id);
      const isHere = id === status.local_node;
      if (suite.needsOwnPath === true && member?.other_paths === true && !isHere) return [];
      const byRouting = suite.isParallel || slowness_source === 'history' ? 1 / slowness : 1;
      // A part that runs here borrows the slot of the split run's own job.
      const waitMs = isHere
        ? 0
        : ((terms['sync'] ?? 0) + (terms['queue_wait'] ?? 0)) * MS_PER_SECOND;
      const width = suite.isParallel ? (member?.cores ?? 1) : 1;
      const lackedBuilds = usesBuildsHere ? (lacked_builds ?? []) : [];
      const isBusy = member !== undefined && hasOtherWork(member, isHere);
      const speed = {
        expected: history.speeds[id] ?? byRouting,
        isSpeedMeasured: id in history.speeds && !isBusy,
      };
      const known = { id, name, isHere, width, lackedBuilds, ...speed };
      return [{ ...known, readyMs: performance.now() + waitMs, part: null, done: [] }];
    },
  );
  return nodes.toSorted((a, b) => Number(b.isHere) - Number(a.isHere));
}

const sumOf = <T>(items: readonly T[], value: (item: T) => number): number =>
  items.reduce((sum, item) => sum + value(item), 0);

export class Lanes {
  readonly all: readonly Node[];
  /** The nodes that still get parts. */
  active: readonly Node[];
  /** How long the test runner takes to start. */
  readonly startMs: number;
  /** Whether the costs come from an earlier run. */
  readonly areCostsKnown: boolean;

  constructor(nodes: readonly Node[], startMs: number, areKnown: boolean) {
    this.all = nodes;
    this.active = nodes;
    this.startMs = startMs;
    this.areCostsKnown = areKnown;
  }

  /**
   * The cost that a node completes per millisecond. Without enough data, it is estimated from all
   * finished parts.
   */
  #speedOf({ done, expected }: Node): number {
    const isReliable =
      this.areCostsKnown || sumOf(done, ({ times }) => times.size) >= SAMPLE_UNITS_MIN;
    if (isReliable && done.length > 0)
      return sumOf(done, ({ costMs }) => costMs) / sumOf(done, ({ workMs }) => workMs);
    const workMs = sumOf(
      this.all,
      (node) => node.expected * sumOf(node.done, (part) => part.workMs),
    );
    return workMs === 0
      ? expected
      : (expected * sumOf(this.all, (node) => sumOf(node.done, (part) => part.costMs))) / workMs;
  }

  laneOf(node: Node): Lane {
    const { part, width, isHere } = node;
    const nowMs = performance.now();
    const speed = this.#speedOf(node);
    const waitMs =
      node.done.length > 0 || part?.output.beganMs != null ? 0 : Math.max(0, node.readyMs - nowMs);
    if (part === null) return { speed, width, isHere, freeInMs: waitMs };
    const ranMs = nowMs - (part.output.beganMs ?? nowMs) - this.startMs;
    const leftMs = costOf(part.pieces) / speed - ranMs;
    if (leftMs >= 0) return { speed, width, isHere, freeInMs: waitMs + leftMs };
    return { speed: costOf(part.pieces) / ranMs, width, isHere, freeInMs: -leftMs * OVERDUE_SHARE };
  }

  /** How long these nodes need to finish their running parts and the pending pieces. */
  endMs(nodes: readonly Node[], pending: readonly Piece[]): number {
    const lanes = nodes.map((node) => this.laneOf(node));
    const busy = lanes.filter((_, at) => nodes[at]?.part !== null).map(({ freeInMs }) => freeInMs);
    return Math.max(assign(pending, lanes, this.startMs).endMs, ...busy);
  }

  nextPart(node: Node, pending: readonly Piece[]): Piece[] {
    const others = this.active.filter((other) => other !== node).map((other) => this.laneOf(other));
    const isMeasured = this.areCostsKnown && (node.done.length > 0 || node.isSpeedMeasured);
    return nextPart(pending, this.laneOf(node), others, { startMs: this.startMs, isMeasured });
  }

  /**
   * Notes a part that ran to its end.
   * @param ran the time of each unit, as the runner reports it
   */
  note(
    node: Node,
    pieces: readonly Piece[],
    tookMs: number,
    ran: ReadonlyMap<string, number>,
  ): void {
    const workMs = Math.max(1, tookMs - this.startMs, tookMs * WORK_SHARE_MIN);
    const ids = unitsOf(pieces).map(({ id }) => id);
    const reportedMs = ids.map((id) => Math.max(0, ran.get(id) ?? 0));
    const shares = sharesOfTime(reportedMs, workMs, node.width);
    node.done.push({
      costMs: costOf(pieces),
      workMs,
      times: new Map(ids.map((id, at) => [id, shares[at] ?? 0])),
    });
  }

  /** The unit costs and node speeds that this run has measured, relative to the first node. */
  get learned(): Pick<CallHistory, 'costs_ms' | 'speeds'> {
    const [first] = this.all;
    const speedOf = (node: Node): number => this.#speedOf(node) / this.#speedOf(first ?? node);
    const costs = this.all.flatMap((node) =>
      node.done.flatMap(({ times }) =>
        [...times].map(([id, ms]): [string, number] => [id, Math.ceil(ms * speedOf(node))]),
      ),
    );
    return {
      costs_ms: costs,
      speeds: Object.fromEntries(this.all.map((node) => [node.id, speedOf(node)])),
    };
  }
}
