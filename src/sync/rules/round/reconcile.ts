import { largestOf } from '../../../util/index.ts';
import type { FileEntry } from '../../../protocol/sync/file-entry.ts';
import { folderOf } from '../../../protocol/sync/tree-path.ts';
import { isBuildState } from '../machine-code.ts';
import { isFurtherName, isLinkHalfPlaced } from './hard-links.ts';
import {
  type AtomicUnit,
  type AtomicUnits,
  type EndpointName,
  entryAfter,
  fileOf,
  FOLDER,
  foldersAbove,
  hasSameContent,
  isFileOrLink,
  isSame,
  type MaybeEntry,
  pathsWhere,
  type Plan,
  type States,
  timeOf,
} from './path-states.ts';
import { otherEndpoint } from './renames.ts';

/**
 * Decides what both sides have after a round. `scopeOf` has said before which paths take part.
 * Afterwards `postponedPaths` leaves some of them to a later round, and `raiseSources` gives some
 * files later times.
 *
 * For each path the first row that fits holds. "Changed" means that the content or the kind is not
 * the agreed one.
 *
 * | here                | there               | both sides get                              | goes on the shelf |
 * |---------------------|---------------------|---------------------------------------------|-------------------|
 * | anything            | a held change       | what is here                                | the change        |
 * | anything            | a product prevails  | what is there (7)                           | what was here     |
 * | its unit is touched | and they clash (2)  | the whole unit of the side that wins        | the other, whole  |
 * | changed             | changed, and merges | the merged text (`mergeKindOf`) (6)         |                   |
 * | the same content    | the same content    | that, with the time that was changed (5)    |                   |
 * | changed or deleted  | not changed         | what is here                                |                   |
 * | not changed         | changed or deleted  | what is there                               |                   |
 * | `staysDeleted`      | changed             | nothing                                     | the change        |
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
 *    them. If both did, they come with the content. A link that a round has cut is made again. A
 *    folder takes its mode from there only if the mode has not changed here.
 * 4. Last, the folders above all that stays are made or kept. If a file took the place of such a
 *    folder, here decides: changes here keep their folder and the file there loses, while changes
 *    there lose against a file here.
 * 5. If both sides changed the time of one content, the later time holds.
 * 6. Two equal contents merge, too, if each side has appended the same lines: see
 *    `countOfEqualLines`.
 * 7. See `prevailingProducts`. The other paths of its build folder are decided one by one. What a
 *    tool here has written into that folder is kept for `undo`, and is no conflict.
 */

