// Carries out `apply` and `undo` ("taking" changes from the shelf). A "set" on the shelf has each
// file's version before and after a job. `apply` is a three-way merge with "before" as the agreed
// state and "after" as there; `undo` swaps the two. So edits made since are merged or kept, as in a
// round. To "turn" a file is to note in its set that it is now applied or undone. A "unit" is a
// build folder or a database, taken whole. An entry's `top` is its ignored root.
import { closeSync } from 'node:fs';
import { MeshError, ok, type Result } from '../../../util/index.ts';
import { isText } from '../../rules/round/merge-kinds.ts';
import { postponedPaths, blockedWhileOpen } from '../../rules/round/postponed.ts';
import { reconcile } from '../../rules/round/reconcile.ts';
import {
  type MaybeEntry,
  DATABASE_SUFFIXES,
  fileOf,
  filesOf,
  foldersAbove,
  hasSameContent,
  isFileOrLink,
  isEquivalent,
  largestOf,
  pathsWhere,
  timeOf,
  type States,
  type AtomicUnits,
  atomicUnitsOf,
} from '../../rules/round/path-states.ts';
import {
  AHEAD_US_MAX,
  endOfSecond,
  newestProduct,
  OLDEST_US,
  SourceTimes,
} from '../../rules/round/file-times.ts';
import { needsWarning } from '../../rules/round/held-changes.ts';
import { ifThere, NO_ACCESS } from '../../../platform/if-there.ts';
import type { Unshelved, UndoRequest } from '../../thread/origin-interface.ts';
import type { ScanRefusal } from '../../thread/executor-interface.ts';
import type { Entry, FileEntry } from '../../../protocol/sync/file-entry.ts';
import { childPath, foldedPath, isWithin } from '../../../protocol/sync/tree-path.ts';
import { prepareGitChange } from '../../repository/git-shelf.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import type { ShelfFile, ShelfSet } from '../../shelf/shelf.ts';
import { writeHere, expendableByShelf } from '../steps/shelve-changes.ts';
import { recoverHere } from '../state/intentions.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { moveUnrecordedFiles } from './unrecorded-files.ts';
import { applyCommand, namesOfPaths, quotedCommand, Report } from '../notices/report.ts';
import { shownPaths } from './shelf-writer.ts';
import { fillInHashes, backUpHere } from '../contents/agreed-texts.ts';
import { mergeFile } from '../contents/merge-texts.ts';

interface TakeContext extends UndoRequest {
  readonly store: ProjectStore;
  readonly report: Report;
  readonly isUndo: boolean;
}

export async function undoOrApply(
  store: ProjectStore,
  request: UndoRequest,
): Promise<Result<Unshelved, ScanRefusal>> {
  const { job, paths, unwarnedSinceMs = Infinity } = request;
  const report = new Report();
  const isUndo = request.direction === 'undo';
  const taking = { ...request, store, report, isUndo };
  await recoverHere(store);
  const sets = store.shelf.of(job);
  let isAnyDue = false;
  // A file may lose several conflicts while a shell runs. `apply` takes the last loser; the others
  // stay on the shelf.
  const conflicts = isUndo ? [] : sets.filter(([, { why }]) => why === 'conflict');
  const lastLoss = new Map(
    conflicts.flatMap(([id, set]) => dueFiles(taking, set).map((file) => [unitName(file), id])),
  );
  for (const [id, set] of isUndo ? sets.toReversed() : sets) {
    const files = dueFiles(taking, set).filter(
      (file) => Number(id) >= Number(lastLoss.get(unitName(file)) ?? id),
    );
    if (
      files.length === 0 &&
      (paths !== null || set.git.every(({ isApplied }) => isApplied !== isUndo))
    )
      continue;
    isAnyDue = true;
    // Dangerous changes that were shelved since `unwarnedSinceMs` stay held: the user has not been
    // warned of them.
    if (needsWarning(set.why) && set.atMs >= unwarnedSinceMs) {
      for (const path of shownPaths(files)) report.held.add(path);
      continue;
    }
    // First roll back any write that a crash has interrupted.
    await store.endpoint.finish();
    const scanned = await store.scanner.scan(request.scan, 'thorough');
    if (!scanned.ok) return scanned;
    const ran = `${set.jobs.length} commands ran in the project on ${set.nodeName} before this came home`;
    if (set.jobs.length > 1 && set.batch !== job)
      report.notify(`${ran}, and their changes go together`);
    try {
      await takeSet(taking, id, set, files, scanned.value);
      const left = dueFiles(taking, new Map(store.shelf.all).get(id) ?? set);
      await moveUnrecordedFiles(taking, scanned.value, { set, taken: files, left });
    } finally {
      store.scanner.flush();
      await store.endpoint.finish();
    }
    await store.git.refresh(scanned.value.repositories);
  }
  reportRest(taking, isAnyDue);
  return ok({ changes: report.changes, notices: [...report.notices] });
}

