import { bytesOfText } from '../../../base/byte-text.ts';
import { MIB } from '../../../base/units.ts';
import { mergeKindOf } from '../../../core/workspace/rounds/merging.ts';
import { postponedPaths } from '../../../core/workspace/rounds/postponed.ts';
import { type Loser, reconcile, type Reconciled } from '../../../core/workspace/rounds/reconcile.ts';
import { newestStaying } from '../../../core/workspace/rounds/scope.ts';
import {
  type At,
  fileOf,
  hasSameContent,
  isLog,
  isSame,
  largestOf,
  pathsWhere,
  roleOf,
  type SideName,
  sizeOf,
  timeOf,
  type Unit,
  unitsOf,
} from '../../../core/workspace/rounds/states.ts';
import { raiseSources } from '../../../core/workspace/rounds/times.ts';
import {
  changedThere,
  targetsOfProtectedLinks,
  type Waiting,
  waitingChanges,
  type WaitRules,
} from '../../../core/workspace/rounds/waiting.ts';
import type { RoundJob } from '../../../ports/rounds.ts';
import type { FileEntry } from '../../../wire/entry.ts';
import { isProtected } from '../../../wire/tree-path.ts';
import { mayBeSince } from '../files/disk-clock.ts';
import type { LookHere } from '../look/look.ts';
import type { GitRound } from '../repository/git-round.ts';
import type { Compared, Looks, RoundParts } from './compare.ts';
import { Fetcher, type Wanted } from './fetcher.ts';
import type { MadeThere, ProjectStore } from './project-store.ts';
import { comesWithTwin } from './send.ts';
import { mergedEntry, mergeTexts, readHere } from './texts.ts';

/** The second step of a round: it asks the rules, and gets them what they need: merged texts, open files, contents. */

/** A build folder that lost goes on the shelf only up to this size. It can be built again. */
const LOST_BUILD_BYTES_MAX = 64 * MIB;
/** A product that is further in the future than this got its time on purpose. */
const AHEAD_MS_MAX = 5000;

export interface Situation extends Pick<WaitRules, 'verdict' | 'isSplit'> {
  readonly looks: Looks;
  readonly states: Compared;
  readonly jobs: readonly RoundJob[];
  readonly git: GitRound;
}

export interface Decided extends Waiting {
  /** Without the paths that are left. */
  readonly plan: Map<string, At>;
  /** Paths that a later round has to come to, and the files that are open here, which may be why. */
  readonly left: Set<string>;
  readonly openHere: ReadonlySet<string>;
  readonly openThere: ReadonlySet<string>;
  readonly losers: readonly Loser[];
  /** Build folders that lost and are too large for the shelf. */
  readonly dropped: readonly string[];
  readonly unitOf: ReadonlyMap<string, Unit>;
  readonly renewed: readonly string[];
  readonly fetcher: Fetcher;
}

