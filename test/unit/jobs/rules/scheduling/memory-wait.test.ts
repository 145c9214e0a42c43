import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../../../src/util/random.ts';
import { place } from '../../../../../src/jobs/rules/scheduling/placement.ts';
import { MEMORY_WAIT_MS_MAX } from '../../../../../src/jobs/rules/scheduling/slot-search.ts';
import { thorough } from '../../../../fixtures/soak.ts';
import { candidate, LOAD, request, RULES, self } from './nodes.ts';
import { jobId, one, OriginWorld, slotless } from './origin-world.ts';

const GIB = 2 ** 30;
const HUNGRY = { target: { kind: 'any' }, memoryPeakBytes: 6 * GIB } as const;
const tight = { load: { memory_room_bytes: 4 * GIB } };

describe('placement of a command whose earlier runs took 6 GB', () => {
  const decide = (...nodes: Parameters<typeof place>[1]['nodes']) =>
    place(request(HUNGRY), { nodes, rules: RULES, random: seededRandom(1) });

  test('placement of a command whose earlier runs took 6 GB prefers a node with that much memory to a faster one where 4 are free', () => {
    const fast = { facts: { cores: 64, slots: 64 }, load: { ...tight.load, slots_free: 64 } };
    const placement = decide(self({ load: { cpu_percent: 80 } }), candidate('beta', fast));
    expect(placement).toMatchObject({
      ordered: [
        { name: 'here' },
        { name: 'beta', score: { slots: 0, usableMemoryBytes: 4 * GIB } },
      ],
    });
  });

  const small = { load: { memory_available_bytes: GIB } };

  test('a command whose earlier runs took 6 GB does not wait at a node on which nothing else needs memory, however little it has', () => {
    expect(decide(self(small))).toMatchObject({
      ordered: [{ score: { usableMemoryBytes: null } }],
    });
  });

  test('a command whose earlier runs took 6 GB prefers a busy node with that much memory to an idle one with 1 GB', () => {
    const busy = { load: { cpu_percent: 80 } };
    expect(decide(self(small), candidate('beta', busy))).toMatchObject({
      ordered: [{ name: 'beta' }, { name: 'here' }],
    });
  });
});

describe('in the queue', () => {
  const waiting = (terms = {}) => {
    const world = new OriginWorld([slotless, one('beta', tight)]);
    const job = world.submit(1, terms, HUNGRY);
    return { world, job };
  };

  test('a job for which no node has memory waits in the queue, with the reason', () => {
    const { world, job } = waiting();
    expect(world.asked()).toEqual([]);
    expect(world.origin.statusOf(job, world.nowMs)).toMatchObject({
      detail:
        'waits for a slot: 1st of 1; beta has 4.0 GiB of memory free, and the command needs about 6.0 GiB',
      waitsAt: [one('beta').id],
    });
  });

  test('a job that waits for memory lets others pass', () => {
    const { world } = waiting();
    world.submit(2);
    expect(world.asked()).toEqual(['2@beta']);
  });

  test('a job that waits for memory asks for a slot once there is enough', () => {
    const { world } = waiting();
    const small = world.submit(2);
    world.run('beta', small);
    world.end('beta', small);
    world.set('beta', { load: LOAD, loadAtMs: world.nowMs + 1 });
    expect(world.asked()).toEqual(['2@beta', '1@beta']);
  });

  test('the node is told how much memory a job needs', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    world.submit(1, {}, HUNGRY);
    expect(world.effects).toContainEqual(
      expect.objectContaining({ message: expect.objectContaining({ memory_peak_bytes: 6 * GIB }) }),
    );
  });

  test.runIf(thorough)('a job does not wait for memory for ever', () => {
    const { world } = waiting();
    world.waitFor(world.nowMs + MEMORY_WAIT_MS_MAX - 2000);
    expect(world.asked()).toEqual([]);
    world.waitFor(world.nowMs + 6000);
    expect(world.asked()[0]).toBe('1@beta');
  });

  test('a nested job does not wait for memory, which its parent may hold', () => {
    const { world } = waiting({ parent: jobId(9) });
    expect(world.asked()).toEqual(['1@beta']);
  });
});
