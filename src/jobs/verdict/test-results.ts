// Judges a run of tests by its output. A pass is in doubt if it has skipped more tests than this
// machine does, and a failure if it tells of something that is missing.
import { mayFilterOutput } from '../../commands/rules/line-checks.ts';
import { hasPassed } from '../../protocol/jobs/jobs.ts';
import { isPlainFailure } from '../rules/tries/signs-of-lack.ts';
import type { AttemptEnd, ExaminedLine, Findings, Lesson, TrackView } from './facts.ts';

type Output = Findings['output'];

export const isPass = ({ outcome }: AttemptEnd): boolean => outcome !== null && hasPassed(outcome);

/** Whether a count of skipped tests is worth a read of the job's log. */
export function mayCountSkips(line: ExaminedLine | null): boolean {
  if (line?.checks === undefined) return false;
  const { testRun } = line.checks;
  return testRun === undefined ? line.aim === 'verdict' : testRun.picksByName !== true;
}

/** Null if the output has no count, or none that can be compared with that of another run. */
export const skippedIn = ({ line }: AttemptEnd, output: Output): number | null =>
  line.checks?.testRun?.picksByName === true ? null : (output?.skipped ?? null);

/** A script may show only by its summary that it runs tests. */
const isOfTests = ({ line }: AttemptEnd, output: NonNullable<Output>): boolean =>
  line.checks?.testRun !== undefined || output.skipped !== null;

/** Whether tests that the node has passed before may have failed for something that it lacks. */
export function mayLackSomething(end: AttemptEnd, output: Output, track: TrackView): boolean {
  if (end.outcome === null || output === null || !isOfTests(end, output)) return false;
  return !isPlainFailure(end.outcome, output.signs, track.signsOfPass());
}

export function lessonsOfOutput(end: AttemptEnd, output: Output): Lesson[] {
  if (end.outcome === null || output === null) return [];
  // A run that fails may have stopped early.
  const isComplete = isPass(end) && !mayFilterOutput(end.spec.command);

  if (end.isHere) {
    const count = skippedIn(end, output);
    return count === null ? [] : [{ kind: 'skips here', count, isComplete }];
  }
  if (!isPass(end) || !isOfTests(end, output)) return [];
  return [{ kind: 'signs of pass', node: end.node, hashes: output.signs.hashes, isComplete }];
}
