// Plans what the commands `apply` and `undo` do to each file. Both are three-way merges, so edits
// made since the job are merged or kept, as in a round.
import { largestOf } from '../../../util/index.ts';
import {
  type Entries,
  type Entry,
  type FileEntry,
  ignoredRootOfEntry,
} from '../../../protocol/sync/file-entry.ts';
import { foldedPath } from '../../../protocol/sync/tree-path.ts';
import {
  AHEAD_US_MAX,
  newestProduct,
  nextSecond,
  OLDEST_US,
  SourceTimes,
} from '../../rules/round/file-times.ts';
import { shareRaisedTimes } from '../../rules/round/hard-links.ts';
import { isText } from '../../rules/round/merge-kinds.ts';
import {
  type AtomicUnits,
  atomicUnitsOf,
  DATABASE_SUFFIXES,
  entryAfter,
  fileOf,
  foldersAbove,
  hasSameContent,
  isEquivalent,
  isFileOrLink,
  type MaybeEntry,
  pathsWhere,
  type States,
  timeOf,
} from '../../rules/round/path-states.ts';
import { reconcile, type Reconciled } from '../../rules/round/reconcile.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import { type ShelfFile, shelvedIgnoredRoot } from '../../shelf/shelf.ts';
import type { UndoRequest } from '../../thread/origin-interface.ts';
import { fillInHashes } from '../contents/hash-and-back-up.ts';
import { mergeFile } from '../contents/merge-texts.ts';
import type { Report } from '../notices/report.ts';
import type { ProjectStore } from '../state/project-store.ts';

export interface Unshelving extends UndoRequest {
  readonly store: ProjectStore;
  readonly report: Report;
  readonly isUndo: boolean;
}

export interface UnshelvePlan {
  readonly states: States;
  readonly units: AtomicUnits;
  /** By path, what the shelf records of the files that are due. */
  readonly records: ReadonlyMap<string, ShelfFile>;
  readonly reconciled: Reconciled;
  /** The paths at which the wanted change can't be made, even by a merge. */
  readonly conflicting: ReadonlySet<string>;
}

/** Plans the changes, and stores the texts that it merges. The version here wins every conflict. */
export async function planUnshelving(
  unshelving: Unshelving,
  files: readonly ShelfFile[],
  scan: ScanHere,
): Promise<UnshelvePlan> {
  const states = await readStates(unshelving, files, scan);
  const units = atomicUnitsOf(states);
  const records = new Map(files.map((file) => [file.path, file]));
  const reconcileWith = (merged: ReadonlyMap<string, FileEntry>): Reconciled =>
    reconcile(states, { units, holdReasons: new Set(), winnerAt: () => 'here', merged });

  const withoutMerges = reconcileWith(new Map());
  const mergeable = withoutMerges.losers.filter(
    ({ path }) => !units.has(path) && mayMerge(records.get(path)),
  );
  const merged = await mergeLosers(unshelving.store, states, mergeable);
  const reconciled = merged.size === 0 ? withoutMerges : reconcileWith(merged);

  const conflicting = new Set([
    ...reconciled.losers.map(({ path }) => path),
    ...pathsPlannedOtherwise(unshelving, states, reconciled, merged),
  ]);
  return { states, units, records, reconciled, conflicting };
}

/** A file in doubt has no base to merge on, and a new one that `>` has written is not joined. */
function mayMerge(file: ShelfFile | undefined): boolean {
  const isNewText = file?.isOverwritten === true && file.before === undefined;
  return file?.isInDoubt !== true && !isNewText;
}

/**
 * Builds the three states of a round from the disk and the shelf. To apply a job's changes, the
 * versions from before it count as agreed, and those after it as there. To undo them, the two swap.
 */
async function readStates(
  { store, isUndo }: Unshelving,
  files: readonly ShelfFile[],
  scan: ScanHere,
): Promise<States> {
  const paths = files.map(({ path }) => path);
  const journals = paths
    .flatMap((path) => DATABASE_SUFFIXES.map((suffix) => path + suffix))
    .filter((path) => scan.entries.has(path));
  const concerned = new Set([...paths, ...paths.flatMap(foldersAbove), ...journals]);

  const here = await entriesHere(store, scan, [...concerned]);
  const agreed = withShelvedVersions(here, journals, files, isUndo ? 'after' : 'before');
  const there = withShelvedVersions(here, journals, files, isUndo ? 'before' : 'after');
  const changed = new Set(
    [...paths, ...journals].filter((path) => !isEquivalent(here.get(path), there.get(path))),
  );

  const builds = new Set(files.flatMap(({ unit }) => (unit?.kind === 'build' ? [unit.name] : [])));
  const records = new Map(files.map((file) => [file.path, file]));
  const ignoredRootOf = (path: string): string | null => {
    const record = records.get(path);
    if (record === undefined) return ignoredRootOfEntry(here.get(path));
    return shelvedIgnoredRoot(record) ?? null;
  };
  return { agreed, here, there, changed, builds, ignoredRootOf };
}

