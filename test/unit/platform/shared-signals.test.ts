import { describe, expect, it, vi } from 'vitest';
import { waitForSharedSignal } from '../../../src/platform/shared-signals.ts';

/** The code with which the child is known to exit after a stop signal. */
const OWN_EXIT_CODE = 255;

describe('waitForSharedSignal', () => {
  // pytest catches Ctrl-C and exits with 2, and Go's tests exit with 1.
  it.each([
    { signal: 'SIGINT' },
    { signal: 'SIGHUP' },
    { exitCode: 130 },
    { exitCode: OWN_EXIT_CODE },
    { exitCode: 2 },
    { exitCode: 1 },
  ])(
    'after a child has ended with %j, its parent waits until its own signal has arrived',
    async (end) => {
      const hasArrived = vi.fn(() => true).mockReturnValueOnce(false);
      await waitForSharedSignal(end, hasArrived, OWN_EXIT_CODE);
      expect(hasArrived).toHaveBeenCalledTimes(2);
    },
  );

  it('after a child has succeeded, its parent expects no signal', async () => {
    const hasArrived = vi.fn(() => false);
    await waitForSharedSignal({ exitCode: 0 }, hasArrived);
    expect(hasArrived).not.toHaveBeenCalled();
  });

  it.each([
    [{ signal: 'SIGINT' }, 2000],
    [{ exitCode: OWN_EXIT_CODE }, 2000],
    [{ exitCode: 1 }, 100],
    [{ signal: 'SIGKILL' }, 100],
  ])(
    'after a child has ended with %j, a parent that gets no signal stops waiting after %d ms',
    async (end, waitMs) => {
      vi.useFakeTimers();
      try {
        const onEnd = vi.fn();
        void waitForSharedSignal(end, () => false, OWN_EXIT_CODE).then(onEnd);
        await vi.advanceTimersByTimeAsync(waitMs - 1);
        expect(onEnd).not.toHaveBeenCalled();
        await vi.advanceTimersByTimeAsync(1);
        expect(onEnd).toHaveBeenCalled();
      } finally {
        vi.useRealTimers();
      }
    },
  );
});
