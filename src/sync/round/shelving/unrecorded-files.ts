// `undo` and `apply` place the files that a set on the shelf records. A folder that the job renamed
// holds others, too, such as `.env`, which never travelled. This file moves those after the
// recorded ones, or names them if they stay.
import type { Entries, Entry } from '../../../protocol/sync/file-entry.ts';
import { childPath, folderOf, isWithin, nameOf } from '../../../protocol/sync/tree-path.ts';
import { removeIfEmpty } from '../../endpoint/only-copy.ts';
import {
  fileOf,
  foldersAboveAll,
  type MaybeEntry,
  pathsWhere,
} from '../../rules/round/path-states.ts';
import {
  composed,
  isRespelling,
  movedBy,
  type Rename,
  renamedFolders,
  respelledFolders,
  reversed,
} from '../../rules/round/renames.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import type { ShelfFile, ShelfSet } from '../../shelf/shelf.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { staysExcluded } from '../comparing/safe-renames.ts';
import type { Unshelving } from './unshelve-plan.ts';

interface UnshelvedSet {
  readonly set: ShelfSet;
  /** The files of the set that were to be undone or applied. */
  readonly due: readonly ShelfFile[];
  /** Those of them that could not be. */
  readonly stillDue: readonly ShelfFile[];
}

/**
 * What the set's paths held before this `undo` or `apply`, and what they were to hold afterwards.
 */
interface RecordedVersions {
  readonly old: Entries;
  readonly wanted: Entries;
}

interface MovePlan {
  /** The moves by which all of them would follow their folders. */
  readonly needed: readonly Rename[];
  /** Those of the moves that may be made. */
  readonly allowed: readonly Rename[];
  /** The folders that hold a file which must not move. */
  readonly pinnedFolders: ReadonlySet<string>;
}

/** @param here the scan from before the recorded files were placed */
export async function moveUnrecordedFiles(
  unshelving: Unshelving,
  here: ScanHere,
  unshelved: UnshelvedSet,
): Promise<void> {
  const { store, report } = unshelving;
  const recorded = recordedVersionsOf(unshelving, unshelved);
  const renames = findRenames(unshelving, unshelved.set, recorded);
  const moves = planMoves(unshelving, here, recorded, renames, unshelved.stillDue);

  const moved = await renameHere(store, moves.allowed);
  if (moved.size > 0) await removeIfEmpty(store.endpoint, foldersToRemove(recorded));
  const unmoved = moves.needed.filter((move) => !moved.has(move)).map(({ from }) => from);

  const respellings = here.foldsNames ? respelledFolders(recorded.old, recorded.wanted) : [];
  const unrespelled = await respell(store, respellings, moves.pinnedFolders);

  for (const path of [...unmoved, ...unrespelled]) report.conflicts.add(path);
  report.informIfAny(
    unmoved,
    (names) => `a folder was renamed, but this stays at its old place: ${names}`,
  );
  report.informIfAny(
    unrespelled,
    (names) => `${names} keeps its spelling, since not all in it may move`,
  );
  report.informIfAny(
    leftInRemovedFolders(here, recorded, [...renames, ...respellings]),
    (names) => `a folder was to be removed, but still has unsynced files: ${names}`,
  );
}

function planMoves(
  { scan: scanRequest }: Unshelving,
  here: ScanHere,
  recorded: RecordedVersions,
  renames: readonly Rename[],
  stillDue: readonly ShelfFile[],
): MovePlan {
  const listedMoves = movedBy(renames, here.entries).filter(({ from }) =>
    isUnrecorded(recorded, from),
  );
  const excludedMoves = movedBy(renames, here.excluded).filter(({ from }) =>
    isUnrecorded(recorded, from),
  );
  // On a disk that ignores case, both spellings of a folder are the same place.
  const needed = [...listedMoves, ...excludedMoves].filter(
    (move) => !(here.foldsNames && isRespelling(move)),
  );

  const wouldTravel = excludedMoves
    .filter((move) => !staysExcluded(here, scanRequest, move))
    .map(({ from }) => from);
  // A file that conflicts keeps its folder where it is, and so all else in it.
  const foldersWithConflicts = foldersAboveAll(
    stillDue.map(({ path }) => path).filter((path) => recorded.old.has(path)),
  );

  return {
    needed,
    allowed: needed.filter(
      ({ from, rename: folderRename }) =>
        !wouldTravel.includes(from) && !foldersWithConflicts.has(folderRename.from),
    ),
    pinnedFolders: new Set([...foldersWithConflicts, ...foldersAboveAll(wouldTravel)]),
  };
}

