import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../../../src/util/random.ts';
import type { Candidate } from '../../../../../src/jobs/rules/scheduling/candidate.ts';
import { place, type Placement } from '../../../../../src/jobs/rules/scheduling/placement.ts';
import { candidate, historyOf, idOf, request, RULES, self } from './nodes.ts';

interface Known {
  readonly durationS?: number;
  /** By name. */
  readonly slowness?: Readonly<Record<string, number>>;
}

function decide(
  asked: Parameters<typeof request>[0],
  nodes: readonly Candidate[],
  known: Known,
): Placement {
  return place(request(asked), {
    nodes,
    rules: RULES,
    random: seededRandom(1),
    history: historyOf(known.durationS ?? null, known.slowness),
  });
}

const names = (placement: Placement): string[] =>
  placement.kind === 'candidates' ? placement.ordered.map(({ name }) => name) : [placement.code];
const route = (placement: Placement): string =>
  placement.kind === 'candidates' ? placement.route : '';
const why = (placement: Placement, name: string): string | undefined =>
  placement.rejected.find((node) => node.name === name)?.reasons[0]?.text;

const FULL = { load: { slots_free: 0, jobs_running: 4 } };
const HEAVY = { jobClass: 'heavy', classReason: '`make` can do long work' } as const;

describe('a command that is known to be short', () => {
  const nodes = [
    self(),
    candidate('beta', { facts: { cores: 64, slots: 64 }, load: { slots_free: 64 } }),
  ];

  test('a command that is known to be short stays here under the rules of cluster_bash, with the reason', () => {
    const placement = decide({ ...HEAVY, target: { kind: 'bash' } }, nodes, { durationS: 0.3 });
    expect(names(placement)).toEqual(['here']);
    expect(route(placement)).toBe(
      'Runs locally: it takes only about 300 ms, so sending it would save no time',
    );
    expect(why(placement, 'beta')).toBe('commands known to take less than 1.0 s stay here');
    expect(placement).toMatchObject({ expected: { hereS: 0.3, source: 'history' } });
  });

  test.each([
    ['it is known to take a second', { durationS: 1 }, {}],
    ['its duration is not known', {}, {}],
    [
      'it is short, but this node is overloaded',
      { durationS: 0.3 },
      { load: { overloaded: true } },
    ],
    ['it is short, but no slot is free here', { durationS: 0.3 }, FULL],
  ])('a heavy command of cluster_bash goes to the best node if %s', (_, known, here) => {
    const placement = decide(
      { ...HEAVY, target: { kind: 'bash' } },
      [self(here), ...nodes.slice(1)],
      known,
    );
    expect(names(placement)[0]).toBe('beta');
  });

  test('a command that is known to be short leaves a busy node if its target is any node', () => {
    const busy = self({ load: { cpu_percent: 90 } });
    expect(
      names(
        decide({ ...HEAVY, target: { kind: 'any' } }, [busy, ...nodes.slice(1)], {
          durationS: 0.3,
        }),
      )[0],
    ).toBe('beta');
  });
});

describe('the score', () => {
  const nodes = [
    self({ load: { cpu_percent: 60 } }),
    candidate('quick'),
    candidate('slow', { facts: { cores: 64 } }),
  ];
  const any = { ...HEAVY, target: { kind: 'any' } } as const;

  test('the score believes earlier runs rather than the number of cores, with or without a known duration', () => {
    expect(names(decide(any, nodes, {}))[0]).toBe('slow');
    for (const known of [{}, { durationS: 40 }]) {
      expect(names(decide(any, nodes, { ...known, slowness: { slow: 5, quick: 1 } }))[0]).toBe(
        'quick',
      );
    }
  });

  test('the score counts with the known duration', () => {
    const placement = decide(any, nodes, { durationS: 125, slowness: { slow: 4, quick: 1 } });
    expect(route(placement)).toBe(
      'Runs on quick: it should finish soonest there, of the 3 nodes that can take it',
    );
    const ordered = placement.kind === 'candidates' ? placement.ordered : [];
    const slow = ordered.find(({ name }) => name === 'slow')?.score;
    expect(slow).toMatchObject({ coreSlowness: 4, slownessSource: 'history' });
    expect(slow?.runS).toBeCloseTo(125 * (slow?.slowness ?? 0), -1);
  });
});

describe('a node that is known to be slow', () => {
  const any = { ...HEAVY, target: { kind: 'any' } } as const;
  const known = { durationS: 10, slowness: { here: 1, quick: 1, slow: 5 } };

  test('a slow node comes after a faster one with a free slot', () => {
    const nodes = [self(FULL), candidate('quick'), candidate('slow')];
    expect(names(decide(any, nodes, known))[0]).toBe('quick');
  });

  test('a slow node gets the job if the faster ones are full', () => {
    const nodes = [self(FULL), candidate('quick', FULL), candidate('slow')];
    expect(names(decide(any, nodes, known))[0]).toBe('slow');
  });
});

test('the route says why a much sooner node has yielded, also to another overloaded one', () => {
  const nodes = [
    self(),
    candidate('spared', { load: { overloaded: true, keep_free: 'when_overloaded' } }),
    candidate('busy', { load: { overloaded: true } }),
  ];
  const known = { durationS: 100, slowness: { spared: 0.1, busy: 0.5 } };
  expect(route(decide(HEAVY, nodes, known))).toBe(
    'Runs on busy: spared is kept free by its setting keep_free',
  );
});

describe('nodes to avoid', () => {
  const nodes = [self(), candidate('beta'), candidate('gamma')];

  test('nodes to avoid are left out by automatic routing, this one included', () => {
    const avoid = [self().id, idOf('beta')];
    const placement = decide({ ...HEAVY, target: { kind: 'any' }, avoid }, nodes, {});
    expect(names(placement)).toEqual(['gamma']);
    expect(why(placement, 'beta')).toBe('is to be avoided: another copy runs there');
  });

  test('a node to avoid is taken where it is named', () => {
    const avoid = [self().id, idOf('beta')];
    expect(
      names(decide({ ...HEAVY, target: { kind: 'node', node: 'beta' }, avoid }, nodes, {})),
    ).toEqual(['beta']);
  });

  test('a job that is to avoid every node is refused', () => {
    const avoid = nodes.map(({ id }) => id);
    expect(names(decide({ ...HEAVY, target: { kind: 'any' }, avoid }, nodes, {}))).toEqual([
      'no_capable_node',
    ]);
  });
});
