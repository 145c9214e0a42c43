import { PassThrough } from 'node:stream';
import { afterEach, expect, test, vi } from 'vitest';
import { controlJob, JobTerminal } from '../../../../src/cli/run/terminal.ts';
import type { JobEvent, JobHandle } from '../../../../src/client/types.ts';
import { system } from '../../../../src/platform/system/this-system.ts';

afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

const RUNNING = { kind: 'state', state: 'running', node: 'tower', detail: '' } as const;
const AWAY = { node: 'tower', fate: 'ends', in_ms: 58_000, silent_ms: 6000 } as const;
const SILENT = { ...RUNNING, away: AWAY };
const AWAITED = { ...SILENT, awaits_ctrl_c: true } as const;
const BACK = { ...RUNNING, away: null };
const SECOND_TRY = { ...RUNNING, state: 'queued', node: null } as const;

/** Gives a job a made-up terminal, and plays events and typed keys. */
function play(steps: readonly (JobEvent | string)[], isShell = false) {
  const newTerminal = () => Object.assign(new PassThrough(), { isTTY: true, setRawMode: vi.fn() });
  const stdin = newTerminal();
  vi.spyOn(process, 'stdin', 'get').mockReturnValue(stdin as never);
  vi.spyOn(process, 'stdout', 'get').mockReturnValue(newTerminal() as never);
  vi.spyOn(system, 'isInForeground').mockReturnValue(true);
  vi.useFakeTimers();

  const options = { tty: true, isShell };
  const terminal = JobTerminal.open(options);
  const cancel = vi.fn();
  const release = controlJob({ cancel } as unknown as JobHandle, terminal, options);
  for (const step of steps) {
    if (typeof step === 'string') stdin.emit('data', Buffer.from(step));
    else terminal.onEvent(step);
    vi.advanceTimersByTime(0);
  }
  const sent = String(terminal.keys.read(terminal.keys.readableLength) ?? '');
  const seen = { sent, cancel, wayOut: terminal.wayOut() };
  release();
  return seen;
}

test('Ctrl-C cancels a check on a silent node with SIGINT', () => {
  expect(play([RUNNING, SILENT, '\x03']).cancel.mock.calls).toEqual([['SIGINT']]);
});

test('Ctrl-C reaches any other command once its node is back', () => {
  const { sent, cancel } = play([RUNNING, AWAITED, '\x03', BACK]);
  expect({ sent, cancels: cancel.mock.calls }).toEqual({ sent: '\x03', cancels: [] });
});

test('such a command is left by three presses', () => {
  expect(play([RUNNING, AWAITED]).wayOut).toBe('three quick Ctrl-C cancel');
});

test('three quick Ctrl-C cancel with SIGTERM', () => {
  expect(play([RUNNING, '\x03\x03\x03']).cancel.mock.calls).toEqual([['SIGTERM']]);
});

test.each([
  { what: 'wait', steps: [SILENT, '\r'], sent: '' },
  { what: 'are sent when it is back', steps: [SILENT, 'a', SILENT, 'b', BACK], sent: 'ab' },
  { what: 'are sent to a second try', steps: [SILENT, '\r', SECOND_TRY], sent: '\r' },
  { what: 'go to a program that has got keys', steps: ['a', SILENT, 'b'], sent: 'ab' },
  { what: 'are not sent once they have ended the job', steps: [SILENT, '\x03', BACK], sent: '' },
])('keys that are typed at a silent node $what', ({ steps, sent }) => {
  expect(play([RUNNING, ...steps]).sent).toBe(sent);
});

test('a shell that has not begun is left by Ctrl-C', () => {
  expect(play([{ ...SILENT, state: 'preparing' }], true).wayOut).toBe('Ctrl-C cancels');
});

test('a shell that runs is left by its own keys', () => {
  expect(play([RUNNING, SILENT], true).wayOut).toBe('Ctrl-P Ctrl-Q leaves it running');
});
