// Sums up what kind of project a scan shows: its builds, its dependencies and its settings files.
import { realpathSync } from 'node:fs';
import { homedir } from 'node:os';
import { posix } from 'node:path';
import { ifThere, UNREADABLE } from '../../platform/files/if-there.ts';
import { type Entries, ignoredRootOfEntry, type Entry } from '../../protocol/sync/file-entry.ts';
import { nameOf } from '../../protocol/sync/tree-path.ts';
import { RECORDED_HOMES } from '../../toolchains/tables/builds.ts';
import { bytesOfText, textOfBytes } from '../../util/index.ts';
import { nativePath, readByteText } from '../files/byte-files.ts';
import { isCompiledSource, isDotnetProject } from '../rules/machine-code.ts';
import { isBuildTreeFile, mentionsPath, replaceRoot } from '../rules/own-path.ts';
import { type Installed, isVirtualEnv } from '../rules/sent-dependencies.ts';
import type { ScanHere } from '../scan/scan-types.ts';
import type { Survey } from '../thread/origin-interface.ts';
import { builtFilesIn, ignoredRootsIn } from '../rules/round/path-states.ts';
import { pathSearch } from '../rules/related-maps.ts';

/**
 * The most symbolic links that are followed from a virtual environment's `bin/python` to its
 * interpreter.
 */
const INTERPRETER_LINKS_MAX = 4;

/** Settings and tests may name local servers, which affects where a job runs. */
const SETTINGS =
  /(?:^|\/)\.env[^/]*$|\.(?:env|json|ya?ml|toml|ini|cfg|conf|properties)$|(?:config|settings|conftest)\.\w+$/;

const TEST = /(?:^|\/)test_[^/]*$|[._](?:test|spec)\.\w+$/;

/** Files that only look like settings, such as templates and lockfiles. */
const NOT_SETTINGS =
  /\.(?:example|sample|template|md)\b|(?:^|\/)(?:package\.json$|\.git|\.vscode\/)|lock\.\w+$/;

/**
 * The most settings and test files that a survey lists, since each of them is checked before every
 * job.
 */
const SETTINGS_MAX = 64;

/** Caches the summary of each scan, since a batch of jobs asks for it again and again. */
const summaries = new WeakMap<Entries, ScanSummary>();

export interface ScanSummary extends Pick<
  Survey,
  'ignoredFolders' | 'settings' | 'compiles' | 'installed' | 'recordedHomes' | 'hasDotnetProjects'
> {
  /** The ignored roots that hold machine code or a build tool's state, except dependencies. */
  readonly builds: ReadonlySet<string>;
}

/** @param root the project's path, as bytes */
export function summaryOfScan(scan: ScanHere, root: string): ScanSummary {
  const summary = summaries.get(scan.entries) ?? summarize(scan, root);
  summaries.set(scan.entries, summary);
  return summary;
}

const compiledSourcesIn = pathSearch<Entry>((_, path) => isCompiledSource(path));
const HOMES_BY_LOCKS = RECORDED_HOMES.map((home) => ({
  ...home,
  locksIn: pathSearch<Entry>(
    (entry, path) => nameOf(path) === home.lockfile && (ignoredRootOfEntry(entry) ?? path) === path,
  ),
}));
const dotnetProjectsIn = pathSearch<Entry>(
  (entry, path) => isDotnetProject(path) && ignoredRootOfEntry(entry) === null,
);
const buildTreeFilesIn = pathSearch<Entry>((_, path) => isBuildTreeFile(path));
const linksIn = pathSearch<Entry>(({ kind }) => kind === 'link');
const settingsAndTestsIn = pathSearch<Entry>((entry, path) => {
  const ignoredRoot = ignoredRootOfEntry(entry);
  const isInIgnoredFolder = ignoredRoot !== null && ignoredRoot !== path;
  if (entry.kind === 'folder' || isInIgnoredFolder) return false;
  return (SETTINGS.test(path) || TEST.test(path)) && !NOT_SETTINGS.test(path);
});

