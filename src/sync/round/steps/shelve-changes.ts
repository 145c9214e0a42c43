// The steps of a round that change this machine. `shelve` first saves all that would otherwise be
// lost: held changes (`waits`), the losers of conflicts, and the files about to be replaced.
// `placeHere` then writes the plan into the project. A "unit" is a build folder or a database, kept
// whole. An entry's `top` is its topmost ignored folder. `provenance` has the hashes of the files
// here that came from a node. A "second copy" duplicates a slow job.
import { TEXT_BYTES_MAX } from '../../rules/round/merge-kinds.ts';
import {
  fileOf,
  filesOf,
  foldersAbove,
  foldersAboveAll,
  hasSameContent,
  isEquivalent,
  isFileOrLink,
  isLog,
  isNewFolderMode,
  isSame,
  type MaybeEntry,
  pathsWhere,
  type EndpointName,
  sizeOf,
  withWholeUnits,
} from '../../rules/round/path-states.ts';
import { recordOf } from '../../rules/tool-caches.ts';
import type { Placed, Placing } from '../../../protocol/sync/tree-calls.ts';
import { hashOf } from '../../files/file-content.ts';
import type { GitRound } from '../../repository/git-round.ts';
import type { ShelfFile } from '../../shelf/shelf.ts';
import { placeOn, removeIfEmpty, type WhyExpendable } from '../../endpoint/only-copy.ts';
import { provenanceOf, type RoundParts, type Situation } from '../situation.ts';
import { SECRET_MODE } from './compare.ts';
import type { Decided } from './decide.ts';
import type { Intent } from '../state/intention-log.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { clearRemovedHere } from './removed-folders.ts';
import type { ShelfWriter } from '../shelving/shelf-writer.ts';
import { backUpHere } from '../contents/agreed-texts.ts';
import type { Entries, Entry } from '../../../protocol/sync/file-entry.ts';
import { isWithin } from '../../../protocol/sync/tree-path.ts';
import { inPlacingOrder } from '../../rules/round/reconcile.ts';
import { NO_BYTES } from '../../endpoint/call-frame.ts';
import { intendedCall, type Purpose } from '../state/intentions.ts';
import type { Report } from '../notices/report.ts';

const LINK_MODE = 0o120_000;

/**
 * Shelves held changes, losers of conflicts, and files to be replaced here. What can't be stored is
 * postponed.
 * @param kept which replaced files are kept for `undo`: those that somebody may have made here, or
 *   all
 */
