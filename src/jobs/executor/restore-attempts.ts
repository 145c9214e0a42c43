// Takes over the attempts that an earlier daemon has left in its journal and with the runner.
import type { RunHandlers, Runner } from '../../processes/index.ts';
import { emptyResult } from '../../protocol/jobs.ts';
import type { AttemptTrees } from '../../sync/index.ts';
import { attemptKey, type AttemptKey, attemptName } from '../../util/index.ts';
import type { AttemptFacts, KeptAttempt } from '../rules/executor/attempt-records.ts';
import type { ExecutorInput } from '../rules/executor/executor-state.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';
import type { AuditedAttempt } from './group-items.ts';

interface RestoreOptions extends Pick<
  ExecutorServiceOptions,
  'attempts' | 'workspaces' | 'runner' | 'log'
> {
  readonly post: (input: ExecutorInput) => void;
  /** Begins to follow an attempt that still runs, and returns the handlers of its events. */
  readonly follow: (attempt: AuditedAttempt) => Omit<RunHandlers, 'onStarted'>;
}

export async function restoreAttempts(options: RestoreOptions): Promise<void> {
  const { attempts, workspaces, post } = options;
  const runner = options.runner();
  const inRunner = runner?.kept ?? [];
  const kept =
    workspaces === undefined
      ? inRunner
      : await takeOverWorkspaces(attempts.records.running, inRunner, workspaces);

  const restored = attempts.records.restore(kept, Date.now());
  for (const entry of restored.entries) attempts.record(entry);
  for (const attempt of kept) {
    if (attempt.kind === 'ended') workspaces?.release(attemptKey(attempt));
  }

  const isWhole = attempts.updateCompleteness(runner?.instance ?? null) && restored.isWhole;
  const { given, unjournaled } = restored;
  post({ kind: 'restored', attempts: restored.attempts, given, unjournaled, isWhole });

  if (runner === null) return;
  for (const attempt of runner.kept) takeOverFromRunner(options, runner, attempt);
}

function takeOverFromRunner(options: RestoreOptions, runner: Runner, attempt: KeptAttempt): void {
  const key = attemptKey(attempt);
  const journaled = options.attempts.records.get(attempt);
  if (attempt.kind === 'ended') {
    runner.acknowledge(key);
    if (journaled === undefined) runner.drop(key);
    return;
  }

  if (journaled === undefined || journaled.end !== null)
    return endUnjournaled(options, runner, key);

  const handlers = options.follow({ ...key, by: journaled.from });
  runner.adopt(key, { onStarted: () => undefined, ...handlers });
}

function endUnjournaled({ post, log }: RestoreOptions, runner: Runner, key: AttemptKey): void {
  const forget = (): void => {
    runner.acknowledge(key);
    runner.drop(key);
    const result = emptyResult({ kind: 'unknown', message: 'its record was lost' });
    post({ kind: 'ended', ...key, result });
  };
  runner.adopt(key, { onStarted: () => undefined, onEnded: forget });

  log.warn('the runner has an attempt that is not in the journal: it is ended', { ...key });
  runner.cancel(key.job, key.attempt);
}

/**
 * After a restart, takes over the trees of running attempts, and collects the
 * changes of ended ones.
 * @param running the attempts that the journal lists as running
 * @param kept the attempts that the runner still has
 * @returns `kept` with the changes added, and the attempts in trees that the runner lost, with an
 *   unknown outcome
 */
async function takeOverWorkspaces(
  running: readonly AttemptFacts[],
  kept: readonly KeptAttempt[],
  workspaces: AttemptTrees,
): Promise<readonly KeptAttempt[]> {
  const inTrees = running.filter(({ cwd }) => workspaces.isInTrees(cwd));
  await workspaces.restore(inTrees);
  const all = new Map(kept.map((one) => [attemptName(one), one]));
  for (const key of inTrees.map(attemptKey)) {
    const known = all.get(attemptName(key));
    if (known?.kind === 'running') continue;
    const result =
      known?.result ?? emptyResult({ kind: 'unknown', message: 'the runner that ran it is gone' });
    const changes = await workspaces.collect(key, result.outcome);
    all.set(attemptName(key), { kind: 'ended', ...key, result: { ...result, changes } });
  }
  return [...all.values()];
}
