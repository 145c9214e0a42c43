// Gets the tree's scan for a round. Both nodes count their rounds, in order to detect that one was restored from a
// backup: the next count is stored before it is sent, so the tree must have the last or the next.
import { randomBytes } from 'node:crypto';
import { CLOCKS_APART_MS } from '../../platform/disk-clock.ts';
import type { Counts } from '../../protocol/sync/tree-calls.ts';
import { settle } from './intentions.ts';
import type { Pair, ProjectStore } from './project-store.ts';
import type { ScanCall, ScanThere, TreeClient } from './tree-client.ts';

const COUNT_DIGITS = 12;

interface Parts {
  readonly store: ProjectStore;
  readonly pair: Pair;
  readonly tree: TreeClient;
}

function storeNextCount(pair: Pair): Counts {
  const { count: last = null, nextCount: unconfirmed } = pair.facts;
  const number = String(Number.parseInt(last ?? '0', 10) + 1).padStart(COUNT_DIGITS, '0');
  const next = unconfirmed ?? `${number}-${randomBytes(4).toString('hex')}`;
  pair.update({ nextCount: next });
  pair.flush();
  return { last, next };
}

/** Stores a count that the tree has confirmed after its round, unless a later round has done so. */
export function confirmCount(pair: Pair, count: string | null): void {
  if (count !== pair.facts.nextCount) return;
  pair.update({ count, nextCount: undefined });
  pair.flush();
}

/** Scans the tree, and finds out what an interrupted round had placed. */
export async function scanThere(parts: Parts, call: ScanCall, isAgain = false): Promise<ScanThere> {
  const { store, pair, tree } = parts;
  const unconfirmed = pair.facts.nextCount;
  const { last, next } = storeNextCount(pair);
  const seen = await tree.scan({ ...call, counts: { last, next }, open: [...pair.intentions.all.keys()] });
  const { count = null, entries, receipts } = seen;
  // A tree that was restored by copying is a new folder, and all its files look as if a job had just written them.
  const isCopy = entries.size > 0 && (pair.facts.identities?.there ?? seen.identity) !== seen.identity;
  const isOtherCount = count !== last && count !== next;
  const isRestored = pair.facts.isRestored === true || (count !== null && last !== null && (isOtherCount || isCopy));
  pair.update({ count, nextCount: undefined, isRestored });
  await settle(store, pair, { endpoint: tree, entries, receipts });
  // After an unconfirmed or unexpected count, a backup could hold the same value and go unnoticed. So count once more.
  const isCounted = unconfirmed === undefined && (count === null || !isOtherCount);
  return isCounted || isAgain ? seen : scanThere(parts, call, true);
}

/**
 * Takes the scan that the node made by itself when a job ended. Null if there is none, or if anything is unusual: an
 * interrupted round, another tree or count, or a time far from `nowMs`, since the scan is old or the clocks differ.
 */
export async function scanSentAhead({ pair, tree }: Parts, call: ScanCall, nowMs: number): Promise<ScanThere | null> {
  const { count, nextCount } = pair.facts;
  if (nextCount !== undefined || pair.intentions.all.size > 0) return null;
  const seen = await tree.scanSentAhead(call);
  if (seen?.identity !== call.identity || seen.count !== count) return null;
  if (seen.nowMs < nowMs - CLOCKS_APART_MS || seen.nowMs > Date.now() + CLOCKS_APART_MS) return null;
  tree.count(storeNextCount(pair));
  return seen;
}
