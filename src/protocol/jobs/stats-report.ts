// The figures behind `meshwork stats`, `doctor`'s advice on lost time, and the page's section "What
// it brings". They cover the ended jobs that were submitted at this node.

export interface CauseTotal {
  /** The `code` of a record's `local_cause`, or `unknown`. */
  readonly code: string;
  readonly commands: number;
  readonly ms: number;
  readonly remedy: string;
  /** The cause in words, as it held for `command`. */
  readonly text: string;
  /** The line that this cause has kept here for the longest time in all. */
  readonly command: string;
  readonly project: string;
  /** The folder in which `command` last stayed. */
  readonly cwd: string;
  /** Each of its lines has been offloaded since it last stayed. */
  readonly offloaded_since: boolean;
}

export interface NodeTotal {
  readonly node: string;
  readonly local: boolean;
  readonly commands: number;
  readonly ms: number;
}

export interface StatsReport {
  /** The sum of `offloaded` and `local`. */
  readonly commands: number;
  readonly offloaded: number;
  readonly local: number;
  /** Those of `local` that were second tries. */
  readonly ran_twice: number;
  readonly offloaded_ms: number;
  readonly local_ms: number;
  readonly second_tries_ms: number;
  /** The second tries since the last one that has passed, if they have only confirmed a failure. */
  readonly confirming_tries: { readonly commands: number; readonly ms: number };
  /** In both lists, the one with most time comes first. */
  readonly causes: readonly CauseTotal[];
  readonly nodes: readonly NodeTotal[];
  /** The top of the main work tree; null for all projects. */
  readonly repository: string | null;
  /** The start of the period, since 1970. It is later than asked for if no record is that old. */
  readonly from_ms: number;
}
