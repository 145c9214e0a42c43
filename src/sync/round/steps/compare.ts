// The first step of a round. `scanBoth` scans the project and the tree while git is idle in both.
// `compare` then finds the paths that differ from the agreed state, and hashes only those files
// whose content decides. `pair` is what the origin stores about this project and this tree. An
// entry's `top` is its topmost ignored folder, and its `twin` another path of the same hard-linked
// file. A `mark` is the fingerprint of a git repository's state.
import { CLOCK_SKEW_MS_MAX } from '../../../platform/disk-clock.ts';
import { pause } from '../../../platform/pause.ts';
import type { Entries, Entry } from '../../../protocol/sync/file-entry.ts';
import type { GitFingerprints } from '../../../protocol/sync/git-calls.ts';
import { isWithin } from '../../../protocol/sync/tree-path.ts';
import { cliCommand } from '../../../util/index.ts';
import { NO_BYTES } from '../../endpoint/call-frame.ts';
import type { Endpoint } from '../../endpoint/folder-endpoint.ts';
import { hashOf } from '../../files/file-content.ts';
import { type Budget, type RoundScope, scopeOf } from '../../rules/round/carried-products.ts';
import { fileOf, isLog, isSame, seemsTheSame, sizeOf } from '../../rules/round/path-states.ts';
import { stampOf } from '../../rules/round/renames.ts';
import { hasDependencyName } from '../../rules/sent-dependencies.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import { type RoundRequest, wantedAhead } from '../../thread/origin-interface.ts';
import { BATCH_BYTES } from '../contents/pipeline.ts';
import type { Compared, RoundParts, Scans } from '../situation.ts';
import { recoverHere, scanSentAhead, scanThere } from '../state/intentions.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { SyncState } from '../state/sync-state.ts';
import { RoundError } from '../tree-client.ts';
import { withoutUnsyncedDependencies } from './kept-dependencies.ts';

/**
 * How long a round waits for git to finish. A hook of git that calls meshwork holds the lock until
 * its job ends.
 */
const GIT_WAIT_MS_MAX = 1500;
const GIT_POLL_MS = 50;
/** A scan asks the tree for the fingerprints of this many clones that have no agreed state. */
const ASKED_CLONES_MAX = 256;
export const SECRET_MODE = 0o600;
const NO_BUDGET: Budget = { bytesMax: 0, filesMax: 0 };

/**
 * Each pair's last `scopeOf` result without differences, and its inputs, so an idle round need not
 * compare paths.
 */
const scopes = new WeakMap<
  SyncState,
  { readonly inputs: readonly unknown[]; readonly scope: RoundScope }
>();

/**
 * Scans both endpoints at a moment when git is busy on neither.
 * @throws RoundError if no such moment comes
 */
