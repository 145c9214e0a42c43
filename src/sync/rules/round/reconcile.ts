import type { FileEntry } from '../../../protocol/sync/file-entry.ts';
import { folderOf } from '../../../protocol/sync/tree-path.ts';
import { isBuildState } from '../machine-code.ts';
import {
  type MaybeEntry,
  FOLDER,
  foldersAbove,
  hasSameContent,
  isFileOrLink,
  isSame,
  largestOf,
  modeOf,
  pathsWhere,
  type EndpointName,
  type States,
  timeOf,
  type AtomicUnit,
  type AtomicUnits,
} from './path-states.ts';

/**
 * Decides what both sides have after a round. `scopeOf` has said before which paths take part.
 * Afterwards `postponedPaths` leaves some of them to a later round, and `raiseSources` gives some
 * files later times.
 *
 * For each path the first row that fits holds. "Changed" means that the content or the kind is not
 * the agreed one. A change "waits" if it is held. A "unit" is a build folder or a database. A
 * file's `twin` is a hard link to it.
 *
 * | here                | there               | both sides get                              | goes on the shelf |
 * |---------------------|---------------------|---------------------------------------------|-------------------|
 * | anything            | a change that waits | what is here                                | the change        |
 * | its unit is touched | and they clash (2)  | the whole unit of the side that wins        | the other, whole  |
 * | changed             | changed, and merges | the merged text (`mergeKindOf`) (6)         |                   |
 * | the same content    | the same content    | that, with the time that was changed (5)    |                   |
 * | changed or deleted  | not changed         | what is here                                |                   |
 * | not changed         | changed or deleted  | what is there                               |                   |
 * | deleted, or changed | changed, or deleted | what was changed                            |                   |
 * | a folder, or a file | a file, or a folder | the folder                                  | the file          |
 * | changed             | changed             | that of the side that wins                  | the other         |
 *
 * 1. Here wins if a person or a command here made the change. If another node made it, the later
 *    change wins, except that the second copy of a job beats the first. A link counts as a file
 *    that is older than all others.
 * 2. Any difference in a member touches a unit, even a new time. In a database, any two changes
 *    clash. In a build folder they do only as `buildsClash` says, since one program makes a build
 *    folder of a folder of results. A side that wrote beats one that only deleted, and if both only
 *    deleted, the other rows hold.
 * 3. If both sides have a file, its permission bits and hard links come from the side that changed
 *    them. If both did, they come with the content. A folder takes its mode from there only if the
 *    mode has not changed here.
 * 4. Last, the folders above all that stays are made or kept. If a file took the place of such a
 *    folder, here decides: changes here keep their folder and the file there loses, while changes
 *    there lose against a file here.
 * 5. If both sides changed the time of one content, the later time holds.
 * 6. Two equal contents merge, too, if each side has appended the same lines: see
 *    `countOfEqualLines`.
 */

export interface ReconcileRules {
  readonly units: AtomicUnits;
  /** The paths whose change there is held on the shelf, as `heldChanges` finds them. */
  readonly holdReasons: Pick<ReadonlySet<string>, 'has'>;
  /**
   * The side that wins a conflict at this path regardless of times. With null, the later change
   * wins.
   */
  readonly winnerAt: (path: string) => EndpointName | null;
  /** The results of merging the text files that both sides changed, by path. */
  readonly merged: ReadonlyMap<string, FileEntry>;
}

/**
 * A version that lost a conflict. For a member of a unit, `entry` may be undefined: that side
 * lacked the file.
 */
export interface Loser {
  readonly path: string;
  readonly entry: MaybeEntry;
  readonly side: EndpointName;
}

export interface Reconciled {
  /** What both sides are to have at each changed path. */
  readonly plan: Map<string, MaybeEntry>;
  readonly losers: readonly Loser[];
}

