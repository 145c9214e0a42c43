import { emptyResult } from '../../protocol/jobs.ts';
import type { AttemptTrees } from '../../sync/index.ts';
import { attemptKey, attemptName } from '../../util/index.ts';
import type { AttemptFacts, KeptAttempt } from '../rules/executor/attempt-records.ts';

/**
 * After a restart, takes over the trees (`workspaces`) of running attempts, and collects the changes of ended ones.
 * @param running the attempts that the journal lists as running
 * @param kept the attempts that the runner still has
 * @returns `kept` with the changes added, and the attempts in trees that the runner lost, with an unknown outcome
 */
export async function takeOverWorkspaces(
  running: readonly AttemptFacts[],
  kept: readonly KeptAttempt[],
  workspaces: AttemptTrees,
): Promise<readonly KeptAttempt[]> {
  const inTrees = running.filter(({ cwd }) => workspaces.isWithin(cwd));
  await workspaces.restore(inTrees);
  const all = new Map(kept.map((one) => [attemptName(one), one]));
  for (const key of inTrees.map(attemptKey)) {
    const known = all.get(attemptName(key));
    if (known?.kind === 'running') continue;
    const result = known?.result ?? emptyResult({ kind: 'unknown', message: 'the runner that ran it is gone' });
    const changes = await workspaces.collect(key, result.outcome);
    all.set(attemptName(key), { kind: 'ended', ...key, result: { ...result, changes } });
  }
  return [...all.values()];
}
