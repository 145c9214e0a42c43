// Before a job is given to a node, the scheduler needs to know what sending the project would cost.
// A survey scans the project once, and works out the bytes that each node is missing.
import { hash } from 'node:crypto';
import { realpathSync } from 'node:fs';
import { homedir } from 'node:os';
import { posix } from 'node:path';
import { ifThere, UNREADABLE } from '../../platform/files/if-there.ts';
import type { LeftThere } from '../../protocol/sync/changes.ts';
import {
  type Entries,
  ignoredRootOfEntry,
  isProductEntry,
  type Entry,
} from '../../protocol/sync/file-entry.ts';
import { folderOf } from '../../protocol/sync/tree-path.ts';
import { SHARED_TREE } from '../../protocol/sync/tree-session.ts';
import {
  bytesOfText,
  holdsPath,
  type NodeId,
  ok,
  type Result,
  sumOf,
  textOfBytes,
  addCount,
} from '../../util/index.ts';
import { gitDirsOf } from '../git/git-folders.ts';
import { pinsProject } from '../rules/newest-products.ts';
import {
  type Budget,
  type IgnoredFileSet,
  ignoredFileSetsOf,
  setsOverBudget,
} from '../rules/round/carried-products.ts';
import {
  pathsWhere,
  seemsTheSame,
  sizeOf,
  differencesBetween,
} from '../rules/round/path-states.ts';
import { FILE_COST_BYTES } from '../rules/sent-dependencies.ts';
import type { ScanHere } from '../scan/scan-types.ts';
import type { ScanRefusal } from '../thread/executor-interface.ts';
import type { SendCost, SendCosts, Survey, SurveyRequest } from '../thread/origin-interface.ts';
import { testedPackagesIn } from './tested-packages.ts';
import { hashesOfLockfiles } from './lockfile-hash.ts';
import { programsOlderIn } from './notices/old-programs.ts';
import { type ScanSummary, summaryOfScan } from './scan-summary.ts';
import type { ProjectStore } from './state/project-store.ts';

interface TreeState extends Pick<SendCosts, 'pauseReason'> {
  readonly agreed: Entries;
  /** Changes whenever `agreed` does. */
  readonly revision: number;
}

const NO_TREE: TreeState = { agreed: new Map(), revision: 0, pauseReason: null };

type CostsByAgreedState = WeakMap<Entries, { readonly inputs: string; readonly costs: SendCosts }>;

/** Caches the costs for each scan, since a batch of jobs asks for them again and again. */
const costsByScan = new WeakMap<Entries, CostsByAgreedState>();

export async function survey(
  store: ProjectStore,
  request: SurveyRequest,
): Promise<Result<Survey, ScanRefusal>> {
  const { isBusy: otherJobsRun } = request;
  store.noteUse(request);
  // The first watched scan checks every file, too, and starts the file watcher.
  const isFirstScan = store.repositories === null;
  const scanned = await store.scanner.scan(
    request.scan,
    otherJobsRun || isFirstScan ? 'watched' : 'thorough',
  );
  if (!scanned.ok) return scanned;

  store.repositories = scanned.value.repositories;
  // Beside other jobs, a round may be changing the project right now.
  if (!otherJobsRun) store.scanner.noteEarlyScan();
  return ok(await surveyOfScan(store, request, scanned.value));
}

async function surveyOfScan(
  store: ProjectStore,
  request: SurveyRequest,
  scan: ScanHere,
): Promise<Survey> {
  const { project } = request.scan;
  const summary = summaryOfScan(scan, bytesOfText(project.root));
  const trees = request.nodesWithTree.map((node) => sharedTreeOn(store, node));
  const { buildTree } = scan.facts;

  return {
    ...scan.facts,
    ...summary,
    ...(request.wantsStamp && { stamp: stampOf(scan, request) }),
    ...hashesOfLockfiles(bytesOfText(project.root), scan),
    sharedGit: sharedGitOf(project),
    home: homeOf(project.root),
    workTrees: workTreesIn(scan),
    withheldSecrets: pathsWhere(scan.excluded, (why) => why === 'secret').map((path) =>
      posix.join(project.root, textOfBytes(path)),
    ),
    builds: [...summary.builds].map(textOfBytes),
    isBuildTreeInBuildFolder:
      buildTree !== null && isInBuild(scan, summary, bytesOfText(buildTree)),
    costsWithoutTree: cachedCosts(scan, summary, NO_TREE, request.budget),
    costsWithTree: trees.map((tree) => cachedCosts(scan, summary, tree, request.budget)),
    olderPrograms: await olderProgramsOn(request.nodesWithTree, store, scan.entries),
    testedPackages: testedPackagesIn(bytesOfText(project.root), scan.entries),
  };
}

