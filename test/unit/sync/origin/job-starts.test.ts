import { expect, test, vi } from 'vitest';
import { jobId } from '../../jobs/rules/scheduling/origin-world.ts';
import { LEASE, roundsRigs } from './rounds-rig.ts';

const newRig = roundsRigs();

test('before a start, every other busy node gets a full round', async () => {
  const rig = newRig();
  await rig.start(1, 'gamma');
  expect(await rig.start(2, 'beta')).toMatchObject({ kind: 'synced', cwd: '/there' });
  expect(rig.requests.slice(1)).toMatchObject([
    { nodeName: 'gamma', kind: 'full', jobs: [{ job: jobId(1), stage: 'running' }] },
    { nodeName: 'beta', kind: 'full', starting: [jobId(2)] },
  ]);
  expect(rig.notices.get(jobId(2))).toEqual([]);
});

test.each(['away', 'silent'] as const)(
  'a busy node that is %s holds up a start for a moment only, and is named',
  async (how) => {
    const rig = newRig();
    await rig.start(1, 'gamma');
    rig[how].add('gamma');
    const beganMs = Date.now();
    expect(await rig.start(2, 'beta')).toMatchObject({ kind: 'synced' });
    expect(Date.now() - beganMs).toBeLessThan(3000);
    expect(rig.notices.get(jobId(2))).toEqual([
      'what commands on gamma have written lately may be missing: that node does not answer',
    ]);
  },
);

test('a job that starts without its round is told that its files are old', async () => {
  const rig = newRig();
  rig.tell = () => ({ fault: { code: 'paused', message: 'a rebase is under way there' } });
  expect(await rig.start(1)).toMatchObject({ kind: 'synced' });
  expect(rig.notices.get(jobId(1))).toEqual([
    'the files on beta are older than those here, since a rebase is under way there',
  ]);
});

test.each([
  { code: 'away', final: false },
  { code: 'too_large', final: true },
] as const)(
  'a round that ends with $code frees the tree, and the job is not kept',
  async ({ code, final }) => {
    const rig = newRig();
    rig.tell = () => ({ fault: { code, message: 'why' } });
    expect(await rig.start(1)).toMatchObject({
      kind: 'sync_failed',
      final,
      reason: { text: 'why' },
    });
    expect([rig.sent.at(-1)?.t, rig.jobs.all]).toEqual(['ws.close', []]);
  },
);

test('a start that is given up during its round leaves nothing', async () => {
  const rig = newRig();
  void (await rig.submit(1))();
  await vi.advanceTimersByTimeAsync(rig.roundMs / 2);
  rig.starts.abort({ job: jobId(1), attempt: 1, lease: LEASE });
  await vi.advanceTimersByTimeAsync(5000);
  expect([rig.requests.length, rig.sent.at(-1)?.t, rig.jobs.all, rig.posted]).toEqual([
    1,
    'ws.close',
    [],
    [],
  ]);
});

test('a clean job gets a private tree without ignored files', async () => {
  const rig = newRig();
  await rig.start(1, 'beta', { clean: true });
  expect(rig.requests).toMatchObject([{ tree: '2', kind: 'overwrite', budget: null }]);
});