export async function scanBoth(parts: RoundParts): Promise<Scans> {
  const { request, store, syncState } = parts;
  const { scan, nodeName, isPeriodic, isThorough, jobs, prepared, installed, kind } = request;
  const depth = isPeriodic ? 'hinted' : 'watched';
  // The globs of `--out` count once a job has ended. The fault `paused` pauses rounds; `starting`
  // jobs await this one.
  const outputs = [...new Set(jobs.flatMap((job) => (job.stage === 'running' ? [] : job.outputs)))];
  let isNewFolder = false;
  for (
    const untilMs = Date.now() + (isPeriodic ? 0 : GIT_WAIT_MS_MAX);
    ;
    await pause(GIT_POLL_MS)
  ) {
    await store.endpoint.finish();
    const scannedMs = Date.now();
    const before = store.git.fingerprints(store.repositories ?? []);
    const scanned = await store.scanner.scan(scan, depth);
    if (!scanned.ok) throw new RoundError(scanned.error.code, scanned.error.message);
    const here = scanned.value;
    store.repositories = here.repositories;
    await recoverHere(store);
    const { identities } = syncState.facts;
    if (identities !== null && identities.here !== here.identity) {
      const why = `${scan.project.root} is another folder than the one that was sent to ${nodeName}`;
      if (request.starting.length === 0) throw new RoundError('paused', why);
      syncState.clear();
      isNewFolder = true;
    }
    const identity = syncState.facts.identities?.there ?? null;
    const askedMs = Date.now();
    const repositories = [...new Set([...here.repositories, ...syncState.repositories])];
    const call = {
      rules: here.treeRules,
      outputs,
      prepared,
      installed,
      // A node before protocol 5 finds no clone by itself.
      repositories: [...new Set([...repositories, ...here.clones.slice(0, ASKED_CLONES_MAX)])],
      depth: isThorough ? 'thorough' : depth,
      identity,
      // While jobs run, files that are still open or only grow would come whole in every round.
      wanted: jobs.some(({ stage }) => stage === 'done' || stage === 'interrupted')
        ? wantedAhead(request)
        : undefined,
    } as const;
    const sentAhead = await scanSentAhead(parts, call, scannedMs);
    const seen = sentAhead ?? (await scanThere(parts, call));
    const travels = (folder: string): boolean => acceptsRepository(store, here, folder);
    const allowed = Object.entries(seen.marks).filter(
      ([folder]) => repositories.includes(folder) || travels(folder),
    );
    const there = { ...seen, marks: Object.fromEntries(allowed) };
    const isApart =
      there.nowMs < askedMs - CLOCK_SKEW_MS_MAX || there.nowMs > Date.now() + CLOCK_SKEW_MS_MAX;
    const fingerprintsHere = store.git.fingerprints(here.repositories);
    const scans = {
      here: forComparison(request, withoutUnsyncedDependencies(parts, here, there)),
      there: forComparison(request, there),
      fingerprintsHere,
      allFingerprintsThere: seen.marks,
      scannedMs,
      isNewFolder,
      skewMs: isApart && sentAhead === null ? there.nowMs - askedMs : 0,
    };
    const busy = (marks: GitFingerprints, how: string): boolean =>
      Object.values(marks).some((one) => one.busy === how);
    const pauseReason =
      kind !== 'overwrite' && busy(there.marks, 'rebase') ? rebaseText(nodeName) : null;
    if (pauseReason !== syncState.facts.pauseReason) syncState.update({ pauseReason: pauseReason });
    if (pauseReason !== null) throw new RoundError('paused', pauseReason);
    const isBusyThere = !there.isSteady || (kind !== 'overwrite' && busy(there.marks, 'locked'));
    const hasMoved = Object.entries(before).some(
      ([name, { mark }]) => name in fingerprintsHere && mark !== fingerprintsHere[name]?.mark,
    );
    if (!isBusyThere && !hasMoved && !busy(fingerprintsHere, 'locked')) return scans;
    if (Date.now() < untilMs) continue;
    // Files are exchanged even if git stays locked here, since a git hook may be waiting for this
    // very round.
    if (!isBusyThere && !isPeriodic) return scans;
    throw new RoundError(
      'locked',
      `git is at work ${isBusyThere ? `on ${nodeName}` : 'here'} (index.lock)`,
    );
  }
}

/**
 * Drops the modes of folders if the tree is a mirror: the local stand-in for an old node, which
 * does not know them.
 */
function forComparison<Scan extends { readonly entries: Entries }>(
  { isMirror }: RoundRequest,
  snapshot: Scan,
): Scan {
  if (isMirror !== true) return snapshot;
  const entries = new Map(snapshot.entries);
  for (const [path, entry] of entries)
    if (entry.kind === 'folder') entries.set(path, { ...entry, mode: undefined });
  return { ...snapshot, entries };
}

/**
 * Whether a repository that is new there may be made here. The rules here decide, whatever the node
 * says.
 */
function acceptsRepository({ git }: ProjectStore, here: ScanHere, folder: string): boolean {
  if (!here.treeRules.git || git.repositories.hasDotGit(folder)) return false;
  return (
    folder === '' || (!here.leavesOut(folder, true) && here.ignoredRootOf(folder, true) === null)
  );
}

const rebaseText = (node: string): string =>
  `a rebase, a bisect or the like is under way on ${node}: finish or end it there, as \`${cliCommand(`run --on ${node} -- git status`)}\` says`;