const unitName = ({ path, unit }: ShelfFile): string => unit?.name ?? path;

/**
 * The files of a set to apply or undo. Losers of conflicts count only if they are named, and a unit
 * counts whole.
 */
function dueFiles({ paths, isUndo }: TakeContext, { why, files }: ShelfSet): ShelfFile[] {
  const due = files.filter(({ isApplied }) => isApplied === isUndo);
  if (paths === null) return why === 'conflict' && !isUndo ? [] : due;
  const named = new Set(paths);
  const isNamed = ({ path, unit }: ShelfFile): boolean =>
    isWithin(path, named) || named.has('') || named.has(unit?.name ?? '');
  const units = new Set(due.filter(isNamed).map(({ unit }) => unit?.name));
  return due.filter((file) =>
    file.unit === undefined ? isNamed(file) : units.has(file.unit.name),
  );
}

function reportRest(taking: TakeContext, isAnyDue: boolean): void {
  const { store, report, job, direction, paths, isUndo, followsRound } = taking;
  const sets = store.shelf.of(job).map(([, set]) => set);
  const isAnyGone = sets.some(({ isGone }) => isGone);
  const limits = 'for their age (jobs.keep_days) or its size (workspaces.shelf_bytes_max)';
  // The paths of a set that is gone are unknown, so the failure is put down to the whole project.
  const wouldBeDue = ({ why }: ShelfSet): boolean =>
    why === 'conflict' ? !isUndo && paths !== null : (why === 'came home') === isUndo;
  if (sets.some((set) => set.isGone === true && wouldBeDue(set))) report.conflicts.add('.');
  if (isAnyGone) report.notify(`the shelf has let go of changes of ${job}, ${limits}`);
  const lost = sets
    .flatMap(({ why, files }) => (why === 'conflict' && !isUndo && paths === null ? files : []))
    .filter(({ isApplied, after }) => !isApplied && isFileOrLink(after));
  const losers = [...new Set(lost.map(unitName))];
  const how = `comes only if you name it: ${applyCommand(job, losers)}`;
  report.notifyOf(losers, (names) => `${names} lost a conflict, and ${how}`);
  if (isAnyDue || isAnyGone) return;
  if (paths !== null) {
    const what = `job ${job} has nothing to ${direction} at ${namesOfPaths(paths)}; nothing was changed`;
    throw new MeshError(
      'nothing_to_apply',
      `${what}: ${quotedCommand(`diff ${job}`)} shows what it changed`,
    );
  }
  if (followsRound === true) return;
  if (isUndo)
    report.notify(
      `no change of ${job} is in effect here; to take back an earlier job, give its id`,
    );
  else report.notify(`the changes of ${job} are here already`);
}

/**
 * Applies or undoes these files of a set, and its git changes unless paths were named. Conflicting
 * files stay.
 */