export function reconcile(states: States, rules: ReconcileRules): Reconciled {
  const { agreed, here, there, changed } = states;
  const plan = new Map<string, MaybeEntry>();
  const losers: Loser[] = [];
  for (const unit of new Set(rules.units.values())) {
    const members = unit.members.filter((path) => !rules.holdReasons.has(path));
    const winner = winnerOfUnit(states, { ...unit, members }, rules);
    if (winner === null) continue;
    for (const path of members) if (changed.has(path)) plan.set(path, states[winner].get(path));
    const side = winner === 'here' ? 'there' : 'here';
    const isLost = (path: string): boolean => {
      const entry = states[side].get(path);
      const isKnown =
        hasSameContent(entry, agreed.get(path)) || hasSameContent(entry, states[winner].get(path));
      return changed.has(path) && isFileOrLink(entry) && !isKnown;
    };
    if (members.some(isLost))
      for (const path of members) losers.push({ path, entry: states[side].get(path), side });
  }
  for (const path of changed) {
    if (plan.has(path)) continue;
    const versions = { agreed: agreed.get(path), here: here.get(path), there: there.get(path) };
    const { entry, lost } = decide(path, versions, rules);
    plan.set(path, entry);
    if (lost !== undefined) losers.push({ path, entry: versions[lost], side: lost });
  }
  keepFoldersAbove(states, plan, losers, rules);
  return { plan, losers };
}

type Versions = Readonly<Record<'agreed' | EndpointName, MaybeEntry>>;

interface Decision {
  readonly entry: MaybeEntry;
  readonly lost?: EndpointName;
}

function decide(path: string, versions: Versions, rules: ReconcileRules): Decision {
  const { agreed, here, there } = versions;
  if (rules.holdReasons.has(path)) return { entry: here };
  if (here?.kind === 'folder' && there?.kind === 'folder')
    return { entry: here.mode === modeOf(agreed) && agreed?.kind === 'folder' ? there : here };
  const decision = decideContent(path, versions, rules);
  const { entry } = decision;
  if (entry?.kind !== 'file' || here?.kind !== 'file' || there?.kind !== 'file') return decision;
  const pick = <K extends 'mode' | 'twin'>(key: K): FileEntry[K] => {
    if (agreed?.kind !== 'file') return entry[key];
    return there[key] === agreed[key]
      ? here[key]
      : here[key] === agreed[key]
        ? there[key]
        : entry[key];
  };
  const mode = pick('mode');
  const twin = pick('twin');
  return mode === entry.mode && twin === entry.twin
    ? decision
    : { ...decision, entry: { ...entry, mode, twin } };
}

function decideContent(
  path: string,
  { agreed, here, there }: Versions,
  rules: ReconcileRules,
): Decision {
  const merged = rules.merged.get(path);
  if (merged !== undefined) return { entry: merged };
  if (hasSameContent(here, there)) {
    const isChanged = (entry: MaybeEntry): boolean =>
      agreed === undefined || timeOf(entry) !== timeOf(agreed);
    return {
      entry: !isChanged(there) || (isChanged(here) && timeOf(here) > timeOf(there)) ? here : there,
    };
  }
  if (hasSameContent(there, agreed)) return { entry: here };
  if (hasSameContent(here, agreed)) return { entry: there };
  if (here === undefined || there === undefined) return { entry: here ?? there };
  if (here.kind === 'folder') return { entry: here, lost: 'there' };
  if (there.kind === 'folder') return { entry: there, lost: 'here' };
  const winner = rules.winnerAt(path) ?? (timeOf(here) > timeOf(there) ? 'here' : 'there');
  return winner === 'here' ? { entry: here, lost: 'there' } : { entry: there, lost: 'here' };
}

/**
 * Whether the sides came to different results in one file, or in build tools' state files in one or
 * nested folders.
 */
function buildsClash(
  { here, there }: States,
  mine: readonly string[],
  theirs: readonly string[],
): boolean {
  const differs = (path: string): boolean => !hasSameContent(here.get(path), there.get(path));
  const changedThere = new Set(theirs);
  if (mine.some((path) => changedThere.has(path) && differs(path))) return true;
  const treesOf = (paths: readonly string[]): string[] =>
    paths.filter((path) => isBuildState(path) && differs(path)).map((path) => `${folderOf(path)}/`);
  const others = treesOf(theirs);
  return treesOf(mine).some((one) =>
    others.some((other) => one.startsWith(other) || other.startsWith(one)),
  );
}

