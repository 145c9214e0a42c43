import { describe, expect, test } from 'vitest';
import type { JobResult, JobTerms } from '../../../../../src/jobs/rules/scheduling/origin-job.ts';
import { CHECK_MS } from '../../../../../src/jobs/rules/scheduling/reach-watch.ts';
import {
  CHANGES_WAIT_MS,
  DEFAULT_TIMEOUTS,
  LINK_CLOSED_MS_MAX,
  LINK_SILENCE_MS,
  SUSPICION_MS,
  timingsOf,
} from '../../../../../src/protocol/timings.ts';
import { idOf, type Overrides, self } from './nodes.ts';
import { jobId, one, OriginWorld, slotless } from './origin-world.ts';

interface Setting {
  readonly reconnectMs?: number;
  readonly longWaitMs?: number;
  readonly isBackground?: boolean;
  readonly terms?: Partial<JobTerms>;
  readonly beta?: Overrides;
  readonly ranMs?: number;
  /** The job is a check that may run again here, if it has not taken longer than this. */
  readonly repeatsWithinMs?: number;
  readonly hasFreeSlotHere?: boolean;
}

const withFreeSlot = self({ facts: { slots: 1 }, load: { slots_free: 1 } });

/** A job that has run on `beta` for a while, over a link that answers each probe unless it is cut. */
function running({
  reconnectMs = 60_000,
  longWaitMs,
  isBackground = false,
  terms = {},
  beta = {},
  ranMs = 10_000,
  repeatsWithinMs = -1,
  hasFreeSlotHere = true,
}: Setting = {}) {
  const link = { heardAtMs: 0 as number | null, isCut: false };
  const network = { gotAtMs: 0, lostAtMs: -Infinity };
  const world = new OriginWorld([slotless, one('beta', beta)], {
    timings: timingsOf({ ...DEFAULT_TIMEOUTS, reconnectMs }),
    heardAtMs: () => link.heardAtMs,
    endsWithClient: () => !isBackground,
    longWaitMs: () => longWaitMs,
    mayRunHereIfSilent: (_job, _place, tookMs) => tookMs <= repeatsWithinMs,
    ownNetwork: () => network,
  });
  const job = world.submit(1, terms);
  world.run('beta', job);
  const freeSlotHere = (): void => world.set(withFreeSlot.name, withFreeSlot);
  if (hasFreeSlotHere) freeSlotHere();
  const told: { atMs: number; fate: string; endsAtMs: number }[] = [];
  let endedAtMs: number | null = null;
  let result: JobResult | null = null;
  const pass = (ms: number): void => {
    for (const untilMs = world.nowMs + ms; world.nowMs < untilMs;) {
      world.effects.length = 0;
      world.waitFor(world.nowMs + 100);
      for (const effect of world.effects) {
        const { nowMs: atMs } = world;
        if (effect.kind === 'probe' && !link.isCut) link.heardAtMs = atMs;
        if (effect.kind === 'finish') endedAtMs = atMs;
        if (effect.kind === 'finish') result = effect.result;
        if (effect.kind === 'reach')
          told.push({
            atMs,
            fate: effect.away?.runs_here ? 'runs here' : (effect.away?.fate ?? 'back'),
            endsAtMs: atMs + (effect.away?.in_ms ?? 0),
          });
      }
    }
  };
  const close = (): void => {
    Object.assign(link, { heardAtMs: null, isCut: true });
    world.link('beta', 'link_down');
  };
  /** Cuts the link, and lets it be closed for its silence. Returns when the silence began. */
  const fallAsleep = (): number => {
    const cutAtMs = world.nowMs;
    link.isCut = true;
    pass(LINK_SILENCE_MS);
    close();
    return cutAtMs;
  };
  pass(ranMs);
  const ends = { endedAtMs: () => endedAtMs, result: () => result };
  return { world, job, link, network, told, pass, close, fallAsleep, freeSlotHere, ...ends };
}