/**
 * Finds the paths that may take part in a round after these scans. It reads no file, and stores
 * nothing.
 */
export function scopeOfScans({ request, syncState }: RoundParts, scans: Scans): RoundScope {
  const isUnlimited = request.budget?.bytesMax === Number.MAX_SAFE_INTEGER;
  const budget =
    scans.skewMs === 0 || isUnlimited || request.budget === null ? request.budget : NO_BUDGET;
  const mine = { ...endpointOf(scans.here), entries: withPrivateSecrets(scans.here) };
  const rules = { isSamePlace: request.isSamePlace, budget };
  const inputs = [
    mine.entries,
    mine.excluded,
    scans.here.treeRules,
    scans.there.entries,
    scans.there.excluded,
    syncState.agreed.revision,
    JSON.stringify([rules, request.installed, request.prepared]),
  ];
  const last = scopes.get(syncState);
  const isAsBefore = last !== undefined && inputs.every((one, at) => one === last.inputs[at]);
  // A clone that a job has made needs its folder here, even if it has no file yet.
  const repositories = [...scans.there.repositories, ...Object.keys(scans.allFingerprintsThere)];
  const scope = isAsBefore
    ? last.scope
    : scopeOf(syncState.agreed.all, mine, { ...scans.there, repositories }, rules);
  if (scope.changed.size === 0) scopes.set(syncState, { inputs, scope });
  else scopes.delete(syncState);
  return scope;
}

export async function compare(parts: RoundParts, scans: Scans): Promise<Compared> {
  const { request, store, syncState, tree } = parts;
  const lacksAgreedState =
    request.kind === 'overwrite' || syncState.facts.identities?.there !== scans.there.identity;
  if (lacksAgreedState) resetAgreedState(parts, scans);
  const isRestored = syncState.facts.isRestored === true;
  const doubted = new Set(syncState.pathsInDoubt.all.keys());
  const isInDoubt = (path: string): boolean =>
    request.kind !== 'overwrite' && (isRestored || doubted.has(path));
  for (const path of doubted) {
    // A node that dies while it writes a file may leave it empty. That is no version worth keeping.
    const entry = fileOf(scans.there.entries.get(path));
    if (entry?.size === 0) syncState.agreed.set(path, { ...entry, hash: hashOf(NO_BYTES) });
  }
  const scope = scopeOfScans(parts, scans);
  if (lacksAgreedState) {
    for (const [path, { top }] of scope.unportable.size === 0 ? [] : scope.there)
      if (scope.unportable.has(top ?? '')) syncState.agreed.set(path, null);
  }
  const [here, there] = await Promise.all([
    hashOn(store.endpoint, scope, scope.here, toHashHere(scope)),
    hashOn(tree, scope, scope.there, toHashThere(scope, request)),
  ]);
  const unsteady = new Set(there.unsteady);
  const changed = new Set<string>();
  for (const path of scope.changed) {
    // Without an agreed state, an unchanged file there was taken as agreed. Store the hash that it
    // has now.
    if (lacksAgreedState && scope.there.get(path) === scope.agreed.get(path))
      syncState.agreed.set(path, there.entries.get(path) ?? null);
    const old = scope.agreed.get(path);
    const isChangedThere = !isSame(there.entries.get(path), old);
    // A version there that is in doubt must be held back, even if it equals the outdated agreed
    // one.
    if (isChangedThere && isInDoubt(path) && there.entries.has(path))
      syncState.agreed.set(path, null);
    // A file that keeps changing here is sent as it is when read. It is postponed only if it
    // changed there, too.
    if (isChangedThere && here.unsteady.has(path)) unsteady.add(path);
    if (isChangedThere || !isSame(here.entries.get(path), old)) changed.add(path);
  }
  for (const path of changedByInstall(parts, scans, { ...scope, there: there.entries, changed })) {
    // After the install, the version there counts as the agreed one, so the one here is sent like
    // any edit.
    if (request.followsInstall) syncState.agreed.set(path, there.entries.get(path) ?? null);
    else changed.delete(path);
    for (const marked of [unsteady, here.grew, there.grew]) marked.delete(path);
  }
  const hashed = {
    here: here.entries,
    there: there.entries,
    grewHere: here.grew,
    grewThere: there.grew,
  };
  return { ...scope, ...hashed, changed, lacksAgreedState, unsteady, isInDoubt };
}

