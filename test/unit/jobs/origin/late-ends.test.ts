import { expect, onTestFinished, test, vi } from 'vitest';
import { NO_CHANGES } from '../../../../src/protocol/sync/changes.ts';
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
