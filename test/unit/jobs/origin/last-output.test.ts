import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { OriginStreams } from '../../../../src/jobs/origin/origin-streams.ts';
import { STREAM_WINDOW_BYTES } from '../../../../src/protocol/streams/stream-mux.ts';
import { JoinedMuxes } from '../../protocol/streams/joined-muxes.ts';

beforeEach(() => void vi.useFakeTimers());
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
