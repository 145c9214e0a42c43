import { describe, expect, test } from 'vitest';
import type {
  AttemptPlace,
  RestoredJob,
} from '../../../../../src/jobs/rules/scheduling/origin-job.ts';
import { ATTACH_TIMEOUT_MS } from '../../../../../src/jobs/rules/scheduling/attempt-watch.ts';
import { START_SILENCE_MS } from '../../../../../src/jobs/rules/scheduling/origin-state.ts';
import { idOf } from './nodes.ts';
import { FULL, jobId, LEASE, one, OriginWorld, slotless, submissionOf } from './origin-world.ts';
import { DEFAULT_TIMINGS } from '../../../../../src/protocol/timings.ts';

const AWAY = { reachable: false, state: 'suspect' } as const;
const PLACE: AttemptPlace = {
  node: idOf('beta'),
  name: 'beta',
  lease: LEASE,
  instance: 'i',
  cwd: '/there',
  route: 'beta: the best',
  tools: {},
  reservedAtMs: 0,
  syncMs: 0,
};
const attached = (job: ReturnType<typeof jobId>, attempt = 1) =>
  ({ t: 'job.attached', job, attempt, running: true, stdin_offset: 0 }) as const;

function detachedWorld(terms = {}, ...others: string[]) {
  const world = new OriginWorld([slotless, one('beta'), ...others.map((name) => one(name))]);
  const job = world.submit(1, terms);
  const first = world.lastAsked();
  world.run(first, job);
  world.set(first, AWAY);
  world.link(first, 'link_down');
  return { world, job, first };
}

