// A write-ahead log that keeps the agreed state and the shelf correct if a round, `undo` or `apply`
// is interrupted. A "placing" changes one path from `seen` to `entry`. Before each call with
// placings, its intention is stored: what will hold for each path once it is placed. The call's
// answer concludes the intention; without an answer, the next round reads the endpoint's receipt
// (`endpoint/receipts.ts`). The `holder` of an intention is the `SyncState` (the stored state of
// project and tree) if it is about the tree, and the project's store if it is about files here. Of
// a placed path, `provenance` notes that its content came from a node, and `shelfFile` is its new
// record on the shelf after `undo` or `apply`. A path with an unknown outcome becomes `doubted`.
import { randomBytes, randomUUID } from 'node:crypto';
import { hasLinesOf, TEXT_BYTES_MAX } from '../../rules/round/merge-kinds.ts';
import {
  type MaybeEntry,
  fileOf,
  isEquivalent,
  seemsTheSame,
  sizeOf,
} from '../../rules/round/path-states.ts';
import type { Entries } from '../../../protocol/sync/file-entry.ts';
import {
  type RoundCounts,
  type Placed,
  type Placing,
  RECEIPT,
} from '../../../protocol/sync/tree-calls.ts';
import type { ShelfFile } from '../../shelf/shelf.ts';
import { NO_BYTES } from '../../endpoint/call-frame.ts';
import type { Endpoint } from '../../endpoint/folder-endpoint.ts';
import type { Intent, Intention } from './intention-log.ts';
import type { SyncState } from './sync-state.ts';
import type { ProjectStore } from './project-store.ts';
import { CLOCK_SKEW_MS_MAX } from '../../../platform/disk-clock.ts';
import type { ScanCall, ScanThere, TreeClient } from '../tree-client.ts';

/** Whether a placing happened; null if that is unknown. */
type Outcome = boolean | null;

/**
 * The tree or shelf set that a call serves, and what is to be stored about each path once it is
 * placed.
 */
export interface Purpose extends Omit<Intention, 'intents'> {
  readonly resultOf?: (placing: Placing) => Pick<Intent, 'agreed' | 'provenance' | 'shelfFile'>;
}

/** One call that places files. `placeOn` takes its `id` and `intend`. */
export interface IntendedCall {
  readonly id: string;
  readonly intend: (placings: readonly Placing[]) => void;
  readonly conclude: (placings: readonly Placing[], results: readonly Placed[]) => void;
}

export function intendedCall(
  store: ProjectStore,
  holder: ProjectStore | SyncState,
  purpose: Purpose,
): IntendedCall {
  const id = randomUUID();
  const { resultOf, ...about } = purpose;
  const intentOf = (one: Placing): Intent => ({
    path: one.path,
    seen: one.seen,
    entry: one.entry,
    ...resultOf?.(one),
  });
  return {
    id,
    intend: (placings) => {
      holder.intentions.set(id, { ...about, intents: placings.map(intentOf) });
      holder.intentions.flush();
    },
    conclude: (placings, results) =>
      conclude(
        store,
        holder,
        id,
        new Map(placings.map(({ path }, at) => [path, results[at] === true])),
      ),
  };
}

/**
 * Stores what holds after these outcomes, and then forgets the intention. Doing so twice does no
 * harm.
 */
function conclude(
  store: ProjectStore,
  holder: ProjectStore | SyncState,
  id: string,
  outcomes: Map<string, Outcome>,
): void {
  const { intents = [], tree: name, set } = holder.intentions.get(id) ?? {};
  const syncState = 'agreed' in holder ? holder : name && store.syncState(...name);
  const turned = new Array<ShelfFile>();
  const doubted = new Set<string>();
  for (const { path, entry, agreed = entry ?? null, provenance, shelfFile } of intents) {
    if (outcomes.get(path) === true) {
      syncState?.agreed.set(path, agreed);
      if (provenance !== undefined) store.provenance.set(path, provenance);
      if (shelfFile !== undefined) turned.push(shelfFile);
    } else if (outcomes.get(path) === null) {
      doubted.add(path);
      if (entry !== undefined) syncState?.pathsInDoubt.set(path, true);
      syncState?.agreed.set(path, null);
    }
  }
  if (set !== undefined) store.shelf.updateFiles(set, turned, doubted);
  for (const map of [syncState?.pathsInDoubt, syncState?.agreed, store.provenance]) map?.flush();
  holder.intentions.set(id, null);
  if (holder.intentions.all.size === 0) holder.intentions.clear();
  else holder.intentions.flush();
}

/**
 * Concludes the open intentions about the project's folder, whichever tree or set they were for.
 */
export async function recoverHere(store: ProjectStore): Promise<void> {
  const { endpoint, intentions } = store;
  if (intentions.all.size === 0) return;
  await endpoint.finish();
  const ids = [...intentions.all.keys()];
  const receipts = endpoint.receipts.readAndPrune(ids);
  const paths = [...intentions.all.values()].flatMap(({ intents }) =>
    intents.map(({ path }) => path),
  );
  await recover(store, store, { endpoint, entries: await endpoint.entriesAt(paths), receipts });
}

