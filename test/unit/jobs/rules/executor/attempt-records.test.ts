import { describe, expect, test } from 'vitest';
import { base32, makeJobId, type JobId, type NodeId } from '../../../../../src/util/ids.ts';
import {
  AttemptRecords,
  DROPPED_MAX,
  endedEntry,
  startedEntry,
} from '../../../../../src/jobs/rules/executor/attempt-records.ts';
import type { AttemptResult } from '../../../../../src/jobs/rules/executor/executor-state.ts';
import type { AttemptEntry } from '../../../../../src/protocol/jobs/journal-entries.ts';

const ORIGIN = base32(new Uint8Array(33).fill(1)).slice(0, 52) as NodeId;
const jobId = (number: number): JobId => makeJobId(number, new Uint8Array(16));
const BOUNDS = { ageMsMax: 1000, bytesMax: 100, attemptsMax: 3, logBytesMax: 50 };
const grant = { cpus: 2, memoryBytes: 5, parent: null, lender: null };

const started = (number: number, attempt = 1): AttemptEntry => {
  const shown = { cwd: '/', command: 'make', instance: 'i', startedAtMs: 0 };
  return startedEntry({
    job: jobId(number),
    attempt,
    from: ORIGIN,
    isBackground: false,
    nesting: 1,
    grant,
    ...shown,
  });
};
const result = (bytes = 0): AttemptResult => ({
  outcome: { kind: 'exited', code: 0 },
  stdout_bytes: bytes,
  stderr_bytes: 0,
  truncated: false,
  left_running: 0,
  duration_ms: 1,
});
const ended = (number: number, { bytes = 0, atMs = 0 } = {}): AttemptEntry =>
  endedEntry({ job: jobId(number), attempt: 1 }, result(bytes), atMs);
const acked = (number: number): AttemptEntry => ({ e: 'acked', job: jobId(number), attempt: 1 });
const dropped = (number: number, atMs = 0): AttemptEntry => ({
  e: 'dropped',
  job: jobId(number),
  attempt: 1,
  at_ms: atMs,
});

function recordsOf(...entries: readonly AttemptEntry[]): AttemptRecords {
  const records = new AttemptRecords(BOUNDS);
  for (const entry of entries) records.apply(entry);
  return records;
}
const numbers = (attempts: readonly { readonly job: JobId }[]): number[] =>
  attempts.map(({ job }) => [1, 2, 3, 4, 5, 6].find((number) => jobId(number) === job) ?? 0);

test('an end is journaled without its count of skips, for which 2.1.0 would refuse the entry', () => {
  const counted = { ...result(), counted_skips: 2 };
  expect(endedEntry({ job: jobId(1), attempt: 1 }, counted, 0)).toEqual(ended(1));
});

describe('what is kept of ended attempts', () => {
  const endedAt = (...list: readonly { bytes?: number; atMs?: number }[]): AttemptRecords =>
    recordsOf(...list.flatMap((how, index) => [started(index + 1), ended(index + 1, how)]));

  test('what is kept of ended attempts is bounded by number, the oldest first', () => {
    expect(numbers(endedAt({}, {}, {}, {}, {}).expired(0))).toEqual([1, 2]);
  });

  test('what is kept of ended attempts is bounded by bytes', () => {
    expect(numbers(endedAt({ bytes: 40 }, { bytes: 40 }, { bytes: 30 }).expired(0))).toEqual([1]);
  });

  test('an ended attempt counts with no more bytes than its log may have', () => {
    expect(numbers(endedAt({ bytes: 4000 }, { bytes: 50 }).expired(0))).toEqual([]);
  });

  test('what is kept of ended attempts is bounded by age', () => {
    expect(numbers(endedAt({ atMs: 0 }, { atMs: 600 }).expired(1001))).toEqual([1]);
  });

  test('an attempt that runs is never dropped', () => {
    const records = recordsOf(...[1, 2, 3, 4, 5, 6].map((number) => started(number)));
    expect(records.expired(1e12)).toEqual([]);
    records.apply(dropped(1));
    expect(records.find(jobId(1))).toHaveLength(1);
  });

  test('of a dropped attempt only the time of its dropping is kept', () => {
    const records = endedAt({ bytes: 40 }, { bytes: 40 }, { bytes: 30 });
    for (const { job, attempt } of records.expired(7))
      records.apply({ e: 'dropped', job, attempt, at_ms: 7 });
    expect(records.expired(7)).toEqual([]);
    expect(records.find(jobId(1))).toEqual([]);
    expect(records.droppedAt(jobId(1).slice(0, 12))).toBe(7);
    expect(records.droppedAt('ZZZZ')).toBeNull();
  });

  test('a bounded number of dropped attempts is remembered', () => {
    const records = recordsOf();
    for (let number = 0; number <= DROPPED_MAX; number++) records.apply(dropped(number, number));
    expect(records.droppedAt(jobId(0))).toBeNull();
    expect(records.droppedAt(jobId(DROPPED_MAX))).toBe(DROPPED_MAX);
  });
});

