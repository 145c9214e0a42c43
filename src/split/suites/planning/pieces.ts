// A piece is what the planner moves between nodes: one unit, or several that can't run apart. Its
// cost is the time that it adds to a run on the first node, which is this one if it takes part.
import { append, sumOf } from '../../../util/index.ts';
import type { Unit } from '../test-runner.ts';

export interface Piece {
  readonly units: readonly Unit[];
  readonly costMs: number;
  /** One of its units has failed in the last run. */
  readonly hasFailed: boolean;
  /** A result from another node would not count. */
  readonly staysHere: boolean;
}

export const costOf = (pieces: readonly Piece[]): number => sumOf(pieces, ({ costMs }) => costMs);

export const unitsOf = (pieces: readonly Piece[]): Unit[] => pieces.flatMap(({ units }) => units);

export const idsOf = (pieces: readonly Piece[]): string[] => unitsOf(pieces).map(({ id }) => id);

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
