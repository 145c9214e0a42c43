import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import {
  groupsOf,
  byPriority,
  Lanes,
  nextPart,
  type Node,
  type Piece,
  unitsOf,
} from '../../../src/split/suites/lanes.ts';
import { PartOutput } from '../../../src/split/suites/part-jobs.ts';

const START_MS = 1000;
/** 180 files that take a minute together; each tenth is slow. */
const TIMES = new Map(
  Array.from({ length: 180 }, (_, at) => [
    `f${at}`,
    at % 10 === 0 ? 1000 + 5 * at : 150 + (at % 7) * 20,
  ]),
);
const WHOLE_MS = [...TIMES.values()].reduce((sum, ms) => sum + ms, START_MS);
const pieceOf = (id: string, costMs: number, hasFailed = false): Piece => ({
  units: [{ id }],
  costMs,
  hasFailed,
  staysHere: false,
});

/**
 * Plays a run on a clock of its own.
 * @returns its time with the listing, as a share of the whole run's
 */
function play(
  speeds: readonly number[],
  expected: readonly number[],
  areKnown: boolean,
  isSpeedMeasured: boolean,
): { share: number; parts: number } {
  const nodes = expected.map((speed, at): Node => {
    return {
      id: `${at}`,
      name: `${at}`,
      isHere: at === 0,
      width: 1,
      expected: speed,
      isSpeedMeasured,
      readyMs: 0,
      lackedBuilds: [],
      part: null,
      done: [],
    };
  });
  const lanes = new Lanes(nodes, START_MS, areKnown);
  let pending = byPriority([...TIMES].map(([id, ms]) => pieceOf(id, areKnown ? ms : 333)));
  const ends = new Map<Node, number>();
  let parts = 0;
  for (const beganMs = performance.now(); ; vi.advanceTimersByTime(100)) {
    const nowMs = performance.now();
    for (const [at, node] of nodes.entries()) {
      if (node.part !== null && nowMs >= (ends.get(node) ?? 0)) {
        lanes.note(node, node.part.pieces, nowMs - node.part.submittedMs, TIMES);
        node.part = null;
      }
      const pieces = node.part === null ? lanes.nextPart(node, pending) : [];
      if (pieces.length === 0) continue;
      pending = pending.filter((piece) => !pieces.includes(piece));
      const output = Object.assign(new PartOutput(null), { beganMs: nowMs });
      node.part = { pieces, submittedMs: nowMs, output, ended: new Promise(() => undefined) };
      ends.set(
        node,
        nowMs +
          unitsOf(pieces).reduce((sum, { id }) => sum + (TIMES.get(id) ?? 0), START_MS) /
            (speeds[at] ?? 1),
      );
      parts += 1;
    }
    if (pending.length === 0 && nodes.every(({ part }) => part === null))
      return { share: (nowMs - beganMs + START_MS) / WHOLE_MS, parts };
  }
}

describe('a run on two nodes', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }));
  afterEach(() => void vi.useRealTimers());

  it.each([
    ['a first run takes little more than half the time', [1, 1], [1, 1], false, false, 0.6, 7],
    ['a later run gives each node its share at once', [1, 1], [1, 1], true, true, 0.53, 2],
    [
      'a node that is known to be slow gets a smaller share',
      [1, 0.5],
      [1, 0.5],
      true,
      true,
      0.73,
      2,
    ],
    ['a busy node gives part of its share back', [1, 0.5], [1, 1], true, false, 0.75, 5],
    [
      'a node that has become slow unseen costs about as much as no split',
      [1, 0.5],
      [1, 1],
      true,
      true,
      1.05,
      2,
    ],
  ])(
    'in a suite that is split over two nodes, %s',
    (_, speeds, expected, areKnown, isSpeedMeasured, shareMax, partsMax) => {
      const { share, parts } = play(speeds, expected, areKnown, isSpeedMeasured);
      expect(share).toBeLessThanOrEqual(shareMax);
      expect(parts).toBeLessThanOrEqual(partsMax);
    },
  );
});

describe('a part', () => {
  const idle = { speed: 1, width: 1, freeInMs: 0, isHere: false };
  const pieces = byPriority([
    ...Array.from({ length: 11 }, (_, at) => pieceOf(`f${at}`, 5000)),
    pieceOf('failed', 10, true),
  ]);
  const first = { startMs: START_MS, isMeasured: false };

  it('a part begins with what failed last time', () => {
    expect(nextPart(pieces, idle, [idle], first)[0]?.units).toEqual([{ id: 'failed' }]);
  });

  it('a part leaves a rest of a long suite, although costs and speeds are measured', () => {
    const long = Array.from({ length: 12 }, (_, at) => pieceOf(`f${at}`, 60_000));
    expect(nextPart(long, idle, [idle], { startMs: START_MS, isMeasured: true })).toHaveLength(4);
  });

  it('a part leaves no rest that would keep most cores idle', () => {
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
