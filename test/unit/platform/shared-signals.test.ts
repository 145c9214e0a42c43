import { describe, expect, it, vi } from 'vitest';
import { waitForSharedSignal } from '../../../src/platform/shared-signals.ts';

describe('waitForSharedSignal', () => {
  it.each([{ signal: 'SIGINT' }, { signal: 'SIGHUP' }, { exitCode: 130 }, { exitCode: 255 }])(
    'After a child has ended with %j, its parent waits until its own signal has arrived',
    async (end) => {
      const hasArrived = vi.fn(() => true).mockReturnValueOnce(false);
      await waitForSharedSignal(end, hasArrived, 255);
      expect(hasArrived).toHaveBeenCalledTimes(2);
    },
  );

  it.each([{ exitCode: 0 }, { exitCode: 1 }, { signal: 'SIGKILL' }, {}])(
    'After a child has ended with %j, its parent expects no signal',
    async (end) => {
      const hasArrived = vi.fn(() => false);
      await waitForSharedSignal(end, hasArrived);
      expect(hasArrived).not.toHaveBeenCalled();
    },
  );

  it('A parent stops waiting for a signal that only its child has got', async () => {
    vi.useFakeTimers();
    try {
      const waited = waitForSharedSignal({ signal: 'SIGINT' }, () => false);
      await vi.runAllTimersAsync();
      await expect(waited).resolves.toBeUndefined();
    } finally {
      vi.useRealTimers();
    }
  });
});