async function takeSet(
  taking: TakeContext,
  id: string,
  set: ShelfSet,
  files: readonly ShelfFile[],
  scan: ScanHere,
): Promise<void> {
  const { store, report, direction, paths, isUndo } = taking;
  const steps = [];
  for (const [at, { change, isApplied }] of set.git.entries()) {
    if (paths !== null || isApplied !== isUndo) continue;
    const name = childPath(change.repository, '.git');
    const step = await prepareGitChange(store.git, change, direction, report.notify);
    if (!step.ok) {
      report.conflicts.add(name);
      return report.notify(step.error);
    }
    steps.push({ at, name, step: step.value });
  }
  await takeFiles(taking, await statesOf(taking, files, scan), files, id);
  let now = new Map(store.shelf.all).get(id) ?? set;
  for (const { at, name, step } of steps) {
    const change = await step.carryOut();
    report[change === null ? 'conflicts' : 'returned'].add(name);
    if (change === null)
      report.notify('git is at work here, so its part was left: try again when it is done');
    else now = { ...now, git: now.git.with(at, { change, isApplied: !isUndo }) };
    store.shelf.put(now, id);
  }
}

/**
 * Builds the three states: `here` from the disk, even for paths that scans leave out, the others
 * from the set.
 */
async function statesOf(
  { store, isUndo }: TakeContext,
  files: readonly ShelfFile[],
  scan: ScanHere,
): Promise<States> {
  const listed = scan.entries;
  const paths = files.map(({ path }) => path);
  const journals = paths
    .flatMap((path) => DATABASE_SUFFIXES.map((ending) => path + ending))
    .filter((path) => listed.has(path));
  const asked = [...new Set([...paths, ...paths.flatMap(foldersAbove), ...journals])];
  // A disk that ignores case finds what the job has respelled by both names. Only the name that the
  // scan lists counts.
  const spellings = new Set(
    scan.foldsNames ? asked.filter((path) => listed.has(path)).map(foldedPath) : [],
  );
  const isMisspelled = (path: string): boolean =>
    !listed.has(path) && spellings.has(foldedPath(path));
  const found = await store.endpoint.entriesAt(asked.filter((path) => !isMisspelled(path)));
  await fillInHashes(store.endpoint, found, found.keys());
  const here = new Map([...listed, ...found]);
  const agreed = new Map(here);
  const there = new Map(here);
  for (const path of journals) for (const half of [agreed, there]) half.delete(path);
  for (const { path, before, after } of files) {
    const mine = fileOf(here.get(path));
    const isRewritten = fileOf(after)?.isRewritten;
    const put = (half: Map<string, Entry>, entry: MaybeEntry): void => {
      if (entry === undefined) half.delete(path);
      else if (entry.kind !== 'file') half.set(path, entry);
      // Times and hard links (`twin`) on the shelf are outdated, so only contents and permission
      // bits count. A file that the job changed in place (`isRewritten`) is written in place here,
      // too.
      else if (mine && hasSameContent(mine, entry)) half.set(path, { ...mine, mode: entry.mode });
      else half.set(path, { ...entry, twin: undefined, isRewritten });
    };
    put(agreed, isUndo ? after : before);
    put(there, isUndo ? before : after);
  }
  const changed = new Set(
    [...paths, ...journals].filter((path) => !isEquivalent(here.get(path), there.get(path))),
  );
  const builds = new Set(files.flatMap(({ unit }) => (unit?.kind === 'build' ? [unit.name] : [])));
  const tops = new Map(files.map(({ path, before, after }) => [path, before?.top ?? after?.top]));
  const ignoredRootOf = (path: string): string | null =>
    (tops.has(path) ? tops.get(path) : here.get(path)?.top) ?? null;
  return { agreed, here, there, changed, builds, ignoredRootOf };
}

