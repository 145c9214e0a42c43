// The second step of a round makes the plan, which says what each changed path is to hold
// afterwards. It finds the changes to hold (`waits`), reconciles the rest, merges conflicting
// texts, postpones files open for writing, fetches what comes home, and sets file times. The rules
// are in `../rules/round`; this file does their I/O. A "unit" is a build folder or a database,
// whose files go together. A "second copy" is a batch's duplicate of a slow job. `pair` is the
// stored state of project and tree, whose `pending` paths are changes that have yet to come home.
// An entry's `top` is its ignored root, and its `twin` a hard link to the same file.
import { mayHaveChangedSince } from '../../../platform/disk-clock.ts';
import type { FileEntry } from '../../../protocol/sync/file-entry.ts';
import {
  childPath,
  folderOf,
  isProtected,
  isWithin,
  nameOf,
} from '../../../protocol/sync/tree-path.ts';
import { RULES_CHARS_MAX } from '../../../protocol/sync/tree-session.ts';
import { bytesOfText, KIB, normalisedText } from '../../../util/index.ts';
import { lstatOrNull, readIgnoreFile } from '../../files/byte-files.ts';
import { isLfsPointer, lfsMatcher, mayBeLfsPointer } from '../../git/filters.ts';
import { mayChooseSentFiles } from '../../origin/project-settings.ts';
import { ignoreChange, onlyIgnoresMore } from '../../patterns/ignore-matcher.ts';
import { identifyingLockfiles, isDependencyFolder } from '../../rules/dependency-recipes.ts';
import { newestUnsyncedProduct } from '../../rules/round/carried-products.ts';
import {
  AHEAD_US_MAX,
  raisePastCaches,
  raiseSources,
  type TimeRules,
} from '../../rules/round/file-times.ts';
import {
  changedThere,
  heldChanges,
  type HeldChanges,
  type HoldRules,
  needsWarning,
  targetsOfProtectedLinks,
} from '../../rules/round/held-changes.ts';
import {
  countOfEqualLines,
  mergeKindOf,
  vanishedTexts,
  type Writing,
} from '../../rules/round/merge-kinds.ts';
import {
  type AtomicUnits,
  atomicUnitsOf,
  type EndpointName,
  fileOf,
  filesOf,
  foldersAbove,
  hasSameContent,
  isLog,
  isSame,
  largestOf,
  type MaybeEntry,
  pathsWhere,
  roleOf,
  timeOf,
  withWholeUnits,
} from '../../rules/round/path-states.ts';
import { blockedWhileOpen, notOutward, postponedPaths } from '../../rules/round/postponed.ts';
import { type Loser, reconcile, type Reconciled } from '../../rules/round/reconcile.ts';
import { classifyToolConfig, readsLikeSettings } from '../../rules/tool-config-files.ts';
import { IGNORE_FILE } from '../../scan/folder-contents.ts';
import type { RoundJob } from '../../thread/origin-interface.ts';
import { Fetcher, type Wanted } from '../contents/fetcher.ts';
import { mergeFile } from '../contents/merge-texts.ts';
import {
  type Compared,
  firstStartMs,
  provenanceOf,
  type RoundParts,
  type Scans,
  type Situation,
  withheldIn,
} from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { appendedAlike, reportEqualLines } from './equal-lines.ts';
import { comesAsHardLink } from './place-there.ts';

export interface Decided extends HeldChanges {
  /**
   * What each path is to hold on both endpoints after the round. The paths in `postponed` are not
   * in it.
   */
  readonly plan: Map<string, MaybeEntry>;
  /**
   * The paths that are postponed to a later round, for example because a file is `open` for
   * writing.
   */
  readonly postponed: Set<string>;
  readonly open: Readonly<Record<EndpointName, readonly string[]>>;
  readonly losers: readonly Loser[];
  /** The paths at which the plan has the changes of both sides. */
  readonly merged: Pick<ReadonlySet<string>, 'has'>;
  readonly units: AtomicUnits;
  readonly renewed: readonly string[];
  readonly fetcher: Fetcher;
}

