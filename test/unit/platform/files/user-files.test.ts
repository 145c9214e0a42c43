import childProcess from 'node:child_process';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  blockedPaths,
  reportIfBlocked,
  userFiles,
} from '../../../../src/platform/files/user-files.ts';
import { syncThreadPosition } from '../../../../src/platform/thread-position.ts';

/** How often `reportIfBlocked` looks for a path that hangs. */
const BETWEEN_CHECKS_MS = 250;

describe('work that hangs while a folder does not answer', () => {
  let answer: () => void;
  let answered: Promise<void>;
  beforeEach(() => {
    vi.useFakeTimers();
    answered = new Promise((resolve) => (answer = resolve));
    vi.spyOn(fs.promises, 'access').mockReturnValue(answered);
    // The trial calls, which show that this process gets its turn, end without real time.
    vi.spyOn(fs.promises, 'open').mockRejectedValue(new Error('answered'));
  });
  afterEach(async () => {
    answer();
    await vi.advanceTimersByTimeAsync(1);
    vi.useRealTimers();
    vi.restoreAllMocks();
  });

  /**
   * Begins work on a folder, which does not end before `answer` is called.
   * @param touched the path on which it hangs; null for work that is slow for another reason
   * @returns the paths that are reported to it as hanging
   */
  function begin({ folder, touched }: { folder: string; touched: string | null }): string[] {
    const told: string[] = [];
    const work = () => (touched === null ? answered : userFiles.access(touched));
    void reportIfBlocked(work, folder, (text) => told.push(text.replace(/^waits for |,.*/g, '')));
    return told;
  }

  it("a path that hangs is reported to the work in its project, and not to another project's slow work", async () => {
    const hanging = begin({ folder: '/w/app', touched: '/w/app/src' });
    const slow = begin({ folder: '/w/app2', touched: null });
    await vi.advanceTimersByTimeAsync(5000);
    expect({ hanging, slow }).toEqual({ hanging: ['/w/app/src'], slow: [] });
  });

  it('no path is reported as hanging if this process stood still, and the answer comes right after', async () => {
    const told = begin({ folder: '/w/app', touched: '/w/app' });
    await vi.advanceTimersByTimeAsync(1);
    vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 60_000);
    await vi.advanceTimersByTimeAsync(BETWEEN_CHECKS_MS);
    answer();
    await vi.advanceTimersByTimeAsync(5000);
    expect(told).toEqual([]);
  });

  it('`status` names no path for the time in which this process stood still', async () => {
    begin({ folder: '/w/app', touched: '/w/app' });
    await vi.advanceTimersByTimeAsync(1);
    vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 60_000);
    expect(blockedPaths()).toEqual([]);
  });

  it('a path is blamed only for the time after the threads of this process have become free', async () => {
    const threads = Promise.withResolvers<never>();
    vi.spyOn(fs.promises, 'open').mockReturnValue(threads.promise);
    const told = begin({ folder: '/w/app', touched: '/w/app' });
    await vi.advanceTimersByTimeAsync(60_000);
    threads.reject(new Error('answered'));
    await vi.advanceTimersByTimeAsync(1000);
    expect(told).toEqual([]);
    await vi.advanceTimersByTimeAsync(2000);
    expect(told).toEqual(['/w/app']);
  });

  it('no path is blamed for the time in which its call stood in the queue', async () => {
    vi.spyOn(fs.promises, 'access').mockImplementation(
      () => new Promise((resolve) => setTimeout(resolve, 100)),
    );
    const names = Array.from({ length: 100 }, (_, index) => `file-${index}`);
    const report = vi.fn<(text: string) => void>();
    const work = reportIfBlocked(() => userFiles.hasAny('/w/app', names), '/w/app', report);
    await vi.advanceTimersByTimeAsync(10_000);
    await work;
    expect(report).not.toHaveBeenCalled();
  });

  it('no path is blamed while the spare process gets no processor, but those that hang are', async () => {
    const spawn = vi.spyOn(childProcess, 'spawn');
    syncBuiltinESMExports();
    onTestFinished(syncBuiltinESMExports);
    begin({ folder: '/mnt/a', touched: '/mnt/a' });
    begin({ folder: '/mnt/b', touched: '/mnt/b' });
    const queued = userFiles.exists('/').catch(() => false);
    await vi.advanceTimersByTimeAsync(500);
    const spare = spawn.mock.results[0]?.value as childProcess.ChildProcess;
    spare.kill('SIGSTOP');

    await vi.advanceTimersByTimeAsync(60_000);
    const blamed = blockedPaths();
    spare.kill('SIGKILL');
    await queued;
    expect(blamed).toEqual(['/mnt/a', '/mnt/b']);
  });

  it.each([
    { calls: 'a new call at each check', isSameCall: false, told: [] },
    { calls: 'one call at all checks', isSameCall: true, told: ['/w/app/src'] },
  ])('a slow process that finds the sync thread in $calls reports $told', async (row) => {
    const slowCheckMs = 3000;
    let sinceMs = Date.now();
    vi.spyOn(syncThreadPosition, 'blockedFor').mockImplementation((ms) =>
      Date.now() - sinceMs >= ms ? ['/w/app/src'] : [],
    );
    const told = begin({ folder: '/w/app', touched: null });
    for (let check = 0; check < 20; check += 1) {
      if (!row.isSameCall) sinceMs = Date.now();
      vi.setSystemTime(Date.now() + slowCheckMs);
      await vi.advanceTimersByTimeAsync(BETWEEN_CHECKS_MS);
    }
    expect(told).toEqual(row.told);
  });

  it('a hanging path outside of all projects is reported only to work during which it was asked for', async () => {
    const first = begin({ folder: '/w/a', touched: '/mnt/tool' });
    await vi.advanceTimersByTimeAsync(5000);
    const slow = begin({ folder: '/w/b', touched: null });
    await vi.advanceTimersByTimeAsync(5000);
    expect({ first, slow }).toEqual({ first: ['/mnt/tool'], slow: [] });
    const second = begin({ folder: '/w/c', touched: '/mnt/tool' });
    await vi.advanceTimersByTimeAsync(5000);
    expect(second).toEqual(['/mnt/tool']);
  });
});
