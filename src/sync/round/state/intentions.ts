// A write-ahead log that keeps the agreed state and the shelf correct if a round, `undo` or `apply`
// is interrupted. Before each call that places files, its intention is stored: what will hold for
// each path once it is placed. The call's answer concludes the intention. Without an answer, the
// next round reads the endpoint's receipt (`endpoint/receipts.ts`).
import { randomUUID } from 'node:crypto';
import type { Entries, Entry, FileEntry } from '../../../protocol/sync/file-entry.ts';
import { type PlacingResult, type Placing, RECEIPT } from '../../../protocol/sync/tree-calls.ts';
import { NO_BYTES } from '../../endpoint/call-frame.ts';
import type { Endpoint } from '../../endpoint/folder-endpoint.ts';
import { hasLinesOf, TEXT_BYTES_MAX } from '../../rules/round/merge-kinds.ts';
import {
  fileOf,
  isEquivalent,
  type MaybeEntry,
  seemsTheSame,
  sizeOf,
} from '../../rules/round/path-states.ts';
import type { ShelfFile } from '../../shelf/shelf.ts';
import type { PathIntent, Intention } from './intention-log.ts';
import type { ProjectStore } from './project-store.ts';
import type { SyncState } from './sync-state.ts';

type Outcome = 'placed' | 'not placed' | 'unknown';

/** The project's store has the log about files here, and a sync state that about its tree. */
type LogOwner = ProjectStore | SyncState;

const placedIf = (isPlaced: boolean): Outcome => (isPlaced ? 'placed' : 'not placed');

/**
 * The tree or shelf set that a call serves, and what is to be stored about each path once it is
 * placed.
 */
export interface Purpose extends Omit<Intention, 'intents'> {
  readonly recordsOncePlaced?: (
    placing: Placing,
  ) => Pick<PathIntent, 'agreed' | 'provenance' | 'shelfFile'>;
}

/** One call that places files. `placeOn` takes its `id` and `intend`. */
interface IntendedCall {
  readonly id: string;
  readonly intend: (placings: readonly Placing[]) => void;
  readonly conclude: (placings: readonly Placing[], results: readonly PlacingResult[]) => void;
}

export function intendedCall(
  store: ProjectStore,
  logOwner: LogOwner,
  purpose: Purpose = {},
): IntendedCall {
  const id = randomUUID();
  const { recordsOncePlaced, ...whatItServes } = purpose;
  const intentOf = (placing: Placing): PathIntent => ({
    path: placing.path,
    seen: placing.seen,
    entry: placing.entry,
    ...recordsOncePlaced?.(placing),
  });

  return {
    id,
    intend: (placings) => {
      logOwner.intentions.set(id, { ...whatItServes, intents: placings.map(intentOf) });
      logOwner.intentions.flush();
    },
    conclude: (placings, results) => {
      const outcomes = new Map(
        placings.map(({ path }, index) => [path, placedIf(results[index] === true)]),
      );
      storeOutcomesAndForget(store, logOwner, id, outcomes);
    },
  };
}

/** Doing this twice for one intention does no harm. */
function storeOutcomesAndForget(
  store: ProjectStore,
  logOwner: LogOwner,
  id: string,
  outcomes: ReadonlyMap<string, Outcome>,
): void {
  const { intentions } = logOwner;
  const intention = intentions.get(id) ?? { intents: [] };
  storeOutcomes(store, syncStateOf(store, logOwner, intention), intention, outcomes);

  intentions.delete(id);
  if (intentions.all.size === 0) intentions.clear();
  else intentions.flush();
}

/** The sync state that an intention changes. Those of `undo` and `apply` change none. */
function syncStateOf(
  store: ProjectStore,
  logOwner: LogOwner,
  { tree }: Intention,
): SyncState | null {
  const isSyncState = 'agreed' in logOwner;
  if (isSyncState) return logOwner;
  return tree === undefined ? null : store.syncState(...tree);
}

function storeOutcomes(
  store: ProjectStore,
  syncState: SyncState | null,
  { intents, set: setId }: Intention,
  outcomes: ReadonlyMap<string, Outcome>,
): void {
  const newShelfFiles: ShelfFile[] = [];
  const unknownPaths = new Set<string>();

  for (const intent of intents) {
    const { path, entry, provenance, shelfFile } = intent;
    const outcome = outcomes.get(path);
    if (outcome === 'placed') {
      syncState?.agreed.set(path, agreedOncePlaced(intent));
      if (provenance !== undefined) store.provenance.set(path, provenance);
      if (shelfFile !== undefined) newShelfFiles.push(shelfFile);
    } else if (outcome === 'unknown') {
      unknownPaths.add(path);
      syncState?.agreed.delete(path);
      // An interrupted deletion leaves no half-written file, so its path is not put in doubt.
      const isDeletion = entry === undefined;
      if (!isDeletion) syncState?.pathsInDoubt.set(path, true);
    }
  }

  if (setId !== undefined)
    store.shelf.updateFiles(setId, { newRecords: newShelfFiles, markInDoubt: unknownPaths });
  syncState?.pathsInDoubt.flush();
  syncState?.agreed.flush();
  store.provenance.flush();
}