export async function decide(parts: RoundParts, situation: Situation): Promise<Decided> {
  const { states, scans } = situation;
  const units: AtomicUnits = states.there.size === 0 ? new Map() : atomicUnitsOf(states);
  const fetcher = new Fetcher(parts, states.here);
  const waiting = await heldChangesOf(parts, situation, units, fetcher);
  const reconciled = await reconcileAndMerge(parts, situation, units, waiting, fetcher);
  const { plan, merged } = reconciled;
  const open = await openFiles(parts, situation, units, plan);
  const limitUs = (Date.now() + Math.max(0, scans.skewMs)) * 1000 + AHEAD_US_MAX;
  const staying = {
    here: newestUnsyncedProduct(states, 'here', limitUs),
    there: newestUnsyncedProduct(states, 'there', limitUs),
  };
  const isBuilding = staying.there > parts.syncState.facts.lastFullScanMs * 1000;
  const hasGrown = (path: string): boolean =>
    states.grewThere.has(path) ||
    (!states.agreed.has(path) && states.there.get(path)?.kind === 'file');
  const stuck = [
    ...(parts.request.kind === 'outward'
      ? notOutward(states, reconciled, isBuilding, hasGrown)
      : []),
    ...(parts.request.kind === 'outward' ? possibleBases(states, reconciled) : []),
    ...blockedWhileOpen(states, reconciled, units, open, hasGrown),
  ];
  const findPostponed = (): Set<string> =>
    postponedPaths(states, reconciled, units, [...stuck, ...states.unsteady], open.there);
  const losers = shelvedLosers(reconciled, units);
  const shelved = [
    ...waiting.holdReasons.keys(),
    ...losers.flatMap(({ path, side }) => (side === 'there' ? [path] : [])),
  ];
  const wanted = filesToFetch(parts, states, plan, shelved, findPostponed(), new Set(open.there));
  for (const path of await fetcher.fetch(wanted)) states.unsteady.add(path);
  const postponed = findPostponed();
  for (const path of postponed) plan.delete(path);
  const holdReasons = new Map([...waiting.holdReasons].filter(([path]) => !postponed.has(path)));
  const postponedProducts = [...postponed].filter((path) => roleOf(states, path) === 'product');
  staying.there = Math.max(
    staying.there,
    largestOf(postponedProducts.map((path) => timeOf(states.there.get(path)))),
  );
  const renewed = raiseTimes(parts, situation, plan, {
    staying,
    limitUs,
    withdrawn: new Set(holdReasons.keys()),
  });
  return {
    ...waiting,
    holdReasons,
    plan,
    postponed,
    open,
    losers,
    merged,
    units,
    renewed,
    fetcher,
  };
}

async function heldChangesOf(
  parts: RoundParts,
  situation: Situation,
  units: AtomicUnits,
  fetcher: Fetcher,
): Promise<HeldChanges> {
  const { states, jobs, git } = situation;
  if (changedThere(states).length === 0) return { holdReasons: new Map(), deleted: [] };
  const rules = {
    ...(await holdRulesOf(parts, situation)),
    ...(await checkContents(parts, situation, fetcher)),
    units,
    lostByLfs: await lostByLfs(parts, states, fetcher),
  };
  const waiting = heldChanges(states, rules);
  const held = [...waiting.holdReasons].filter(([, why]) => needsWarning(why) || why === 'lfs');
  if (held.length === 0) return waiting;
  // A commit that an earlier job brought home does not count as the user's, or it could approve a
  // dangerous file.
  const runsThings = held.some(([, why]) => why === 'runs things' || why === 'sends more');
  const sets = parts.store.shelf.all.filter(
    ([, { atMs }]) => runsThings || atMs > firstStartMs(jobs),
  );
  const cameHome = sets.flatMap(([, set]) =>
    set.git.flatMap(({ change, isApplied }) => (isApplied ? [change] : [])),
  );
  const heldEntries = new Map(held.map(([path]) => [path, states.there.get(path)]));
  return heldChanges(states, {
    ...rules,
    committed: await git.matchingUserCommits(heldEntries, cameHome),
  });
}

/**
 * Finds git-lfs files that have content here, but that the node turned into pointers or deleted
 * (not just moved).
 */