describe('a job whose executor is unreachable', () => {
  test('a job whose executor is unreachable goes on where it was once the link is back', () => {
    const { world, job } = detachedWorld();
    world.waitFor(world.nowMs + 30_000);
    expect(world.result(job)).toBeUndefined();
    world.set('beta', { reachable: true, state: 'alive' });
    expect(world.sent(world.link('beta', 'link_up'))).toEqual(['attach beta #1']);
    world.receive('beta', attached(job));
    expect(world.origin.statusOf(job, world.nowMs)).toMatchObject({ state: 'running', attempt: 1 });
    world.end('beta', job);
    expect(world.result(job)).toMatchObject({ kind: 'ended', attempts: 1 });
    expect(world.origin.nextDeadlineMs()).toBeNull();
  });

  test('a job whose executor is unreachable is unknown soon where the node is dead and nobody listens there', () => {
    const { world, job } = detachedWorld();
    const sinceMs = world.nowMs;
    world.set('beta', { refusedSinceMs: sinceMs });
    world.nowMs += 4000;
    world.set('beta', { state: 'dead' });
    world.waitFor(sinceMs + DEFAULT_TIMINGS.refusedMs - 1);
    expect(world.result(job)).toBeUndefined();
    world.waitFor(sinceMs + DEFAULT_TIMINGS.refusedMs);
    expect(world.result(job)).toMatchObject({ kind: 'unknown' });
  });

  test('a job whose executor is unreachable is waited for where the node is dead but only silent', () => {
    const { world, job } = detachedWorld();
    const sinceMs = world.nowMs;
    world.set('beta', { state: 'dead' });
    world.waitFor(sinceMs + DEFAULT_TIMINGS.reconnectMs - 1);
    expect(world.result(job)).toBeUndefined();
    world.waitFor(sinceMs + DEFAULT_TIMINGS.reconnectMs);
    expect(world.result(job)).toMatchObject({ kind: 'unknown' });
  });

  test('a job whose executor is unreachable is unknown at once where the node has left', () => {
    const { world, job } = detachedWorld();
    world.set('beta', { state: 'left' });
    expect(world.result(job)).toMatchObject({ kind: 'unknown' });
  });

  test('a job whose executor is unreachable is unknown at once where the node is no member any more', () => {
    const members = new Set([idOf('beta')]);
    const revoked = new OriginWorld([slotless, one('beta')], {
      isMember: (node) => members.has(node),
    });
    const other = revoked.submit(1);
    revoked.run('beta', other);
    members.clear();
    revoked.link('beta', 'link_down');
    expect(revoked.result(other)).toMatchObject({ kind: 'unknown' });
  });

  test('a job whose executor is unreachable is unknown where the node is back and does not answer', () => {
    const { world, job } = detachedWorld();
    world.link('beta', 'link_up');
    world.waitFor(world.nowMs + ATTACH_TIMEOUT_MS - 1);
    expect(world.result(job)).toBeUndefined();
    world.waitFor(world.nowMs + 1);
    expect(world.result(job)).toMatchObject({ kind: 'unknown' });
  });

  test('a job whose executor is unreachable is asked after again over the next link', () => {
    const { world, job } = detachedWorld();
    world.link('beta', 'link_up');
    world.link('beta', 'link_down');
    expect(world.sent(world.link('beta', 'link_up'))).toEqual(['attach beta #1']);
    world.receive('beta', attached(job));
    expect(world.origin.statusOf(job, world.nowMs)?.state).toBe('running');
  });

  test('a job whose executor is unreachable is ended when its end was asked for meanwhile', () => {
    const { world, job } = detachedWorld();
    world.step({ kind: 'cancel', job });
    expect(world.sent(world.link('beta', 'link_up'))).toEqual([
      'job.cancel beta',
      'attach beta #1',
    ]);
    world.receive('beta', attached(job));
    expect(world.origin.statusOf(job, world.nowMs)?.state).toBe('cancelling');
    world.end('beta', job, 1, { kind: 'cancelled', code: null, signal: 'SIGTERM' });
    expect(world.result(job)).toMatchObject({ kind: 'ended' });
  });

  test('a cancelled job still gets its outcome from an executor that takes 11 s to confirm the end', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = world.submit(1);
    world.grant('beta', job);
    world.step({ kind: 'cancel', job });
    // TERM, 5 s, KILL, and nearly as much again.
    world.waitFor(world.nowMs + 11_000);
    expect(world.result(job)).toBeUndefined();
    world.end('beta', job, 1, { kind: 'cancelled', code: null, signal: 'SIGKILL' });
    expect(world.result(job)).toMatchObject({ kind: 'ended' });
  });

  test('a start that is never answered is asked after over the living link', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = world.submit(1);
    world.grant('beta', job);
    world.waitFor(world.nowMs + START_SILENCE_MS);
    expect(world.sent(world.effects).at(-1)).toBe('attach beta #1');
    world.receive('beta', attached(job));
    world.end('beta', job);
    expect(world.result(job)).toMatchObject({ kind: 'ended' });
  });
});

describe('an outcome that was unknown', () => {
  test('an outcome that was unknown may come late', () => {
    const { world, job } = detachedWorld();
    world.waitFor(world.nowMs + DEFAULT_TIMINGS.reconnectMs);
    expect(world.result(job)).toMatchObject({ kind: 'unknown' });
    expect(world.sent(world.link('beta', 'link_up'))).toEqual(['attach beta #1']);
    expect(world.end('beta', job)).toMatchObject([
      { kind: 'late', unresolved: { attempt: 1, mustBeEnded: false } },
    ]);
    expect(world.link('beta', 'link_down')).toEqual([]);
    expect(world.link('beta', 'link_up')).toEqual([]);
  });

  test('an outcome that was unknown is not asked after once its executor cannot know', () => {
    const { world, job } = detachedWorld();
    world.waitFor(world.nowMs + DEFAULT_TIMINGS.reconnectMs);
    const gone = {
      t: 'job.gone',
      job,
      attempt: 1,
      instance: 'j',
      kind: 'unknown',
      message: 'never heard of it',
    } as const;
    expect(world.receive('beta', gone)).toMatchObject([{ kind: 'given_up' }]);
    expect(world.link('beta', 'link_up')).toEqual([]);
  });
});