describe('a node with a job that falls silent', () => {
  test.each([
    { job: 'in the foreground', setting: {}, fate: 'ends', afterMs: 60_000 },
    {
      job: 'typed at a terminal',
      setting: { longWaitMs: 100_000 },
      fate: 'ends',
      afterMs: 100_000,
    },
    { job: 'in the background', setting: { isBackground: true }, fate: 'unknown', afterMs: 60_000 },
    {
      job: 'with less patience than a link has',
      setting: { reconnectMs: 5000 },
      fate: 'ends',
      afterMs: 20_000,
    },
    {
      job: 'with a time limit',
      setting: { terms: { timeoutMs: 30_000 } },
      fate: 'given_up',
      afterMs: 32_000,
    },
    {
      job: 'with a time limit, on a cluster',
      setting: { terms: { timeoutMs: 30_000 }, beta: { load: { cluster: '' } } },
      fate: 'ends',
      afterMs: 60_000,
    },
  ])(
    'a job $job is told after two seconds that its node is silent, with the time at which it ends',
    ({ setting, fate, afterMs }) => {
      const { world, link, told, pass, close, endedAtMs } = running(setting);
      const cutAtMs = world.nowMs;
      link.isCut = true;
      pass(LINK_SILENCE_MS);
      close();
      pass(120_000);
      expect(told).toEqual([{ atMs: cutAtMs + 2000, fate, endsAtMs: cutAtMs + afterMs }]);
      expect(endedAtMs()).toBe(cutAtMs + afterMs);
      expect(world.origin.nextDeadlineMs()).toBeNull();
    },
  );

  test('a job whose silent node answers again is told so, and goes on', () => {
    const { world, job, link, told, pass } = running();
    link.isCut = true;
    pass(10_000);
    expect(world.origin.awayOf(job, world.nowMs)).toEqual({
      node: 'beta',
      fate: 'ends',
      in_ms: 50_000,
      silent_ms: 10_000,
    });
    Object.assign(link, { isCut: false, heardAtMs: world.nowMs });
    pass(120_000);
    expect(told.map(({ fate }) => fate)).toEqual(['ends', 'back']);
    expect(world.origin.statusOf(job, world.nowMs)?.state).toBe('running');
    expect(world.origin.awayOf(job, world.nowMs)).toBeNull();
  });

  test('a job whose node is silent is told its end anew once it is cancelled', () => {
    const { world, job, link, told, pass, endedAtMs } = running();
    link.isCut = true;
    pass(3000);
    world.step({ kind: 'cancel', job });
    pass(60_000);
    expect(told.map(({ fate }) => fate)).toEqual(['ends', 'given_up']);
    expect(endedAtMs()).toBe(told[1]?.endsAtMs);
  });

  test('a node behind a long queue may be silent for three round trips longer before its job is told', () => {
    const { link, told, pass } = running({ beta: { node: { lagMs: 2000 } } });
    link.isCut = true;
    pass(7500);
    expect(told).toEqual([]);
    pass(500);
    expect(told).toHaveLength(1);
  });

  test('a node on a crowded machine may be silent for longer before its job is told', () => {
    const { link, told, pass } = running({ beta: { load: { load_1m: 1000 } } });
    link.isCut = true;
    pass(4500);
    expect(told).toEqual([]);
    pass(500);
    expect(told).toHaveLength(1);
  });
});

const TWELVE_HOURS_MS = 12 * 3_600_000;

