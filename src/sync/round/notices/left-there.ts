// Finds all that ended jobs wrote in a tree and that is not here after their round: what the tree's
// scan lists, what it leaves out, and what the round had to postpone. `pending-notices.ts` tells
// the user of it.
import { filePathProblem } from '../../../protocol/sync/tree-path.ts';
import { dependenciesJudgedByTree } from '../../rules/remakeable.ts';
import {
  isRemadeByTool,
  type LeftFiles,
  rootAmong,
  summedUp,
  writtenAndPassedOver,
} from '../../rules/round/left-there.ts';
import {
  isEquivalent,
  isFileOrLink,
  sizeOf,
  withFoldersAbove,
} from '../../rules/round/path-states.ts';
import { patternsOf } from '../../scan/path-classifier.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import type { Round } from '../running-round.ts';
import { firstStartMs, type Scans, type Situation } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { Decided } from '../steps/decide.ts';
import type { Outputs } from '../steps/out-files.ts';
import { lastScanUpTo, type StartScan } from '../state/start-scans.ts';
import type { SyncState } from '../state/sync-state.ts';
import type { TreeClient } from '../tree-client.ts';
import type { Report } from './report.ts';

/** After a restart, nothing is known of the start. Then too much is named, and never too little. */
const UNKNOWN_START: StartScan = { atMs: 0, entries: new Map(), excluded: new Map() };

/** When the first of some jobs started, by the executor's clock, and what the tree held then. */
interface JobsStart {
  readonly sinceMs: number;
  readonly scan: StartScan;
}

interface LeftInTree {
  readonly left: readonly LeftFiles[];
  /**
   * The left-out paths at which no write of the jobs was found, but which are unreadable or too
   * large to be searched whole.
   */
  readonly unsearchedForWrites: readonly string[];
}

/**
 * Finds what the ended jobs of this round wrote and did not bring home, summed up by the paths that
 * kept it there.
 */
export async function findLeft(
  round: Round,
  situation: Situation,
  decided: Decided,
  outputs: Outputs,
): Promise<LeftInTree> {
  const { scans, jobs } = situation;
  const ended = jobs.filter(({ stage }) => stage !== 'running');
  const start = {
    sinceMs: Math.floor(firstStartMs(ended) + scans.skewMs),
    scan: lastScanUpTo(round.syncState, firstStartMs(ended)) ?? UNKNOWN_START,
  };

  const listed = writtenListed(situation, start, outputs);
  const [unlisted, inDependencies] = await Promise.all([
    writtenUnlisted(round.tree, scans, start),
    writtenInDependencies(round.request, round.tree, situation, start),
  ]);
  // While other jobs run, what is still being written counts as theirs, and is named when the last
  // of them ends.
  const haveAllEnded = ended.length === jobs.length;
  const postponed = haveAllEnded
    ? postponedWrites(round.syncState, round.report, situation, decided)
    : [];
  const passedOver = await withPreciseReasons(
    round.store,
    scans,
    summedUp([...listed, ...unlisted.left]),
  );

  return {
    left: summedUp([
      ...outputsBelowLinks(scans, outputs),
      ...passedOver,
      ...inDependencies,
      ...postponed,
    ]),
    unsearchedForWrites: unlisted.unsearchedForWrites,
  };
}

/** What the tree's scan shows as written, and neither the round nor `--out` has seen to. */
function writtenListed(
  { states, scans }: Situation,
  start: JobsStart,
  outputs: Outputs,
): LeftFiles[] {
  const since = { sinceUs: start.sinceMs * 1000, entries: start.scan.entries };
  const isOutput = (path: string): boolean => outputs.isTaken(path) || outputs.belowLinks.has(path);
  return writtenAndPassedOver(states, scans.here, since, isOutput);
}

/** An output that would lie below a link here is counted under that link, which kept it away. */
function outputsBelowLinks({ there }: Scans, { belowLinks }: Outputs): LeftFiles[] {
  return [...belowLinks].map(([path, link]) => ({
    path: link,
    why: 'outward',
    files: 1,
    bytes: sizeOf(there.entries.get(path)),
  }));
}

/**
 * Asks the tree what was written at the paths that its scan leaves out. Without such paths it asks
 * nothing.
 */
