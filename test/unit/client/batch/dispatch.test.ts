import { setImmediate as nextTurn } from 'node:timers/promises';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { Batch, type BatchPlan } from '../../../../src/client/batch/batch.ts';
import type { JobOutput } from '../../../../src/client/batch/batch-job.ts';
import type { Halt } from '../../../../src/client/batch/halt.ts';
import type { RunReport } from '../../../../src/client/run-reports.ts';
import type { JobSpec } from '../../../../src/client/types.ts';
import { FakeBatchApi, type FakeJob, runObject } from '../../../fixtures/fake-batch-api.ts';
import { PLAIN_JOB } from '../../../fixtures/plain-spec.ts';

const batchOf = (api: FakeBatchApi, count: number, plan: Partial<BatchPlan<string, JobOutput>>) =>
  new Batch(api, {
    items: Array.from({ length: count }, (_, at) => String(at)),
    specOf: (line) =>
      ({ ...PLAIN_JOB, stdin: false, command: { kind: 'line', line } }) as unknown as JobSpec,
    outputOf: () => ({ onStdout: () => undefined, onStderr: () => undefined }),
    cwd: '/',
    width: 2,
    groups: true,
    halt: null,
    onHalt: () => undefined,
    print: async (job) => void (await job.ended),
    ...plan,
  });

/** A batch of width 2 whose items have proved short, and whose first two groups run. */
async function twoGroups(halt: Halt | null = null) {
  const api = new FakeBatchApi();
  const groups: FakeJob[] = [];
  const ends = new Map<string, RunReport>();
  api.onSubmit = (job) => {
    job.run();
    if (job.spec.group !== undefined) groups.push(job);
    else if (groups.length === 0) job.end({ duration_ms: 1 });
  };
  const batch = batchOf(api, 300, { halt, onEnd: ({ item }, run) => void ends.set(item, run) });
  const done = batch.run();
  while (groups.length < 2) await nextTurn();
  const [first, second] = groups as [FakeJob, FakeJob];
  const stop = (): Promise<void> => {
    batch.stop();
    return done;
  };
  return { api, first, second, ends, stop };
}

/** Plays a group of which only the first item begins. It writes five bytes. */
function runsOne(group: FakeJob, code = 0): void {
  group.event({ kind: 'begun', count: 1, sizes: [] });
  group.event({ kind: 'item', index: 0, run: runObject({ return_code: code, stdout_bytes: 5 }) });
}

it('a batch sends the earliest item first, whichever group has given it back: later ones may wait for its output', async () => {
  const { api, first, second, stop } = await twoGroups();
  // Each group begins one item, and so gives all its others back.
  for (const group of [first, second])
    group.event({ kind: 'begun', count: 1, sizes: [], is_slow: true });
  runsOne(first);
  first.end();
  await nextTurn();
  expect(api.jobs.at(-1)?.line).toBe(String(Number(first.line) + 1));
  await stop();
});

it('a batch lets changes that are on their way come home when the batch halts soon', async () => {
  const { first, second, stop } = await twoGroups({ when: 'soon', failures: 1, unit: 'jobs' });
  first.event({ kind: 'begun', count: 1, sizes: [] });
  first.event({
    kind: 'state',
    state: 'syncing',
    node: 'peer',
    detail: 'brings changes back from peer',
  });
  runsOne(second, 1);
  second.end({ return_code: 1 });
  await nextTurn();
  expect(first.cancelled).toBe(false);
  await stop();
});

it('a batch calls no item a success whose output was lost on its way', async () => {
  const { first, ends, stop } = await twoGroups();
  const error = { code: 'incomplete', message: 'part of the output was lost' };
  // Each of three items has written five bytes, but only six bytes arrive.
  first.event({ kind: 'begun', count: 3, sizes: [1, 1].map(() => [5, 0]) });
  void first.stdout('123456');
  for (const index of [0, 1, 2])
    first.event({ kind: 'item', index, run: runObject({ stdout_bytes: 5 }) });
  first.end({ error, success: false, notices: ['where it is'] });
  await nextTurn();
  const endOf = (index: number) => ends.get(String(Number(first.line) + index));
  const lacksOutput = { success: false, error, notices: ['where it is'] };
  expect({ whole: endOf(0), cut: endOf(1), missing: endOf(2) }).toMatchObject({
    whole: { success: true, notices: [] },
    cut: lacksOutput,
    missing: lacksOutput,
  });
  await stop();
});