function olderProgramsOn(
  nodes: readonly NodeId[],
  store: ProjectStore,
  here: Entries,
): Promise<string[][]> {
  return Array.fromAsync(nodes, async (node) => {
    const older = await programsOlderIn(store.syncState(node, SHARED_TREE), store, here);
    return older.map(textOfBytes);
  });
}

function sharedTreeOn(store: ProjectStore, node: NodeId): TreeState {
  const { agreed, facts } = store.syncState(node, SHARED_TREE);
  return { agreed: agreed.all, revision: agreed.revision, pauseReason: facts.pauseReason };
}

function isInBuild({ entries }: ScanHere, { builds }: ScanSummary, path: string): boolean {
  const ignoredRoot = ignoredRootOfEntry(entries.get(path));
  return ignoredRoot !== null && builds.has(ignoredRoot);
}

/** A hash that changes whenever a source does. No file is read for it. */
function stampOf(scan: ScanHere, { unlessEdited }: SurveyRequest): string | null {
  const { sinceMs = Infinity, except = [] } = unlessEdited ?? {};
  const scannedMs = Date.now();
  const lines: string[] = [];
  for (const [path, entry] of scan.entries) {
    if (isProductEntry(entry) || entry.kind === 'folder') continue;
    // Behind a shim, `| tee out.log` writes its file before the command is examined.
    if (path.endsWith('.log') && !scan.isTracked(path)) continue;

    const timeMs = entry.kind === 'file' ? Math.floor(entry.timeUs / 1000) : 0;
    if (timeMs > sinceMs && timeMs <= scannedMs && !except.includes(textOfBytes(path))) return null;

    const state =
      entry.kind === 'link' ? entry.target : `${entry.size} ${entry.mode} ${entry.timeUs}`;
    lines.push(`${path}\0${state}`);
  }
  return hash('sha256', lines.toSorted().join('\0'), 'hex');
}

/** The user's home folder, by its real path if only that leads to the project. */
function homeOf(root: string): string {
  const named = posix.resolve(homedir());
  if (holdsPath(named, root)) return named;
  const real = ifThere(() => realpathSync(named), UNREADABLE);
  return real !== null && holdsPath(real, root) ? real : named;
}

/**
 * Lists the linked work trees. A parent that holds nothing else, such as `.claude/worktrees`, is
 * named instead.
 */
function workTreesIn({ excluded, entries }: ScanHere): string[] {
  return pathsWhere(excluded, (why) => why === 'work_tree').map((path) => {
    const parent = entries.get(folderOf(path));
    const holdsNothingElse = parent?.kind === 'folder' && parent.isHollow === true;
    return textOfBytes(holdsNothingElse ? folderOf(path) : path);
  });
}

function sharedGitOf({ root, kind, parts }: SurveyRequest['scan']['project']): Survey['sharedGit'] {
  if (kind !== 'git' || parts !== undefined) return undefined;
  const gitDirs = gitDirsOf(bytesOfText(root));
  if (gitDirs === null) return undefined;
  return { folder: textOfBytes(gitDirs.shared), isLinked: gitDirs.own !== gitDirs.shared };
}

