import { describe, expect, it } from 'vitest';
import { ONE_CORE } from '../../../../../src/commands/rules/core-use.ts';
import type { DurationKeys } from '../../../../../src/jobs/rules/history/command-key.ts';
import {
  DurationHistory,
  KEYS_MAX,
  SAMPLES_MAX,
} from '../../../../../src/jobs/rules/history/duration-history.ts';
import { NODES_MAX } from '../../../../../src/jobs/rules/history/node-speeds.ts';
import type { NodeId } from '../../../../../src/util/ids.ts';
import { seededRandom } from '../../../../../src/util/random.ts';
import { candidate } from '../scheduling/nodes.ts';

const node = (name: string): NodeId => name as NodeId;
const A = node('a');
const B = node('b');
const key = (exact: string, general = exact): DurationKeys => ({
  exact,
  general: `~${general}`,
  kind: `*${exact}`,
});
const slownessOfB = (history: DurationHistory): number =>
  history.of(key('any'), ONE_CORE).coreSlownessOf(B).factor;

describe('an estimate', () => {
  it('there is no estimate of a command that never ran', () => {
    expect(new DurationHistory(A).estimate(key('make'))).toBeNull();
  });

  it('an estimate is the median of the last runs', () => {
    const history = new DurationHistory(A);
    history.record(key('make'), { node: A, seconds: 10 });
    expect(history.estimate(key('make'))).toBe(10);
    for (const seconds of [11, 300, 9, 10, 12]) history.record(key('make'), { node: A, seconds });
    expect(history.estimate(key('make'))).toBe(10.5);
    for (let run = 0; run < SAMPLES_MAX; run += 1)
      history.record(key('make'), { node: A, seconds: 2 });
    expect(history.estimate(key('make'))).toBe(2);
  });

  it('an estimate is taken from commands that differ in numbers where three of these took alike', () => {
    const history = new DurationHistory(A);
    const shard = (n: number) => key(`shard ${n}`, 'shard #');
    history.record(shard(1), { node: A, seconds: 20 });
    history.record(shard(2), { node: A, seconds: 24 });
    expect(history.estimate(shard(9))).toBeNull();
    history.record(shard(3), { node: A, seconds: 22 });
    expect(history.estimate(shard(9))).toBe(22);
    expect(history.estimate(shard(1))).toBe(20);
  });

  it('no estimate is taken from commands that differ in numbers and in their durations', () => {
    const history = new DurationHistory(A);
    for (const n of [1, 30, 90])
      history.record(key(`sleep ${n}`, 'sleep #'), { node: A, seconds: n });
    expect(history.estimate(key('sleep 5', 'sleep #'))).toBeNull();
  });

  it('an estimate does not mistake a slow node for a long command', () => {
    const history = new DurationHistory(A);
    for (let n = 0; n < 10; n += 1) {
      history.record(key(`c${n}`), { node: A, seconds: 4 });
      history.record(key(`c${n}`), { node: B, seconds: 20 });
    }
    history.record(key('new'), { node: B, seconds: 50 });
    expect(history.estimate(key('new'))).toBeCloseTo(10, 0);
  });
});