function summarize(scan: ScanHere, root: string): ScanSummary {
  const { entries } = scan;
  const folders = scan.facts.dependencies.map(bytesOfText);
  const dependencies = new Set(folders.filter((folder) => scan.isDependencyFolder(folder)));
  const ignoredRootOrSelf = (path: string): string => ignoredRootOfEntry(entries.get(path)) ?? path;
  const rootsWithBuiltFiles = new Set(builtFilesIn(entries).map(ignoredRootOrSelf));
  const rootsLinkedToOwnPath = new Set(absoluteLinksInto(root, entries).map(ignoredRootOrSelf));

  const builds = new Set(
    [...rootsWithBuiltFiles].filter((path) => !dependencies.has(path)).toSorted(),
  );
  const installed = [...dependencies].map((folder) => ({
    folder,
    hasMachineCode: rootsWithBuiltFiles.has(folder),
    needsOwnPath: isVirtualEnv(folder) || rootsLinkedToOwnPath.has(folder),
    interpreter: isVirtualEnv(folder) ? findInterpreter(root, folder, entries) : null,
  }));
  const hasCompiledSources = compiledSourcesIn(entries).some(
    (path) => !dependencies.has(ignoredRootOrSelf(path)),
  );

  return {
    builds,
    installed,
    recordedHomes: homesRecordedBy(root, entries),
    hasDotnetProjects: dotnetProjectsIn(entries).length > 0,
    ignoredFolders: ignoredRootsIn(entries).filter((path) => entries.get(path)?.kind === 'folder'),
    settings: likeliestSettings(settingsAndTestsIn(entries)).map((path) =>
      textOfBytes(`${root}/${path}`),
    ),
    compiles: hasCompiledSources || builds.size > 0,
  };
}

/** CMake, configure and Meson note the tools and libraries that they have found, also in the home. */
function homesRecordedBy(root: string, entries: Entries): Survey['recordedHomes'] {
  const textOf = (path: string): string => readByteText(`${root}/${path}`) ?? '';
  const namesHome = (file: string): boolean =>
    mentionsPath(replaceRoot(textOf(file), root, '.'), bytesOfText(homedir()));

  const homes = HOMES_BY_LOCKS.filter(({ locksIn, holding }) =>
    locksIn(entries).some((lock) => holding.test(textOf(lock))),
  ).map(({ key }) => key);
  if (buildTreeFilesIn(entries).some(namesHome)) homes.push('account');
  return homes;
}

function absoluteLinksInto(root: string, entries: Entries): string[] {
  return linksIn(entries).filter((path) => {
    const entry = entries.get(path);
    return entry?.kind === 'link' && entry.target.startsWith(`${root}/`);
  });
}

/** Settings come before tests, and files near the root before deeper ones. */
function likeliestSettings(paths: readonly string[]): string[] {
  return paths
    .toSorted()
    .map((path) => ({ path, rank: TEST.test(path) ? 1 : 0, depth: path.split('/').length }))
    .toSorted((one, other) => one.rank - other.rank || one.depth - other.depth)
    .slice(0, SETTINGS_MAX)
    .map(({ path }) => path);
}

/**
 * Finds the interpreter outside of the project that a virtual environment needs; null if the search
 * ends within the project.
 */
function findInterpreter(root: string, folder: string, entries: Entries): Installed['interpreter'] {
  const environment = `${root}/${folder}`;
  let path = followLinksInProject(root, entries, `${environment}/bin/python`);

  // An interpreter that was copied into the environment still needs the original's library.
  const isCopied = path.startsWith(`${environment}/`);
  if (isCopied) path = readOriginalInterpreter(environment) ?? path;

  if (path.startsWith(`${root}/`)) return null;
  return {
    path: textOfBytes(path),
    name: nameOf(ifThere(() => realpathSync(nativePath(path)), UNREADABLE) ?? ''),
  };
}

/** Follows the scan's links from an absolute path, until one leads out of the project. */
function followLinksInProject(root: string, entries: Entries, start: string): string {
  let path = start;
  for (let links = 0; links < INTERPRETER_LINKS_MAX && path.startsWith(`${root}/`); links++) {
    const entry = entries.get(path.slice(root.length + 1));
    if (entry?.kind === 'link') path = posix.resolve(path, '..', entry.target);
  }
  return path;
}

/** The interpreter in the folder that a virtual environment's settings name as its `home`. */
function readOriginalInterpreter(environment: string): string | null {
  const settings = readByteText(`${environment}/pyvenv.cfg`) ?? '';
  const home = /^home *= *(\/.*)$/m.exec(settings)?.[1];
  return home === undefined ? null : `${home}/python3`;
}