test('the entries of the records of attempts, applied to empty records, make the same records', () => {
  const records = recordsOf(
    started(1),
    started(2),
    { e: 'detached', job: jobId(2), attempt: 1 },
    ended(1, { bytes: 9, atMs: 3 }),
    acked(1),
    dropped(5, 8),
    started(3),
    ended(3),
  );
  const copy = recordsOf(...records.entries());
  expect(copy.entries()).toEqual(records.entries());
  expect(copy.find('')).toEqual(records.find(''));
  expect(copy.droppedAt(jobId(5))).toBe(8);
});

test('entries of an attempt whose start is missing change nothing', () => {
  const records = recordsOf(ended(1), acked(1), { e: 'detached', job: jobId(1), attempt: 1 });
  expect(records.entries()).toEqual([]);
});

test('entries of an attempt that come twice change nothing', () => {
  const twice = recordsOf(
    started(1),
    ended(1, { bytes: 40 }),
    ended(1, { bytes: 4 }),
    started(1),
    ended(1),
  );
  expect(twice.get({ job: jobId(1), attempt: 1 })?.end?.result.stdout_bytes).toBe(40);
});

describe('after a restart of the daemon', () => {
  const key = (number: number) => ({ job: jobId(number), attempt: 1 });

  test('after a restart, what still runs at the runner runs on, with what it holds', () => {
    const records = recordsOf(started(1));
    const restored = records.restore([{ ...key(1), kind: 'running' }], 9);
    expect(restored).toMatchObject({ entries: [], given: [] });
    expect(restored.attempts).toEqual([
      {
        ...key(1),
        kind: 'running',
        from: ORIGIN,
        isBackground: false,
        nesting: 1,
        secretRecipients: [ORIGIN],
        grant,
      },
    ]);
  });

  test('after a restart, what ended meanwhile has its result, from the runner', () => {
    const restored = recordsOf(started(1)).restore(
      [{ ...key(1), kind: 'ended', result: result(4) }],
      9,
    );
    expect(restored.entries).toEqual([endedEntry(key(1), result(4), 9)]);
    expect(restored.attempts).toMatchObject([{ kind: 'ended', result: { stdout_bytes: 4 } }]);
  });

  test('after a restart, what the runner does not know has an unknown outcome', () => {
    const records = recordsOf(started(1));
    const restored = records.restore([], 9);
    expect(restored.entries).toMatchObject([{ e: 'ended', outcome: { kind: 'unknown' } }]);
    expect(restored.attempts).toMatchObject([
      { kind: 'ended', result: { outcome: { kind: 'unknown' } } },
    ]);
    expect(records.restore([], 9).entries).toEqual([]);
  });

  test('after a restart, results wait for their origin until it has them', () => {
    const restored = recordsOf(started(1), ended(1), started(2), ended(2), acked(2)).restore([], 9);
    expect(numbers(restored.attempts)).toEqual([1]);
    expect(numbers(restored.given)).toEqual([2]);
  });

  test('after a restart, what the runner has and the journal has not counts only as given to a runner', () => {
    const restored = recordsOf().restore([{ ...key(1), kind: 'running' }], 9);
    expect(restored.given).toEqual([key(1)]);
    expect(restored.attempts).toEqual([]);
  });
});
