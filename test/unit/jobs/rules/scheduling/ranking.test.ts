import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../../../src/util/random.ts';
import type { Candidate } from '../../../../../src/jobs/rules/scheduling/candidate.ts';
import { noHistoryOf } from '../../../../../src/commands/rules/placement-request.ts';
import { rank } from '../../../../../src/jobs/rules/scheduling/ranking.ts';
import { expectationOf, scoreOf } from '../../../../../src/jobs/rules/scheduling/score.ts';
import type { Load } from '../../../../../src/protocol/mesh/facts.ts';
import { candidate, type Overrides, self } from './nodes.ts';

const expected = (jobClass: 'heavy' | 'other') =>
  expectationOf(jobClass, 4, noHistoryOf({ jobClass }));
const score = (jobClass: 'heavy' | 'other', node: Candidate) => scoreOf(node, expected(jobClass));
const order = (nodes: readonly Candidate[], seed = 1): string[] =>
  rank(
    nodes,
    nodes.find(({ isSelf }) => isSelf) ?? self(),
    expected('heavy'),
    seededRandom(seed),
  ).map(({ node }) => node.name);

describe('the score', () => {
  test('each further job on a node, running or asked for, raises its score while no more run than it has cores', () => {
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
    { when: 'a core is free', load: { cpu_percent: 60, load_1m: 9 }, factor: 1 },
    { when: 'each core has one thread', load: { cpu_percent: 100, load_1m: 0.1 }, factor: 1.25 },
    {
      when: 'its four threads are its own jobs',
      load: { cpu_percent: 100, load_1m: 4, jobs_running: 4, slots_free: 0 },
      factor: 1.25,
    },
    {
      when: 'its owner has taken slots back',
      load: { cpu_percent: 100, load_1m: 4, slots_free: 1 },
      factor: 1.25,
    },
    { when: 'threads wait', load: { cpu_percent: 100, load_1m: 11 }, factor: 3 },
    {
      when: 'the load average is beyond belief',
      load: { cpu_percent: 100, load_1m: 400 },
      factor: 4.25,
    },
  ])(
    'the score expects a job to take $factor times as long on a node of four cores where $when',
    ({ load, factor }) => {
      const { runS, loadFactor } = score('other', candidate('a', { load }));
      expect(loadFactor).toBe(factor);
      expect(runS / expected('other').hereS).toBe(factor);
    },
  );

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
    { of: 'a link that is not measured yet', link: {}, bytes: 50e6, rttS: 0, syncS: 2.3 },
    { of: 'no files', link: { rttMs: 60 }, bytes: null, rttS: 0.12, syncS: 0 },
    {
      of: 'a project that is there',
      link: { rttMs: 60, bytesPerS: 5e6 },
      bytes: 0,
      rttS: 0.18,
      syncS: 0.3,
    },
    {
      of: 'files on a slow link',
      link: { rttMs: 60, bytesPerS: 5e6 },
      bytes: 50e6,
      rttS: 0.24,
      syncS: 10.3,
    },
    {
      of: 'files on a link faster than the disk',
      link: { rttMs: 1, bytesPerS: 1e9 },
      bytes: 50e6,
      rttS: 0.004,
      syncS: 2.3,
    },
  ])('the score counts the delay and the rate of the link: $of', ({ link, bytes, rttS, syncS }) => {
    const { rttMs: _assumed, ...node } = candidate('a');
    const expectation = { ...expected('other'), bytesTo: bytes === null ? null : () => bytes };
    const terms = scoreOf({ ...node, ...link }, expectation);
    expect(terms).toMatchObject({ rttS: expect.closeTo(rttS, 6), syncS: expect.closeTo(syncS, 6) });
  });

  test.each([
    { command: 'a short command', hereS: 0.5, bytes: 0, best: 'near' },
    { command: 'a long command', hereS: 60, bytes: 0, best: 'far' },
    { command: 'a long command with many files', hereS: 60, bytes: 200e6, best: 'near' },
  ])('the score weighs a faster node against its slow link: $command', ({ hereS, bytes, best }) => {
    const near = candidate('near', { node: { rttMs: 0.5 } });
    const far = candidate('far', { facts: { cores: 32 }, node: { rttMs: 150, bytesPerS: 2e6 } });
    const expectation = { ...expected('heavy'), hereS, bytesTo: () => bytes };
    expect(rank([far, near], self(), expectation, seededRandom(1))[0]?.node.name).toBe(best);
  });

  const finishS = (jobClass: 'heavy' | 'other', overrides: Overrides = {}): number =>
    score(jobClass, candidate('a', overrides)).finishS;

  test('the score takes a busy node for slower', () => {
    expect(finishS('heavy', { load: { cpu_percent: 95 } })).toBeGreaterThan(1.5 * finishS('heavy'));
  });

  test('more cores help heavy work', () => {
    expect(finishS('heavy', { facts: { cores: 32 } })).toBeLessThan(0.7 * finishS('heavy'));
  });

  test('more cores do not help other work', () => {
    expect(finishS('other', { facts: { cores: 32 } })).toBeCloseTo(finishS('other'));
  });
});

