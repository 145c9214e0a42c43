import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../../../src/util/random.ts';
import type { Candidate } from '../../../../../src/jobs/rules/scheduling/candidate.ts';
import { NO_HISTORY } from '../../../../../src/commands/rules/placement-request.ts';
import { rank } from '../../../../../src/jobs/rules/scheduling/ranking.ts';
import { expectationOf, scoreOf } from '../../../../../src/jobs/rules/scheduling/score.ts';
import { candidate } from './nodes.ts';

const expected = (jobClass: 'heavy' | 'other') => expectationOf(jobClass, 4, NO_HISTORY);
const score = (jobClass: 'heavy' | 'other', node: Candidate) =>
  scoreOf(jobClass, node, expected(jobClass));
const order = (nodes: readonly Candidate[], seed = 1): string[] =>
  rank('heavy', nodes, expected('heavy'), seededRandom(seed)).map(({ node }) => node.name);

describe('the score', () => {
  test('each further job raises the score, whether running, leased or asked for, up to a job for each core', () => {
    for (const cores of [1, 2, 8, 64]) {
      let before = 0;
      for (let jobs = 0; jobs <= Math.min(12, 2 * cores); jobs++) {
        const running = Math.floor(jobs / 2);
        const load = {
          cpu_percent: 0,
          jobs_running: running,
          slots_free: 8 - Math.min(8, running),
        };
        const node = candidate('a', {
          facts: { cores, slots: 8 },
          load,
          node: { inFlight: jobs - running },
        });
        const { finishS } = score('heavy', node);
        expect(finishS, `${cores} cores, ${jobs} jobs`).toBeGreaterThan(before);
        before = finishS;
      }
    }
  });

  test.each([
    ['a core is free', { cpu_percent: 60, load_1m: 9 }, 1],
    ['each core has one thread', { cpu_percent: 100, load_1m: 0.1 }, 1.25],
    [
      'those threads are its own jobs',
      { cpu_percent: 100, load_1m: 4, jobs_running: 4, slots_free: 0 },
      1.25,
    ],
    ['its owner has taken slots back', { cpu_percent: 100, load_1m: 4, slots_free: 1 }, 1.25],
    ['threads wait', { cpu_percent: 100, load_1m: 11 }, 3],
    ['the load average is beyond belief', { cpu_percent: 100, load_1m: 400 }, 4.25],
  ])('the score counts the load of four cores once, where %s', (_, load, factor) => {
    const { runS, loadFactor } = score('other', candidate('a', { load }));
    expect([runS / expected('other').hereS, loadFactor]).toEqual([factor, factor]);
  });

  test('the score is the sum of its named terms', () => {
    const node = candidate('a', {
      load: { slots_free: 0, jobs_running: 4, cpu_percent: 50 },
      node: { rttMs: 500 },
    });
    const { finishS, queueWaitS, runS, syncS, rttS } = score('other', node);
    expect(finishS).toBe(queueWaitS + runS + syncS + rttS);
    expect(queueWaitS).toBeGreaterThan(0);
    expect(rttS).toBe(1);
  });

  test.each([
    ['a link that is not measured yet', {}, 50e6, 0, 2.3],
    ['no files', { rttMs: 60 }, null, 0.12, 0],
    ['a project that is there', { rttMs: 60, bytesPerS: 5e6 }, 0, 0.18, 0.3],
    ['files on a slow link', { rttMs: 60, bytesPerS: 5e6 }, 50e6, 0.24, 10.3],
    [
      'files on a link that is faster than they are read',
      { rttMs: 1, bytesPerS: 1e9 },
      50e6,
      0.004,
      2.3,
    ],
  ])('the score counts the delay and the rate of the link: %s', (_, speed, bytes, rttS, syncS) => {
    const { rttMs: _assumed, ...node } = candidate('a');
    const expectation = { ...expected('other'), bytesTo: bytes === null ? null : () => bytes };
    const terms = scoreOf('other', { ...node, ...speed }, expectation);
    expect(terms).toMatchObject({ rttS: expect.closeTo(rttS, 6), syncS: expect.closeTo(syncS, 6) });
  });

  test.each([
    ['a short command', 0.5, 0, 'near'],
    ['a long command', 60, 0, 'far'],
    ['a long command with many files', 60, 200e6, 'near'],
  ])('the score weighs a faster node against its slow link: %s', (_, hereS, bytes, best) => {
    const near = candidate('near', { node: { rttMs: 0.5 } });
    const far = candidate('far', { facts: { cores: 32 }, node: { rttMs: 150, bytesPerS: 2e6 } });
    const expectation = { ...expected('heavy'), hereS, bytesTo: () => bytes };
    expect(rank('heavy', [far, near], expectation, seededRandom(1))[0]?.node.name).toBe(best);
  });

  test('a busy node is slower, more cores help heavy work', () => {
    const idle = score('heavy', candidate('a')).finishS;
    expect(score('heavy', candidate('a', { load: { cpu_percent: 95 } })).finishS).toBeGreaterThan(
      1.5 * idle,
    );
    expect(score('heavy', candidate('a', { facts: { cores: 32 } })).finishS).toBeLessThan(
      idle * 0.7,
    );
    expect(score('other', candidate('a', { facts: { cores: 32 } })).finishS).toBeCloseTo(
      score('other', candidate('a')).finishS,
    );
  });
});

describe('the order', () => {
  test('near ties are decided by the least share of slots taken, then by chance', () => {
    const many = { facts: { cores: 64, slots: 64 } };
    const used = { ...many, load: { jobs_running: 2, slots_free: 62 } };
    for (let seed = 0; seed < 20; seed++) {
      const free = { ...many, load: { slots_free: 64 } };
      expect(order([candidate('a', used), candidate('b', free)], seed)).toEqual(['b', 'a']);
    }
    const firsts = new Set(
      Array.from(
        { length: 40 },
        (_, seed) => order([candidate('a'), candidate('b'), candidate('c')], seed)[0],
      ),
    );
    expect(firsts).toEqual(new Set(['a', 'b', 'c']));
  });

  test('nodes that are not overloaded and have a free slot come first, and the others compete as usual', () => {
    const overloaded = candidate('o', {
      load: { overloaded: true, cpu_percent: 10 },
      facts: { cores: 64 },
    });
    const full = candidate('f', { load: { slots_free: 0, jobs_running: 4 } });
    const slow = candidate('s', { load: { cpu_percent: 90 } });
    expect(order([overloaded, full, slow])).toEqual(['s', 'o', 'f']);
    const asked = candidate('s', { load: { slots_free: 1 }, node: { inFlight: 1 } });
    expect(order([overloaded, asked])).toEqual(['o', 's']);
  });
});
