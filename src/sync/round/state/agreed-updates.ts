// Keeps a tree's record of what was agreed (`trees/agreed-record.ts`) up to date. What the tree was
// told is remembered in memory only. So after a restart here, or a lost call, the next update has
// all of it, and otherwise what changed.
import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import {
  type AgreedRepository,
  type AgreedUpdate,
  contentOf,
} from '../../../protocol/sync/agreed-update.ts';
import { type Entries, type Entry, ignoredRootOfEntry } from '../../../protocol/sync/file-entry.ts';
import { SHARED_TREE } from '../../../protocol/sync/tree-session.ts';
import { OutputGlobs } from '../../patterns/output-globs.ts';
import { AgreedStates } from '../../repository/agreed-states.ts';
import { tipsOf } from '../../rules/git-state.ts';
import { differenceSearch, noteChange } from '../../rules/related-maps.ts';
import { dependenciesJudgedByTree, remakeableLeftOut } from '../../rules/remakeable.ts';
import { isRemadeByTool } from '../../rules/round/left-there.ts';
import { foldersAboveAll, hasSameContent, pathsWhere } from '../../rules/round/path-states.ts';
import { isSelfChecking } from '../../rules/tool-caches.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import { fillInHashes } from '../contents/hash-and-back-up.ts';
import type { RoundSetup, Situation } from '../situation.ts';
import type { ProjectStore } from './project-store.ts';
import type { SyncState } from './sync-state.ts';

interface TreeRecord {
  readonly version: string | null;
  /** A copy of the agreed state from which the record was made. The next update takes it over. */
  readonly agreed: Map<string, Entry>;
  /** The paths that a tool can make again, in order. */
  readonly remakeable: readonly string[] | null;
  /** The revision of the agreed state of git from which the record was made. */
  readonly gitRevision: number;
}

/**
 * A starting job does not wait for a tree's first record if that has more paths. The round after the
 * job tells them. A later update is never put off, since no round follows a start that fails. Files
 * that a record lacks count as only copies, while a tree without a record is judged by its cache of
 * hashes.
 */
const PATHS_BEFORE_START_MAX = 1024;

const findReplacedEntries = differenceSearch<Entry>(Object.is);
const lastToldTo = new WeakMap<SyncState, TreeRecord>();

/**
 * What the round's last call has to tell the tree about which of its files are copies.
 * @param hasBroughtAll nothing that was to come home has failed to
 */
export function takeNewsOfCopies(
  round: RoundSetup,
  situation: Situation,
  hasBroughtAll: boolean,
): Promise<AgreedUpdate | undefined> {
  const unwanted = hasBroughtAll ? productsOfCleanRun(round.request, situation) : [];
  const remakeable = [...remakeableIn(round.request, situation), ...unwanted].toSorted();
  return takeNextUpdate(round, situation, remakeable);
}

/** What the tree was last told, if its scan confirms that version; otherwise an empty record. */
function recordInTree(syncState: SyncState, { scans }: Situation): TreeRecord {
  const told = lastToldTo.get(syncState);
  if (told !== undefined && told.version === scans.there.agreedVersion) return told;
  return { version: null, agreed: new Map(), remakeable: null, gitRevision: -1 };
}

/**
 * Works out the next update of the tree's record, and from then on counts it as told.
 * @returns undefined if the record is up to date, or is left to a later round
 */
async function takeNextUpdate(
  round: Pick<RoundSetup, 'request' | 'store' | 'syncState'>,
  situation: Situation,
  remakeable: string[],
): Promise<AgreedUpdate | undefined> {
  const { syncState } = round;
  const told = recordInTree(syncState, situation);
  const fetched = await fetchedOutputs(round.store, syncState, situation, new Set(remakeable));

  const agreed = syncState.agreed.all;
  const replaced = findReplacedEntries(told.agreed, agreed);
  const isFirstRecord = situation.scans.there.agreedVersion === null;
  // Only this round knows what `--out` has fetched.
  const mayBePutOff = isFirstRecord && round.request.starting.length > 0 && fetched.length === 0;
  if (mayBePutOff && replaced.length > PATHS_BEFORE_START_MAX) return undefined;

  const hasRemakeableChanged = !isDeepStrictEqual(remakeable, told.remakeable);
  const hasGitChanged = syncState.git.revision !== told.gitRevision;
  const haveFilesChanged = replaced.length > 0 || fetched.length > 0;
  if (!hasRemakeableChanged && !hasGitChanged && !haveFilesChanged) return undefined;

  const contentBefore = recordedContentLookup(told.agreed, told.remakeable ?? []);
  const contentNow = recordedContentLookup(agreed, remakeable);
  const affected = hasRemakeableChanged
    ? [...new Set([...replaced, ...told.agreed.keys()])]
    : replaced;
  const files = affected
    .map((path): [string, string | null] => [path, contentNow(path)])
    .filter(([path, content]) => content !== contentBefore(path));

  const version = randomUUID();
  copyEntries(replaced, agreed, told.agreed);
  lastToldTo.set(syncState, {
    version,
    agreed: told.agreed,
    remakeable,
    gitRevision: syncState.git.revision,
  });
  return {
    from: told.version,
    to: version,
    files,
    fetched,
    remakeable: hasRemakeableChanged ? remakeable : undefined,
    repositories: hasGitChanged ? agreedRepositoriesOf(syncState) : undefined,
  };
}

