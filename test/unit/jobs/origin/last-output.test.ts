import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { OriginStreams } from '../../../../src/jobs/origin/origin-streams.ts';
import { STREAM_WINDOW_BYTES } from '../../../../src/protocol/streams/stream-mux.ts';
import { MemoryJournalFile } from '../../../fixtures/memory-journal.ts';
import { JoinedMuxes } from '../../protocol/streams/joined-muxes.ts';
import { OriginRig, specOf } from './origin-rig.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
afterEach(() => void vi.useRealTimers());

it.each([
  { job: 'was cancelled', isCancelled: true, calls: 1 },
  { job: 'has ended by itself', isCancelled: false, calls: 0 },
])(
  'after 5 s with output still on its way, the end of a job that $job is passed on $calls times',
  ({ isCancelled, calls }) => {
    const client = { mux: new JoinedMuxes().first, windowBytes: STREAM_WINDOW_BYTES };
    const streams = new OriginStreams({ ...client, stdin: null, stdout: 2, stderr: 4 });
    streams.open(new JoinedMuxes().first);
    const onClosed = vi.fn<() => void>();

    streams.whenOutputsClosed(onClosed, { isCancelled });
    vi.advanceTimersByTime(3000);
    expect(onClosed).not.toHaveBeenCalled();
    vi.advanceTimersByTime(2000);
    expect(onClosed).toHaveBeenCalledTimes(calls);
  },
);

it('a command that is given up after Ctrl-C can still print all that it likes', async () => {
  const rig = new OriginRig(new MemoryJournalFile());
  const { job, result } = rig.service.submit(specOf(), rig.front().streams, () => undefined);
  const { stdout } = await rig.run(job);

  rig.service.setStopSignal(job, 'SIGINT');
  rig.service.cancel(job);
  await vi.advanceTimersByTimeAsync(20_000);
  expect(await result).toMatchObject({ reason: 'unknown' });

  stdout?.write(new Uint8Array(3 * STREAM_WINDOW_BYTES));
  await rig.settle();
  expect([stdout?.closed, stdout?.queuedBytes]).toEqual([false, 0]);
});