describe('the slowness of a node', () => {
  const withSpeeds = (history: DurationHistory, here?: number, there?: number): DurationHistory => {
    history.see([
      candidate('a', { load: { core_speed: here }, node: { id: A, isSelf: true } }),
      candidate('b', { load: { core_speed: there }, node: { id: B } }),
    ]);
    return history;
  };

  it.each([
    { cores: 'a third as fast', here: 1200, there: 400, slowness: 3 },
    { cores: 'twice as fast', here: 500, there: 1000, slowness: 0.5 },
    { cores: 'about as fast', here: 1000, there: 900, slowness: 1 },
    { cores: 'of no known speed', here: 500, there: undefined, slowness: 1 },
  ])(
    'the slowness of a node with cores $cores is $slowness at first',
    ({ here, there, slowness }) => {
      expect(slownessOfB(withSpeeds(new DurationHistory(A), here, there))).toBeCloseTo(slowness);
    },
  );

  /** B says that it is twice as fast, and takes three times as long. */
  function afterBoast(): DurationHistory {
    const history = withSpeeds(new DurationHistory(A), 1000, 2000);
    history.record(key('make'), { node: B, seconds: 12 });
    history.record(key('make'), { node: A, seconds: 4 });
    return history;
  }

  it('one comparison shows that a node is slower than it says', () => {
    expect(slownessOfB(afterBoast())).toBeGreaterThan(1.5);
  });

  it('what was learned of a node is dropped when it says that it has other cores', () => {
    expect(slownessOfB(withSpeeds(afterBoast(), 1000, 4000))).toBeCloseTo(0.25);
  });

  it.each([
    { which: 'this node', here: undefined, there: 2000 },
    { which: 'that node', here: 1000, there: undefined },
  ])('what was learned holds while $which has not measured itself after a start', (speeds) => {
    const history = withSpeeds(afterBoast(), speeds.here, speeds.there);
    expect(slownessOfB(history)).toBe(slownessOfB(afterBoast()));
  });

  it('a full build after small ones gives a faster node no bad name', () => {
    const history = withSpeeds(new DurationHistory(A), 1000, 2000);
    history.record(key('make'), { node: A, seconds: 4 });
    history.record(key('make'), { node: B, seconds: 2 });
    history.record(key('make'), { node: B, seconds: 100 });
    expect(slownessOfB(history)).toBeLessThan(0.7);
  });

  it('a build that had nothing to do there gives a node no good name', () => {
    const history = new DurationHistory(A);
    for (let n = 0; n < 5; n += 1)
      for (const on of [A, B]) history.record(key('make'), { node: on, seconds: 60 });
    history.record(key('make'), { node: B, seconds: 1 });
    expect(slownessOfB(history)).toBeGreaterThan(0.4);
  });

  it('the slowness of a node is not told from runs that are mostly start-up', () => {
    const history = new DurationHistory(A);
    for (let n = 0; n < 9; n += 1) {
      history.record(key(`true ${n}`), { node: A, seconds: 0.003 });
      history.record(key(`true ${n}`), { node: B, seconds: 0.03 });
    }
    expect(slownessOfB(history)).toBe(1);
  });

  it('the slowness of a node comes out of a batch whose jobs are all different', () => {
    const random = seededRandom(7);
    const history = new DurationHistory(A);
    for (let n = 0; n < 120; n += 1) {
      const work = 1 + 3 * random.next();
      const on = random.next() < 0.7 ? A : B;
      history.record(key(`work ${n}`, 'work #'), { node: on, seconds: on === B ? 5 * work : work });
    }
    const ratio = slownessOfB(history);
    expect(ratio).toBeGreaterThan(3);
    expect(ratio).toBeLessThan(8);
  });
});

describe('what is kept', () => {
  it('the history of durations drops the longest unused command at its bound', () => {
    const history = new DurationHistory(A);
    history.record(key('first'), { node: A, seconds: 1 });
    history.record(key('second'), { node: A, seconds: 1 });
    for (let n = 0; n < KEYS_MAX; n += 1) {
      history.record(key(`c${n}`), { node: node(`n${n}`), seconds: 1 });
      if (n % 100 === 0) history.record(key('first'), { node: A, seconds: 2 });
    }
    expect(history.snapshot().runs).toHaveLength(KEYS_MAX);
    expect(history.estimate(key('first'))).toBe(2);
    expect(history.estimate(key('second'))).toBeNull();
  });

  it('the history of durations keeps a bounded number of nodes', () => {
    const history = new DurationHistory(A);
    // A node is kept only once one of its runs can be compared with that of another node.
    for (let n = 0; n <= NODES_MAX; n += 1) {
      history.record(key(`c${n}`), { node: A, seconds: 1 });
      history.record(key(`c${n}`), { node: node(`n${n}`), seconds: 1 });
    }
    expect(history.snapshot().speeds).toHaveLength(NODES_MAX);
  });

  it('the history of durations is the same after it was stored', () => {
    const history = new DurationHistory(A);
    for (let n = 0; n < 20; n += 1) {
      history.record(key(`c${n}`), { node: A, seconds: 3 });
      history.record(key(`c${n}`), { node: B, seconds: 9 });
    }
    const again = new DurationHistory(A, history.snapshot());
    expect(again.snapshot()).toEqual(history.snapshot());
    expect(slownessOfB(again)).toBe(slownessOfB(history));
    expect(again.estimate(key('c3'))).toBe(history.estimate(key('c3')));
  });
});
