import { expect, test, vi } from 'vitest';
import { CommandDeadlines } from '../../../../src/jobs/executor/command-deadlines.ts';
import type { ExecutorServiceOptions } from '../../../../src/jobs/executor/executor-options.ts';
import { RunningAttempts } from '../../../../src/jobs/executor/running-attempts.ts';
import type {
  AttemptResult,
  ExecutorInput,
} from '../../../../src/jobs/rules/executor/executor-state.ts';
import { emptyResult } from '../../../../src/protocol/jobs/jobs.ts';
import { makeJobId } from '../../../../src/util/ids.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';
import { idOf } from '../rules/scheduling/nodes.ts';

const KEY = { job: makeJobId(1, new Uint8Array(16)), attempt: 1 };
const ORIGIN = idOf('origin');
const EXITED = emptyResult({ kind: 'exited', code: 0 });
const ignore = () => undefined;

/** Attempts that run in a tree, whose changes are collected when the test says so. */
function attemptsInTree() {
  let finishCollecting = ignore;
  const collected = new Promise((resolve) => {
    finishCollecting = () => void resolve(undefined);
  });
  const options = {
    ...fakeNode({ runner: () => null, home: { checkCodes: '/nowhere' } }),
    audit: { append: ignore },
    attempts: { record: () => true, records: { get: () => ({ from: ORIGIN }) } },
    workspaces: {
      isInUse: () => true,
      collect: () => collected,
      changedDependencies: async () => ({}),
      release: ignore,
    },
  } as unknown as ExecutorServiceOptions;
  const results: AttemptResult[] = [];
  const deadlines = new CommandDeadlines(options);
  const running = new RunningAttempts(options, {
    post: (input: ExecutorInput) => input.kind === 'ended' && results.push(input.result),
    memory: { started: ignore, ended: () => null },
    items: { ended: () => [] },
    contexts: { ended: ignore },
    streams: { close: ignore },
    retention: { dropExpired: ignore },
    deadlines,
  } as never);
  return { running, deadlines, results, finishCollecting };
}

test('a command that has ended keeps its outcome if the runner falls silent while its changes are collected', async () => {
  const { running, results, finishCollecting } = attemptsInTree();
  running.follow({ ...KEY, by: ORIGIN }).onEnded(EXITED);

  running.endWithoutRunner({ key: KEY, kind: 'timeout', atMs: 0 });
  finishCollecting();
  await expect.poll(() => running.isIdle).toBe(true);

  expect(results).toMatchObject([{ outcome: { kind: 'exited' } }]);
});

test('a command that is ended without its runner still tells how long its origin stayed away', async () => {
  const { running, results, finishCollecting } = attemptsInTree();
  running.follow({ ...KEY, by: ORIGIN });

  running.endWithoutRunner({ key: KEY, kind: 'cancelled', atMs: 0, awayMs: 1000 });
  finishCollecting();
  await expect.poll(() => running.isIdle).toBe(true);

  expect(results).toMatchObject([{ origin_away_ms: 1000 }]);
});

test('the time limit of a command ends with the command, not with the collection of its changes', () => {
  const { running, deadlines } = attemptsInTree();
  const forget = vi.spyOn(deadlines, 'forget');
  const { onEnded } = running.follow({ ...KEY, by: ORIGIN });
  running.onStarted(KEY, 1, 60_000);

  onEnded(EXITED);

  expect(forget).toHaveBeenCalledWith(expect.objectContaining(KEY));
});

test('only a command that runs gets a deadline when it is cancelled', () => {
  const { running, deadlines } = attemptsInTree();
  running.onCancelled(KEY, 1000);
  expect(deadlines.awayMsOf(KEY), 'before its start').toBeUndefined();

  const { onEnded } = running.follow({ ...KEY, by: ORIGIN });
  running.onCancelled(KEY, 2000);
  expect(deadlines.awayMsOf(KEY), 'while it runs').toBe(2000);

  onEnded(EXITED);
  running.onCancelled(KEY, 3000);
  expect(deadlines.awayMsOf(KEY), 'after its end').toBeUndefined();
});
