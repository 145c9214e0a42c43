// A live job may run for weeks, and even a round that finds nothing writes to both disks. So a
// periodic round is left out while the file watchers and git show no change at either endpoint.
import { isDeepStrictEqual } from 'node:util';
import { isUnchanged } from '../../protocol/sync/changes.ts';
import type { RoundOutcome } from '../thread/origin-interface.ts';
import type { RoundSetup } from './situation.ts';
import type { IdleRound } from './state/sync-state.ts';

/**
 * A change may wait for a file to be closed, which no scan shows. So a round still runs after a
 * quarter of the time without changes, or after REST_MS_MAX.
 */
const IDLE_PER_REST = 4;
const REST_MS_MIN = 1000;
const REST_MS_MAX = 30_000;

function factsOf({ request, store }: RoundSetup): object {
  return [request, store.scanner.revision, store.git.fingerprints(store.repositories ?? [])];
}

export async function wouldRepeat(round: RoundSetup, last: IdleRound): Promise<boolean> {
  const restMs = Math.min((last.atMs - last.idleSinceMs) / IDLE_PER_REST, REST_MS_MAX);
  const isDue = restMs < REST_MS_MIN || performance.now() - last.atMs >= restMs;
  if (isDue || !round.request.isPeriodic) return false;

  const scanned = await round.store.scanner.scan(round.request.scan, 'hinted');
  const isSameHere = scanned.ok && isDeepStrictEqual(factsOf(round), last.facts);
  return isSameHere && round.tree.isUnchangedSince(last.list.version);
}

/** Call this after each round that was not left out. */
export function noteIfIdle(round: RoundSetup, outcome: RoundOutcome): void {
  const { request, syncState } = round;
  const { list, idleRound: last } = syncState;
  syncState.idleRound = null;
  const isIdle = outcome.fault === null && isUnchanged(outcome.changes) && outcome.sent.files === 0;
  const allJobsRun = request.jobs.every(({ stage }) => stage === 'running');
  if (!request.isPeriodic || !allJobsRun || !isIdle || list === null) return;

  const atMs = performance.now();
  const facts = factsOf(round);
  const isAsLast =
    last?.list.withDifference([]) === list.withDifference([]) &&
    isDeepStrictEqual(facts, last.facts);
  const idleSinceMs = isAsLast ? last.idleSinceMs : atMs;
  syncState.idleRound = { facts, list, outcome: { ...outcome, notices: [] }, atMs, idleSinceMs };
}
