// Carries out the plan of `apply` or `undo` for the files of one set on the shelf. What it replaces
// goes into the same set, so that the opposite command can bring it back.
import { closeSync } from 'node:fs';
import { ifThere, NO_ACCESS } from '../../../platform/files/if-there.ts';
import {
  type FileAt,
  filesOf,
  hasSameContent,
  isEquivalent,
  isFileOrLink,
  type MaybeEntry,
  pathsWhere,
  type States,
} from '../../rules/round/path-states.ts';
import { blockedWhileOpen, postponedPaths } from '../../rules/round/postponed.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import { type ShelfFile, shelvedIgnoredRoot } from '../../shelf/shelf.ts';
import { backUpHere } from '../contents/hash-and-back-up.ts';
import { quotedCommand, type Report } from '../notices/report.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { whyExpendableByShelf } from '../placing/expendable.ts';
import { writeHere } from '../placing/place-here.ts';
import { relinkHere } from '../placing/relink.ts';
import {
  planUnshelving,
  type UnshelvePlan,
  type Unshelving,
  withNewTimes,
} from './unshelve-plan.ts';
import type { Unplaced } from '../placing/place-there.ts';

const DAMAGED_COPY = 'its saved copy is damaged, or is the difference to a file that has changed';

interface StagedContents {
  /** By path, the name of the staged file that has its new content. */
  readonly names: ReadonlyMap<string, string>;
  /** The paths whose content the shelf could not give. */
  readonly damaged: readonly string[];
}

/** Applies or undoes these files of a set. Those that can't be changed stay, and are reported. */
export async function unshelveFiles(
  unshelving: Unshelving,
  setId: string,
  files: readonly ShelfFile[],
  scan: ScanHere,
): Promise<void> {
  const { store, report } = unshelving;
  const planned = await planUnshelving(unshelving, files, scan);
  const { states, units, records, reconciled, conflicting } = planned;
  const withNewContent = pathsWhere(
    reconciled.plan,
    (entry, path) => !conflicting.has(path) && !hasSameContent(entry, states.here.get(path)),
  );
  const replaced = filesOf(states.here, withNewContent);

  const staged = await stageFromShelf(store, filesOf(reconciled.plan, withNewContent));
  const unstored = await backUpHere(store, replaced);
  const inUse = await findAndReportPathsInUse(unshelving, planned, replaced);

  const obstacles = [...conflicting, ...staged.damaged, ...unstored, ...inUse];
  const skipped = postponedPaths(states, reconciled, units, obstacles);
  for (const path of skipped) reconciled.plan.delete(path);

  const unplaced = await placeAndRecord(unshelving, setId, planned, staged, scan);

  const isDue = (path: string): boolean => records.has(path);
  const notCarriedOut = [...skipped, ...unplaced.keys()].filter(isDue);
  const failures = failuresOf(staged, unplaced);
  reportFailures(report, failures);
  reportEditedSince(
    unshelving,
    states,
    notCarriedOut.filter((path) => !failures.has(path)),
  );
  for (const path of [...inUse, ...unstored].filter(isDue)) report.conflicts.add(path);
}

async function stageFromShelf(
  store: ProjectStore,
  files: readonly FileAt[],
): Promise<StagedContents> {
  const names = new Map<string, string>();
  const damaged: string[] = [];
  for (const { path, entry } of files) {
    const name = store.endpoint.newStagedName();
    const isIntact = entry.hash !== null && (await stageVerified(store, path, entry.hash, name));
    if (isIntact) names.set(path, name);
    else damaged.push(path);
  }
  return { names, damaged };
}

/**
 * Copies a content from the shelf to the staged file `name`. The shelf may have only its difference
 * to the file here at `path`.
 * @returns false if the shelf can't give a content with that hash
 */
async function stageVerified(
  store: ProjectStore,
  path: string,
  hash: string,
  name: string,
): Promise<boolean> {
  const to = store.endpoint.stagedPath(name);
  const copy = store.contents.copyTo(hash, to);
  if (copy === 'verified') return true;

  const wasCopied = copy !== null || (await copyFromDifference(store, path, hash, to));
  return wasCopied && (await store.endpoint.hashOfStaged(name)) === hash;
}

function copyFromDifference(
  { contents, endpoint }: ProjectStore,
  path: string,
  hash: string,
  to: string,
): Promise<boolean> {
  return endpoint.withFiles(async (open) => {
    const base = ifThere(() => open(path), NO_ACCESS);
    if (base === null) return false;
    return contents.copyFromDifference(hash, base.fd, to).finally(() => closeSync(base.fd));
  });
}

