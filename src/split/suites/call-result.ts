// What one caught call of a test runner reports to its split run.
import type { RunReport } from '../../client/run-reports.ts';
import type { Changes } from '../../client/types.ts';
import type { Suite, TestCase } from './test-runner.ts';

export interface JudgedCase extends TestCase {
  readonly node: string;
}

export interface ReportedCase extends JudgedCase {
  /** For a failed test: the shell line that runs only it, on this machine. */
  readonly rerun?: string;
}

/** An entry of `parts` in the run object. */
export interface PartReport {
  readonly node: string;
  readonly job_id: string | null;
  readonly units: number;
  readonly return_code: number | null;
  readonly duration_ms: number;
}

export type Place = Pick<RunReport, 'executed_on_id' | 'os' | 'arch'> & { readonly name: string };

export interface CallResult {
  readonly exitCode: number;
  readonly noun: Suite['noun'];
  readonly units: number;
  /** Null if the call ran whole, and its runner gave no report. */
  readonly cases: readonly ReportedCase[] | null;
  readonly notices: readonly string[];
  readonly parts: readonly PartReport[];
  /** The nodes whose results count, this one first. */
  readonly places: readonly Place[];
  readonly changes: Changes;
  /** How long the call takes on its first node alone; null if that is not known. */
  readonly aloneMs: number | null;
  /** It was stopped before its end, as by Ctrl-C, so its exit code says nothing about its tests. */
  readonly isCancelled?: true;
  /** As in `WholeRun`. */
  readonly ranNoTest?: boolean | undefined;
  /** Set if meshwork could not bring the call to a verdict. */
  readonly error?: RunReport['error'];
}