export async function decide(parts: RoundParts, situation: Situation): Promise<Decided> {
  const { request, store, tree } = parts;
  const { states, looks, jobs } = situation;
  const isOutward = request.kind === 'outward';
  const theirs = changedThere(states);
  const units = states.there.size === 0 ? [] : unitsOf(states, states.changed);
  const unitOf = new Map(units.flatMap((unit) => unit.members.map((path) => [path, unit] as const)));
  const waiting = await waitingOf(parts, situation, theirs, units);
  const fetcher = new Fetcher(parts, states.here);
  const merged = new Map<string, FileEntry>();
  const rules = {
    units,
    waits: waiting.waits,
    winnerAt: winnerOf(parts, states),
    merged: (path: string) => merged.get(path),
  };
  let reconciled = reconcile(states, rules);
  const unmergeable = (path: string): boolean =>
    unitOf.has(path) || request.isSecondCopy || madeOf(store, states, path)?.isSecondCopy === true;
  const contested = reconciled.losers.map(({ path }) => path).filter((path) => !unmergeable(path));
  if (!isOutward && !states.isStateless) await merge(parts, states, contested, fetcher, merged);
  if (merged.size > 0) reconciled = reconcile(states, rules);
  const { plan } = reconciled;
  const toAsk = (side: SideName, paths: readonly string[]): string[] => {
    const all = new Set(paths.flatMap((path) => unitOf.get(path)?.members ?? path));
    return [...all].filter((path) => states[side].get(path)?.kind === 'file');
  };
  const replacedHere = pathsWhere(plan, (entry, path) => !hasSameContent(entry, states.here.get(path)));
  const isRunning = jobs.some(({ stage }) => stage === 'running') || looks.there.running.length > 0;
  const mayRun = isRunning || request.isThorough || parts.pair.owed.all.size > 0;
  const isAskedThere = (_: At, path: string): boolean => {
    const entry = states.there.get(path);
    if ((entry === undefined && !unitOf.has(path)) || hasSameContent(states.here.get(path), entry)) return false;
    return !isOutward || isSame(entry, states.agreed.get(path));
  };
  const [openHere, openThere] = await Promise.all([
    store.side.writing(toAsk('here', isOutward ? replacedHere.filter(isLog) : replacedHere)),
    tree.writing(mayRun ? toAsk('there', pathsWhere(plan, isAskedThere)) : []),
  ]).then((lists) => lists.map((paths) => new Set(paths)) as [Set<string>, Set<string>]);
  const limitUs = (Date.now() + Math.max(0, looks.skewMs) + AHEAD_MS_MAX) * 1000;
  const staying = { here: newestStaying(states, 'here', limitUs), there: newestStaying(states, 'there', limitUs) };
  const isBuildingThere = staying.there > parts.pair.facts.fullSinceMs * 1000;
  const grewThere = (path: string): boolean =>
    states.grewThere.has(path) || (!states.agreed.has(path) && states.there.get(path)?.kind === 'file');
  const postponing = { isOutward, isBuildingThere, units, openHere, openThere, grewThere, unsteady: states.unsteady };
  const { losers, dropped } = shelvedLosers(reconciled, unitOf);
  const wanted = wantedOf(
    parts,
    states,
    { plan, losers },
    waiting,
    postponedPaths(states, reconciled, postponing),
    openThere,
  );
  for (const path of await fetcher.fetch(wanted)) states.unsteady.add(path);
  const left = postponedPaths(states, reconciled, postponing);
  for (const path of left) plan.delete(path);
  const waits = new Map([...waiting.waits].filter(([path]) => !left.has(path)));
  const leftProducts = [...left].filter((path) => roleOf(states, path) === 'product');
  staying.there = Math.max(staying.there, largestOf(leftProducts.map((path) => timeOf(states.there.get(path)))));
  const renewed = raise(parts, situation, plan, { staying, limitUs, withdrawn: new Set(waits.keys()) });
  const kept = losers.filter(({ path }) => !left.has(path));
  return { ...waiting, waits, plan, left, openHere, openThere, losers: kept, dropped, unitOf, renewed, fetcher };
}

