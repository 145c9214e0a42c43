// Words what several places say about first and second tries. The reasons for a second try are decided
// in `src/jobs/verdict/verdict.ts`.
import { effectsOfDoubt } from '../../../commands/rules/doubts.ts';
import type { JobRecord } from '../../../protocol/jobs/job-record.ts';
import type { Outcome } from '../../../protocol/jobs/jobs.ts';
import type { FailedTry } from '../../../protocol/jobs/journal-entries.ts';
import { cliCommand } from '../../../util/index.ts';

const UNTIL_CHANGE = "until its tools or the project's lockfiles change";

const unmarkHint = (id: string): string => `(\`${cliCommand(`unmark ${id}`)}\` resets this)`;

function endText(outcome: Outcome): string {
  if (outcome.kind === 'exited') return `exit ${outcome.code}`;
  return outcome.kind === 'signaled' ? outcome.signal : 'it could not be started';
}

export const failureText = ({ name, outcome }: FailedTry): string =>
  outcome.kind === 'unknown'
    ? `its check left no exit code on ${name}`
    : `it failed on ${name} (${endText(outcome)})`;

/** Follows "Runs locally:". */
export function whySecondTryStays(failed: FailedTry): string {
  const { doubt } = failed.outcome;
  // Earlier releases have stored no kind for a try that had passed.
  const hasPassed = failed.outcome.kind === 'exited' && failed.outcome.code === 0;
  if (doubt !== undefined || hasPassed) return whyDoubtStays(doubt, failed.name);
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

/** The reasons for which the plain failure of a first try counts. */
const WHY_TRUSTED = {
  part: 'where the whole suite has passed before',
  setting: 'and second_try is "if_lacking"',
};
export type TrustReason = keyof typeof WHY_TRUSTED;

export const countedFailureText = (name: string, reason: TrustReason): string =>
  `it failed on ${name}, ${WHY_TRUSTED[reason]}, so it was not rechecked here. To run it here, use --local`;

/** It only tells what would happen, since most failures are real, and want an edit. */
export const repeatRunsHereText = (name: string): string =>
  `it failed on ${name}; if that machine is in doubt, an unchanged repeat runs here while a slot is free`;

export const repeatFailedText = (name: string): string =>
  `it ran here, since it had failed on ${name} on the same files, and has failed here too`;

export const countedFailureTexts = (name: string): string[] => [
  repeatRunsHereText(name),
  ...(Object.keys(WHY_TRUSTED) as TrustReason[]).map((reason) => countedFailureText(name, reason)),
];

export const leftOutText = (name: string): string =>
  `${name} does not get this command ${UNTIL_CHANGE}`;

const passedOnSameFilesText = (name: string): string =>
  `it failed on ${name} and passed here on the same files`;

export const leftOutByHandText = (name: string): string =>
  `${passedOnSameFilesText(name)}, so ${leftOutText(name)}`;

export const trustEndsText = (name: string): string =>
  `${passedOnSameFilesText(name)}, so its next failure there is rechecked here`;

/** Follows "Runs locally:". */
export const whyRepeatStays = (name: string): string =>
  `it has failed on ${name}, and no file has changed since (its next run may leave again)`;

/** Follows the name of a node. */
export const whyLeftOut = (id: string): string =>
  `did not give this command the result that it has here, and is skipped ${UNTIL_CHANGE} ${unmarkHint(id)}`;

/** Follows the name of a node. */
export const whyLeftOutForSkips = (id: string): string =>
  `has skipped tests of this command that run here, and is left out ${UNTIL_CHANGE} ${unmarkHint(id)}`;

/** Follows the name of a node. */
export const whyLeftOutUntilRoom = (id: string): string =>
  `has failed this command with a nearly full disk, and is skipped until it has room ${unmarkHint(id)}`;

/** Follows the name of a node. */
export const CODE_WOULD_BE_LOST =
  'could not tell the exit code of the check, which this line hides';

/** Follows "Runs locally:". */
export const whyFailingStays = (id: string): string =>
  `it has failed both on another node and here, and has not passed since ${unmarkHint(id)}`;

/** Says why a job that runs shows no stdout, if its first try is the reason. */
export function stdoutWaitsNotices({ state, executed_on: name, first_try }: JobRecord): string[] {
  if (state !== 'running' || first_try?.holds_stdout !== true) return [];
  return [
    `it has never passed on ${name}, so its stdout is held back for now: if it fails there, it may run again locally`,
  ];
}