function cachedCosts(
  scan: ScanHere,
  summary: ScanSummary,
  tree: TreeState,
  budget: Budget | null,
): SendCosts {
  const cache: CostsByAgreedState = costsByScan.get(scan.entries) ?? new WeakMap();
  costsByScan.set(scan.entries, cache);

  const inputs = JSON.stringify([budget, tree.revision, tree.pauseReason]);
  const cached = cache.get(tree.agreed);
  if (cached?.inputs === inputs) return cached.costs;

  const costs = costsOfTree(scan, summary, tree, budget);
  cache.set(tree.agreed, { inputs, costs });
  return costs;
}

/** What a tree lacks. Sources are always sent, so only their size matters. */
interface Missing {
  readonly sourceBytes: number;
  readonly products: readonly string[];
}

const bytesAt = (entries: Entries, paths: readonly string[]): number =>
  sumOf(paths, (path) => sizeOf(entries.get(path)));

function missingIn(agreed: Entries, entries: Entries): Entries {
  if (agreed.size === 0) return entries;

  const missing = new Map<string, Entry>();
  for (const path of differencesBetween(agreed, entries)) {
    const entry = entries.get(path);
    if (entry !== undefined && !seemsTheSame(entry, agreed.get(path))) missing.set(path, entry);
  }
  return missing;
}

function costsOfTree(
  scan: ScanHere,
  summary: ScanSummary,
  { agreed, pauseReason }: TreeState,
  budget: Budget | null,
): SendCosts {
  let sourceBytes = 0;
  const products: string[] = [];
  // Dependencies are counted apart from other products, since a node may install them itself.
  const installedBytes = new Map(summary.installed.map(({ folder }) => [folder, 0]));
  missingIn(agreed, scan.entries).forEach((entry, path) => {
    const root = ignoredRootOfEntry(entry);
    if (root === null) sourceBytes += sizeOf(entry);
    else if (installedBytes.has(root))
      addCount(installedBytes, root, sizeOf(entry) + FILE_COST_BYTES);
    else products.push(path);
  });

  const isPortable = (path: string): boolean => !isInBuild(scan, summary, path);
  const costWith = (sentProducts: readonly string[]): SendCost =>
    costOfPaths(scan, agreed, { sourceBytes, products: sentProducts }, budget);
  const withBuilds = costWith(products);
  const withoutBuilds =
    summary.builds.size === 0 ? withBuilds : costWith(products.filter(isPortable));
  return { withBuilds, withoutBuilds, installedBytes, pauseReason };
}

function costOfPaths(
  { entries, excluded }: ScanHere,
  agreed: Entries,
  { sourceBytes, products }: Missing,
  budget: Budget | null,
): SendCost {
  const ignoredRootOf = (path: string): string | null => ignoredRootOfEntry(entries.get(path));
  const fileSets = ignoredFileSetsOf(
    { agreed, here: entries, there: agreed, ignoredRootOf },
    products,
  );
  const overBudget = setsOverBudget(fileSets, budget);

  const unsentBytes = sumOf(overBudget, (fileSet) => fileSet.bytes);
  const bytes = Math.max(0, sourceBytes + bytesAt(entries, products) - unsentBytes);
  if (budget === null) return { bytes, missed: [] };

  // The scan has not counted the files of these folders. Any number above one stands for a folder.
  const tooLargeToScan = pathsWhere(excluded, (why) => why === 'too_many').map((path) => ({
    path,
    files: 2,
    bytes: 0,
  }));
  return {
    bytes,
    missed: [...tooLargeToScan, ...overBudget.flatMap((fileSet) => unsentOf(fileSet, entries))],
  };
}

/**
 * What a command would miss if this set is not sent: its folder or, if its files lie among the
 * sources, the largest of them. Logs and caches don't count.
 */
function unsentOf({ name, paths, bytes }: IgnoredFileSet, entries: Entries): LeftThere[] {
  const files = paths.filter((path) => entries.get(path)?.kind === 'file');
  const liesAmongSources = name === '';
  const candidates = liesAmongSources
    ? files.map((path) => ({ path, files: 1, bytes: sizeOf(entries.get(path)) }))
    : [{ path: name, files: files.length, bytes }];
  const missed = candidates.filter(pinsProject);
  return missed.sort((one, other) => other.bytes - one.bytes).slice(0, 1);
}
