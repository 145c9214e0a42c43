import { expect, it } from 'vitest';
import type { ActiveJob } from '../../../../src/jobs/origin/active-job.ts';
import {
  isJudgedByLog,
  readLoggedOutput,
} from '../../../../src/jobs/origin/watchers/logged-output.ts';
import type { SharedState } from '../../../../src/jobs/origin/shared-state.ts';
import type { JobEnded } from '../../../../src/protocol/jobs/jobs.ts';

const SUMMARY = new TextEncoder().encode('3 passed, 1 skipped in 0.01s\n');

const endedWith = (code: number) =>
  ({
    outcome: { kind: 'exited', code },
    stdout_bytes: SUMMARY.byteLength,
    stderr_bytes: 0,
  }) as JobEnded;

const jobOf = ({ at = 'first', aim = 'verdict' } = {}) =>
  ({
    spec: { terminal: null },
    attempt: { firstTry: at === 'first' ? {} : undefined },
    prepared: { aim, checks: { codes: 'shown', count: 1 } },
  }) as ActiveJob;

function readBy(readLog: SharedState['readLog']) {
  const shared = { readLog, log: { warn: () => undefined } } as unknown as SharedState;
  return readLoggedOutput(shared, jobOf(), endedWith(0));
}

it.each([
  { what: 'a first try that has passed', job: jobOf(), code: 0, isRead: true },
  { what: 'a failure', job: jobOf(), code: 1, isRead: false },
  { what: 'an only try', job: jobOf({ at: 'only' }), code: 0, isRead: false },
  { what: 'a build', job: jobOf({ aim: 'products' }), code: 0, isRead: false },
])('the log of $what is read: $isRead', ({ job, code, isRead }) => {
  expect(isJudgedByLog(job, endedWith(code))).toBe(isRead);
});

it.each([
  { what: 'whole', missingBytes: 0, skipped: 1 },
  { what: 'cut short', missingBytes: 1, skipped: undefined },
])('a log that comes $what gives the count $skipped', async ({ missingBytes, skipped }) => {
  const output = await readBy(async (_, onData) => {
    const nextOffset = SUMMARY.byteLength - missingBytes;
    onData(SUMMARY.subarray(0, nextOffset));
    return { from: 0, next_offset: nextOffset, ended: missingBytes === 0 };
  });
  expect(output?.skipped).toBe(skipped);
});

it("a log that can't be read is not judged", async () => {
  expect(await readBy(() => Promise.reject(new Error('its node is unreachable')))).toBeNull();
});
