// Gives each unit of a suite a cost, and decides whether a split would pay.
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { sentenceOf } from '../../../jobs/rules/scheduling/route-text.ts';
import { ifThere, NO_ACCESS } from '../../../platform/files/if-there.ts';
import { formatDuration, MS_PER_SECOND, sumOf, totalOf } from '../../../util/index.ts';
import { listOfNames } from '../../split-facts.ts';
import type { CallHistory } from '../call-history.ts';
import type { KnownHere } from '../parts/known-here.ts';
import type { UnitTries } from '../parts/unit-tries.ts';
import type { Suite, Unit } from '../test-runner.ts';
import { Lanes } from './lanes.ts';
import { byPriority, costOf, groupsOf, idsOf, type Piece } from './pieces.ts';
import { type SuiteNode, UNKNOWN_SUITE_MS } from './suite-nodes.ts';

/**
 * Caps the test runner's start-up time, which is estimated from the listing: some test runners load
 * all tests to list.
 */
const START_MS_MAX = 2.5 * MS_PER_SECOND;
/** A suite is split only if that is expected to save this much time. */
const GAIN_MS_MIN = 2 * MS_PER_SECOND;

interface PlanInputs {
  readonly suite: Suite;
  readonly cwd: string;
  readonly nodes: readonly SuiteNode[];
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
  readonly single: { readonly node: SuiteNode; readonly why: string } | null;
}

export function planOf(inputs: PlanInputs): Plan {
  const { suite, cwd, nodes, history, listingMs } = inputs;
  const measured = measuredCostsOf(suite, history);
  const pieces = piecesOf(inputs, costsOf(suite, cwd, measured));

  const lanes = new Lanes(nodes, Math.min(listingMs, START_MS_MAX), measured !== null);
  return { lanes, pieces, single: singleNodeOf(inputs, lanes, pieces) };
}

/** @returns null unless earlier runs have measured most of the suite's units */
function measuredCostsOf({ units }: Suite, history: CallHistory): Map<string, number> | null {
  const stored = new Map(history.costs_ms);
  const measured = new Map<string, number>();
  for (const { id } of units) {
    const costMs = stored.get(id);
    if (costMs !== undefined) measured.set(id, costMs);
  }
  const areMostMeasured = 2 * measured.size > units.length;
  return areMostMeasured ? measured : null;
}

/**
 * Gives each unit a cost. A guessed one is half the mean cost, plus a half that is scaled by the
 * unit's size, if it is a file.
 */
function costsOf(
  { units, noun }: Suite,
  cwd: string,
  measured: ReadonlyMap<string, number> | null,
): (unit: Unit) => number {
  const meanMs = measured === null ? UNKNOWN_SUITE_MS / units.length : meanOf(measured);
  const sizeOf = (id: string): number =>
    (ifThere(() => statSync(resolve(cwd, id)), NO_ACCESS)?.size ?? 0) + 1;
  const sizes = new Map(units.map(({ id }) => [id, noun === 'file' ? sizeOf(id) : 1]));
  const meanSize = meanOf(sizes);

  const guessOf = (id: string): number => (meanMs * (1 + (sizes.get(id) ?? 0) / meanSize)) / 2;
  return ({ id }) => Math.max(1, measured?.get(id) ?? guessOf(id));
}

const meanOf = (numbers: ReadonlyMap<string, number>): number =>
  totalOf([...numbers.values()]) / numbers.size;

function piecesOf(
  { suite, nodes, history, known, tries }: PlanInputs,
  costOfUnit: (unit: Unit) => number,
): Piece[] {
  const failed = new Set(history.failed);
  const isHereAmongNodes = nodes.some(({ isHere }) => isHere);
  const belongsHere = (unit: Unit): boolean =>
    known.needsThisMachine(unit) || known.hasOutdatedSkips(unit) || tries.keepsHere(unit);

  const pieces = groupsOf(suite.units).map((units) => ({
    units,
    costMs: sumOf(units, costOfUnit),
    hasFailed: units.some(({ id }) => failed.has(id)),
    staysHere: isHereAmongNodes && units.some(belongsHere),
  }));
  return byPriority(pieces);
}

function singleNodeOf(inputs: PlanInputs, lanes: Lanes, pieces: readonly Piece[]): Plan['single'] {
  const aloneMsOn = (node: SuiteNode): number => lanes.endMs([node], pieces);
  const here = lanes.all.find(({ isHere }) => isHere);
  // Nobody could take over a whole suite that waits in a cluster's queue.
  const atHand = lanes.all.filter(({ isCluster }) => !isCluster || here === undefined);
  const fastest = atHand.reduce((least, node) =>
    aloneMsOn(node) < aloneMsOn(least) ? node : least,
  );
  const isTiedToHere = inputs.holdsLock || pieces.some(({ staysHere }) => staysHere);
  const node = isTiedToHere ? (here ?? fastest) : fastest;

  const why = whyIndivisible(inputs, pieces) ?? whyNoGain(inputs, lanes, pieces, node);
  return why === null ? null : { node, why };
}

function whyIndivisible(
  { suite, nodes, holdsLock, route }: PlanInputs,
  pieces: readonly Piece[],
): string | null {
  if (nodes.length === 1) return sentenceOf(route);
  if (holdsLock) return 'it holds a lock, which each node has only for itself';
  if (suite.units.length === 1) return `it has one ${suite.noun}`;
  return pieces.length === 1 ? `its ${suite.noun}s can't run apart` : null;
}

/** @returns null if all nodes together would be enough faster than `node` alone */
function whyNoGain(
  inputs: PlanInputs,
  lanes: Lanes,
  pieces: readonly Piece[],
  node: SuiteNode,
): string | null {
  const { suite, history } = inputs;
  const aloneMs = lanes.endMs([node], pieces);
  const longestUnitMs = lanes.areCostsKnown ? history.longest_ms : 0;
  const splitMs = Math.max(lanes.endMs(lanes.all, pieces), longestUnitMs);
  if (aloneMs - splitMs >= GAIN_MS_MIN) return null;

  if (pieces.every(({ staysHere }) => staysHere))
    return `its ${suite.noun}s name variables that are not sent, or may skip or fail tests elsewhere`;

  const unready = lanes.all.filter(
    (other) => other !== node && lanes.laneOf(other).freeInMs > GAIN_MS_MIN,
  );
  const oneOfEach = [...new Map(unready.map((other) => [other.id, other])).values()];
  if (unready.length > 0)
    return `${listOfNames(oneOfEach)} would first need the project's files or a free slot`;

  return `it takes about ${formatDuration(aloneMs)}, ${whyNoShorter(inputs, pieces)}`;
}

/** Completes the words "it takes about 5 s, ". */
function whyNoShorter({ suite, nodes, history }: PlanInputs, pieces: readonly Piece[]): string {
  const workMs = costOf(pieces);
  const evenShareMs = workMs / nodes.length;
  if (workMs - evenShareMs < GAIN_MS_MIN) return 'which is too short to gain from a split';

  const longest = pieces.reduce((most, piece) => (piece.costMs > most.costMs ? piece : most));
  const isEven = Math.max(longest.costMs, history.longest_ms) <= evenShareMs;
  if (isEven) return 'and the other nodes are too slow or busy to shorten that';

  const [first, ...tied] = idsOf([longest]);
  const others = tied.length === 0 ? '' : ` and the ${suite.noun}s that must run with it`;
  return `most of it for ${first}${others}, which no split can shorten`;
}
