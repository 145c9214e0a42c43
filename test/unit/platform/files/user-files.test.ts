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
   * @param touched null for work that is slow for another reason
   * @returns what it is told
   */
  function begin(folder: string, touched: string | null): string[] {
    const told: string[] = [];
    const work = () => (touched === null ? answered : userFiles.access(touched));
    void reportIfBlocked(work, folder, (text) => told.push(text.replace(/^waits for |,.*/g, '')));
    return told;
  }

  it("work that hangs while a folder does not answer is not told of another project's folder", async () => {
    const hanging = begin('/w/app', '/w/app/src');
    const slow = begin('/w/app2', null);
    await vi.advanceTimersByTimeAsync(5000);
    expect({ hanging, slow }).toEqual({ hanging: ['/w/app/src'], slow: [] });
  });

  it('work that hangs while a folder does not answer is told nothing if this process stood still, and the answer comes right after', async () => {
    const told = begin('/w/app', '/w/app');
    await vi.advanceTimersByTimeAsync(1);
    vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 60_000);
    await vi.advanceTimersByTimeAsync(BETWEEN_CHECKS_MS);
    answer();
    await vi.advanceTimersByTimeAsync(5000);
    expect(told).toEqual([]);
  });

  it('work that hangs while a folder does not answer is told of a path outside of its folder only if it may have asked for that', async () => {
    const first = begin('/w/a', '/mnt/tool');
    await vi.advanceTimersByTimeAsync(5000);
    const slow = begin('/w/b', null);
    await vi.advanceTimersByTimeAsync(5000);
    expect({ first, slow }).toEqual({ first: ['/mnt/tool'], slow: [] });
    const second = begin('/w/c', '/mnt/tool');
    await vi.advanceTimersByTimeAsync(5000);
    expect(second).toEqual(['/mnt/tool']);
  });
});
