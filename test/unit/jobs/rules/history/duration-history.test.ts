import { describe, expect, it } from 'vitest';
import {
  commandKey,
  type ProjectLocation,
  type CommandKey,
  DurationHistory,
  KEYS_MAX,
  NODES_MAX,
  SAMPLES_MAX,
} from '../../../../../src/jobs/rules/history/duration-history.ts';
import type { NodeId } from '../../../../../src/util/ids.ts';
import { seededRandom } from '../../../../../src/util/random.ts';

const PLACE: ProjectLocation = { id: '/home/u/p', root: '/home/u/p', prefix: '' };
const keyOf = (line: string, place: ProjectLocation = PLACE) =>
  commandKey(place, { kind: 'line', line });

describe('the key of a command', () => {
  it.each([
    ['cargo test  -p a', "cargo test -p 'a'"],
    ['make -C /home/u/p/sub', 'make -C ./sub'],
    ['tar xf /tmp/a.Xy12/b.tar', 'tar xf /tmp/other/c'],
    [
      'deploy --id 0b0e7a62-3f9e-4f0e-9d0a-6e1f0c0b8a11',
      'deploy --id 1c1e7a62-3f9e-4f0e-9d0a-6e1f0c0b8a22',
    ],
    ['git archive 03a187b', 'git archive e40ad23'],
  ])('the key of a command is the same for %s and %s', (one, other) => {
    expect(keyOf(one)).toEqual(keyOf(other));
  });

  it.each([
    ['cargo test -p a', 'cargo test -p b'],
    ['python2 t.py', 'python3 t.py'],
    ['make -j8', 'make -j4'],
    ['npm test', 'npm run build'],
  ])('the key of a command is another for %s than for %s', (one, other) => {
    expect(keyOf(one).general).not.toBe(keyOf(other).general);
    expect(keyOf(one).exact).not.toBe(keyOf(other).exact);
  });

  it.each([
    ['sleep 1', 'sleep 90'],
    ['test --shard 3/8', 'test --shard 4/8'],
    ['./work part-3.txt 0.25', './work part-17.txt 1'],
  ])('the key of a command tells %s from %s, but knows that they are alike', (one, other) => {
    expect(keyOf(one).exact).not.toBe(keyOf(other).exact);
    expect(keyOf(one).general).toBe(keyOf(other).general);
  });

  it('the key of a command is the same in each work tree of a project', () => {
    const linked: ProjectLocation = { id: '/home/u/p', root: '/home/u/p-feature', prefix: '' };
    expect(keyOf('make /home/u/p-feature/x', linked)).toEqual(keyOf('make /home/u/p/x'));
  });

  it('the key of a command is another in another directory or project', () => {
    expect(keyOf('make', { ...PLACE, prefix: 'sub' })).not.toEqual(keyOf('make'));
    expect(keyOf('make', { ...PLACE, id: '/home/u/q' })).not.toEqual(keyOf('make'));
  });

  it('the key of a command takes an argv for the line that people would type', () => {
    expect(commandKey(PLACE, { kind: 'argv', argv: ['cargo', 'test'] })).toEqual(
      keyOf('cargo test'),
    );
  });

  it('the key of a command is a short hash, whatever the command', () => {
    for (const line of ['x', 'a '.repeat(60_000), '🦀\u0000"']) {
      expect(keyOf(line).exact).toMatch(/^[0-9a-f]{16}$/);
    }
  });

  it('50,000 different commands have 50,000 different keys', () => {
    const keys = new Set(Array.from({ length: 50_000 }, (_, n) => keyOf(`job x${n}y`).exact));
    expect(keys.size).toBe(50_000);
  });
});

const node = (name: string): NodeId => name as NodeId;
const A = node('a');
const B = node('b');
const key = (exact: string, general = exact): CommandKey => ({ exact, general: `~${general}` });

