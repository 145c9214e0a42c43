// Reads from the summaries of test runners how many tests a run has skipped, and from a line's words
// what its summary is good for.
import { fromToolchains } from '../../toolchains/tables/collect.ts';
import { phrasesIn, sumOf, wordsIn } from '../../util/index.ts';
import type { Invocation } from './shell/command-walk.ts';
import { picksTestsByName } from './test-selection.ts';

const SUMMARIES = fromToolchains(({ testSummaries }) => testSummaries).map((summary) => ({
  ...summary,
  calls: phrasesIn(summary.of).map(wordsIn),
  counts: [summary.counts].flat().map((pattern) => new RegExp(pattern, 'gm')),
}));

/** Matches `-json`, `--junitxml=a.xml` and `--reporter tap`, but not `--config a.json`. */
const REPORT_FORMAT =
  / -(?:[\w-]*[-= ])?(?:json|junit|tap|teamcity|trx|xml|xunit)[\w-]*(?![\w./-])/i;

/** As in `react-scripts test -t login` and `nx test shop -t login`, whose runner no call shows. */
const PASSES_NAME_ON = / test(?: .*)? (?:-t|--testNamePattern)[ =]/;

export interface TestRun {
  /** Some runners count all tests that were not picked as skipped, so such a count tells nothing. */
  readonly picksByName: boolean;
  /** A program may read its stdout, and would take two reports for one. */
  readonly namesReportFormat: boolean;
  /** It may skip tests that only a catcher can count. */
  readonly hidesSkips?: boolean;
}

/** Undefined if no call is known to run tests. */
export function testRunOf(invocations: readonly Invocation[]): TestRun | undefined {
  const runners = invocations.flatMap((call) => {
    const words = call.args.map(({ text }) => text);
    const summary = SUMMARIES.find(({ calls }) =>
      calls.some(
        ([name, ...needed]) => name === call.program && needed.every((one) => words.includes(one)),
      ),
    );
    return summary === undefined ? [] : { ...summary, call, words };
  });
  if (runners.length === 0) {
    const picksByName = invocations.some(({ args }) =>
      PASSES_NAME_ON.test(` ${args.map(({ text }) => text).join(' ')}`),
    );
    return picksByName ? { picksByName, namesReportFormat: false } : undefined;
  }

  return {
    picksByName: runners.every(
      ({ call, words, namesTests }) =>
        picksTestsByName(call) || words.some((word) => namesTests?.test(word)),
    ),
    namesReportFormat: runners.some(({ words }) => REPORT_FORMAT.test(` ${words.join(' ')}`)),
    hidesSkips: runners.some(({ hidesSkips }) => hidesSkips),
  };
}

interface OfOutput {
  readonly isTerminal?: boolean;
  /** The skipped tests that a catcher has counted, and that the output does not show. */
  readonly counted?: number | undefined;
}

/**
 * @param output without escape sequences
 * @returns null if it has no summary, and no catcher has counted
 */
export function skippedTestsIn(
  output: string,
  { isTerminal, counted: byCatcher }: OfOutput = {},
): number | null {
  const bySummary = SUMMARIES.flatMap(({ counts, listsSkipped, isRedrawn }) => {
    const found = counts.flatMap((pattern) => [...output.matchAll(pattern)]);
    if (found.length === 0) return [];

    const summaries = isRedrawn && isTerminal ? found.slice(-1) : found;
    const counted = sumOf(summaries, ([, ...groups]) => sumOf(groups, countIn));
    const listed = listsSkipped && output.match(new RegExp(listsSkipped, 'g'));
    return Math.max(counted, listed?.length ?? 0);
  });
  const all = bySummary.concat(byCatcher ?? []);
  return all.length === 0 ? null : sumOf(all, (count) => count);
}

/** Null unless a runner with a pattern for `ran` has printed its summary. */
export function ranTestsIn(output: string): number | null {
  const found = SUMMARIES.flatMap(({ ran }) =>
    ran === undefined ? [] : [...output.matchAll(new RegExp(ran, 'gm'))],
  );
  return found.length === 0 ? null : sumOf(found, ([, ...groups]) => sumOf(groups, countIn));
}

function countIn(group: string | undefined): number {
  if (group === undefined) return 0;
  return /^\d{1,9}$/.test(group) ? Number(group) : 1;
}
