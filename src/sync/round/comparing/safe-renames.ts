// Decides which renames of folders may be repeated on the other endpoint. A rename also moves what
// rounds leave out, so it could expose a secret, or get around the rules that hold changes.
import { DecidedSecrets } from '../../../commands/rules/secrets/secret-files.ts';
import {
  type Entry,
  type ExclusionReason,
  ignoredRootOfEntry,
} from '../../../protocol/sync/file-entry.ts';
import { bytesOfText } from '../../../util/index.ts';
import { lstatOrNull, readIgnoreFile } from '../../files/byte-files.ts';
import { OWNER_READS_FOLDER } from '../../files/folder-modes.ts';
import { Patterns } from '../../patterns/ignore-matcher.ts';
import { heldChanges } from '../../rules/round/held-changes.ts';
import { isRemadeByTool } from '../../rules/round/left-there.ts';
import {
  type EndpointName,
  FOLDER,
  foldersAbove,
  isSource,
  withFoldersAbove,
} from '../../rules/round/path-states.ts';
import {
  isRespelling,
  type Moved,
  movedBy,
  type Rename,
  renamedPath,
} from '../../rules/round/renames.ts';
import { isVirtualEnv } from '../../rules/sent-dependencies.ts';
import { fromDotName } from '../../rules/tool-config-files.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import type { ScanRequest } from '../../thread/executor-interface.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import type { Report } from '../notices/report.ts';
import type { Round } from '../running-round.ts';
import { type Situation, withheldIn } from '../situation.ts';
import { gatherHoldRules } from '../deciding/hold-changes.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { SyncState } from '../state/sync-state.ts';

/**
 * Whether nothing but a rename can bring this change. A disk that takes both names for one would
 * put a copy into the old folder, if anything keeps that in being, and the next round would carry
 * the old name back.
 */
const isRespellingOnFoldingDisk = (
  { scans }: Situation,
  on: EndpointName,
  rename: Rename,
): boolean => scans[on].foldsNames && isRespelling(rename);

/**
 * Keeps the renames that may be made on the endpoint `on`. A notice names the others if no copy can
 * stand in for them.
 */
export function safeRenames(
  round: Pick<Round, 'request' | 'store' | 'report'>,
  situation: Situation,
  on: EndpointName,
  renames: readonly Rename[],
): Rename[] {
  if (renames.length === 0) return [];

  const unsafeMoves =
    on === 'here'
      ? unsafeMovesHere(round.request, round.store, situation, renames)
      : unsafeMovesThere(round.request, situation, renames);
  const unsafe = new Set(
    [...unsafeMoves, ...movedRepositories(situation, renames)].map(({ rename }) => rename),
  );
  const safe = renames.filter(
    (rename) => !unsafe.has(rename) && mayFolderMove(situation, on, rename),
  );

  const refusedRespellings = renames.filter(
    (rename) => isRespellingOnFoldingDisk(situation, on, rename) && !safe.includes(rename),
  );
  reportOldSpellings(round.request, round.report, on, refusedRespellings);
  return safe;
}

function reportOldSpellings(
  request: RoundRequest,
  report: Report,
  on: EndpointName,
  renames: readonly Rename[],
): void {
  const where = on === 'here' ? 'here' : `on ${request.nodeName}`;
  const why = 'it holds a repository, or files that are left out only under that spelling';
  report.informIfAny(
    renames.map(({ from }) => from),
    (names) =>
      `${names} keeps its old spelling ${where}, and so on both sides, since ${why}: rename it on that disk`,
  );
}

/** Judges the renamed folder itself, whatever it holds. */
function mayFolderMove(situation: Situation, on: EndpointName, rename: Rename): boolean {
  const { states, scans } = situation;
  if (scans[on].excluded.has(rename.to)) return false;

  const ignoredRoot = states.ignoredRootOf(rename.from);
  if (ignoredRoot === null) return isSource(states, rename.to);
  if (states.ignoredRootOf(rename.to) !== renamedPath(ignoredRoot, rename)) return false;

  const isMadeByTool = states.builds.has(ignoredRoot) || scans.here.isDependencyFolder(ignoredRoot);
  return !isMadeByTool || isRespellingOnFoldingDisk(situation, on, rename);
}

/**
 * Finds the paths here that would be sent under their new names, and folders that can't be read.
 */
function unsafeMovesHere(
  request: RoundRequest,
  store: ProjectStore,
  { states, scans: { here } }: Situation,
  renames: readonly Rename[],
): Moved<unknown>[] {
  const staysWithheld = (move: Moved<ExclusionReason>): boolean =>
    isRemadeByTool(move.value)
      ? staysIgnored(store, here, move)
      : staysExcluded(here, request.scan, move);
  const isUnreadableFolder = (entry: Entry): boolean =>
    entry.kind === 'folder' &&
    entry.mode !== undefined &&
    (entry.mode & OWNER_READS_FOLDER) !== OWNER_READS_FOLDER;
  const unsentProducts = [...withheldIn(here, states.agreed)].filter(([, why]) => why === 'unsent');

  return [
    ...movedBy(renames, here.excluded).filter((move) => !staysWithheld(move)),
    ...movedBy(renames, states.here).filter(({ value }) => isUnreadableFolder(value)),
    ...movedBy(renames, unsentProducts).filter((move) => !staysIgnored(store, here, move)),
  ];
}

