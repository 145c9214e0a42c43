import { emptyResult } from '../../protocol/jobs.ts';
import type { AttemptTrees } from '../../sync/executor/tree-sessions.ts';
import { attemptKey, attemptName } from '../../util/ids.ts';
import type { AttemptFacts, KeptAttempt } from '../rules/executor/attempt-records.ts';

/**
 * Takes over the trees of an earlier daemon's attempts, and collects the changes of those that no longer run.
 * @param kept those that the runner knows @returns these with their changes, and the others as ended in an unknown way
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