/** Places the files, and records in the set with this id which of them are now applied. */
async function takeFiles(
  taking: TakeContext,
  states: States,
  files: readonly ShelfFile[],
  id: string,
): Promise<void> {
  const { store, report, isUndo } = taking;
  const { here } = states;
  const units = atomicUnitsOf(states);
  const byPath = new Map(files.map((file) => [file.path, file]));
  const { reconciled, stuck } = await reconcileAndMerge(taking, states, units, byPath);
  const { plan } = reconciled;
  const differing = pathsWhere(
    plan,
    (entry, path) => !stuck.has(path) && !hasSameContent(entry, here.get(path)),
  );
  const staged = new Map<string, string>();
  // Why each path could not be changed, if the cause is not an edit here.
  const failed = new Map<string, string>();
  for (const { path, entry } of filesOf(plan, differing)) {
    const name = store.endpoint.newStagedName();
    const isKept =
      entry.hash !== null &&
      (await copyKept(store, path, entry.hash, store.endpoint.stagedPath(name)));
    if (isKept && (await store.endpoint.hashOfStaged(name)) === entry.hash) staged.set(path, name);
    else
      failed.set(
        path,
        'its copy on the shelf is damaged, or is the difference to a file that has changed',
      );
  }
  const replaced = filesOf(here, differing);
  const unkept = await backUpHere(store, replaced);
  const open = await store.endpoint.beingWritten([
    ...new Set([...replaced.map(({ path }) => path), ...units.keys()]),
  ]);
  report.notifyOf(
    open,
    (names) => `a program here is writing to ${names}: try again once it is closed`,
  );
  const busy = blockedWhileOpen(states, reconciled, units, { here: open, there: [] }, () => false);
  const left = postponedPaths(states, reconciled, units, [
    ...stuck,
    ...failed.keys(),
    ...unkept,
    ...busy,
  ]);
  for (const path of left) plan.delete(path);

  const turned = new Map(
    [...plan].map(([path, is]) => [
      path,
      newRecord(isUndo, path, byPath.get(path), here.get(path), is),
    ]),
  );
  const unplaced = await writeHere(store, report, {
    plan: withNewTimes(states, plan, byPath),
    here,
    contentOf: (path) => ({ content: staged.get(path) }),
    areClocksApart: false,
    purpose: { set: id, resultOf: ({ path }) => ({ shelfFile: turned.get(path) }) },
    whyExpendable: expendableByShelf(store, [...turned.values()]),
  });
  for (const [path, code] of unplaced) {
    turned.delete(path);
    if (code !== false) failed.set(path, `it can't be written here (${code})`);
  }
  for (const file of files)
    if (!states.changed.has(file.path)) turned.set(file.path, { ...file, isApplied: !isUndo });
  const untaken = [...left, ...unplaced.keys()].filter((path) => byPath.has(path));
  store.shelf.updateFiles(id, [...turned.values()]);
  reportLeft(taking, states, untaken, failed);
  for (const path of [...busy, ...unkept]) if (byPath.has(path)) report.conflicts.add(path);
}

/**
 * Copies a content from the shelf to the new file `to`. The shelf may have only its difference to
 * `path`.
 */
async function copyKept(
  store: ProjectStore,
  path: string,
  hash: string,
  to: string,
): Promise<boolean> {
  const { contents, endpoint } = store;
  if (contents.copyTo(hash, to)) return true;
  return endpoint.withFiles(async (open) => {
    const base = ifThere(() => open(path), NO_ACCESS);
    return (
      base !== null &&
      contents.copyFromDifference(hash, base.fd, to).finally(() => closeSync(base.fd))
    );
  });
}

/**
 * The version here wins every conflict. A path is `stuck` if the wanted change can't be made, even
 * by a merge.
 */
async function reconcileAndMerge(
  { store, isUndo }: TakeContext,
  states: States,
  units: AtomicUnits,
  files: ReadonlyMap<string, ShelfFile>,
) {
  const rules = {
    units,
    holdReasons: new Set(),
    winnerAt: () => 'here' as const,
    merged: new Map<string, FileEntry>(),
  };
  for (const { path, entry } of reconcile(states, rules).losers) {
    // An interrupted `undo` or `apply` may have changed a file that `isInDoubt`, so it has no base
    // for a merge.
    const there =
      units.has(path) || files.get(path)?.isInDoubt
        ? null
        : store.contents.read(fileOf(entry)?.hash ?? '');
    const both = there && (await mergeFile(store, states, path, there));
    if (both === null || both === 'changed' || !isText(both.text)) continue;
    store.contents.keep(both.entry.hash, both.text);
    rules.merged.set(path, both.entry);
  }
  store.contents.flush();
  const reconciled = reconcile(states, rules);
  const unwanted = pathsWhere(reconciled.plan, (entry, path) => {
    const old = states.agreed.get(path);
    const wanted = states.there.get(path);
    const wasDeleted =
      isUndo && !states.here.has(path) && isFileOrLink(old) && wanted !== undefined;
    const isTaken =
      entry?.kind === 'folder' || rules.merged.has(path) || hasSameContent(entry, wanted);
    return wasDeleted || !(isTaken || hasSameContent(old, wanted));
  });
  return {
    reconciled,
    stuck: new Set([...reconciled.losers.map(({ path }) => path), ...unwanted]),
  };
}

