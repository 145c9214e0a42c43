// Decides which notices the record of a job has, and keeps their list within its bounds.
import { homedir } from 'node:os';
import { onlyAsksAboutMachine } from '../../../commands/rules/machine-questions.ts';
import { getsNotice } from '../../../commands/rules/reasons-to-stay.ts';
import {
  type JobRecord,
  NOTICE_CHARS_MAX,
  type NoticeFacts,
  NOTICES_MAX,
} from '../../../protocol/jobs/job-record.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import type { JobEnded, Outcome } from '../../../protocol/jobs/jobs.ts';
import type { ReturnResult } from '../../../sync/index.ts';
import { bounded, countOf, escapeControls, holdsPath } from '../../../util/index.ts';
import { howToSendFolder } from '../../rules/folder-advice.ts';
import { howToKeepRunning } from '../../rules/leftover-advice.ts';
import { hasPendingChanges } from '../../rules/node-away-text.ts';
import type { AttemptPlace, JobResult } from '../../rules/scheduling/origin-job.ts';
import type { RecordContext } from './record-context.ts';

const INSTALL_REMEDY =
  'To make them alike, install here anew from the lockfile; --local runs the command with those here';

export function noticesOfResult(result: JobResult, context: RecordContext): string[] {
  const { noticesOnPackages = [] } = context;
  const notices = [
    ...context.notices.map((text) =>
      noticesOnPackages.includes(text) ? withInstallRemedy(text) : text,
    ),
    ...result.reruns.map((text) => `${text}; it was run again`),
    ...whyItRanHere(result, context),
  ];
  if (result.kind !== 'ended') return notices;

  const { ended, place } = result;
  const shown = isFailure(ended.outcome)
    ? [...notices, ...context.noticesIfFailed.filter((notice) => !notices.includes(notice))]
    : withoutRecentlyShown(notices, place, context);
  return [...shown, ...noticesFromExecutor(ended, place.name, context.spec)];
}

const isFailure = (outcome: Outcome): boolean =>
  outcome.kind === 'exited' ? outcome.code !== 0 : outcome.kind !== 'cancelled';

const withInstallRemedy = (notice: string): string => `${notice}. ${INSTALL_REMEDY}`;

/** A failure does not bring this notice again, since a command that ran here has missed nothing. */
function whyItRanHere({ keptHereBy }: JobResult, { notShownRecently }: RecordContext): string[] {
  if (keptHereBy === undefined || !getsNotice(keptHereBy)) return [];
  // `origin-ends.ts` tells each session of these once.
  if (keptHereBy.kind === 'secret variable') return [];

  // That a large folder has grown is no news.
  const withoutSizes = keptHereBy.text.replaceAll(/\b\d[\d.,]*/g, '');
  return notShownRecently([withoutSizes]).length === 0 ? [] : [`ran here: ${keptHereBy.text}`];
}

function withoutRecentlyShown(
  notices: readonly string[],
  place: AttemptPlace,
  { noticesOnPackages = [], notShownRecently }: RecordContext,
): string[] {
  const aboutNode = (place.differs ?? [])
    .filter((text) => text !== place.tunnelPhrase)
    .map((text) => `${place.name} ${text}`);
  const aboutProject = [...aboutNode, ...noticesOnPackages.map(withInstallRemedy)];
  const isRecurring = (notice: string): boolean => aboutProject.includes(notice);

  const recurring = notices.filter(isRecurring);
  const shownAgain = notShownRecently(recurring);
  return notices.filter((notice) => !isRecurring(notice) || shownAgain.includes(notice));
}

/** @param spec without it, the notices have no advice that depends on the caller */
export function noticesFromExecutor(ended: JobEnded, name: string, spec?: JobSpec): string[] {
  const {
    left_running: leftCount,
    changed_dependencies: changedDependencies,
    lost: hasDiskFailed,
  } = ended;
  const notices: string[] = [];

  if (changedDependencies !== undefined) {
    notices.push(
      `the command changed dependencies on ${name} (${escapeControls(changedDependencies)}), which that node installs for itself: only --out copies such files back. To change those here, run it with --local`,
    );
  }
  if (leftCount > 0) {
    const processes = countOf(leftCount, 'process', 'processes');
    const text = `${processes} that the command left running ${leftCount === 1 ? 'was' : 'were'} ended`;
    const advice = spec === undefined ? null : howToKeepRunning(spec);
    notices.push(advice === null ? text : `${text}. ${advice}`);
  }
  if (ended.truncated && hasDiskFailed !== true) {
    notices.push(
      `${name} kept a part of the output only (its exec.output_max_bytes or jobs.output_max_bytes)`,
    );
  }
  return notices;
}

