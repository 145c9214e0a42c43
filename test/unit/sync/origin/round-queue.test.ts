import { expect, test, vi } from 'vitest';
import { KeyedQueue } from '../../../../src/util/keyed-queue.ts';
import { pause } from '../../../../src/platform/pause.ts';
import type { Outcome } from '../../../../src/protocol/jobs/jobs.ts';
import { SYNC_PROGRESS_MS } from '../../../../src/protocol/timings.ts';
import { idOf } from '../../jobs/rules/scheduling/nodes.ts';
import { jobId, LEASE } from '../../jobs/rules/scheduling/origin-world.ts';
import { awaited, bringing, type RoundsRig, roundsRigs } from './rounds-rig.ts';
import { thorough } from '../../../fixtures/soak.ts';

const newRig = roundsRigs();
const numbersTo = (count: number): number[] =>
  Array.from({ length: count }, (_, index) => index + 1);

/** Six jobs get their slots at the same moment: the third on gamma, all others on beta. */
async function startSixAtOnce(): Promise<RoundsRig> {
  const rig = newRig();
  const grants = await Promise.all(
    numbersTo(6).map((number) => rig.submit(number, number === 3 ? 'gamma' : 'beta')),
  );
  await awaited(Promise.all(grants.map((grant) => grant())));
  return rig;
}

test('jobs that wait for the same tree share one round', async () => {
  const { requests } = await startSixAtOnce();
  expect(requests.map(({ nodeName, starting }) => ({ nodeName, starting }))).toEqual([
    { nodeName: 'beta', starting: [jobId(1)] },
    { nodeName: 'beta', starting: [2, 4, 5, 6].map(jobId) },
    { nodeName: 'gamma', starting: [jobId(3)] },
  ]);
});

test('a project has one round at a time', async () => {
  const { mostAtOnce } = await startSixAtOnce();
  expect(mostAtOnce).toBe(1);
});

const LONG_ROUND_MS = 27_000;

/** Grants a job its slot, and does not wait for its round. */
async function beginStart(rig: RoundsRig, number: number, name: string): Promise<void> {
  void (await rig.submit(number, name))();
  await vi.advanceTimersByTimeAsync(SYNC_PROGRESS_MS);
}

/** What the scheduler is told of a start when its node shows that it is still there. */
function detailAtSignOfLife(rig: RoundsRig, number: number, name: string): string | undefined {
  const key = { job: jobId(number), attempt: 1 };
  const nothingNew = { phase: 'receiving', line: '' } as const;
  rig.starts.receive(idOf(name), { t: 'ws.progress', ...key, ...nothingNew });
  const last = rig.posted.at(-1);
  return last?.kind === 'sync_progress' ? last.detail : undefined;
}

test('a start that is queued behind the round with another node names that node', async () => {
  const rig = newRig();
  rig.roundMs = LONG_ROUND_MS;
  await beginStart(rig, 1, 'beta');
  await beginStart(rig, 2, 'gamma');

  expect(detailAtSignOfLife(rig, 2, 'gamma')).toBe('waits while they are synced with beta');
});

test('a start that first fetches what a job has written on another node names that node', async () => {
  const rig = newRig();
  await rig.start(1, 'beta');
  rig.roundMs = LONG_ROUND_MS;
  await beginStart(rig, 2, 'gamma');

  expect(detailAtSignOfLife(rig, 2, 'gamma')).toBe('waits while they are synced with beta');
});

test('a start no longer names another node once its own round has begun', async () => {
  const rig = newRig();
  rig.roundMs = LONG_ROUND_MS;
  await beginStart(rig, 1, 'beta');
  await beginStart(rig, 2, 'gamma');
  detailAtSignOfLife(rig, 2, 'gamma');

  await vi.advanceTimersByTimeAsync(LONG_ROUND_MS);

  expect(detailAtSignOfLife(rig, 2, 'gamma')).toBe('compares files');
});

test('the round of a start that is given up does not keep the next one waiting for its node', async () => {
  const rig = newRig();
  rig.silent.add('beta');
  await beginStart(rig, 1, 'beta');
  await beginStart(rig, 2, 'gamma');

  rig.starts.abort({ job: jobId(1), attempt: 1, lease: LEASE });
  await vi.advanceTimersByTimeAsync(2 * rig.roundMs);

  expect(rig.posted.at(-1)).toMatchObject({ kind: 'synced', job: jobId(2) });
});

test('200 short jobs share their rounds, of which only a handful check every file', async () => {
  const rig = newRig();
  const waiting = numbersTo(200);
  const grants = await Promise.all(waiting.map((number) => rig.submit(number)));
  const slot = async (): Promise<void> => {
    for (let number = waiting.shift(); number !== undefined; number = waiting.shift()) {
      await grants[number - 1]?.();
      await pause(20);
      await rig.end(number);
    }
  };
  await awaited(Promise.all(numbersTo(8).map(slot)));
  await vi.advanceTimersByTimeAsync(5000);
  expect(rig.requests.length).toBeLessThan(200);
  expect(rig.requests.filter(({ isThorough }) => isThorough).length).toBeLessThanOrEqual(5);
  expect(rig.requests.at(-1)).toMatchObject({ kind: 'full', isThorough: true });
  expect(rig.jobs.all).toEqual([]);
});

