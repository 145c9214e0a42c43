// Plans the suite that a test runner has listed, from what earlier runs have shown of it, and says
// what a run adds to that.
import type { CallHistory } from '../call-history.ts';
import type { CallNodes } from '../call-nodes.ts';
import { KnownHere } from '../parts/known-here.ts';
import { resultsByPiece } from '../parts/part-results.ts';
import { UnitTries } from '../parts/unit-tries.ts';
import {
  CannotSplit,
  type Report,
  type Suite,
  type TestCase,
  type TestRunnerCall,
} from '../test-runner.ts';
import { type Plan, planOf } from './plan.ts';
import { type SuiteNode, suiteNodesOf } from './suite-nodes.ts';

const NEEDS_SAME_PATHS = 'its results can be merged only from nodes with the same paths';

export interface PlannedSuite {
  readonly suite: Suite;
  readonly plan: Plan;
  readonly known: KnownHere;
  readonly tries: UnitTries;
  /** What was known before this run. */
  readonly history: CallHistory;
}

interface ListedSuite {
  readonly suite: Suite;
  readonly call: TestRunnerCall;
  readonly history: CallHistory;
  /** How long the test runner has taken to list it. */
  readonly listingMs: number;
  readonly holdsLock: boolean;
  /** The user's `--cpus`. */
  readonly cpus: number | null;
  /** With today's settings, parts that shared a tree have changed files of the project. */
  readonly changesFiles: boolean;
}

/** @throws CannotSplit */
export function planSuite(listed: ListedSuite, callNodes: CallNodes): PlannedSuite {
  const { suite, call, history, holdsLock, cpus, changesFiles } = listed;
  const { explained, status, secrets, circumstances } = callNodes;
  const mayShare = !holdsLock && !changesFiles && suite.needsNodeAlone !== true;
  const nodes = suiteNodesOf(explained, status, { suite, history, mayShare, cpus });
  if (nodes.length === 0) throw new CannotSplit(NEEDS_SAME_PATHS);
  const route = nodes.length < explained.candidates.length ? NEEDS_SAME_PATHS : explained.route;

  const known = new KnownHere(call, suite, history, secrets);
  const tries = new UnitTries(history.track, circumstances);
  const plan = planOf({ ...listed, cwd: call.cwd, nodes, known, tries, route });
  return { suite, plan, known, tries, history };
}

/** Takes the results and times of a whole run here as those of one part with all units. */
export function noteWholeRun(
  { plan, known, tries }: PlannedSuite,
  here: SuiteNode,
  report: Report,
  tookMs: number,
): void {
  plan.lanes.notePart(here, plan.pieces, tookMs, report.ran);

  const results = [...resultsByPiece(plan.pieces, report).values()].flat();
  for (const result of results) {
    known.note(result);
    tries.noteHere(result);
  }
}

/** What is known of the suite once these tests have run. Units that no longer exist are dropped. */
export function historyAfterRun(
  { suite, plan, known, tries, history }: PlannedSuite,
  cases: readonly TestCase[],
  longestUnitMs: number,
): CallHistory {
  const { learned } = plan.lanes;
  const ids = new Set(suite.units.map(({ id }) => id));
  const costsMs = new Map([...history.costs_ms, ...learned.costs_ms]);
  const failedUnits = cases.filter(({ status }) => status === 'failed').map(({ unit }) => unit);

  return {
    costs_ms: [...costsMs].filter(([id]) => ids.has(id)),
    speeds: { ...history.speeds, ...learned.speeds },
    failed: [...new Set(failedUnits)],
    longest_ms: longestUnitMs,
    seen_here: known.toStore(suite.units),
    track: tries.snapshot(),
    changes_files: history.changes_files,
  };
}

/** How long the suite takes on its first node alone; null unless each unit has been measured. */
export function aloneMsOf(
  { suite, plan }: PlannedSuite,
  { costs_ms: costsMs }: CallHistory,
): number | null {
  if (costsMs.length !== suite.units.length) return null;
  return costsMs.reduce((sum, [, ms]) => sum + ms, plan.lanes.startMs);
}
