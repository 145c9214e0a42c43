import type { OwnProgram } from '../../split/split-job.ts';
import { readSplitFacts, type SplitFacts } from '../../split/split-facts.ts';
import { brief } from './brief-fields.ts';

const MESSAGE_CHARS_MAX = 700;
const NAME_CHARS_MAX = 200;
/** A failure takes at most about half of this, so all of them take at most half of a result. */
const RESULT_CHARS_PER_FAILURE = 3000;

/**
 * Reads a split test suite's report, with shortened failures; null if the batch is no such suite,
 * or has not ended.
 */
export async function shortSplitFactsOf(
  { home }: OwnProgram,
  batch: string,
  resultCharsMax: number,
): Promise<SplitFacts | null> {
  const report = await readSplitFacts(home, batch);
  if (report?.tests === undefined) return report;
  const failures = report.tests.failures
    .slice(0, Math.floor(resultCharsMax / RESULT_CHARS_PER_FAILURE))
    .map(({ name, file, node, message, rerun }) => ({
      name: brief(name, NAME_CHARS_MAX),
      file: brief(file, NAME_CHARS_MAX),
      node: brief(node, NAME_CHARS_MAX),
      message: brief(message, MESSAGE_CHARS_MAX),
      rerun: brief(rerun, 2 * NAME_CHARS_MAX),
    }));
  return { ...report, tests: { ...report.tests, failures } };
}
