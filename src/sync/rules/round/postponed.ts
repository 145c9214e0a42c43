// Decides which paths of a round's plan (what each path is to hold afterwards) must wait for a later round, mostly
// because a program is writing to them. A "unit" is a build folder or a database: its files are placed all or none. An
// "outward" round runs while a job does: it sends edits there, and brings only logs home.
import { isWithin } from '../../../protocol/sync/tree-path.ts';
import type { Reconciled } from './reconcile.ts';
import type { EndpointName, States, AtomicUnits } from './path-states.ts';
import { foldersAbove, isLog, isSame, roleOf, withWholeUnits } from './path-states.ts';

/** Says whether the file there is new, or begins with the agreed content. */
type HasGrown = (path: string) => boolean;

/** Returns the `stuck` paths, which can't be placed now, plus their units and dependent paths above or below. */
export function postponedPaths(
  states: States,
  { plan }: Reconciled,
  units: AtomicUnits,
  stuck: readonly string[],
): Set<string> {
  const isPlanned = (path: string): boolean => plan.has(path);
  const left = new Set([...withWholeUnits(stuck.filter(isPlanned), units)].filter(isPlanned));
  // A folder stays as long as something in it does, and nothing is placed below a file or link that stays.
  const blocking = new Set<string>();
  for (const path of left) {
    const sides = [states.here.get(path), states.there.get(path)];
    if (sides.some((entry) => entry?.kind !== 'folder')) blocking.add(path);
    if (sides.every((entry) => entry === undefined)) continue;
    for (const folder of foldersAbove(path))
      if (plan.has(folder) && plan.get(folder)?.kind !== 'folder') left.add(folder);
  }
  if (blocking.size === 0) return left;
  for (const [path, entry] of plan) if (entry !== undefined && isWithin(path, blocking)) left.add(path);
  return left;
}

/**
 * Finds the paths that must wait since they, or a file of their unit, are open for writing. An open file is never
 * replaced. One that is open there comes home only if it was appended to, and is a source or a log outside of units.
 */
export function blockedWhileOpen(
  states: States,
  { plan }: Reconciled,
  units: AtomicUnits,
  open: Readonly<Record<EndpointName, Iterable<string>>>,
  hasGrown: HasGrown,
): string[] {
  const isReplaced = (side: EndpointName, path: string): boolean => !isSame(plan.get(path), states[side].get(path));
  const mayCome = (path: string): boolean => hasGrown(path) && roleOf(states, path) !== 'product' && !units.has(path);
  const isStuckThere = (path: string): boolean =>
    isReplaced('there', path) || (isReplaced('here', path) && !mayCome(path));
  return [
    ...[...withWholeUnits(open.here, units)].filter((path) => isReplaced('here', path)),
    ...[...withWholeUnits(open.there, units)].filter(isStuckThere),
  ];
}

/**
 * The paths that an outward round postpones: all but grown logs there, and what changed only here. Products are sent
 * only while nothing is being built there.
 * @param isBuilding products that stay there have changed since the last full round
 */
export function notOutward(states: States, reconciled: Reconciled, isBuilding: boolean, hasGrown: HasGrown): string[] {
  const { plan, losers } = reconciled;
  const { agreed, here, there } = states;
  const isChangedThere = (path: string): boolean => !isSame(there.get(path), agreed.get(path));
  const isGrownLog = (path: string): boolean =>
    isLog(path) && hasGrown(path) && isSame(here.get(path), agreed.get(path));
  const paths = [...plan.keys()];
  const logs = paths.filter((path) => isChangedThere(path) && isGrownLog(path));
  const newFolders = logs.flatMap(foldersAbove).filter((folder) => !agreed.has(folder) && !here.has(folder));
  const coming = new Set([...logs, ...newFolders]);
  const isQuiet = !isBuilding && paths.every((path) => isLog(path) || coming.has(path) || !isChangedThere(path));
  const left = paths.filter((path) => {
    if (coming.has(path) || isSame(here.get(path), there.get(path))) return false;
    if (isChangedThere(path) || !isSame(plan.get(path), here.get(path))) return true;
    return !isQuiet && roleOf(states, path) === 'product';
  });
  return [...left, ...losers.map(({ path }) => path)];
}