describe('a check that may run again here', () => {
  const CHECK = { repeatsWithinMs: Infinity, longWaitMs: TWELVE_HOURS_MS };

  test.each([
    { ranMs: 1000, reconnectMs: 60_000, afterMs: 20_000 },
    { ranMs: 35_000, reconnectMs: 60_000, afterMs: 35_000 },
    { ranMs: 600_000, reconnectMs: 60_000, afterMs: 60_000 },
    { ranMs: 35_000, reconnectMs: 5000, afterMs: 20_000 },
    { ranMs: 200_000, reconnectMs: 600_000, afterMs: 200_000 },
  ])(
    'a check that ran $ranMs ms is given up after $afterMs ms of silence if reconnect_s is $reconnectMs ms, as it was told',
    ({ afterMs, ...setting }) => {
      const check = { repeatsWithinMs: Infinity, ...setting };
      const { told, pass, fallAsleep, endedAtMs, result } = running(check);
      const cutAtMs = fallAsleep();
      pass(300_000);
      const endsAtMs = cutAtMs + afterMs;
      expect(told).toEqual([{ atMs: cutAtMs + 2000, fate: 'runs here', endsAtMs }]);
      expect(endedAtMs()).toBe(endsAtMs);
      expect(result()).toMatchObject({ kind: 'unknown', tookMs: setting.ranMs + afterMs });
    },
  );

  test('a typed check waits as long as it had run, beyond reconnect_s', () => {
    const { pass, fallAsleep, endedAtMs } = running({ ...CHECK, ranMs: 200_000 });
    const cutAtMs = fallAsleep();
    pass(300_000);
    expect(endedAtMs()).toBe(cutAtMs + 200_000);
  });

  test.each([
    { lostBeforeMs: 0, setting: CHECK, afterMs: 60_000 },
    { lostBeforeMs: 0, setting: { ...CHECK, ranMs: 90_000 }, afterMs: 90_000 },
    { lostBeforeMs: 0, setting: { repeatsWithinMs: Infinity }, afterMs: 60_000 },
    {
      lostBeforeMs: 0,
      setting: { repeatsWithinMs: Infinity, reconnectMs: 30_000 },
      afterMs: 30_000,
    },
    { lostBeforeMs: 600_000, setting: CHECK, afterMs: 20_000 },
  ])(
    'a check with $setting waits $afterMs ms if this machine lost its network $lostBeforeMs ms before the silence',
    ({ lostBeforeMs, setting, afterMs }) => {
      const { world, network, pass, fallAsleep, endedAtMs } = running(setting);
      network.lostAtMs = world.nowMs - lostBeforeMs;
      const cutAtMs = fallAsleep();
      pass(120_000);
      expect(endedAtMs()).toBe(cutAtMs + afterMs);
    },
  );

  test('a check whose time limit leaves no room for a second try waits as any other job', () => {
    const { told, pass, fallAsleep, endedAtMs, result } = running({ repeatsWithinMs: 25_000 });
    const cutAtMs = fallAsleep();
    pass(120_000);
    expect(told.map(({ fate }) => fate)).toEqual(['ends']);
    expect(endedAtMs()).toBe(cutAtMs + 60_000);
    expect(result()).not.toHaveProperty('tookMs');
  });

  test('a check goes on waiting for its node until a slot is free here', () => {
    const setting = { ...CHECK, hasFreeSlotHere: false };
    const { world, pass, fallAsleep, freeSlotHere, endedAtMs } = running(setting);
    fallAsleep();
    pass(120_000);
    expect(endedAtMs()).toBeNull();

    freeSlotHere();
    expect(world.effects).toContainEqual(expect.objectContaining({ kind: 'finish' }));
  });

  test('a check that finds no free slot here gets its second try when its usual wait is over', () => {
    const setting = { repeatsWithinMs: Infinity, hasFreeSlotHere: false };
    const { pass, fallAsleep, endedAtMs, result } = running(setting);
    const cutAtMs = fallAsleep();
    pass(120_000);
    expect(endedAtMs()).toBe(cutAtMs + 60_000);
    expect(result()).toHaveProperty('tookMs');
  });

  test('the silence of its node counts anew when this machine gets a network', () => {
    const { world, network, pass, fallAsleep, endedAtMs } = running(CHECK);
    fallAsleep();
    network.gotAtMs = world.nowMs;
    pass(120_000);
    expect(endedAtMs()).toBe(network.gotAtMs + 20_000);
  });

  test('the silence of its node counts anew when this machine wakes, also beyond reconnect_s', () => {
    const setting = { repeatsWithinMs: Infinity, isBackground: true };
    const { world, pass, fallAsleep, endedAtMs } = running(setting);
    fallAsleep();
    world.nowMs += 600_000;
    const wokeAtMs = world.nowMs;
    world.step({ kind: 'timer' });
    pass(120_000);
    expect(endedAtMs()).toBe(wokeAtMs + 20_000);
  });

  test('an announced restart of its node is no silence', () => {
    const { world, pass, close, endedAtMs } = running(CHECK);
    const overdueAtMs = world.nowMs + 40_000;
    world.set('beta', { restarting: true, refusedSinceMs: overdueAtMs });
    close();
    pass(120_000);
    expect(endedAtMs()).toBe(overdueAtMs + 20_000);
  });

  test('its first attempt is ended once the node is back, although its client has left', () => {
    const setting = { repeatsWithinMs: Infinity, isBackground: true };
    const { world, job, pass, fallAsleep } = running(setting);
    fallAsleep();
    pass(10_000);
    world.link('beta', 'link_up');
    expect(world.effects).toContainEqual(
      expect.objectContaining({ message: { t: 'job.cancel', job, attempt: 1 } }),
    );
  });
});