/**
 * The set's record of a file after `apply` or `undo`, with the versions that really were here
 * before and after.
 */
function newRecord(
  isUndo: boolean,
  path: string,
  file: ShelfFile | undefined,
  was: MaybeEntry,
  is: MaybeEntry,
): ShelfFile {
  if (file !== undefined && isEquivalent(was, is)) return { ...file, isApplied: !isUndo };
  const top = file?.before?.top ?? file?.after?.top;
  const [before, after] = (isUndo ? [is, was] : [was, is]).map(
    (entry) => entry && { ...entry, top },
  );
  return { path, before, after, isApplied: !isUndo, unit: file?.unit };
}

/**
 * Sets the plan's times. A build folder becomes older than all sources. Sources become newer than
 * all products, and get a later second than the versions that they replace, so that caches such as
 * `__pycache__` see the change.
 */
function withNewTimes(
  states: States,
  plan: ReadonlyMap<string, MaybeEntry>,
  files: ReadonlyMap<string, ShelfFile>,
): Map<string, MaybeEntry> {
  const { here, ignoredRootOf } = states;
  const nowUs = Date.now() * 1000;
  const limitUs = nowUs + AHEAD_US_MAX;
  const replaced = pathsWhere(
    plan,
    (entry, path) => entry?.kind === 'file' && !hasSameContent(entry, here.get(path)),
  );
  const replacedUs = largestOf(
    replaced.map((path) => timeOf(here.get(path))).filter((timeUs) => timeUs < limitUs),
  );
  const newUs = Math.max(
    nowUs,
    newestProduct(states, here, limitUs) + 1,
    endOfSecond(replacedUs) + 1,
  );
  const result = new Map(plan);
  const gone = pathsWhere(
    plan,
    (entry, path) => entry === undefined && ignoredRootOf(path) === null,
  );
  const beside = new SourceTimes({ ...states, agreed: here, there: here }, result).siblings(gone);
  for (const path of [
    ...pathsWhere(plan, (entry, one) => !isEquivalent(entry, here.get(one))),
    ...beside,
  ]) {
    const entry = fileOf((plan.has(path) ? plan : here).get(path));
    const isBuilt = files.get(path)?.unit?.kind === 'build';
    if (entry !== undefined && (isBuilt || ignoredRootOf(path) === null))
      result.set(path, { ...entry, timeUs: isBuilt ? OLDEST_US : newUs });
  }
  return result;
}

function reportLeft(
  { report, job, paths, isUndo }: TakeContext,
  states: States,
  left: readonly string[],
  failed: ReadonlyMap<string, string>,
): void {
  const files = left.filter(
    (path) => isFileOrLink(states.here.get(path)) || isFileOrLink(states.there.get(path)),
  );
  // An ignored file that was made again since then does not make `undo` fail.
  const isRemade = (path: string): boolean =>
    states.ignoredRootOf(path) !== null && states.here.get(path)?.kind !== 'folder';
  for (const path of files)
    if (!isUndo || paths !== null || !isRemade(path)) report.conflicts.add(path);
  for (const path of failed.keys()) report.conflicts.add(path);
  for (const why of new Set(failed.values())) {
    const affected = pathsWhere(failed, (reason) => reason === why);
    report.notifyOf(affected, (names) => `${names} stayed as it is, since ${why}`);
  }
  const edited = files.filter((path) => !failed.has(path));
  const shows = `${quotedCommand(`diff ${job}`)} shows the job's change`;
  report.notifyOf(edited, (names) => `${names} changed here since, and stayed as it is: ${shows}`);
}