async function lostByLfs(
  { store }: RoundParts,
  states: Compared,
  fetcher: Fetcher,
): Promise<Set<string>> {
  const { here, there } = states;
  const isLikePointer = (entry: MaybeEntry): boolean =>
    entry?.kind === 'file' && mayBeLfsPointer(entry.size);
  const theirs = changedThere(states);
  const isInLfs = lfsMatcher(bytesOfText(store.project.root));
  const suspects = theirs
    .filter((path) => fileOf(here.get(path)) !== undefined && states.ignoredRootOf(path) === null)
    .filter((path) => (!there.has(path) || isLikePointer(there.get(path))) && isInLfs(path));
  if (suspects.length === 0) return new Set();
  await fetcher.fetch(filesOf(there, suspects));
  const arrived = new Set(theirs.map((path) => fileOf(there.get(path))?.hash));
  const isLost = (path: string): boolean =>
    there.has(path)
      ? isLfsPointer(fetcher.bytesOf(path))
      : !arrived.has(fileOf(states.agreed.get(path))?.hash ?? '');
  return new Set(suspects.filter(isLost));
}

export async function holdRulesOf(
  { store, syncState }: RoundParts,
  { states, jobs, reasonToHoldAll, isOnOtherBranch, scans: { here } }: Situation,
): Promise<HoldRules> {
  const { lastFullScanMs, mayHaveMissedChanges, deletions } = syncState.facts;
  const root = bytesOfText(store.project.root);
  const sinceMs = firstStartMs(jobs);
  // A round that trusted the file watcher (`mayHaveMissedChanges`) may have missed an older change,
  // such as one by `mmap`.
  const wasOverlooked = (path: string): boolean =>
    (fileOf(states.there.get(path))?.timeUs ?? Infinity) <= lastFullScanMs * 1000;
  // Hooks count even if their repository does not travel, and protected links even if the scan
  // leaves them out.
  const repositories = [
    '',
    ...here.foldersWithGit,
    ...here.treeRules.repositories.map(({ folder }) => folder),
  ];
  const unlisted = await store.endpoint.entriesAt(
    [...here.excluded.keys()].filter((path) => isProtected(path)),
  );
  const entries = unlisted.size === 0 ? here.entries : new Map([...here.entries, ...unlisted]);
  return {
    reasonToHoldAll,
    isOnOtherBranch,
    isInDoubt: states.isInDoubt,
    root,
    units: new Map(),
    pending: new Set([
      ...syncState.pending.all.keys(),
      ...(mayHaveMissedChanges ? [...states.changed].filter(wasOverlooked) : []),
    ]),
    pathsThatRun: new Set([
      ...(await store.git.pathsThatRun(repositories)),
      ...targetsOfProtectedLinks(entries, root),
    ]),
    named: new Set(jobs.flatMap(({ named }) => named)),
    removed: new Set(jobs.flatMap(({ removed }) => removed)),
    deletedBefore: deletions.reduce(
      (sum, { atMs, count }) => sum + (atMs > sinceMs ? count : 0),
      0,
    ),
    isOfJobs: (path) => (store.provenance.get(path)?.atMs ?? 0) > sinceMs,
  };
}

/**
 * Picks who wins a conflict. A local edit always does, and so does a second copy. Else (null) the
 * later one wins.
 */
function winnerOf(
  { request, store }: RoundParts,
  states: Compared,
): (path: string) => EndpointName | null {
  return (path) => {
    const made = provenanceOf(store, states, path);
    if (made === undefined || made.isSecondCopy === true) return 'here';
    return request.isSecondCopy ? 'there' : null;
  };
}

/**
 * Makes the plan, merges the texts that conflict, and makes the plan again. The merged texts are
 * staged.
 */
