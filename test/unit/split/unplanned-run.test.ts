import { expect, test, vi } from 'vitest';
import type { JobSpec } from '../../../src/client/types.ts';
import { runUnplanned } from '../../../src/split/suites/unplanned-run.ts';
import { lineSpec, SHIPPED } from '../../fixtures/plain-spec.ts';

const WHY = 'no daemon runs';

async function runWithoutDaemon(options: Partial<JobSpec>, ctrlC?: 'before' | 'during') {
  const here = { stoppedBy: ctrlC === 'before' ? 'SIGINT' : null };
  const cases = [{ unit: 'a.test.js', name: 'pays', status: 'failed' }];
  const runWhole = vi.fn<() => unknown>(() => {
    if (ctrlC === 'during') here.stoppedBy = 'SIGINT';
    return { exitCode: 1, report: { ran: new Map(), cases } };
  });
  const caught = { testRunner: { runWhole }, here };
  const result = await runUnplanned(caught as never, lineSpec('jest', options), WHY);
  return { result, hasRunHere: runWhole.mock.calls.length > 0 };
}

test('without a daemon, a caught call runs whole here, and says why', async () => {
  expect(await runWithoutDaemon({ target: { kind: 'any' } })).toMatchObject({
    hasRunHere: true,
    result: { exitCode: 1, cases: [{ name: 'pays' }], notices: [expect.stringContaining(WHY)] },
  });
});

test.each<[string, Partial<JobSpec>]>([
  ['--on', { target: { kind: 'node', node: 'tower' } }],
  ['--clean', { target: { kind: 'any' }, sync: { ...SHIPPED, clean: true } }],
])('without a daemon, a caught call under %s does not run here', async (_, options) => {
  expect(await runWithoutDaemon(options)).toMatchObject({
    hasRunHere: false,
    result: { exitCode: 125, error: { message: expect.stringContaining(WHY) } },
  });
});

test('without a daemon, the tests that Ctrl-C has ended do not count as failed', async () => {
  const { result } = await runWithoutDaemon({ target: { kind: 'any' } }, 'during');
  expect(result).toMatchObject({ isCancelled: true, cases: null });
});

test('Ctrl-C during the wait for a daemon cancels a call under --on', async () => {
  const { result } = await runWithoutDaemon({ target: { kind: 'node', node: 'tower' } }, 'before');
  expect(result).toMatchObject({ isCancelled: true, exitCode: 130 });
});
