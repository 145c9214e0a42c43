// Words why a second try runs, decides what both tries show together, and words the notice about
// that. Whether a second try runs is decided in `verdict.ts`.
import { effectsOfDoubt } from '../../commands/rules/doubts.ts';
import type { PlacementRequest } from '../../commands/rules/placement-request.ts';
import { leavesOnlyIfWorthIt } from '../../protocol/jobs/job-spec.ts';
import { hasPassed, type Outcome } from '../../protocol/jobs/jobs.ts';
import type { FailedTry } from '../../protocol/jobs/journal-entries.ts';
import { hasFailedByItself, isCutOff } from '../rules/tries/first-try.ts';
import { isPlainFailure, signsOfTestedCode } from '../rules/tries/signs-of-lack.ts';
import { conftestText, leftOutText } from '../rules/tries/try-texts.ts';
import { compareRuns } from './compare-runs.ts';
import type { AttemptEnd, Findings, Learned, Lesson, SecondTry } from './facts.ts';
import { skippedIn } from './test-results.ts';

export function whatBothTriesTeach(
  end: AttemptEnd,
  second: SecondTry,
  findings: Findings,
): Learned {
  const { failed } = second;
  const { node, name, lockfiles, outcome: first } = failed;
  const why = whySecondTryStays(failed);
  const wrongFailure: Lesson = { kind: 'wrong failure', node, lockfiles };

  if (first.doubt === 'held change' && leavesOnlyIfWorthIt(end.spec))
    return told(failed, `${why}, so it ran again locally, and runs locally from now on`);
  // Each doubt about products is told before this one, so that no agreement settles it.
  const paths = first.doubt === 'other locale' ? agreedFiles(end, second, findings) : null;
  if (paths !== null) {
    const text = `${why}, so it ran again locally. Both runs agreed, so ${name} is trusted with such a change from now on`;
    return told(failed, text, { kind: 'agreement', node, paths });
  }
  if (effectsOfDoubt(first.doubt).liesThere === true)
    return told(failed, `${why}, so it ran again locally. ${leftOutText(name)}`, wrongFailure);
  if (first.skipped !== undefined) return compareSkips(end, second, first.skipped, findings);
  if (first.mishap === 'lost' && end.outcome !== null)
    return told(failed, `${why}, so it ran again locally, and only that run counts`);

  const shown = whatOutcomesShow(first, end.outcome);
  // A failure without the project's path says nothing about the node, nor about the command.
  if (first.dialog === true && shown !== 'cut short')
    return told(failed, `${why}, so only the local rerun counts. Allow it on that screen`);

  if (shown === 'wrong failure' && first.mishap === 'disk') {
    const text = `${why}, and passed here. ${name} does not get this command until it has room`;
    return told(failed, text, { kind: 'failure on full disk', node, lockfiles });
  }
  if (shown === 'wrong failure') {
    const text = `${failureText(failed)} and passed here, which counts. ${leftOutText(name)}`;
    return told(failed, text, wrongFailure);
  }
  // A cut-off try neither earns its node trust nor speaks against it, since a pass, too, may be cut
  // off on one machine only. A line that is cut off on both would run twice for ever.
  const areBothCutOff = isCutOff(first) && isCutOff(end.outcome) && first.mishap === undefined;
  if (shown === 'fails here too' || areBothCutOff) {
    const { lessons, notices } = failsHereToo(end, second, findings);
    const onCause = second.isDoubtedForConftest === true ? `. ${conftestText(name)}` : '';
    return { lessons, notices: notices.map((text) => text + onCause) };
  }

  // Nothing else tells the client of the failure.
  if (shown === 'cut short' && findings.hasFirstEnding === true) {
    const text = `${failureText(failed)} and did not finish here, so the output ends with that of ${name}`;
    return { ...told(failed, text), showsFirstEnding: true };
  }
  return onlyRerunCounts(failed);
}

/** The tracked files that the first try has changed; null unless both tries agree in everything. */
function agreedFiles(
  { exitCode }: AttemptEnd,
  { first }: SecondTry,
  { made, output }: Findings,
): readonly string[] | null {
  if (first === undefined || made === undefined) return null;
  const differences = compareRuns(
    { exitCode: 0, tests: first.output, sources: first.made.hashes },
    { exitCode, tests: output ?? undefined, sources: made.hashes },
  );
  return differences.length === 0 ? made.tracked : null;
}

/** @param second null if the second try did not run, or if nobody knows how it ended */
export function whatOutcomesShow(
  first: Outcome,
  second: Outcome | null,
): 'wrong failure' | 'fails here too' | 'cut short' | 'none' {
  // An attempt that has only lost its products or its codes says nothing against its node.
  if (!hasFailedByItself(first)) return 'none';
  if (second === null || second.kind === 'timeout' || second.kind === 'cancelled')
    return 'cut short';
  if (hasPassed(second)) return 'wrong failure';
  return hasFailedByItself(second) ? 'fails here too' : 'none';
}

