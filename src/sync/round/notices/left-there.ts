// Finds all that ended jobs wrote in a tree and that is not here after their round: what the tree's
// scan lists, what it leaves out, and what the round had to postpone. `pending-notices.ts` tells
// the user of it.
import type { Entries, ExclusionReason } from '../../../protocol/sync/file-entry.ts';
import { filePathProblem } from '../../../protocol/sync/tree-path.ts';
import {
  isRemade,
  type LeftFiles,
  summedUp,
  writtenAndPassedOver,
} from '../../rules/round/left-there.ts';
import { foldersAbove, isEquivalent, isFileOrLink, sizeOf } from '../../rules/round/path-states.ts';
import { patternsOf } from '../../scan/path-classifier.ts';
import { firstStartMs, type RoundParts, type Scans, type Situation } from '../situation.ts';
import type { Decided } from '../steps/decide.ts';
import type { Outputs } from '../steps/out-files.ts';
import type { SyncState } from '../state/sync-state.ts';

/**
 * How many scans of one tree are kept for jobs that run in it. Further jobs are measured by an
 * earlier scan.
 */
const START_SCANS_MAX = 16;

/** What a tree held when a job started in it. */
interface StartScan {
  /** The time of the round, which is the job's `sinceMs`. */
  readonly atMs: number;
  readonly entries: Entries;
  readonly excluded: ReadonlyMap<string, ExclusionReason>;
}

/** After a restart, nothing is known of the start. Then too much is named, and never too little. */
const UNKNOWN_START: StartScan = { atMs: 0, entries: new Map(), excluded: new Map() };

/** The oldest scan comes first. */
const startScans = new WeakMap<SyncState, readonly StartScan[]>();

const scanAt = (syncState: SyncState, sinceMs: number): StartScan =>
  startScans.get(syncState)?.findLast(({ atMs }) => atMs <= sinceMs) ?? UNKNOWN_START;

/**
 * Keeps the scan of a round that starts jobs. It later shows what they wrote with old times, at no
 * round trip.
 */
export function keepStartScan(
  { syncState }: RoundParts,
  { scans: { there }, jobs }: Situation,
  atMs: number,
): void {
  const neededSinceMs = jobs.length === 0 ? atMs : scanAt(syncState, firstStartMs(jobs)).atMs;
  const needed = (startScans.get(syncState) ?? []).filter(
    (one) => one.atMs >= neededSinceMs && one.atMs !== atMs,
  );
  const { entries, excluded } = there;
  startScans.set(syncState, [...needed.slice(0, START_SCANS_MAX - 1), { atMs, entries, excluded }]);
}

export interface LeftInTree {
  readonly left: readonly LeftFiles[];
  /**
   * Left-out folders that are too large to be searched whole, and in whose searched part the jobs
   * wrote nothing.
   */
  readonly unsearched: readonly string[];
}

/**
 * Finds what the ended jobs of this round wrote and did not bring home, summed up by the paths that
 * kept it there.
 */
export async function findLeft(
  parts: RoundParts,
  situation: Situation,
  decided: Decided,
  outputs: Outputs,
): Promise<LeftInTree> {
  const { states, scans, jobs } = situation;
  const ended = jobs.filter(({ stage }) => stage !== 'running');
  const start = scanAt(parts.syncState, firstStartMs(ended));
  const sinceMs = Math.floor(firstStartMs(ended) + scans.skewMs);
  const isDealtWith = (path: string): boolean =>
    outputs.isTaken(path) || outputs.belowLinks.has(path);
  const listed = writtenAndPassedOver(
    states,
    scans.here,
    { sinceUs: sinceMs * 1000, entries: start.entries },
    isDealtWith,
  );
  const unlisted = await writtenUnlisted(parts, scans, start, sinceMs);
  const refused = [...outputs.belowLinks].map(([path, link]): LeftFiles => {
    return { path: link, why: 'outward', files: 1, bytes: sizeOf(scans.there.entries.get(path)) };
  });
  // While other jobs run, what is still being written counts as theirs, and is named when the last
  // of them ends.
  const postponed = ended.length === jobs.length ? postponedWrites(parts, situation, decided) : [];
  const excluded = await withPreciseReasons(parts, scans, summedUp([...listed, ...unlisted.left]));
  return {
    left: summedUp([...refused, ...excluded, ...postponed]),
    unsearched: unlisted.unsearched,
  };
}

/**
 * Asks the tree what was written at the paths that its scan leaves out. Without such paths it asks
 * nothing.
 */
async function writtenUnlisted(
  { tree }: RoundParts,
  { there }: Scans,
  start: StartScan,
  sinceMs: number,
): Promise<LeftInTree> {
  const roots = [...there.excluded].flatMap(([path, why]) =>
    isRemade(why) ? [] : [{ path, why }],
  );
  const askable = roots.map(({ path }) => path).filter((path) => filePathProblem(path) === null);
  const answers = await tree.countWritten(askable, sinceMs);
  const counts = new Map(askable.map((path, at) => [path, answers[at]]));
  const left: LeftFiles[] = [];
  const unsearched: string[] = [];
  for (const { path, why } of roots) {
    const { files = 0, bytes = 0, isPartial = false } = counts.get(path) ?? {};
    const isNewAndUncounted =
      (why === 'special' || why === 'unreadable') && !start.excluded.has(path);
    if (files > 0 || isNewAndUncounted) left.push({ path, why, files: Math.max(files, 1), bytes });
    else if (isPartial || why === 'unreadable') unsearched.push(path);
  }
  return { left, unsearched };
}

/**
 * The changed files there that a later round has to bring. Those that wait for a program here count
 * as held back.
 */
function postponedWrites(
  { syncState, report }: RoundParts,
  { states }: Situation,
  { postponed }: Decided,
): LeftFiles[] {
  return [...postponed].flatMap((path) => {
    const entry = states.there.get(path);
    if (!isFileOrLink(entry) || report.held.has(path)) return [];
    if (
      isEquivalent(entry, syncState.agreed.get(path)) ||
      isEquivalent(entry, states.here.get(path))
    )
      return [];
    return [
      {
        path: states.ignoredRootOf(path) ?? path,
        why: 'postponed',
        files: 1,
        bytes: sizeOf(entry),
      },
    ];
  });
}

/**
 * A scan says `ignore_file` also of a link or a secret that `.meshworkignore` names, and of what
 * `[ship] exclude` does. Each of these has another way home, so each gets its own reason. A link
 * that both sides have alike is dropped.
 */
async function withPreciseReasons(
  { store }: RoundParts,
  { here, there }: Scans,
  all: readonly LeftFiles[],
): Promise<LeftFiles[]> {
  const upFrom = (path: string): string[] => [path, ...foldersAbove(path)];
  const doubtful = all.filter(({ why }) => why === 'ignore_file' || why === 'outward');
  if (doubtful.length === 0) return [...all];
  const onDisk = await store.endpoint.entriesAt(
    new Set(doubtful.flatMap(({ path }) => upFrom(path))),
  );
  const excluding = patternsOf(here.treeRules.exclude);
  return all.flatMap((left): LeftFiles[] => {
    const { path, why } = left;
    if (why !== 'ignore_file' && why !== 'outward') return [left];
    const link = upFrom(path).find((one) => onDisk.get(one)?.kind === 'link');
    if (link !== undefined)
      return isEquivalent(onDisk.get(link), there.entries.get(link))
        ? []
        : [{ ...left, path: link, why: 'outward' }];
    if (excluding?.match(path, true) === true) return [{ ...left, why: 'option' }];
    return [here.excluded.get(path) === 'secret' ? { ...left, why: 'secret' } : left];
  });
}
