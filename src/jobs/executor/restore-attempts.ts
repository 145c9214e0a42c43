// Takes over the attempts that an earlier daemon has left in its journal and with the runner.
import type { RunHandlers, Runner } from '../../processes/index.ts';
import { emptyResult } from '../../protocol/jobs/jobs.ts';
import type { AttemptTrees } from '../../sync/index.ts';
import { attemptKey, type AttemptKey, attemptName } from '../../util/index.ts';
import type { AttemptFacts, KeptAttempt } from '../rules/executor/attempt-records.ts';
import type { ExecutorInput } from '../rules/executor/executor-state.ts';
import type { AuditedAttempt } from './audit-entries.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';

interface RestoreOptions extends Pick<
  ExecutorServiceOptions,
  'attempts' | 'workspaces' | 'runner' | 'log'
> {
  readonly post: (input: ExecutorInput) => void;
  readonly follow: (attempt: AuditedAttempt) => Omit<RunHandlers, 'onStarted'>;
}

export async function restoreAttempts(options: RestoreOptions): Promise<void> {
  const { attempts, workspaces } = options;
  const runner = options.runner();
  const inRunner = runner?.kept ?? [];

  // The journal has no end of these, but they may have ended while no daemon ran.
  const withoutJournaledEnd = attempts.records.running;
  const inTrees = withoutJournaledEnd.filter(({ cwd }) => workspaces.isInTrees(cwd));
  await workspaces.restore(inTrees);
  const found = await collectChangesOfEnded(inTrees, inRunner, workspaces);
  restoreStateMachine(options, found, runner?.instance ?? null);

  if (runner === null) return;
  for (const attempt of runner.kept) takeOverFromRunner(options, runner, attempt);
}

/**
 * Brings the journal up to date with what has happened without a daemon, and posts the result.
 * @param found the attempts that the runner or a tree still has, as they are now
 */
function restoreStateMachine(
  { attempts: journal, workspaces, post }: RestoreOptions,
  found: readonly KeptAttempt[],
  runnerId: string | null,
): void {
  const restored = journal.records.restore(found, Date.now());
  for (const entry of restored.entries) journal.record(entry);
  for (const attempt of found) {
    if (attempt.kind === 'ended') workspaces.release(attemptKey(attempt));
  }

  const { attempts, given, unjournaled } = restored;
  const isWhole = journal.updateCompleteness(runnerId) && restored.isWhole;
  post({ kind: 'restored', attempts, given, unjournaled, isWhole });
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
    post({ kind: 'ended', ...key, result: unknownResult('its record was lost') });
  };
  runner.adopt(key, { onStarted: () => undefined, onEnded: forget });

  log.warn('the runner has an attempt that is not in the journal: it is ended', { ...key });
  runner.cancel(key.job, key.attempt);
}

/**
 * Collects the changes of those attempts in trees that no longer run.
 * @returns `inRunner`, and the attempts in trees that the runner lost, with an unknown outcome
 */
async function collectChangesOfEnded(
  inTrees: readonly AttemptFacts[],
  inRunner: readonly KeptAttempt[],
  trees: AttemptTrees,
): Promise<readonly KeptAttempt[]> {
  const byName = new Map(inRunner.map((attempt) => [attemptName(attempt), attempt]));
  for (const key of inTrees.map(attemptKey)) {
    const ofRunner = byName.get(attemptName(key));
    if (ofRunner?.kind === 'running') continue;

    const result = ofRunner?.result ?? unknownResult('the runner that ran it is gone');
    await trees.collect(key);
    byName.set(attemptName(key), { kind: 'ended', ...key, result });
  }
  return [...byName.values()];
}

const unknownResult = (message: string) => emptyResult({ kind: 'unknown', message });
