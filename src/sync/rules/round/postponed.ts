// Decides which paths of a plan must wait for a later round, mostly because a program is writing to
// them. A mix of two versions of a build folder or a database would be damaged. So a file that
// waits keeps others of its unit waiting, but no more than it must: a test runner has its log open
// in the build folder for as long as it runs.
import { isWithin } from '../../../protocol/sync/tree-path.ts';
import { isBuildState } from '../machine-code.ts';
import { hardLinksIn } from './hard-links.ts';
import {
  type AtomicUnit,
  type AtomicUnits,
  databaseFilesOf,
  type EndpointName,
  foldersAbove,
  isLog,
  isSame,
  isSource,
  type Plan,
  roleOf,
  type States,
} from './path-states.ts';
import type { Reconciled } from './reconcile.ts';

/** Says whether the file there may come home as it grows, and is new or has only grown. */
type HasGrown = (path: string) => boolean;

/**
 * Returns the `stuck` paths, which can't be placed now, plus what waits with them in their units,
 * above or below.
 * @param openThere the files that a program there has open for writing
 */
export function postponedPaths(
  states: States,
  { plan }: Reconciled,
  units: AtomicUnits,
  stuck: readonly string[],
  openThere: readonly string[] = [],
): Set<string> {
  const isPlanned = (path: string): boolean => plan.has(path);
  const waiting = withWaitingMembers(states, plan, units, stuck.filter(isPlanned), openThere);
  return withPathsAboveAndBelow(states, plan, waiting.filter(isPlanned));
}

/**
 * A folder stays as long as something in it does, and nothing is placed below a file or link that
 * stays.
 */
function withPathsAboveAndBelow(
  states: States,
  plan: Plan,
  waiting: readonly string[],
): Set<string> {
  const postponed = new Set(waiting);
  const blocking = new Set<string>();
  for (const path of postponed) {
    const sides = [states.here.get(path), states.there.get(path)];
    const isFolderOnBothSides = sides.every((entry) => entry?.kind === 'folder');
    if (!isFolderOnBothSides) blocking.add(path);
    if (sides.every((entry) => entry === undefined)) continue;
    for (const folder of foldersAbove(path)) {
      const isRemovedOrReplaced = plan.has(folder) && plan.get(folder)?.kind !== 'folder';
      if (isRemovedOrReplaced) postponed.add(folder);
    }
  }

  if (blocking.size === 0) return postponed;
  for (const [path, entry] of plan)
    if (entry !== undefined && isWithin(path, blocking)) postponed.add(path);
  return postponed;
}

/**
 * Adds the files that wait with the stuck ones. For each stuck file of a unit, the first row that
 * fits holds.
 *
 * | the file                                                      | with it wait                        |
 * |---------------------------------------------------------------|-------------------------------------|
 * | belongs to a database, or is the state of a build tool        | all files of its unit               |
 * | was changed here, or is to be replaced there                  | all files of its build folder       |
 * | is in use there: its program has not finished it              | none                                |
 * | is a finished change there that can't come home at the moment | the other changes that are to come  |
 */
function withWaitingMembers(
  states: States,
  plan: Reconciled['plan'],
  units: AtomicUnits,
  stuck: readonly string[],
  openThere: readonly string[],
): string[] {
  const isPlannedAsThere = (path: string): boolean =>
    isSame(plan.get(path), states.there.get(path));
  const isUnchangedHere = (path: string): boolean =>
    isSame(states.here.get(path), states.agreed.get(path));

  const inUse = filesInUse(openThere, units);
  const waitingWhole = new Set<AtomicUnit>();
  const waitingToComeHome = new Set<AtomicUnit>();
  for (const path of stuck) {
    const unit = units.get(path);
    if (unit === undefined) continue;
    if (needsWholeUnit(path, unit) || !isPlannedAsThere(path) || !isUnchangedHere(path))
      waitingWhole.add(unit);
    else if (!inUse.has(path)) waitingToComeHome.add(unit);
  }
  return [
    ...stuck,
    ...[...waitingWhole].flatMap(({ members }) => members),
    ...[...waitingToComeHome].flatMap(({ members }) => members.filter(isPlannedAsThere)),
  ];
}

/** A build tool's state describes all of its folder, as a journal does its database. */
const needsWholeUnit = (path: string, { kind }: AtomicUnit): boolean =>
  kind === 'database' || isBuildState(path);

/** The open files, and those that the programs which hold them may write at any moment. */
function filesInUse(open: Iterable<string>, units: AtomicUnits): Set<string> {
  const inUse = new Set<string>();
  for (const path of open) {
    const unit = units.get(path);
    inUse.add(path);
    if (unit === undefined) continue;
    // A database in a build folder is no unit of its own.
    for (const one of needsWholeUnit(path, unit) ? unit.members : databaseFilesOf(path))
      if (units.has(one)) inUse.add(one);
  }
  return inUse;
}

/**
 * Finds the paths that must wait since a program has them, or their database or build, in use. An
 * open file is never replaced. One that is open there comes home only if it has grown, and
 * belongs to no unit.
 */
export function blockedWhileOpen(
  states: States,
  { plan }: Reconciled,
  units: AtomicUnits,
  open: Readonly<Record<EndpointName, Iterable<string>>>,
  hasGrown: HasGrown,
): string[] {
  const isReplaced = (side: EndpointName, path: string): boolean =>
    !isSame(plan.get(path), states[side].get(path));
  const mayComeHomeOpen = (path: string): boolean => hasGrown(path) && !units.has(path);
  const isStuckThere = (path: string): boolean =>
    isReplaced('there', path) || (isReplaced('here', path) && !mayComeHomeOpen(path));
  return [
    ...[...filesInUse(open.here, units)].filter((path) => isReplaced('here', path)),
    ...[...filesInUse(open.there, units)].filter(isStuckThere),
  ];
}

/**
 * The paths that an outward round postpones: all but grown logs there, the `earlyFolders`, and what
 * changed only here. Products are sent only while nothing is being built there, unless they are
 * names of a source.
 * @param isBuilding products that stay there have changed since the last full round
 */
export function notOutward(
  states: States,
  reconciled: Reconciled,
  isBuilding: boolean,
  hasGrown: HasGrown,
  earlyFolders: readonly string[],
): string[] {
  const { plan, losers } = reconciled;
  const { agreed, here, there } = states;
  const isChangedThere = (path: string): boolean => !isSame(there.get(path), agreed.get(path));
  const isGrownLog = (path: string): boolean =>
    isLog(path) && hasGrown(path) && isSame(here.get(path), agreed.get(path));

  const paths = [...plan.keys()];
  const logs = paths.filter((path) => isChangedThere(path) && isGrownLog(path));
  const newFolders = [...logs, ...earlyFolders]
    .flatMap(foldersAbove)
    .filter((folder) => !agreed.has(folder) && !here.has(folder));
  const comingHome = new Set([...logs, ...earlyFolders, ...newFolders]);

  const maySendProducts =
    !isBuilding &&
    paths.every((path) => isLog(path) || comingHome.has(path) || !isChangedThere(path));
  const namesOfSources = new Set(
    hardLinksIn(there).flatMap((names) =>
      names.some((one) => isSource(states, one)) ? names : [],
    ),
  );
  const postponed = paths.filter((path) => {
    if (comingHome.has(path) || isSame(here.get(path), there.get(path))) return false;
    if (isChangedThere(path) || !isSame(plan.get(path), here.get(path))) return true;
    return !maySendProducts && roleOf(states, path) === 'product' && !namesOfSources.has(path);
  });

  return [...postponed, ...losers.map(({ path }) => path)];
}