interface Workload {
  readonly count: number;
  readonly itemMs: number;
  /** What it takes to send one job: little on a near link, much on a far one. */
  readonly dispatchMs: number;
  readonly halt?: Halt;
}

/**
 * Plays a batch on one node with two slots, whose jobs end in the order in which they came.
 * @returns their sizes
 */
async function jobSizes({ count, itemMs, dispatchMs, halt }: Workload) {
  const api = new FakeBatchApi();
  const done = batchOf(api, count, { width: 64, halt: halt ?? null }).run();
  const sizes: number[] = [];
  for (let begun = 0, ended = 0; ended < count;) {
    await nextTurn();
    for (const job of api.jobs.slice(begun, sizes.length + 2)) {
      job.run();
      begun += 1;
    }
    const job = api.jobs[sizes.length];
    if (job === undefined) continue;
    const size = job.spec.group?.commands.length ?? 1;
    job.event({ kind: 'begun', count: size, sizes: [] });
    job.end({ duration_ms: size * itemMs, dispatch_ms: dispatchMs });
    sizes.push(size);
    ended += size;
  }
  await done;
  return sizes;
}

describe('the jobs of a batch on two slots', () => {
  // The trial of the first items also ends with time, which a stall of the machine must not bring
  // about.
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['performance', 'setInterval', 'clearInterval'] });
    return () => void vi.useRealTimers();
  });
  const alone = (count: number): number[] => Array.from({ length: count }, () => 1);

  it.each([
    {
      what: 'tiny items on a near link',
      count: 40,
      itemMs: 5,
      dispatchMs: 2,
      sizes: [...alone(4), 20, 16],
    },
    {
      what: 'tiny items on a far link',
      count: 40,
      itemMs: 5,
      dispatchMs: 120,
      sizes: [...alone(4), 36],
    },
    {
      what: 'compilations, in ever smaller groups',
      count: 100,
      itemMs: 100,
      dispatchMs: 2,
      sizes: [...alone(4), 24, 18, 14, 10, 8, 6, 4, 3, 3, 2, ...alone(4)],
    },
    {
      what: 'longer items on a near link',
      count: 20,
      itemMs: 500,
      dispatchMs: 2,
      sizes: alone(20),
    },
    {
      what: 'longer items on a far link',
      count: 20,
      itemMs: 500,
      dispatchMs: 120,
      sizes: [...alone(4), 4, 3, 3, 2, ...alone(4)],
    },
    { what: 'long items on any link', count: 20, itemMs: 1500, dispatchMs: 2000, sizes: alone(20) },
  ])(
    'a batch on two slots forms groups that suit $what',
    async ({ count, itemMs, dispatchMs, sizes }) => {
      expect(await jobSizes({ count, itemMs, dispatchMs })).toEqual(sizes);
    },
  );

  it('the jobs of a batch on two slots fill the width only once an item has run long, and not while its files travel', async () => {
    const api = new FakeBatchApi();
    const batch = batchOf(api, 100, { width: 20 });
    const done = batch.run();
    const jobsAfter = async (state: 'syncing' | 'running'): Promise<number> => {
      api.jobs[0]?.event({ kind: 'state', state, node: 'peer', detail: '' });
      vi.advanceTimersByTime(2000);
      await nextTurn();
      return api.jobs.length;
    };
    while (api.jobs.length === 0) await nextTurn();
    expect(await jobsAfter('syncing')).toBe(4);
    expect(await jobsAfter('running')).toBe(20);
    batch.stop();
    await done;
  });

  it('the jobs of a batch on two slots are single items again when later ones prove long', async () => {
    const { api, first, second, stop } = await twoGroups();
    const before = api.jobs.length;
    for (const group of [first, second]) {
      group.event({ kind: 'begun', count: 1, sizes: [], is_slow: true });
      runsOne(group);
      group.end({ duration_ms: 5000 });
    }
    await nextTurn();
    expect(api.jobs.slice(before).map(({ spec }) => spec.group)).toEqual([undefined, undefined]);
    await stop();
  });

  it('the jobs of a batch on two slots are small even on a far link if the batch may halt', async () => {
    const halt = { when: 'soon', failures: 1, unit: 'jobs' } as const;
    const far = { dispatchMs: 120, halt };
    expect(await jobSizes({ ...far, count: 40, itemMs: 5 })).toEqual([...alone(4), 16, 16, 4]);
    expect(await jobSizes({ ...far, count: 20, itemMs: 150 })).toEqual(alone(20));
  });
});
