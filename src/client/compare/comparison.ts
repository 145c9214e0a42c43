// What a comparison of one command on several nodes yields. The names are those of `compare --json`.
import type { Difference, Run } from '../../jobs/verdict/compare-runs.ts';

export interface ComparedRun {
  readonly node: string;
  readonly node_id: string;
  readonly job_id: string;
  /** That of the checks, if the line hides it. Null unless it has exited, or a signal has killed it. */
  readonly return_code: number | null;
  /** Null without a summary of tests. */
  readonly tests: NonNullable<Run['tests']> | null;
  /** The sources that it has changed. Only the changes of the local run reach the project. */
  readonly changed: readonly string[];
  readonly duration_ms: number;
  /**
   * `exit codes agree`: nothing differs but its output, which has no counts of tests.
   * `flaky`: it differed, and then agreed in a second run.
   */
  readonly verdict: 'local' | 'same' | 'exit codes agree' | 'differs' | 'flaky' | 'not compared';
  /** In each, `first` is of the local run and `second` of this one. */
  readonly differences: readonly Difference[];
  /** What is known to differ on that node, or why the run was not compared. */
  readonly causes: readonly string[];
  /** If it was found to differ, if only in its output: the first lines that only one of the two outputs has. */
  readonly output?: { readonly here: readonly string[]; readonly there: readonly string[] };
  /** Automatic routing avoids the node for this command from now on. */
  readonly avoided?: true;
}

export interface LeftOutNode {
  readonly node: string;
  readonly node_id: string;
  readonly reasons: readonly string[];
}

export interface Comparison {
  /** At least one node was compared, and none has differed. The runs may all have failed. */
  readonly agree: boolean;
  readonly outcome: 'all pass' | 'differ' | 'all fail' | 'not compared';
  /** The local run comes first. Empty if no other node could run the command. */
  readonly runs: readonly ComparedRun[];
  readonly left_out: readonly LeftOutNode[];
}

/** Is asked before anything runs, unless automatic routing may offload the command anyway. */
export type Consent = (question: {
  /** Why the command does not run unasked, as a clause. */
  readonly why: string;
  /** How often it will run, the local run included. A node that differs adds one. */
  readonly runs: number;
}) => Promise<boolean>;

export interface ComparisonOptions {
  /** Names, or beginnings of ids. Default: all capable nodes of the platform that the job asks for. */
  readonly nodes?: readonly string[] | undefined;
  readonly consent: Consent;
  /** Gets the runs of the nodes, of which only a faulty one has `causes`. If it throws, nothing runs here. */
  readonly beforeLocalRun?: (ofNodes: readonly ComparedRun[]) => Promise<void>;
  /** Is called when a run begins, and when it has to wait. */
  readonly onProgress?: (step: { readonly node: string; readonly text: string }) => void;
  /** Cancels the running jobs. The comparison rejects with `cancelled` once they have ended. */
  readonly signal?: AbortSignal;
}