export async function shelve(
  parts: RoundParts,
  situation: Situation,
  decided: Pick<Decided, 'plan' | 'holdReasons' | 'losers' | 'fetcher' | 'units' | 'postponed'>,
  shelfWriter: ShelfWriter,
  kept: 'own work' | 'all' = 'own work',
): Promise<void> {
  const { store, request } = parts;
  const { states, jobs, git } = situation;
  const { plan, holdReasons, losers, fetcher, units, postponed } = decided;
  const fileAt = (
    path: string,
    before: MaybeEntry,
    after: MaybeEntry,
    isApplied = false,
  ): ShelfFile => {
    const top = states.ignoredRootOf(path) ?? undefined;
    const unit = units.get(path);
    const marked = { before: before && { ...before, top }, after: after && { ...after, top } };
    return { path, ...marked, isApplied, unit: unit && { name: unit.name, kind: unit.kind } };
  };
  const lostOn = (side: EndpointName): string[] =>
    losers.flatMap((one) => (one.side === side && !postponed.has(one.path) ? [one.path] : []));
  const isReplacedFile = (planned: MaybeEntry, path: string): boolean =>
    isFileOrLink(states.here.get(path)) && !isEquivalent(planned, states.here.get(path));
  const replaced = pathsWhere(
    plan,
    (planned, path) =>
      (kept === 'all' && isReplacedFile(planned, path)) ||
      isRecorded(parts, situation, planned, path),
  );
  const inDatabases = replaced.filter((path) => units.get(path)?.kind === 'database');
  const recorded = new Set([
    ...replaced,
    ...withWholeUnits(inDatabases, units),
    ...inTheWayOfUndo(plan, replaced, states.here),
  ]);
  for (const file of filesOf(states.there, [...holdReasons.keys(), ...lostOn('there')]))
    fetcher.keep(file);
  const unkept = await backUpHere(
    store,
    filesOf(states.here, new Set([...recorded, ...lostOn('here')])),
  );
  for (const path of unkept) states.unsteady.add(path);
  for (const path of withWholeUnits(unkept, units)) if (plan.delete(path)) postponed.add(path);

  const onOtherBranch = pathsWhere(holdReasons, (why) => why === 'another branch');
  const committed = await committedOf(parts, git, onOtherBranch);
  for (const why of new Set(holdReasons.values())) {
    const files = pathsWhere(holdReasons, (reason) => reason === why).flatMap((path) => {
      const hasNoBase = states.lacksAgreedState || states.isInDoubt(path);
      const before = (
        committed.has(path) ? committed : hasNoBase ? states.here : states.agreed
      ).get(path);
      const after = states.there.get(path);
      const isCommitted = committed.has(path) && hasSameContent(before, after);
      const isCommitsFolder =
        committed.size > 0 &&
        !isFileOrLink(before) &&
        !isFileOrLink(after) &&
        !isNewFolderMode(before, after);
      return isCommitted || isCommitsFolder ? [] : [fileAt(path, before, after)];
    });
    shelfWriter.add(why, shelfWriter.notYetShelved(why, files));
  }

  const final = (path: string): MaybeEntry => (plan.has(path) ? plan : states.here).get(path);
  const hasCut = jobs.some(({ stage }) => stage === 'interrupted');
  const lost = losers
    .filter(({ path }) => !postponed.has(path))
    .map(({ path, entry, side }) => {
      const isFirstCopy =
        request.isSecondCopy ||
        (hasCut && provenanceOf(store, states, path)?.isSecondCopy === true);
      shelfWriter.losses.set(path, isFirstCopy ? 'first copy' : side);
      return fileAt(path, final(path), entry);
    });
  shelfWriter.add('conflict', lost);
  const real = (path: string, entry: MaybeEntry): MaybeEntry =>
    withRealMode(situation, path, entry);
  const record = [...recorded]
    .filter((path) => !postponed.has(path))
    .map((path) => fileAt(path, real(path, states.here.get(path)), real(path, final(path)), true));
  shelfWriter.add('came home', record);
}

/**
 * Whether a change is recorded for `undo`. All changes of sources and of folders' modes are. So is
 * the change of an ignored file that was made here, unless the file is built, a tool's record or a
 * log that grew.
 */
function isRecorded(
  { store, syncState }: RoundParts,
  { states }: Situation,
  planned: MaybeEntry,
  path: string,
): boolean {
  const mine = states.here.get(path);
  if (isEquivalent(planned, mine)) return false;
  const top = states.ignoredRootOf(path);
  if (top === null || isNewFolderMode(mine, planned)) return true;
  if (!isFileOrLink(mine) || (isLog(path) && states.grewThere.has(path))) return false;
  // One binary makes any folder count as a build folder, so small files that vanish from it may be
  // somebody's work.
  const isBuilt =
    states.builds.has(top) &&
    !isLog(path) &&
    (planned !== undefined || sizeOf(mine) > TEXT_BYTES_MAX);
  // A file that differs from the agreed one, as one that `--out` replaces, was never on the node,
  // so it is recorded.
  if ((isBuilt || recordOf(path) !== null) && hasSameContent(mine, syncState.agreed.get(path)))
    return false;
  return mine?.kind === 'link' || store.provenance.get(path)?.hash !== fileOf(mine)?.hash;
}

/**
 * `undo` leaves new products where they are. But a file or link can't come back while a folder with
 * products is in its place, and a folder's files can't while a product is. So these are recorded
 * with the paths that they replace.
 */
function inTheWayOfUndo(
  plan: ReadonlyMap<string, MaybeEntry>,
  replaced: readonly string[],
  here: Entries,
): string[] {
  const nowFolders = new Set(
    replaced.filter((path) => isFileOrLink(here.get(path)) && plan.get(path)?.kind === 'folder'),
  );
  const below =
    nowFolders.size === 0 ? [] : pathsWhere(plan, (_, path) => isWithin(path, nowFolders));
  const above = [...foldersAboveAll(replaced)].filter((folder) => isFileOrLink(plan.get(folder)));
  return [...below, ...above];
}

