import { ranTestsIn, skippedTestsIn } from '../../commands/rules/test-summaries.ts';
import { bounded, sumOf } from '../../util/index.ts';
import type { ComparedRun } from './comparison.ts';

const SHOWN_LINES_MAX = 3;
const SHOWN_CHARS_MAX = 200;
/** jest and vitest count files and snapshots in the same words as tests. */
const COUNTS_OTHERS = /^\s*(?:Test Suites|Test Files|Snapshots)\b.*/gm;
/** `node --test` begins its counts with `#` or `ℹ`. */
const PASSED = /(\d{1,9}) pass(?:ed|ing)?\b|^[#\u2139] pass (\d{1,9})$/gm;
const FAILED = /(\d{1,9}) fail(?:ed|ing)?\b|^[#\u2139] fail (\d{1,9})$/gm;
/** Durations, times of day, and what go prints in place of a duration. */
const TIME =
  /(?:\d{1,9}(?:[.,]\d{1,9})? ?(?:[nu\u00B5m]?s|sec(?:ond)?s?|m|min(?:ute)?s?|h)(?![a-z]) ?)+|\d\d?:\d\d:\d\d(?:[.,]\d+)?|\(cached\)/g;
/** The project, the home and the temporary folders may lie elsewhere on each machine. */
const ABSOLUTE_PATH = /(?<![\w.])\/[^\s'"]+/g;

/** Null without a summary. A count is null if the summary does not have it in the usual words. */
export function testsIn(output: string, countedSkips?: number): ComparedRun['tests'] {
  const skipped = skippedTestsIn(output, { counted: countedSkips });
  if (skipped === null) return null;

  const ofTests = output.replaceAll(COUNTS_OTHERS, '');
  const countOf = (pattern: RegExp): number | null => {
    const found = [...ofTests.matchAll(pattern)];
    return found.length === 0 ? null : sumOf(found, ([, first, second]) => Number(first ?? second));
  };
  const ran = ranTestsIn(output);
  return {
    ...(ran !== null && { ran }),
    passed: countOf(PASSED),
    failed: countOf(FAILED),
    skipped,
  };
}

/** The first lines that `output` has more often than `other`. Tests may end in any order. */
export function linesOnlyIn(output: string, other: string): string[] {
  const unmatched = Map.groupBy(linesOf(other), likenessOf);
  return linesOf(output)
    .filter((line) => unmatched.get(likenessOf(line))?.pop() === undefined)
    .take(SHOWN_LINES_MAX)
    .map(shownLine)
    .toArray();
}

const linesOf = (output: string): IteratorObject<string> =>
  output
    .split('\n')
    .values()
    .filter((line) => line.trim() !== '');

const likenessOf = (line: string): string =>
  line.replaceAll(ABSOLUTE_PATH, '/').replaceAll(TIME, '0s').replaceAll(/\s/g, '');

export const shownLine = (line: string): string => bounded(line.trim(), SHOWN_CHARS_MAX);