export interface ReconcileRules {
  readonly units: AtomicUnits;
  /** The paths whose change there is held on the shelf, as `heldChanges` finds them. */
  readonly holdReasons: Pick<ReadonlySet<string>, 'has'>;
  /** The products there that beat any change here. */
  readonly prevailing?: ReadonlySet<string>;
  /**
   * The side that wins a conflict at this path regardless of times. With null, the later change
   * wins.
   */
  readonly winnerAt: (path: string) => EndpointName | null;
  /** Whether the deletion of a file here beats a change there. */
  readonly staysDeleted?: (path: string) => boolean;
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

interface Draft extends Reconciled {
  readonly losers: Loser[];
}

export function reconcile(states: States, rules: ReconcileRules): Reconciled {
  const { agreed, here, there, changed } = states;
  const { plan, losers } = decideClashingUnits(states, rules);

  for (const path of changed) {
    if (plan.has(path)) continue;
    const versions = { agreed: agreed.get(path), here: here.get(path), there: there.get(path) };
    const { entry, lost } = decidePath(path, versions, rules);
    plan.set(path, rules.holdReasons.has(path) ? entry : withMendedLink(states, path, entry));
    if (lost !== undefined) losers.push({ path, entry: versions[lost], side: lost });
  }

  for (const path of pathsWithoutFolder(states, plan).sort())
    keepFoldersAbove(path, states, { plan, losers }, rules);
  return { plan, losers };
}

/** Plans the units that one side wins whole. The other's is shelved if it has its own content. */
function decideClashingUnits(states: States, rules: ReconcileRules): Draft {
  const plan = new Map<string, MaybeEntry>();
  const losers: Loser[] = [];

  for (const unit of new Set(rules.units.values())) {
    const members = unit.members.filter((path) => !rules.holdReasons.has(path));
    if (members.some((path) => rules.prevailing?.has(path))) continue;
    const winner = winnerOfUnit(states, { ...unit, members }, rules);
    if (winner === null) continue;

    const changedMembers = members.filter((path) => states.changed.has(path));
    for (const path of changedMembers) plan.set(path, states[winner].get(path));

    const loser = otherEndpoint(winner);
    if (!changedMembers.some((path) => hasOwnContent(states, loser, path))) continue;
    for (const path of members) losers.push({ path, entry: states[loser].get(path), side: loser });
  }
  return { plan, losers };
}

function hasOwnContent(states: States, side: EndpointName, path: string): boolean {
  const entry = states[side].get(path);
  return (
    isFileOrLink(entry) &&
    !hasSameContent(entry, states.agreed.get(path)) &&
    !hasSameContent(entry, states[otherEndpoint(side)].get(path))
  );
}

type Versions = Readonly<Record<'agreed' | EndpointName, MaybeEntry>>;

interface Decision {
  readonly entry: MaybeEntry;
  /** The side whose version goes on the shelf. */
  readonly lost?: EndpointName;
}

function decidePath(path: string, versions: Versions, rules: ReconcileRules): Decision {
  const { agreed, here, there } = versions;
  if (rules.holdReasons.has(path)) return { entry: here };
  if (here?.kind === 'folder' && there?.kind === 'folder') {
    const isUnchangedHere = agreed?.kind === 'folder' && here.mode === agreed.mode;
    return { entry: isUnchangedHere ? there : here };
  }

  const decision = decideContent(path, versions, rules);
  const entry = withChangedAttributes(decision.entry, versions);
  return entry === decision.entry ? decision : { ...decision, entry };
}

/** Takes a file's mode and hard link from the side that changed them: see note 3 of the table. */
function withChangedAttributes(entry: MaybeEntry, { agreed, here, there }: Versions): MaybeEntry {
  if (entry?.kind !== 'file' || agreed?.kind !== 'file') return entry;
  if (here?.kind !== 'file' || there?.kind !== 'file') return entry;

  const sourceOf = (attribute: 'mode' | 'twin'): FileEntry => {
    if (there[attribute] === agreed[attribute]) return here;
    if (here[attribute] === agreed[attribute]) return there;
    return entry;
  };
  const { mode } = sourceOf('mode');
  const { twin } = sourceOf('twin');
  return mode === entry.mode && twin === entry.twin ? entry : { ...entry, mode, twin };
}

function withMendedLink(states: States, path: string, entry: MaybeEntry): MaybeEntry {
  if (entry?.kind !== 'file' || !isLinkHalfPlaced(states, path)) return entry;
  return { ...entry, twin: fileOf(states.agreed.get(path))?.twin };
}

/** Of two equal contents, picks the one whose time was changed, or the later one if both were. */
function versionWithChangedTime({ agreed, here, there }: Versions): MaybeEntry {
  const hasAgreedTime = (entry: MaybeEntry): boolean =>
    agreed !== undefined && timeOf(entry) === timeOf(agreed);
  if (hasAgreedTime(there)) return here;
  if (hasAgreedTime(here)) return there;
  return timeOf(here) > timeOf(there) ? here : there;
}

function decideContent(
  path: string,
  { agreed, here, there }: Versions,
  rules: ReconcileRules,
): Decision {
  const merged = rules.merged.get(path);
  if (merged !== undefined) return { entry: merged };
  if (rules.prevailing?.has(path) === true) {
    const isOwnHere = [undefined, agreed, there].every((other) => !hasSameContent(here, other));
    return isOwnHere && !rules.units.has(path) ? { entry: there, lost: 'here' } : { entry: there };
  }
  if (hasSameContent(here, there))
    return { entry: versionWithChangedTime({ agreed, here, there }) };
  if (hasSameContent(there, agreed)) return { entry: here };
  if (hasSameContent(here, agreed)) return { entry: there };

  const isChangedFileGone = here === undefined && isFileOrLink(agreed) && isFileOrLink(there);
  if (isChangedFileGone && rules.staysDeleted?.(path)) return { entry: undefined, lost: 'there' };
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
  changesHere: readonly string[],
  changesThere: readonly string[],
): boolean {
  const differs = (path: string): boolean => !hasSameContent(here.get(path), there.get(path));
  const changedThere = new Set(changesThere);
  if (changesHere.some((path) => changedThere.has(path) && differs(path))) return true;

  const foldersWithBuildState = (paths: readonly string[]): string[] =>
    paths.filter((path) => isBuildState(path) && differs(path)).map((path) => `${folderOf(path)}/`);
  const foldersThere = foldersWithBuildState(changesThere);
  return foldersWithBuildState(changesHere).some((one) =>
    foldersThere.some((other) => one.startsWith(other) || other.startsWith(one)),
  );
}

/**
 * The side that wins a whole unit. It is null unless both changed the unit and clash, and with null
 * its paths are decided one by one.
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
  const changesHere = changedOn('here');
  const changesThere = changedOn('there');
  if (changesHere.length === 0 || changesThere.length === 0) return null;
  if (kind === 'build' && !buildsClash(states, changesHere, changesThere)) return null;

  const writtenHere = changesHere.filter((path) => isFileOrLink(states.here.get(path)));
  const writtenThere = changesThere.filter((path) => isFileOrLink(states.there.get(path)));
  if (writtenHere.length === 0 && writtenThere.length === 0) return null;
  if (writtenThere.length === 0) return 'here';
  if (writtenHere.length === 0) return 'there';

  // `winnerAt` goes by who made the change here (note 1), so only these paths are asked about.
  const winners = new Set(writtenHere.map(rules.winnerAt));
  if (winners.has('here')) return 'here';
  if (winners.has('there')) return 'there';

  const newestHere = largestOf(writtenHere.map((path) => timeOf(states.here.get(path))));
  const newestThere = largestOf(writtenThere.map((path) => timeOf(states.there.get(path))));
  return newestHere > newestThere ? 'here' : 'there';
}

/** The planned paths above which a folder would be missing after the round. */
function pathsWithoutFolder({ agreed }: States, plan: Plan): string[] {
  // Most paths lie in folders that stay anyway, and the next path mostly lies in the same one.
  let lastIntactFolder = '';

  return pathsWhere(plan, (entry, path) => {
    const parent = folderOf(path);
    if (entry === undefined || parent === lastIntactFolder) return false;

    const isIntact = foldersAbove(path).every(
      (folder) => entryAfter(plan, agreed, folder)?.kind === 'folder',
    );
    if (isIntact) lastIntactFolder = parent;
    return !isIntact;
  });
}

/**
 * Gives a planned path its parent folders. If a file has replaced one, here wins: see note 4 of the
 * table.
 */
function keepFoldersAbove(
  path: string,
  { agreed, here, there }: States,
  { plan, losers }: Draft,
  rules: ReconcileRules,
): void {
  const entry = plan.get(path);
  if (entry === undefined) return;
  const isWantedHere =
    isSame(entry, here.get(path)) &&
    (!isSame(entry, agreed.get(path)) || rules.holdReasons.has(path));

  for (const folder of foldersAbove(path).toReversed()) {
    const inItsPlace = entryAfter(plan, agreed, folder);
    if (inItsPlace?.kind === 'folder') continue;

    if (inItsPlace === undefined) {
      const versions = [here, there, agreed].map((side) => side.get(folder));
      plan.set(folder, versions.find((version) => version?.kind === 'folder') ?? FOLDER);
    } else if (isWantedHere && here.get(folder)?.kind === 'folder') {
      losers.push({ path: folder, entry: inItsPlace, side: 'there' });
      plan.set(folder, here.get(folder));
    } else {
      if (entry.kind !== 'folder')
        losers.push({ path, entry, side: there.has(path) ? 'there' : 'here' });
      plan.set(path, undefined);
      return;
    }
  }
}

/**
 * Deletions are placed from the deepest up, then folders from the top down, then files, the oldest
 * first. The further names of hard links come last, since each needs its file.
 */
export function inPlacingOrder(plan: Plan, fileOrder: 'by time' | 'by path' = 'by time'): string[] {
  const gone: string[] = [];
  const folders: string[] = [];
  const filesAndLinks: string[] = [];
  const furtherNames: string[] = [];
  for (const [path, entry] of plan) {
    if (entry === undefined) gone.push(path);
    else if (entry.kind === 'folder') folders.push(path);
    else if (isFurtherName(entry)) furtherNames.push(path);
    else filesAndLinks.push(path);
  }

  filesAndLinks.sort();
  if (fileOrder === 'by time')
    filesAndLinks.sort((one, other) => timeOf(plan.get(one)) - timeOf(plan.get(other)));
  return [...gone.sort().toReversed(), ...folders.sort(), ...filesAndLinks, ...furtherNames.sort()];
}