async function waitingOf(
  { request, store, pair }: RoundParts,
  { states, jobs, verdict, isSplit, looks, git }: Situation,
  theirs: readonly string[],
  units: readonly Unit[],
): Promise<Waiting> {
  if (theirs.length === 0) return { waits: new Map(), deleted: [] };
  const sinceMs = Math.min(...jobs.map((job) => job.sinceMs));
  // The system reports no write through `mmap`, so a round that relied on reports may have missed an older file.
  const wasOverlooked = (path: string): boolean =>
    (fileOf(states.there.get(path))?.timeUs ?? Number.POSITIVE_INFINITY) <= pair.facts.fullSinceMs * 1000;
  const rules: WaitRules = {
    verdict,
    isSplit,
    units,
    owed: new Set([...pair.owed.all.keys(), ...(pair.facts.mayHoldMore ? theirs.filter(wasOverlooked) : [])]),
    root: bytesOfText(request.scan.project.root),
    pathsThatRun: await pathsThatRun(store, looks.here),
    named: new Set(jobs.flatMap(({ named }) => named)),
    removed: new Set(jobs.flatMap(({ removed }) => removed)),
    deletedBefore: pair.facts.deletions.reduce((sum, { atMs, count }) => sum + (atMs > sinceMs ? count : 0), 0),
    isOfJobs: (path) => (store.made.get(path)?.atMs ?? 0) > sinceMs,
  };
  const waiting = waitingChanges(states, rules);
  const held = [...waiting.waits].filter(([, why]) => why === 'runs things' || why === 'mass deletion');
  if (held.length === 0) return waiting;
  // A commit that an earlier job has brought must not vouch for a file that runs things.
  const runsThings = held.some(([, why]) => why === 'runs things');
  const sets = store.shelf.all.filter(([, { atMs }]) => runsThings || atMs > sinceMs);
  const cameHome = sets.flatMap(([, set]) => set.git.flatMap(({ change, isApplied }) => (isApplied ? [change] : [])));
  const committed = await git.asInOwnCommits(new Map(held.map(([path]) => [path, states.there.get(path)])), cameHome);
  return waitingChanges(states, { ...rules, committed });
}

/** What git here runs or takes settings from, whether or not its repository travels, and what protected links lead to. */
export async function pathsThatRun({ git, side, project }: ProjectStore, look: LookHere): Promise<Set<string>> {
  const repositories = ['', ...look.repositories, ...look.treeRules.repositories.map(({ folder }) => folder)];
  const unlisted = await side.entriesAt([...look.out.keys()].filter((path) => isProtected(path)));
  const entries = unlisted.size === 0 ? look.entries : new Map([...look.entries, ...unlisted]);
  return new Set([
    ...(await git.pathsThatRun(repositories)),
    ...targetsOfProtectedLinks(entries, bytesOfText(project.root)),
  ]);
}

/** How a node made the file that is here now; undefined if it is a person's. */
export function madeOf({ made }: ProjectStore, { here }: Compared, path: string): MadeThere | undefined {
  const known = made.get(path);
  return known?.hash === fileOf(here.get(path))?.hash ? known : undefined;
}

/** A person's edit never loses. Of two nodes the later one wins, but the second copy of a job beats the first. */
function winnerOf({ request, store }: RoundParts, states: Compared): (path: string) => SideName | null {
  return (path) => {
    const made = madeOf(store, states, path);
    if (made === undefined || made.isSecondCopy === true) return 'here';
    return request.isSecondCopy ? 'there' : null;
  };
}

/** Merges what can be merged of these paths into `merged`, and stages the results. */
async function merge(
  { store }: RoundParts,
  states: Compared,
  paths: readonly string[],
  fetcher: Fetcher,
  merged: Map<string, FileEntry>,
): Promise<void> {
  const files = paths.flatMap((path) => {
    const [kind, mine, entry] = [
      mergeKindOf(states, path),
      fileOf(states.here.get(path)),
      fileOf(states.there.get(path)),
    ];
    const isReady = kind !== null && mine !== undefined && entry !== undefined && !states.unsteady.has(path);
    return isReady ? [{ path, kind, mine, entry }] : [];
  });
  await fetcher.fetch(files);
  for (const { path, kind, mine, entry } of files) {
    const [here, there] = [await readHere(store, path, mine), fetcher.bytesOf(path)];
    if (here === null || there === null) {
      states.unsteady.add(path);
      continue;
    }
    // The file from here had arrived after all, and a job has appended to it since.
    const hadArrived = states.unconfirmed.has(path) && Buffer.compare(there.subarray(0, here.length), here) === 0;
    const text = hadArrived
      ? there
      : await mergeTexts(store, { base: fileOf(states.agreed.get(path)), here, there, kind });
    if (text === null) continue;
    const both = mergedEntry(text, mine, entry);
    merged.set(path, both);
    fetcher.put({ path, entry: both }, text);
  }
  store.contents.flush();
}