async function reconcileAndMerge(
  parts: RoundParts,
  situation: Situation,
  units: AtomicUnits,
  { holdReasons }: HeldChanges,
  fetcher: Fetcher,
) {
  const { request, store } = parts;
  const { states } = situation;
  const rules = {
    units,
    holdReasons,
    winnerAt: winnerOf(parts, states),
    merged: new Map<string, FileEntry>(),
  };
  const unmerged = { ...reconcile(states, rules), merged: rules.merged };
  if (request.kind === 'outward' || request.isSecondCopy || states.lacksAgreedState)
    return unmerged;
  const mayMerge = (path: string): boolean =>
    !units.has(path) &&
    !holdReasons.has(path) &&
    !states.unsteady.has(path) &&
    !provenanceOf(store, states, path)?.isSecondCopy;
  const writingAt = (path: string): Writing => writingOf(store, situation, path);
  const conflicting = unmerged.losers
    .map(({ path }) => path)
    .filter((path) => mayMerge(path) && mergeKindOf(states, path, writingAt(path)) !== null);
  const onBothSides = [...states.changed].filter(
    (path) => states.here.has(path) && states.there.has(path),
  );
  const alike = await appendedAlike(parts, states, onBothSides.filter(mayMerge), writingAt);
  const twice = alike.filter(
    (path) => countOfEqualLines(states, path, writingAt(path)) === 'twice',
  );
  const files = filesOf(states.there, [...conflicting, ...twice]);
  await fetcher.fetch(files);
  for (const { path } of files) {
    const there = fetcher.bytesOf(path);
    const both =
      there === null ? 'changed' : await mergeFile(store, states, path, there, writingAt(path));
    if (both === 'changed') states.unsteady.add(path);
    if (both === 'changed' || both === null) continue;
    rules.merged.set(path, both.entry);
    fetcher.put({ path, entry: both.entry }, both.text);
  }
  store.contents.flush();
  reportEqualLines(
    parts,
    alike.filter((path) => !states.unsteady.has(path)),
    rules.merged,
    writingAt,
  );
  return rules.merged.size === 0 ? unmerged : { ...unmerged, ...reconcile(states, rules) };
}

function writingOf(store: ProjectStore, { states, jobs }: Situation, path: string): Writing {
  const isFromJob = provenanceOf(store, states, path) !== undefined;
  for (const there of ['overwritten', 'appended'] as const)
    if (jobs.some(({ redirected }) => redirected?.[there].includes(path)))
      return { there, isFromJob };
  return { there: 'unknown', isFromJob };
}

/**
 * The agreed files that must stay agreed until a full round, since each may be the base of a
 * conflict at a new path.
 */
function possibleBases(states: Compared, { losers }: Reconciled): string[] {
  if (losers.every(({ path }) => states.agreed.has(path))) return [];
  return vanishedTexts(states).filter((path) => !states.here.has(path) && !states.there.has(path));
}

/** Asks each endpoint which of the files that the plan touches are open for writing. */
async function openFiles(
  { request, store, tree, syncState }: RoundParts,
  { states, scans, jobs }: Situation,
  units: AtomicUnits,
  plan: ReadonlyMap<string, MaybeEntry>,
): Promise<Decided['open']> {
  const isOutward = request.kind === 'outward';
  const isAskedHere = (entry: MaybeEntry, path: string): boolean =>
    !hasSameContent(entry, states.here.get(path)) && (!isOutward || isLog(path));
  const isAskedThere = (_: MaybeEntry, path: string): boolean => {
    const entry = states.there.get(path);
    if ((entry === undefined && !units.has(path)) || hasSameContent(states.here.get(path), entry))
      return false;
    return !isOutward || isSame(entry, states.agreed.get(path));
  };
  const toAsk = (side: EndpointName, isAsked: typeof isAskedHere): string[] =>
    [...withWholeUnits(pathsWhere(plan, isAsked), units)].filter(
      (path) => states[side].get(path)?.kind === 'file',
    );
  const isRunning = jobs.some(({ stage }) => stage === 'running') || scans.there.running.length > 0;
  const mayRun = isRunning || request.isThorough || syncState.pending.all.size > 0;
  const [here, there] = await Promise.all([
    store.endpoint.beingWritten(toAsk('here', isAskedHere)),
    tree.beingWritten(mayRun ? toAsk('there', isAskedThere) : []),
  ]);
  return { here, there };
}

/**
 * The losers of conflicts that go on the shelf. Of a build folder, only files that differ from the
 * winner's do.
 */
function shelvedLosers({ plan, losers }: Reconciled, units: AtomicUnits): Loser[] {
  return losers.filter(
    ({ path, entry }) =>
      units.get(path)?.kind !== 'build' ||
      (plan.has(path) && !hasSameContent(entry, plan.get(path))),
  );
}

