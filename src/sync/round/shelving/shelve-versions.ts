// Puts on the shelf the versions that a plan would destroy: held changes, the losers of conflicts,
// and the files that are about to be replaced here.
import type { Entries, Entry } from '../../../protocol/sync/file-entry.ts';
import { isWithin } from '../../../protocol/sync/tree-path.ts';
import { hashOf } from '../../files/file-content.ts';
import type { GitRound } from '../../repository/git-round.ts';
import { TEXT_BYTES_MAX } from '../../rules/round/merge-kinds.ts';
import {
  type AtomicUnits,
  type EndpointName,
  entryAfter,
  fileOf,
  filesOf,
  foldersAboveAll,
  hasSameContent,
  isEquivalent,
  isFileOrLink,
  isLog,
  isNewFolderMode,
  isSource,
  type MaybeEntry,
  pathsWhere,
  type Plan,
  planWithout,
  sizeOf,
  withWholeUnits,
} from '../../rules/round/path-states.ts';
import { recordOf } from '../../rules/tool-caches.ts';
import type { ShelfFile } from '../../shelf/shelf.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import { backUpHere } from '../contents/hash-and-back-up.ts';
import type { Fetcher } from '../contents/fetcher.ts';
import { isRivalResult, isUsersDatabase } from '../notices/lost-updates.ts';
import type { Round } from '../running-round.ts';
import type { SyncState } from '../state/sync-state.ts';
import type { ShelfWriter } from './shelf-writer.ts';
import { type Compared, provenanceOf, type Situation } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { Decided } from '../steps/decide.ts';
import { withRealMode } from '../placing/place-here.ts';

/** The mode by which git marks a symbolic link. */
const LINK_MODE = 0o120_000;

export type ToShelve = Pick<
  Decided,
  'plan' | 'holdReasons' | 'losers' | 'fetcher' | 'units' | 'postponed'
>;

/**
 * Which replaced files are kept for `undo`: those that somebody may have made here and those that
 * are deleted, or all.
 */
type KeptForUndo = 'own work' | 'all';

interface Shelved extends Pick<Decided, 'plan' | 'postponed'> {
  /** The files here that could not be stored, since they have changed or can't be read. */
  readonly unstored: readonly string[];
}

/**
 * Shelves the held changes, the losers, and what `undo` will need.
 * @returns the plan that is safe to place: a path whose content here can't be stored is postponed
 */
export async function shelve(
  { request, store, syncState, shelfWriter }: Round,
  situation: Situation,
  decided: ToShelve,
  keptForUndo: KeptForUndo = 'own work',
): Promise<Shelved> {
  const undoPaths = pathsForUndo(store, syncState, situation.states, decided, keptForUndo);
  const unstored = await storeContents(store, situation.states, decided, undoPaths);
  const safe = postponeInPlan(decided, unstored);

  await shelveHeldChanges(store, situation, safe, shelfWriter);
  shelveLosers(request, store, situation, safe, shelfWriter);
  shelfWriter.add('came home', undoRecords(situation, safe, undoPaths));
  return { plan: safe.plan, postponed: safe.postponed, unstored };
}

/** Describes a plan for `shelve` in which nothing is held, and nothing loses. */
export function withoutConflicts(plan: Plan, fetcher: Fetcher): ToShelve {
  return {
    plan,
    fetcher,
    holdReasons: new Map(),
    losers: [],
    units: new Map(),
    postponed: new Set(),
  };
}

function pathsForUndo(
  store: ProjectStore,
  syncState: SyncState,
  states: Compared,
  { plan, units }: ToShelve,
  keptForUndo: KeptForUndo,
): Set<string> {
  const lastCopies = deletedLastCopies(states, plan);
  const replaced = pathsWhere(plan, (planned, path) => {
    const entryHere = states.here.get(path);
    if (isEquivalent(planned, entryHere)) return false;
    if (keptForUndo === 'all' && isFileOrLink(entryHere)) return true;
    return lastCopies.has(path) || mayReplaceOwnWork(store, syncState, states, planned, path);
  });

  const inDatabases = replaced.filter((path) => units.get(path)?.kind === 'database');
  return new Set([
    ...replaced,
    ...withWholeUnits(inDatabases, units),
    ...inTheWayOfUndo(plan, replaced, states.here),
  ]);
}

/**
 * The products that the plan deletes, and puts at no other path. Whoever made them, a job may only
 * have moved them to where no round sees them. Records of tools don't count. Neither do large files
 * of a build folder that gets new ones at the same time, since each build would fill the shelf.
 */