/**
 * The side that wins a whole unit; null unless both changed it and clash. Its paths are then
 * decided one by one.
 */
function winnerOfUnit(
  states: States,
  { kind, members }: AtomicUnit,
  rules: ReconcileRules,
): EndpointName | null {
  const changedOn = (side: EndpointName): string[] =>
    members.filter(
      (path) =>
        states.changed.has(path) && !isSame(states[side].get(path), states.agreed.get(path)),
    );
  const mine = changedOn('here');
  const theirs = changedOn('there');
  if (mine.length === 0 || theirs.length === 0) return null;
  if (kind === 'build' && !buildsClash(states, mine, theirs)) return null;
  const written = mine.filter((path) => isFileOrLink(states.here.get(path)));
  const writtenThere = theirs.filter((path) => isFileOrLink(states.there.get(path)));
  if (writtenThere.length === 0) return written.length === 0 ? null : 'here';
  if (written.length === 0) return 'there';
  const winners = new Set(written.map(rules.winnerAt));
  if (winners.has('here')) return 'here';
  const newest = (side: EndpointName, paths: string[]): number =>
    largestOf(paths.map((one) => timeOf(states[side].get(one))));
  return !winners.has('there') && newest('here', written) > newest('there', writtenThere)
    ? 'here'
    : 'there';
}

/**
 * Gives each planned path its parent folders. If a file has replaced one, here wins: see note 4 of
 * the table.
 */
function keepFoldersAbove(
  states: States,
  plan: Map<string, MaybeEntry>,
  losers: Loser[],
  rules: ReconcileRules,
): void {
  const { agreed, here, there } = states;
  const planned = (path: string): MaybeEntry => (plan.has(path) ? plan : agreed).get(path);
  // Most paths lie in folders that stay anyway, and the next path mostly lies in the same one.
  let sound = '';
  const endangered = pathsWhere(plan, (entry, path) => {
    const folder = folderOf(path);
    if (entry === undefined || folder === sound) return false;
    if (foldersAbove(path).some((one) => planned(one)?.kind !== 'folder')) return true;
    sound = folder;
    return false;
  });
  for (const path of endangered.sort()) {
    const entry = plan.get(path);
    if (entry === undefined) continue;
    const isMine =
      isSame(entry, here.get(path)) &&
      (!isSame(entry, agreed.get(path)) || rules.holdReasons.has(path));
    for (const folder of foldersAbove(path).toReversed()) {
      const over = planned(folder);
      if (over?.kind === 'folder') continue;
      const kept = [here, there, agreed]
        .map((side) => side.get(folder))
        .find((one) => one?.kind === 'folder');
      if (over === undefined) {
        plan.set(folder, kept ?? FOLDER);
      } else if (isMine && here.get(folder)?.kind === 'folder') {
        losers.push({ path: folder, entry: over, side: 'there' });
        plan.set(folder, kept);
      } else {
        if (entry.kind !== 'folder')
          losers.push({ path, entry, side: there.has(path) ? 'there' : 'here' });
        plan.set(path, undefined);
        break;
      }
    }
  }
}

/**
 * Deletions are placed from the deepest up, then folders from the top down, then files, the oldest
 * first.
 */
export function inPlacingOrder(
  plan: ReadonlyMap<string, MaybeEntry>,
  files: 'by time' | 'by path' = 'by time',
): string[] {
  const gone: string[] = [];
  const folders: string[] = [];
  const others: string[] = [];
  for (const [path, entry] of plan)
    (entry === undefined ? gone : entry.kind === 'folder' ? folders : others).push(path);
  others.sort();
  if (files === 'by time')
    others.sort((one, other) => timeOf(plan.get(one)) - timeOf(plan.get(other)));
  return [...gone.sort().toReversed(), ...folders.sort(), ...others];
}