/** Of a build folder that lost, only what differs from the winner is kept, the smallest files first. */
function shelvedLosers({ plan, losers }: Reconciled, unitOf: ReadonlyMap<string, Unit>) {
  const dropped = new Set<string>();
  let bytes = 0;
  const isKept = ({ path, entry }: Loser): boolean => {
    const unit = unitOf.get(path);
    if (unit?.kind !== 'build') return true;
    if (!plan.has(path) || hasSameContent(entry, plan.get(path))) return false;
    bytes += sizeOf(entry);
    if (bytes > LOST_BUILD_BYTES_MAX) dropped.add(unit.name);
    return bytes <= LOST_BUILD_BYTES_MAX;
  };
  const kept = losers.toSorted((one, other) => sizeOf(one.entry) - sizeOf(other.entry)).filter(isKept);
  return { losers: kept, dropped: [...dropped] };
}

/** The contents that must be here before anything is placed: of what comes home, what waits, and what lost there. */
function wantedOf(
  { store }: RoundParts,
  { agreed, here, there, grewThere, topOf }: Compared,
  { plan, losers }: Reconciled,
  { waits }: Waiting,
  left: ReadonlySet<string>,
  openThere: ReadonlySet<string>,
): Wanted[] {
  const wanted = new Map<string, Wanted>();
  // Another name of a file may be one that must not change unasked.
  const hasOtherName = (path: string): boolean =>
    fileOf(here.get(path))?.twin !== undefined || [...here.values()].some((entry) => fileOf(entry)?.twin === path);
  for (const path of [...waits.keys(), ...losers.flatMap((one) => (one.side === 'there' ? [one.path] : []))]) {
    const entry = fileOf(there.get(path));
    if (entry !== undefined && !left.has(path)) wanted.set(path, { path, entry });
  }
  for (const path of pathsWhere(plan, (planned, one) => planned?.kind === 'file' && there.has(one))) {
    const [planned, entry, mine] = [plan.get(path), fileOf(there.get(path)), fileOf(here.get(path))];
    if (entry === undefined || left.has(path) || wanted.has(path)) continue;
    if (!hasSameContent(planned, entry) || hasSameContent(entry, mine) || comesWithTwin(entry, plan, here)) continue;
    // A source is appended to in place only if its earlier content is kept, for `undo`.
    const isStream =
      topOf(path) === null ? (isLog(path) || openThere.has(path)) && store.contents.has(mine?.hash ?? '') : isLog(path);
    const appends =
      isStream &&
      mine !== undefined &&
      grewThere.has(path) &&
      hasSameContent(mine, agreed.get(path)) &&
      !hasOtherName(path);
    wanted.set(path, appends ? { path, entry, offset: mine.size } : { path, entry });
  }
  return [...wanted.values()];
}

function raise(
  parts: RoundParts,
  { states, jobs }: Situation,
  plan: Map<string, At>,
  rules: Pick<Parameters<typeof raiseSources>[2], 'staying' | 'limitUs' | 'withdrawn'>,
): readonly string[] {
  const { pair, request } = parts;
  const winnerAt = winnerOf(parts, states);
  const endedMs = Math.min(
    ...jobs.map(({ stage, sinceMs }) => (stage === 'running' ? Number.POSITIVE_INFINITY : sinceMs)),
  );
  const arrived = [...pair.arrived.all].filter(([, atMs]) => request.kind === 'full' && atMs > endedMs);
  return raiseSources(states, plan, {
    ...rules,
    isWritten: (path, side) => mayBeSince(timeOf(states[side].get(path)) / 1000, pair.facts.sinceMs[side]),
    isPersons: (path) => winnerAt(path) === 'here',
    renewed: [...pair.renewed.all.keys()],
    arrived: arrived.map(([path]) => path),
  });
}