describe('the order', () => {
  test('near ties are decided by the least share of slots taken', () => {
    const many = { facts: { cores: 64, slots: 64 } };
    const used = { ...many, load: { jobs_running: 2, slots_free: 62 } };
    for (let seed = 0; seed < 20; seed++) {
      const free = { ...many, load: { slots_free: 64 } };
      expect(order([candidate('a', used), candidate('b', free)], seed)).toEqual(['b', 'a']);
    }
  });

  test('ties between equal nodes are decided by chance', () => {
    const firsts = new Set(
      Array.from(
        { length: 40 },
        (_, seed) => order([candidate('a'), candidate('b'), candidate('c')], seed)[0],
      ),
    );
    expect(firsts).toEqual(new Set(['a', 'b', 'c']));
  });

  test('nodes without a free slot come last', () => {
    const full = candidate('full', {
      facts: { cores: 64 },
      load: { slots_free: 0, jobs_running: 4 },
    });
    const slow = candidate('slow', { load: { cpu_percent: 90, overloaded: true } });
    expect(order([full, slow])).toEqual(['slow', 'full']);
  });

  const OVERLOADED = { overloaded: true, memory_percent: 85 };
  const NEARLY_OUT = { overloaded: true, memory_percent: 98, memory_available_bytes: 2 ** 30 };
  const CRITICAL = { ...OVERLOADED, memory_available_bytes: 2 ** 33, memory_critical: true };
  const large = (load: Partial<Load>) => candidate('large', { facts: { cores: 64 }, load });

  test('an overloaded node yields a short command to an equal one, although sending takes longer', () => {
    const nodes = [self({ load: OVERLOADED }), candidate('calm', { node: { rttMs: 200 } })];
    const short = { ...expected('heavy'), hereS: 0.02, bytesTo: () => 1000 };
    expect(rank(nodes, self(), short, seededRandom(1))[0]?.node.name).toBe('calm');
  });

  test('an overloaded node yields to an equal one', () => {
    expect(order([self({ load: OVERLOADED }), candidate('calm')])).toEqual(['calm', 'here']);
  });

  test.each([
    { node: 'is overloaded', load: OVERLOADED, first: 'large' },
    {
      node: 'is kept free when overloaded, and is not',
      load: { keep_free: 'when_overloaded' },
      first: 'large',
    },
    {
      node: 'is kept free when overloaded, and is',
      load: { ...OVERLOADED, keep_free: 'when_overloaded' },
      first: 'small',
    },
    { node: 'is always kept free', load: { keep_free: 'always' }, first: 'small' },
    { node: 'is nearly out of memory', load: NEARLY_OUT, first: 'small' },
    {
      node: 'has 91 % of its memory in use, but 4 GiB free',
      load: { ...NEARLY_OUT, memory_percent: 91, memory_available_bytes: 2 ** 32 },
      first: 'large',
    },
    { node: 'has critical pressure on its memory', load: CRITICAL, first: 'small' },
    {
      node: 'keeps its memory full without being overloaded, as a Mac does',
      load: { ...NEARLY_OUT, overloaded: false },
      first: 'large',
    },
  ])('if a much faster node $node, $first comes first', ({ load, first }) => {
    expect(order([large(load), candidate('small')])[0]).toBe(first);
  });

  test.each([
    { known: { memoryPeakBytes: 2 ** 29 }, first: 'large' },
    { known: { memoryPeakBytes: 2 ** 31 }, first: 'small' },
    { known: { reservesMemory: true }, first: 'large' },
  ])('with $known and 1 GiB left on a much faster node, $first comes first', ({ known, first }) => {
    const nodes = [large(NEARLY_OUT), candidate('small')];
    const [best] = rank(nodes, self(), { ...expected('heavy'), ...known }, seededRandom(1));
    expect(best?.node.name).toBe(first);
  });

  test.each([
    { source: 'history', leftBytes: 2 ** 30, first: 'here' },
    { source: 'history', leftBytes: 2 ** 27, first: 'small' },
    { source: 'class', leftBytes: 2 ** 30, first: 'small' },
  ] as const)(
    'with no noted peak, an estimate by $source, and $leftBytes bytes left on this much faster node, $first comes first',
    ({ source, leftBytes, first }) => {
      const load = { ...NEARLY_OUT, memory_available_bytes: leftBytes };
      const here = self({ facts: { cores: 64 }, load });
      const known = { ...expected('heavy'), source };
      expect(rank([here, candidate('small')], here, known, seededRandom(1))[0]?.node.name).toBe(
        first,
      );
    },
  );

  test.each([
    { known: { source: 'history' }, first: 'here' },
    { known: { source: 'history', memoryPeakBytes: 2 ** 31 }, first: 'small' },
  ] as const)(
    'with $known and critical pressure on the memory of this much faster node, $first comes first',
    ({ known, first }) => {
      const here = self({ facts: { cores: 64 }, load: CRITICAL });
      const nodes = [here, candidate('small')];
      const [best] = rank(nodes, here, { ...expected('heavy'), ...known }, seededRandom(1));
      expect(best?.node.name).toBe(first);
    },
  );

  test('a node that is kept free when overloaded spares other overloaded nodes, too', () => {
    const here = self({ load: { keep_free: 'when_overloaded' } });
    expect(order([here, large(OVERLOADED)])).toEqual(['here', 'large']);
  });

  test('overloaded nodes compete, whether they are kept free then or not', () => {
    const spared = large({ ...OVERLOADED, keep_free: 'when_overloaded' });
    expect(order([candidate('small', { load: OVERLOADED }), spared])).toEqual(['large', 'small']);
  });

  test('a node that is always kept free comes after an overloaded one', () => {
    const small = candidate('small', { load: OVERLOADED });
    expect(order([large({ keep_free: 'always' }), small])).toEqual(['small', 'large']);
  });

  test('a node whose last slot is being asked for does not come before an overloaded one', () => {
    const overloaded = candidate('overloaded', {
      load: { overloaded: true, cpu_percent: 10 },
      facts: { cores: 64 },
    });
    const asked = candidate('asked', { load: { slots_free: 1 }, node: { inFlight: 1 } });
    expect(order([overloaded, asked])).toEqual(['overloaded', 'asked']);
  });
});
