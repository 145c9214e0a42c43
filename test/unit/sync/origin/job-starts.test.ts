import { describe, expect, test, vi } from 'vitest';
import { RoundRecords } from '../../../../src/sync/origin/round-records.ts';
import { jobId } from '../../jobs/rules/scheduling/origin-world.ts';
import { awaited, LEASE, PRIVATE_TREE, type RoundsRig, roundsRigs } from './rounds-rig.ts';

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

describe.each(['away', 'silent'] as const)('with a busy node that is %s', (how) => {
  async function rigWithBusyNode(): Promise<RoundsRig> {
    const rig = newRig();
    await rig.start(1, 'gamma');
    rig[how].add('gamma');
    return rig;
  }

  test(`a busy node that is ${how} holds up a start for a moment only`, async () => {
    const rig = await rigWithBusyNode();
    const beganMs = Date.now();
    expect(await rig.start(2, 'beta')).toMatchObject({ kind: 'synced' });
    // The clock is virtual, so this is a time limit of the product, and no speed of the machine.
    expect(Date.now() - beganMs).toBeLessThan(3000);
  });

  test(`a busy node that is ${how} is named to a job that starts elsewhere`, async () => {
    const rig = await rigWithBusyNode();
    await rig.start(2, 'beta');
    expect(rig.notices.get(jobId(2))).toEqual([
      'what commands on gamma have written lately may be missing: that node does not answer',
    ]);
  });
});

test('a notice that several rounds had nobody to give to reaches the next job once', () => {
  const records = new RoundRecords({} as never);
  const tree = { node: 'beta', tree: 'shared', scan: { project: { key: 'project' } } };
  const passOn = (starting: readonly unknown[], notices: readonly string[]) =>
    records.passOnUnreportedNotices({
      request: { ...tree, jobs: [], starting },
      demands: [],
      outcome: { fault: null, notices, startNotices: [] },
    } as never);

  passOn([], ['a.db stays there']);
  passOn([], ['a.db stays there']);

  expect(passOn([jobId(1)], []).startNotices).toEqual(['a.db stays there']);
});

test.each([
  { why: 'rounds are paused', outcome: { fault: { code: 'paused', message: 'a rebase' } } },
  { why: 'git holds a lock', outcome: { fault: { code: 'locked', message: 'index.lock' } } },
  { why: 'a source has not arrived', outcome: { isTreeOutdated: true } },
] as const)('a job leaves a node that meshwork has chosen if $why', async ({ outcome }) => {
  const rig = newRig();
  rig.tell = () => outcome;
  const grant = await rig.submit(1, 'beta', {}, { kind: 'any' });
  expect(await awaited(grant())).toMatchObject({ kind: 'sync_failed', final: true });
});

test('a job that starts on a named node while rounds are paused is told that its files are old', async () => {
  const rig = newRig();
  rig.tell = () => ({ fault: { code: 'paused', message: 'another branch is checked out' } });
  expect(await rig.start(1)).toMatchObject({ kind: 'synced' });
  expect(rig.notices.get(jobId(1))).toEqual([
    'the files on beta are older than those here, since another branch is checked out',
  ]);
});

test.each([
  { code: 'away', final: false },
  { code: 'too_large', final: true },
] as const)(
  'a start whose round ends with $code fails without leaving anything behind',
  async ({ code, final }) => {
    const rig = newRig();
    rig.tell = () => ({ fault: { code, message: 'why' } });
    expect(await rig.start(1)).toMatchObject({
      kind: 'sync_failed',
      final,
      reason: { text: 'why' },
    });
    expect(rig.sent.at(-1)?.t).toBe('ws.close');
    expect(rig.jobs.all).toEqual([]);
  },
);

test('a start that is given up during its round leaves nothing', async () => {
  const rig = newRig();
  void (await rig.submit(1))();
  await vi.advanceTimersByTimeAsync(rig.roundMs / 2);
  rig.starts.abort({ job: jobId(1), attempt: 1, lease: LEASE });
  await vi.advanceTimersByTimeAsync(5000);

  expect(rig.requests).toHaveLength(1);
  expect(rig.sent.at(-1)?.t).toBe('ws.close');
  expect(rig.jobs.all).toEqual([]);
  expect(rig.posted).toEqual([]);
});

test('a clean job gets a private tree without ignored files', async () => {
  const rig = newRig();
  await rig.start(1, 'beta', { clean: true });
  expect(rig.requests).toMatchObject([{ tree: PRIVATE_TREE, kind: 'overwrite', budget: null }]);
});
