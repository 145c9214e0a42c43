// `meshwork run --split --split-id=BATCH`, the first process in the job of a split run. It lends
// `src/split/host.ts` this process's signals and streams, and prints the run's summary.
import type { JobSpec } from '../../client/types.ts';
import { hostCommand } from '../../split/host.ts';
import type { SplitFacts } from '../../split/split-facts.ts';
import type { JobId } from '../../util/index.ts';
import type { JobCall } from '../job-options.ts';
import { jobSpecOf } from '../job-spec.ts';
import { printErrorLines } from '../output/print.ts';
import { EXIT_MESHWORK, onSignal } from './exit-code.ts';
import { runInPlace } from './run-in-place.ts';
import { printSplitSummary } from './run-report.ts';

/** @param batch the id under which the parts run, and under which the submitter finds the result */
export async function hostSplitRun(call: JobCall, batch: JobId): Promise<number> {
  const { home, cliPath, words, options, json } = call;
  const spec = { ...jobSpecOf(words, options), batch };
  const isSummedUpBySubmitter = options.splitQuiet === true;

  const { exitCode, facts } = await hostCommand(
    { home, cliPath, spec, junit: options.junit, isSummedUpBySubmitter },
    {
      // `runInPlace` passes the signals on.
      watchSignals: () => onSignal(() => undefined, options.nohup),
      runAsChild: (childSpec) => runInPlace(childSpec, options, ''),
    },
  );

  // With --json, the submitter puts these facts into the run object.
  if (!json && !isSummedUpBySubmitter) printIntoLog(facts, spec);
  return facts.error === undefined ? exitCode : EXIT_MESHWORK;
}

/**
 * Prints the summary as output of this job. Only a terminal can tell whether the command has ended
 * its last line.
 */
function printIntoLog(facts: SplitFacts, spec: JobSpec): void {
  const hasLines = (facts.lastLines ?? []).length > 0;
  if (hasLines && !process.stderr.isTTY) printErrorLines('\n');
  printSplitSummary(facts, spec);
}
