// `--out GLOB` asks for files that a round would leave on the node, such as a binary built for
// another platform. They are fetched one way after the round, through the same checks as other
// changes. Whatever they replace is on the shelf first, and none is written through a link here, or
// in the place of one that has files below it there.
import type { Entries, Entry } from '../../../protocol/sync/file-entry.ts';
import type { PlacingResult } from '../../../protocol/sync/tree-calls.ts';
import { isWithin } from '../../../protocol/sync/tree-path.ts';
import { literalGlob, textOfBytes } from '../../../util/index.ts';
import { OutputGlobs } from '../../patterns/output-globs.ts';
import { OLDEST_US } from '../../rules/round/file-times.ts';
import { heldChanges } from '../../rules/round/held-changes.ts';
import {
  fileOf,
  filesOf,
  FOLDER,
  foldersAbove,
  foldersAboveAll,
  hasSameContent,
  isEquivalent,
  type MaybeEntry,
  pathsWhere,
  timeOf,
} from '../../rules/round/path-states.ts';
import type { Loser } from '../../rules/round/reconcile.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import { fillInHashes } from '../contents/hash-and-back-up.ts';
import { Fetcher } from '../contents/fetcher.ts';
import { pluralize, type Report } from '../notices/report.ts';
import type { Round } from '../running-round.ts';
import { type Compared, firstStartMs, type Situation } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { recordOutputsOfJobs } from '../state/secrets-record.ts';
import type { SyncState } from '../state/sync-state.ts';
import type { TreeClient } from '../tree-client.ts';
import { whyExpendableByShelf } from '../placing/expendable.ts';
import { gatherHoldRules } from '../deciding/hold-changes.ts';
import { noteRedone, redoneAmong } from '../deciding/redone-here.ts';
import { writeHere } from '../placing/place-here.ts';
import { shelve, type ToShelve } from '../shelving/shelve-versions.ts';
import { decideNamedBuild } from './named-build.ts';

export interface Outputs {
  /** The files that were to come and could not be written here, and why. */
  readonly unplaced: ReadonlyMap<string, Exclude<PlacingResult, true>>;
  readonly unmatched: readonly string[];
  /** The files that did not come since a folder above them is a link here, each with that link. */
  readonly belowLinks: ReadonlyMap<string, string>;
  /** Whether `--out` has seen to a file: it is here or held back, or the one here is newer. */
  readonly isTaken: (path: string) => boolean;
}

const NO_OUTPUTS: Outputs = {
  unplaced: new Map(),
  unmatched: [],
  belowLinks: new Map(),
  isTaken: () => false,
};

/**
 * Brings the files that `--out` names and that the round did not sync: builds that work only there,
 * files over the size budget, left-out files, or dependencies. They replace what is here. The
 * products of a build on a named node come the same way.
 */
export async function bringOutputs(round: Round, roundSituation: Situation): Promise<Outputs> {
  const { scans, jobs, states, reasonToHoldAll } = roundSituation;
  if (reasonToHoldAll === 'abandoned') return NO_OUTPUTS;

  const globs = new OutputGlobs(
    jobs.flatMap(({ stage, outputs }) => (stage === 'running' ? [] : outputs)),
  );
  const build = await decideNamedBuild(round, roundSituation);
  if (globs.isEmpty && build.settled.length === 0) return NO_OUTPUTS;

  const filesThere = pathsWhere(scans.there.entries, ({ kind }) => kind !== 'folder');
  const spared = sparedPaths(roundSituation);
  const products = new Set(build.toFetch);
  const isAsked = (path: string): boolean => globs.matches(path) || products.has(path);
  const matching = filesThere.filter((path) => isAsked(path) && !isWithin(path, spared));
  const unsynced = matching.filter(
    (path) =>
      !states.changed.has(path) && !isEquivalent(states.here.get(path), states.there.get(path)),
  );
  const belowLinks = await linksAbove(round.store, unsynced);

  const coming = unsynced.filter((path) => !belowLinks.has(path));
  const situation = {
    ...roundSituation,
    states: await compareOutputs(round, roundSituation, coming),
    reasonToHoldAll: null,
    isOnOtherBranch: false,
  };
  const unplaced = await placeOutputs(round, situation);

  const isHere = (path: string): boolean => !belowLinks.has(path) && !unplaced.has(path);
  noteFetchedTimes(round.store, roundSituation, matching.filter(isHere));

  const taken = new Set([...matching, ...build.settled].filter(isHere));
  return {
    unplaced,
    unmatched: globs.unmatchedBy(filesThere),
    belowLinks,
    isTaken: (path) => taken.has(path),
  };
}

