import { expect, test, vi } from 'vitest';
import {
  projectHandlers,
  type ProjectRequestsOptions,
} from '../../../../src/daemon/project-requests.ts';
import {
  REST_AFTER_COMMAND_MS,
  RESUME_MS,
} from '../../../../src/sync/origin/start/first-copies.ts';
import {
  FIRST_WAIT_MS,
  WAIT_FACTOR,
  WANTED_MS_MAX,
} from '../../../../src/sync/origin/start/wanted-copies.ts';
import { idOf } from '../../jobs/rules/scheduling/nodes.ts';
import { awaited, type RoundsRig, roundsRigs } from './rounds-rig.ts';

const newRig = roundsRigs();

test('a first copy is one round that no job follows', async () => {
  const rig = newRig();
  await awaited(rig.stayHere(1));
  expect(rig.requests).toMatchObject([{ nodeName: 'beta', kind: 'full', starting: [], jobs: [] }]);
  expect({ jobs: rig.jobs.all, posted: rig.posted }).toEqual({ jobs: [], posted: [] });
});

test('the round of a first copy says that it is sent ahead, and that of a command does not', async () => {
  const rig = newRig();
  await awaited(rig.stayHere(1));
  await rig.start(2, 'beta');
  expect(rig.requests.map(({ isAhead }) => isAhead)).toEqual([true, false]);
});

test('a first copy that a node declines is no sign of a full quota', async () => {
  const rig = newRig();
  rig.tell = () => ({ fault: { code: 'refused', message: 'it leaves half of the quota free' } });
  await awaited(rig.stayHere(1));
  expect([...rig.notices.values()]).toEqual([]);
});

test('a first copy gives back its tree and its lease', async () => {
  const rig = newRig();
  await awaited(rig.stayHere(1));
  expect(rig.sent.map(({ t }) => t)).toEqual(['ws.tree', 'ws.channel', 'ws.close']);
  expect(rig.copyLeases).toEqual(['asked beta', 'released beta']);
});

test('a node counts as having a tree once its first copy is whole', async () => {
  const rig = newRig();
  await awaited(rig.stayHere(1));
  expect(rig.registry.nodes).toEqual([idOf('beta')]);
});

test('a node does not count as having a tree if its first copy has failed', async () => {
  const rig = newRig();
  rig.tell = () => ({ fault: { code: 'quota', message: 'no room' } });
  await awaited(rig.stayHere(1));
  expect(rig.registry.nodes).toEqual([]);
});

test('each command that stays for want of a first copy is told of a full quota', async () => {
  const rig = newRig();
  rig.tell = () => ({ fault: { code: 'quota', message: 'no room' } });
  for (const job of [1, 2]) await awaited(rig.stayHere(job));
  const notices = [expect.stringContaining('beta had no room')];
  expect([...rig.notices.values()]).toEqual([notices, notices]);
});

test.each<{ when: string; arrange: (rig: RoundsRig) => unknown }>([
  { when: 'sync.send_ahead is off', arrange: (rig) => (rig.config.sync.send_ahead = false) },
  { when: 'the node has no link', arrange: (rig) => rig.away.add('beta') },
  { when: 'a job of the project runs elsewhere', arrange: (rig) => rig.start(9, 'gamma') },
  { when: 'a secret file is undecided', arrange: (rig) => (rig.undecided = ['.env']) },
])('no node is asked to take a first copy when $when', async ({ arrange }) => {
  const rig = newRig();
  await arrange(rig);
  await awaited(rig.stayHere(1));
  expect(rig.copyLeases).toEqual([]);
});

test.each([{ clean: true }, { returns: false }])(
  'no first copy is sent for a command with %o, which would not use the shared tree',
  async (sync) => {
    const rig = newRig();
    await awaited(rig.stayHere(1, ['beta'], sync));
    expect(rig.copyLeases).toEqual([]);
  },
);

test("a first copy does not get the secret that its command's --include names", async () => {
  const rig = newRig();
  await awaited(rig.stayHere(1, ['beta'], { include: ['.env'] }));
  expect(rig.requests).toMatchObject([{ scan: { typedInclude: [] } }]);
});

test('a first copy that is wanted during another one follows it', async () => {
  const rig = newRig();
  await awaited(Promise.all([rig.stayHere(1, ['beta']), rig.stayHere(2, ['gamma'])]));
  expect(rig.copyLeases).toEqual(['asked beta', 'released beta', 'asked gamma', 'released gamma']);
});

test('a first copy that has arrived does not hold up the next, as of later dependencies', async () => {
  const rig = newRig();
  for (const job of [1, 2]) await awaited(rig.stayHere(job));
  expect(rig.requests).toHaveLength(2);
});

