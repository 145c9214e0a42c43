// Repeats one endpoint's renames on the other, so that a renamed folder is not sent again and keeps
// its unsynced files. A folder is renamed before the plan is made, and the round scans again. A
// file is renamed in place of a planned deletion and copy. A rename that this file skips is still
// synced, as a deletion and a copy. `pair` is the stored state of project and tree, and an entry's
// `top` is its topmost ignored folder.
import { bytesOfText } from '../../../util/index.ts';
import {
  afterRenames,
  isRespelling,
  type Moved,
  movedBy,
  movedEntry,
  type Rename,
  renamedFiles,
  renamedFolders,
  renamedPath,
} from '../../rules/round/renames.ts';
import {
  type MaybeEntry,
  FOLDER,
  foldersAbove,
  type EndpointName,
} from '../../rules/round/path-states.ts';
import { heldChanges } from '../../rules/round/held-changes.ts';
import { DecidedSecrets, classifySecret } from '../../../commands/rules/secret-files.ts';
import { isVirtualEnv } from '../../rules/sent-dependencies.ts';
import { fromDotName } from '../../rules/tool-config-files.ts';
import type { ScanRequest } from '../../thread/executor-interface.ts';
import type { ExclusionReason } from '../../../protocol/sync/file-entry.ts';
import { nameOf } from '../../../protocol/sync/tree-path.ts';
import { lstatOrNull, readIgnoreFile } from '../../files/byte-files.ts';
import { OWNER_READS } from '../../files/folder-modes.ts';
import type { StoredMap } from '../../files/stored-map.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import { Patterns } from '../../patterns/ignore-matcher.ts';
import { renameAll } from '../../endpoint/renamer.ts';
import {
  type Compared,
  type RoundParts,
  type Scans,
  type Situation,
  withheldIn,
} from '../situation.ts';
import { holdRulesOf } from './hold-changes.ts';
import { shelve } from './shelve-versions.ts';
import { Fetcher } from '../contents/fetcher.ts';
import type { ShelfWriter } from '../shelving/shelf-writer.ts';

/**
 * The protocol from which a node renames files in its trees. A mirror, which stands for an older
 * node, does not.
 */
const RENAMES_PROTOCOL = 4;

const canRenameThere = ({ request, tree }: RoundParts): boolean =>
  request.isMirror !== true && tree.speaks(RENAMES_PROTOCOL);

/** Finds out which renames an interrupted round has made. Call it before the scans are compared. */
export function recoverRenames(parts: RoundParts, scans: Scans): void {
  const { renaming } = parts.syncState.facts;
  if (renaming === undefined) return;
  const { entries, excluded } = scans[renaming.on];
  const has = (path: string): boolean => entries.has(path) || excluded.has(path);
  // A rename that is unclear is not agreed. The files at both names then count as new, so none is
  // deleted.
  const made = renaming.renames.filter(({ from, to }) => has(to) && !has(from));
  recordRenames(parts, made);
}

async function renameOn(
  parts: RoundParts,
  on: EndpointName,
  renames: readonly Rename[],
): Promise<Rename[]> {
  const { store, tree, syncState } = parts;
  if (renames.length === 0) return [];
  syncState.update({ renaming: { on, renames } });
  syncState.flush();
  const results =
    on === 'here'
      ? renameAll(store.project.root, null, 'theirs', store.scanner, renames)
      : await tree.rename(renames);
  const made = renames.filter((_, at) => results[at] === true);
  recordRenames(parts, made);
  return made;
}

/**
 * Renames the paths in the stored state. It can be repeated after a crash, since the old names are
 * removed last.
 */
function recordRenames({ store, syncState }: RoundParts, renames: readonly Rename[]): void {
  const rekey = <V>(map: StoredMap<V>, valueOf = (moved: Moved<V>): V => moved.value): void => {
    const all = movedBy(renames, map.all);
    for (const moved of all) map.set(moved.to, valueOf(moved));
    for (const { from } of all) map.set(from, null);
    map.flush();
  };
  rekey(syncState.agreed, movedEntry);
  for (const map of [
    syncState.pathsInDoubt,
    syncState.pending,
    syncState.timesToRaise,
    syncState.sentDuringJobs,
    store.provenance,
  ])
    rekey<unknown>(map);
  syncState.update({ renaming: undefined });
  syncState.flush();
}

