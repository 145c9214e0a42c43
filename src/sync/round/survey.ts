// Before a job is given to a node, the scheduler needs to know what sending the project would cost.
// A "survey" sums up one scan: the bytes that each node is missing, the build folders and the
// dependencies. A `warm` node has a tree of the project, and a `cold` one has none. An `alike` node
// has this platform and path, so it also gets build folders. An entry's `top` is its topmost
// ignored folder. `isBuilt` marks machine code or a build tool's state, and `buildTree` is a file
// that works only at the project's own path. `paused` says why rounds with a node are paused.
import { createHash } from 'node:crypto';
import { realpathSync } from 'node:fs';
import { homedir } from 'node:os';
import { posix } from 'node:path';
import { bytesOfText, isAtOrBelow, KIB, ok, type Result, textOfBytes } from '../../util/index.ts';
import { isCompiledSource } from '../rules/machine-code.ts';
import { pinsProject } from '../rules/newest-products.ts';
import {
  type Budget,
  type IgnoredFileSet,
  ignoredFileSetsOf,
  setsOverBudget,
} from '../rules/round/carried-products.ts';
import { isSame, pathsWhere, seemsTheSame, sizeOf } from '../rules/round/path-states.ts';
import { type Installed, isVirtualEnv } from '../rules/sent-dependencies.ts';
import { ifThere, UNREADABLE } from '../../platform/if-there.ts';
import type { SendCost, SendCosts, Survey, SurveyRequest } from '../thread/origin-interface.ts';
import type { ScanRefusal } from '../thread/executor-interface.ts';
import type { LeftThere } from '../../protocol/sync/changes.ts';
import type { Entries } from '../../protocol/sync/file-entry.ts';
import { folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { SHARED_TREE } from '../../protocol/sync/tree-session.ts';
import { nativePath, readByteText } from '../files/byte-files.ts';
import { gitDirsOf } from '../git/git-folders.ts';
import type { ScanHere } from '../scan/scan-types.ts';
import type { ProjectStore } from './state/project-store.ts';

const NOTHING: Entries = new Map();
/**
 * Dependencies are many small files. Creating one on a node takes about as long as sending this
 * many bytes.
 */
const FILE_COST_BYTES = 4 * KIB;
/**
 * The most symbolic links that are followed from a virtual environment's `bin/python` to its
 * interpreter.
 */
const INTERPRETER_LINKS_MAX = 4;
/**
 * Settings and tests may name local servers, which affects where a job runs. Templates and
 * lockfiles are skipped.
 */
const SETTINGS =
  /(?:^|\/)\.env[^/]*$|\.(?:env|json|ya?ml|toml|ini|cfg|conf|properties)$|(?:config|settings|conftest)\.\w+$/;
const TEST = /(?:^|\/)test_[^/]*$|[._](?:test|spec)\.\w+$/;
const NO_SETTINGS =
  /\.(?:example|sample|template|md)\b|(?:^|\/)(?:package\.json$|\.git|\.vscode\/)|lock\.\w+$/;
/**
 * The most settings and test files that a survey lists, since each of them is checked before every
 * job.
 */
const SETTINGS_MAX = 64;
/** Caches the summary of each scan, since a batch of jobs asks for it again and again. */
const summaries = new WeakMap<Entries, Summary>();

interface Summary {
  readonly builds: ReadonlySet<string>;
  readonly ignoredFolders: readonly string[];
  readonly settings: readonly string[];
  readonly compiles: boolean;
  readonly installed: readonly Installed[];
  /**
   * Caches how much of the project each node has yet to receive. The key is the agreed state with
   * that node.
   */
  readonly last: WeakMap<Entries, { readonly inputs: string; readonly lacks: SendCosts }>;
}

export async function survey(
  store: ProjectStore,
  request: SurveyRequest,
): Promise<Result<Survey, ScanRefusal>> {
  const { scan, isBusy, budget, warm } = request;
  // While other jobs run (`isBusy`) the file watcher is trusted. The first `watched` scan is
  // thorough, and starts it.
  const scanned = await store.scanner.scan(
    scan,
    isBusy || store.repositories === null ? 'watched' : 'thorough',
  );
  if (!scanned.ok) return scanned;
  const snapshot = scanned.value;
  store.repositories = snapshot.repositories;
  const root = bytesOfText(scan.project.root);
  const { builds, ignoredFolders, settings, compiles, installed, last } = summaryOf(snapshot, root);
  const costsOf = (agreed: Entries, revision: number, pauseReason: string | null): SendCosts => {
    const inputs = JSON.stringify([budget, revision, pauseReason]);
    const known = last.get(agreed);
    if (known?.inputs === inputs) return known.lacks;
    const installedBytes = new Map(installed.map(({ folder }) => [folder, 0]));
    const changed = pathsWhere(snapshot.entries, (entry, path) => {
      const old = agreed.get(path);
      const top = entry.top ?? '';
      if (seemsTheSame(entry, old) || isSame(entry, old)) return false;
      const bytes = installedBytes.get(top);
      if (bytes !== undefined) installedBytes.set(top, bytes + sizeOf(entry) + FILE_COST_BYTES);
      return bytes === undefined;
    });
    const travels = (path: string): boolean => !builds.has(snapshot.entries.get(path)?.top ?? '');
    const alike = costOf(snapshot, agreed, changed, budget);
    const unlike =
      builds.size === 0 ? alike : costOf(snapshot, agreed, changed.filter(travels), budget);
    const lacks = { alike, unlike, installedBytes, pauseReason };
    last.set(agreed, { inputs, lacks });
    return lacks;
  };
  const pairs = warm.map((node) => store.syncState(node, SHARED_TREE));
  const { buildTree } = snapshot.facts;
  return ok({
    ...snapshot.facts,
    ...(request.wantsStamp && { stamp: stampOf(snapshot.entries) }),
    sharedGit: sharedGitOf(scan.project),
    home: homeOf(scan.project.root),
    workTrees: workTreesIn(snapshot),
    ignoredFolders,
    settings,
    compiles,
    installed,
    builds: [...builds].map(textOfBytes),
    isBuildTreeBound:
      buildTree !== null && builds.has(snapshot.entries.get(bytesOfText(buildTree))?.top ?? ''),
    cold: costsOf(NOTHING, 0, null),
    warm: pairs.map(({ agreed, facts }) => costsOf(agreed.all, agreed.revision, facts.pauseReason)),
  });
}

function stampOf(entries: Entries): string {
  const lines = [...entries].flatMap(([path, entry]) => {
    if (entry.top !== undefined || entry.kind === 'folder') return [];
    return `${path}\0${entry.kind === 'link' ? entry.target : `${entry.size} ${entry.mode} ${entry.timeUs}`}`;
  });
  return createHash('sha256').update(lines.toSorted().join('\0')).digest('hex');
}

function homeOf(root: string): string {
  const named = posix.resolve(homedir());
  const real = isAtOrBelow(named, root) ? null : ifThere(() => realpathSync(named), UNREADABLE);
  return real !== null && isAtOrBelow(real, root) ? real : named;
}

/**
 * Lists the linked work trees. A parent that holds nothing else, such as `.claude/worktrees`, is
 * named instead.
 */
function workTreesIn({ excluded, entries }: ScanHere): string[] {
  return pathsWhere(excluded, (why) => why === 'work_tree').map((path) => {
    const above = entries.get(folderOf(path));
    return textOfBytes(above?.kind === 'folder' && above.isHollow === true ? folderOf(path) : path);
  });
}

function sharedGitOf({ root, kind, parts }: SurveyRequest['scan']['project']): Survey['sharedGit'] {
  const places = kind === 'git' && parts === undefined ? gitDirsOf(bytesOfText(root)) : null;
  return places === null
    ? undefined
    : { folder: textOfBytes(places.shared), isLinked: places.own !== places.shared };
}

function summaryOf(snapshot: ScanHere, root: string): Summary {
  const { entries } = snapshot;
  const known = summaries.get(entries);
  if (known !== undefined) return known;
  const builds = new Set<string>();
  const ignoredFolders = new Array<string>();
  const read = new Array<string>();
  let compiles = false;
  const folders = snapshot.facts.dependencies.map(({ folder }) => bytesOfText(folder));
  const tops = new Set(folders.filter((top) => snapshot.isInstalled(top)));
  const linked = new Set<string>();
  entries.forEach((entry, path) => {
    const top = entry.top ?? path;
    compiles ||= !tops.has(top) && isCompiledSource(path);
    if (entry.kind !== 'folder' && top === path && (SETTINGS.test(path) || TEST.test(path)))
      read.push(path);
    if (entry.kind === 'file' && entry.isBuilt === true) builds.add(top);
    else if (entry.kind === 'folder' && entry.top === path) ignoredFolders.push(path);
    else if (entry.kind === 'link' && entry.target.startsWith(`${root}/`)) linked.add(top);
  });
  const installed = [...tops].map((folder) => ({
    folder,
    hasMachineCode: builds.delete(folder),
    needsOwnPath: isVirtualEnv(folder) || linked.has(folder),
    interpreter: isVirtualEnv(folder) ? interpreterOf(root, folder, entries) : null,
  }));
  const settings = read
    .filter((path) => !NO_SETTINGS.test(path))
    .map((path) => ({ path, isTest: Number(TEST.test(path)), depth: path.split('/').length }))
    .toSorted((one, other) => one.isTest - other.isTest || one.depth - other.depth)
    .slice(0, SETTINGS_MAX)
    .map(({ path }) => textOfBytes(`${root}/${path}`));
  compiles ||= builds.size > 0;
  const summary = { builds, ignoredFolders, settings, installed, compiles, last: new WeakMap() };
  summaries.set(entries, summary);
  return summary;
}

/**
 * Finds a virtual environment's interpreter. A copied one still needs the original's library, which
 * `home` names.
 */
function interpreterOf(root: string, folder: string, entries: Entries): Installed['interpreter'] {
  let path = `${root}/${folder}/bin/python`;
  for (let links = 0; links < INTERPRETER_LINKS_MAX && path.startsWith(`${root}/`); links++) {
    const entry = entries.get(path.slice(root.length + 1));
    if (entry?.kind === 'link') path = posix.resolve(path, '..', entry.target);
  }
  if (path.startsWith(`${root}/${folder}/`)) {
    const home = /^home *= *(\/.*)$/m.exec(readByteText(`${root}/${folder}/pyvenv.cfg`) ?? '')?.[1];
    if (home !== undefined) path = `${home}/python3`;
  }
  if (path.startsWith(`${root}/`)) return null;
  return {
    path: textOfBytes(path),
    name: nameOf(ifThere(() => realpathSync(nativePath(path)), UNREADABLE) ?? ''),
  };
}

function costOf(
  snapshot: ScanHere,
  agreed: Entries,
  changed: readonly string[],
  budget: Budget | null,
): SendCost {
  const { entries, excluded } = snapshot;
  const ignoredRootOf = (path: string): string | null => entries.get(path)?.top ?? null;
  const fileSets = ignoredFileSetsOf(
    { agreed, here: entries, there: agreed, ignoredRootOf },
    changed,
  );
  const over = setsOverBudget(fileSets, budget);
  let bytes = -over.reduce((sum, fileSet) => sum + fileSet.bytes, 0);
  for (const path of changed) bytes += sizeOf(entries.get(path));
  const tooMany = [...excluded].flatMap(([path, why]) =>
    why === 'too_many' ? [{ path, files: 2, bytes: 0 }] : [],
  );
  const missed =
    budget === null ? [] : [...tooMany, ...over.flatMap((fileSet) => unsentOf(fileSet, entries))];
  return { bytes: Math.max(0, bytes), missed };
}

/**
 * What a command would miss if this set is not sent: its folder, or its largest loose file. Logs
 * don't count.
 */
function unsentOf({ name, paths, bytes }: IgnoredFileSet, entries: Entries): LeftThere[] {
  const files = paths.filter((path) => entries.get(path)?.kind === 'file');
  const all =
    name === ''
      ? files.map((path) => ({ path, files: 1, bytes: sizeOf(entries.get(path)) }))
      : [{ path: name, files: files.length, bytes }];
  const missed = all.filter(pinsProject);
  return missed.sort((one, other) => other.bytes - one.bytes).slice(0, 1);
}
