// Remembers in memory what a tree held when its jobs started.
import type { Entries, ExclusionReason } from '../../../protocol/sync/file-entry.ts';
import { firstStartMs, type Situation } from '../situation.ts';
import type { SyncState } from './sync-state.ts';

/**
 * How many scans of one tree are kept for jobs that run in it. Further jobs are measured by an
 * earlier scan.
 */
const START_SCANS_MAX = 16;

export interface StartScan {
  /** The time of the round, which is the job's `sinceMs`. */
  readonly atMs: number;
  readonly entries: Entries;
  readonly excluded: ReadonlyMap<string, ExclusionReason>;
}

/** The oldest scan comes first. */
const startScans = new WeakMap<SyncState, readonly StartScan[]>();

export const lastScanUpTo = (syncState: SyncState, sinceMs: number): StartScan | undefined =>
  startScans.get(syncState)?.findLast(({ atMs }) => atMs <= sinceMs);

/**
 * Keeps the scan of a round that starts jobs. When they have ended, a comparison with it shows even
 * those of their files that they gave an old time, and costs no round trip.
 */
export function keepStartScan(
  syncState: SyncState,
  { scans: { there }, jobs }: Situation,
  atMs: number,
): void {
  const oldestNeededMs =
    jobs.length === 0 ? atMs : (lastScanUpTo(syncState, firstStartMs(jobs))?.atMs ?? 0);
  const earlierScans = startScans.get(syncState) ?? [];
  // The scan of an earlier pass of this round has the same time, and is replaced.
  const stillNeeded = earlierScans
    .filter((scan) => scan.atMs >= oldestNeededMs && scan.atMs !== atMs)
    .slice(0, START_SCANS_MAX - 1);
  const { entries, excluded } = there;
  startScans.set(syncState, [...stillNeeded, { atMs, entries, excluded }]);
}