/** A file from a build folder gets the oldest time, so its real one is kept in a record. */
function noteFetchedTimes(
  { fetchedTimes }: ProjectStore,
  { states, scans }: Situation,
  fetched: readonly string[],
): void {
  for (const path of fetchedTimes.all.keys())
    if (timeOf(states.here.get(path)) !== OLDEST_US) fetchedTimes.delete(path);
  for (const { path, entry } of filesOf(states.there, fetched))
    if (isWithin(path, states.unportable))
      fetchedTimes.set(path, entry.timeUs - scans.skewMs * 1000);
  fetchedTimes.flush();
}

/**
 * What `--out` leaves alone: names that this disk would take for others, jj's state, and secrets.
 * As with `--include`, a secret is meant only if the command's own option spells its path, since
 * anybody may have committed the project's settings.
 */
function sparedPaths({ scans, states, jobs }: Situation): Set<string> {
  const globsOfOptions = new Set(
    jobs.flatMap(({ stage, asked = [] }) => (stage === 'running' ? [] : asked)),
  );
  const isUnaskedSecret = (why: string, path: string): boolean =>
    why === 'secret' && !globsOfOptions.has(literalGlob(textOfBytes(path)));
  const secrets = pathsWhere(scans.here.excluded, isUnaskedSecret);
  return new Set([...secrets, ...states.collidingNames, ...states.jjFolders]);
}

/**
 * Finds the paths of which a folder is a link here. It asks the disk, since scans leave out some
 * links.
 */
async function linksAbove(
  store: ProjectStore,
  paths: readonly string[],
): Promise<Map<string, string>> {
  const onDisk = await store.endpoint.entriesAt(foldersAboveAll(paths));
  const links = new Map<string, string>();
  for (const path of paths) {
    const link = foldersAbove(path).find((folder) => onDisk.get(folder)?.kind === 'link');
    if (link !== undefined) links.set(path, link);
  }
  return links;
}

/**
 * Builds states in which the outputs that differ, and their folders, are ignored files that only
 * the node changed. An output that is older than the file here, and that no job wrote, is left out
 * and reported.
 */
async function compareOutputs(
  round: Round,
  situation: Situation,
  outputs: readonly string[],
): Promise<Compared> {
  const { states, scans } = situation;
  const { store, tree } = round;
  const paths = [...new Set([...outputs, ...outputs.flatMap(foldersAbove)])];
  const here = await store.endpoint.entriesAt(paths);
  const there = new Map(
    paths.map((path) => [path, withoutHardLink(scans.there.entries.get(path) ?? FOLDER)]),
  );
  await Promise.all([fillInHashes(store.endpoint, here, paths), fillInHashes(tree, there, paths)]);

  const changed = new Set(paths.filter((path) => !hasSameContent(there.get(path), here.get(path))));
  const outdated = await olderAndUnwritten(tree, situation, changed, here);
  for (const path of outdated) changed.delete(path);
  reportNotReplaced(round.request, round.report, outdated);

  const ignoredRootOf = (path: string): string => states.ignoredRootOf(path) ?? path;
  return { ...states, agreed: here, here, there, changed, ignoredRootOf, unsteady: new Set() };
}

function withoutHardLink(entry: Entry): Entry {
  return entry.kind === 'file' ? { ...entry, twin: undefined } : entry;
}

function reportNotReplaced(request: RoundRequest, report: Report, paths: readonly string[]): void {
  report.informIfAny(
    paths,
    (names) =>
      `${names} ${pluralize(paths, 'is', 'are')} as new here as on ${request.nodeName}, ` +
      'or newer, and the command wrote nothing to that: it was not replaced',
  );
}

/**
 * The files that are older there than here, and that no job wrote. The tree is asked, since `tar`
 * sets old times.
 */