/** @returns null if the path is to have no agreed entry */
function agreedOncePlaced({ entry, agreed }: PathIntent): Entry | null {
  if (agreed !== undefined) return agreed;
  return entry ?? null;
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
  const logOwner = store;
  await recoverIntentions(store, logOwner, {
    endpoint,
    entries: await endpoint.entriesAt(paths),
    receipts,
  });
}

interface Evidence {
  readonly endpoint: Endpoint;
  readonly entries: Entries;
  /** One for each open intention, in their order. */
  readonly receipts: readonly string[];
}

/** Concludes the open intentions by the endpoint's receipts, or else by its files. */
export async function recoverIntentions(
  store: ProjectStore,
  logOwner: LogOwner,
  evidence: Evidence,
): Promise<void> {
  const openIntentions = [...logOwner.intentions.all];

  for (const [intentionIndex, [id, intention]] of openIntentions.entries()) {
    const receipt = intention.hasNoReceipt ? undefined : evidence.receipts[intentionIndex];
    const outcomes = new Map<string, Outcome>();
    for (const [pathIndex, intent] of intention.intents.entries()) {
      let outcome = outcomeByReceipt(receipt, pathIndex);
      if (outcome === 'unknown') outcome = await outcomeByFile(store, evidence, intent);
      outcomes.set(intent.path, outcome);
    }
    storeOutcomesAndForget(store, logOwner, id, outcomes);
  }
}

/** A receipt has one character for each path of its call. It is empty if the call never began. */
function outcomeByReceipt(receipt: string | undefined, pathIndex: number): Outcome {
  if (receipt === undefined) return 'unknown';
  if (receipt === '' || receipt[pathIndex] === RECEIPT.unplaced) return 'not placed';
  return receipt[pathIndex] === RECEIPT.placed ? 'placed' : 'unknown';
}

/** A file was not placed if it is untouched, and it was if it has the new content. */
async function outcomeByFile(
  store: ProjectStore,
  { endpoint, entries }: Evidence,
  intent: PathIntent,
): Promise<Outcome> {
  const { path, seen: before, entry: planned } = intent;
  if (isEquivalent(before, planned)) return 'not placed';

  const current = entries.get(path);
  const looksLike = (entry: MaybeEntry): boolean =>
    current?.kind === 'file' ? seemsTheSame(current, entry) : isEquivalent(current, entry);
  const looksUntouched = looksLike(before);
  const looksPlaced = looksLike(planned);
  if (looksPlaced && !looksUntouched) return 'placed';
  if (looksUntouched && !looksPlaced) return 'not placed';
  if (current?.kind !== 'file' || planned?.kind !== 'file') return 'unknown';

  const [hashed] = await endpoint.hash([
    { path, size: current.size, timeUs: current.timeUs, prefixBytes: planned.size },
  ]);
  if (hashed?.hash === planned.hash) {
    const changesOnlyMode = planned.hash === fileOf(before)?.hash;
    return changesOnlyMode ? placedIf(current.mode === planned.mode) : 'placed';
  }
  if (looksUntouched) return 'not placed';

  const hasGrownFromPlanned = hashed?.prefixHash === planned.hash && planned.size > sizeOf(before);
  return hasGrownFromPlanned ? 'placed' : outcomeByLines(store, endpoint, intent, current);
}

/** A text that was edited since was placed if it has the planned lines, and the old one had not. */
async function outcomeByLines(
  { contents }: ProjectStore,
  endpoint: Endpoint,
  { path, seen: before, entry: planned }: PathIntent,
  current: FileEntry,
): Promise<Outcome> {
  const oldText = before === undefined ? NO_BYTES : contents.readVersion(before);
  const isTooLargeToRead = current.size > TEXT_BYTES_MAX;
  const plannedText = isTooLargeToRead ? null : contents.readVersion(planned);
  if (oldText === null || plannedText === null || hasLinesOf(oldText, plannedText))
    return 'unknown';

  const [text] = await endpoint.read([{ path, offset: 0, size: current.size }]);
  return text && hasLinesOf(text, plannedText) ? 'placed' : 'unknown';
}
