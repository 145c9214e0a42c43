import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it, test } from 'vitest';
import { MeshError } from '../../../../src/util/errors.ts';
import { haltReached, enforceHalt, parseHalt } from '../../../../src/client/batch/halt.ts';
import type { JobRecord } from '../../../../src/client/types.ts';
import { FakeDaemon, FINISHED, recordOf } from '../../mcp/fake-daemon.ts';

describe('--halt', () => {
  test.each([
    { text: 'now,fail=1', halt: { when: 'now', failures: 1, unit: 'jobs' } },
    { text: 'soon,fail=30%', halt: { when: 'soon', failures: 30, unit: 'percent' } },
    { text: 'never', halt: null },
  ])('--halt $text is understood', ({ text, halt }) => {
    expect(parseHalt(text)).toEqual({ ok: true, value: halt });
  });

  test.each([
    '',
    'now',
    'fail=1',
    'now,fail=0',
    'now,fail=-1',
    'now,fail=101%',
    'now,success=1',
    'later,fail=1',
    '1',
  ])('--halt %j is refused', (text) => {
    expect(parseHalt(text).ok).toBe(false);
  });

  test.each([
    { failures: 2, unit: 'jobs', failed: 1, finished: 9, isReached: false },
    { failures: 2, unit: 'jobs', failed: 2, finished: 2, isReached: true },
    // A percentage counts only once three jobs have finished.
    { failures: 50, unit: 'percent', failed: 2, finished: 2, isReached: false },
    { failures: 50, unit: 'percent', failed: 2, finished: 4, isReached: true },
    { failures: 50, unit: 'percent', failed: 2, finished: 5, isReached: false },
  ] as const)(
    '--halt at $failures $unit is reached when $failed of $finished have failed: $isReached',
    ({ failures, unit, failed, finished, isReached }) => {
      expect(haltReached({ when: 'now', failures, unit }, failed, finished)).toBe(isReached);
    },
  );
});

const AT_FIRST_FAILURE = { when: 'now', failures: 1, unit: 'jobs' } as const;
const NONE_BEFORE = { finished: 0, failed: 0 };
const SUCCEEDED = { ...FINISHED, return_code: 0 };
const FAILED = { ...FINISHED, return_code: 3 };

type Named = { readonly job: string };

function rig(states: Readonly<Record<string, JobRecord['state']>>) {
  const ends = new Map<string, (record: JobRecord) => void>();
  const cancelled: string[] = [];
  const daemon = new FakeDaemon(undefined, {
    wait: ({ job }: Named) => new Promise((resolve) => ends.set(job, resolve)),
    job: ({ job }: Named) => recordOf({ state: states[job] ?? 'running' }),
    cancel: ({ job }: Named) => {
      if (states[job] === 'finished') throw new MeshError('job_finished', 'it exited');
      cancelled.push(job);
      ends.get(job)?.(recordOf({ state: 'finished', reason: 'cancelled' }));
      return { cancelled: true, job };
    },
  });
  return { daemon, ends, cancelled };
}

describe('the halt of a batch in the background', () => {
  it('the halt of a batch in the background ends the others once so many have failed, those before included', async () => {
    const { daemon, ends, cancelled } = rig({ C: 'finished' });
    const atSecondFailure = { ...AT_FIRST_FAILURE, failures: 2 };
    const before = { finished: 1, failed: 1 };
    const watch = enforceHalt(daemon, atSecondFailure, ['A', 'B', 'C', 'D'], before);
    ends.get('B')?.(recordOf(SUCCEEDED));
    await nextTurn();
    expect(daemon.calls.map(({ method }) => method)).toEqual(['wait', 'wait', 'wait', 'wait']);
    ends.get('A')?.(recordOf(FAILED));
    await expect.poll(() => cancelled).toEqual(['D']);
    ends.get('C')?.(recordOf(FAILED));
    await watch;
    expect(cancelled).toEqual(['D']);
  });

  it('the halt of a batch in the background takes effect when a success makes its percentage count', async () => {
    const { daemon, ends, cancelled } = rig({});
    const atHalf = { when: 'now', failures: 50, unit: 'percent' } as const;
    const watch = enforceHalt(daemon, atHalf, ['A', 'B'], { finished: 2, failed: 2 });
    ends.get('A')?.(recordOf(SUCCEEDED));
    await nextTurn();
    expect(cancelled).toEqual(['B']);
    await watch;
  });

  it('the halt `soon` of a batch in the background leaves the jobs that run', async () => {
    const { daemon, ends, cancelled } = rig({ B: 'queued', C: 'running', D: 'syncing' });
    const soon = { ...AT_FIRST_FAILURE, when: 'soon' } as const;
    const watch = enforceHalt(daemon, soon, ['A', 'B', 'C', 'D'], NONE_BEFORE);
    ends.get('A')?.(recordOf({ state: 'finished', reason: 'signaled' }));
    await expect.poll(() => cancelled).toEqual(['B', 'D']);
    ends.get('C')?.(recordOf(SUCCEEDED));
    await watch;
  });

  it('the halt of a batch in the background fails when the daemon is lost', async () => {
    // A fake without answers fails every call as `lost`.
    const daemon = new FakeDaemon();
    const watch = enforceHalt(daemon, AT_FIRST_FAILURE, ['A'], NONE_BEFORE);
    await expect(watch).rejects.toMatchObject({ code: 'lost' });
  });
});
