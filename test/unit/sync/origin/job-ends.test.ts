import { expect, test, vi } from 'vitest';
import { NO_CHANGES } from '../../../../src/protocol/sync/changes.ts';
import { idOf } from '../../jobs/rules/scheduling/nodes.ts';
import { jobId } from '../../jobs/rules/scheduling/origin-world.ts';
import { awaited, bringing, EXITED, type RoundsRig, roundsRigs } from './rounds-rig.ts';

const newRig = roundsRigs();
const JOB = jobId(1);

test.each([
  { outcome: EXITED, job: { stage: 'done', whyInterrupted: null } },
  {
    outcome: { kind: 'timeout', code: null, signal: null } as const,
    job: { stage: 'interrupted', whyInterrupted: 'it timed out' },
  },
])(
  'the end of a job is settled by a thorough round that knows its outcome: $outcome.kind',
  async ({ outcome, job }) => {
    const rig = newRig();
    await rig.start(1);
    rig.tell = () => bringing('a');
    expect(await awaited(rig.end(1, outcome))).toMatchObject({
      changes: { returned: ['a'] },
      notices: [],
      missing: null,
    });
    expect(rig.requests.at(-1)).toMatchObject({ kind: 'full', isThorough: true, jobs: [job] });
    expect(newRig(rig).jobs.all).toEqual([]);
  },
);

test('a job that `down` has ended is not said to be cancelled', async () => {
  const rig = newRig();
  await rig.start(1);
  const outcome = { kind: 'cancelled', code: null, signal: null } as const;
  await awaited(rig.ends.bringBack({ job: JOB, attempt: 1, outcome, isNodeDown: true }));
  expect(rig.requests.at(-1)).toMatchObject({
    jobs: [{ whyInterrupted: 'a node went down before it was done' }],
  });
});

test('the end of a job waits for a node that is away for a while', async () => {
  const rig = newRig();
  await rig.start(1);
  rig.away.add('beta');
  const ended = rig.end(1);
  await vi.advanceTimersByTimeAsync(20_000);
  rig.away.clear();
  rig.tell = () => bringing('a');
  expect(await awaited(ended)).toMatchObject({ changes: { returned: ['a'] }, missing: null });
});

test('the end of a job stops waiting for a lock of git, even if each round takes long', async () => {
  const rig = newRig();
  await rig.start(1);
  const roundsMax = 100;
  const fault = { code: 'locked', message: 'git is at work here (index.lock)' } as const;
  rig.roundMs = 6000;
  rig.tell = () => (rig.requests.length < roundsMax ? { fault } : {});

  expect((await awaited(rig.end(1))).missing).toContain('index.lock');
});

/** Ends a job whose node has gone away for good. */
async function endWhileAway() {
  const rig = newRig();
  await rig.start(1);
  rig.away.add('beta');
  return { rig, ended: await awaited(rig.end(1)) };
}

test('a job whose node stays away is told how to get its changes', async () => {
  const { ended } = await endWhileAway();
  expect(ended.missing).toMatch(/still on beta, .*once beta is back, `meshwork apply \w+`/);
});

test.each([
  { what: 'brings', list: 'returned', isTold: true },
  { what: 'holds', list: 'held_back', isTold: false },
])(
  'a job that was closed without its changes has them, if the next command $what them: $isTold',
  async ({ list, isTold }) => {
    const { rig } = await endWhileAway();
    rig.away.clear();
    rig.tell = () => ({ changes: { ...NO_CHANGES, [list]: ['a'] } });
    await rig.start(2);
    expect(rig.allHome.has(JOB)).toBe(isTold);
  },
);

test('an end whose changes a lost link has cut off is kept across a restart, until they are brought', async () => {
  const restarted = newRig((await endWhileAway()).rig);
  const end = { job: JOB, attempt: 1, outcome: EXITED };
  expect(restarted.ends.cutOffAt(idOf('beta'))).toEqual([end]);

  restarted.tell = () => bringing('a');
  expect((await awaited(restarted.ends.bringBack(end))).changes.returned).toEqual(['a']);
  expect(restarted.ends.cutOffAt(idOf('beta'))).toEqual([]);
});

test('a job that was cancelled on its way home does not count as cut off', async () => {
  const rig = newRig();
  await rig.start(1);
  rig.away.add('beta');
  const ended = rig.end(1);
  rig.ends.giveUp(JOB);
  await awaited(ended);
  expect(rig.ends.cutOffAt(idOf('beta'))).toEqual([]);
});

test('a lost job that goes on is told that its changes come by themselves', async () => {
  const rig = newRig();
  await rig.start(1);
  expect(rig.ends.noticesOnUnknownOutcome(JOB, idOf('beta'), true)).toEqual([
    expect.stringContaining('are copied back once'),
  ]);
});

test('a lost job that shares its tree is not told that its changes stay there', async () => {
  const rig = newRig();
  await rig.start(1);
  await rig.start(2);
  expect(rig.ends.noticesOnUnknownOutcome(JOB, idOf('beta'))).toEqual([
    expect.stringContaining('is mixed with the changes of other jobs'),
  ]);
});

test('apply fails while the node with the changes is away', async () => {
  const { rig } = await endWhileAway();
  await expect(awaited(rig.ends.catchUp(JOB))).rejects.toMatchObject({ code: 'job_unreachable' });
});

