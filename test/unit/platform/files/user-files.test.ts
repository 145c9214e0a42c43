import fs from 'node:fs';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { reportIfBlocked, userFiles } from '../../../../src/platform/files/user-files.ts';

/** How often `reportIfBlocked` looks for a path that hangs. */
const BETWEEN_CHECKS_MS = 250;

describe('work that hangs while a folder does not answer', () => {
  let answer: () => void;
  let answered: Promise<void>;
  beforeEach(() => {
    vi.useFakeTimers();
    answered = new Promise((resolve) => (answer = resolve));
    vi.spyOn(fs.promises, 'access').mockReturnValue(answered);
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