async function olderAndUnwritten(
  tree: TreeClient,
  { states, scans, jobs }: Situation,
  paths: ReadonlySet<string>,
  here: Entries,
): Promise<string[]> {
  const sinceMs = Math.floor(firstStartMs(jobs) + scans.skewMs);
  const older = filesOf(scans.there.entries, paths)
    .filter(({ path, entry }) => entry.timeUs < Math.min(sinceMs * 1000, timeOf(here.get(path))))
    .map(({ path }) => path)
    .filter((path) => !isWithin(path, states.unportable));

  const writtenSinceStart = await tree.countWritten(older, sinceMs);
  // The round before the job has written what it sent.
  const isAsSent = (path: string): boolean =>
    hasSameContent(scans.there.entries.get(path), states.agreed.get(path));
  return older.filter((path, at) => writtenSinceStart[at]?.files === 0 || isAsSent(path));
}

/**
 * Fetches the changed files of these states, and places those that are not held back.
 * @returns what was not placed
 */
async function placeOutputs(round: Round, situation: Situation): Promise<Outputs['unplaced']> {
  const { store, report, shelfWriter } = round;
  const decided = await decideOutputs(round, situation);
  const keptForUndo = 'all';
  const { plan, postponed } = await shelve(round, situation, decided, keptForUndo);

  recordOutputsOfJobs(store, situation, plan);
  const unplaced = await writeHere(store, report, {
    plan,
    here: situation.states.here,
    contentOf: (path) => decided.fetcher.contentOf(path),
    areClocksApart: situation.scans.skewMs !== 0,
    whyExpendable: whyExpendableByShelf(store),
  });

  shelfWriter.removeFromUndoSet(new Set(unplaced.keys()));
  for (const path of plan.keys())
    if (!unplaced.has(path)) updateIfAgreed(store, round.syncState, situation, path);
  for (const path of postponed) unplaced.set(path, 'EBUSY');
  return unplaced;
}

/** Each changed path is postponed if it is open here or can't be fetched, else held, lost or planned. */
async function decideOutputs(round: Round, situation: Situation): Promise<ToShelve> {
  const { states } = situation;
  const holdRules = await gatherHoldRules(round.store, round.syncState, situation);
  const holdReasons = new Map(heldChanges(states, holdRules).holdReasons);

  const fetcher = new Fetcher(round, states.here);
  const wanted = filesOf(states.there, states.changed);
  const openHere = await round.store.endpoint.beingWritten(wanted.map(({ path }) => path));
  const unfetched = await fetcher.fetch(wanted);
  const postponed = new Set([...openHere, ...unfetched]);

  const sinceUs = firstStartMs(situation.jobs) * 1000;
  const redone = redoneAmong(round, situation, (path) => timeOf(states.here.get(path)) > sinceUs);
  noteRedone(round, [...redone]);

  const plan = new Map<string, MaybeEntry>();
  const losers: Loser[] = [];
  for (const path of states.changed) {
    const entry = entryToPlace(situation, path);
    if (postponed.has(path)) holdReasons.delete(path);
    else if (redone.has(path)) losers.push({ path, entry, side: 'there' });
    else if (!holdReasons.has(path)) plan.set(path, entry);
  }
  return { plan, holdReasons, losers, fetcher, units: new Map(), postponed };
}

function entryToPlace({ states, scans }: Situation, path: string): MaybeEntry {
  const entry = states.there.get(path);
  if (entry?.kind !== 'file') return entry;
  // An old time keeps build tools here from taking a file built for another platform or path for up
  // to date.
  if (isWithin(path, states.unportable)) return { ...entry, timeUs: OLDEST_US };

  // A secret keeps the permissions that it has here.
  const secret =
    scans.here.excluded.get(path) === 'secret' ? fileOf(states.here.get(path)) : undefined;
  return secret === undefined ? entry : { ...entry, mode: secret.mode };
}

/**
 * Outputs don't enter the agreed state. But one that travelled before it was left out is in it, and
 * now alike again.
 */
function updateIfAgreed(
  store: ProjectStore,
  syncState: SyncState,
  { scans, states }: Situation,
  path: string,
): void {
  const entry = fileOf(states.there.get(path));
  const isLeftOut = !scans.here.entries.has(path) && !isWithin(path, states.unportable);
  if (entry === undefined || entry.hash === null) return;
  if (!isLeftOut || syncState.agreed.get(path) === undefined) return;

  syncState.agreed.set(path, entry);
  store.provenance.set(path, { hash: entry.hash, atMs: Date.now() });
}
