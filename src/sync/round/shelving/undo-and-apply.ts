// Carries out `apply` and `undo`: chooses what is due among a job's sets on the shelf, and
// unshelves one set after the other, with its files and its changes in git.
import { childPath, isWithin } from '../../../protocol/sync/tree-path.ts';
import { MeshError, ok, type Result } from '../../../util/index.ts';
import {
  namesOfGitChange,
  type PreparedGitChange,
  prepareGitChange,
} from '../../repository/git-shelf.ts';
import { needsWarning } from '../../rules/round/held-changes.ts';
import { isFileOrLink } from '../../rules/round/path-states.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import {
  type ShelfFile,
  type ShelfSet,
  type ShelvedGitChange,
  unitOrPath,
} from '../../shelf/shelf.ts';
import type { ScanRefusal } from '../../thread/executor-interface.ts';
import type { UndoRequest, UndoScope, Unshelved } from '../../thread/origin-interface.ts';
import { applyCommand, namesOfPaths, quotedCommand, Report } from '../notices/report.ts';
import { recoverHere } from '../state/intentions.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { shownPaths } from './shelf-writer.ts';
import { moveUnrecordedFiles } from './unrecorded-files.ts';
import { unshelveFiles } from './unshelve-files.ts';
import type { Unshelving } from './unshelve-plan.ts';

interface DueSet {
  readonly id: string;
  readonly set: ShelfSet;
  readonly files: readonly ShelfFile[];
}

interface GitStep {
  /** The change's place in `ShelfSet.git`. */
  readonly index: number;
  /** The path of the repository's `.git`, by which reports name the change. */
  readonly path: string;
  readonly prepared: PreparedGitChange;
}

/** @throws MeshError `nothing_to_apply` if paths are named, and the job has nothing due at them */
export async function undoOrApply(
  store: ProjectStore,
  request: UndoRequest,
): Promise<Result<Unshelved, ScanRefusal>> {
  const report = new Report();
  const unshelving = { ...request, store, report, isUndo: request.direction === 'undo' };
  await recoverHere(store);

  const sets = dueSets(unshelving);
  for (const due of sets) {
    if (awaitsWarning(request, due.set)) {
      for (const path of shownPaths(due.files)) report.held.add(path);
      continue;
    }
    // First roll back any write that a crash has interrupted.
    await store.endpoint.finish();
    const scanned = await store.scanner.scan(request.scan, 'thorough');
    if (!scanned.ok) return scanned;
    await unshelveSet(unshelving, due, scanned.value);
  }

  const setsNow = store.shelf.of(request.job).map(([, set]) => set);
  const dropped = setsNow.filter(({ isGone }) => isGone);
  reportDroppedSets(unshelving, dropped);
  reportUnnamedLosers(unshelving, setsNow);
  if (sets.length === 0 && dropped.length === 0) reportNothingDue(unshelving);
  return ok({ changes: report.changes, notices: [...report.notices] });
}

export function undoScopeOf({ shelf }: ProjectStore, job: string): UndoScope {
  const applied = shelf.of(job).map(([, { jobs, files, git }]) => ({
    jobs,
    files: files.filter(({ isApplied }) => isApplied),
    git: git.filter(({ isApplied }) => isApplied),
  }));
  const due = applied.filter(({ files, git }) => files.length + git.length > 0);

  const names = new Set([
    ...due.flatMap(({ git }) => git).flatMap(({ change }) => namesOfGitChange(change)),
    ...shownPaths(due.flatMap(({ files }) => files)),
  ]);
  return { jobs: [...new Set(due.flatMap(({ jobs }) => jobs))], changed: namesOfPaths([...names]) };
}

/** Dangerous changes stay held until the user has been warned of them. */
function awaitsWarning({ unwarnedSinceMs = Infinity }: UndoRequest, set: ShelfSet): boolean {
  return needsWarning(set.why) && set.atMs >= unwarnedSinceMs;
}