/**
 * Finds the sources that a dependency install may have changed or deleted there. Such changes never
 * come home. If commands may have changed the tree, too, only paths in the folders that the install
 * makes are counted.
 */
function changedByInstall(
  { request, syncState }: RoundParts,
  scans: Scans,
  scope: RoundScope,
): string[] {
  // A job `isPreparing` until its command begins. `pending` paths are changes of earlier jobs, yet
  // to come home.
  const preparing = request.jobs.filter(({ isPreparing }) => isPreparing).map(({ job }) => job);
  if (preparing.length === 0) return [];
  const all = [...request.jobs.map(({ job }) => job), ...scans.there.running];
  const isAlone = all.every((job) => preparing.includes(job));
  const made = new Set(request.prepared);
  const pending = new Set(syncState.pending.all.keys());
  const { agreed, there, changed, ignoredRootOf } = scope;
  const sinceUs = (Math.min(...request.jobs.map(({ sinceMs }) => sinceMs)) + scans.skewMs) * 1000;
  // `mayHaveMissedChanges`: the last full round trusted the file watcher, and may have missed
  // changes of its jobs.
  const isOfEarlierJob = (path: string): boolean =>
    syncState.facts.mayHaveMissedChanges && (fileOf(there.get(path))?.timeUs ?? sinceUs) < sinceUs;
  return [...changed]
    .filter(
      (path) =>
        agreed.has(path) &&
        ignoredRootOf(path) === null &&
        !isSame(there.get(path), agreed.get(path)),
    )
    .filter(
      (path) =>
        ((isAlone && !isOfEarlierJob(path)) || isWithin(path, made)) && !isWithin(path, pending),
    );
}

const endpointOf = (snapshot: ScanHere) => ({
  excluded: snapshot.excluded,
  repositories: snapshot.repositories,
  foldsNames: snapshot.foldsNames,
  ignoredRootOf: snapshot.ignoredRootOf.bind(snapshot),
  leavesOut: snapshot.leavesOut.bind(snapshot),
  isInstalled: snapshot.isInstalled.bind(snapshot),
});

/**
 * Starts an agreed state: the tree's files count as older versions from here, except those that
 * jobs changed.
 */
function resetAgreedState({ request, syncState }: RoundParts, { here, there }: Scans): void {
  const isKept = request.kind !== 'overwrite';
  const unfinishedFirstRound = `${here.identity} ${there.identity}`;
  // If a first round was interrupted, the paths that it had placed stay agreed.
  const placed = new Map(
    isKept && syncState.facts.unfinishedFirstRound === unfinishedFirstRound
      ? syncState.agreed.all
      : [],
  );
  syncState.clear();
  syncState.update({ unfinishedFirstRound });
  // The node may have installed these dependencies itself, so they don't count as changes of a job.
  const isInstalled = (path: string): boolean =>
    here.isInstalled(there.entries.get(path)?.top ?? '');
  // `newer` paths changed there since all last came home; `newerThere` are ignored folders known to
  // be newest there.
  const newer = new Set(isKept ? there.newer.filter((path) => !isInstalled(path)) : []);
  const products = new Set(isKept ? request.newerThere : []);
  for (const path of products) syncState.pending.set(path, true);
  for (const [path, entry] of there.entries) {
    syncState.agreed.set(
      path,
      newer.has(path) || isWithin(path, products) ? (placed.get(path) ?? null) : entry,
    );
  }
  syncState.flush();
}

/** Gives secrets the mode that they get there, where only their owner may read them. */
function withPrivateSecrets({ entries, secrets }: ScanHere): Entries {
  if (secrets.size === 0) return entries;
  const sent = new Map(entries);
  for (const path of secrets) {
    const entry = fileOf(entries.get(path));
    if (entry !== undefined) sent.set(path, { ...entry, mode: SECRET_MODE });
  }
  return sent;
}