/**
 * Turns planned deletions and copies into renames.
 * @returns the states afterwards, and the paths changed there
 */
export async function renameFiles(
  parts: RoundParts,
  situation: Situation,
  plan: ReadonlyMap<string, MaybeEntry>,
) {
  const { states, scans } = situation;
  // Secrets are not renamed but copied, since they have different permissions here and there.
  const isNoSecret = ({ from, to }: Rename): boolean =>
    !scans.here.secrets.has(from) && !scans.here.secrets.has(to);
  const found = (on: EndpointName): Rename[] =>
    states.lacksAgreedState ? [] : renamedFiles(states, plan, on).filter(isNoSecret);
  const inward = found('here');
  const outward = canRenameThere(parts) ? found('there') : [];
  const here = await renameOn(parts, 'here', inward);
  for (const { from, to } of here) {
    parts.report.notePlaced(from, states.here.get(from), undefined);
    parts.report.notePlaced(to, undefined, plan.get(to));
  }
  const there = await renameOn(parts, 'there', outward);
  const after = {
    ...states,
    here: afterRenames(states.here, here),
    there: afterRenames(states.there, there),
  };
  return { states: after, sent: there.flatMap(({ from, to }) => [from, to]) };
}

/**
 * Repeats the renames of folders, on one endpoint at a time.
 * @returns whether that has outdated the scans
 */
export async function renameFolders(
  parts: RoundParts,
  situation: Situation,
  shelfWriter: ShelfWriter,
): Promise<boolean> {
  const { states, isOnOtherBranch } = situation;
  if (states.lacksAgreedState || isOnOtherBranch) return false;
  const outward = canRenameThere(parts) ? renamedFolders(states, 'here') : [];
  const sent = await renameOn(parts, 'there', possibleRenames(parts, situation, 'there', outward));
  if (sent.length > 0) forceRebuild(parts, states, 'there', sent);
  if (sent.length > 0 || parts.request.kind !== 'full') return sent.length > 0;
  const unexposed = possibleRenames(parts, situation, 'here', renamedFolders(states, 'there'));
  const inward = await withoutHeldPaths(parts, situation, unexposed);
  const brought =
    inward.length === 0 ? [] : await bringFolders(parts, situation, inward, shelfWriter);
  forceRebuild(parts, states, 'here', brought);
  return brought.length > 0;
}

/**
 * Whether nothing but a rename can bring this change. A disk that takes both names for one would
 * put a copy into the old folder, if anything keeps that in being, and the next round would carry
 * the old name back.
 */
const isOnlyWay = ({ scans }: Situation, on: EndpointName, rename: Rename): boolean =>
  scans[on].foldsNames && isRespelling(rename);

/**
 * Keeps the renames that may be made on that endpoint. A notice names the others if no copy can
 * stand in for them.
 */
function possibleRenames(
  parts: RoundParts,
  situation: Situation,
  on: EndpointName,
  found: readonly Rename[],
): Rename[] {
  const possible = withoutExposedPaths(parts, situation, on, found);
  const refused = found.filter(
    (rename) => isOnlyWay(situation, on, rename) && !possible.includes(rename),
  );
  const where = on === 'here' ? 'here' : `on ${parts.request.nodeName}`;
  const why = 'it holds a repository, or files that are left out only under that spelling';
  parts.report.notifyOf(
    refused.map(({ from }) => from),
    (names) =>
      `${names} keeps its old spelling ${where}, and so on both sides, since ${why}: rename it on that disk`,
  );
  return possible;
}

const leavesOut = (here: ScanHere, path: string): boolean =>
  here.excluded.has(path) || here.leavesOut(path, true) || here.leavesOut(path, false);

/**
 * Whether an excluded path would still be kept back under its new name. The reason `option` is
 * `--exclude`.
 */