test('after a node has refused a first copy, only the next node gets one', async () => {
  const rig = newRig();
  rig.refusing.add('beta');
  await awaited(rig.stayHere(1, ['beta', 'gamma']));
  await awaited(rig.stayHere(2, ['beta', 'gamma']));
  expect(rig.requests).toMatchObject([{ nodeName: 'gamma' }]);
});

test('the wait before a project that cannot be sent is tried again grows with each try', async () => {
  const rig = newRig();
  rig.roundMs = 0;
  rig.tell = () => ({ fault: { code: 'quota', message: 'no room' } });
  const triedAt: number[] = [];

  for (let waits = 0; waits < 30; waits++) {
    const triesBefore = rig.requests.length;
    await awaited(rig.stayHere(waits));
    if (rig.requests.length > triesBefore) triedAt.push(waits);
    await vi.advanceTimersByTimeAsync(FIRST_WAIT_MS);
  }

  expect(triedAt).toEqual([0, 1, 1 + WAIT_FACTOR, 1 + WAIT_FACTOR + WAIT_FACTOR ** 2]);
});

/** A first copy waits for the answer of a silent node, when a job starts on another one. */
async function interruptCopy(rig: RoundsRig): Promise<{ readonly startTookMs: number }> {
  rig.silent.add('beta');
  const copy = rig.stayHere(1);
  await vi.advanceTimersByTimeAsync(100);

  const beganMs = Date.now();
  await rig.start(2, 'gamma');
  const startTookMs = Date.now() - beganMs;
  await copy;
  return { startTookMs };
}

test('a first copy gives way to a job at once, even if its node is silent', async () => {
  const rig = newRig();
  const { startTookMs } = await interruptCopy(rig);
  // The clock is virtual. Waiting for the silent node would take 30 s of it.
  expect(startTookMs).toBeLessThan(10 * rig.roundMs);
  expect(rig.copyLeases).toEqual(['asked beta', 'released beta']);
});

/** The job for which the copy has given way ends. Returns the nodes that then get a copy. */
async function nodesSentToAfterwards(rig: RoundsRig): Promise<string[]> {
  rig.silent.clear();
  await awaited(rig.end(2));
  const roundsBefore = rig.requests.length;
  await vi.advanceTimersByTimeAsync(5 * RESUME_MS);
  return rig.requests.slice(roundsBefore).flatMap(({ nodeName }) => nodeName.match(/beta/) ?? []);
}

test('a first copy that has given way goes on by itself, after its command has ended', async () => {
  const rig = newRig();
  await interruptCopy(rig);
  rig.finish(1);
  expect(await nodesSentToAfterwards(rig)).toEqual(['beta']);
  expect(rig.registry.nodes).toContain(idOf('beta'));
});

test('a first copy does not go on if a secret file has appeared meanwhile', async () => {
  const rig = newRig();
  await interruptCopy(rig);
  rig.undecided = ['.env'];
  expect(await nodesSentToAfterwards(rig)).toEqual([]);
});

test('a first copy stops while the user decides about secrets, since its round has the old decisions', async () => {
  const rig = newRig();
  rig.silent.add('beta');
  void rig.stayHere(1);
  await vi.advanceTimersByTimeAsync(100);

  const files = { findProject: () => Promise.withResolvers().promise };
  const options = { files, projects: { rounds: rig.rounds } } as unknown as ProjectRequestsOptions;
  const params = { cwd: rig.home, decision: 'skip' as const, files: ['.env'] };
  void projectHandlers(options).secrets(params, new AbortController().signal, null);
  await vi.advanceTimersByTimeAsync(2 * RESUME_MS);

  expect(rig.copyLeases).toEqual(['asked beta', 'released beta']);
});

test('a first copy that could not go on for long is given up', async () => {
  const rig = newRig();
  await interruptCopy(rig);
  vi.advanceTimersByTime(WANTED_MS_MAX);
  expect(await nodesSentToAfterwards(rig)).toEqual([]);
});

test('a first copy does not rest while no command runs here', () => {
  expect(newRig().firstCopies.shouldRest()).toBe(false);
});

test('a first copy rests while a command runs here, and for a moment after it', () => {
  const rig = newRig();
  rig.isRunningCommands = true;
  const during = rig.firstCopies.shouldRest();
  rig.isRunningCommands = false;
  const justAfter = rig.firstCopies.shouldRest();
  vi.advanceTimersByTime(REST_AFTER_COMMAND_MS);
  expect([during, justAfter, rig.firstCopies.shouldRest()]).toEqual([true, true, false]);
});

test('a first copy does not rest while a command waits for a round', async () => {
  const rig = newRig();
  rig.isRunningCommands = true;
  rig.roundMs = 1000;
  const started = (await rig.submit(1))();
  await vi.advanceTimersByTimeAsync(rig.roundMs / 2);
  const whileWaiting = rig.firstCopies.shouldRest();
  await awaited(started);
  expect([whileWaiting, rig.firstCopies.shouldRest()]).toEqual([false, true]);
});
