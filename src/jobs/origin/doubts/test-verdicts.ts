// Judges a run of tests by its output, and notes what that shows. A pass is in doubt if it has skipped
// more tests than this machine does, and a failure if it tells of something that is missing.
import { mayFilterOutput } from '../../../commands/rules/line-checks.ts';
import { hasPassed, type Outcome } from '../../../protocol/jobs/jobs.ts';
import { sharePlatform } from '../../../protocol/mesh/facts.ts';
import type { NodeId } from '../../../util/index.ts';
import { hasFailedByItself } from '../../rules/tries/first-try.ts';
import { isPlainFailure } from '../../rules/tries/signs-of-lack.ts';
import { fewerSkipHereText, noVerdictText, skipsHereTooText } from '../../rules/tries/try-texts.ts';
import { type ActiveJob, type SecondTry, trackedOf } from '../active-job.ts';
import type { SharedState } from '../shared-state.ts';
import type { TestOutput } from './test-output.ts';

/** Null if a part of it has not come through this daemon, unless the end of its log has been read. */
export const outputOf = ({ testOutput }: ActiveJob): TestOutput | null => testOutput ?? null;

/** Whether a count of skipped tests is worth a read of the job's log. */
export function mayCountSkips({ prepared }: ActiveJob): boolean {
  if (prepared?.checks === undefined) return false;
  const { testRun } = prepared.checks;
  return testRun === undefined ? prepared.isRunToCheck === true : testRun.picksByName !== true;
}

/** Null if the output has no count, or none that can be compared with that of another run. */
function skippedIn(active: ActiveJob): number | null {
  if (active.prepared?.checks?.testRun?.picksByName === true) return null;
  return outputOf(active)?.skipped ?? null;
}

/** The output of a line that runs tests. A script may show that only by its summary. */
function outputOfTests(active: ActiveJob): TestOutput | null {
  const output = outputOf(active);
  if (output === null) return null;
  return active.prepared?.checks?.testRun !== undefined || output.skipped !== null ? output : null;
}

/** How many tests a pass has skipped; null unless that is more than this machine is known to skip. */
export function doubtfulSkips(
  { track, origin }: SharedState,
  active: ActiveJob,
  node: NodeId,
  outcome: Outcome,
): number | null {
  const skipped = hasPassed(outcome) ? skippedIn(active) : null;
  if (skipped === null) return null;

  // Who lets a command go to another platform accepts that its tests skip themselves there.
  const nodes = origin.candidates();
  const there = nodes.find(({ id }) => id === node)?.facts;
  const here = nodes.find(({ isSelf }) => isSelf)?.facts;
  if (there !== undefined && !sharePlatform(there, here)) return null;

  const known = track.skipsHere(trackedOf(active), active.prepared?.lockfiles, node);
  return skipped > known ? skipped : null;
}

/** Whether tests that the node has passed before may have failed for something that it lacks. */
export function mayLackSomething(
  { track }: SharedState,
  active: ActiveJob,
  node: NodeId,
  outcome: Outcome,
): boolean {
  const output = hasFailedByItself(outcome) ? outputOfTests(active) : null;
  if (output === null) return false;
  const harmless = track.signsOfPass(trackedOf(active), node);
  return !isPlainFailure(outcome, output.signs, harmless);
}

/** Call this for each attempt that has ended, before another one begins. */
export function learnFromOutput(
  shared: SharedState,
  active: ActiveJob,
  node: NodeId,
  outcome: Outcome,
): void {
  const { track, origin } = shared;
  const { spec, prepared } = active;
  const tracked = trackedOf(active);
  // A run that fails may have stopped early.
  const isComplete = hasPassed(outcome) && !mayFilterOutput(spec.command);

  if (node !== shared.self()) {
    const output = hasPassed(outcome) ? outputOfTests(active) : null;
    if (output !== null) track.noteSignsOfPass(tracked, node, output.signs.hashes, { isComplete });
    return;
  }

  const skipped = origin.candidates().some(({ isSelf }) => !isSelf) ? skippedIn(active) : null;
  if (skipped === null) return;
  const note = (lockfiles: string): void =>
    track.noteSkipsHere(tracked, lockfiles, skipped, { isComplete });
  // The project of a job that could not leave has not been scanned, and its client does not wait for that.
  if (prepared?.lockfiles === undefined) void track.hashOfLockfiles(spec).then(note);
  else note(prepared.lockfiles);
}

/**
 * Compares a pass that has skipped so many tests on its node with the second try.
 * @param outcome that of the second try; null if it did not run
 * @returns the notice about both
 */
export function judgeSkips(
  { track }: SharedState,
  active: ActiveJob,
  { failed, variables }: SecondTry,
  outcome: Outcome | null,
): string {
  if (outcome === null || !(hasPassed(outcome) || hasFailedByItself(outcome)))
    return noVerdictText(failed);

  const { node, lockfiles } = failed;
  const { skipped: there = 0 } = failed.outcome;
  const tracked = trackedOf(active);
  // Without a verdict, a suite whose log can't be read here would always run twice.
  const isUnreadPass = outputOf(active) === null && hasPassed(outcome);
  const here = isUnreadPass ? there : (skippedIn(active) ?? 0);
  if (here < there) {
    track.noteWrongFailure(tracked, node, lockfiles, { hasSkipped: true });
    return fewerSkipHereText(failed);
  }

  track.noteSkipsHere(tracked, lockfiles, here, { isComplete: false });
  track.notePass(tracked, node, lockfiles, variables);
  return skipsHereTooText(failed);
}
