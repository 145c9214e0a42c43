import { skippedTestsIn } from '../../commands/rules/test-summaries.ts';
import { bounded, sumOf } from '../../util/index.ts';
import type { ComparedRun } from './comparison.ts';

const SHOWN_LINES_MAX = 3;
const SHOWN_CHARS_MAX = 200;
/** jest and vitest count files and snapshots in the same words as tests. */
const COUNTS_OTHERS = /^\s*(?:Test Suites|Test Files|Snapshots)\b.*/gm;
/** `node --test` begins its counts with `#` or `ℹ`. */
const PASSED = /(\d{1,9}) pass(?:ed|ing)?\b|^[#\u2139] pass (\d{1,9})$/gm;
const FAILED = /(\d{1,9}) fail(?:ed|ing)?\b|^[#\u2139] fail (\d{1,9})$/gm;
/** Times, ports and temporary folders differ between any two runs. */
const CHANGING = /\/(?:tmp|var\/folders)\/\S*\/|\d[\d.,]*(?: ?m?s\b)?/g;

/** Null without a summary. A count is null if the summary does not have it in the usual words. */
export function testsIn(output: string, countedSkips?: number): ComparedRun['tests'] {
  const skipped = skippedTestsIn(output, { counted: countedSkips });
  if (skipped === null) return null;

  const ofTests = output.replaceAll(COUNTS_OTHERS, '');
  const countOf = (pattern: RegExp): number | null => {
    const found = [...ofTests.matchAll(pattern)];
    return found.length === 0 ? null : sumOf(found, ([, first, second]) => Number(first ?? second));
  };
  return { passed: countOf(PASSED), failed: countOf(FAILED), skipped };
}

/** The first lines of `output` that `other` has nowhere, since tests may end in any order. */
export function linesOnlyIn(output: string, other: string): string[] {
  const likenessOf = (line: string): string => line.replaceAll(CHANGING, '').trim();
  const known = new Set(['', ...other.split('\n').map(likenessOf)]);
  return output
    .split('\n')
    .values()
    .filter((line) => !known.has(likenessOf(line)))
    .take(SHOWN_LINES_MAX)
    .map(shownLine)
    .toArray();
}

const shownLine = (line: string): string => bounded(line.trim(), SHOWN_CHARS_MAX);
