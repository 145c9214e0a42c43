import { expect, it } from 'vitest';
import type { JobId, NodeId } from '../../../../../src/util/ids.ts';
import {
  AttemptRecords,
  endedEntry,
  startedEntry,
} from '../../../../../src/jobs/rules/executor/attempt-records.ts';

const JOB = '01J00000000000000000000000' as JobId;
const FROM = 'a'.repeat(52) as NodeId;
const BOUNDS = { ageMsMax: 1e9, bytesMax: 1e9, attemptsMax: 10, logBytesMax: 1e6 };

it('a dropped job is still known to have been given to a runner, in every attempt up to the last', () => {
  const records = new AttemptRecords(BOUNDS);
  const key = { job: JOB, attempt: 2 };
  const grant = { cpus: 0, memoryBytes: 0, parent: null, lender: null };
  const given = { ...key, from: FROM, isBackground: true, nesting: 0, grant };
  records.apply(
    startedEntry({ ...given, cwd: '/', command: 'true', instance: 'r', startedAtMs: 0 }),
  );
  const outcome = { kind: 'exited', code: 0 } as const;
  const result = {
    outcome,
    stdout_bytes: 0,
    stderr_bytes: 0,
    truncated: false,
    left_running: 0,
    duration_ms: 1,
  };
  records.apply(endedEntry(key, result, 1));
  records.apply({ e: 'dropped', ...key, at_ms: 2 });
  const { attempts, given: over, isWhole } = records.restore([], 3);
  expect(attempts).toEqual([]);
  expect(over).toEqual([{ job: JOB, attempt: 1 }, key]);
  expect(isWhole).toBe(true);
});
