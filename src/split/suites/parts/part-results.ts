// Reads what the job of one part has left: whether its node could run it, and what each unit did.
import { ranToEnd } from '../../../client/run-reports.ts';
import type { RunReport } from '../../../client/types.ts';
import { signalExitCode } from '../../../platform/shared-signals.ts';
import {
  append,
  err,
  isJobId,
  type JobId,
  messageOf,
  ok,
  type Result,
} from '../../../util/index.ts';
import { idsOf, type Piece } from '../planning/pieces.ts';
import type { Part, SuiteNode } from '../planning/suite-nodes.ts';
import { CannotSplit, type Report, type Suite, type TestCase, type Unit } from '../test-runner.ts';
import { hasFailure, judgePart } from '../verdict.ts';
import type { UnitResult } from './known-here.ts';

/** A part that has run to its end, and has left a report that agrees with its exit code. */
export interface ReportedPart {
  readonly node: SuiteNode;
  readonly part: Part;
  readonly run: RunReport;
  readonly report: Report;
}

export const exitCodeOf = ({ return_code: code, signal }: RunReport): number =>
  code ?? signalExitCode(signal ?? '');

/** @returns null if the job was refused before it got an id */
export const jobOf = ({ job_id: job }: RunReport): JobId | null =>
  job !== null && isJobId(job) ? job : null;

/** @returns null if the part ran to its end on a node that suits it */
export function whyNodeDropsOut({ reclaimedMs, output }: Part, run: RunReport): string | null {
  // A part whose output or changes are incomplete runs again, unless it has failed: a second try
  // must not hide that.
  const isIncomplete = run.error !== undefined && exitCodeOf(run) === 0;
  if (!ranToEnd(run) || isIncomplete) {
    if (reclaimedMs !== undefined) return 'it was not ready in time';
    return run.error?.message ?? `its part is ${run.reason}`;
  }

  const unfit = attempt(() => output.file('unfit'));
  if (!unfit.ok || unfit.value === null) return null;
  return unfit.value.toString().trim();
}

/** @returns instead, why the call has to run whole */
export function readReport(
  suite: Suite,
  node: SuiteNode,
  { pieces, output }: Part,
  run: RunReport,
): Result<Report, string> {
  const ids = idsOf(pieces);
  const read = attempt(() => suite.read(output.files, ids));
  // A part that has stopped on purpose has not crashed, so its exit code and log tell nothing.
  if (!read.ok && read.error instanceof CannotSplit) return err(read.error.message);

  const report = judgePart(ids, exitCodeOf(run), read.ok ? read : err(firstLineOf(read.error)));
  if (!report.ok) {
    const logs = run.job_id === null ? '' : ` (\`meshwork logs ${run.job_id}\`)`;
    return err(`a part on ${node.name} ${report.error}${logs}`);
  }

  // On this node, missing tests mean that the test runner has lost them, or that parts and listing
  // disagree.
  const incomplete = node.isHere ? findIncompleteUnit(pieces, report.value) : undefined;
  if (incomplete === undefined) return report;
  return err(`a part has results for only some tests of ${incomplete.id}`);
}

function findIncompleteUnit(pieces: readonly Piece[], report: Report): Unit | undefined {
  const lacksListedTests = ({ unit, cases, isCutShort }: UnitResult): boolean =>
    !isCutShort && cases.length < (unit.tests ?? 0) && !hasFailure(cases);
  return [...resultsByPiece(pieces, report).values()].flat().find(lacksListedTests)?.unit;
}

export function resultsByPiece(pieces: readonly Piece[], report: Report): Map<Piece, UnitResult[]> {
  const casesByUnit = new Map<string, TestCase[]>();
  for (const one of report.cases) append(casesByUnit, one.unit, one);

  const hasRun = ({ id }: Unit): boolean => report.ran.has(id);
  const resultOf = (unit: Unit): UnitResult => ({
    unit,
    cases: casesByUnit.get(unit.id) ?? [],
    makeup: report.makeups?.get(unit.id),
    isCutShort: report.hasStoppedEarly === true,
  });
  return new Map(pieces.map((piece) => [piece, piece.units.filter(hasRun).map(resultOf)]));
}

const firstLineOf = (error: unknown): string => messageOf(error).split('\n')[0] ?? '';

function attempt<T>(read: () => T): Result<T, unknown> {
  try {
    return ok(read());
  } catch (error) {
    return err(error);
  }
}