describe('a job of unknown outcome whose node says that it runs', () => {
  /** Given up after a minute of silence; then the node is back and has answered. */
  function resumedWorld(options: ConstructorParameters<typeof OriginWorld>[1] = {}) {
    const world = new OriginWorld([slotless, one('beta')], options);
    const job = world.submit(1);
    world.run('beta', job);
    world.set('beta', AWAY);
    world.link('beta', 'link_down');
    world.waitFor(world.nowMs + DEFAULT_TIMINGS.reconnectMs);
    expect(world.result(job)).toMatchObject({ kind: 'unknown' });
    expect(world.origin.resumedJobs).toEqual([]);
    world.set('beta', { reachable: true, state: 'alive' });
    world.link('beta', 'link_up');
    expect(world.receive('beta', attached(job))).toEqual([]);
    return { world, job };
  }
  const finishes = (world: OriginWorld) =>
    world.effects.filter(({ kind }) => kind === 'finish').length;

  test('a job of unknown outcome whose node says that it runs is resumed until its result comes late', () => {
    const { world, job } = resumedWorld();
    expect(world.origin.resumedJobs).toEqual([job]);
    expect(world.origin.nextDeadlineMs()).toBeNull();
    expect(world.end('beta', job)).toMatchObject([
      { kind: 'late', unresolved: { attempt: 1, mustBeEnded: false } },
    ]);
    expect(world.origin.resumedJobs).toEqual([]);
  });

  test('a resumed job is neither finished nor placed a second time', () => {
    const { world, job } = resumedWorld();
    world.end('beta', job);
    expect(finishes(world)).toBe(1);
    expect(world.asked()).toEqual(['1@beta']);
  });

  test.each([
    { awayMs: DEFAULT_TIMINGS.reconnectMs - 1, isLost: false },
    { awayMs: DEFAULT_TIMINGS.reconnectMs, isLost: true },
  ])(
    'a resumed job whose node is away again for $awayMs ms is lost meanwhile: $isLost',
    ({ awayMs, isLost }) => {
      const { world, job } = resumedWorld();
      world.set('beta', AWAY);
      world.link('beta', 'link_down');
      world.waitFor(world.nowMs + awayMs);
      expect(world.effects.filter(({ kind }) => kind === 'lost_again')).toHaveLength(
        isLost ? 1 : 0,
      );
      expect(world.origin.resumedJobs).toEqual(isLost ? [] : [job]);

      world.set('beta', { reachable: true, state: 'alive' });
      expect(world.sent(world.link('beta', 'link_up'))).toEqual(['attach beta #1']);
      world.receive('beta', attached(job));
      expect(world.origin.resumedJobs).toEqual([job]);
      expect(world.end('beta', job)).toMatchObject([{ kind: 'late' }]);
    },
  );

  test('a job of unknown outcome whose node says that it runs is lost again once nobody listens at its node', () => {
    const { world, job } = resumedWorld();
    const sinceMs = world.nowMs;
    world.set('beta', { ...AWAY, refusedSinceMs: sinceMs });
    world.link('beta', 'link_down');
    world.nowMs = sinceMs + DEFAULT_TIMINGS.refusedMs - 1;
    world.set('beta', { state: 'dead' });
    expect(world.origin.resumedJobs).toEqual([job]);
    world.waitFor(sinceMs + DEFAULT_TIMINGS.refusedMs);
    expect(world.effects.at(-1)).toMatchObject({ kind: 'lost_again' });
    expect(world.origin.resumedJobs).toEqual([]);
  });

  test('a job of unknown outcome whose node says that it runs can be cancelled, also while its node is away once more', () => {
    const { world, job } = resumedWorld();
    expect(world.sent(world.step({ kind: 'cancel', job }))).toEqual(['job.cancel beta']);
    expect(world.step({ kind: 'cancel', job })).toEqual([]);
    world.link('beta', 'link_down');
    expect(world.sent(world.link('beta', 'link_up'))).toEqual([
      'job.cancel beta',
      'attach beta #1',
    ]);
    world.receive('beta', attached(job));
    expect(world.origin.resumedJobs).toEqual([job]);
    const outcome = { kind: 'cancelled', code: null, signal: 'SIGTERM' } as const;
    expect(world.end('beta', job, 1, outcome)).toMatchObject([
      { kind: 'late', unresolved: { mustBeEnded: true } },
    ]);
  });

  test('a job that is cancelled while its outcome is unknown again is ended when its node is back', () => {
    const { world, job } = resumedWorld();
    world.set('beta', AWAY);
    world.link('beta', 'link_down');
    world.waitFor(world.nowMs + DEFAULT_TIMINGS.reconnectMs);
    world.step({ kind: 'cancel', job });

    world.set('beta', { reachable: true, state: 'alive' });
    expect(world.sent(world.link('beta', 'link_up'))).toEqual([
      'job.cancel beta',
      'attach beta #1',
    ]);
  });

  test('a job of unknown outcome whose node says that it runs is not resumed where it is to be ended, because its client is gone', () => {
    const { world, job } = resumedWorld({ endsWithClient: () => true });
    expect(world.origin.resumedJobs).toEqual([]);
    expect(world.end('beta', job)).toMatchObject([
      { kind: 'late', unresolved: { mustBeEnded: true } },
    ]);
  });
});

