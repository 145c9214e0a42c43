// Repeats one endpoint's renames on the other, so that a renamed folder is not sent again and keeps
// its unsynced files. A folder is renamed before the plan is made, and the round scans again. A
// file is renamed in place of a planned deletion and copy. A rename that this file skips is still
// synced, as a deletion and a copy.
import {
  type Entries,
  type Entry,
  ignoredRootOfEntry,
  isProductEntry,
} from '../../../protocol/sync/file-entry.ts';
import { nameOf } from '../../../protocol/sync/tree-path.ts';
import type { StoredMap } from '../../files/stored-map.ts';
import {
  type EndpointName,
  foldersAbove,
  type MaybeEntry,
  pathsWhere,
  type Plan,
} from '../../rules/round/path-states.ts';
import {
  afterRenames,
  type Moved,
  movedBy,
  movedEntry,
  type Rename,
  renamedFiles,
  renamedFolders,
} from '../../rules/round/renames.ts';
import { Fetcher } from '../contents/fetcher.ts';
import type { Report } from '../notices/report.ts';
import type { Round } from '../running-round.ts';
import type { Compared, RoundSetup, Scans, Situation } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { SyncState } from '../state/sync-state.ts';
import { safeRenames, renamesThatBypassNoHold } from './safe-renames.ts';
import { shelve, withoutConflicts } from '../shelving/shelve-versions.ts';

/**
 * Finds out which renames an interrupted round has made, and records them. Call it before the scans
 * are compared.
 */
export function recoverRenames(store: ProjectStore, syncState: SyncState, scans: Scans): void {
  const { renaming } = syncState.facts;
  if (renaming === undefined) return;

  const { entries, excluded } = scans[renaming.on];
  const exists = (path: string): boolean => entries.has(path) || excluded.has(path);
  // A rename that is unclear is not agreed. The files at both names then count as new, so none is
  // deleted.
  const made = renaming.renames.filter(({ from, to }) => exists(to) && !exists(from));
  recordRenames(store, syncState, made);
}

/**
 * Renames on one endpoint, after storing a note for `recoverRenames`.
 * @returns the renames that succeeded
 */
async function renameOn(
  round: Pick<RoundSetup, 'store' | 'syncState' | 'tree'>,
  on: EndpointName,
  renames: readonly Rename[],
): Promise<Rename[]> {
  const { store, tree, syncState } = round;
  if (renames.length === 0) return [];

  syncState.update({ renaming: { on, renames } });
  syncState.flush();

  const results = await (on === 'here' ? store.endpoint : tree).rename(renames);
  const made = renames.filter((_, at) => results[at] === true);
  recordRenames(store, syncState, made);
  return made;
}

/**
 * Renames the paths in the stored state. It can be repeated after a crash, since the old names are
 * removed last.
 */
function recordRenames(
  store: ProjectStore,
  syncState: SyncState,
  renames: readonly Rename[],
): void {
  const rekey = <V>(map: StoredMap<V>, valueOf = (moved: Moved<V>): V => moved.value): void => {
    const moves = movedBy(renames, map.all);
    for (const moved of moves) map.set(moved.to, valueOf(moved));
    for (const { from } of moves) map.delete(from);
    map.flush();
  };

  rekey(syncState.agreed, movedEntry);
  for (const map of [
    syncState.pathsInDoubt,
    syncState.pending,
    syncState.timesToRaise,
    syncState.sentDuringJobs,
    syncState.sentSecrets,
    store.provenance,
    store.outputsOfJobs,
  ])
    rekey<unknown>(map);

  syncState.update({ renaming: undefined });
  syncState.flush();
}

/**
 * Turns planned deletions and copies into renames.
 * @returns the states afterwards, and the paths changed there
 */
export async function renameFiles(
  round: Round,
  situation: Situation,
  plan: Plan,
): Promise<{ states: Compared; sent: string[] }> {
  const { states } = situation;
  const wantedHere = filesToRename(situation, plan, 'here');
  const wantedThere = filesToRename(situation, plan, 'there');

  const madeHere = await renameOn(round, 'here', wantedHere);
  for (const { from, to } of madeHere) {
    round.report.notePlaced(from, states.here.get(from), undefined);
    round.report.notePlaced(to, undefined, plan.get(to));
  }
  const madeThere = await renameOn(round, 'there', wantedThere);

  const here = afterRenames(states.here, madeHere);
  const there = afterRenames(states.there, madeThere);
  return {
    states: { ...states, here, there },
    sent: madeThere.flatMap(({ from, to }) => [from, to]),
  };
}

function filesToRename({ states, scans }: Situation, plan: Plan, on: EndpointName): Rename[] {
  if (states.lacksAgreedState) return [];

  // Secrets are not renamed but copied, since they have different permissions here and there.
  const { secrets } = scans.here;
  return renamedFiles(states, plan, on).filter(
    ({ from, to }) => !secrets.has(from) && !secrets.has(to),
  );
}

interface RenamedFolders {
  /** Any of these has outdated the scans. */
  readonly made: readonly Rename[];
  /**
   * The files here that could not be stored for `undo`, since they have changed or can't be read.
   */
  readonly unstored: readonly string[];
}