export function staysExcluded(
  here: ScanHere,
  { secrets }: ScanRequest,
  moved: Moved<ExclusionReason>,
): boolean {
  const { from, to, value: why } = moved;
  if (why === 'ignore_file' || why === 'option') return leavesOut(here, to);
  if (why !== 'secret') return why !== 'work_tree';
  const verdict = classifySecret(to, false);
  const decided = new DecidedSecrets(secrets);
  const isSent = (decided.ofName(to) ?? decided.ofFolders(to)) === 'send';
  return verdict !== 'plain' && verdict === classifySecret(from, true) && !isSent;
}

/**
 * Drops each rename after which an ignored or excluded path, such as a secret, would be synced
 * under its new name.
 */
function withoutExposedPaths(
  parts: RoundParts,
  situation: Situation,
  on: EndpointName,
  found: readonly Rename[],
): Rename[] {
  if (found.length === 0) return [];
  const { states, scans } = situation;
  const { here, there } = scans;
  const root = bytesOfText(parts.store.project.root);
  // The ignore files in a folder move with it.
  const staysIgnored = ({ from, to, by }: Moved<unknown>): boolean => {
    const own = new Patterns();
    for (const folder of foldersAbove(from).filter(({ length }) => length >= by.from.length))
      own.add(folder, readIgnoreFile(`${root}/${folder}/.gitignore`));
    if (here.ignoredRootOf(to, true) !== null || leavesOut(here, to)) return true;
    return own.match(from, true) || lstatOrNull(`${root}/${from}/.gitignore`) !== null;
  };
  const mayMove = (moved: Moved<ExclusionReason>): boolean => {
    if (moved.value !== 'cache' && moved.value !== 'dependency')
      return staysExcluded(here, parts.request.scan, moved);
    if (on === 'here') return staysIgnored(moved);
    // A Python virtual environment works at one path only, so it is not moved unless a job is
    // running.
    const wouldBreak =
      isVirtualEnv(moved.from) && there.running.length === 0 && !isOnlyWay(situation, on, moved);
    return leavesOut(here, moved.to) && !wouldBreak;
  };
  const rejected = new Set(
    movedBy(found, scans[on].excluded).flatMap((moved) => (mayMove(moved) ? [] : moved.by)),
  );
  for (const { from, to, value, by } of movedBy(found, states[on])) {
    const isFolder = value.kind === 'folder';
    const isExposed =
      value.top === from && !here.entries.has(to) && here.ignoredRootOf(to, isFolder) === null;
    const isLocked = isFolder && ((value.mode ?? OWNER_READS) & OWNER_READS) !== OWNER_READS;
    if (on === 'there' ? isExposed : isLocked) rejected.add(by);
  }
  const unsent =
    on === 'here' ? [...withheldIn(here, states.agreed)].filter(([, why]) => why === 'unsent') : [];
  for (const moved of movedBy(found, unsent)) if (!staysIgnored(moved)) rejected.add(moved.by);
  // Git's agreed state is stored by each repository's folder, so such a folder must not be renamed.
  const repositories = [...here.repositories, ...there.repositories].map(
    (folder) => [folder, true] as const,
  );
  for (const { by } of movedBy(found, repositories)) rejected.add(by);
  return found.filter((rename) => {
    const top = states.ignoredRootOf(rename.from);
    const isAlike = states.ignoredRootOf(rename.to) === (top && renamedPath(top, rename));
    const isPlain =
      top === null ||
      isOnlyWay(situation, on, rename) ||
      !(states.builds.has(top) || here.isInstalled(top));
    return isAlike && isPlain && !rejected.has(rename) && !scans[on].excluded.has(rename.to);
  });
}