/** Whether the set records the folder that a path lies in, but not the path itself. */
function isUnrecorded({ old, wanted }: RecordedVersions, path: string): boolean {
  return !old.has(path) && !wanted.has(path) && old.has(folderOf(path));
}

function foldersToRemove({ old, wanted }: RecordedVersions): string[] {
  return pathsWhere(old, ({ kind }, path) => kind === 'folder' && !wanted.has(path));
}

/** The excluded paths, other than caches, in folders that were to be removed and not renamed. */
function leftInRemovedFolders(
  here: ScanHere,
  recorded: RecordedVersions,
  renames: readonly Rename[],
): string[] {
  const removed = new Set(foldersToRemove(recorded));
  const renamed = new Set(renames.map(({ from }) => from));
  return pathsWhere(
    here.excluded,
    (why, path) =>
      why !== 'cache' &&
      removed.has(folderOf(path)) &&
      isUnrecorded(recorded, path) &&
      !isWithin(path, renamed),
  );
}

/** @returns the renames that were made */
async function renameHere(store: ProjectStore, renames: readonly Rename[]): Promise<Set<Rename>> {
  if (renames.length === 0) return new Set();

  const wasMade = await store.endpoint.rename(renames);
  return new Set(renames.filter((_, at) => wasMade[at]));
}

/**
 * The versions of the due files. Unless paths are named, all folders of the set count, too, even
 * those that an earlier try has dealt with: a file that conflicted then may have kept them.
 */
function recordedVersionsOf(
  { isUndo, paths }: Unshelving,
  { set, due }: UnshelvedSet,
): RecordedVersions {
  const folders = paths === null ? set.files.filter(isFolderRecord) : [];
  const before = new Map<string, Entry>();
  const after = new Map<string, Entry>();
  for (const file of [...folders, ...due]) {
    if (file.before !== undefined) before.set(file.path, file.before);
    if (file.after !== undefined) after.set(file.path, file.after);
  }
  return isUndo ? { old: after, wanted: before } : { old: before, wanted: after };
}

/** Whether the path was a folder before the change, or was absent and has become one. */
function isFolderRecord({ before, after }: ShelfFile): boolean {
  return before === undefined ? after?.kind === 'folder' : before.kind === 'folder';
}

/**
 * The renames of folders that the round noted in the set. A held set has none, and a stored one
 * may lack them. Then they are inferred from the set's files.
 */
function findRenames(
  { isUndo }: Unshelving,
  set: ShelfSet,
  { old, wanted }: RecordedVersions,
): Rename[] {
  const noted = composed(set.renames ?? []);
  if (noted.length > 0) {
    const inThisDirection = isUndo ? noted.map(reversed) : noted;
    return inThisDirection.filter(({ from }) => old.has(from));
  }

  const states = {
    agreed: old,
    here: old,
    there: wanted,
    changed: new Set([...old.keys(), ...wanted.keys()]),
  };
  const fingerprintOf = (entry: MaybeEntry): string => fileOf(entry)?.hash ?? '';
  return renamedFolders(states, 'there', fingerprintOf);
}

/**
 * Gives folders their new spelling on a disk that ignores case. A folder that held unrecorded files
 * still has its old spelling after the recorded ones were placed.
 * @returns the folders that keep the old spelling, since they are `pinned`
 */
async function respell(
  store: ProjectStore,
  respellings: readonly Rename[],
  pinned: ReadonlySet<string>,
): Promise<string[]> {
  const free = respellings.filter(({ from }) => !pinned.has(from));
  // The folders above come first, and so have their new spelling by then.
  const renames = free.map(({ from, to }) => ({ from: childPath(folderOf(to), nameOf(from)), to }));
  await renameHere(store, renames);
  return respellings.filter(({ from }) => pinned.has(from)).map(({ from }) => from);
}