/**
 * The job's sets in which anything is due. `apply` begins with the oldest, `undo` with the newest.
 */
function dueSets(unshelving: Unshelving): DueSet[] {
  const { store, job, isUndo, onlyOwnBeforeMs, onlyOfJobs } = unshelving;
  const allowed = new Set(onlyOfJobs);
  const isEligible = ({ jobs, atMs }: ShelfSet): boolean =>
    onlyOwnBeforeMs === undefined || (jobs.length === 1 && atMs < onlyOwnBeforeMs);
  const sets = store.shelf
    .of(job)
    .filter(([, set]) => isEligible(set))
    .filter(([, { jobs }]) => onlyOfJobs === undefined || jobs.every((one) => allowed.has(one)))
    .map(([id, set]) => ({ id, set, files: dueFiles(unshelving, set) }));
  const ordered = isUndo ? sets.toReversed() : withoutSupersededFiles(sets);
  return ordered.filter(
    ({ set, files }) =>
      files.length > 0 || set.git.some((change) => isGitChangeDue(unshelving, change)),
  );
}

/**
 * A file may lose several conflicts while a shell runs. `apply` takes the last loser, and the
 * file's earlier versions stay on the shelf.
 */
function withoutSupersededFiles(sets: readonly DueSet[]): DueSet[] {
  // The ids of sets are numbers that rise with time.
  const lastConflictIds = new Map<string, number>();
  for (const { id, set, files } of sets) {
    if (set.why !== 'conflict') continue;
    for (const file of files) lastConflictIds.set(unitOrPath(file), Number(id));
  }

  const isSuperseded = (file: ShelfFile, setId: string): boolean => {
    const lastConflictId = lastConflictIds.get(unitOrPath(file));
    return lastConflictId !== undefined && Number(setId) < lastConflictId;
  };
  return sets.map((due) => ({
    ...due,
    files: due.files.filter((file) => !isSuperseded(file, due.id)),
  }));
}

/**
 * The files of a set to apply or undo. Losers of conflicts are applied only if they are named. To
 * name a part of a build folder or database is to name all of it.
 */
function dueFiles({ paths, isUndo }: Unshelving, { why, files }: ShelfSet): ShelfFile[] {
  const candidates = files.filter(({ isApplied }) => (isUndo ? isApplied : !isApplied));
  const needsNames = why === 'conflict' && !isUndo;
  if (paths === null) return needsNames ? [] : candidates;

  const named = new Set(paths);
  const isRootNamed = named.has('');
  if (isRootNamed) return candidates;

  const isNamed = (file: ShelfFile): boolean =>
    isWithin(file.path, named) || named.has(unitOrPath(file));
  const namedUnits = new Set(candidates.filter(isNamed).map(({ unit }) => unit?.name));
  return candidates.filter((file) =>
    file.unit === undefined ? isNamed(file) : namedUnits.has(file.unit.name),
  );
}

/** A user who names paths means only files. */
function isGitChangeDue({ paths, isUndo }: Unshelving, { isApplied }: ShelvedGitChange): boolean {
  return paths === null && (isUndo ? isApplied : !isApplied);
}

/** If git can't take its part of a set, the set's files stay as they are, too. */
async function unshelveSet(unshelving: Unshelving, due: DueSet, scan: ScanHere): Promise<void> {
  const { store } = unshelving;
  const { id, set, files } = due;
  reportSharedSet(unshelving, set);

  try {
    const gitSteps = await prepareGitSteps(unshelving, set);
    if (gitSteps !== null) {
      await unshelveFiles(unshelving, id, files, scan);
      await carryOutGitSteps(unshelving, due, gitSteps);
    }
    const stillDue = dueFiles(unshelving, store.shelf.get(id) ?? set);
    await moveUnrecordedFiles(unshelving, scan, { set, due: files, stillDue });
  } finally {
    store.scanner.flush();
    await store.endpoint.finish();
  }

  await store.git.refresh(scan.repositories);
}