test.runIf(thorough)(
  'a few dozen rounds are enough to serve the start and the end of each of 1,000 short items',
  async () => {
    const rig = newRig();
    rig.batch = jobId(5000);
    const waiting = numbersTo(1000);
    const slots = new KeyedQueue();
    const line = async (): Promise<void> => {
      for (let number = waiting.shift(); number !== undefined; number = waiting.shift()) {
        const before = rig.requests.length;
        const grant = await rig.submit(number);
        await slots.run(String(number % 2), () => grant().then(() => pause(20)));
        expect(rig.requests.slice(before).some(({ isPeriodic }) => !isPeriodic)).toBe(true);
        const ended = rig.requests.length;
        await rig.end(number);
        expect(rig.requests[ended]?.jobs.find(({ job }) => job === jobId(number))?.stage).toBe(
          'done',
        );
      }
    };
    await awaited(Promise.all(numbersTo(64).map(line)));
    expect(rig.requests.length).toBeLessThan(45);
    expect(rig.requests.filter(({ isThorough }) => isThorough).length).toBeLessThanOrEqual(5);
    expect(rig.requests.at(-1)).toMatchObject({ kind: 'full', isThorough: true, batch: rig.batch });
  },
);

// For a second, the round before one item of a batch also serves the items that were waiting.
test.each([
  { what: 'an item of a batch', isItem: true, waitsMs: 0, outcome: null, starts: 1 },
  { what: 'a single command', isItem: false, waitsMs: 0, outcome: null, starts: 2 },
  { what: 'an item that has waited long', isItem: true, waitsMs: 1500, outcome: null, starts: 2 },
  {
    what: 'an item after one that timed out',
    isItem: true,
    waitsMs: 0,
    outcome: { kind: 'timeout' },
    starts: 2,
  },
] as const)(
  'with $what as the second, two jobs start after $starts rounds',
  async ({ isItem, waitsMs, outcome, starts }) => {
    const rig = newRig();
    rig.batch = isItem ? jobId(5000) : undefined;
    const first = await rig.submit(1);
    const second = await rig.submit(2);
    await vi.advanceTimersByTimeAsync(1);
    await awaited(first());
    await vi.advanceTimersByTimeAsync(waitsMs);
    // The round after the timeout fails, so the changes of that item have yet to be held back.
    rig.tell = ({ starting }) =>
      outcome !== null && starting.length === 0 ? { fault: { code: 'io', message: '' } } : {};
    if (outcome !== null) await awaited(rig.end(1, outcome as Outcome));
    expect(await awaited(second())).toMatchObject({ kind: 'synced' });
    expect(rig.requests.filter(({ starting }) => starting.length > 0)).toHaveLength(starts);
  },
);

test.each([
  { code: 0, queued: 5, waitsMs: 1000 },
  { code: 0, queued: 0, waitsMs: 0 },
  { code: 1, queued: 5, waitsMs: 0 },
])(
  'with $queued items behind it, an item that exits with $code waits $waitsMs ms for their ends',
  async ({ code, queued, waitsMs }) => {
    const rig = newRig();
    rig.batch = jobId(5000);
    rig.roundMs = 1;
    for (const number of numbersTo(queued)) await rig.submit(number + 1);
    await rig.start(1);
    const endedMs = Date.now();
    await awaited(rig.end(1, { kind: 'exited', code }));
    expect(Date.now() - endedMs).toBeCloseTo(waitsMs, -1);
  },
);

test('what the closing round finds is reported only to the next job in that tree', async () => {
  const rig = newRig();
  await rig.start(1, 'gamma');
  await rig.start(2);
  await awaited(rig.end(2));
  rig.tell = ({ nodeName }) => (nodeName === 'beta' ? { notices: ['the tree was changed'] } : {});
  await vi.advanceTimersByTimeAsync(2000);
  rig.tell = () => ({});
  await rig.start(3);
  await rig.start(4);
  expect(rig.notices.get(jobId(3))).toEqual(['the tree was changed']);
  expect(rig.notices.get(jobId(4))).toEqual([]);
});

test('a job that ends during a round hears of what that round and the next have brought', async () => {
  const rig = newRig();
  await rig.start(1);
  await rig.start(2);
  const roundsOfStarts = rig.requests.length;
  rig.tell = () => bringing(`of-round-${rig.requests.length - roundsOfStarts}`);
  const [first, second] = await awaited(Promise.all([rig.end(1), rig.end(2)]));
  expect(first.changes.returned).toEqual(['of-round-1']);
  expect(second.changes.returned).toEqual(['of-round-1', 'of-round-2']);
});

test('jobs that share a tree get what any of them includes', async () => {
  const rig = newRig();
  await rig.start(1, 'beta', { include: ['data'] });
  await rig.start(2, 'beta');
  expect(rig.requests.at(-1)?.scan.ship.include).toEqual(['data']);
});

test('jobs that share a tree lack only what all of them exclude', async () => {
  const rig = newRig();
  await rig.start(1, 'beta', { exclude: ['docs'] });
  await rig.start(2, 'beta', { exclude: ['docs', 'images'] });
  expect(rig.requests.at(-1)?.scan.ship.exclude).toEqual(['docs']);
});

test('a round that throws fails its own job only', async () => {
  const rig = newRig();
  rig.tell = () => {
    throw new Error('the thread was lost');
  };
  expect(await rig.start(1)).toMatchObject({ kind: 'sync_failed', final: false });
  rig.tell = () => ({});
  expect(await rig.start(2)).toMatchObject({ kind: 'synced' });
});

test('periodic rounds begin only once the node has started the job', async () => {
  const rig = newRig();
  const ticks = () => rig.requests.filter(({ isPeriodic }) => isPeriodic).length;
  rig.aboutToStart.add(jobId(1));
  await rig.start(1);
  await vi.advanceTimersByTimeAsync(5000);
  rig.aboutToStart.clear();
  await vi.advanceTimersByTimeAsync(500);
  expect(ticks()).toBe(0);

  await vi.advanceTimersByTimeAsync(1000);
  expect(ticks()).toBe(1);
});
