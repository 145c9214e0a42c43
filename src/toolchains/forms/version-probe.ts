export interface VersionProbe {
  readonly args: readonly string[];
  /** The first group is the version. Searched in stdout, then in stderr, where java prints it. */
  readonly pattern: RegExp;
  /** An exit code other than 0 with which the program may print its version. */
  readonly code?: number;
}

export const ANY_VERSION = /(\d+(?:\.\d+)+)/;
/** For a program that prints a number such as `1.2.3` for `--version`. */
export const DASHED: VersionProbe = { args: ['--version'], pattern: ANY_VERSION };