describe('an estimate', () => {
  it('there is no estimate of a command that never ran', () => {
    expect(new DurationHistory().estimate(key('make'))).toBeNull();
  });

  it('an estimate is the median of the last runs', () => {
    const history = new DurationHistory();
    history.record(key('make'), A, 10);
    expect(history.estimate(key('make'))).toBe(10);
    for (const seconds of [11, 300, 9, 10, 12]) history.record(key('make'), A, seconds);
    expect(history.estimate(key('make'))).toBe(10.5);
    for (let run = 0; run < SAMPLES_MAX; run += 1) history.record(key('make'), A, 2);
    expect(history.estimate(key('make'))).toBe(2);
  });

  it('an estimate is taken from commands that differ in numbers where three of these took alike', () => {
    const history = new DurationHistory();
    const shard = (n: number) => key(`shard ${n}`, 'shard #');
    history.record(shard(1), A, 20);
    history.record(shard(2), A, 24);
    expect(history.estimate(shard(9))).toBeNull();
    history.record(shard(3), A, 22);
    expect(history.estimate(shard(9))).toBe(22);
    expect(history.estimate(shard(1))).toBe(20);
  });

  it('no estimate is taken from commands that differ in numbers and in their durations', () => {
    const history = new DurationHistory();
    for (const n of [1, 30, 90]) history.record(key(`sleep ${n}`, 'sleep #'), A, n);
    expect(history.estimate(key('sleep 5', 'sleep #'))).toBeNull();
  });

  it('an estimate does not mistake a slow node for a long command', () => {
    const history = new DurationHistory();
    for (let n = 0; n < 10; n += 1) {
      history.record(key(`c${n}`), A, 4);
      history.record(key(`c${n}`), B, 20);
    }
    expect(history.slownessOf(B)).toBeCloseTo(5 * (history.slownessOf(A) ?? 1), 5);
    history.record(key('new'), B, 50);
    expect((history.estimate(key('new')) ?? 0) * (history.slownessOf(A) ?? 1)).toBeCloseTo(10, 1);
  });
});

describe('the slowness of a node', () => {
  it('the slowness of a node is not told after a run or two', () => {
    const history = new DurationHistory();
    for (const name of ['c1', 'c2']) {
      history.record(key(name), A, 4);
      history.record(key(name), B, 20);
    }
    expect(history.slownessOf(B)).toBeNull();
  });

  it('the slowness of a node is not told from runs that are mostly start-up', () => {
    const history = new DurationHistory();
    for (let n = 0; n < 9; n += 1) {
      history.record(key(`true ${n}`), A, 0.003);
      history.record(key(`true ${n}`), B, 0.03);
    }
    expect(history.slownessOf(B)).toBeNull();
  });

  it('the slowness of a node comes out of a batch whose jobs are all different', () => {
    const random = seededRandom(7);
    const history = new DurationHistory();
    for (let n = 0; n < 120; n += 1) {
      const work = 1 + 3 * random.next();
      const on = random.next() < 0.7 ? A : B;
      history.record(key(`work ${n}`, 'work #'), on, on === B ? 5 * work : work);
    }
    const ratio = (history.slownessOf(B) ?? 1) / (history.slownessOf(A) ?? 1);
    expect(ratio).toBeGreaterThan(3);
    expect(ratio).toBeLessThan(8);
  });
});

describe('what is kept', () => {
  it('the history of durations drops the longest unused command at its bound', () => {
    const history = new DurationHistory();
    history.record(key('first'), A, 1);
    history.record(key('second'), A, 1);
    for (let n = 0; n < KEYS_MAX; n += 1) {
      history.record(key(`c${n}`), node(`n${n}`), 1);
      if (n % 100 === 0) history.record(key('first'), A, 2);
    }
    expect(history.snapshot().runs).toHaveLength(KEYS_MAX);
    expect(history.estimate(key('first'))).toBe(2);
    expect(history.estimate(key('second'))).toBeNull();
  });

  it('the history of durations keeps a bounded number of nodes', () => {
    const history = new DurationHistory();
    // A node is kept only once one of its runs can be compared with that of another node.
    for (let n = 0; n <= NODES_MAX; n += 1) {
      history.record(key(`c${n}`), A, 1);
      history.record(key(`c${n}`), node(`n${n}`), 1);
    }
    expect(history.snapshot().nodes).toHaveLength(NODES_MAX);
  });

  it('the history of durations is the same after it was stored', () => {
    const history = new DurationHistory();
    for (let n = 0; n < 20; n += 1) {
      history.record(key(`c${n}`), A, 3);
      history.record(key(`c${n}`), B, 9);
    }
    const again = new DurationHistory(history.snapshot());
    expect(again.snapshot()).toEqual(history.snapshot());
    expect(again.slownessOf(B)).toBe(history.slownessOf(B));
    expect(again.estimate(key('c3'))).toBe(history.estimate(key('c3')));
  });
});
