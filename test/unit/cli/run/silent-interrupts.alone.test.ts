import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import {
  CTRL_C,
  HeldInterrupt,
  SilentInterrupts,
} from '../../../../src/cli/run/silent-interrupts.ts';

vi.mock('../../../../src/cli/output/print.ts');

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const AWAY = { node: 'tower', fate: 'ends', in_ms: 58_000, silent_ms: 2000 } as const;
const RUNNING = { kind: 'state', state: 'running', node: 'tower', detail: '' } as const;
const STEPS = {
  'Ctrl-C': (watch) => watch.onKeys(Uint8Array.of(CTRL_C)),
  Enter: (watch) => watch.onKeys(Uint8Array.of(13)),
  output: (watch) => watch.onOutput(),
  'silent for 2 s': (watch) => watch.onEvent({ ...RUNNING, away: AWAY }),
  restarting: (watch) => watch.onEvent({ ...RUNNING, away: { ...AWAY, restarting: true } }),
  back: (watch) => watch.onEvent({ ...RUNNING, away: null }),
  '10 s': () => void vi.advanceTimersByTime(10_000),
} satisfies Record<string, (watch: SilentInterrupts) => void>;

/** How long after the last step the job is ended; null if it is not. */
function endAfter(steps: readonly (keyof typeof STEPS)[]): number | null {
  let endedAtMs: number | null = null;
  const watch = new SilentInterrupts(() => (endedAtMs = performance.now()));
  for (const step of steps) STEPS[step](watch);
  const lastStepAtMs = performance.now();
  vi.runAllTimers();
  return endedAtMs === null ? null : endedAtMs - lastStepAtMs;
}

test.each([
  { steps: ['silent for 2 s', '10 s', 'Ctrl-C'], afterMs: 0 },
  { steps: ['silent for 2 s', '10 s', 'Enter', 'Ctrl-C'], afterMs: 0 },
  { steps: ['silent for 2 s', 'Ctrl-C'], afterMs: 3000 },
  { steps: ['Ctrl-C', 'silent for 2 s'], afterMs: 3000 },
] as const)('after $steps, the job is ended in $afterMs ms', ({ steps, afterMs }) => {
  expect(endAfter(steps)).toBe(afterMs);
});

test.each([
  { steps: ['Ctrl-C'] },
  { steps: ['silent for 2 s'] },
  { steps: ['Ctrl-C', 'output', 'silent for 2 s'] },
  { steps: ['Enter', 'silent for 2 s', '10 s', 'Ctrl-C'] },
  { steps: ['silent for 2 s', 'Ctrl-C', 'back'] },
  { steps: ['restarting', '10 s', 'Ctrl-C'] },
] as const)('after $steps, the job goes on', ({ steps }) => {
  expect(endAfter(steps)).toBeNull();
});

test.each([
  { presses: 2, holdsLast: true },
  { presses: 3, holdsLast: false },
])('with pipes, that quick Ctrl-C number $presses waits for the node is $holdsLast', (given) => {
  const held = new HeldInterrupt(() => undefined);
  held.onEvent({ ...RUNNING, away: AWAY, awaits_ctrl_c: true });
  const answers = Array.from({ length: given.presses }, () => held.handleSignal('SIGINT'));
  expect(answers.at(-1)).toBe(given.holdsLast);
});

test('with pipes, SIGTERM does not wait for the node', () => {
  const held = new HeldInterrupt(() => undefined);
  held.onEvent({ ...RUNNING, away: AWAY, awaits_ctrl_c: true });
  expect(held.handleSignal('SIGTERM')).toBe(false);
});
