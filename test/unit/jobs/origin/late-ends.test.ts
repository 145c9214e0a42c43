import { expect, onTestFinished, test, vi } from 'vitest';
import { NO_CHANGES } from '../../../../src/protocol/sync/changes.ts';
import type { ReturnResult } from '../../../../src/sync/index.ts';
import { IDLE_AT_ORIGIN } from '../../../fixtures/idle-services.ts';
import { MemoryJournalFile } from '../../../fixtures/memory-journal.ts';
import { BETA, OriginRig, specOf } from './origin-rig.ts';

/** A background job whose outcome is unknown. */
async function inGap() {
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  const bringBack = vi.fn(async () => ({ changes: NO_CHANGES, notices: [], missing: null }));
  const { projects } = IDLE_AT_ORIGIN;
  const returns = { ...projects.returns, nodeOf: () => BETA, bringBack };
  const rig = new OriginRig(new MemoryJournalFile(), { projects: { ...projects, returns } });
  const submit = () => {
    vi.advanceTimersByTime(1000);
    return rig.service.submit(specOf({ durable: true }), rig.front().streams, () => undefined).job;
  };

  const job = submit();
  await rig.run(job);
  rig.cut();
  rig.heal();
  rig.receive({ t: 'job.gone', job, attempt: 1, instance: 'j', kind: 'unknown', message: 'who?' });
  await rig.settle();

  const comeBack = (): void => {
    vi.advanceTimersByTime(1000);
    rig.cut();
    rig.heal();
    rig.attached(job);
  };
  const bringsChangesAtEnd = async (): Promise<boolean> => {
    rig.end(job);
    await rig.settle();
    return bringBack.mock.calls.length > 0;
  };
  return { rig, comeBack, repeat: () => rig.run(submit()), bringsChangesAtEnd };
}

test('the changes of a job are held if its command was started again while its outcome was unknown', async () => {
  const { comeBack, repeat, bringsChangesAtEnd } = await inGap();
  await repeat();
  comeBack();
  expect(await bringsChangesAtEnd()).toBe(false);
});

test('the same command, started once a job is known to run again, holds none of its changes', async () => {
  const { comeBack, repeat, bringsChangesAtEnd } = await inGap();
  comeBack();
  await repeat();
  expect(await bringsChangesAtEnd()).toBe(true);
});

test('a link that replaces another makes no repeat of a command that was started after the gap', async () => {
  const { rig, comeBack, repeat, bringsChangesAtEnd } = await inGap();
  comeBack();
  await repeat();
  vi.advanceTimersByTime(1000);
  rig.service.linkUp(BETA);
  expect(await bringsChangesAtEnd()).toBe(true);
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
  return { waitOnceBack, repeat: () => rig.run(submit()) };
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

test('changes that were cut off are not fetched if the command was started again', async () => {
  const { waitOnceBack, repeat } = await cutOff({ durable: true });
  await repeat();
  expect((await waitOnceBack())?.error?.kind).toBe('changes_wait');
});

test('the changes of a foreground job that were cut off are not fetched unasked', async () => {
  const { waitOnceBack } = await cutOff({ durable: false });
  expect((await waitOnceBack())?.error?.kind).toBe('changes_wait');
});
