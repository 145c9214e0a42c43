/** The screen remembers all that its process has written, so no other file shares this process. */
import { describe, expect, test, vi } from 'vitest';
import { WaitLine, waitText } from '../../../../src/cli/run/wait-line.ts';

const HOSTILE = 'x\u001B[2J\u202E\ny';

describe('the line while a job does not run yet', () => {
  test('the line of a waiting job is what the daemon says, on one line', () => {
    const event = {
      kind: 'state',
      state: 'syncing',
      node: 'b',
      detail: `sends files: 3 of 9 files ${HOSTILE}`,
    } as const;
    expect(waitText(event)).toBe(String.raw`sends files: 3 of 9 files x\u001b[2J\u202e\u000ay`);
    expect(waitText({ kind: 'state', state: 'preparing', node: 'b', detail: '' })).toBe(
      'preparing on b',
    );
  });

  test('the line of a waiting job is drawn over itself after a moment, and is gone before output', () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    try {
      const written: string[] = [];
      const write = (text: string): boolean => written.push(text) > 0;
      const stream = { isTTY: true, columns: 80, write } as unknown as NodeJS.WriteStream;
      const event = { kind: 'state', state: 'syncing', node: 'b', detail: 'sends files' } as const;
      const line = new WaitLine(stream, write);
      line.onEvent(event);
      line.clear();
      vi.advanceTimersByTime(5000);
      expect(written).toEqual([]);
      line.onEvent(event);
      vi.advanceTimersByTime(600);
      expect(written.join('')).toContain('sends files');
      line.onEvent({ ...event, state: 'queued', detail: 'is third in the queue' });
      vi.advanceTimersByTime(600);
      expect(written.at(-1)).toContain('is third in the queue');
      line.onEvent({ ...event, state: 'running' });
      expect(written.at(-1)).toBe('\r\u001B[K');
    } finally {
      vi.useRealTimers();
    }
  });

  test('the line of a waiting job is printed once without a terminal, with the latest reason, if the job waits for ten seconds', () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    try {
      const printed: string[] = [];
      const line = new WaitLine({ isTTY: false } as NodeJS.WriteStream, (text) =>
        printed.push(text),
      );
      const event = {
        kind: 'state',
        state: 'queued',
        node: null,
        detail: 'waits for a slot: 2nd of 2',
      } as const;
      line.onEvent(event);
      vi.advanceTimersByTime(9000);
      line.onEvent({ ...event, state: 'running' });
      vi.advanceTimersByTime(60_000);
      expect(printed).toEqual([]);
      line.onEvent(event);
      vi.advanceTimersByTime(9000);
      line.onEvent({ ...event, detail: 'waits for a slot: 1st of 1; b is full' });
      vi.advanceTimersByTime(60_000);
      line.onEvent(event);
      vi.advanceTimersByTime(60_000);
      expect(printed).toEqual(['waits for a slot: 1st of 1; b is full']);
    } finally {
      vi.useRealTimers();
    }
  });
});