describe('a job that may be run again', () => {
  /** A job with one retry, whose first node has stayed away for too long. */
  function afterLostAttempt() {
    const { world, job, first } = detachedWorld({ retries: 1 }, 'gamma');
    world.waitFor(world.nowMs + DEFAULT_TIMINGS.reconnectMs);
    return { world, job, first, other: first === 'beta' ? 'gamma' : 'beta' };
  }

  test('a job with retries runs again elsewhere once its first attempt is lost', () => {
    const { world, other } = afterLostAttempt();
    expect(world.effects.filter(({ kind }) => kind === 'rerun')).toHaveLength(1);
    expect(world.asked().at(-1)).toBe(`1@${other}`);
  });

  test('a lost attempt that is found while its job runs again is ended, and does not count', () => {
    const { world, job, first, other } = afterLostAttempt();
    world.run(other, job, 2);
    world.set(first, { reachable: true, state: 'alive' });
    expect(world.sent(world.link(first, 'link_up'))).toEqual([
      `job.cancel ${first}`,
      `attach ${first} #1`,
    ]);
    expect(world.end(first, job, 1)).toMatchObject([
      { kind: 'late', unresolved: { attempt: 1, mustBeEnded: true } },
    ]);

    world.end(other, job, 2);
    expect(world.result(job)).toMatchObject({ kind: 'ended', attempts: 2, place: { name: other } });
    expect(world.result(job)?.reruns).toHaveLength(1);
  });

  test('a job with retries whose runner dies runs again no more often than it has retries', () => {
    const world = new OriginWorld([slotless, one('beta'), one('gamma')]);
    const job = world.submit(1, { retries: 1 });
    const first = world.lastAsked();
    const lost = { kind: 'unknown', message: 'the runner died' } as const;
    world.run(first, job);
    world.end(first, job, 1, lost);
    const second = world.lastAsked();
    expect(second).not.toBe(first);
    world.run(second, job, 2);
    world.end(second, job, 2, lost);
    expect(world.result(job)).toMatchObject({
      kind: 'ended',
      attempts: 2,
      ended: { outcome: lost },
    });
  });

  test('a job with retries is not run again if it was to be ended', () => {
    const { world, job } = detachedWorld({ retries: 1 }, 'gamma');
    world.step({ kind: 'cancel', job });
    world.waitFor(world.nowMs + DEFAULT_TIMINGS.reconnectMs);
    expect(world.result(job)).toMatchObject({ kind: 'unknown', attempts: 1 });
  });

  test('a job with retries is not run again if it has nowhere to go', () => {
    const { world, job } = detachedWorld({ retries: 1 });
    world.set('beta', { state: 'dead' });
    world.waitFor(world.nowMs + DEFAULT_TIMINGS.reconnectMs);
    expect(world.result(job)).toMatchObject({ kind: 'unknown', attempts: 1 });
  });

  test('a job with retries is not run again if it cannot be repeated', () => {
    const world = new OriginWorld([slotless, one('beta'), one('gamma')], {
      canRerun: () => false,
    });
    const job = world.submit(1, { retries: 1 });
    const first = world.lastAsked();
    world.run(first, job);
    world.end(first, job, 1, { kind: 'unknown', message: 'the runner died' });
    expect(world.result(job)).toMatchObject({ kind: 'ended', attempts: 1 });
  });

  test('a job that may be run again stays unknown where it then cannot be placed after all', () => {
    const { world, job } = detachedWorld({ retries: 1 }, 'gamma');
    world.waitFor(world.nowMs + DEFAULT_TIMINGS.reconnectMs);
    world.nodes = [slotless];
    world.waitFor(world.nowMs + 60_000);
    expect(world.result(job)).toMatchObject({ kind: 'unknown', attempts: 1 });
  });
});

