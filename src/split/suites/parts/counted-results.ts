import type { RunReport } from '../../../client/types.ts';
import { type JudgedCase, type Place, placeOf } from '../call-result.ts';
import { idsOf } from '../planning/pieces.ts';
import { hereFirst, type SuiteNode } from '../planning/suite-nodes.ts';
import type { EndedPart } from '../test-runner.ts';
import { hasFailure } from '../verdict.ts';
import type { SiftedReport } from './doubts.ts';
import { exitCodeOf, type ReportedPart } from './part-results.ts';
import { largestOf } from '../../../util/index.ts';

export class CountedResults {
  readonly cases: JudgedCase[] = [];
  /** What the adapter's `merge` gets. */
  readonly parts: EndedPart[] = [];
  units = 0;
  /** The exit code of the first part with a failed test that counts; else 0. */
  exitCode = 0;
  longestUnitMs = 0;
  /** For each node whose results count, one of its jobs. */
  readonly #runs = new Map<SuiteNode, RunReport>();

  add(
    { node, part, run, report }: ReportedPart,
    { counted, cases, superseded }: SiftedReport,
  ): void {
    for (const one of cases) this.cases.push({ ...one, node: node.name });
    this.parts.push({
      files: part.output.files,
      counted: counted.map(({ unit }) => unit.id),
      superseded: idsOf(superseded),
    });
    this.units += counted.length;

    if (counted.length > 0) this.#runs.set(node, run);
    if (hasFailure(cases)) this.exitCode ||= exitCodeOf(run);
    this.longestUnitMs = Math.max(this.longestUnitMs, largestOf(report.ran.values()));
  }

  /** The nodes whose results count, this one first. */
  get places(): Place[] {
    return [...this.#runs]
      .toSorted(([one], [other]) => hereFirst(one, other))
      .map(([, run]) => placeOf(run));
  }
}
