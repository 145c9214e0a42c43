// Gives each unit of a suite a cost, and decides whether a split would pay.
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { formatDuration, MS_PER_SECOND } from '../../util/index.ts';
import { sentenceOf } from '../../jobs/rules/scheduling/route-text.ts';
import { ifThere, NO_ACCESS } from '../../platform/if-there.ts';
import type { KnownHere } from './known-here.ts';
import { byPriority, groupsOf, Lanes, listOfNames, type Node, type Piece } from './lanes.ts';
import type { Suite, Unit } from './test-runner.ts';
import type { CallHistory } from './suite-history.ts';
import type { UnitTries } from './unit-tries.ts';

/** The assumed duration of a suite that has never run. */
const UNKNOWN_SUITE_MS = 60 * MS_PER_SECOND;
/**
 * Caps the test runner's start-up time, which is estimated from the listing: some runners load all
 * tests to list.
 */
const START_MS_MAX = 2.5 * MS_PER_SECOND;
/** A suite is split only if that is expected to save this much time. */
const GAIN_MS_MIN = 2 * MS_PER_SECOND;

export interface PlanInputs {
  readonly suite: Suite;
  readonly cwd: string;
  readonly nodes: readonly Node[];
  readonly history: CallHistory;
  readonly known: KnownHere;
  readonly tries: Pick<UnitTries, 'keepsHere'>;
  readonly listingMs: number;
  readonly holdsLock: boolean;
  /** Why routing offers no more nodes than these. */
  readonly route: string;
}

export interface Plan {
  readonly lanes: Lanes;
  readonly pieces: readonly Piece[];
  /** Set if one node is to run all units. `why` completes the words "it ran whole on NODE: ". */
  readonly single: { readonly node: Node; readonly why: string } | null;
}

export function planOf(inputs: PlanInputs): Plan {
  const { suite, nodes, history, known, tries, listingMs } = inputs;
  const { costOf, areCostsKnown } = costsOf(inputs);
  const failed = new Set(history.failed);
  const isHereAmongNodes = nodes.some(({ isHere }) => isHere);
  const belongsHere = (unit: Unit): boolean =>
    known.needsThisMachine(unit) || known.hasOutdatedSkips(unit) || tries.keepsHere(unit);
  const pieces = byPriority(
    groupsOf(suite.units).map((units) => ({
      units,
      costMs: units.reduce((sum, unit) => sum + costOf(unit), 0),
      hasFailed: units.some(({ id }) => failed.has(id)),
      staysHere: isHereAmongNodes && units.some(belongsHere),
    })),
  );
  const lanes = new Lanes(nodes, Math.min(listingMs, START_MS_MAX), areCostsKnown);
  return { lanes, pieces, single: singleNodeOf(inputs, lanes, pieces) };
}

function costsOf({ suite, history, cwd }: PlanInputs): {
  costOf: (unit: Unit) => number;
  areCostsKnown: boolean;
} {
  const { units } = suite;
  const stored = new Map(history.costs_ms);
  const measured = units.flatMap(({ id }) => stored.get(id) ?? []);
  const areCostsKnown = 2 * measured.length > units.length;
  const meanMs = areCostsKnown
    ? sumOf(measured) / measured.length
    : UNKNOWN_SUITE_MS / units.length;
  // A guessed cost is half the mean cost, plus a half that is scaled by the unit's file size, if it
  // is a file.
  const sizeOf = (id: string): number =>
    (ifThere(() => statSync(resolve(cwd, id)), NO_ACCESS)?.size ?? 0) + 1;
  const sizes = new Map(units.map(({ id }) => [id, suite.noun === 'file' ? sizeOf(id) : 1]));
  const meanSize = sumOf([...sizes.values()]) / units.length;
  const guessOf = (id: string): number => (meanMs * (1 + (sizes.get(id) ?? 0) / meanSize)) / 2;
  const costOf = ({ id }: Unit): number =>
    Math.max(1, (areCostsKnown ? stored.get(id) : undefined) ?? guessOf(id));
  return { costOf, areCostsKnown };
}

const sumOf = (numbers: readonly number[]): number => numbers.reduce((sum, one) => sum + one, 0);

function singleNodeOf(inputs: PlanInputs, lanes: Lanes, pieces: readonly Piece[]): Plan['single'] {
  const { suite, history, holdsLock, route } = inputs;
  const endOn = (nodes: readonly Node[]): number => lanes.endMs(nodes, pieces);
  const here = lanes.all.find(({ isHere }) => isHere);
  const fastest = lanes.all.reduce((least, node) =>
    endOn([node]) < endOn([least]) ? node : least,
  );
  const isTiedToHere = holdsLock || pieces.some(({ staysHere }) => staysHere);
  const node = isTiedToHere ? (here ?? fastest) : fastest;
  if (lanes.all.length === 1) return { node, why: sentenceOf(route) };
  if (holdsLock) return { node, why: 'it holds a lock, which each node has only for itself' };
  if (suite.units.length === 1) return { node, why: `it has one ${suite.noun}` };
  if (pieces.length === 1) return { node, why: `its ${suite.noun}s can't run apart` };
  const gainMs =
    endOn([node]) - Math.max(endOn(lanes.all), lanes.areCostsKnown ? history.longest_ms : 0);
  if (gainMs >= GAIN_MS_MIN) return null;
  if (pieces.every(({ staysHere }) => staysHere))
    return {
      node,
      why: `its ${suite.noun}s name variables that are not sent, or may skip or fail tests elsewhere`,
    };
  const cold = lanes.all.filter(
    (other) => other !== node && lanes.laneOf(other).freeInMs > GAIN_MS_MIN,
  );
  if (cold.length > 0)
    return {
      node,
      why: `${listOfNames(cold)} would first need the project's files or a free slot`,
    };
  return { node, why: whyNoGain(inputs, pieces, endOn([node])) };
}

/** @param aloneMs how long one node would take for all pieces */
function whyNoGain(
  { suite, nodes, history }: PlanInputs,
  pieces: readonly Piece[],
  aloneMs: number,
): string {
  const takes = `it takes about ${formatDuration(aloneMs)}`;
  const workMs = sumOf(pieces.map(({ costMs }) => costMs));
  const gainIfEvenMs = workMs - workMs / nodes.length;
  if (gainIfEvenMs < GAIN_MS_MIN) return `${takes}, which is too short to gain from a split`;

  const longest = pieces.reduce((most, piece) => (piece.costMs > most.costMs ? piece : most));
  const isEven = Math.max(longest.costMs, history.longest_ms) <= workMs / nodes.length;
  if (isEven) return `${takes}, and the other nodes are too slow or busy to shorten that`;

  const [first, ...tied] = longest.units.map(({ id }) => id);
  const others = tied.length === 0 ? '' : ` and the ${suite.noun}s that must run with it`;
  return `${takes}, most of it for ${first}${others}, which no split can shorten`;
}
