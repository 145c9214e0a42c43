import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { ExplainReport, NodeReport } from '../../../src/client/types.ts';
import { PartOutput } from '../../../src/split/suites/parts/part-output.ts';
import { Lanes } from '../../../src/split/suites/planning/lanes.ts';
import {
  byPriority,
  groupsOf,
  idsOf,
  type Piece,
} from '../../../src/split/suites/planning/pieces.ts';
import { nextPart } from '../../../src/split/suites/planning/shares.ts';
import { type SuiteNode, suiteNodesOf } from '../../../src/split/suites/planning/suite-nodes.ts';
import { planPassingSuite, suiteNodeOf } from '../../fixtures/planned-suite.ts';

const START_MS = 1000;
/** 180 files that take a minute together; each tenth is slow. */
const TIMES = new Map(
  Array.from({ length: 180 }, (_, at) => [
    `f${at}`,
    at % 10 === 0 ? 1000 + 5 * at : 150 + (at % 7) * 20,
  ]),
);
const WHOLE_MS = [...TIMES.values()].reduce((sum, ms) => sum + ms, START_MS);
const pieceOf = (id: string, costMs: number, { hasFailed = false } = {}): Piece => ({
  units: [{ id }],
  costMs,
  hasFailed,
  staysHere: false,
});

interface Situation {
  /** The speed of the other node. This one has the speed 1. */
  readonly speedThere: number;
  /** The speed that the plan expects of it. */
  readonly expectedThere: number;
  readonly areCostsKnown: boolean;
  readonly isSpeedMeasured: boolean;
}

const LATER_RUN: Situation = {
  speedThere: 1,
  expectedThere: 1,
  areCostsKnown: true,
  isSpeedMeasured: true,
};
const GUESSED_COST_MS = 333;
const TICK_MS = 100;

const realMsOf = (pieces: readonly Piece[]): number =>
  idsOf(pieces).reduce((sum, id) => sum + (TIMES.get(id) ?? 0), START_MS);

/**
 * Plays a run on a clock of its own.
 * @returns its time with the listing, as a share of the whole run's, and the number of its parts
 */
function play({ speedThere, expectedThere, areCostsKnown, isSpeedMeasured }: Situation) {
  const nodes = [
    suiteNodeOf('here', { isSpeedMeasured }),
    suiteNodeOf('there', { isSpeedMeasured, expectedSpeed: expectedThere }),
  ];
  const lanes = new Lanes(nodes, START_MS, areCostsKnown);
  let pending = byPriority(
    [...TIMES].map(([id, ms]) => pieceOf(id, areCostsKnown ? ms : GUESSED_COST_MS)),
  );
  const endsMs = new Map<SuiteNode, number>();
  let parts = 0;

  const endPartIfDue = (node: SuiteNode, nowMs: number): void => {
    if (node.part === null || nowMs < (endsMs.get(node) ?? 0)) return;
    lanes.notePart(node, node.part.pieces, nowMs - node.part.submittedMs, TIMES);
    node.part = null;
  };
  const startPartIfFree = (node: SuiteNode, nowMs: number): void => {
    const pieces = node.part === null ? lanes.nextPart(node, pending) : [];
    if (pieces.length === 0) return;

    pending = pending.filter((piece) => !pieces.includes(piece));
    const output = Object.assign(new PartOutput(null), { beganMs: nowMs });
    node.part = { pieces, submittedMs: nowMs, output, ended: new Promise(() => undefined) };
    endsMs.set(node, nowMs + realMsOf(pieces) / (node.isHere ? 1 : speedThere));
    parts += 1;
  };

  for (const beganMs = performance.now(); ; vi.advanceTimersByTime(TICK_MS)) {
    const nowMs = performance.now();
    for (const node of nodes) {
      endPartIfDue(node, nowMs);
      startPartIfFree(node, nowMs);
    }
    if (pending.length === 0 && nodes.every(({ part }) => part === null))
      return { share: (nowMs - beganMs + START_MS) / WHOLE_MS, parts };
  }
}

