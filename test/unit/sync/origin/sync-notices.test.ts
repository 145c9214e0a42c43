import { expect, test } from 'vitest';
import type { LeaseId } from '../../../../src/util/ids.ts';
import type { ProjectSync } from '../../../../src/jobs/origin/origin-parts.ts';
import { progressText } from '../../../../src/sync/origin/start/progress-text.ts';
import { RepeatedNotices } from '../../../../src/sync/origin/start/repeated-notices.ts';
import { NO_CHANGES } from '../../../../src/protocol/sync/changes.ts';
import type { Command } from '../../../../src/protocol/job-spec.ts';
import { MemoryJournalFile } from '../../../fixtures/memory-journal.ts';
import { LOAD } from '../../jobs/rules/scheduling/nodes.ts';
import { jobId } from '../../jobs/rules/scheduling/origin-world.ts';
import { BETA, OriginRig, specOf } from '../../jobs/origin/origin-rig.ts';

/** Knows what was sent for one attempt, or for none. */
function carrier(isShipped: boolean, notStarted: string[] = []): ProjectSync {
  const ignore = (): void => undefined;
  return {
    sync: { openChannelTo: ignore, begin: ignore, abort: ignore },
    returns: {
      nodeOf: () => (isShipped ? BETA : null),
      notStarted: ({ job, attempt }) => void notStarted.push(`${job}/${attempt}`),
      bringBackPart: () => Promise.reject(new Error('no job here is a group')),
      bringBack: async () => ({ changes: NO_CHANGES, notices: [], missing: null }),
      holdLateChanges: () => null,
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
  { isShipped: true, told: ['the link x is not sent'] },
  { isShipped: false, told: [] },
])(
  'notices of a sync are of the attempt that ran with its files: $isShipped',
  async ({ isShipped, told }) => {
    const rig = new OriginRig(new MemoryJournalFile(), { projects: carrier(isShipped) });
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

test('an attempt that was not started leaves nothing to bring back', async () => {
  const notStarted: string[] = [];
  const rig = new OriginRig(new MemoryJournalFile(), { projects: carrier(true, notStarted) });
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

test('progress counts files and megabytes, and estimates the time left only after a second', () => {
  const progress = { files: 2310, filesInAll: 7500, bytes: 18_000_000, bytesInAll: 58_000_000 };
  expect(progressText(progress, 999)).toBe('2,310 of 7,500 files, 18 of 58 MB');
  expect(progressText(progress, 1000)).toBe('2,310 of 7,500 files, 18 of 58 MB, 3 s left');
  expect(progressText({ files: 2, filesInAll: 6, bytes: 0, bytesInAll: 5_000_000 }, 5000)).toBe(
    '2 of 6 files, 0 of 5 MB',
  );
});

const MINUTE_MS = 60_000;
const make: Command = { kind: 'argv', argv: ['make'] };

test('a standing notice of a project is shown with its first job, to whoever asks git, and again after a while', () => {
  const recurring = new RepeatedNotices();
  const due = (job: number, nowMs: number, command: Command = make, project = 'p') =>
    recurring.takeDue(jobId(job), command, project, ['one', 'two'], nowMs);
  expect(due(1, 0)).toEqual(['one', 'two']);
  expect(due(2, 1000)).toEqual([]);
  // Its files are sent to another node.
  expect(due(1, 2000)).toEqual(['one', 'two']);
  expect(due(3, 3000, { kind: 'line', line: 'cd x && git status' })).toEqual(['one', 'two']);
  expect(due(4, 4000, make, 'q')).toEqual(['one', 'two']);
  expect(recurring.takeDue(jobId(5), make, 'p', ['two', 'three'], 5000)).toEqual(['three']);
  expect(due(6, 40 * MINUTE_MS)).toEqual(['one', 'two']);
  expect(due(7, 41 * MINUTE_MS)).toEqual([]);
});

test('a bounded number of standing notices is remembered', () => {
  const recurring = new RepeatedNotices();
  for (let project = 0; project < 300; project++)
    recurring.takeDue(jobId(1), make, `${project}`, ['x'], 0);
  expect(recurring.takeDue(jobId(2), make, '299', ['x'], 1)).toEqual([]);
  expect(recurring.takeDue(jobId(2), make, '0', ['x'], 1)).toEqual(['x']);
});