async function writtenUnlisted(
  tree: TreeClient,
  { there }: Scans,
  start: JobsStart,
): Promise<LeftInTree> {
  const leftOut = [...there.excluded].flatMap(([path, why]) =>
    isRemadeByTool(why) ? [] : [{ path, why }],
  );
  const askable = leftOut.map(({ path }) => path).filter((path) => filePathProblem(path) === null);
  const answers = await tree.countWritten(askable, start.sinceMs);
  const counts = new Map(askable.map((path, at) => [path, answers[at]]));

  const left: LeftFiles[] = [];
  const unsearchedForWrites: string[] = [];
  for (const { path, why } of leftOut) {
    const { files = 0, bytes = 0, isPartial = false } = counts.get(path) ?? {};
    const mayBeUncountable = why === 'special' || why === 'unreadable';
    const isNewAndUncounted = mayBeUncountable && !start.scan.excluded.has(path);
    if (files > 0 || isNewAndUncounted) left.push({ path, why, files: Math.max(files, 1), bytes });
    else if (isPartial || why === 'unreadable') unsearchedForWrites.push(path);
  }
  return { left, unsearchedForWrites };
}

/** Asks the tree what the jobs wrote into dependencies that do not travel, except by an install. */
async function writtenInDependencies(
  request: RoundRequest,
  tree: TreeClient,
  { scans: { here, there }, jobs }: Situation,
  start: JobsStart,
): Promise<LeftFiles[]> {
  // `--clean` drops ignored files, and an install that still runs has not claimed its own yet.
  const isInstalling = jobs.some(({ stage, isPreparing }) => stage === 'running' && isPreparing);
  if (request.budget === null || isInstalling) return [];

  // If git tracks a file in such a folder, or `--out` names one, the scan leaves out its neighbours.
  const prepared = new Set(request.prepared);
  const isFolder = true;
  const wholeFolderOf = (path: string): string =>
    rootAmong(path, prepared) ?? here.ignoredRootOf(path, isFolder) ?? path;
  const folders = [...new Set(dependenciesJudgedByTree(there).map(wholeFolderOf))].filter(
    (folder) => filePathProblem(folder) === null,
  );

  const written = await tree.listWrittenInDependencies(folders, start.sinceMs);
  return written.map((left) => ({ ...left, why: 'dependency' }));
}

/**
 * The changed files there that a later round has to bring. Those that wait for a program here are
 * not among them, since the report has them as held back. Nor are those that wait for room here:
 * the job's error names `apply`, and clients would add the advice to run it again with `--out`.
 */
function postponedWrites(
  syncState: SyncState,
  report: Report,
  { states }: Situation,
  { postponed }: Decided,
): LeftFiles[] {
  if (report.whyNoRoom !== null) return [];

  const isChangedThere = (path: string): boolean => {
    const entry = states.there.get(path);
    return (
      isFileOrLink(entry) &&
      !isEquivalent(entry, syncState.agreed.get(path)) &&
      !isEquivalent(entry, states.here.get(path))
    );
  };

  return [...postponed]
    .filter((path) => !report.held.has(path) && isChangedThere(path))
    .map((path) => ({
      path: states.ignoredRootOf(path) ?? path,
      why: 'postponed',
      files: 1,
      bytes: sizeOf(states.there.get(path)),
    }));
}

/**
 * A scan says `ignore_file` also of a link or a secret that `.meshworkignore` names, and of what
 * `[ship] exclude` does. Each of these has another way home, so each gets its own reason. A link
 * that both sides have alike is dropped.
 */
async function withPreciseReasons(
  store: ProjectStore,
  { here, there }: Scans,
  leftFiles: readonly LeftFiles[],
): Promise<readonly LeftFiles[]> {
  const vaguePaths = leftFiles.filter(hasVagueReason).map(({ path }) => path);
  if (vaguePaths.length === 0) return leftFiles;
  const onDisk = await store.endpoint.entriesAt(new Set(vaguePaths.flatMap(withFoldersAbove)));
  const excludePatterns = patternsOf(here.treeRules.exclude);
  const mayBeFolder = true;

  return leftFiles.flatMap((left): LeftFiles[] => {
    if (!hasVagueReason(left)) return [left];

    const link = withFoldersAbove(left.path).find((path) => onDisk.get(path)?.kind === 'link');
    if (link !== undefined) {
      const isSameLink = isEquivalent(onDisk.get(link), there.entries.get(link));
      return isSameLink ? [] : [{ ...left, path: link, why: 'outward' }];
    }
    if (excludePatterns?.match(left.path, mayBeFolder) === true)
      return [{ ...left, why: 'option' }];
    if (here.excluded.get(left.path) === 'secret') return [{ ...left, why: 'secret' }];
    return [left];
  });
}

const hasVagueReason = ({ why }: LeftFiles): boolean => why === 'ignore_file' || why === 'outward';