/**
 * Picks the files to hash here. A new file, or a large one that changed only here, is instead
 * hashed while it is sent, unless it may be the result of a rename, or is large and the tree has a
 * file of the same size.
 */
function toHashHere({ agreed, here, there, changed }: RoundScope): string[] {
  let sizes: ReadonlySet<number> | null = null;
  const gone = new Set(
    [...changed].flatMap((path) => (here.has(path) ? [] : stampOf(agreed.get(path)))),
  );
  return [...changed].filter((path) => {
    const entry = fileOf(here.get(path));
    if (entry === undefined) return false;
    if (entry.hash !== null) return isLog(path) && hasGrown(entry, agreed.get(path));
    // A file that is open for writing has no cached hash, and only its content shows whether it has
    // changed.
    if (seemsTheSame(entry, agreed.get(path))) return true;
    const isOnlySent =
      entry.size > BATCH_BYTES && !isLog(path) && isSame(there.get(path), agreed.get(path));
    if (!isOnlySent && (agreed.has(path) || there.has(path))) return true;
    if (gone.size > 0 && gone.has(stampOf(entry))) return true;
    return (
      entry.size > BATCH_BYTES &&
      (sizes ??= new Set(Array.from(there.values(), sizeOf))).has(entry.size)
    );
  });
}

/**
 * Picks the files to hash there. An outward round skips those that it would not bring home anyway.
 */
function toHashThere(
  { agreed, here, there, changed }: RoundScope,
  { kind, jobs }: RoundRequest,
): string[] {
  const mayBeOpen =
    kind === 'full' && jobs.some(({ stage }) => stage !== 'done' && stage !== 'interrupted');
  return [...changed].filter((path) => {
    const entry = fileOf(there.get(path));
    const old = agreed.get(path);
    if (entry === undefined) return false;
    if (entry.hash !== null) return (isLog(path) || mayBeOpen) && hasGrown(entry, old);
    if (entry === old) return entry.size === fileOf(here.get(path))?.size;
    return kind !== 'outward' || isLog(path) || seemsTheSame(entry, old);
  });
}

const hasGrown = (entry: Entry, old: Entry | undefined): boolean =>
  old?.kind === 'file' && sizeOf(entry) > old.size;

async function hashOn(
  endpoint: Endpoint,
  scope: RoundScope,
  seen: Entries,
  paths: readonly string[],
) {
  const files = paths.flatMap((path) => {
    const entry = fileOf(seen.get(path));
    return entry === undefined ? [] : [{ path, entry, old: fileOf(scope.agreed.get(path)) }];
  });
  const asked = files.map(({ path, entry, old }) => {
    return { path, size: entry.size, timeUs: entry.timeUs, prefixBytes: old?.size ?? 0 };
  });
  const hashed = asked.length === 0 ? [] : await endpoint.hash(asked);
  const known = new Map<string, Entry>();
  const unsteady = new Set<string>();
  const grew = new Set<string>();
  for (const [at, { path, entry, old }] of files.entries()) {
    const found = hashed[at] ?? null;
    // Appending to a file of a package would also change it in the store that it is linked to.
    const mayGrow = hasGrown(entry, old) && !hasDependencyName(scope.ignoredRootOf(path) ?? '');
    if (found !== null && mayGrow && found.prefixHash === old?.hash) grew.add(path);
    const isGrowing = grew.has(path) || (isLog(path) && old === undefined);
    if (found !== null && (found.isSteady || isGrowing))
      known.set(path, { ...entry, hash: found.hash });
    else unsteady.add(path);
  }
  // If a hard link's twin does not travel, the other endpoint gets the link as a plain file.
  for (const path of scope.changed) {
    const entry = fileOf(known.get(path) ?? seen.get(path));
    const twin = entry?.twin;
    if (entry === undefined || twin === undefined || scope.changed.has(twin)) continue;
    if (!isSame(seen.get(twin), scope.agreed.get(twin)))
      known.set(path, { ...entry, twin: undefined });
  }
  const entries: Entries = known.size === 0 ? seen : new Map([...seen, ...known]);
  return { entries, unsteady, grew };
}