/** Finds the paths there that would come home under their new names, or cease to work. */
function unsafeMovesThere(
  request: RoundRequest,
  situation: Situation,
  renames: readonly Rename[],
): Moved<unknown>[] {
  const { here: originRules, there } = situation.scans;
  const mayExcludedPathMove = (move: Moved<ExclusionReason>): boolean => {
    const { value: whyExcluded } = move;
    if (!isRemadeByTool(whyExcluded)) return staysExcluded(originRules, request.scan, move);
    return leavesOut(originRules, move.to) && !mustStayAtItsPath(situation, move);
  };

  return [
    ...movedBy(renames, there.excluded).filter((move) => !mayExcludedPathMove(move)),
    ...movedBy(renames, situation.states.there).filter((move) => becomesSource(originRules, move)),
  ];
}

/**
 * A Python virtual environment works at one path only. It moves all the same where the rename may
 * be needed: by any job that runs in the tree, or for a new spelling.
 */
function mustStayAtItsPath(situation: Situation, move: Moved<ExclusionReason>): boolean {
  const mayNeedRename =
    situation.scans.there.running.length > 0 || isRespellingOnFoldingDisk(situation, 'there', move);
  return isVirtualEnv(move.from) && !mayNeedRename;
}

/** Whether an ignored file or folder of the tree would come home as a new source after the move. */
function becomesSource(here: ScanHere, { from, to, value: entry }: Moved<Entry>): boolean {
  const isIgnoredRoot = ignoredRootOfEntry(entry) === from;
  const isNewHere = !here.entries.has(to);
  return isIgnoredRoot && isNewHere && here.ignoredRootOf(to, entry.kind === 'folder') === null;
}

/**
 * Git's agreed state is stored by each repository's folder, so such a folder must not be renamed.
 */
function movedRepositories({ scans }: Situation, renames: readonly Rename[]): Moved<unknown>[] {
  const folders = [...scans.here.repositories, ...scans.there.repositories];
  return movedBy(
    renames,
    folders.map((folder) => [folder, true] as const),
  );
}

/** Whether the scan here leaves a path out, or would if it were a folder or a file. */
const leavesOut = (here: ScanHere, path: string): boolean =>
  here.excluded.has(path) || here.leavesOut(path, true) || here.leavesOut(path, false);

/** Whether an ignored path here would still be ignored or left out under its new name. */
function staysIgnored(
  store: ProjectStore,
  here: ScanHere,
  { from, to, rename }: Moved<unknown>,
): boolean {
  const root = bytesOfText(store.project.root);
  // The ignore files in a folder move with it.
  const movingFolders = foldersAbove(from).filter((folder) => folder.length >= rename.from.length);
  const movingPatterns = new Patterns();
  for (const folder of movingFolders)
    movingPatterns.add(folder, readIgnoreFile(`${root}/${folder}/.gitignore`));

  const isFolder = true;
  if (here.ignoredRootOf(to, isFolder) !== null || leavesOut(here, to)) return true;
  if (movingPatterns.match(from, isFolder)) return true;

  const hasOwnIgnoreFile = lstatOrNull(`${root}/${from}/.gitignore`) !== null;
  return hasOwnIgnoreFile;
}

/** Whether an excluded path would still be kept back under its new name. */
export function staysExcluded(
  here: ScanHere,
  { secrets }: ScanRequest,
  { from, to, value: why }: Moved<ExclusionReason>,
): boolean {
  const isExcludedByPattern = why === 'ignore_file' || why === 'option';
  if (isExcludedByPattern) return leavesOut(here, to);
  if (why === 'work_tree') return false;
  if (why !== 'secret') return true;

  const choices = new DecidedSecrets(secrets);
  const isSentByChoice = (choices.ofName(to) ?? choices.ofFolders(to)) === 'send';
  return !isSentByChoice && here.isSecretIfMoved(from, to);
}

/** Keeps the renames that can't bring a file into use here without the user's consent. */
export async function renamesThatBypassNoHold(
  store: ProjectStore,
  syncState: SyncState,
  situation: Situation,
  renames: readonly Rename[],
): Promise<Rename[]> {
  if (renames.length === 0) return [];

  const held = await heldPathsIfRenamed(store, syncState, situation, renames);
  const atOrAboveHeld = new Set(held.flatMap(withFoldersAbove));
  const isHeld = (path: string): boolean => held.includes(path);
  const isOrContainsHeld = (path: string): boolean => atOrAboveHeld.has(path);

  return renames.filter((rename) => {
    const { from, to } = rename;
    // Programs here find the same files by either spelling, so the rename exposes nothing. Changes
    // within the folder are still held by the steps that follow.
    if (isRespellingOnFoldingDisk(situation, 'here', rename)) return !isHeld(from) && !isHeld(to);
    if (isOrContainsHeld(from) || isOrContainsHeld(to)) return false;

    // A source at or below a dot name may be a tool's settings. Its content must be checked, so it
    // is copied instead.
    const movesToDotName = fromDotName(to) !== null;
    return !(movesToDotName && isSource(situation.states, to));
  });
}

/**
 * The paths that are held anyway, and those that would be if all that these renames move here came
 * from the tree. So files that exist only here count, too.
 */
async function heldPathsIfRenamed(
  store: ProjectStore,
  syncState: SyncState,
  situation: Situation,
  renames: readonly Rename[],
): Promise<string[]> {
  const { states, scans } = situation;
  const unlisted = [...scans.here.excluded.keys()].map((path) => [path, FOLDER] as const);
  const moves = movedBy(renames, [...states.here, ...unlisted]);
  const asIfFromTree = {
    ...states,
    there: new Map([...states.there, ...moves.map(({ to, value }) => [to, value] as const)]),
    changed: new Set(moves.map(({ to }) => to)),
  };

  const rules = await gatherHoldRules(store, syncState, situation);
  return [
    ...heldChanges(states, rules).holdReasons.keys(),
    ...heldChanges(asIfFromTree, { ...rules, reasonToHoldAll: null }).holdReasons.keys(),
  ];
}
