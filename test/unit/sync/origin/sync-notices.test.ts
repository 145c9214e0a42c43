import { expect, test } from 'vitest';
import type { LeaseId } from '../../../../src/util/ids.ts';
import type { ProjectSync } from '../../../../src/jobs/origin/shared-state.ts';
import { progressText, shareDone } from '../../../../src/sync/origin/start/progress-text.ts';
import { RepeatedNotices } from '../../../../src/sync/origin/start/repeated-notices.ts';
import { NO_CHANGES } from '../../../../src/protocol/sync/changes.ts';
import { MemoryJournalFile } from '../../../fixtures/memory-journal.ts';
import { LOAD } from '../../jobs/rules/scheduling/nodes.ts';
import { jobId } from '../../jobs/rules/scheduling/origin-world.ts';
import { BETA, OriginRig, specOf } from '../../jobs/origin/origin-rig.ts';

/** Stands in for the sync. It adds each attempt that it hears has not started to `notStarted`. */
function fakeSync({ runsInTree = true, notStarted = [] as string[] }): ProjectSync {
  const ignore = (): void => undefined;
  return {
    sync: { openChannelTo: ignore, begin: ignore, abort: ignore },
    projectOf: () => null,
    recipientsOfSentFiles: () => [],
    noteOnlyAhead: () => undefined,
    returns: {
      nodeOf: () => (runsInTree ? BETA : null),
      otherPathOf: () => null,
      notStarted: ({ job, attempt }) => void notStarted.push(`${job}/${attempt}`),
      bringBackSoFar: () => Promise.reject(new Error('no job here is a group')),
      bringBack: async () => ({ changes: NO_CHANGES, notices: [], missing: null }),
      abandon: () => null,
      holdLateChanges: () => null,
      resultOfHolding: () => Promise.resolve(null),
      sharesTree: () => false,
      isInPrivateTree: () => false,
      noteAbandoned: () => undefined,
      cutOffAt: () => [],
      expectEnd: () => undefined,
      finished: () => undefined,
      noticesOnUnknownOutcome: () => [],
      giveUp: ignore,
    },
    firstCopies: { send: () => Promise.resolve() },
    finished: ignore,
    takeBack: () => Promise.resolve([]),
    outdateUntilEnd: () => Promise.resolve(true),
  };
}

const NONE_SENT = { files: 0, bytes: 0 };

test.each([
  { runsInTree: true, told: ['the link x is not sent'] },
  { runsInTree: false, told: [] },
])(
  'a job has the notices of its last sync only if it runs in the tree: $runsInTree',
  async ({ runsInTree, told }) => {
    const rig = new OriginRig(new MemoryJournalFile(), { projects: fakeSync({ runsInTree }) });
    const front = rig.front();
    const { job, result } = rig.service.submit(specOf(), front.streams, () => undefined);
    await rig.settle();
    rig.service.noteSync(job, ['an earlier sync'], NONE_SENT);
    rig.service.noteSync(job, ['the link x is not sent'], NONE_SENT);
    const { stdout, stderr } = await rig.run(job);
    expect(rig.service.record(job)?.notices).toEqual(told);
    stdout?.end();
    stderr?.end();
    rig.end(job);
    await rig.settle();
    expect((await result).notices).toEqual(told);
  },
);

test('the sync is told of an attempt that its node has not started', async () => {
  const notStarted: string[] = [];
  const rig = new OriginRig(new MemoryJournalFile(), { projects: fakeSync({ notStarted }) });
  const { job } = rig.service.submit(specOf(), rig.front().streams, () => undefined);
  await rig.settle();
  const lease = 'a'.repeat(26) as LeaseId;
  rig.receive({
    t: 'job.reserved',
    job,
    attempt: 1,
    lease,
    instance: 'i',
    ttl_ms: 10_000,
    cwd: '/there',
    load: LOAD,
  });
  await rig.settle();
  rig.cut();
  rig.heal();
  await rig.settle();
  rig.receive({
    t: 'job.gone',
    job,
    attempt: 1,
    instance: 'i',
    kind: 'not_started',
    message: 'the lease is over',
  });
  await rig.settle();
  expect(notStarted).toEqual([`${job}/1`]);
});

const PROGRESS = {
  files: 2310,
  filesInAll: 7500,
  bytes: 18_000_000,
  reusedBytes: 0,
  bytesInAll: 58_000_000,
};

