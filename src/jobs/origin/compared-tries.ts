// Finds out whether a check has failed here just as on the node of its first try. That shows the node
// to be no cause of the failure, so the check need not stay here.
import { homedir } from 'node:os';
import { relative, resolve } from 'node:path';
import { mayFilterOutput } from '../../commands/rules/line-checks.ts';
import type { Outcome } from '../../protocol/jobs/jobs.ts';
import type { FailedTry } from '../../protocol/jobs/journal-entries.ts';
import type { AttemptPlace } from '../rules/scheduling/origin-job.ts';
import { blameOf, haveSameEnding } from '../rules/tries/alike-failures.ts';
import { trackedSpecOf } from '../rules/tries/first-try.ts';
import { type ActiveJob, scheduledStageOf } from './active-job.ts';
import type { SharedState } from './shared-state.ts';
import { WatchedTry } from './watched-try.ts';

/**
 * Has an attempt's output kept, if it is a first try that could earn trust, or follows one.
 * @param treePath the real path of its tree, on a node without views
 */
export function watchTry(
  shared: SharedState,
  active: ActiveJob,
  place: AttemptPlace,
  treePath: string | undefined,
): void {
  const { spec, sentVariables = [], watchedTries = [] } = active;
  const isSecond = place.node === shared.self() && watchedTries.length > 0;
  const earlier = isSecond ? watchedTries.slice(0, 1) : [];
  active.watchedTries = earlier;
  if (!isSecond && !mayEarnTrust(shared, active, place)) return;

  const { root, prefix } = shared.history.placeOf(spec.cwd);
  const shownRoot = resolve(place.cwd, relative(resolve(root, prefix), root));
  const home = isSecond ? homedir() : shared.link(place.node)?.homes?.account;
  const paths = [root, shownRoot, treePath, home].filter((path) => path !== undefined);
  const variables = { sent: sentVariables, secrets: withheldSecretsOf(active) };
  active.watchedTries = [...earlier, new WatchedTry(paths, variables)];
}

export const withheldSecretsOf = (active: ActiveJob): readonly string[] =>
  scheduledStageOf(active)?.sentEnvironment?.secrets ?? [];

/** A node that is trusted already gets a second try only for a reason to doubt it. */
function mayEarnTrust({ track }: SharedState, active: ActiveJob, { node }: AttemptPlace): boolean {
  const { spec, prepared, firstTry } = active;
  if (firstTry?.trust?.isKnownFile !== undefined) return true;
  if (firstTry?.trust !== null || spec.terminal !== null || !track.trustsBeyondPasses) return false;
  // A linter that fails alike says nothing of the tests behind it.
  if (prepared?.isRunToCheck !== true || prepared.hasSeveralSteps === true) return false;
  if (prepared.placement.workspace?.withholdsFiles?.(node) === true) return false;
  return !track.hasFailedAlikeOn(trackedSpecOf(spec, prepared.checks), node, prepared.lockfiles);
}

/**
 * A job that has gone to the background has no streams, so the rest of its output is unknown.
 * @returns the first try if both have failed alike; else null
 */
export function firstTryIfAlike(
  { spec, streams, watchedTries: [first, second] = [] }: ActiveJob,
  { outcome: there }: FailedTry,
  here: Outcome | null,
): WatchedTry | null {
  if (first === undefined || second === undefined || streams === null) return null;
  if (there.kind !== 'exited' || here?.kind !== 'exited' || there.mishap !== undefined) return null;

  const isAlike =
    there.code === here.code &&
    first.signsOfLack.isPlainFailure(there) &&
    second.signsOfLack.isPlainFailure(here) &&
    haveSameEnding(first.output, second.output, { isFiltered: mayFilterOutput(spec.command) });
  return isAlike ? first : null;
}

/**
 * Whether a trusted node's failure may have a cause that the alike failure has not ruled out: a secret
 * that was not sent, or a test that had not run then.
 */
export function goesBeyondAlikeFailure(active: ActiveJob): boolean {
  if (scheduledStageOf(active)?.sentEnvironment?.namesSecret?.() === true) return true;

  const isKnownFile = active.firstTry?.trust?.isKnownFile;
  if (isKnownFile === undefined) return false;
  const output = active.watchedTries?.[0]?.output;
  return output === undefined || !blameOf(output).files.some(isKnownFile);
}
