// Gives sources in the plan later file times, so that build tools don't take outdated products for
// up to date. `src/sync/rules/round/file-times.ts` has the rules.
import { largestOf } from '../../../util/index.ts';
import { mayHaveChangedSince } from '../../../platform/files/disk-clock.ts';
import type { Entries } from '../../../protocol/sync/file-entry.ts';
import { newestUnsyncedProduct } from '../../rules/round/carried-products.ts';
import {
  AHEAD_US_MAX,
  raisePastCaches,
  raiseSources,
  type TimeRules,
} from '../../rules/round/file-times.ts';
import { shareRaisedTimes } from '../../rules/round/hard-links.ts';
import {
  fileOf,
  isSource,
  mayBeBuilt,
  type MaybeEntry,
  pathsWhere,
  timeOf,
} from '../../rules/round/path-states.ts';
import type { RoundJob, RoundRequest } from '../../thread/origin-interface.ts';
import { type Compared, firstStartMs, type RoundSetup, type Situation } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { SyncState } from '../state/sync-state.ts';
import { winnerOfConflict } from './merge-conflicts.ts';

export type ProductTimes = Pick<TimeRules, 'newestUnsyncedUs' | 'limitUs'>;

export function productTimesOf({ states, scans }: Situation): ProductTimes {
  const laterClockMs = Date.now() + Math.max(0, scans.skewMs);
  const limitUs = laterClockMs * 1000 + AHEAD_US_MAX;

  const newestUnsyncedUs = {
    here: newestUnsyncedProduct(states, 'here', limitUs),
    there: newestUnsyncedProduct(states, 'there', limitUs),
  };
  return { limitUs, newestUnsyncedUs };
}

/** Counts the tree's postponed products among those that the round does not carry. */
export function withPostponedProducts(
  { limitUs, newestUnsyncedUs }: ProductTimes,
  states: Pick<Compared, 'there' | 'ignoredRootOf'>,
  postponed: ReadonlySet<string>,
): ProductTimes {
  const products = [...postponed].filter((path) => !isSource(states, path) && mayBeBuilt(path));
  const timesUs = products.map((path) => timeOf(states.there.get(path)));
  const newestPostponedUs = largestOf(timesUs.filter((timeUs) => timeUs < limitUs));

  const newestThereUs = Math.max(newestUnsyncedUs.there, newestPostponedUs);
  return { limitUs, newestUnsyncedUs: { ...newestUnsyncedUs, there: newestThereUs } };
}

/**
 * Writes the later times into the plan.
 * @returns the sources that were to be raised above all products
 */
export function raiseTimes(
  round: Pick<RoundSetup, 'request' | 'store' | 'syncState'>,
  { states, jobs, scans }: Situation,
  plan: Map<string, MaybeEntry>,
  rules: ProductTimes & Pick<TimeRules, 'held' | 'stillToRaise'>,
): readonly string[] {
  const { syncState } = round;
  const raisedAboveAllProducts = raiseSources(states, plan, {
    ...rules,
    lagThereUs: Math.max(0, -scans.skewMs) * 1000,
    isWritten: (path, side) =>
      mayHaveChangedSince(timeOf(states[side].get(path)) / 1000, syncState.facts.sinceMs[side]),
    isLocalEdit: (path) => winnerOfConflict(round.request, round.store, states, path) === 'here',
    sentDuringJobs: sentDuringEndedJobs(round.request, syncState, jobs),
  });

  const excluded = { here: scans.here.excluded, there: scans.there.excluded };
  raisePastCaches(states, plan, { ...rules, excluded, jobsSinceUs: firstStartMs(jobs) * 1000 });
  shareRaisedTimes(states, plan);
  return raisedAboveAllProducts;
}

function sentDuringEndedJobs(
  request: RoundRequest,
  syncState: SyncState,
  jobs: readonly RoundJob[],
): string[] {
  if (request.kind !== 'full') return [];

  const startMs = firstStartMs(jobs.filter(({ stage }) => stage !== 'running'));
  return pathsWhere(syncState.sentDuringJobs.all, (sentMs) => sentMs > startMs);
}

/**
 * Hashes new files here that only get a later time, so that the placing step sees that their
 * content stays the same. The plan gets the hashes, too. A file that is changing keeps its own
 * time. All these files are in the plan, so they leave `postponed`.
 * @returns the entries here, with these hashes
 */
export async function hashRaisedFiles(
  store: ProjectStore,
  here: Entries,
  plan: Map<string, MaybeEntry>,
  postponed: Set<string>,
): Promise<Entries> {
  const files = [...plan].flatMap(([path, planned]) => {
    if (planned?.kind !== 'file' || planned.hash !== null) return [];
    const scanned = fileOf(here.get(path));
    // The plan has a copy of a scanned entry only if the file's time was raised.
    const isRaised = scanned !== undefined && scanned !== planned;
    return isRaised ? [{ path, scanned, planned }] : [];
  });
  if (files.length === 0) return here;

  const answers = await store.endpoint.hash(
    files.map(({ path, scanned }) => ({ ...scanned, path, prefixBytes: 0 })),
  );

  const withHashes = new Map(here);
  for (const [at, { path, scanned, planned }] of files.entries()) {
    const answer = answers[at];
    if (answer?.isSteady === true) {
      withHashes.set(path, { ...scanned, hash: answer.hash });
      plan.set(path, { ...planned, hash: answer.hash });
    } else {
      plan.set(path, scanned);
    }
    postponed.delete(path);
  }
  return withHashes;
}