function failsHereToo(
  { line, root }: AttemptEnd,
  { failed, mayAwaitOwnModule, mayLeaveAfterEdit, signs }: SecondTry,
  { output }: Findings,
): Learned {
  const hashes = signs && output ? signsOfTestedCode(signs, output.signs, root) : [];
  const ofSigns: Lesson[] =
    hashes.length === 0
      ? []
      : [{ kind: 'signs of pass', node: failed.node, hashes, isComplete: false }];
  // A test that is written before its code or its data prints signs of lack anywhere.
  const countsNextTime = signs !== undefined && isPlainFailure(failed.outcome, signs, hashes);
  if (failed.outcome.may_lack === true || countsNextTime)
    return onlyRerunCounts(failed, ...ofSigns);

  const wasAvoidable = line.aim === 'verdict' && failed.outcome.mishap === undefined;
  const lessons: Lesson[] = wasAvoidable ? [{ kind: 'confirming try' }] : [];
  if (mayAwaitOwnModule === true) return onlyRerunCounts(failed, ...lessons);

  const text = `${failureText(failed)} and then here too, so this is the local result`;
  return mayLeaveAfterEdit === true
    ? told(failed, text, ...lessons, { kind: 'first failure here' })
    : told(failed, `${text}. It runs locally until it passes`, ...lessons, {
        kind: 'failure here',
      });
}

/** @param there how many tests the first try has skipped, although it has passed */
function compareSkips(
  end: AttemptEnd,
  { failed, variables = [] }: SecondTry,
  there: number,
  { output }: Findings,
): Learned {
  const { outcome } = end;
  const { node, name, lockfiles } = failed;
  if (outcome === null || !(hasPassed(outcome) || hasFailedByItself(outcome)))
    return onlyRerunCounts(failed);

  // Without a verdict, a suite whose log can't be read here would always run twice.
  const count = output === null && hasPassed(outcome) ? there : (skippedIn(end, output) ?? 0);
  if (count < there) {
    const text = `it skipped more tests on ${name} than here, so only the local rerun counts. ${leftOutText(name)}`;
    return told(failed, text, { kind: 'more skips', node, lockfiles });
  }
  return told(
    failed,
    `it skipped tests on ${name}, so it ran again locally. At least as many are skipped here, so this number of skips is now accepted`,
    { kind: 'skips here', count, isComplete: false },
    { kind: 'pass', node, variables },
  );
}

const onlyRerunCounts = (failed: FailedTry, ...lessons: Lesson[]): Learned =>
  told(failed, `${whySecondTryStays(failed)}, so only the local rerun counts`, ...lessons);

function told({ name, kept }: FailedTry, text: string, ...lessons: Lesson[]): Learned {
  const onKept = `. Some files that were copied back from ${name} meanwhile remain, such as logs and the work of other commands: ${kept}`;
  return { lessons, notices: [kept === null ? text : text + onKept] };
}

function endText(outcome: Outcome): string {
  if (outcome.kind === 'exited') return `exit ${outcome.code}`;
  return outcome.kind === 'signaled' ? outcome.signal : 'it could not be started';
}

function failureText({ name, outcome }: FailedTry): string {
  if (outcome.kind === 'unknown') return `its check left no exit code on ${name}`;
  if (isCutOff(outcome)) return `a pipe cut it off on ${name}`;
  return `it failed on ${name} (${endText(outcome)})`;
}

/** Follows "Runs locally:". */
export function whySecondTryStays(failed: FailedTry): string {
  const { doubt } = failed.outcome;
  // Earlier releases have stored no kind for a try that had passed.
  if (doubt !== undefined || hasPassed(failed.outcome)) return whyDoubtStays(doubt, failed.name);
  if (failed.outcome.mishap === 'lost') return `its run on ${failed.name} was lost`;
  if (failed.outcome.dialog === true)
    return `${failureText(failed)}, where macOS seems to ask in a dialog whether "node" may use the project's folder`;
  if (failed.outcome.mishap === 'disk') return `${failureText(failed)}, whose disk is nearly full`;
  if (failed.outcome.may_lack === true) return `${failureText(failed)}, which may lack something`;
  return `${failureText(failed)}, where this exact command has never passed`;
}

/** Follows "Runs locally:". */
export const whyDoubtStays = (kind: string | undefined, name: string): string =>
  effectsOfDoubt(kind).whyAgain?.(name) ?? `its result on ${name} is in doubt`;

/** Keeps the job here (T3). */
export function placementOfSecondTry(first: PlacementRequest, failed: FailedTry): PlacementRequest {
  const { workspace: _notSent, mustLeave: _notObeyed, ...placement } = first;
  return { ...placement, reasonToStay: { kind: 'earlier run', text: whySecondTryStays(failed) } };
}
