import { describe, expect, test } from 'vitest';
import type { JobId, LeaseId } from '../../../../../src/util/ids.ts';
import { RETRY_MS } from '../../../../../src/jobs/rules/scheduling/slot-search.ts';
import { SYNC_FAILURES_MAX } from '../../../../../src/jobs/rules/scheduling/sync-watch.ts';
import type { OriginEffect } from '../../../../../src/jobs/rules/scheduling/origin-job.ts';
import { NEUTRAL_TERMS } from '../../../../../src/commands/rules/placement-request.ts';
import { LOAD, self, type request } from './nodes.ts';
import { LEASE, one, OriginWorld, slotless } from './origin-world.ts';
import {
  DEFAULT_TIMINGS,
  LINK_CLOSED_MS_MAX,
  SYNC_SILENCE_MS,
} from '../../../../../src/protocol/timings.ts';

const ANY = { target: { kind: 'any' }, workspace: NEUTRAL_TERMS } as const;
const BETA = { target: { kind: 'node', node: 'beta' }, workspace: NEUTRAL_TERMS } as const;
const key = (job: JobId) => ({ job, attempt: 1, lease: LEASE });

/** A job whose files are on their way to beta. */
function syncing(world: OriginWorld, asked: Parameters<typeof request>[0] = ANY): JobId {
  const job = world.submit(1, {}, asked);
  world.grant('beta', job);
  expect(world.origin.statusOf(job, world.nowMs)?.state).toBe('syncing');
  return job;
}

const states = (effects: readonly OriginEffect[]): string[] =>
  effects.flatMap((effect) => (effect.kind === 'state' ? `${effect.state}: ${effect.detail}` : []));
const kinds = (effects: readonly OriginEffect[]): string[] =>
  effects.flatMap((effect) => (effect.kind === 'state' ? [] : effect.kind));

test('a job whose node falls silent while files are sent is told by when it is back in the queue', () => {
  const world = new OriginWorld([slotless, one('beta')], { heardAtMs: () => 0 });
  const job = syncing(world);
  world.waitFor(5000);
  expect(world.origin.awayOf(job, 5000)).toEqual({
    node: 'beta',
    fate: 'not_begun',
    in_ms: LINK_CLOSED_MS_MAX - 5000,
    silent_ms: 5000,
  });
});

describe('whose files are sent', () => {
  test('a job on another node has its files sent there with the lease, before it starts', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = world.submit(1, {}, ANY);
    expect(world.effects.at(-1)).toMatchObject({
      kind: 'send',
      message: { t: 'job.reserve', workspace: true },
    });
    world.grant('beta', job);
    expect(world.effects).toContainEqual(
      expect.objectContaining({ kind: 'sync', job, attempt: 1 }),
    );
    expect(kinds(world.effects)).not.toContain('start');
  });

  test('a job on this node runs in the project itself', () => {
    const world = new OriginWorld([self({ facts: { slots: 1 }, load: { slots_free: 1 } })]);
    const job = world.submit(1, {}, ANY);
    expect(world.effects.at(-1)).toMatchObject({
      kind: 'send',
      message: { t: 'job.reserve', workspace: false },
    });
    world.grant('here', job);
    expect(kinds(world.effects)).toContain('start');
    expect(kinds(world.effects)).not.toContain('sync');
  });

  test('nothing is sent for a job without a project', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = world.submit(1);
    expect(world.effects.at(-1)).toMatchObject({
      kind: 'send',
      message: { t: 'job.reserve', workspace: false },
    });
    world.grant('beta', job);
    expect(kinds(world.effects)).not.toContain('sync');
  });
});