/**
 * Lists the files to fetch before anything is placed: those that come home, and those that go on
 * the shelf.
 */
function filesToFetch(
  { store }: RoundParts,
  { agreed, here, there, grewThere, ignoredRootOf }: Compared,
  plan: ReadonlyMap<string, MaybeEntry>,
  shelved: readonly string[],
  postponed: ReadonlySet<string>,
  openThere: ReadonlySet<string>,
): Wanted[] {
  const wanted = new Map<string, Wanted>(filesOf(there, shelved).map((file) => [file.path, file]));
  // Appending would also change a hard link to the file, which may be a path that needs the user's
  // consent.
  const hasOtherName = (path: string): boolean =>
    fileOf(here.get(path))?.twin !== undefined ||
    [...here.values()].some((entry) => fileOf(entry)?.twin === path);
  for (const path of pathsWhere(
    plan,
    (planned, one) => planned?.kind === 'file' && there.has(one),
  )) {
    const planned = plan.get(path);
    const entry = fileOf(there.get(path));
    const mine = fileOf(here.get(path));
    if (entry === undefined || wanted.has(path) || !hasSameContent(planned, entry)) continue;
    if (hasSameContent(entry, mine) || comesAsHardLink(entry, plan, here)) continue;
    // A source is appended to in place only if its earlier content is kept, for `undo`.
    const isStream =
      ignoredRootOf(path) === null
        ? (isLog(path) || openThere.has(path)) && store.contents.has(mine?.hash ?? '')
        : isLog(path);
    const onlyGrew = grewThere.has(path) && hasSameContent(mine, agreed.get(path));
    const appends = isStream && mine !== undefined && onlyGrew && !hasOtherName(path);
    wanted.set(path, appends ? { path, entry, offset: mine.size } : { path, entry });
  }
  return [...wanted.values()].filter(({ path }) => !postponed.has(path));
}

/**
 * Gives sources in the plan later file times, so that build tools don't take outdated products for
 * up to date.
 */
function raiseTimes(
  parts: RoundParts,
  { states, jobs, scans }: Situation,
  plan: Map<string, MaybeEntry>,
  rules: Pick<TimeRules, 'staying' | 'limitUs' | 'withdrawn'>,
): readonly string[] {
  const { syncState, request } = parts;
  const winnerAt = winnerOf(parts, states);
  const endedMs = firstStartMs(jobs.filter(({ stage }) => stage !== 'running'));
  // `arrived` has when sources were sent while jobs ran, and `renewed` those that an earlier round
  // could not raise.
  const arrived = [...syncState.sentDuringJobs.all].filter(
    ([, atMs]) => request.kind === 'full' && atMs > endedMs,
  );
  const renewed = raiseSources(states, plan, {
    ...rules,
    isWritten: (path, side) =>
      mayHaveChangedSince(timeOf(states[side].get(path)) / 1000, syncState.facts.sinceMs[side]),
    isLocalEdit: (path) => winnerAt(path) === 'here',
    renewed: [...syncState.timesToRaise.all.keys()],
    arrived: arrived.map(([path]) => path),
  });
  const excluded = { here: scans.here.excluded, there: scans.there.excluded };
  raisePastCaches(states, plan, { ...rules, excluded, jobsSinceUs: firstStartMs(jobs) * 1000 });
  return renewed;
}

// For some changed files there, the content decides whether they are held. A job could edit
// `.meshworkignore` so that the next round sends a secret, or write a dot file that a tool here
// runs. So these files are fetched and read before the plan is made. A change "exposes" if a file
// that stays here now would be sent afterwards.

const SETTINGS_BYTES_MAX = 64 * KIB;
const RULE_FILES: ReadonlySet<string> = new Set(['.gitignore', IGNORE_FILE, '.meshwork.toml']);
const nameInAnyCase = (path: string): string => nameOf(path).toLowerCase();