/**
 * Reads these paths from the node's commits. The commits come home to their branch, so only later
 * edits are held.
 */
async function committedOf(
  { store }: RoundParts,
  git: GitRound,
  paths: readonly string[],
): Promise<Map<string, MaybeEntry>> {
  const entries = new Map<string, MaybeEntry>();
  for (const [path, file] of paths.length === 0 ? [] : await git.committed(paths)) {
    if (file === null) entries.set(path, undefined);
    else if (file.mode === LINK_MODE)
      entries.set(path, { kind: 'link', target: Buffer.from(file.content).toString('latin1') });
    else {
      const hash = hashOf(file.content);
      store.contents.keep(hash, file.content);
      entries.set(path, {
        kind: 'file',
        size: file.content.length,
        mode: file.mode & 0o777,
        timeUs: 0,
        hash,
      });
    }
  }
  store.contents.flush();
  return entries;
}

/**
 * Restores a secret's real mode here. Rounds compare and send secrets with SECRET_MODE, for their
 * owner only.
 */
function withRealMode({ scans: { here } }: Situation, path: string, entry: MaybeEntry): MaybeEntry {
  const real = here.secrets.has(path) ? fileOf(here.entries.get(path)) : undefined;
  const isNarrowed = entry?.kind === 'file' && entry.mode === SECRET_MODE;
  return real !== undefined && isNarrowed ? { ...entry, mode: real.mode } : entry;
}

/**
 * Places the plan here. Once a path is placed, the tree's version is its agreed one.
 * @returns what was not placed
 */
export async function placeHere(
  parts: RoundParts,
  situation: Situation,
  decided: Decided,
  atMs: number,
) {
  const { plan, fetcher } = decided;
  const { store, syncState, report, request } = parts;
  const { states, scans } = situation;
  await clearRemovedHere(parts, situation, plan);
  // A new file has no hash yet, so only object identity shows that the plan leaves it as it is.
  const changing = pathsWhere(plan, (entry, path) => entry !== states.here.get(path));
  const real = (entries: ReadonlyMap<string, MaybeEntry>): ReadonlyMap<string, MaybeEntry> =>
    new Map(changing.map((path) => [path, withRealMode(situation, path, entries.get(path))]));
  const resultOf = ({ path, seen, entry }: Placing): Pick<Intent, 'agreed' | 'provenance'> => {
    const theirs = states.there.get(path);
    // If only the time changes here, the path keeps its old agreed entry.
    const agreed = (isEquivalent(seen, entry) ? syncState.agreed.get(path) : theirs) ?? null;
    if (hasSameContent(seen, entry)) return { agreed };
    const hash = fileOf(entry)?.hash ?? null;
    // A text that was merged with a local edit still counts as made here.
    const wasNodes = store.provenance.get(path)?.hash === fileOf(seen)?.hash;
    const isNodes = hash !== null && (hasSameContent(entry, theirs) || wasNodes);
    return {
      agreed,
      provenance: isNodes
        ? { hash, atMs, ...(request.isSecondCopy ? { isSecondCopy: true } : {}) }
        : null,
    };
  };
  return writeHere(store, report, {
    plan: real(plan),
    here: real(states.here),
    contentOf: (path) => fetcher.contentOf(path),
    areClocksApart: scans.skewMs !== 0,
    whyExpendable: expendableInRound(parts, decided),
    purpose: { tree: [request.node, request.tree], resultOf },
  });
}

/**
 * Removes the folders of deleted repositories, which is possible only once their `.git` is gone.
 */
export async function removeEmptied(
  { store }: RoundParts,
  repositories: readonly string[],
  plan: ReadonlyMap<string, MaybeEntry>,
): Promise<void> {
  const folders = repositories.flatMap((folder) => [folder, ...foldersAbove(folder)]);
  const gone = folders.filter((path) => plan.has(path) && plan.get(path) === undefined);
  if (gone.length > 0) await removeIfEmpty(store.endpoint, gone);
}

// Before a round overwrites or deletes a file, it must name a reason why no data is lost
// (`endpoint/only-copy.ts`). These functions find that reason in what is really stored, not in the
// plan, so that a faulty rule loses nothing. A "set" is one group of changes on the shelf, and
// `seen` is the version that is about to be replaced.

