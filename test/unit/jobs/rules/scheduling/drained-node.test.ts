import { afterEach, describe, expect, test } from 'vitest';
import { setCommandHome } from '../../../../../src/util/meshwork-command.ts';
import { seededRandom } from '../../../../../src/util/random.ts';
import { place } from '../../../../../src/jobs/rules/scheduling/placement.ts';
import { drainedReason } from '../../../../../src/protocol/jobs/refusal-reasons.ts';
import { DEFAULT_TIMINGS } from '../../../../../src/protocol/timings.ts';
import { candidate, idOf, LOAD, request, RULES, self } from './nodes.ts';
import { FULL, one, OriginWorld, slotless } from './origin-world.ts';

const DRAINED = { load: { draining: true } };
const ON_BETA = { target: { kind: 'node', node: 'beta' } } as const;
const LONG_MS = 10 * DEFAULT_TIMINGS.impossibleMs;

afterEach(() => setCommandHome(null));

describe('placement', () => {
  const decide = (
    asked: Parameters<typeof request>[0],
    ...nodes: Parameters<typeof place>[1]['nodes']
  ) => place(request(asked), { nodes, rules: RULES, random: seededRandom(1) });

  const drained = 'is drained: it takes no new jobs of others until';

  test('placement passes a drained node over, with the reason', () => {
    const beta = candidate('beta', DRAINED);
    const placement = decide({}, self(), beta, candidate('gamma'));
    expect(placement).toMatchObject({
      kind: 'candidates',
      ordered: [{ name: 'gamma' }, { name: 'here' }],
    });
    const told = { code: 'draining', text: `${drained} its owner or an admin undrains it` };
    expect(placement.rejected).toMatchObject([{ name: 'beta', reasons: [told] }]);
  });

  test('placement tells an admin the command that undrains a node', () => {
    const beta = candidate('beta', DRAINED);
    setCommandHome('/srv/second');
    const toAdmin = {
      code: 'draining',
      text: `${drained} \`meshwork undrain beta --home /srv/second\``,
    };
    expect(
      decide({}, self(), { ...beta, mayUndrain: true }, candidate('gamma')).rejected,
    ).toMatchObject([{ name: 'beta', reasons: [toAdmin] }]);
  });

  test('placement tells an admin once that a node is drained, which the node says in other words', () => {
    const beta = candidate('beta', { ...DRAINED, node: { mayUndrain: true } });
    const refusals = new Map([[beta.id, [drainedReason(null)]]]);
    const nodes = [self(), beta];
    const { rejected } = place(request(), {
      nodes,
      rules: RULES,
      random: seededRandom(1),
      refusals,
    });
    expect(rejected.map(({ reasons }) => reasons)).toEqual([[drainedReason('beta')]]);
  });

  test('placement refuses a drained node that was named', () => {
    const placement = decide(ON_BETA, self(), candidate('beta', DRAINED));
    expect(placement).toMatchObject({ kind: 'impossible', code: 'refused' });
  });

  test('placement goes on to place what was submitted at the drained node there', () => {
    expect(decide({ target: { kind: 'local' } }, self(DRAINED))).toMatchObject({
      kind: 'candidates',
    });
  });
});

describe('a job that waits for a node that is drained', () => {
  const waiting = (...others: ReturnType<typeof one>[]) => {
    const world = new OriginWorld([slotless, one('beta'), ...others]);
    const job = world.submit(1, {}, others.length === 0 ? ON_BETA : undefined);
    return { world, job };
  };
  const set = (world: OriginWorld, load: object) =>
    world.set('beta', { load: { ...LOAD, ...load }, loadAtMs: world.nowMs + 1 });

  test('a job that waits for a node that is drained waits until that is undrained, also through its restart', () => {
    const { world, job } = waiting();
    world.refuse('beta', job, 'full');
    set(world, { ...FULL, draining: true });
    world.waitFor(world.nowMs + LONG_MS);
    expect(world.origin.statusOf(job, world.nowMs)?.detail).toMatch(
      /than beta, which is drained: .* until its owner or an admin/,
    );
    world.set('beta', { state: 'dead', reachable: false });
    world.waitFor(world.nowMs + LONG_MS);
    expect(world.result(job)).toBeUndefined();
    expect(world.asked()).toEqual(['1@beta']);
    world.set('beta', { state: 'alive', reachable: true });
    set(world, { slots_free: 1 });
    expect(world.asked()).toEqual(['1@beta', '1@beta']);
  });

  test('a job that waits for a node that is drained waits as long where the node itself told of it, in its refusal', () => {
    const { world, job } = waiting();
    world.refuse('beta', job, 'draining', { draining: true });
    world.waitFor(world.nowMs + LONG_MS);
    expect(world.result(job)).toBeUndefined();
    expect(world.asked()).toEqual(['1@beta']);
    set(world, { slots_free: 1 });
    expect(world.asked()).toHaveLength(2);
  });

  test('a job is refused for good if its only node says `draining` because it shuts down', () => {
    const { world, job } = waiting();
    // Unlike a drained node, one that shuts down has no `draining` in its load.
    world.refuse('beta', job, 'draining');
    expect(world.result(job)).toMatchObject({ kind: 'refused' });
  });

  test('a job that waits for a node that is drained goes to another node that can take it', () => {
    const { world, job } = waiting(one('gamma', { load: FULL }));
    world.refuse('beta', job, 'full');
    set(world, { slots_free: 1, draining: true });
    world.receive('gamma', { t: 'job.slot_free', load: LOAD });
    expect(world.asked().at(-1)).toBe('1@gamma');
  });
});

test('only jobs that no other node can take are counted as stranded by a node', () => {
  const world = new OriginWorld([slotless, one('beta'), one('gamma')]);
  world.refuse('beta', world.submit(1, {}, ON_BETA), 'full');
  world.submit(2, {}, ON_BETA);
  world.refuse('gamma', world.submit(3), 'full');
  expect(world.origin.jobsQueued).toBe(3);
  const count = (name: string): number => world.origin.countStrandedBy(idOf(name));
  expect(count('beta')).toBe(2);
  expect(count('gamma')).toBe(0);
  expect(count('here')).toBe(0);
});