function deletedLastCopies(states: Compared, plan: Plan): Set<string> {
  const { here, builds, ignoredRootOf } = states;
  const deleted = pathsWhere(
    plan,
    (planned, path) =>
      !isFileOrLink(planned) && isFileOrLink(here.get(path)) && recordOf(path) === null,
  );
  if (deleted.length === 0) return new Set();

  const written = filesOf(plan, plan.keys()).filter(
    ({ path, entry }) => !hasSameContent(entry, here.get(path)),
  );
  const arrivingHashes = new Set(written.flatMap(({ entry }) => entry.hash ?? []));
  const writtenRoots = new Set(written.map(({ path }) => ignoredRootOf(path)));
  const isOutdatedBuild = (path: string): boolean => {
    const root = ignoredRootOf(path);
    const isRebuilt = root !== null && builds.has(root) && writtenRoots.has(root);
    return isRebuilt && sizeOf(here.get(path)) > TEXT_BYTES_MAX;
  };

  const arrivesElsewhere = (path: string): boolean =>
    arrivingHashes.has(fileOf(here.get(path))?.hash ?? '');
  return new Set(deleted.filter((path) => !arrivesElsewhere(path) && !isOutdatedBuild(path)));
}

/**
 * All changes of sources and of folders' modes count. So does the change of an ignored file that
 * was made here, unless the file is built, a tool's record or a log that grew.
 */
function mayReplaceOwnWork(
  store: ProjectStore,
  syncState: SyncState,
  states: Compared,
  planned: MaybeEntry,
  path: string,
): boolean {
  const entryHere = states.here.get(path);
  const ignoredRoot = states.ignoredRootOf(path);
  if (ignoredRoot === null || isNewFolderMode(entryHere, planned)) return true;
  if (!isFileOrLink(entryHere)) return false;
  if (isLog(path) && states.grewThere.has(path)) return false;

  // One binary makes any folder count as a build folder, so small files that vanish from it may be
  // somebody's work.
  const isSmallDeletion = planned === undefined && sizeOf(entryHere) <= TEXT_BYTES_MAX;
  const isBuilt = states.builds.has(ignoredRoot) && !isLog(path) && !isSmallDeletion;
  const isMadeByTool = isBuilt || recordOf(path) !== null;
  // A file that differs from the agreed one, as one that `--out` replaces, was never on the node.
  if (isMadeByTool && hasSameContent(entryHere, syncState.agreed.get(path))) return false;

  if (entryHere?.kind === 'link') return true;
  const isAsNodeSentIt = store.provenance.get(path)?.hash === fileOf(entryHere)?.hash;
  return !isAsNodeSentIt;
}

/**
 * `undo` leaves new products where they are. But a file or link can't come back while a folder with
 * products is in its place, and a folder's files can't while a product is. So these are recorded
 * with the paths that they replace.
 */
function inTheWayOfUndo(plan: Plan, replaced: readonly string[], here: Entries): string[] {
  const becomingFolders = new Set(
    replaced.filter((path) => isFileOrLink(here.get(path)) && plan.get(path)?.kind === 'folder'),
  );
  const below =
    becomingFolders.size === 0
      ? []
      : pathsWhere(plan, (_, path) => isWithin(path, becomingFolders));
  const above = [...foldersAboveAll(replaced)].filter((folder) => isFileOrLink(plan.get(folder)));
  return [...below, ...above];
}

/** @returns the files here whose contents could not be stored */
async function storeContents(
  store: ProjectStore,
  states: Compared,
  { holdReasons, losers, fetcher, postponed }: ToShelve,
  undoPaths: ReadonlySet<string>,
): Promise<string[]> {
  const lostOn = (endpoint: EndpointName): string[] =>
    losers
      .filter(({ side, path }) => side === endpoint && !postponed.has(path))
      .map(({ path }) => path);

  const filesThere = filesOf(states.there, [...holdReasons.keys(), ...lostOn('there')]);
  for (const file of filesThere) fetcher.keep(file);

  const filesHere = filesOf(states.here, new Set([...undoPaths, ...lostOn('here')]));
  // Only what goes on the shelf is worth a wait for the disk.
  return filesHere.length + filesThere.length === 0 ? [] : backUpHere(store, filesHere);
}

/** Leaves these paths to a later round, each with its whole unit, as far as they are planned. */
function postponeInPlan(decided: ToShelve, paths: readonly string[]): ToShelve {
  const planned = [...withWholeUnits(paths, decided.units)].filter((path) =>
    decided.plan.has(path),
  );
  if (planned.length === 0) return decided;

  const postponed = new Set([...decided.postponed, ...planned]);
  return { ...decided, plan: planWithout(decided.plan, planned), postponed };
}

async function shelveHeldChanges(
  store: ProjectStore,
  { states, git, scans, jobs }: Situation,
  { holdReasons, units }: ToShelve,
  shelfWriter: ShelfWriter,
): Promise<void> {
  // A new source counts, too, although its user has not added it to git yet.
  const countsAsTracked = (path: string): boolean =>
    scans.here.isTracked(path) || (isFileOrLink(states.here.get(path)) && isSource(states, path));

  const overwritten = new Set(jobs.flatMap(({ redirected }) => redirected?.overwritten ?? []));
  const onOtherBranch = pathsWhere(holdReasons, (why) => why === 'another branch');
  const committed = await committedVersions(store, git, onOtherBranch);

  for (const reason of new Set(holdReasons.values())) {
    const files = pathsWhere(holdReasons, (why) => why === reason)
      .map((path) => ({
        path,
        before: baseOfHeldChange(states, committed, path),
        after: states.there.get(path),
        isApplied: false,
      }))
      .filter((change) => !comesWithCommits(change, committed))
      .map((change): ShelfFile => ({
        ...withRootAndUnit(change, states, units),
        ...(overwritten.has(change.path) && { isOverwritten: true }),
      }));
    shelfWriter.add(reason, shelfWriter.notYetShelved(reason, files));
    if (files.some(({ path }) => countsAsTracked(path)))
      shelfWriter.reasonsWithTrackedFiles.add(reason);
  }
}

