// Both nodes count their rounds, to detect that one was restored from a backup. The counts travel
// with the tree's scan. The next count is stored before it is sent, so the tree must have either
// the last count or the next.
import { randomBytes } from 'node:crypto';
import { CLOCK_SKEW_MS_MAX } from '../../../platform/files/disk-clock.ts';
import type { RoundCounts } from '../../../protocol/sync/tree-calls.ts';
import type { RoundSetup } from '../situation.ts';
import type { ScanCall, ScanThere, TreeClient } from '../tree-client.ts';
import { recoverIntentions } from './intentions.ts';
import type { SyncState } from './sync-state.ts';

const COUNT_DIGITS = 12;

/**
 * Stores the count that the tree is to get: an unconfirmed one again, or else the next number with
 * a random suffix.
 */
function storeNextCount(syncState: SyncState): RoundCounts {
  const { count: last = null, nextCount: unconfirmed } = syncState.facts;
  const number = String(Number.parseInt(last ?? '0', 10) + 1).padStart(COUNT_DIGITS, '0');
  const next = unconfirmed ?? `${number}-${randomBytes(4).toString('hex')}`;
  syncState.update({ nextCount: next });
  syncState.flush();
  return { last, next };
}

/**
 * Stores the round counter that the tree confirmed after a round's end, unless a later round has
 * done so.
 */
export function confirmCount(syncState: SyncState, count: string | null): void {
  if (count !== syncState.facts.nextCount) return;
  syncState.update({ count, nextCount: undefined });
  syncState.flush();
}

/**
 * Scans the tree, counts the round, and finds out what an interrupted round had placed. If the
 * count is not fresh, all this is done once more, so that the tree gets one that no backup holds.
 */
export async function scanThere(
  round: Pick<RoundSetup, 'store' | 'syncState' | 'tree'>,
  call: ScanCall,
): Promise<ScanThere> {
  const first = await scanAndCount(round, call);
  if (first.isCountFresh) return first.scan;

  const second = await scanAndCount(round, call);
  return second.scan;
}

interface CountedScan {
  readonly scan: ScanThere;
  /** False after an unconfirmed or unexpected count: a backup could hold it, and go unnoticed. */
  readonly isCountFresh: boolean;
}

async function scanAndCount(
  { store, syncState, tree }: Pick<RoundSetup, 'store' | 'syncState' | 'tree'>,
  call: ScanCall,
): Promise<CountedScan> {
  const wasConfirmed = syncState.facts.nextCount === undefined;
  const counts = storeNextCount(syncState);
  const scan = await tree.scan({ ...call, counts, open: [...syncState.intentions.all.keys()] });

  const { count = null, entries, receipts } = scan;
  const isExpected = count === null || count === counts.last || count === counts.next;
  const bothHaveCounted = count !== null && counts.last !== null;
  // A tree on a full disk stores no count, but `isCopyOfTree` needs none.
  const hasCountedBefore = syncState.facts.count !== undefined;
  const showsRestore =
    (bothHaveCounted && !isExpected) || (hasCountedBefore && isCopyOfTree(syncState, scan));
  const isRestored = syncState.facts.isRestored === true || showsRestore;
  syncState.update({ count, nextCount: undefined, isRestored });

  await recoverIntentions(store, syncState, { endpoint: tree, entries, receipts });
  return { scan, isCountFresh: wasConfirmed && isExpected };
}

/**
 * A tree that was restored by copying is a new folder, and all its files look as if a job had just
 * written them.
 */
function isCopyOfTree({ facts }: SyncState, scan: ScanThere): boolean {
  return (
    scan.entries.size > 0 && facts.identities !== null && facts.identities.there !== scan.identity
  );
}

/**
 * Returns the scan that the node sent unasked when a job ended. Null if there is none, or if
 * anything is unusual: an interrupted round, another tree or round counter, or a time far from
 * `nowMs` (an old scan, or clocks that differ).
 */
export async function scanSentAhead(
  syncState: SyncState,
  tree: TreeClient,
  call: ScanCall,
  nowMs: number,
): Promise<ScanThere | null> {
  const { count, nextCount } = syncState.facts;
  const wasRoundInterrupted = nextCount !== undefined || syncState.intentions.all.size > 0;
  if (wasRoundInterrupted) return null;

  const scan = await tree.scanSentAhead(call);
  if (scan === null || scan.identity !== call.identity || scan.count !== count) return null;
  if (!seemsMadeSince(scan, nowMs)) return null;

  tree.advanceCount(storeNextCount(syncState));
  return scan;
}

/** Whether the scan's own time lies between `sinceMs` and now, give or take the allowed skew. */
export function seemsMadeSince({ nowMs: scannedMs }: ScanThere, sinceMs: number): boolean {
  return scannedMs >= sinceMs - CLOCK_SKEW_MS_MAX && scannedMs <= Date.now() + CLOCK_SKEW_MS_MAX;
}
