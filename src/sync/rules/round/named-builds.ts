// A user may name a node with which no build folder is shared. After a build has passed there,
// one rule decides each file of such folders: it is due here if the command wrote it, or if it was
// made later than the one here. What a build tool keeps for itself stays, unless this machine has
// never configured the folder and so has nothing of its own to lose.
import type { Entry } from '../../../protocol/sync/file-entry.ts';
import { folderOf, nameOf } from '../../../protocol/sync/tree-path.ts';
import { fromToolchains } from '../../../toolchains/tables/collect.ts';
import { isBuildState } from '../machine-code.ts';
import type { RoundScope } from './carried-products.ts';
import { OLDEST_US } from './file-times.ts';
import { isWritten, type JobsStart } from './left-there.ts';
import { fileOf, foldersAbove, isSource, pathsWhere, timeOf } from './path-states.ts';

export interface BuildTimes {
  readonly start: JobsStart;
  /** How far the clock there is ahead. */
  readonly skewUs: number;
  /** When the file here was made, on whichever machine; -Infinity if there is none. */
  readonly madeHereUs: (path: string) => number;
}

export interface DueFile {
  readonly path: string;
  readonly isWritten: boolean;
  /** It was there before its folder was last configured, so it is due only as machine code. */
  readonly mayBeConfiguration: boolean;
}

/** Generated makefiles, lists of headers and the like. They name the paths of their machine. */
const TOOL_FILE =
  /(?:^|\/)(?:(?:CMakeFiles|\.cmake|meson-(?:private|info|logs))\/|(?:Makefile|compile_commands\.json|(?:cmake_install|CTestTestfile|CPack\w*)\.cmake)$)|\.(?:d|Po|Plo|mk|ninja)$/;

const OWN_FILES = fromToolchains(({ machineCode }) => machineCode?.ownFiles);
const OWN_PROGRAMS = fromToolchains(({ machineCode }) => machineCode?.ownPrograms);

/**
 * A restore of dotnet writes these files beside project.assets.json. They name packages by their paths
 * in the node's home. With them, `dotnet test` here would find no test framework, and run no test.
 */
const NUGET_FILE = /\.nuget\.(?:cache|dgspec\.json|g\.props|g\.targets)$|\.assets\.cache$/;

export function isToolFile(entries: RoundScope['there'], path: string): boolean {
  const isOwnFileIn = (folder: string): boolean =>
    OWN_FILES.some(
      ({ mark, paths }) =>
        paths.test(path.slice(folder.length)) && entries.has(`${folder}/${mark}`),
    );
  return (
    isBuildState(path) ||
    TOOL_FILE.test(path) ||
    NUGET_FILE.test(path) ||
    foldersAbove(path).some(isOwnFileIn)
  );
}

/** Configuring a folder writes one of these into it. */
const CONFIGURATION =
  /(?:^|\/)(?:CMakeCache\.txt|CMakeFiles\/cmake\.check_cache|config\.status|build\.ninja)$/;

/** A configuration with the oldest time was fetched, and is not its machine's own. */
const configuredFolders = (entries: RoundScope['here']): Set<string> =>
  new Set(
    pathsWhere(entries, (entry, path) => CONFIGURATION.test(path) && timeOf(entry) > OLDEST_US).map(
      (path) => path.replace(CONFIGURATION, ''),
    ),
  );

/** Tells the files of the folders that only the node has configured. */
export function configuredOnlyThere({ here, there }: RoundScope): (path: string) => boolean {
  const ours = configuredFolders(here);
  const theirs = configuredFolders(there);
  return (path) => {
    const folders = [...foldersAbove(path), ''];
    return folders.some((one) => theirs.has(one)) && !folders.some((one) => ours.has(one));
  };
}

/** CMake, configure and Meson write these when they have configured the folder above. */
const CONFIGURED = /(?:^|\/)CMakeFiles\/cmake\.check_cache$|\/(?:config\.log|build\.ninja)$/;

