import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { LinkReporter } from '../../../../src/cli/run/live-notices.ts';
import { WaitLine } from '../../../../src/cli/run/wait-line.ts';

const away = (inMs: number) => ({ node: 'laptop', fate: 'ends', in_ms: inMs }) as const;
const lost = (seconds: number): string =>
  `laptop is unreachable; if it stays so, its foreground commands end in ${seconds} s`;

/** `line.note` takes the news of a node: how long it may stay away, or null if it is back. */
function reporterOn(kind: 'terminal' | 'pipe') {
  const lines: string[] = [];
  const line = new LinkReporter((text) => lines.push(text), kind === 'terminal');
  return { line, lines };
}

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
afterEach(() => void vi.useRealTimers());

test('a terminal is told of a lost link at once, and once for all jobs of a batch', () => {
  const { line, lines } = reporterOn('terminal');
  for (const news of [away(58_000), away(57_990), null, null]) line.note('laptop', news);
  expect(lines).toEqual([`${lost(58)}; Ctrl-C cancels`, 'laptop is back']);
});

test('the line of a transfer is dropped when its node goes out of reach, even if that comes back', () => {
  const lines: string[] = [];
  const line = new WaitLine({ isTTY: false } as NodeJS.WriteStream, (text) => lines.push(text));
  const event = { kind: 'state', state: 'syncing', node: 'laptop', detail: 'sends files' } as const;
  line.onEvent(event);
  line.onEvent({ ...event, away: away(58_000) });
  line.onEvent({ ...event, away: null });
  vi.advanceTimersByTime(60_000);
  expect(lines).toEqual([]);
});

test('a pipe is told nothing of a link that is back within 3 s', () => {
  const { line, lines } = reporterOn('pipe');
  line.note('laptop', away(58_000));
  vi.advanceTimersByTime(2000);
  line.note('laptop', null);
  vi.advanceTimersByTime(10_000);
  expect(lines).toEqual([]);
});

test('a pipe is told of a lost link 3 s after its latest loss, with the time that is left by then', () => {
  const { line, lines } = reporterOn('pipe');
  line.note('laptop', away(58_000));
  vi.advanceTimersByTime(2000);
  line.note('laptop', null);
  line.note('laptop', away(58_000));
  vi.advanceTimersByTime(10_000);
  expect(lines).toEqual([lost(58 - 3)]);
});