/**
 * Warns that a named node ran the job in a folder of its own. The user expects that for a shell,
 * with `--no-sync`, and in the home directory or a folder above it. To a line that only asks about
 * the machine, it makes no difference.
 */
export function otherFolderNotices(
  spec: JobSpec,
  {
    name,
    cwd: cwdThere,
    isOtherDirectory,
  }: Pick<AttemptPlace, 'name' | 'cwd' | 'isOtherDirectory'>,
): readonly string[] {
  if (isOtherDirectory !== true) return [];
  const isExpected = spec.shell === true || spec.sync === null || holdsPath(spec.cwd, homedir());
  if (isExpected || (spec.group?.commands ?? [spec.command]).every(onlyAsksAboutMachine)) return [];

  const text = `this folder is in no project: ${name} used its own ${cwdThere}, and what changed there stays there`;
  return [`${text}. ${howToSendFolder(spec, homedir())}`];
}

const asRecorded = (notice: string): string => bounded(notice, NOTICE_CHARS_MAX);

/** Shortens long notices. If there are too many, the last line says how many are left out. */
export function withNotices(record: JobRecord, added: readonly string[]): JobRecord {
  const omittedBefore = record.notice_facts?.omitted ?? 0;
  const withoutCountLine = omittedBefore === 0 ? record.notices : record.notices.slice(0, -1);
  const all = [...withoutCountLine, ...added.map(asRecorded)];
  if (omittedBefore === 0 && all.length <= NOTICES_MAX) return { ...record, notices: all };

  const shown = all.slice(0, NOTICES_MAX - 1);
  const omitted = omittedBefore + all.length - shown.length;
  const notices = [...shown, `and ${omitted} more notices`];
  return withFacts({ ...record, notices }, { omitted });
}

/** Adds notices that tell the user to run `apply` or `wait` for this job. */
export const withRemedies = (record: JobRecord, remedies: readonly string[]): JobRecord =>
  withKnownRemedies(withNotices(record, remedies), remedies);

/** Adds the notices of the job's rounds. The record must have their changes already. */
export function withNoticesOfRounds(
  record: JobRecord,
  { notices, noticeFacts = [], doubts }: Pick<ReturnResult, 'notices' | 'noticeFacts' | 'doubts'>,
): JobRecord {
  const loss = doubts?.find(({ kind }) => kind === 'lost update');
  const withLoss = loss ? withFacts(record, { lost_update: asRecorded(loss.text) }) : record;
  const extended = withNotices(withLoss, notices);
  const factsOfShown = noticeFacts.filter(({ notice }) =>
    extended.notices.includes(asRecorded(notice)),
  );

  const remedies = factsOfShown.filter(({ remedyFor }) => remedyFor === record.job);
  const withRemediesKnown = withKnownRemedies(
    extended,
    remedies.map(({ notice }) => notice),
  );

  const pathsInNotices = factsOfShown.flatMap(({ explainedPaths = [] }) => explainedPaths);
  const leftPaths = record.changes?.left_there.map(({ path }) => path) ?? [];
  const explained = leftPaths.filter((path) => pathsInNotices.includes(path));
  if (explained.length === 0) return withRemediesKnown;
  return withFacts(withRemediesKnown, { explained_paths: explained });
}

/** Notes that these notices are remedies, as far as the record had room for them. */
function withKnownRemedies(record: JobRecord, added: readonly string[]): JobRecord {
  if (added.length === 0) return record;
  const allRemedies = [...(record.notice_facts?.remedies ?? []), ...added.map(asRecorded)];
  const remedies = record.notices.filter((notice) => allRemedies.includes(notice));
  return withFacts(record, { remedies });
}

const withFacts = (record: JobRecord, facts: NoticeFacts): JobRecord => ({
  ...record,
  notice_facts: { ...record.notice_facts, ...facts },
});

export function withoutNotices(record: JobRecord, outdated: readonly string[]): JobRecord {
  const dropped = outdated.map(asRecorded);
  return { ...record, notices: record.notices.filter((notice) => !dropped.includes(notice)) };
}

/** Drops notices on files that stay, which the job's session has had before. */
export function withoutRepeats(record: JobRecord, repeats: readonly string[]): JobRecord {
  if (repeats.length === 0) return record;
  return withFacts(withoutNotices(record, repeats), { explained_before: true });
}

/**
 * Removes the advice to run `meshwork apply`, because the changes were applied or newer advice
 * follows.
 */
export function withoutApplyAdvice(record: JobRecord): JobRecord {
  const error = hasPendingChanges(record) ? null : record.error;
  const remedies = record.notice_facts?.remedies ?? [];
  if (remedies.length === 0) return { ...record, error };
  return withFacts(withoutNotices({ ...record, error }, remedies), { remedies: [] });
}
