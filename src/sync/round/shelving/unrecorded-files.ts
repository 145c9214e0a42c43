// `undo` and `apply` place the files that a set on the shelf records. A folder that the job renamed
// holds others, too, such as `.env`, which never travelled. This file moves those after the
// recorded ones, or names them if they stay.
import {
  composed,
  isRespelling,
  movedBy,
  type Rename,
  renamedFolders,
  respelledFolders,
  reversed,
} from '../../rules/round/renames.ts';
import { fileOf, foldersAboveAll, pathsWhere } from '../../rules/round/path-states.ts';
import type { Entries, Entry } from '../../../protocol/sync/file-entry.ts';
import { childPath, folderOf, isWithin, nameOf } from '../../../protocol/sync/tree-path.ts';
import type { UndoRequest } from '../../thread/origin-interface.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import type { ShelfFile, ShelfSet } from '../../shelf/shelf.ts';
import { removeIfEmpty } from '../../endpoint/only-copy.ts';
import { renameAll } from '../../endpoint/renamer.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { staysExcluded } from '../steps/renaming.ts';
import type { Report } from '../notices/report.ts';

interface Taking extends Pick<UndoRequest, 'scan' | 'paths'> {
  readonly store: ProjectStore;
  readonly report: Report;
  readonly isUndo: boolean;
}

interface TakenSet {
  readonly set: ShelfSet;
  /**
   * The files of the set that were to be undone or applied, and those of them that could not be.
   */
  readonly taken: readonly ShelfFile[];
  readonly left: readonly ShelfFile[];
}

/** What the set's paths held before they were taken, and what they were to hold afterwards. */
interface Halves {
  readonly old: Entries;
  readonly wanted: Entries;
}

/** @param here the scan from before the recorded files were placed */
export async function moveUnrecordedFiles(
  taking: Taking,
  here: ScanHere,
  takenSet: TakenSet,
): Promise<void> {
  const { store, scan, report } = taking;
  const halves = halvesOf(taking, takenSet);
  const { old, wanted } = halves;
  const renames = renamesOf(taking, takenSet.set, halves);
  const isUnrecorded = (path: string): boolean =>
    !old.has(path) && !wanted.has(path) && old.has(folderOf(path));
  const unseen = movedBy(renames, here.excluded).filter(({ from }) => isUnrecorded(from));
  const rest = [
    ...movedBy(renames, here.entries).filter(({ from }) => isUnrecorded(from)),
    ...unseen,
  ];
  const exposed = unseen.filter((one) => !staysExcluded(here, scan, one)).map(({ from }) => from);
  // A file that conflicts keeps its folder where it is, and so all else in it.
  const stuck = foldersAboveAll(
    takenSet.left.map(({ path }) => path).filter((path) => old.has(path)),
  );
  const isOneFolder = (rename: Rename): boolean => here.foldsNames && isRespelling(rename);
  const moving = rest.filter(
    (one) => !isOneFolder(one) && !exposed.includes(one.from) && !stuck.has(one.by.from),
  );
  const done =
    moving.length === 0 ? [] : renameAll(store.project.root, null, 'theirs', store.scanner, moving);
  const moved = new Set(moving.filter((_, at) => done[at]));
  const gone = new Set(pathsWhere(old, ({ kind }, path) => kind === 'folder' && !wanted.has(path)));
  if (moved.size > 0) await removeIfEmpty(store.endpoint, [...gone]);

  const respelled = here.foldsNames ? respelledFolders(old, wanted) : [];
  const unrespelled = respell(store, respelled, new Set([...stuck, ...foldersAboveAll(exposed)]));
  const staying = rest
    .filter((one) => !moved.has(one) && !isOneFolder(one))
    .map(({ from }) => from);
  for (const path of [...staying, ...unrespelled]) report.conflicts.add(path);
  report.notifyOf(
    staying,
    (names) => `a folder was renamed, but this stays at its old place: ${names}`,
  );
  report.notifyOf(
    unrespelled,
    (names) => `${names} keeps its spelling, since not all in it may move`,
  );

  const renamed = new Set([...renames, ...respelled].map(({ from }) => from));
  const orphans = pathsWhere(
    here.excluded,
    (why, path) =>
      why !== 'cache' && gone.has(folderOf(path)) && isUnrecorded(path) && !isWithin(path, renamed),
  );
  report.notifyOf(
    orphans,
    (names) => `a folder was to go, but what never travelled is still in it: ${names}`,
  );
}

/**
 * Folders count even if an earlier try has taken them, since a file that conflicted then may have
 * kept them in being.
 */
function halvesOf({ isUndo, paths }: Taking, { set, taken }: TakenSet): Halves {
  const folders = set.files.filter(
    ({ before, after }) => paths === null && (before ?? after)?.kind === 'folder',
  );
  const before = new Map<string, Entry>();
  const after = new Map<string, Entry>();
  for (const file of [...folders, ...taken]) {
    if (file.before !== undefined) before.set(file.path, file.before);
    if (file.after !== undefined) after.set(file.path, file.after);
  }
  return isUndo ? { old: after, wanted: before } : { old: before, wanted: after };
}

/**
 * The renames that the round noted in the set. A held set has none, nor has one of an earlier
 * release: its files tell.
 */
function renamesOf({ isUndo }: Taking, set: ShelfSet, { old, wanted }: Halves): Rename[] {
  const noted = composed(set.renames ?? []);
  if (noted.length > 0)
    return (isUndo ? noted.map(reversed) : noted).filter(({ from }) => old.has(from));
  const states = {
    agreed: old,
    here: old,
    there: wanted,
    changed: new Set([...old.keys(), ...wanted.keys()]),
  };
  return renamedFolders(states, 'there', (entry) => fileOf(entry)?.hash ?? '');
}

/**
 * Gives folders their new spelling on a disk that ignores case. One that held unrecorded files
 * still has the old one.
 * @returns those that keep it, since they are `blocked`
 */
function respell(
  { project, scanner }: ProjectStore,
  all: readonly Rename[],
  blocked: ReadonlySet<string>,
): string[] {
  const free = all.filter(({ from }) => !blocked.has(from));
  // The folders above come first, and so have their new spelling by then.
  const renames = free.map(({ from, to }) => ({ from: childPath(folderOf(to), nameOf(from)), to }));
  if (renames.length > 0) renameAll(project.root, null, 'theirs', scanner, renames);
  return all.filter(({ from }) => blocked.has(from)).map(({ from }) => from);
}