describe('jobs of an earlier daemon', () => {
  const restored = (more: Partial<RestoredJob>): RestoredJob => ({
    submission: submissionOf(1),
    attempt: 1,
    place: null,
    cancelAsked: false,
    reruns: [],
    avoided: [],
    lostPlace: null,
    queueMs: 5,
    ...more,
  });

  test('jobs of an earlier daemon that waited are placed, once nodes are found', () => {
    const world = new OriginWorld([slotless]);
    world.step({ kind: 'restore', job: restored({}) });
    world.waitFor(world.nowMs + DEFAULT_TIMINGS.restoreMs / 2);
    expect(world.result(jobId(1))).toBeUndefined();
    world.nodes = [slotless, one('beta')];
    world.step({ kind: 'nodes_changed' });
    expect(world.asked()).toEqual(['1@beta']);
  });

  test('jobs of an earlier daemon that no node can take are refused after a while', () => {
    const world = new OriginWorld([slotless]);
    world.step({ kind: 'restore', job: restored({}) });
    world.waitFor(world.nowMs + DEFAULT_TIMINGS.restoreMs + 2000);
    expect(world.result(jobId(1))).toMatchObject({ kind: 'refused' });
  });

  test('a job that ran under an earlier daemon is taken up again once its node is linked', () => {
    const world = new OriginWorld([slotless, one('beta', { node: AWAY }), one('gamma')]);
    expect(world.sent(world.step({ kind: 'restore', job: restored({ place: PLACE }) }))).toEqual(
      [],
    );
    expect(world.sent(world.link('beta', 'link_up'))).toEqual(['attach beta #1']);
    world.receive('beta', attached(jobId(1)));
    world.end('beta', jobId(1));
    expect(world.result(jobId(1))).toMatchObject({ kind: 'ended', queueMs: 5 });
  });

  test('a job that ran under an earlier daemon is asked after at once if its node is in reach', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = restored({ attempt: 2, place: PLACE });
    expect(world.sent(world.step({ kind: 'restore', job }))).toEqual(['attach beta #2']);
  });

  test('a restored job is asked after at once over a link to a node of which nothing else is known yet', () => {
    const world = new OriginWorld([slotless]);
    world.link('beta', 'link_up');
    const asked = world.step({ kind: 'restore', job: restored({ place: PLACE }) });
    expect(world.sent(asked)).toEqual(['attach beta #1']);
  });

  test('a restored job is not asked after over a link that has gone down again', () => {
    const world = new OriginWorld([slotless]);
    world.link('beta', 'link_up');
    world.link('beta', 'link_down');
    const asked = world.step({ kind: 'restore', job: restored({ place: PLACE }) });
    expect(world.sent(asked)).toEqual([]);
  });

  test('jobs of an earlier daemon of unknown outcome are asked after too', () => {
    const world = new OriginWorld([slotless, one('beta', { node: AWAY })]);
    world.step({
      kind: 'restore_unresolved',
      unresolved: { job: jobId(1), attempt: 1, place: PLACE, mustBeEnded: false },
    });
    expect(world.sent(world.link('beta', 'link_up'))).toEqual(['attach beta #1']);
    expect(world.end('beta', jobId(1))).toMatchObject([{ kind: 'late' }]);
  });
});