interface Found {
  readonly endpoint: Endpoint;
  readonly entries: Entries;
  /** One for each open intention, in their order. A node before protocol 4 has none. */
  readonly receipts?: readonly string[] | undefined;
}

/** Concludes the open intentions by the endpoint's receipts, or else by its files. */
async function recover(
  store: ProjectStore,
  holder: ProjectStore | SyncState,
  found: Found,
): Promise<void> {
  for (const [nth, [id, { intents, hasNoReceipt }]] of [...holder.intentions.all].entries()) {
    const receipt = hasNoReceipt ? undefined : found.receipts?.[nth];
    const outcomes = new Map<string, Outcome>();
    for (const [at, intent] of intents.entries()) {
      const mark = receipt === '' ? RECEIPT.unplaced : receipt?.[at];
      const isKnown = mark === RECEIPT.placed || mark === RECEIPT.unplaced;
      outcomes.set(
        intent.path,
        isKnown ? mark === RECEIPT.placed : await inferPlaced(store, found, intent),
      );
    }
    conclude(store, holder, id, outcomes);
  }
}

/**
 * Without a receipt, the file shows whether it was placed: no if it is untouched, yes if it has the
 * new content.
 */
async function inferPlaced(
  { contents }: ProjectStore,
  { endpoint, entries }: Found,
  intent: Intent,
): Promise<Outcome> {
  const { path, seen, entry } = intent;
  const now = entries.get(path);
  const isAs = (one: MaybeEntry): boolean =>
    seemsTheSame(now, one) || (now?.kind !== 'file' && isEquivalent(now, one));
  if (isEquivalent(seen, entry)) return false;
  if (isAs(seen) !== isAs(entry)) return isAs(entry);
  if (now?.kind !== 'file' || entry?.kind !== 'file') return null;
  const [hashed] = await endpoint.hash([
    { path, size: now.size, timeUs: now.timeUs, prefixBytes: entry.size },
  ]);
  if (hashed?.hash === entry.hash)
    return entry.hash !== fileOf(seen)?.hash || now.mode === entry.mode;
  if (isAs(seen)) return false;
  if (hashed?.prefixHash === entry.hash && entry.size > sizeOf(seen)) return true;
  const old = seen === undefined ? NO_BYTES : contents.read(fileOf(seen)?.hash ?? '');
  const planned = now.size > TEXT_BYTES_MAX ? null : contents.read(entry.hash ?? '');
  if (old === null || planned === null || hasLinesOf(old, planned)) return null;
  const [text] = await endpoint.read([{ path, offset: 0, size: now.size }]);
  return text && hasLinesOf(text, planned) ? true : null;
}

// The tree's scan concludes the open intentions. Both nodes also count their rounds, to detect that
// one was restored from a backup. The next count is stored before it is sent, so the tree must have
// either the last count or the next.

const COUNT_DIGITS = 12;

interface Parts {
  readonly store: ProjectStore;
  readonly syncState: SyncState;
  readonly tree: TreeClient;
}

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

/** Scans the tree, and finds out what an interrupted round had placed. */
export async function scanThere(parts: Parts, call: ScanCall, isAgain = false): Promise<ScanThere> {
  const { store, syncState, tree } = parts;
  const unconfirmed = syncState.facts.nextCount;
  const { last, next } = storeNextCount(syncState);
  const seen = await tree.scan({
    ...call,
    counts: { last, next },
    open: [...syncState.intentions.all.keys()],
  });
  const { count = null, entries, receipts } = seen;
  // A tree that was restored by copying is a new folder, and all its files look as if a job had
  // just written them.
  const isCopy =
    entries.size > 0 && (syncState.facts.identities?.there ?? seen.identity) !== seen.identity;
  const isOtherCount = count !== last && count !== next;
  const isRestored =
    syncState.facts.isRestored === true ||
    (count !== null && last !== null && (isOtherCount || isCopy));
  syncState.update({ count, nextCount: undefined, isRestored });
  await recover(store, syncState, { endpoint: tree, entries, receipts });
  // After an unconfirmed or unexpected count, a backup could hold the same value and go unnoticed.
  // So count once more.
  const isCounted = unconfirmed === undefined && (count === null || !isOtherCount);
  return isCounted || isAgain ? seen : scanThere(parts, call, true);
}

/**
 * Returns the scan that the node sent unasked when a job ended. Null if there is none, or if
 * anything is unusual: an interrupted round, another tree or round counter, or a time far from
 * `nowMs` (an old scan, or clocks that differ).
 */
export async function scanSentAhead(
  { syncState, tree }: Parts,
  call: ScanCall,
  nowMs: number,
): Promise<ScanThere | null> {
  const { count, nextCount } = syncState.facts;
  if (nextCount !== undefined || syncState.intentions.all.size > 0) return null;
  const seen = await tree.scanSentAhead(call);
  if (seen?.identity !== call.identity || seen.count !== count) return null;
  if (seen.nowMs < nowMs - CLOCK_SKEW_MS_MAX || seen.nowMs > Date.now() + CLOCK_SKEW_MS_MAX)
    return null;
  tree.advanceCount(storeNextCount(syncState));
  return seen;
}