/** Reports the files that a program here is writing to, and returns the paths that this blocks. */
async function findAndReportPathsInUse(
  { store, report }: Unshelving,
  { states, reconciled, units }: UnshelvePlan,
  replaced: readonly FileAt[],
): Promise<string[]> {
  const paths = new Set([...replaced.map(({ path }) => path), ...units.keys()]);
  const open = await store.endpoint.beingWritten([...paths]);
  report.informIfAny(
    open,
    (names) => `a program here is writing to ${names}: try again once it is closed`,
  );
  const hasGrownThere = (): boolean => false;
  return blockedWhileOpen(states, reconciled, units, { here: open, there: [] }, hasGrownThere);
}

async function placeAndRecord(
  { store, report, isUndo }: Unshelving,
  setId: string,
  planned: UnshelvePlan,
  staged: StagedContents,
  scan: ScanHere,
): Promise<Unplaced> {
  const { states, records, reconciled } = planned;
  const newRecords = new Map<string, ShelfFile>();
  for (const path of reconciled.plan.keys())
    newRecords.set(path, recordAfterPlacing(planned, path, isUndo));

  const plan = withNewTimes(planned);
  const unplaced = await writeHere(store, report, {
    plan,
    here: states.here,
    contentOf: (path) => ({ content: staged.names.get(path) }),
    areClocksApart: false,
    purpose: { set: setId, recordsOncePlaced: ({ path }) => ({ shelfFile: newRecords.get(path) }) },
    whyExpendable: whyExpendableByShelf(store, [...newRecords.values()]),
  });

  await relinkHere(store, scan, {
    before: states.here,
    placedAt: (path) => (unplaced.has(path) ? undefined : plan.get(path)),
    decided: states.changed,
    areClocksApart: false,
  });

  for (const path of unplaced.keys()) newRecords.delete(path);
  for (const [path, record] of records) {
    const wasAsWanted = !states.changed.has(path);
    if (wasAsWanted) newRecords.set(path, { ...record, isApplied: !isUndo });
  }
  store.shelf.updateFiles(setId, { newRecords: [...newRecords.values()] });
  return unplaced;
}

/** The set's new record of a path, with the versions that really were here before and after. */
function recordAfterPlacing(
  { states, records, reconciled }: UnshelvePlan,
  path: string,
  isUndo: boolean,
): ShelfFile {
  const record = records.get(path);
  const replaced = states.here.get(path);
  const placed = reconciled.plan.get(path);
  if (record !== undefined && isEquivalent(replaced, placed))
    return { ...record, isApplied: !isUndo };

  const ignoredRoot = record === undefined ? undefined : shelvedIgnoredRoot(record);
  const withRoot = (entry: MaybeEntry): MaybeEntry =>
    entry === undefined ? undefined : { ...entry, top: ignoredRoot };
  return {
    path,
    before: withRoot(isUndo ? placed : replaced),
    after: withRoot(isUndo ? replaced : placed),
    isApplied: !isUndo,
    unit: record?.unit,
  };
}

/** Why each path could not be changed, if the cause is not an edit here. */
function failuresOf({ damaged }: StagedContents, unplaced: Unplaced): Map<string, string> {
  const failures = new Map(damaged.map((path) => [path, DAMAGED_COPY]));
  for (const [path, code] of unplaced) {
    const wasEditedHere = code === false;
    if (!wasEditedHere) failures.set(path, `it can't be written here (${code})`);
  }
  return failures;
}

function reportFailures(report: Report, failures: ReadonlyMap<string, string>): void {
  for (const path of failures.keys()) report.conflicts.add(path);
  for (const why of new Set(failures.values())) {
    const affected = pathsWhere(failures, (reason) => reason === why);
    report.informIfAny(affected, (names) => `${names} stayed as it is, since ${why}`);
  }
}

function reportEditedSince(unshelving: Unshelving, states: States, paths: readonly string[]): void {
  const { report, job } = unshelving;
  const files = paths.filter(
    (path) => isFileOrLink(states.here.get(path)) || isFileOrLink(states.there.get(path)),
  );

  // An ignored file that was made again since then does not make the `undo` of a whole job fail.
  const undoesWholeJob = unshelving.isUndo && unshelving.paths === null;
  for (const path of files) {
    const isIgnoredFile =
      states.ignoredRootOf(path) !== null && states.here.get(path)?.kind !== 'folder';
    const isTolerated = undoesWholeJob && isIgnoredFile;
    if (!isTolerated) report.conflicts.add(path);
  }

  const hint = `${quotedCommand(`diff ${job}`)} shows the job's change`;
  report.informIfAny(files, (names) => `${names} changed here since, and stayed as it is: ${hint}`);
}