describe('a nested job', () => {
  test('a nested job asks its own node for the slot of its parent although that is full', () => {
    const world = new OriginWorld([
      one('beta', { node: { isSelf: true }, load: { slots_free: 0, jobs_running: 1 } }),
    ]);
    world.submit(1);
    world.refuse('beta', jobId(1), 'full');
    expect(world.asked()).toEqual(['1@beta']);
    world.submit(2, { parent: jobId(50) });
    expect(world.asked()).toEqual(['1@beta', '2@beta']);
    const reserve = world.effects.flatMap((effect) =>
      effect.kind === 'send' && effect.message.t === 'job.reserve' ? [effect.message] : [],
    );
    expect(reserve.at(-1)?.parent).toBe(jobId(50));
    world.refuse('beta', jobId(2), 'full');
    expect(world.asked()).toHaveLength(2);
    world.nowMs += 1000;
    world.step({ kind: 'timer' });
    expect(world.asked().filter((text) => text === '2@beta').length).toBeGreaterThan(1);
  });
});

describe('what a waiting job is told', () => {
  test('a job whose only node is out of reach is not told of slots', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = world.submit(1);
    world.set('beta', { reachable: false, state: 'suspect' });
    world.link('beta', 'link_down');
    world.waitFor(world.nowMs + 1300);
    expect(world.origin.statusOf(job, world.nowMs)?.detail).toBe(
      'waits: no node that could take it is in reach now',
    );
  });

  test('a waiting job is told its place, of how many, and why', () => {
    const world = new OriginWorld([slotless, one('beta'), one('gamma')]);
    for (let number = 1; number <= 4; number++) world.submit(number, { submitter: `s${number}` });
    world.grant('beta', jobId(1));
    world.grant('gamma', jobId(2));
    world.refuse('beta', jobId(3), 'full');
    world.refuse('gamma', jobId(3), 'full');
    const view = world.origin.statusOf(jobId(4), world.nowMs);
    expect(view).toMatchObject({ state: 'queued', queuePosition: 2 });
    world.waitFor(world.nowMs + 1300);
    expect(world.origin.statusOf(jobId(4), world.nowMs)?.detail).toBe(
      'waits for a slot: 2nd of 2; all 2 nodes that can run it are full',
    );
  });

  test('a waiting job is told why in the words of the only node that can run it, also while that is asked again', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = world.submit(1);
    const detail = (): string | undefined => world.origin.statusOf(job, world.nowMs)?.detail;
    world.refuse('beta', job, 'full', FULL, 'gives others 1 of its 2 slots');
    expect(detail()).toBe('waits for a slot: 1st of 1; beta gives others 1 of its 2 slots');
    world.waitFor(world.nowMs + 1300);
    expect(world.asked()).toEqual(['1@beta', '1@beta']);
    expect(detail()).toBe('waits for a slot: 1st of 1; beta gives others 1 of its 2 slots');
    world.refuse('beta', job, 'full', FULL, 'has no free slot');
    expect(detail()).toBe('waits for a slot: 1st of 1; beta has no free slot');
  });
});