const keyOf = (path: string, entry: Entry | undefined): string =>
  `${path}\0${entry?.kind === 'link' ? `-> ${entry.target}` : fileOf(entry)?.hash}`;

const isKept = ({ contents }: ProjectStore, seen: Entry | undefined): boolean =>
  seen?.kind === 'link' || (seen?.kind === 'file' && seen.hash !== null && contents.has(seen.hash));

/**
 * Allows replacing a file if a set on the shelf names its content at that path, and the content is
 * stored.
 * @param intended files that the placing's intention will add to a set
 */
export function expendableByShelf(
  store: ProjectStore,
  intended: readonly ShelfFile[] = [],
): WhyExpendable {
  let named: ReadonlySet<string> | undefined;
  return (path, seen) => {
    named ??= new Set(
      [...store.shelf.all.flatMap(([, { files }]) => files), ...intended].flatMap((file) => [
        keyOf(file.path, file.before),
        keyOf(file.path, file.after),
      ]),
    );
    return named.has(keyOf(path, seen)) && isKept(store, seen) ? 'on the shelf' : null;
  };
}

/**
 * Like `expendableByShelf`, but also allows agreed and merged files. Use it for both endpoints,
 * after `shelve`.
 */
export function expendableInRound(
  { store, syncState }: RoundParts,
  { merged, holdReasons }: Pick<Decided, 'merged' | 'holdReasons'>,
): WhyExpendable {
  const byShelf = expendableByShelf(store);
  return (path, seen) => {
    if (seen === undefined) return null;
    const isFromNode = seen.kind === 'file' && seen.hash === store.provenance.get(path)?.hash;
    if (isFromNode || hasSameContent(seen, syncState.agreed.get(path))) return 'agreed';
    if (merged.has(path)) return 'merged';
    // What the node has committed is in no set, since the shelf keeps the commits themselves.
    return holdReasons.get(path) === 'another branch' && isKept(store, seen)
      ? 'on the shelf'
      : byShelf(path, seen);
  };
}

// A "placing" writes or deletes one path of the project, if that is still as the scan saw it
// (`seen`). `whyExpendable` must name a reason why the old content may be destroyed, and an
// intention is stored beforehand.

interface PlaceHereOptions {
  readonly plan: ReadonlyMap<string, MaybeEntry>;
  readonly here: ReadonlyMap<string, MaybeEntry>;
  readonly contentOf: (path: string) => Pick<Placing, 'content' | 'appends'>;
  readonly areClocksApart: boolean;
  readonly whyExpendable: WhyExpendable;
  readonly purpose?: Purpose;
}

/**
 * Writes the plan into the project's folder.
 * @returns the paths that were not placed, as in `Sender.unplaced`
 */
export async function writeHere(store: ProjectStore, report: Report, bringing: PlaceHereOptions) {
  const { plan, here, contentOf, areClocksApart, whyExpendable, purpose = {} } = bringing;
  const differing = new Map([...plan].filter(([path, entry]) => !isSame(entry, here.get(path))));
  const placings = inPlacingOrder(differing).map((path): Placing => {
    const entry = plan.get(path);
    const seen = here.get(path);
    const needsContent = entry?.kind === 'file' && entry.hash !== fileOf(seen)?.hash;
    return { path, seen, entry, ...(needsContent ? contentOf(path) : {}) };
  });
  const unplaced = new Map<string, Exclude<Placed, true>>();
  if (placings.length === 0) return unplaced;
  const call = intendedCall(store, store, purpose);
  const results = await placeOn(
    store.endpoint,
    { ...call, placings, body: NO_BYTES, areClocksApart },
    whyExpendable,
  );
  for (const [at, { path, seen, entry }] of placings.entries()) {
    const result = results[at] ?? false;
    const isOnlyDated = fileOf(entry)?.hash === null && fileOf(seen)?.mode === fileOf(entry)?.mode;
    if (result !== true) unplaced.set(path, result);
    else if (!isEquivalent(seen, entry) && !isOnlyDated) report.notePlaced(path, seen, entry);
  }
  call.conclude(placings, results);
  store.endpoint.receipts.readAndPrune([]);
  return unplaced;
}
