import type { RunReport } from '../../client/run-reports.ts';
import type { Changes } from '../../client/types.ts';
import type { PartReport } from '../split-facts.ts';
import type { Suite, TestCase } from './test-runner.ts';

export interface JudgedCase extends TestCase {
  readonly node: string;
}

export interface ReportedCase extends JudgedCase {
  /** For a failed test: the shell line that runs only it, on this machine. */
  readonly rerun?: string;
}

export type Place = Pick<RunReport, 'executed_on_id' | 'os' | 'arch'> & { readonly name: string };

/** How a call has ended, whether in parts or whole. */
export interface Verdict {
  readonly exitCode: number;
  /** Null if the call ran whole, and its test runner gave no report. */
  readonly cases: readonly ReportedCase[] | null;
  /** The nodes whose results count, this one first. */
  readonly places: readonly Place[];
  /** It was stopped before its end, as by Ctrl-C, so its exit code says nothing about its tests. */
  readonly isCancelled?: true;
  /** As in `WholeRun`. */
  readonly ranNoTest?: boolean | undefined;
  /** Set if meshwork could not bring the call to a verdict. */
  readonly error?: RunReport['error'];
}

/** A verdict, and what holds for all that has run on the way to it. */
export interface CallResult extends Verdict {
  readonly noun: Suite['noun'];
  readonly units: number;
  readonly notices: readonly string[];
  readonly parts: readonly PartReport[];
  readonly changes: Changes;
  /** The paths that an unsplit call has left on its node, and that a notice explains already. */
  readonly explainedPaths?: readonly string[] | undefined;
  /** How long the call takes on its first node alone; null if that is not known. */
  readonly aloneMs: number | null;
}

export const placeOf = ({ executed_on: name, executed_on_id, os, arch }: RunReport): Place => ({
  name: name ?? '',
  executed_on_id,
  os,
  arch,
});
