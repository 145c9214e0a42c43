import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { LinkReporter } from '../../../../src/cli/run/live-notices.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const AWAY = "waits for this machine's daemon, which does not answer; Ctrl-C cancels";
const BACK = "this machine's daemon is back";

test.each([
  { isTerminal: true, awayMs: 1500, isBack: true, expected: [] },
  { isTerminal: true, awayMs: 2500, isBack: true, expected: [AWAY, BACK] },
  { isTerminal: true, awayMs: 30_000, isBack: false, expected: [AWAY] },
  { isTerminal: false, awayMs: 9000, isBack: true, expected: [] },
  { isTerminal: false, awayMs: 11_000, isBack: true, expected: [AWAY, BACK] },
])(
  'a daemon that is away for $awayMs ms gets $expected.length lines for all jobs (terminal: $isTerminal)',
  async ({ isTerminal, awayMs, isBack, expected }) => {
    const lines: string[] = [];
    const reporter = new LinkReporter((line) => lines.push(line), isTerminal);
    const isDaemonBack = new Promise<boolean>((resolve) => setTimeout(resolve, awayMs, isBack));
    for (const state of ['queued', 'running'] as const)
      reporter.onEvent({ kind: 'state', state, node: null, detail: '', isDaemonBack });
    await vi.advanceTimersByTimeAsync(60_000);
    expect(lines).toEqual(expected);
  },
);
