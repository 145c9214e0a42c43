// The origin's record of the secrets that a tree may have got. A path enters it before it is sent,
// and leaves it only when the tree is seen without it. So it does not matter what becomes of the
// file meanwhile, or of the agreed state. `steps/withdraw-secrets.ts` acts on the record.
import { DecidedSecrets } from '../../../commands/rules/secrets/secret-files.ts';
import { hashOfEntry, isProductEntry } from '../../../protocol/sync/file-entry.ts';
import { isWithin } from '../../../protocol/sync/tree-path.ts';
import { fileOf, isFileOrLink, pathsWhere, type Plan } from '../../rules/round/path-states.ts';
import { SecretConsent } from '../../scan/secret-filter.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import type { Round } from '../running-round.ts';
import type { Situation } from '../situation.ts';
import { SECRET_MODE } from '../comparing/differences.ts';
import type { ProjectStore } from './project-store.ts';
import type { SyncState } from './sync-state.ts';

/** Brings the record up to date with a pass's scans. Call it before anything is sent. */
export function recordSecrets(
  store: ProjectStore,
  syncState: SyncState,
  { scans, states }: Situation,
): void {
  const { sentSecrets } = syncState;
  const { here, there } = scans;
  const isWithheld = (path: string): boolean => here.excluded.get(path) === 'secret';

  const unlistedThere = new Set(sentSecrets.all.size === 0 ? [] : there.excluded.keys());
  for (const path of sentSecrets.all.keys()) {
    if (here.secrets.has(path)) continue;
    const isOrdinaryNow = states.here.has(path);
    const mayBeThere =
      states.there.has(path) || states.agreed.has(path) || isWithin(path, unlistedThere);
    if (isOrdinaryNow || !mayBeThere) sentSecrets.delete(path);
    else sentSecrets.set(path, isWithheld(path) ? 'withheld' : 'sent');
  }

  for (const path of here.secrets) sentSecrets.set(path, 'sent');
  // A file may have travelled before it became a secret, as an `.npmrc` does that gains a token.
  for (const path of pathsWhere(here.excluded, (_, one) => isWithheld(one)))
    if (cameFromHere(store, syncState, path)) sentSecrets.set(path, 'withheld');

  sentSecrets.flush();
  if (syncState.facts.hasRecordOfSecrets !== true) syncState.update({ hasRecordOfSecrets: true });
}

/**
 * Notes the files that jobs have written, so that no scan takes a token in one for the user's. Call
 * it before the plan is placed here, since a scan may run meanwhile.
 */
export function recordOutputsOfJobs(
  { outputsOfJobs }: ProjectStore,
  { scans: { here }, states }: Situation,
  plan: Plan,
): void {
  for (const [path, entry] of plan) {
    const hash = hashOfEntry(entry);
    const hashHere = hashOfEntry(states.here.get(path));
    if (hash === null || hash === hashHere || !here.mayBeSecret(path)) continue;

    // A secret stays one when a job renews it, and a merge with an edit here may hold the user's.
    const isSecret = here.secrets.has(path) || here.excluded.get(path) === 'secret';
    const isOnlyOfJobs =
      hash === hashOfEntry(states.there.get(path)) || outputsOfJobs.get(path) === hashHere;
    if (isOnlyOfJobs && !isSecret) outputsOfJobs.set(path, hash);
  }
  outputsOfJobs.flush();
}

/** Whether the agreed file at this path was sent to the tree, and not made by a job. */
function cameFromHere(store: ProjectStore, syncState: SyncState, path: string): boolean {
  const agreed = syncState.agreed.get(path);
  if (!isFileOrLink(agreed)) return false;

  const file = fileOf(agreed);
  const wasWrittenByJob = file !== undefined && store.provenance.get(path)?.hash === file.hash;
  // Without a record, only its entry tells a sent secret that a job has changed from a job's own.
  const looksSent = file?.mode === SECRET_MODE && !isProductEntry(file);
  return !wasWrittenByJob || (looksSent && syncState.facts.hasRecordOfSecrets !== true);
}

/**
 * The recorded secrets that have to leave the tree in this round. Before a job starts, a secret may
 * stay only if the user has decided to send it, or a starting or running job names it in `--include`.
 * Other rounds take out only what the user has skipped: the next item of a batch starts without a
 * round of its own, and needs what the batch includes.
 */
export function secretsToWithdraw(
  round: Pick<Round, 'request' | 'syncState' | 'report'>,
): string[] {
  const { request, syncState, report } = round;
  const recorded = syncState.sentSecrets.all;
  if (recorded.size === 0 || request.isPeriodic) return [];

  const running = request.jobs.filter(
    ({ job, stage }) => stage === 'running' || report.runningJobs.includes(job),
  );
  const consent = consentOf(
    request,
    running.flatMap(({ included = [] }) => included),
  );
  if (request.starting.length === 0)
    return pathsWhere(recorded, (_, path) => consent.decisionAbout(path) === 'skip');
  return pathsWhere(recorded, (state, path) => state === 'withheld' || !consent.sends(path));
}

/** The recorded secrets that the starting jobs were not to get. */
export function secretsOfOtherJobs(request: RoundRequest, syncState: SyncState): string[] {
  const recorded = syncState.sentSecrets.all;
  if (recorded.size === 0) return [];

  const consent = consentOf(request, []);
  return pathsWhere(recorded, (_, path) => !consent.sends(path));
}

function consentOf(request: RoundRequest, includedByOthers: readonly string[]): SecretConsent {
  const { scan, includedByStarting = scan.typedInclude ?? [] } = request;
  return new SecretConsent(new DecidedSecrets(scan.secrets), [
    ...includedByStarting,
    ...includedByOthers,
  ]);
}
