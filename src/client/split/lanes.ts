/** The nodes of a split run: what each is doing, and how fast it has turned out to be. */
import { MS_PER_SECOND } from '../../util/index.ts';
import type { ExplainReport, StatusReport } from '../types.ts';
import type { Started } from './part-jobs.ts';
import { costOf, deal, nextPart, sharesOfTime, unitsOf, type Lane, type Piece } from './plan.ts';
import type { Runner } from './runner.ts';
import type { SuiteHistory } from './suite-history.ts';

/** A part that is overdue is taken to need this share of its delay again. */
const OVERDUE_SHARE = 0.5;
/** However long a start was thought to take, this share of a part's time counts as work. */
const WORK_SHARE_MIN = 0.2;
/** With guessed costs, fewer units say more about themselves than about their node. */
const TELLING_UNITS_MIN = 8;
const SLOW_SHARE = 0.7;

export interface Part extends Started {
  readonly pieces: readonly Piece[];
  readonly submittedMs: number;
  isTakenBack?: boolean;
}

export interface Node {
  readonly id: string;
  readonly name: string;
  readonly isHere: boolean;
  readonly width: number;
  /** Its speed by earlier runs, or by its cores. */
  readonly expected: number;
  /** When it should have the project's files and a free slot. */
  readonly readyMs: number;
  readonly lacksBytes: number;
  part: Part | null;
  readonly done: { readonly costMs: number; readonly workMs: number; readonly times: Map<string, number> }[];
}

/** The nodes that automatic routing would take, this one first. */
export function nodesOf(explained: ExplainReport, status: StatusReport, runner: Runner, history: SuiteHistory): Node[] {
  const nodes = explained.candidates.flatMap(({ id, name, slowness, slowness_source, terms, sync_bytes }): Node[] => {
    const member = status.nodes.find((one) => one.id === id);
    // Coverage names files by their absolute paths, so that of a node with other paths would not add up.
    if (runner.merge !== undefined && member?.other_paths === true && id !== status.local_node) return [];
    const byRouting = runner.isParallel || slowness_source === 'history' ? 1 / slowness : 1;
    const waitMs = ((terms['sync'] ?? 0) + (terms['queue_wait'] ?? 0)) * MS_PER_SECOND;
    const width = runner.isParallel ? (member?.cores ?? 1) : 1;
    const known = { id, name, isHere: id === status.local_node, width, expected: history.speeds[id] ?? byRouting };
    return [{ ...known, readyMs: performance.now() + waitMs, lacksBytes: sync_bytes ?? 0, part: null, done: [] }];
  });
  return nodes.toSorted((a, b) => Number(b.isHere) - Number(a.isHere));
}

const sumOf = <T>(items: readonly T[], value: (item: T) => number): number =>
  items.reduce((sum, item) => sum + value(item), 0);

export class Lanes {
  readonly all: readonly Node[];
  /** Those that still get parts. */
  active: readonly Node[];
  /** What a start of the runner takes. */
  readonly startMs: number;
  /** Whether the costs come from an earlier run. */
  readonly areKnown: boolean;

  constructor(nodes: readonly Node[], startMs: number, areKnown: boolean) {
    [this.all, this.active, this.startMs, this.areKnown] = [nodes, nodes, startMs, areKnown];
  }

  /** The cost that a node gets through in a millisecond. One that has not shown it is judged by those that have. */
  #speedOf({ done, expected }: Node): number {
    const isTelling = this.areKnown || sumOf(done, ({ times }) => times.size) >= TELLING_UNITS_MIN;
    if (isTelling && done.length > 0) return sumOf(done, ({ costMs }) => costMs) / sumOf(done, ({ workMs }) => workMs);
    const workMs = sumOf(this.all, (node) => node.expected * sumOf(node.done, (part) => part.workMs));
    return workMs === 0
      ? expected
      : (expected * sumOf(this.all, (node) => sumOf(node.done, (part) => part.costMs))) / workMs;
  }

  laneOf(node: Node): Lane {
    const { part, width } = node;
    const nowMs = performance.now();
    const speed = this.#speedOf(node);
    const waitMs = node.done.length > 0 || part?.output.beganMs != null ? 0 : Math.max(0, node.readyMs - nowMs);
    if (part === null) return { speed, width, freeInMs: waitMs };
    const ranMs = nowMs - (part.output.beganMs ?? nowMs) - this.startMs;
    const leftMs = costOf(part.pieces) / speed - ranMs;
    if (leftMs >= 0) return { speed, width, freeInMs: waitMs + leftMs };
    return { speed: costOf(part.pieces) / ranMs, width, freeInMs: -leftMs * OVERDUE_SHARE };
  }

  /** How long these nodes need for their parts and these pieces. */
  endMs(nodes: readonly Node[], pending: readonly Piece[]): number {
    const lanes = nodes.map((node) => this.laneOf(node));
    const busy = lanes.filter((_, at) => nodes[at]?.part !== null).map(({ freeInMs }) => freeInMs);
    return Math.max(deal(pending, lanes, this.startMs).endMs, ...busy);
  }

  nextPart(node: Node, pending: readonly Piece[]): Piece[] {
    const others = this.active.filter((other) => other !== node).map((other) => this.laneOf(other));
    // A start costs most on a slow node, so one that is known to be slow gets all of its share at once.
    const isSlow = this.active.some(({ expected }) => node.expected < SLOW_SHARE * expected);
    const isSure = this.areKnown && (node.done.length > 0 || isSlow);
    return nextPart(pending, this.laneOf(node), others, { startMs: this.startMs, isSure });
  }

  /** Notes a part that ran to its end. @param ran the time of each unit, as the runner reports it */
  note(node: Node, pieces: readonly Piece[], tookMs: number, ran: ReadonlyMap<string, number>): void {
    const workMs = Math.max(1, tookMs - this.startMs, tookMs * WORK_SHARE_MIN);
    const ids = unitsOf(pieces).map(({ id }) => id);
    const reportedMs = ids.map((id) => Math.max(0, ran.get(id) ?? 0));
    const shares = sharesOfTime(reportedMs, workMs, node.width);
    node.done.push({ costMs: costOf(pieces), workMs, times: new Map(ids.map((id, at) => [id, shares[at] ?? 0])) });
  }

  /** What this run has shown, relative to the first node. */
  get learned(): Pick<SuiteHistory, 'costs_ms' | 'speeds'> {
    const [first] = this.all;
    const speedOf = (node: Node): number => this.#speedOf(node) / this.#speedOf(first ?? node);
    const costs = this.all.flatMap((node) =>
      node.done.flatMap(({ times }) =>
        [...times].map(([id, ms]): [string, number] => [id, Math.ceil(ms * speedOf(node))]),
      ),
    );
    return { costs_ms: costs, speeds: Object.fromEntries(this.all.map((node) => [node.id, speedOf(node)])) };
  }
}