describe('while files are on their way', () => {
  test('the progress of a sync is told once, with its phase', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = syncing(world);
    const say = (phase: 'syncing' | 'preparing', detail: string): string[] =>
      states(world.step({ kind: 'sync_progress', ...key(job), phase, detail }));
    expect(say('syncing', '3 of 9 files')).toEqual([
      "syncing: sends the project's files to beta: 3 of 9 files",
    ]);
    expect(say('syncing', '3 of 9 files')).toEqual([]);
    expect(say('preparing', '')).toEqual(['preparing: beta: prepares dependencies']);
    expect(say('preparing', 'running `npm ci`')).toEqual(['preparing: beta: running `npm ci`']);
  });

  test('the status of a job whose dependencies are being prepared has its node and the time so far, but no start', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = syncing(world);
    world.step({ kind: 'sync_progress', ...key(job), phase: 'preparing', detail: '' });
    world.nowMs += 500;
    const view = world.origin.statusOf(job, world.nowMs);
    expect(view).toMatchObject({
      state: 'preparing',
      isSent: false,
      syncMs: 500,
      startedAtMs: null,
      queuePosition: null,
    });
    expect(view?.place?.name).toBe('beta');
  });

  test('each report of progress pushes the deadline of a sync', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = syncing(world);
    for (let i = 0; i < 5; i++) {
      world.waitFor(world.nowMs + SYNC_SILENCE_MS - 1);
      world.step({ kind: 'sync_progress', ...key(job), phase: 'syncing', detail: '' });
    }
    expect(kinds(world.effects)).not.toContain('sync_abort');
    world.waitFor(world.nowMs + SYNC_SILENCE_MS);
    expect(world.effects).toContainEqual(
      expect.objectContaining({ kind: 'sync_abort', job, attempt: 1, lease: LEASE }),
    );
  });

  test('reports of a sync under another lease are ignored', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = syncing(world);
    const other = { job, attempt: 1, lease: 'b'.repeat(26) as LeaseId };
    expect(world.step({ kind: 'synced', ...other, cwd: '/x' })).toEqual([]);
    expect(world.step({ kind: 'sync_progress', ...other, phase: 'syncing', detail: 'x' })).toEqual(
      [],
    );
    const reason = { code: 'sync', text: 'no' } as const;
    expect(world.step({ kind: 'sync_failed', ...other, reason, final: true })).toEqual([]);
    expect(world.origin.statusOf(job, world.nowMs)?.state).toBe('syncing');
  });
});

describe('files that are in place', () => {
  /** A job whose files have taken 700 ms to get to beta. */
  function afterSending() {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = syncing(world);
    world.nowMs += 700;
    const [, start] = world.step({ kind: 'synced', ...key(job), cwd: '/tree/sub' });
    return { world, job, start };
  }

  test('a job starts in the directory of its files', () => {
    expect(afterSending().start).toMatchObject({
      kind: 'start',
      attempt: 1,
      place: { cwd: '/tree/sub', syncMs: 700, lease: LEASE },
    });
  });

  test('the time that the files of a job took is told apart from the rest', () => {
    const { world, job } = afterSending();
    world.nowMs += 50;
    world.receive('beta', { t: 'job.started', job, attempt: 1 });
    world.nowMs += 1000;
    world.end('beta', job);
    expect(world.result(job)).toMatchObject({
      kind: 'ended',
      attempts: 1,
      queueMs: 0,
      syncMs: 700,
      dispatchMs: 50,
    });
  });

  test('if the files of a job were sent twice, the last sync counts', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = syncing(world);
    world.nowMs += 300;
    world.link('beta', 'link_down');
    world.grant('beta', job);
    world.nowMs += 100;
    world.step({ kind: 'synced', ...key(job), cwd: '/tree' });
    world.receive('beta', { t: 'job.started', job, attempt: 1 });
    world.end('beta', job);
    expect(world.result(job)).toMatchObject({ attempts: 1, queueMs: 300, syncMs: 100 });
  });
});