test('apply brings the changes from a node that is back, once, even after a failed try and a restart', async () => {
  const { rig } = await endWhileAway();
  await awaited(Promise.allSettled([rig.ends.catchUp(JOB)]));
  const restarted = newRig(rig);
  restarted.tell = () => bringing('a');

  expect(await awaited(restarted.ends.catchUp(JOB))).toMatchObject({
    changes: { returned: ['a'] },
  });
  expect(restarted.requests).toMatchObject([{ jobs: [{ job: JOB, stage: 'done' }] }]);
  expect(await restarted.ends.catchUp(JOB)).toBeNull();
});

/** A job finishes although its node has never said how it ended. */
async function loseJob() {
  const rig = newRig();
  await rig.start(1);
  const notices = rig.ends.noticesOnUnknownOutcome(JOB, idOf('beta'));
  rig.finish(1);
  await vi.advanceTimersByTimeAsync(5000);
  return { rig, notices };
}

test('a job that was lost with its node gets a notice about when that node is back', async () => {
  const { notices } = await loseJob();
  expect(notices).toEqual([expect.stringContaining('once beta is back')]);
});

test('the next round of a tree settles a job that was lost with its node', async () => {
  const { rig } = await loseJob();
  await rig.start(2);
  expect(rig.requests.slice(1)).toMatchObject([
    { starting: [jobId(2)], jobs: [{ job: JOB, stage: 'lost' }] },
  ]);
  expect(await rig.ends.catchUp(JOB), 'what is left for apply').toBeNull();
});

/** Restarts the daemon under a live job, of which a round has brought the file `early`. */
async function restartUnderLiveJob(): Promise<RoundsRig> {
  const rig = newRig();
  await rig.start(1, 'beta', { live: true });
  rig.tell = () => bringing('early');
  await vi.advanceTimersByTimeAsync(1500);

  const restarted = newRig(rig);
  restarted.open.add(JOB);
  restarted.ticker.wake();
  await vi.advanceTimersByTimeAsync(1500);
  return restarted;
}

test('after a restart, a running job gets its rounds', async () => {
  const rig = await restartUnderLiveJob();
  expect(rig.requests).toMatchObject([{ isPeriodic: true, kind: 'full' }]);
});

test('the end of a job also tells what came home before a restart', async () => {
  const rig = await restartUnderLiveJob();
  rig.tell = () => bringing('late');
  expect((await awaited(rig.end(1))).changes.returned).toEqual(['early', 'late']);
});

test('a restart between the last round and the journal keeps what that round brought', async () => {
  const rig = newRig();
  await rig.start(1);
  rig.tell = () => bringing('a');
  await awaited(rig.ends.bringBack({ job: JOB, attempt: 1, outcome: EXITED }));
  expect((await awaited(newRig(rig).end(1))).changes.returned).toEqual(['a']);
});

test('changes in a tree that is gone are given up as lost', async () => {
  const rig = newRig();
  await rig.start(1);
  rig.tell = () => ({ fault: { code: 'gone', message: 'its tree was removed' } });
  expect((await awaited(rig.end(1))).missing).toBe(
    'what it changed on beta is lost: its tree was removed',
  );
  expect(rig.jobs.all).toEqual([]);
});

test('sweeps overwrite the tree of a stopped second copy once, if its node was away when it ended', async () => {
  const rig = newRig();
  await rig.start(1, 'beta', { clean: true });
  for (const job of rig.jobs.all)
    rig.jobs.update(job, { terms: { ...job.terms, isSecondCopy: true } });
  rig.away.add('beta');
  await awaited(rig.end(1, { kind: 'cancelled', code: null, signal: null }));
  rig.away.clear();
  rig.requests.length = 0;
  for (let sweeps = 0; sweeps < 2; sweeps++) {
    rig.ends.sweep(0);
    await vi.advanceTimersByTimeAsync(1000);
  }
  expect(rig.requests.map(({ kind }) => kind)).toEqual(['overwrite']);
});

test('the round for an end that came late is run again if the link breaks in it', async () => {
  const rig = newRig();
  await rig.start(1);
  rig.finish(1);
  const before = rig.requests.length;
  rig.tell = () =>
    rig.requests.length === before + 1 ? { fault: { code: 'away', message: 'link down' } } : {};
  expect(rig.ends.holdLateChanges({ job: jobId(1), attempt: 1 })).toContain('its end came late');
  await vi.advanceTimersByTimeAsync(10_000);
  expect(rig.requests).toHaveLength(before + 2);
});

test('a live job whose end came late, while its node was away, gets its changes by the apply that it advises', async () => {
  const rig = newRig();
  await rig.start(1, 'beta', { live: true });
  rig.finish(1);
  rig.away.add('beta');
  expect(rig.ends.holdLateChanges({ job: JOB, attempt: 1 })).toMatch(
    /on beta may not be here yet.*`meshwork apply \w+`/,
  );
  await vi.advanceTimersByTimeAsync(10_000);
  rig.away.clear();
  rig.tell = () => bringing('a');
  expect(await awaited(rig.ends.catchUp(JOB))).toMatchObject({ changes: { returned: ['a'] } });
});

test('a job that was given up, and runs on after a full round, merges again', async () => {
  const rig = newRig();
  const key = { job: JOB, attempt: 1 };
  await rig.start(1);
  rig.finish(1);
  rig.ends.expectEnd(key);
  rig.tell = () => ({ running: [JOB] });
  await rig.start(2);
  expect(rig.jobs.get(key)?.wasGivenUp).toBe(false);
});

test('a job shares its tree until the changes of the other job there have come home', async () => {
  const rig = newRig();
  const key = { job: JOB, attempt: 1 };
  await rig.start(1);
  await rig.start(2);
  const before = rig.ends.sharesTree(key);
  await awaited(rig.end(2));
  expect([before, rig.ends.sharesTree(key)]).toEqual([true, false]);
});
