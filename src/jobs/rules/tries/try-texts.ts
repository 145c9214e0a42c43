// Words what several places say about the track record, and about failures that count.
import type { JobRecord } from '../../../protocol/jobs/job-record.ts';
import { cliCommand } from '../../../util/index.ts';

const UNTIL_CHANGE = "until its tools or the project's lockfiles change";

const unmarkHint = (id: string): string => `(\`${cliCommand(`unmark ${id}`)}\` resets this)`;

/** The reasons for which the plain failure of a first try counts. */
const WHY_TRUSTED = {
  check: 'where this check has passed before',
  setting: 'and second_try is "if_lacking"',
};
export type TrustReason = keyof typeof WHY_TRUSTED;

export const countedFailureText = (name: string, reason: TrustReason): string =>
  `it failed on ${name}, ${WHY_TRUSTED[reason]}, so it was not rechecked here. To run it here, use --local`;

/** It only tells what would happen, since most failures are real, and want an edit. */
export const repeatRunsHereText = (name: string): string =>
  `it failed on ${name}; if you suspect that machine, rerun it unchanged: it runs locally if a slot is free`;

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
  `it has failed on ${name}, and no file has changed since (its next run may be offloaded)`;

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
  `it has failed or was cut off both on another node and here, and has not passed since ${unmarkHint(id)}`;

/** Follows "Runs locally:". */
export const WHY_UNEDITED_STAYS =
  'it has failed both on another node and here, and no file has changed since';

export const conftestText = (name: string): string =>
  `The suite has passed on ${name}, but a conftest.py may leave this path out of it. Once a file of its folder has passed there, failures in that folder count`;

/** Says why a job that runs shows no stdout, if its first try is the reason. */
export function stdoutWaitsNotices({ state, executed_on: name, first_try }: JobRecord): string[] {
  if (state !== 'running' || first_try?.holds_stdout !== true) return [];
  return [
    `it has never passed on ${name}, so its stdout is held back for now: if it fails there, it may run again locally`,
  ];
}