/** When each folder with one of these files was last configured. */
const configurationTimes = (
  entries: RoundScope['here'],
  paths: readonly string[],
): Map<string, number> =>
  new Map(
    paths
      .filter((path) => CONFIGURED.test(path))
      .map((path) => [path.replace(CONFIGURED, ''), timeOf(entries.get(path))]),
  );

export const builtThere = ({ there, unportableRootOf }: RoundScope): string[] =>
  pathsWhere(
    there,
    (entry, path) => entry.kind !== 'folder' && unportableRootOf(path, entry) !== undefined,
  );

/** @param comesWithConfiguration tells the files that are due even if they are the tool's own */
export function dueFiles(
  scope: RoundScope,
  { start, skewUs, madeHereUs }: BuildTimes,
  comesWithConfiguration: (path: string) => boolean,
): DueFile[] {
  const built = builtThere(scope);
  const timeThere = (path: string): number => timeOf(scope.there.get(path));
  const configuredUs = configurationTimes(scope.there, built);
  const startHereUs = start.sinceUs - skewUs;
  const wasSourceEdited = newestSourceUs(scope) > startHereUs;

  return built.flatMap((path) => {
    const entry = scope.there.get(path);
    const sparesConfiguration = !comesWithConfiguration(path);
    if (entry === undefined || (sparesConfiguration && isToolFile(scope.there, path))) return [];

    const written = isWritten(path, entry, start);
    const isOursOfLaterSources = wasSourceEdited && madeHereUs(path) > startHereUs;
    const isLater = timeThere(path) - skewUs >= madeHereUs(path);
    if (isOursOfLaterSources || !(written || isLater)) return [];

    const mayBeConfiguration =
      sparesConfiguration &&
      entry.kind === 'file' &&
      foldersAbove(path).some((folder) => entry.timeUs <= (configuredUs.get(folder) ?? -1));
    return [{ path, isWritten: written, mayBeConfiguration }];
  });
}

const TEST_LIST = /(?:^|\/)CTestTestfile\.cmake$/;
const C_CODE = /\.(?:[ch](?:pp|xx)?|cc|hh)$/;

/**
 * By each folder that CMake has configured here, the files that the node has configured from later
 * sources. They are not fetched, since they may as well hold what was found on that machine. If they
 * differ from those here, the folder here is out of date. `meson test` and `make check` bring their
 * folders up to date by themselves, and `ctest` does not.
 *
 * An edit of C code changes only a copy of that file or, by a glob, the list of tests. Without this
 * exception, each edit would make a `config.h` that differs between the machines look outdated.
 */
export function configuredFromLaterSources(
  scope: RoundScope,
  due: readonly DueFile[],
  { skewUs }: BuildTimes,
): Map<string, string[]> {
  const { here, there } = scope;
  const configured = [
    ...due.filter((file) => file.mayBeConfiguration).map(({ path }) => path),
    ...builtThere(scope).filter((path) => TEST_LIST.test(path)),
  ];

  const timesHere = configurationTimes(here, [...here.keys()]);
  const byFolder = new Map<string, string[]>();
  for (const [folder, configuredUs] of timesHere) {
    const isSubBuild = foldersAbove(folder).some((above) => timesHere.has(above));
    const isOfCMake = here.has(folder === '' ? 'CMakeCache.txt' : `${folder}/CMakeCache.txt`);
    if (configuredUs <= OLDEST_US || isSubBuild || !isOfCMake) continue;

    const edits = pathsWhere(
      here,
      (entry, path) => timeOf(entry) > configuredUs && isEdit(scope, path, entry),
    );
    const hasOtherThanCode = edits.some((path) => !C_CODE.test(path));
    const editedNames = new Set(edits.map(nameOf));
    const mayFollowFromEdit = (path: string): boolean =>
      TEST_LIST.test(path) ? edits.length > 0 : hasOtherThanCode || editedNames.has(nameOf(path));
    const isLater = (path: string): boolean =>
      (folder === '' || path.startsWith(`${folder}/`)) &&
      timeOf(there.get(path)) - skewUs > configuredUs;
    byFolder.set(folder, configured.filter(isLater).filter(mayFollowFromEdit));
  }
  return byFolder;
}

const EXECUTABLE_BITS = 0o111;