/** The scan's entries, with these paths read from the disk and hashed, even if scans omit them. */
async function entriesHere(
  { endpoint }: ProjectStore,
  scan: ScanHere,
  paths: readonly string[],
): Promise<Entries> {
  // A disk that ignores case finds what the job has respelled by both names. Only the name that the
  // scan lists counts.
  const isListed = (path: string): boolean => scan.entries.has(path);
  const listedFolded = new Set(scan.foldsNames ? paths.filter(isListed).map(foldedPath) : []);
  const wellSpelled = paths.filter((path) => isListed(path) || !listedFolded.has(foldedPath(path)));

  const onDisk = await endpoint.entriesAt(wellSpelled);
  await fillInHashes(endpoint, onDisk, onDisk.keys());
  return new Map([...scan.entries, ...onDisk]);
}

/** The project as it would be with one version of these files, and without unrecorded journals. */
function withShelvedVersions(
  here: Entries,
  journals: readonly string[],
  files: readonly ShelfFile[],
  version: 'before' | 'after',
): Entries {
  const entries = new Map(here);
  for (const path of journals) entries.delete(path);
  for (const file of files) {
    const shelved = file[version];
    if (shelved === undefined) entries.delete(file.path);
    else entries.set(file.path, comparableEntry(shelved, here.get(file.path), file));
  }
  return entries;
}

/**
 * Times on the shelf are outdated, so only contents and permission bits count. A hard link stays if
 * the job has left it as it was, and so has everybody since.
 */
function comparableEntry(shelved: Entry, current: MaybeEntry, { before, after }: ShelfFile): Entry {
  if (shelved.kind !== 'file') return shelved;
  if (current?.kind === 'file' && hasSameContent(current, shelved))
    return { ...current, mode: shelved.mode };

  const keepsLink = [before, after, current].every((one) => fileOf(one)?.twin === shelved.twin);
  const twin = keepsLink ? shelved.twin : undefined;
  // A file that the job changed in place is written in place here, too.
  return { ...shelved, twin, isRewritten: fileOf(after)?.isRewritten };
}

async function mergeLosers(
  store: ProjectStore,
  states: States,
  losers: Reconciled['losers'],
): Promise<Map<string, FileEntry>> {
  const mergedEntries = new Map<string, FileEntry>();
  for (const { path, entry } of losers) {
    const shelvedText = store.contents.readVersion(entry);
    if (shelvedText === null) continue;
    const merged = await mergeFile(store, states, path, shelvedText);
    if (merged === null || merged === 'changed' || !isText(merged.text)) continue;

    store.contents.keep(merged.entry.hash, merged.text);
    mergedEntries.set(path, merged.entry);
  }
  store.contents.flush();
  return mergedEntries;
}

/**
 * The paths that a round would settle without a loser, but not as the user wants: the plan lacks
 * the shelved change, or `undo` would bring back a file that was deleted here since.
 */
function pathsPlannedOtherwise(
  { isUndo }: Unshelving,
  states: States,
  { plan }: Reconciled,
  merged: ReadonlyMap<string, FileEntry>,
): string[] {
  return pathsWhere(plan, (planned, path) => {
    const old = states.agreed.get(path);
    const wanted = states.there.get(path);
    const wasDeletedHere = isFileOrLink(old) && !states.here.has(path);
    const wouldBringBack = isUndo && wasDeletedHere && wanted !== undefined;
    if (wouldBringBack) return true;

    if (planned?.kind === 'folder' || merged.has(path)) return false;
    const changesContent = !hasSameContent(old, wanted);
    return changesContent && !hasSameContent(planned, wanted);
  });
}

/**
 * The planned entries with the times that make build tools see the change. A build folder becomes
 * older than all sources. Changed sources get a new time, and so do the siblings of deleted ones.
 */
export function withNewTimes({
  states,
  records,
  reconciled: { plan },
}: UnshelvePlan): Map<string, MaybeEntry> {
  const { here } = states;
  const isSource = (path: string): boolean => states.ignoredRootOf(path) === null;
  const sourceTimeUs = newSourceTimeUs(states, plan);
  const timed = new Map(plan);

  const changed = pathsWhere(plan, (entry, path) => !isEquivalent(entry, here.get(path)));
  const deletedSources = pathsWhere(plan, (entry, path) => entry === undefined && isSource(path));
  const sourceTimes = new SourceTimes({ ...states, agreed: here, there: here }, timed);

  for (const path of [...changed, ...sourceTimes.siblings(deletedSources)]) {
    const entry = fileOf(entryAfter(plan, here, path));
    if (entry === undefined) continue;
    if (records.get(path)?.unit?.kind === 'build') timed.set(path, { ...entry, timeUs: OLDEST_US });
    else if (isSource(path)) timed.set(path, { ...entry, timeUs: sourceTimeUs });
  }
  shareRaisedTimes(states, timed);
  return timed;
}

/**
 * A time in a later second than all products and the versions that are replaced, so that Apple's
 * make and caches such as `__pycache__` see the change. Times far in the future don't count.
 */
function newSourceTimeUs(states: States, plan: ReadonlyMap<string, MaybeEntry>): number {
  const { here } = states;
  const nowUs = Date.now() * 1000;
  const limitUs = nowUs + AHEAD_US_MAX;
  const replaced = pathsWhere(
    plan,
    (entry, path) => entry?.kind === 'file' && !hasSameContent(entry, here.get(path)),
  );
  const replacedUs = largestOf(
    replaced.map((path) => timeOf(here.get(path))).filter((timeUs) => timeUs < limitUs),
  );
  const productsUs = [here, plan].map((entries) => newestProduct(states, entries, limitUs));
  return Math.max(nowUs, nextSecond(Math.max(replacedUs, ...productsUs)));
}