describe('a run on two nodes', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }));
  afterEach(() => void vi.useRealTimers());

  it.each([
    {
      claim: 'a first run takes little more than half the time',
      situation: { ...LATER_RUN, areCostsKnown: false, isSpeedMeasured: false },
      shareMax: 0.6,
      partsMax: 7,
    },
    {
      claim: 'a later run gives each node its share at once',
      situation: LATER_RUN,
      shareMax: 0.53,
      partsMax: 2,
    },
    {
      claim: 'a node that is known to be slow gets a smaller share',
      situation: { ...LATER_RUN, speedThere: 0.5, expectedThere: 0.5 },
      shareMax: 0.73,
      partsMax: 2,
    },
    {
      claim: 'a busy node gives part of its share back',
      situation: { ...LATER_RUN, speedThere: 0.5, isSpeedMeasured: false },
      shareMax: 0.75,
      partsMax: 5,
    },
    {
      claim:
        'a node that has become slow unseen, and hands nothing back, costs about as much as no split',
      situation: { ...LATER_RUN, speedThere: 0.5 },
      shareMax: 1.05,
      partsMax: 2,
    },
  ])('in a suite that is split over two nodes, $claim', ({ situation, shareMax, partsMax }) => {
    const { share, parts } = play(situation);
    expect(share).toBeLessThanOrEqual(shareMax);
    expect(parts).toBeLessThanOrEqual(partsMax);
  });
});

it.each([
  { suite: 'a parallel suite', workers: Infinity, units: 100, speed: 0.75 },
  { suite: 'a serial suite', workers: 1, units: 100, speed: 0.25 },
  { suite: 'a suite of few files', workers: Infinity, units: 8, speed: 0.25 },
])(
  'the first run of $suite expects the speed $speed of three times the cores, each a quarter as fast',
  ({ workers, units, speed }) => {
    const candidates = [
      { id: 'here', core_slowness: 1, terms: {} },
      { id: 'there', core_slowness: 4, terms: {} },
    ] as unknown as ExplainReport['candidates'];
    const nodes = [
      { id: 'here', cores: 8 },
      { id: 'there', cores: 24 },
    ] as NodeReport[];
    const ids = [...TIMES.keys()].slice(0, units);
    const { suite, history } = planPassingSuite(ids, [suiteNodeOf('here')]);
    const terms = { suite: { ...suite, workers }, history, mayShare: true, cpus: null };

    const planned = suiteNodesOf({ candidates }, { nodes, local_node: 'here' }, terms);

    expect(planned.map(({ expectedSpeed }) => expectedSpeed)).toEqual([1, speed]);
  },
);

describe('a part', () => {
  const idle = { speed: 1, width: 1, freeInMs: 0, isHere: false };
  const pieces = byPriority([
    ...Array.from({ length: 11 }, (_, at) => pieceOf(`f${at}`, 5000)),
    pieceOf('failed', 10, { hasFailed: true }),
  ]);
  const first = { startMs: START_MS, isMeasured: false };

  it('a part begins with what failed last time', () => {
    expect(nextPart(pieces, idle, [idle], first)[0]?.units).toEqual([{ id: 'failed' }]);
  });

  it('a part of a long suite takes only four of the six pieces of its node, although all is measured', () => {
    const long = Array.from({ length: 12 }, (_, at) => pieceOf(`f${at}`, 60_000));
    expect(nextPart(long, idle, [idle], { startMs: START_MS, isMeasured: true })).toHaveLength(4);
  });

  it('a part takes all six pieces of its node if a rest would keep most of eight cores idle', () => {
    expect(nextPart(pieces, { ...idle, width: 8 }, [idle], first)).toHaveLength(6);
  });

  it('a part is empty for a node that would be ready too late', () => {
    expect(nextPart(pieces, { ...idle, freeInMs: 60_000 }, [idle], first)).toEqual([]);
  });

  it('a part keeps units together that are tied', () => {
    const units = [
      { id: 'a' },
      { id: 'one', tie: 'db' },
      { id: 'b', tie: 'other' },
      { id: 'two', tie: 'db' },
    ];
    expect(groupsOf(units).map((group) => group.map(({ id }) => id).join(' '))).toEqual([
      'a',
      'one two',
      'b',
    ]);
  });
});