describe('a cancelled job whose node is silent', () => {
  test.each([
    { link: 'still open', silence: (cut: ReturnType<typeof running>) => cut.pass(5000) },
    { link: 'closed', silence: (cut: ReturnType<typeof running>) => cut.fallAsleep() },
  ])('a job is given up at once after 5 s of silence on a link that is $link', ({ silence }) => {
    const cut = running({ longWaitMs: TWELVE_HOURS_MS, repeatsWithinMs: Infinity });
    cut.link.isCut = true;
    silence(cut);
    cut.world.effects.length = 0;
    cut.world.step({ kind: 'cancel', job: cut.job });
    const [finish] = cut.world.effects.filter((effect) => effect.kind === 'finish');
    expect(finish?.result).toMatchObject({ message: expect.stringContaining('may still run') });
    expect(finish?.result).not.toHaveProperty('tookMs');
  });

  test('a job that is cancelled sooner is given up when its node has been silent for 5 s', () => {
    const { world, job, link, pass, endedAtMs } = running();
    const cutAtMs = world.nowMs;
    link.isCut = true;
    pass(1000);
    world.step({ kind: 'cancel', job });
    pass(60_000);
    expect(endedAtMs()).toBe(cutAtMs + 5000);
  });

  test('a background job outwaits a stall of 8 s, and ends as its node says', () => {
    const { world, job, link, pass } = running({ isBackground: true });
    link.isCut = true;
    pass(3000);
    world.step({ kind: 'cancel', job });
    pass(5000);
    world.end('beta', job, 1, { kind: 'cancelled', code: null, signal: 'SIGTERM' });
    expect(world.result(job)).toMatchObject({ kind: 'ended' });
  });

  test('a job whose node has announced a restart waits for its answer', () => {
    const { world, job, pass, close } = running();
    world.set('beta', { restarting: true, refusedSinceMs: world.nowMs + 40_000 });
    close();
    pass(6000);
    world.step({ kind: 'cancel', job });
    expect(world.origin.statusOf(job, world.nowMs)?.state).toBe('detached');
  });
});

test('a job whose changes are on their way home is told how long the wait for them lasts at most', () => {
  const returningJobs = () => [{ job: jobId(2), node: idOf('beta'), name: 'beta' }];
  const world = new OriginWorld([slotless, one('beta')], { heardAtMs: () => 0, returningJobs });
  world.run('beta', world.submit(1));
  world.waitFor(10_000);
  expect(world.origin.awayOf(jobId(2), 10_000)).toEqual({
    node: 'beta',
    fate: 'changes_wait',
    in_ms: LINK_CLOSED_MS_MAX + CHANGES_WAIT_MS - 10_000,
    silent_ms: 10_000,
  });
});

test('a job whose node refuses connections is told once, with the time at which it is then given up', () => {
  const { world, told, pass, close, endedAtMs } = running();
  close();
  world.set('beta', { reachable: false, state: 'suspect', refusedSinceMs: world.nowMs });
  pass(SUSPICION_MS);
  world.set('beta', { state: 'dead' });
  pass(60_000);
  expect(told).toEqual([expect.objectContaining({ fate: 'given_up', endsAtMs: endedAtMs() })]);
});

describe('nothing is told', () => {
  test('nothing is told of a link that only answers probes', () => {
    const { told, pass } = running();
    pass(600_000);
    expect(told).toEqual([]);
  });

  test('no loss of a node is told because this process stood still, however often', () => {
    const { world, link } = running();
    link.isCut = true;
    for (let round = 0; round < 20; round += 1) {
      world.waitFor(world.nowMs + 2 * CHECK_MS);
      world.nowMs += 3000;
      world.step({ kind: 'timer' });
    }
    expect(world.effects.filter(({ kind }) => kind === 'reach')).toEqual([]);
  });
});