/** @returns null if a repository refuses its change, which is then reported */
async function prepareGitSteps(unshelving: Unshelving, set: ShelfSet): Promise<GitStep[] | null> {
  const { store, report, direction } = unshelving;
  const steps: GitStep[] = [];
  for (const [index, shelved] of set.git.entries()) {
    if (!isGitChangeDue(unshelving, shelved)) continue;

    const path = childPath(shelved.change.repository, '.git');
    const prepared = await prepareGitChange(store.git, shelved.change, direction, (notice) =>
      report.notify('only informs', notice),
    );
    if (!prepared.ok) {
      report.conflicts.add(path);
      report.notify('only informs', prepared.error);
      return null;
    }
    steps.push({ index, path, prepared: prepared.value });
  }
  return steps;
}

async function carryOutGitSteps(
  { store, report, isUndo }: Unshelving,
  due: DueSet,
  steps: readonly GitStep[],
): Promise<void> {
  let set = store.shelf.get(due.id) ?? due.set;
  for (const { index, path, prepared } of steps) {
    const change = await prepared.carryOut();
    const isGitBusy = change === null;
    if (isGitBusy) {
      report.conflicts.add(path);
      report.notify(
        'only informs',
        'git is at work here, so its part was left: try again when it is done',
      );
    } else {
      report.returned.add(path);
      set = { ...set, git: set.git.with(index, { change, isApplied: !isUndo }) };
    }
    store.shelf.put(set, due.id);
  }
}

/** Warns that a set also has the changes of other jobs, unless the user has named their batch. */
function reportSharedSet({ report, job }: Unshelving, { jobs, batch, nodeName }: ShelfSet): void {
  if (jobs.length <= 1 || batch === job) return;
  report.notify(
    'only informs',
    `${jobs.length} commands ran in the project on ${nodeName} before the copy back, ` +
      'and their changes go together',
  );
}

function reportDroppedSets(
  { report, job, paths, isUndo }: Unshelving,
  dropped: readonly ShelfSet[],
): void {
  if (dropped.length === 0) return;
  const wouldBeDue = ({ why }: ShelfSet): boolean => {
    if (why === 'came home') return isUndo;
    if (why === 'conflict') return !isUndo && paths !== null;
    return !isUndo;
  };

  // The paths of a dropped set are unknown, so the failure is put down to the whole project.
  if (dropped.some(wouldBeDue)) report.conflicts.add('.');
  report.notify(
    'only informs',
    `meshwork no longer keeps changes of ${job}, ` +
      'for their age (jobs.keep_days) or size (workspaces.shelf_bytes_max)',
  );
}

/** Tells an `apply` without paths which losers of conflicts it has left on the shelf. */
function reportUnnamedLosers(
  { report, job, paths, isUndo }: Unshelving,
  sets: readonly ShelfSet[],
): void {
  if (isUndo || paths !== null) return;
  const lost = sets
    .filter(({ why }) => why === 'conflict')
    .flatMap(({ files }) => files)
    .filter(({ isApplied, after }) => !isApplied && isFileOrLink(after));
  const losers = [...new Set(lost.map(unitOrPath))];
  report.informIfAny(
    losers,
    (names) =>
      `${names} lost a conflict, and comes only if you name it: ${applyCommand(job, losers)}`,
  );
}

/** @throws MeshError `nothing_to_apply` if the user has named paths */
function reportNothingDue(unshelving: Unshelving): void {
  const { report, job, direction, paths, isUndo, followsRound } = unshelving;
  if (paths !== null) {
    throw new MeshError(
      'nothing_to_apply',
      `job ${job} has nothing to ${direction} at ${namesOfPaths(paths)}; nothing was changed: ` +
        `${quotedCommand(`diff ${job}`)} shows what it changed`,
    );
  }

  if (followsRound === true) return;
  report.notify(
    'only informs',
    isUndo
      ? `no change of ${job} is in effect here; to take back an earlier job, give its id`
      : `the changes of ${job} are here already`,
  );
}
