/**
 * Decides which units go into the next part. A cost is the time that a unit adds to a run on the first node, which is
 * this one if it takes part. A speed is relative to that node.
 */
import type { Runner, Unit } from './runner.ts';

/** A node's first part is this share of what it should do in all. So a node at half its speed still ends in time. */
const FIRST_SHARE = 2 / 3;
/** What is left of a node's share gets no part of its own unless it takes as long as so many starts of the runner. */
const REST_STARTS_MIN = 2;
/** The names of a part's units must fit into one line, and into one pattern of ctest. */
const PART_CHARS_MAX = 28_000;
const UNIT_EXTRA_CHARS = 6;

/** Units that go into one part together. */
export interface Piece {
  readonly units: readonly Unit[];
  readonly costMs: number;
  readonly hasFailed: boolean;
}

export interface Lane {
  readonly speed: number;
  /** How many units the runner runs at once there. */
  readonly width: number;
  readonly freeInMs: number;
}

export const costOf = (pieces: readonly Piece[]): number => pieces.reduce((sum, { costMs }) => sum + costMs, 0);
export const unitsOf = (pieces: readonly Piece[]): Unit[] => pieces.flatMap(({ units }) => units);

/** What failed last time comes first, then the longest. */
export const inOrder = (pieces: readonly Piece[]): Piece[] =>
  pieces.toSorted((a, b) => Number(b.hasFailed) - Number(a.hasFailed) || b.costMs - a.costMs);

/** Joins the units that can't run apart. */
export function groupsOf(units: readonly Unit[], alsoRuns: Runner['alsoRuns']): Unit[][] {
  const tied = units.filter(({ isTied }) => isTied === true);
  const groups = new Map(units.map((unit) => [unit, unit.isTied === true ? tied : [unit]]));
  for (const asked of alsoRuns === undefined ? [] : units) {
    for (const other of units) {
      if (alsoRuns?.(asked.id, other.id) !== true || groups.get(asked) === groups.get(other)) continue;
      const joined = [asked, other].flatMap((unit) => groups.get(unit) ?? []);
      for (const unit of joined) groups.set(unit, joined);
    }
  }
  return [...new Set(groups.values())];
}

/** Gives each piece to the lane that would end it first (Graham's list scheduling). The first lane wins a tie. */
export function deal(
  pieces: readonly Piece[],
  lanes: readonly Lane[],
  startMs: number,
): { readonly shares: Piece[][]; readonly endMs: number } {
  const loads = lanes.map(({ speed, freeInMs }) => ({ speed, endMs: freeInMs + startMs, share: new Array<Piece>() }));
  for (const piece of pieces) {
    const endWith = ({ endMs, speed }: (typeof loads)[number]): number => endMs + piece.costMs / speed;
    const best = loads.reduce((least, load) => (endWith(load) < endWith(least) ? load : least));
    best.endMs = endWith(best);
    best.share.push(piece);
  }
  const ends = loads.map(({ share, endMs }) => (share.length === 0 ? 0 : endMs));
  return { shares: loads.map(({ share }) => share), endMs: Math.max(...ends) };
}

/**
 * The next part for a node that is free; empty if others will do the rest sooner.
 * @param isSure whether the costs and the node's speed were measured, so that nothing need be kept for later
 */
export function nextPart(
  pending: readonly Piece[],
  own: Lane,
  others: readonly Lane[],
  { startMs, isSure }: { readonly startMs: number; readonly isSure: boolean },
): Piece[] {
  const [share = []] = deal(pending, [own, ...others], startMs).shares;
  const first = takeWhile(share, FIRST_SHARE * costOf(share), ({ costMs }) => costMs);
  const rest = share.slice(first.length);
  const isRestSmall = costOf(rest) / own.speed < REST_STARTS_MIN * startMs || unitsOf(rest).length < own.width;
  const charsOf = ({ units }: Piece): number => units.reduce((sum, { id }) => sum + id.length + UNIT_EXTRA_CHARS, 0);
  return takeWhile(isSure || isRestSmall || others.length === 0 ? share : first, PART_CHARS_MAX, charsOf);
}

/** The first pieces, up to the one that reaches the bound. */
function takeWhile(pieces: readonly Piece[], bound: number, sizeOf: (piece: Piece) => number): Piece[] {
  let sum = 0;
  const last = pieces.findIndex((piece) => (sum += sizeOf(piece)) >= bound);
  return pieces.slice(0, last < 0 ? undefined : last + 1);
}

/**
 * Shares the time of a part's work out among its units. Runners leave the loading of a unit out of its time, so what
 * they do not account for is shared evenly. If units ran at once, their times shrink alike.
 */
export function sharesOfTime(reportedMs: readonly number[], workMs: number, width: number): number[] {
  const sum = reportedMs.reduce((all, ms) => all + ms, 0);
  const extraMs = Math.max(0, workMs * Math.min(width, reportedMs.length) - sum) / reportedMs.length;
  return reportedMs.map((ms) => ((ms + extraMs) * workMs) / (sum + extraMs * reportedMs.length));
}