test('in its first second, the progress of a sync only counts files and megabytes', () => {
  expect(progressText(PROGRESS, { share: 0.3, spentMs: 999 })).toBe(
    '2,310 of 7,500 files, 18 of 58 MB',
  );
});

test('after a second, the progress of a sync estimates the time left', () => {
  expect(progressText(PROGRESS, { share: 0.3, spentMs: 1000 })).toBe(
    '2,310 of 7,500 files, 18 of 58 MB, 3 s left',
  );
});

test('the progress of a sync estimates no time while nothing has moved', () => {
  expect(progressText(PROGRESS, { share: 0, spentMs: 5000 })).toBe(
    '2,310 of 7,500 files, 18 of 58 MB',
  );
});

test('what the node has of a changed file counts as done', () => {
  const progress = { files: 0, filesInAll: 1, bytes: 1e5, reusedBytes: 6e8, bytesInAll: 1e9 };
  expect(progressText(progress, { share: shareDone(progress), spentMs: 5000 })).toBe(
    '0 of 1 files, 600 of 1,000 MB (0.1 MB sent), 4 s left',
  );
});

test('the progress of files that only get new times names no megabytes', () => {
  const progress = { ...PROGRESS, bytes: 0, bytesInAll: 0 };
  expect(progressText(progress, { share: shareDone(progress), spentMs: 4000 })).toBe(
    '2,310 of 7,500 files, 9 s left',
  );
});

const MINUTE_MS = 60_000;
const REPEAT_MS = 30 * MINUTE_MS;
const REMEMBERED_MAX = 256;
const make = specOf({ submitter: 'cli:100' });

const STANDING = ['one', 'two'];

/** The notices of the project `p` after they were shown with job 1, at the time 0. */
function shownOnce(): RepeatedNotices {
  const notices = new RepeatedNotices();
  notices.takeDue(jobId(1), make, 'p', STANDING, 0);
  return notices;
}

test('a standing notice of a project is shown with its first job', () => {
  expect(new RepeatedNotices().takeDue(jobId(1), make, 'p', STANDING, 0)).toEqual(STANDING);
});

test('a standing notice is not repeated for the next job', () => {
  expect(shownOnce().takeDue(jobId(2), make, 'p', STANDING, 1000)).toEqual([]);
});

test.each([
  { to: 'a new session of an agent', submitter: 'claude:new', shown: STANDING },
  { to: 'the next shell of a caller without a session', submitter: 'cli:101', shown: [] },
])('$to is shown these standing notices again: $shown', ({ submitter, shown }) => {
  expect(shownOnce().takeDue(jobId(2), { ...make, submitter }, 'p', STANDING, 1000)).toEqual(shown);
});

test('a standing notice stays with its job when the files are sent to another node', () => {
  const notices = shownOnce();
  notices.takeDue(jobId(2), make, 'p', STANDING, 1000);
  expect(notices.takeDue(jobId(1), make, 'p', STANDING, 2000)).toEqual(STANDING);
});

test('a standing notice is repeated for a command that asks git', () => {
  const askingGit = specOf({ ...make, command: { kind: 'line', line: 'cd x && git status' } });
  expect(shownOnce().takeDue(jobId(2), askingGit, 'p', STANDING, 3000)).toEqual(STANDING);
});

test('a standing notice that was shown for one project is shown for another', () => {
  expect(shownOnce().takeDue(jobId(2), make, 'q', STANDING, 4000)).toEqual(STANDING);
});

test('a new standing notice is shown without those that were shown before', () => {
  expect(shownOnce().takeDue(jobId(2), make, 'p', ['two', 'three'], 5000)).toEqual(['three']);
});

test('a standing notice is shown once more after half an hour', () => {
  const notices = shownOnce();
  expect(notices.takeDue(jobId(2), make, 'p', STANDING, REPEAT_MS)).toEqual(STANDING);
  expect(notices.takeDue(jobId(3), make, 'p', STANDING, REPEAT_MS + MINUTE_MS)).toEqual([]);
});

test('the oldest standing notice is shown again once there are too many to remember', () => {
  const notices = new RepeatedNotices();
  const projects = Array.from({ length: REMEMBERED_MAX }, (_, at) => `project ${at}`);
  for (const project of ['oldest', ...projects, 'newest'])
    notices.takeDue(jobId(1), make, project, ['x'], 0);
  expect(notices.takeDue(jobId(2), make, 'newest', ['x'], 1)).toEqual([]);
  expect(notices.takeDue(jobId(2), make, 'oldest', ['x'], 1)).toEqual(['x']);
});
