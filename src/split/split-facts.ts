// What a split run adds to the run object of its job. The job's first process leaves these facts in
// a file, and the submitter reads them there. This is part of the bundle for quick commands.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Home, RunReport } from '../client/types.ts';
import { whenThere } from '../platform/files/if-there.ts';

/** An entry of `parts` in the run object. */
export interface PartReport {
  readonly node: string;
  readonly job_id: string | null;
  readonly units: number;
  readonly return_code: number | null;
  readonly duration_ms: number;
}

export interface Failure {
  readonly name: string;
  readonly file: string;
  readonly node: string;
  readonly message: string;
  /** The shell line that runs only this test, on this machine. */
  readonly rerun: string;
}

/** `tests` of the run object. The list of failures is capped, and `failed` counts them all. */
export interface Tests extends Readonly<Record<'passed' | 'failed' | 'skipped', number>> {
  readonly failures: readonly Failure[];
}

type FactsOfParts =
  | 'executed_on'
  | 'executed_on_id'
  | 'os'
  | 'arch'
  | 'changes'
  | 'route'
  | 'auto_routed'
  | 'notice_facts'
  | 'error';

/**
 * What a split run adds to the run object of its job, or says in place of it. Its `route` holds the
 * verdict.
 */
export interface SplitFacts
  extends Pick<RunReport, 'notices'>, Partial<Pick<RunReport, FactsOfParts>> {
  readonly tests?: Tests;
  readonly parts?: readonly PartReport[];
  /** How many files of a build each node has compiled. */
  readonly compiled?: readonly { readonly node: string; readonly files: number }[];
  /**
   * The summary for people, if the job has left it for its submitter to print. It is no part of the
   * run object.
   */
  readonly lastLines?: readonly string[];
}

export type SplitReport = RunReport & Pick<SplitFacts, 'tests' | 'parts' | 'compiled'>;

/** Names nodes as the facts do, such as `desk, laptop and tower`. */
export const listOfNames = (nodes: readonly { readonly name: string }[]): string =>
  new Intl.ListFormat('en-GB').format(nodes.map(({ name }) => name));

export const factsFileOf = (home: Home, batch: string): string =>
  join(home.suites, `${batch}.run.json`);

/** Reads what a split run has left for its submitter; null if it has not come that far. */
export async function readSplitFacts(home: Home, batch: string): Promise<SplitFacts | null> {
  const text = await whenThere(readFile(factsFileOf(home, batch), 'utf8'));
  return text === null ? null : (JSON.parse(text) as SplitFacts);
}

/**
 * Joins the run object of a split run's job with its facts. An error of the job itself comes first.
 */
export function withSplitFacts<R extends RunReport>(
  run: R,
  facts: SplitFacts | null,
): R & SplitReport {
  if (facts === null) return run;
  const { notices, error, lastLines: _lastLines, ...rest } = facts;
  const joined = { ...run, ...rest, notices: [...run.notices, ...notices] };

  const failsTheRun = error !== undefined && run.error === undefined && run.reason === 'exited';
  return failsTheRun ? { ...joined, error, success: false } : joined;
}
