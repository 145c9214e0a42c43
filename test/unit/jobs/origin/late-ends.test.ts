import { expect, onTestFinished, test, vi } from 'vitest';
import { NO_CHANGES } from '../../../../src/protocol/sync/changes.ts';
import type { ReturnResult } from '../../../../src/sync/index.ts';
import { IDLE_AT_ORIGIN } from '../../../fixtures/idle-services.ts';
import { MemoryJournalFile } from '../../../fixtures/memory-journal.ts';
import { BETA, OriginRig, specOf } from './origin-rig.ts';

test('a job that is cancelled in a short gap counts as abandoned', async () => {
  const noteAbandoned = vi.fn();
  const { projects } = IDLE_AT_ORIGIN;
  const returns = { ...projects.returns, noteAbandoned };
  const rig = new OriginRig(new MemoryJournalFile(), { projects: { ...projects, returns } });
  const { job } = rig.service.submit(
    specOf({ durable: true }),
    rig.front().streams,
    () => undefined,
  );
  await rig.run(job);

  rig.cut();
  rig.service.cancel(job);
  rig.heal();
  expect(noteAbandoned).toHaveBeenCalledWith(job, BETA);
});

test('a job of unknown outcome that its node has never started counts as refused', async () => {
  const rig = new OriginRig(new MemoryJournalFile());
  const { job } = rig.service.submit(
    specOf({ durable: true }),
    rig.front().streams,
    () => undefined,
  );
  await rig.run(job);
  const gone = { t: 'job.gone', job, attempt: 1, message: 'who?' } as const;
  const reconnect = (): void => {
    rig.cut();
    rig.heal();
  };
  reconnect();
  rig.receive({ ...gone, instance: 'other', kind: 'unknown' });
  await rig.settle();

  reconnect();
  rig.receive({ ...gone, instance: 'i', kind: 'not_started' });
  await rig.settle();
  expect(rig.service.record(job)).toMatchObject({ reason: 'refused', late: true });
});

/** A job that has ended, and was closed without its changes since its link broke. */
async function cutOff({ durable }: { readonly durable: boolean }) {
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  const bringBack = vi.fn<() => Promise<ReturnResult>>();
  const outcome = { kind: 'exited', code: 0 } as const;
  const cutOffAt = () => (bringBack.mock.calls.length === 1 ? [{ job, attempt: 1, outcome }] : []);
  const { projects } = IDLE_AT_ORIGIN;
  const returns = { ...projects.returns, nodeOf: () => BETA, bringBack, cutOffAt };
  const rig = new OriginRig(new MemoryJournalFile(), { projects: { ...projects, returns } });
  const submit = () => {
    vi.advanceTimersByTime(1000);
    return rig.service.submit(specOf({ durable }), rig.front().streams, () => undefined).job;
  };

  const job = submit();
  const fate = { kind: 'waiting', job } as const;
  bringBack.mockResolvedValueOnce({ changes: NO_CHANGES, notices: [], missing: 'away', fate });
  const changes = { ...NO_CHANGES, returned: ['a'] };
  bringBack.mockResolvedValue({ changes, notices: [], missing: null });
  const { stdout, stderr } = await rig.run(job);
  stdout?.end();
  stderr?.end();
  rig.end(job, {}, outcome);
  await rig.settle();
  await rig.service.wait(job, 5000);

  const waitOnceBack = () => {
    vi.advanceTimersByTime(1000);
    rig.cut();
    rig.heal();
    return rig.service.wait(job, 5000);
  };
  return { waitOnceBack };
}

test('`wait` has the changes of a background job that were cut off, once its node is back', async () => {
  const { waitOnceBack } = await cutOff({ durable: true });
  expect(await waitOnceBack()).toMatchObject({
    state: 'finished',
    return_code: 0,
    error: null,
    changes: { returned: ['a'] },
  });
});

test('the changes of a foreground job that were cut off are not fetched unasked', async () => {
  const { waitOnceBack } = await cutOff({ durable: false });
  expect((await waitOnceBack())?.error?.kind).toBe('changes_wait');
});