const NONE_RENAMED: RenamedFolders = { made: [], unstored: [] };

/** Repeats the renames of folders, on one endpoint at a time. */
export async function renameFolders(round: Round, situation: Situation): Promise<RenamedFolders> {
  if (situation.states.lacksAgreedState || situation.isOnOtherBranch) return NONE_RENAMED;

  const madeThere = await renameFoldersThere(round, situation);
  if (madeThere.length > 0) return { made: madeThere, unstored: [] };

  return round.request.kind === 'full' ? renameFoldersHere(round, situation) : NONE_RENAMED;
}

async function renameFoldersThere(round: Round, situation: Situation): Promise<Rename[]> {
  const renamedHere = renamedFolders(situation.states, 'here');
  const made = await renameOn(round, 'there', safeRenames(round, situation, 'there', renamedHere));
  forceRebuild(round.syncState, situation.states, 'there', made);
  return made;
}

async function renameFoldersHere(round: Round, situation: Situation): Promise<RenamedFolders> {
  const renamedThere = renamedFolders(situation.states, 'there');
  const safe = safeRenames(round, situation, 'here', renamedThere);
  const allowed = await renamesThatBypassNoHold(round.store, round.syncState, situation, safe);
  if (allowed.length === 0) return NONE_RENAMED;

  const renamed = await renameHereWithUndo(round, situation, allowed);
  forceRebuild(round.syncState, situation.states, 'here', renamed.made);
  return renamed;
}

/** The shelf and the job's `changes` record each renamed folder as deleted files and new ones. */
async function renameHereWithUndo(
  round: Round,
  situation: Situation,
  renames: readonly Rename[],
): Promise<RenamedFolders> {
  const { store, syncState, report, shelfWriter } = round;
  const { here, agreed, changed } = situation.states;
  const moves = movedBy(renames, here).filter(({ from }) => agreed.has(from) && changed.has(from));
  const plan = planForUndo(situation.states, renames, moves);
  const toShelve = withoutConflicts(plan, new Fetcher(round, here));
  const { unstored } = await shelve(round, situation, toShelve);

  const made = await renameOn(round, 'here', renames);
  const succeeded = new Set(made);
  const doneMoves = moves.filter(({ rename }) => succeeded.has(rename));
  const failedMoves = moves.filter(({ rename }) => !succeeded.has(rename));
  shelfWriter.removeFromUndoSet(new Set(failedMoves.flatMap(({ from, to }) => [from, to])));
  shelfWriter.addRenames(made);

  // Agree on the new parent folders as they are here, so that their modes there arrive as ordinary
  // changes.
  const parents = await store.endpoint.entriesAt(newParentFolders(here, made));
  for (const [folder, entry] of parents) syncState.agreed.set(folder, entry);

  reportMoves(report, doneMoves);
  return { made, unstored };
}

const newParentFolders = (here: Entries, renames: readonly Rename[]): string[] =>
  renames.flatMap(({ to }) => foldersAbove(to)).filter((folder) => !here.has(folder));

/** Describes the renames as deletions and new entries, which is how the shelf records them. */
function planForUndo(
  { here, there }: Compared,
  renames: readonly Rename[],
  moves: readonly Moved<Entry>[],
): Map<string, MaybeEntry> {
  const plan = new Map<string, MaybeEntry>();
  for (const folder of newParentFolders(here, renames)) plan.set(folder, there.get(folder));

  const movesOfSources = moves.filter(
    ({ value }) => value.kind === 'file' && !isProductEntry(value),
  );
  const renamesWithSources = new Set(movesOfSources.map(({ rename }) => rename));
  for (const move of moves) {
    // `undo` moves ignored files along with the sources of their folder, so they need no copy.
    if (isProductEntry(move.value) && renamesWithSources.has(move.rename)) continue;
    plan.set(move.from, undefined);
    plan.set(move.to, movedEntry(move));
  }
  return plan;
}

function reportMoves(report: Report, moves: readonly Moved<Entry>[]): void {
  const outerFirst = moves.toSorted((one, other) => (one.from < other.from ? -1 : 1));
  for (const { from, value } of outerFirst.toReversed()) report.notePlaced(from, value, undefined);
  for (const { to, value } of outerFirst) report.notePlaced(to, undefined, value);
}

/**
 * A build that does not travel may have old products in a folder with a rename's new name. Renamed
 * sources keep their times, so they must get later ones.
 */
function forceRebuild(
  syncState: SyncState,
  states: Compared,
  on: EndpointName,
  made: readonly Rename[],
): void {
  if (states.unportable.size === 0 || made.length === 0) return;

  const foldersInBuilds = pathsWhere(
    states[on],
    (entry) => entry.kind === 'folder' && states.unportable.has(ignoredRootOfEntry(entry) ?? ''),
  );
  const builtNames = new Set(foldersInBuilds.map(nameOf));
  const toBuiltNames = made.filter(({ to }) => builtNames.has(nameOf(to)));

  for (const { to, value } of movedBy(toBuiltNames, states[on])) {
    if (!isProductEntry(value)) syncState.timesToRaise.set(to, true);
  }
}
