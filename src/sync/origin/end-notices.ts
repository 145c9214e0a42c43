import { cliCommand, type JobId, namesOf } from '../../util/index.ts';
import { ASK_YOUR_USER } from '../../commands/rules/secrets/secret-files.ts';
import type { Outcome } from '../../protocol/jobs/jobs.ts';
import { otherPlaceText } from '../thread/origin-interface.ts';
import { fromOwnFolder } from './joined-folders.ts';
import { choiceText } from './secret-decisions.ts';
import { builtWithoutNotice } from './skipped-files.ts';
import type { TreeJob } from './tree-jobs.ts';

const WITHHELD_NAMES_MAX = 4;

type EndedJob = Pick<TreeJob, 'withheld' | 'boundHere' | 'namesBuild' | 'terms' | 'changes'> &
  Pick<TreeJob, 'skipped' | 'hasRewritten' | 'isFailedTry'>;

/**
 * Why the changes of a command that did not end by itself are held. The text completes "… is held,
 * since".
 */
export function whyInterrupted({ kind }: Outcome, isNodeDown = false): string {
  if (isNodeDown) return 'a node went down before it was done';
  if (kind === 'timeout') return 'it timed out';
  if (kind === 'cancelled') return 'it was cancelled';
  return 'how it ended is not known';
}

export function lostNotice(job: JobId, name: string, mayStillRun = false): string {
  const remedy = `\`${cliCommand(`apply ${job}`)}\` applies it`;
  return mayStillRun
    ? `if it runs to its end on ${name}, its changes are copied back once that node is back; if not, ${remedy}`
    : `what it may have changed on ${name} stays there; once ${name} is back, ${remedy}`;
}

/** The changes of jobs in one tree can't be told apart, so they are not held. */
export function lostInSharedTreeNotice(job: JobId, name: string): string {
  const remedy = `\`${cliCommand(`apply ${job}`)}\` brings what is missing`;
  return `what it may have changed on ${name} is mixed with the changes of other jobs, and may be copied back with them; once ${name} is back, ${remedy}`;
}

export function lateNotice(job: JobId, name: string): string {
  const remedy = `\`${cliCommand(`diff ${job}`)}\` shows it, and \`${cliCommand(`apply ${job}`)}\` applies it here`;
  return `what it may have changed on ${name} is held, since its end came late: ${remedy}`;
}

export function heldNotice(job: JobId, name: string, why: string): string {
  return `what it changed on ${name} is held, since ${why}: \`${cliCommand(`apply ${job}`)}\` applies it here`;
}

/**
 * Notices that name the secrets which the command did not get, with the remedy, and the builds it
 * may have missed.
 */
export function notSentNotices(job: EndedJob, outcome: Outcome): string[] {
  return [
    ...withheldSecretsNotices(job, outcome),
    ...skippedNotices(job),
    ...unsentBuildsNotices(job, outcome),
  ];
}

function withheldSecretsNotices({ withheld, terms }: EndedJob, outcome: Outcome): string[] {
  if (withheld.length === 0) return [];

  const hasFailed = outcome.kind !== 'exited' || outcome.code !== 0;
  const names = withheld.map((path) => fromOwnFolder(terms.scan.project, path));
  const shown = names.slice(0, WITHHELD_NAMES_MAX);
  const verb = names.length === 1 ? 'was' : 'were';
  const secrets = `${namesOf(shown, names.length)} ${verb} not sent: ${choiceText(shown)}. ${ASK_YOUR_USER}`;
  return [hasFailed ? `the command failed, and ${secrets}` : secrets];
}

/** A failed try gets no such notice, since the second try builds here with the file. */
function skippedNotices(job: EndedJob): string[] {
  const { skipped = [], hasRewritten, isFailedTry, changes, terms } = job;
  const haveProductsCome = changes.returned.length > 0 || hasRewritten === true;
  if (skipped.length === 0 || !haveProductsCome || isFailedTry === true) return [];
  return [builtWithoutNotice(terms.scan.project, skipped)];
}

function unsentBuildsNotices(job: EndedJob, outcome: Outcome): string[] {
  const { boundHere: unsentBuilds, namesBuild: commandNamesUnsentBuild, terms, changes } = job;
  if (unsentBuilds.length === 0 || outcome.kind !== 'exited') return [];
  const mayHaveUsedOldBuild = commandNamesUnsentBuild && changes.left_there.length === 0;
  if (outcome.code === 0 && !mayHaveUsedOldBuild) return [];

  const notice = `${namesOf(unsentBuilds, unsentBuilds.length, WITHHELD_NAMES_MAX)} could not be sent, since ${terms.nodeName} ${otherPlaceText(terms)}: that node needs a build of its own`;
  return [notice];
}
