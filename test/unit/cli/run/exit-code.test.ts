import { expect, test } from 'vitest';
import { exitCodeOf, mapExitCode } from '../../../../src/cli/run/exit-code.ts';
import type { RunObject } from '../../../../src/client/types.ts';
import { signalExitCode } from '../../../../src/platform/shared-signals.ts';

test.each([
  { reason: 'exited', return_code: 0, signal: null, exitCode: 0 },
  { reason: 'exited', return_code: 255, signal: null, exitCode: 255 },
  { reason: 'exited', return_code: 127, signal: null, exitCode: 127 },
  { reason: 'signaled', return_code: null, signal: 'SIGKILL', exitCode: 137 },
  { reason: 'signaled', return_code: 143, signal: 'SIGTERM', exitCode: 143 },
  { reason: 'signaled', return_code: null, signal: null, exitCode: 125 },
  { reason: 'timeout', return_code: 124, signal: 'SIGTERM', exitCode: 124 },
  { reason: 'cancelled', return_code: 130, signal: 'SIGTERM', exitCode: 130 },
  { reason: 'refused', return_code: null, signal: null, exitCode: 125 },
  { reason: 'lost', return_code: null, signal: null, exitCode: 125 },
  { reason: 'unknown', return_code: null, signal: null, exitCode: 125 },
  { reason: null, return_code: null, signal: null, exitCode: 125 },
] as const)(
  'a run with reason $reason, code $return_code and signal $signal ends with $exitCode',
  ({ exitCode, ...run }) => {
    expect(exitCodeOf(run as RunObject)).toBe(exitCode);
  },
);

test.each([
  { failed: 0, code: 0 },
  { failed: 1, code: 1 },
  { failed: 100, code: 100 },
  { failed: 101, code: 101 },
  { failed: 5000, code: 101 },
])('a map with $failed failures ends with $code', ({ failed, code }) => {
  expect(mapExitCode(failed)).toBe(code);
});

test.each([
  { signal: 'SIGINT', code: 130 },
  { signal: 'SIGTERM', code: 143 },
  { signal: 'SIGHUP', code: 129 },
  { signal: 'SIGPIPE', code: 141 },
])('the exit code for $signal is $code', ({ signal, code }) => {
  expect(signalExitCode(signal)).toBe(code);
});