export const isExecutable = (entry: Entry | undefined): boolean =>
  ((fileOf(entry)?.mode ?? 0) & EXECUTABLE_BITS) !== 0;

const isProgramIn = (entries: RoundScope['there'], path: string): boolean =>
  isExecutable(entries.get(path)) || path.endsWith('.a');

/** The executable files and libraries of the node's own builds, the topmost first. */
export function programsThere(scope: RoundScope): string[] {
  if (scope.unportable.size === 0) return [];
  const { there } = scope;
  return builtThere(scope)
    .filter((path) => isProgramIn(there, path))
    .filter((path) => !isToolFile(there, path) && !OWN_PROGRAMS.some((own) => own.test(path)))
    .toSorted((one, other) => foldersAbove(one).length - foldersAbove(other).length);
}

/** Those of which each machine has its own. */
export const programsOfBoth = (scope: RoundScope): string[] =>
  programsThere(scope).filter((path) => scope.here.has(path));

/**
 * Those of these due files that are programs or libraries, and outdated here. A build here leaves
 * alone what an edit does not concern. So a program counts as current if any program beside or above
 * it was made here after the last edit, or after the node made this one.
 */
export function outdatedPrograms(
  scope: RoundScope,
  paths: readonly string[],
  { skewUs, madeHereUs }: BuildTimes,
): string[] {
  const { here, there } = scope;
  const isProgram = (path: string): boolean => isProgramIn(there, path);
  const lastBuildsUs = new Map<string, number>();
  const lastBuildUsIn = (folder: string): number => lastBuildsUs.get(folder) ?? -Infinity;
  for (const path of builtThere(scope).filter(isProgram))
    lastBuildsUs.set(folderOf(path), Math.max(madeHereUs(path), lastBuildUsIn(folderOf(path))));

  const editedUs = newestSourceUs(scope);
  const isCurrent = (path: string): boolean => {
    const dueUs = Math.min(editedUs, timeOf(there.get(path)) - skewUs);
    return [folderOf(path), ...foldersAbove(path)].some((one) => lastBuildUsIn(one) >= dueUs);
  };

  // Beside a build here, a program that only the node has is that of a test, or of another setting.
  const isMissed = (path: string): boolean =>
    here.has(path) || !here.has(scope.ignoredRootOf(path) ?? path);
  return paths.filter((path) => isProgram(path) && isMissed(path) && !isCurrent(path));
}

const isEdit = (scope: RoundScope, path: string, entry: Entry): boolean =>
  isSource(scope, path) && scope.unportableRootOf(path, entry) === undefined;

function newestSourceUs(scope: RoundScope): number {
  let newestUs = 0;
  for (const [path, entry] of scope.here)
    if (isEdit(scope, path, entry)) newestUs = Math.max(newestUs, timeOf(entry));
  return newestUs;
}

/**
 * Whether a command that has not written a program is one that would, so that it had nothing to do.
 * A goal such as `build` may as well make a bundle, which shows if other files have changed.
 */
export function isAskedFor(program: string, goals: readonly string[], scope: RoundScope): boolean {
  if (goals.length === 0 || goals.includes('all')) return true;
  const namesProgram = (goal: string): boolean =>
    goal === 'build' || `/${program}/`.includes(`/${goal}/`);
  return scope.changed.size === 0 && goals.some(namesProgram);
}

const DOCUMENTATION = /(?:^|[-_])(?:docs?|html|javadoc|man)(?:$|[-_])/;

/**
 * Whether a command that has written nothing at all may be one for any program, as `make app` may.
 * A goal for documents or for one file is not. Neither is a script, whose goal has several words.
 */
export function isIdleForUnknownGoal(
  goals: readonly string[],
  { there }: RoundScope,
  { start }: BuildTimes,
): boolean {
  const isUnknown = (goal: string): boolean =>
    !DOCUMENTATION.test(goal) && !goal.includes(' ') && there.get(goal)?.kind !== 'file';
  const written = pathsWhere(there, (entry, path) => isWritten(path, entry, start));
  return written.length === 0 && goals.some(isUnknown);
}