/** What the node's new commits leave at each path that they change; undefined if they delete it. */
type CommittedVersions = ReadonlyMap<string, MaybeEntry>;

/** Reads these paths from the node's commits, and stores their contents. */
async function committedVersions(
  store: ProjectStore,
  git: GitRound,
  paths: readonly string[],
): Promise<CommittedVersions> {
  const changedByCommits = paths.length === 0 ? [] : await git.changesOfNodeCommits(paths);

  const entries = new Map<string, MaybeEntry>();
  for (const [path, file] of changedByCommits) {
    const isDeleted = file === null;
    entries.set(path, isDeleted ? undefined : storeBlobAsEntry(store, file.mode, file.content));
  }

  store.contents.flush();
  return entries;
}

function storeBlobAsEntry({ contents }: ProjectStore, gitMode: number, content: Uint8Array): Entry {
  if (gitMode === LINK_MODE)
    return { kind: 'link', target: Buffer.from(content).toString('latin1') };

  const hash = hashOf(content);
  contents.keep(hash, content);
  return { kind: 'file', size: content.length, mode: gitMode & 0o777, timeUs: 0, hash };
}

/** The version from which `apply` will take a held change to have started. */
function baseOfHeldChange(
  states: Compared,
  committed: CommittedVersions,
  path: string,
): MaybeEntry {
  if (committed.has(path)) return committed.get(path);
  if (states.lacksAgreedState || states.isInDoubt(path)) return states.here.get(path);
  return states.agreed.get(path);
}

/**
 * Whether the node's commits bring this change. They come home to their branch, so only later edits
 * need to be held.
 */
function comesWithCommits(
  { path, before, after }: ShelfFile,
  committed: CommittedVersions,
): boolean {
  if (committed.has(path) && hasSameContent(before, after)) return true;

  const isOnlyFolder = !isFileOrLink(before) && !isFileOrLink(after);
  return committed.size > 0 && isOnlyFolder && !isNewFolderMode(before, after);
}

function shelveLosers(
  request: RoundRequest,
  store: ProjectStore,
  situation: Situation,
  { plan, losers, units, postponed }: ToShelve,
  shelfWriter: ShelfWriter,
): void {
  const { states, jobs } = situation;
  // A batch may run a second copy of a slow job, and then cuts the first one off.
  const wasJobCutOff = jobs.some(({ stage }) => stage === 'interrupted');
  const losesToSecondCopy = (path: string): boolean =>
    request.isSecondCopy ||
    (wasJobCutOff && provenanceOf(store, states, path)?.isSecondCopy === true);

  const isBatch = jobs.some(({ isItemOfBatch }) => isItemOfBatch);
  const files: ShelfFile[] = [];
  for (const { path, entry, side } of losers) {
    if (postponed.has(path)) continue;

    shelfWriter.losses.set(path, losesToSecondCopy(path) ? 'first copy' : side);
    // What an item loses to another one fails their batch: see `noteLostUpdates`.
    const mayLoseToItem = isBatch && provenanceOf(store, states, path) !== undefined;
    const isWork = isSource(states, path) || isUsersDatabase(store, situation, units, path);
    if (side === 'there' && isWork && !mayLoseToItem) shelfWriter.lostWork.add(path);
    if (!isBatch && isRivalResult(situation, units, path)) shelfWriter.lostWork.add(path);

    const winner = entryAfter(plan, states.here, path);
    files.push(
      withRootAndUnit({ path, before: winner, after: entry, isApplied: false }, states, units),
    );
  }
  shelfWriter.add('conflict', files);
}

function undoRecords(
  situation: Situation,
  { plan, units, postponed }: ToShelve,
  paths: ReadonlySet<string>,
): ShelfFile[] {
  const { states } = situation;
  return [...paths]
    .filter((path) => !postponed.has(path))
    .map((path) => {
      const before = withRealMode(situation, path, states.here.get(path));
      const after = withRealMode(situation, path, entryAfter(plan, states.here, path));
      return withRootAndUnit({ path, before, after, isApplied: true }, states, units);
    });
}

/** Adds the ignored root of a file, and the build folder or database to which it belongs. */
function withRootAndUnit(
  { path, before, after, isApplied }: ShelfFile,
  states: Compared,
  units: AtomicUnits,
): ShelfFile {
  const ignoredRoot = states.ignoredRootOf(path) ?? undefined;
  const unit = units.get(path);
  return {
    path,
    before: before && { ...before, top: ignoredRoot },
    after: after && { ...after, top: ignoredRoot },
    isApplied,
    unit: unit && { name: unit.name, kind: unit.kind },
  };
}
