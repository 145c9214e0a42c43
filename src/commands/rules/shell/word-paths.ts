// Describes the texts that a word may become once a shell has expanded it, as far as that is needed
// to tell where a path leads.
import type { CommandArg } from '../../../settings/rules/command-pattern.ts';

/**
 * These stand in `CommandArg.paths` for what a shell fills in. Each begins with a NUL, which no word
 * holds.
 */
export const PLACEHOLDER = {
  home: '\0~',
  /** The directory in which the line began. */
  start: '\0.',
  /** What the line has made for itself, such as the folder of `mktemp -d`. */
  temporary: '\0t',
  /** Text that can't lead a path out of its folder: what a glob matches, a number, a date. */
  names: '\0*',
  unknown: '\0?',
  /** This follows a value that came from the caller's variables. */
  ofCaller: '\0$',
} as const;

/**
 * All texts that a word may become. A variable has several values if it is a loop's, or if it is
 * set twice.
 */
export type Paths = readonly string[];

export const UNKNOWN: Paths = [PLACEHOLDER.unknown];
/** Any names in the working directory or below it. */
export const LOCAL_NAMES: Paths = [PLACEHOLDER.names];
const PATHS_MAX = 32;
const PATH_CHARS_MAX = 4096;

export interface ShellState {
  /** All that each variable which the line has set may hold. */
  readonly possibleValues: ReadonlyMap<string, Paths>;
  readonly folders: Paths;
  /** The lines that come on the standard input. */
  readonly stdinLines: Paths;
  readonly callerEnv: (name: string) => string | undefined;
}

export const literal = (text: string): CommandArg => ({ text, dynamic: false });
export const pathsOf = ({ text, paths }: CommandArg): Paths => paths ?? [text];

/** Whether a path does not begin at the working directory, or nobody knows where it begins. */
const isAnchored = (path: string): boolean => /^(?:\/|\0[~.t?])/.test(path);

/** Matches a `..`, or a further word that is an absolute path. */
const MAY_LEAD_OUT = /(?:^|[/\s])\.\.|\s\//;
export const staysBelow = (path: string): boolean => !isAnchored(path) && !MAY_LEAD_OUT.test(path);

/**
 * Bounds a list of paths. If it is too long, those below the directory become LOCAL_NAMES, or else
 * all UNKNOWN.
 */
export function capPaths(paths: Paths): Paths {
  if (paths.some((path) => path.length > PATH_CHARS_MAX)) return UNKNOWN;
  if (paths.length <= 1) return paths;

  const distinct = [...new Set(paths)];
  if (distinct.length <= PATHS_MAX) return distinct;

  const leadingOut = distinct.filter((path) => !staysBelow(path));
  return leadingOut.length < PATHS_MAX ? [...leadingOut, ...LOCAL_NAMES] : UNKNOWN;
}

export const resolvePaths = (folders: Paths, paths: Paths): Paths =>
  capPaths(
    paths.flatMap((path) =>
      isAnchored(path) ? path : folders.map((folder) => `${folder}/${path}`),
    ),
  );

/** All texts that result if one text of each piece follows the other. */
export const concatenated = (pieces: readonly Paths[]): Paths =>
  pieces.reduce(
    (starts, ends) => capPaths(starts.flatMap((start) => ends.map((end) => start + end))),
    [''],
  );
