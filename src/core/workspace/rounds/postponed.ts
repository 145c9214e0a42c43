import { isWithin } from '../../../wire/tree-path.ts';
import type { Reconciled } from './reconcile.ts';
import { foldersAbove, isLog, isSame, roleOf, type States, type Unit } from './states.ts';

/** Decides which paths of a plan a round leaves alone. Their agreed state stays, so a later round comes to them. */

export interface PostponeRules {
  /** The round only brings edits to running jobs and their logs home. */
  readonly isOutward: boolean;
  /** Products that stay there were written since the last full round. */
  readonly isBuildingThere: boolean;
  readonly units: readonly Unit[];
  /** Files that changed while the round read them. */
  readonly unsteady: ReadonlySet<string>;
  /** Files that a process has open for writing. */
  readonly openHere: ReadonlySet<string>;
  readonly openThere: ReadonlySet<string>;
  /** Whether the file there is new, or begins with the agreed content. */
  readonly grewThere: (path: string) => boolean;
}

export function postponedPaths(states: States, reconciled: Reconciled, rules: PostponeRules): Set<string> {
  const { here, there } = states;
  const { plan } = reconciled;
  const left = rules.isOutward ? notOutward(states, reconciled, rules) : new Set<string>();
  for (const path of rules.unsteady) if (plan.has(path)) left.add(path);
  const [openHere, openThere] = [new Set(rules.openHere), new Set(rules.openThere)];
  const inUnit = new Set<string>();
  for (const { members } of rules.units) {
    for (const open of [openHere, openThere]) {
      if (members.some((path) => open.has(path))) for (const path of members) open.add(path);
    }
    for (const path of members) inUnit.add(path);
  }
  for (const path of openHere) if (plan.has(path) && !isSame(plan.get(path), here.get(path))) left.add(path);
  for (const path of openThere) {
    if (!plan.has(path)) continue;
    const mayCome = rules.grewThere(path) && roleOf(states, path) !== 'product' && !inUnit.has(path);
    const isUnchanged = isSame(there.get(path), here.get(path));
    if (!isSame(plan.get(path), there.get(path)) || !(mayCome || isUnchanged)) left.add(path);
  }
  for (const { members } of rules.units) {
    if (members.some((path) => left.has(path))) for (const path of members) if (plan.has(path)) left.add(path);
  }
  // A folder stays as long as something in it does, and nothing is placed below a file or link that stays.
  const blocking = new Set<string>();
  for (const path of left) {
    const sides = [here.get(path), there.get(path)];
    if (sides.some((entry) => entry?.kind !== 'folder')) blocking.add(path);
    if (sides.every((entry) => entry === undefined)) continue;
    for (const folder of foldersAbove(path))
      if (plan.has(folder) && plan.get(folder)?.kind !== 'folder') left.add(folder);
  }
  if (blocking.size === 0) return left;
  for (const [path, entry] of plan) if (entry !== undefined && isWithin(path, blocking)) left.add(path);
  return left;
}

/** What changed here alone goes there, products only while nothing is built there. Only grown logs come home. */
function notOutward(states: States, { plan, losers }: Reconciled, rules: PostponeRules): Set<string> {
  const { agreed, here, there } = states;
  const isChangedThere = (path: string): boolean => !isSame(there.get(path), agreed.get(path));
  const isGrownLog = (path: string): boolean =>
    isLog(path) && rules.grewThere(path) && isSame(here.get(path), agreed.get(path));
  const paths = [...plan.keys()];
  const logs = new Set(paths.filter((path) => isChangedThere(path) && isGrownLog(path)));
  const newFolders = [...logs].flatMap(foldersAbove).filter((folder) => !agreed.has(folder) && !here.has(folder));
  const coming = new Set([...logs, ...newFolders]);
  const isQuiet =
    !rules.isBuildingThere && paths.every((path) => isLog(path) || coming.has(path) || !isChangedThere(path));
  const left = paths.filter((path) => {
    if (coming.has(path) || isSame(here.get(path), there.get(path))) return false;
    if (isChangedThere(path) || !isSame(plan.get(path), here.get(path))) return true;
    return !isQuiet && roleOf(states, path) === 'product';
  });
  return new Set([...left, ...losers.map(({ path }) => path)].filter((path) => plan.has(path)));
}
