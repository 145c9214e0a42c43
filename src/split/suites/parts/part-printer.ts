// Shows the output of each part under a heading, and the progress of all. Output with failures
// comes last, where the user looks for it.
import { addCount, countOf, formatDuration } from '../../../util/index.ts';
import type { Lanes } from '../planning/lanes.ts';
import { type Piece, unitsOf } from '../planning/pieces.ts';
import type { Part, SuiteNode } from '../planning/suite-nodes.ts';
import type { Suite, TestCase } from '../test-runner.ts';
import type { CallStreams } from '../this-machine.ts';
import { countsOf, hasFailure } from '../verdict.ts';
import type { CountedResults } from './counted-results.ts';
import type { ReportedPart } from './part-results.ts';

export class PartPrinter {
  readonly #streams: CallStreams;
  readonly #suite: Suite;
  readonly #keptForEnd: { readonly node: SuiteNode; readonly part: Part }[] = [];

  constructor(streams: CallStreams, suite: Suite) {
    this.#streams = streams;
    this.#suite = suite;
  }

  /** @param counted those of the part's tests whose results count */
  async printOrKeep(
    { node, part, report }: ReportedPart,
    counted: readonly TestCase[],
  ): Promise<void> {
    await part.output.add('stdout', Buffer.from(report.text ?? ''));

    if (hasFailure(counted)) this.keepForEnd(node, part);
    else if (hasFailure(report.cases)) await this.#printAsFailedTry(node, part);
    else await this.#print(node, part);
  }

  keepForEnd(node: SuiteNode, part: Part): void {
    this.#keptForEnd.push({ node, part });
  }

  async printKept(): Promise<void> {
    for (const { node, part } of this.#keptForEnd) await this.#print(node, part);
  }

  /** Such as `12/40 files, 1 failed, about 20 s left, 9 on desk, 10 on tower`. */
  showProgress(counted: CountedResults, lanes: Lanes, pending: readonly Piece[]): void {
    const { units, noun } = this.#suite;
    const texts = [`${counted.units}/${countOf(units.length, noun)}`];

    const { failed } = countsOf(counted.cases);
    if (failed > 0) texts.push(`${failed} failed`);

    const canEstimate = lanes.areCostsKnown || counted.units > 0;
    const leftMs = lanes.endMs(lanes.active, pending);
    texts.push(canEstimate ? `about ${formatDuration(leftMs)} left` : 'time left not known yet');

    const busy = new Map<string, number>();
    for (const { name, part } of lanes.active)
      if (part !== null) addCount(busy, name, unitsOf(part.pieces).length);
    for (const [name, count] of busy) texts.push(`${count} on ${name}`);
    this.#streams.showProgress(texts.join(', '));
  }

  async #print(node: SuiteNode, part: Part): Promise<void> {
    if (part.output.isEmpty) return;
    this.#streams.announce(this.#headingOf(node, part));
    await part.output.print(this.#streams.write);
  }

  /** None of the part's failures counts, so its output is kept off stdout. */
  async #printAsFailedTry(node: SuiteNode, part: Part): Promise<void> {
    if (part.output.isEmpty) return;
    this.#streams.announce(`${this.#headingOf(node, part)} what failed there runs here again`);
    await part.output.print((_, bytes) => this.#streams.write('stderr', bytes));
  }

  #headingOf(node: SuiteNode, { pieces }: Part): string {
    return `${countOf(unitsOf(pieces).length, this.#suite.noun)} on ${node.name}:`;
  }
}