/**
 * The tree's own dependencies, its caches, builds of another place, and jj's state. Caches that its
 * node knows by name are not listed. Dependencies that were sent are recorded file by file.
 */
function remakeableIn(request: RoundRequest, { scans, states }: Situation): string[] {
  const judgedByTree = new Set(dependenciesJudgedByTree(scans.there));
  const leftOut = remakeableLeftOut(scans.there, request.prepared).filter(
    (path) => !isSelfChecking(path) && !judgedByTree.has(path),
  );
  return [...leftOut, ...states.unportable, ...states.jjFolders];
}

/**
 * The ignored roots that a command with `--clean` has made, but for those with left-out files that
 * no tool makes again. It starts without ignored files and brings none home unasked, so these are a
 * build from the sources alone. If they kept its private tree, each such command would leave a
 * whole copy of the project behind.
 */
function productsOfCleanRun(request: RoundRequest, { scans: { there } }: Situation): string[] {
  const isCleanRun = request.budget === null && request.tree !== SHARED_TREE;
  if (!isCleanRun) return [];

  const foldersWithLeftOut = foldersAboveAll(
    pathsWhere(there.excluded, (why) => !isRemadeByTool(why)),
  );
  const ignoredRoots = pathsWhere(
    there.entries,
    (entry, path) => ignoredRootOfEntry(entry) === path && !foldersWithLeftOut.has(path),
  );
  return [...ignoredRoots, ...dependenciesJudgedByTree(there)];
}

/**
 * Makes a function that says what a record of this agreed state holds for a path; null if it leaves
 * the path out.
 */
function recordedContentLookup(
  agreed: Entries,
  remakeable: readonly string[],
): (path: string) => string | null {
  const remakeableRoots = new Set(remakeable);
  return (path) => {
    const entry = agreed.get(path);
    if (entry === undefined || hasIgnoredRootAmong(entry, remakeableRoots)) return null;
    return contentOf(entry);
  };
}

function hasIgnoredRootAmong(entry: Entry, roots: ReadonlySet<string>): boolean {
  const ignoredRoot = ignoredRootOfEntry(entry);
  return ignoredRoot !== null && roots.has(ignoredRoot);
}

function copyEntries(paths: readonly string[], from: Entries, to: Map<string, Entry>): void {
  for (const path of paths) {
    const entry = from.get(path);
    if (entry === undefined) to.delete(path);
    else to.set(path, entry);
    noteChange(to, path);
  }
}

function agreedRepositoriesOf({ git }: SyncState): AgreedRepository[] {
  const states = new AgreedStates(git);
  return [...states.all].map(([folder, { there }]) => ({
    folder,
    mark: there,
    tips: tipsOf(states.stateOf(folder)),
  }));
}

/**
 * Reads what lies here now at the paths that `--out` has named, whether or not this round could
 * place them.
 */
async function fetchedOutputs(
  store: ProjectStore,
  syncState: SyncState,
  { scans, jobs }: Situation,
  remakeable: ReadonlySet<string>,
): Promise<[string, string][]> {
  const globs = new OutputGlobs(
    jobs.flatMap(({ stage, outputs }) => (stage === 'running' ? [] : outputs)),
  );
  if (globs.isEmpty) return [];

  const named = pathsWhere(scans.there.entries, (entry, path) => {
    if (entry.kind === 'folder' || hasIgnoredRootAmong(entry, remakeable)) return false;
    return globs.matches(path) && !hasSameContent(entry, syncState.agreed.get(path));
  });

  const here = await store.endpoint.entriesAt(named);
  await fillInHashes(store.endpoint, here, named);
  return [...here].flatMap(([path, entry]): [string, string][] => {
    const content = contentOf(entry);
    return content === null ? [] : [[path, content]];
  });
}