describe('files that do not get there', () => {
  const reason = { code: 'sync', text: 'has no room for them', grammar: 'predicate' } as const;

  test('a job that is cancelled while its files are sent never ran', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = syncing(world);
    world.nowMs += 200;
    const effects = world.step({ kind: 'cancel', job });
    expect(kinds(effects)).toEqual(['sync_abort', 'send', 'finish']);
    expect(world.sent(effects)).toEqual(['job.release beta']);
    expect(world.result(job)).toMatchObject({
      kind: 'cancelled',
      attempts: 0,
      syncMs: 200,
      dispatchMs: 0,
    });
  });

  test('a job whose link goes down during a sync is back in the queue, with the same attempt', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = syncing(world);
    world.set('beta', { state: 'suspect', reachable: false });
    const effects = world.link('beta', 'link_down');
    expect(kinds(effects)).toEqual(['sync_abort']);
    expect(world.origin.statusOf(job, world.nowMs)).toMatchObject({
      state: 'queued',
      attempt: 1,
      place: null,
      syncMs: 0,
    });
    expect(kinds(world.effects)).not.toContain('requeued');
  });

  test('a job waits for its only node if that is held dead during the sync, as a running job would', () => {
    const world = new OriginWorld([self(), one('beta')]);
    const job = syncing(world, BETA);
    world.set('beta', { state: 'dead', reachable: false });
    world.link('beta', 'link_down');
    world.waitFor(world.nowMs + DEFAULT_TIMINGS.reconnectMs - 1000);
    expect(world.result(job)).toBeUndefined();
    world.set('beta', { state: 'alive', reachable: true });
    world.link('beta', 'link_up');
    world.grant('beta', job);
    expect(world.origin.statusOf(job, world.nowMs)).toMatchObject({ state: 'syncing', attempt: 1 });

    world.set('beta', { state: 'dead', reachable: false });
    world.link('beta', 'link_down');
    world.waitFor(world.nowMs + DEFAULT_TIMINGS.reconnectMs + 2 * RETRY_MS);
    expect(world.result(job)).toMatchObject({
      kind: 'refused',
      code: 'node_unreachable',
      attempts: 0,
    });
  });

  test('a job does not wait for its only node once that comes back and refuses it for good', () => {
    const world = new OriginWorld([self(), one('beta')]);
    const job = syncing(world, BETA);
    world.link('beta', 'link_down');
    world.refuse('beta', job, 'denied');
    expect(world.result(job)).toMatchObject({ kind: 'refused', attempts: 0 });
  });

  test('a job whose sync fails for good on the only other node goes to this one, with the reason in its route', () => {
    const world = new OriginWorld([
      self({ facts: { slots: 1 }, load: { slots_free: 1, cpu_percent: 90 } }),
      one('beta'),
    ]);
    const job = syncing(world);
    world.step({ kind: 'sync_failed', ...key(job), reason, final: true });
    expect(world.asked()).toEqual(['1@beta', '1@here']);
    expect(world.origin.statusOf(job, world.nowMs)?.route).toContain('beta has no room for them');
  });

  test('a job whose sync to a named node fails for good is refused with the reason', () => {
    const world = new OriginWorld([self(), one('beta')]);
    const job = syncing(world, BETA);
    world.step({ kind: 'sync_failed', ...key(job), reason, final: true });
    expect(world.result(job)).toMatchObject({ kind: 'refused', code: 'sync_failed', attempts: 0 });
    expect(world.result(job)).toMatchObject({
      message: expect.stringContaining('beta: has no room for them'),
    });
  });

  test('a sync that fails for a passing reason is tried again a bounded number of times, each after a pause', () => {
    const world = new OriginWorld([self(), one('beta')]);
    const job = syncing(world, BETA);
    for (let failures = 1; failures < SYNC_FAILURES_MAX; failures++) {
      const effects = world.step({ kind: 'sync_failed', ...key(job), reason, final: false });
      expect(world.sent(effects)).toEqual(['job.release beta']);
      expect(world.asked()).toHaveLength(failures);
      world.receive('beta', { t: 'job.slot_free', load: LOAD });
      world.grant('beta', job);
    }
    world.step({ kind: 'sync_failed', ...key(job), reason, final: false });
    expect(world.result(job)).toMatchObject({ kind: 'refused', code: 'sync_failed' });
  });

  test('a link that is lost again and again is no reason to give up', () => {
    const world = new OriginWorld([self(), one('beta')]);
    const job = syncing(world, BETA);
    for (let i = 0; i < SYNC_FAILURES_MAX + 5; i++) {
      world.link('beta', 'link_down');
      world.grant('beta', job);
    }
    expect(world.origin.statusOf(job, world.nowMs)?.state).toBe('syncing');
  });

  test('a job that waits behind a sync asks for the slot again once that job is cancelled and the slot is free', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = syncing(world);
    const next = world.submit(2);
    world.refuse('beta', next, 'full');
    world.step({ kind: 'cancel', job });
    world.receive('beta', { t: 'job.slot_free', load: LOAD });
    expect(world.asked()).toEqual(['1@beta', '2@beta', '2@beta']);
  });
});
