/** The screen remembers all that its process has written, so no other file shares this process. */
import { describe, expect, test, vi, afterEach, beforeEach, onTestFinished } from 'vitest';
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
  });

  test('the line of a waiting job names its state if the daemon says no more', () => {
    expect(waitText({ kind: 'state', state: 'preparing', node: 'b', detail: '' })).toBe(
      'preparing on b',
    );
  });
});

describe('the line of a waiting job over time', () => {
  beforeEach(
    () => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }),
  );
  afterEach(() => void vi.useRealTimers());

  const SYNCING = { kind: 'state', state: 'syncing', node: 'b', detail: 'sends files' } as const;
  const QUEUED = {
    kind: 'state',
    state: 'queued',
    node: null,
    detail: 'waits for a slot: 2nd of 2',
  } as const;

  function lineOn(kind: 'terminal' | 'pipe') {
    const written: string[] = [];
    const write = (text: string): boolean => written.push(text) > 0;
    const stream = kind === 'terminal' ? { isTTY: true, columns: 80, write } : { isTTY: false };
    const line = new WaitLine(stream as unknown as NodeJS.WriteStream, write);
    // The screen would otherwise clear this line along with the next test's.
    onTestFinished(() => line.clear());
    return { line, written };
  }

  test('the line of a waiting job is never drawn if the wait ends at once', () => {
    const { line, written } = lineOn('terminal');
    line.onEvent(SYNCING);
    line.clear();
    vi.advanceTimersByTime(5000);
    expect(written).toEqual([]);
  });

  test('the line of a waiting job is drawn after a moment', () => {
    const { line, written } = lineOn('terminal');
    line.onEvent(SYNCING);
    vi.advanceTimersByTime(600);
    expect(written.join('')).toContain('sends files');
  });

  test('the line of a waiting job is drawn again with a new reason', () => {
    const { line, written } = lineOn('terminal');
    line.onEvent(SYNCING);
    vi.advanceTimersByTime(600);
    line.onEvent({ ...SYNCING, state: 'queued', detail: 'is third in the queue' });
    vi.advanceTimersByTime(600);
    expect(written.at(-1)).toContain('is third in the queue');
  });

  test('the line of a waiting job is gone once the job runs', () => {
    const { line, written } = lineOn('terminal');
    line.onEvent(SYNCING);
    vi.advanceTimersByTime(600);
    line.onEvent({ ...SYNCING, state: 'running' });
    expect(written.at(-1)).toBe('\r\u001B[K');
  });

  test('without a terminal, a wait of less than ten seconds gets no line', () => {
    const { line, written } = lineOn('pipe');
    line.onEvent(QUEUED);
    vi.advanceTimersByTime(9000);
    line.onEvent({ ...QUEUED, state: 'running' });
    vi.advanceTimersByTime(60_000);
    expect(written).toEqual([]);
  });

  const AWAY = "waits for this machine's daemon, which does not answer; Ctrl-C cancels";

  test('the reason to wait is gone once the daemon is away', () => {
    const { line, written } = lineOn('terminal');
    line.onEvent(QUEUED);
    vi.advanceTimersByTime(600);
    line.onEvent({ ...QUEUED, isDaemonBack: Promise.resolve(true) });
    vi.advanceTimersByTime(600);
    expect(written.at(-1)).toBe('\r\u001B[K');
  });

  test('the terse form has one line for a daemon that is away, and none for its return', async () => {
    const { line, written } = lineOn('pipe');
    const isDaemonBack = new Promise<boolean>((resolve) => setTimeout(resolve, 20_000, true));
    line.onEventBriefly({ ...QUEUED, state: 'running', isDaemonBack });
    await vi.advanceTimersByTimeAsync(60_000);
    expect(written).toEqual([AWAY]);
  });

  test('without a terminal, a wait that a notice has named gets no second line', () => {
    const { line, written } = lineOn('pipe');
    line.onEvent({ ...QUEUED, detail: 'waits for /mnt' });
    line.onNotice('waits for /mnt');
    vi.advanceTimersByTime(60_000);
    expect(written).toEqual(['waits for /mnt']);
  });

  test('at a terminal, a notice that repeats the line is not printed', () => {
    const { line, written } = lineOn('terminal');
    line.onEvent({ ...SYNCING, detail: 'sends files: waits for /net' });
    vi.advanceTimersByTime(600);
    line.onNotice('waits for /net');
    expect(written).not.toContain('waits for /net');
  });

  test('without a terminal, a longer wait gets one line with the latest reason', () => {
    const { line, written } = lineOn('pipe');
    // An earlier, short wait does not count.
    line.onEvent(QUEUED);
    vi.advanceTimersByTime(9000);
    line.onEvent({ ...QUEUED, state: 'running' });

    line.onEvent(QUEUED);
    vi.advanceTimersByTime(9000);
    line.onEvent({ ...QUEUED, detail: 'waits for a slot: 1st of 1; b is full' });
    vi.advanceTimersByTime(60_000);
    line.onEvent(QUEUED);
    vi.advanceTimersByTime(60_000);
    expect(written).toEqual(['waits for a slot: 1st of 1; b is full']);
  });
});