/** Keeps only the renames in which no path would be held. Files that exist only here count, too. */
async function withoutHeldPaths(
  parts: RoundParts,
  situation: Situation,
  found: readonly Rename[],
): Promise<Rename[]> {
  if (found.length === 0) return [];
  const { states, scans } = situation;
  const unseen = [...scans.here.excluded.keys()].map((path) => [path, FOLDER] as const);
  const moved = movedBy(found, [...states.here, ...unseen]);
  const rules = await holdRulesOf(parts, situation);
  const heldOf = (
    there: Compared['there'],
    changed: ReadonlySet<string>,
    more: Partial<typeof rules>,
  ): string[] => [
    ...heldChanges({ ...states, there, changed }, { ...rules, ...more }).holdReasons.keys(),
  ];
  const arriving = new Map([
    ...states.there,
    ...moved.map(({ to, value }) => [to, value] as const),
  ]);
  const held = [
    ...heldOf(states.there, states.changed, {}),
    ...heldOf(arriving, new Set(moved.map(({ to }) => to)), { reasonToHoldAll: null }),
  ];
  const touched = new Set(held.flatMap((path) => [path, ...foldersAbove(path)]));
  // A source that gets a dot name may be a tool's settings. Its content must be checked, so it is
  // copied instead.
  const getsDotName = (to: string): boolean =>
    fromDotName(to) !== null && states.ignoredRootOf(to) === null;
  return found.filter((rename) => {
    const { from, to } = rename;
    // Programs here find the same files by either spelling, so what is held within the folder can
    // be held afterwards.
    if (isOnlyWay(situation, 'here', rename)) return !held.includes(from) && !held.includes(to);
    return !touched.has(from) && !touched.has(to) && !getsDotName(to);
  });
}

/**
 * Renames folders here. The shelf and the job's `changes` record each as deleted files and new
 * ones.
 */
async function bringFolders(
  parts: RoundParts,
  situation: Situation,
  found: readonly Rename[],
  shelfWriter: ShelfWriter,
) {
  const { store, syncState, report } = parts;
  const { here, there, agreed, changed } = situation.states;
  const moved = movedBy(found, here).filter(({ from }) => agreed.has(from) && changed.has(from));
  const newAbove = (renames: readonly Rename[]): string[] =>
    renames.flatMap(({ to }) => foldersAbove(to)).filter((folder) => !here.has(folder));
  const plan = new Map<string, MaybeEntry>(
    newAbove(found).map((folder) => [folder, there.get(folder)]),
  );
  // Ignored files need no copy on the shelf if the folder has sources, along with which `undo`
  // moves them.
  const withSources = new Set(
    moved.flatMap(({ value, by }) => (value.kind === 'file' && value.top === undefined ? by : [])),
  );
  for (const one of moved)
    if (one.value.top === undefined || !withSources.has(one.by))
      plan.set(one.from, undefined).set(one.to, movedEntry(one));
  const postponed = new Set<string>();
  const nothingElse = {
    holdReasons: new Map(),
    losers: [],
    units: new Map(),
    fetcher: new Fetcher(parts, here),
  };
  await shelve(parts, situation, { ...nothingElse, plan, postponed }, shelfWriter);
  const made = new Set(await renameOn(parts, 'here', found));
  shelfWriter.removeFromUndoSet(
    new Set(moved.flatMap(({ from, to, by }) => (made.has(by) ? [] : [from, to]))),
  );
  shelfWriter.addRenames([...made]);
  // Agree on the new parent folders as they are here, so that their modes there arrive as ordinary
  // changes.
  for (const [folder, entry] of await store.endpoint.entriesAt(newAbove([...made])))
    syncState.agreed.set(folder, entry);
  const done = moved
    .filter(({ by }) => made.has(by))
    .sort((one, other) => (one.from < other.from ? -1 : 1));
  for (const { from, value } of done.toReversed()) report.notePlaced(from, value, undefined);
  for (const { to, value } of done) report.notePlaced(to, undefined, value);
  return [...made];
}

/**
 * Marks renamed sources for new times (`renewed`), if an `unportable` (unsynced) build has a folder
 * of their name.
 */
function forceRebuild(
  { syncState }: RoundParts,
  states: Compared,
  on: EndpointName,
  made: readonly Rename[],
): void {
  if (states.unportable.size === 0 || made.length === 0) return;
  const built = [...states[on]].filter(
    ([, { kind, top }]) => kind === 'folder' && states.unportable.has(top ?? ''),
  );
  const names = new Set(built.map(([path]) => nameOf(path)));
  const stale = made.filter(({ to }) => names.has(nameOf(to)));
  for (const { to, value } of movedBy(stale, states[on]))
    if (value.top === undefined) syncState.timesToRaise.set(to, true);
}