async function checkContents(
  { store, request }: RoundParts,
  {
    states,
    jobs,
    scans: { here: scan },
  }: { states: Compared; jobs: readonly RoundJob[]; scans: Scans },
  fetcher: Fetcher,
): Promise<Pick<HoldRules, 'loosened' | 'readLikeSettings'>> {
  if (request.kind !== 'full') return {};
  const { here, there, agreed, ignoredRootOf } = states;
  const root = bytesOfText(store.project.root);
  const theirs = changedThere(states);
  const isUpTo = (bytes: number, path: string): boolean =>
    (fileOf(there.get(path))?.size ?? Infinity) <= bytes;
  const ruleFiles = theirs.filter(
    (path) => RULE_FILES.has(nameInAnyCase(path)) && !scan.isInstalled(ignoredRootOf(path) ?? ''),
  );
  const unclear = theirs.filter(
    (path) =>
      classifyToolConfig(path) === 'content' &&
      ignoredRootOf(path) === null &&
      isUpTo(SETTINGS_BYTES_MAX, path),
  );
  const wanted = filesOf(there, [
    ...unclear,
    ...ruleFiles.filter((path) => isUpTo(RULES_CHARS_MAX, path)),
  ]);
  // A file that could not be fetched counts as dangerous.
  const unread = new Set(wanted.length === 0 ? [] : await fetcher.fetch(wanted));
  const textThere = (path: string): string =>
    Buffer.from(fetcher.bytesOf(path) ?? []).toString('latin1');
  // Dependencies in a folder that the command removes with `rm -r` (`cleared`) go too, so they
  // can't be exposed.
  const cleared = new Set(jobs.flatMap((job) => job.cleared));
  const stays = (why: string, path: string): boolean =>
    why !== 'dependency' || !isWithin(path, cleared);
  const withheld = ruleFiles.length === 0 ? [] : pathsWhere(withheldIn(scan, agreed), stays);

  const effectOf = (path: string): 'exposes' | 'may expose' | null => {
    const folder = folderOf(path);
    const name = nameInAnyCase(path);
    const read = name === '.gitignore' ? String : normalisedText;
    const before = read(readIgnoreFile(`${root}/${path}`));
    const after = read(textThere(path));
    if (unread.has(path)) return 'exposes';
    if (name === '.meshwork.toml')
      return [before, after].some(mayChooseSentFiles) ? 'exposes' : null;
    const inside = withheld.filter((one) => folder === '' || one.startsWith(`${folder}/`));
    // Outside of git the file would make its folder a project, in which the rules of the folders
    // above don't hold.
    const beginsProject =
      name === IGNORE_FILE && store.project.kind === 'plain' && folder !== '' && !here.has(path);
    const changeAt = ignoreChange(folder, before, after);
    // A dependency folder that becomes ignored is sent whole, even files in it whose names look
    // like secrets.
    const opens = (above: string, change = changeAt(above, true)): boolean =>
      change < 0 ||
      (change > 0 && (isDependencyFolder(above) || identifyingLockfiles(above).length > 0));
    const isExposed = (one: string): boolean =>
      changeAt(one, lstatOrNull(`${root}/${one}`)?.isDirectory() === true) < 0 ||
      foldersAbove(one).some((above) => above.length > folder.length && opens(above));
    if (inside.some((one) => beginsProject || isExposed(one))) return 'exposes';
    const folderStays = folder === '' || there.has(folder);
    return name === IGNORE_FILE && folderStays && !onlyIgnoresMore(before, after)
      ? 'may expose'
      : null;
  };
  // Some folders count as dependencies only beside a lockfile, so a new lockfile could expose what
  // they hold.
  const locks = pathsWhere(scan.excluded, (why) => why === 'secret' || why === 'ignore_file')
    .flatMap(foldersAbove)
    .flatMap((above) =>
      ignoredRootOf(above) === null
        ? []
        : identifyingLockfiles(above).map((name) => childPath(folderOf(above), name)),
    )
    .filter((lock) => states.changed.has(lock) && !here.has(lock) && !agreed.has(lock));
  return {
    loosened: new Map([
      ...ruleFiles.map((path) => [path, effectOf(path)] as const),
      ...locks.map((lock) => [lock, 'exposes'] as const),
    ]),
    readLikeSettings: new Set(
      unclear.filter((path) => unread.has(path) || readsLikeSettings(textThere(path))),
    ),
  };
}
