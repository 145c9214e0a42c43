// A user may name a Linux node with which no build folder is shared. After a build has passed there,
// one rule decides each file of such folders: it is due here if the command wrote it, or if it was
// made later than the one here. What a build tool keeps for itself is never due.
import { folderOf, isWithin } from '../../../protocol/sync/tree-path.ts';
import { isBuildState } from '../machine-code.ts';
import type { RoundScope } from './carried-products.ts';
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

/**
 * What Cargo keeps beside `.fingerprint`, except programs. Its crates fit only those that they were
 * compiled with, so two machines' must not be mixed.
 */
const CARGO_FILE = /^\/(?:(?:\.fingerprint|build|incremental)\/|deps\/.*\.)/;

function isToolFile({ there }: RoundScope, path: string): boolean {
  const isCargos = (folder: string): boolean =>
    CARGO_FILE.test(path.slice(folder.length)) && there.has(`${folder}/.fingerprint`);
  return isBuildState(path) || TOOL_FILE.test(path) || foldersAbove(path).some(isCargos);
}

/** CMake, configure and Meson write these when they have configured the folder above. */
const CONFIGURED = /\/(?:CMakeFiles\/cmake\.check_cache|config\.log|build\.ninja)$/;

/** The files and links of the node's build folders. */
export const builtThere = ({ there, unportableRootOf }: RoundScope): string[] =>
  pathsWhere(
    there,
    (entry, path) => entry.kind !== 'folder' && unportableRootOf(path, entry) !== undefined,
  );

export function dueFiles(scope: RoundScope, { start, skewUs, madeHereUs }: BuildTimes): DueFile[] {
  const built = builtThere(scope);
  const timeThere = (path: string): number => timeOf(scope.there.get(path));
  const configuredUs = new Map(
    built
      .filter((path) => CONFIGURED.test(path))
      .map((path) => [path.replace(CONFIGURED, ''), timeThere(path)]),
  );
  const startHereUs = start.sinceUs - skewUs;
  const wasSourceEdited = newestSourceUs(scope) > startHereUs;

  return built.flatMap((path) => {
    const entry = scope.there.get(path);
    if (entry === undefined || isToolFile(scope, path)) return [];

    const written = isWritten(path, entry, start);
    const isOursOfLaterSources = wasSourceEdited && madeHereUs(path) > startHereUs;
    const isLater = timeThere(path) - skewUs >= madeHereUs(path);
    if (isOursOfLaterSources || !(written || isLater)) return [];

    const mayBeConfiguration =
      entry.kind === 'file' &&
      foldersAbove(path).some((folder) => entry.timeUs <= (configuredUs.get(folder) ?? -1));
    return [{ path, isWritten: written, mayBeConfiguration }];
  });
}

const EXECUTABLE_BITS = 0o111;

/**
 * Those of these due files that are programs or libraries, and outdated here. A build here leaves alone what an
 * edit does not concern. So a program also counts as current if one beside or above it is.
 */
export function outdatedPrograms(
  scope: RoundScope,
  paths: readonly string[],
  { skewUs, madeHereUs }: BuildTimes,
): string[] {
  const { here, there } = scope;
  const isProgram = (path: string): boolean =>
    ((fileOf(there.get(path))?.mode ?? 0) & EXECUTABLE_BITS) !== 0 || path.endsWith('.a');
  const programs = builtThere(scope).filter(isProgram);
  const editedUs = newestSourceUs(scope);
  const isCurrent = (path: string): boolean =>
    madeHereUs(path) >= Math.min(editedUs, timeOf(there.get(path)) - skewUs);
  const currentFolders = new Set(programs.filter(isCurrent).map(folderOf));

  // Beside a build here, a program that only the node has is that of a test, or of another setting.
  const isMissed = (path: string): boolean =>
    here.has(path) || !here.has(scope.ignoredRootOf(path) ?? path);
  const isBesideCurrent = (path: string): boolean =>
    currentFolders.has(folderOf(path)) || isWithin(path, currentFolders);
  return paths.filter((path) => isProgram(path) && isMissed(path) && !isBesideCurrent(path));
}

function newestSourceUs(scope: RoundScope): number {
  let newestUs = 0;
  for (const [path, entry] of scope.here) {
    const isEdit = isSource(scope, path) && scope.unportableRootOf(path, entry) === undefined;
    if (isEdit) newestUs = Math.max(newestUs, timeOf(entry));
  }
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
