// Decides which notices the record of a job has, and keeps their list within its bounds.
import { homedir } from 'node:os';
import type { StaysHere } from '../../../commands/rules/placement-request.ts';
import {
  type JobRecord,
  NOTICE_CHARS_MAX,
  NOTICES_MAX,
} from '../../../protocol/jobs/job-record.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import type { JobEnded, Outcome } from '../../../protocol/jobs/jobs.ts';
import { bounded, countOf, escapeControls, holdsPath } from '../../../util/index.ts';
import { hasPendingChanges, isAdviceOn } from '../../rules/node-away-text.ts';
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
  return [...shown, ...noticesFromExecutor(ended, place.name)];
}

const isFailure = (outcome: Outcome): boolean =>
  outcome.kind === 'exited' ? outcome.code !== 0 : outcome.kind !== 'cancelled';

const withInstallRemedy = (notice: string): string => `${notice}. ${INSTALL_REMEDY}`;

function whyItRanHere({ wasKeptHere }: JobResult, { staysHere }: RecordContext): string[] {
  // If the command's own words keep it here, there is nothing for the user to decide, and `route`
  // is enough.
  if (staysHere === null || staysHere.code === 'files') return [];
  return wasKeptHere === true ? [staysNotice(staysHere)] : [];
}

/**
 * The first sentence is enough for a notice. `route` has the whole text, such as the largest
 * folders.
 */
const staysNotice = ({ text }: StaysHere): string => `ran here: ${text.split('. ')[0] ?? text}`;

/** Drops the notices that apply to every command of the project and were shown recently. */
function withoutRecentlyShown(
  notices: readonly string[],
  place: AttemptPlace,
  { staysHere, noticesOnPackages = [], notShownRecently }: RecordContext,
): string[] {
  const aboutNode = (place.differs ?? [])
    .filter((text) => text !== place.tunnelPhrase)
    .map((text) => `${place.name} ${text}`);
  const aboutSync = staysHere?.code === 'sync' ? [staysNotice(staysHere)] : [];
  const aboutProject = [...aboutNode, ...aboutSync, ...noticesOnPackages.map(withInstallRemedy)];
  const isRecurring = (notice: string): boolean => aboutProject.includes(notice);

  const recurring = notices.filter(isRecurring);
  const shownAgain = notShownRecently?.(recurring) ?? recurring;
  return notices.filter((notice) => !isRecurring(notice) || shownAgain.includes(notice));
}

function noticesFromExecutor(ended: JobEnded, name: string): string[] {
  const {
    left_running: leftCount,
    changed_dependencies: changedDependencies,
    lost: hasDiskFailed,
  } = ended;
  const notices: string[] = [];

  if (changedDependencies !== undefined) {
    notices.push(
      `the command changed dependencies on ${name} (${escapeControls(changedDependencies)}), which that node installs for itself: only --out brings such files home. To change those here, run it with --local`,
    );
  }
  if (leftCount > 0) {
    const processes = countOf(leftCount, 'process', 'processes');
    notices.push(
      `${processes} that the command left running ${leftCount === 1 ? 'was' : 'were'} ended`,
    );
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
 * with `--no-sync`, and in the home directory or a folder above it.
 */
export function otherFolderNotices(
  { cwd, sync, shell }: Pick<JobSpec, 'cwd' | 'sync' | 'shell'>,
  {
    name,
    cwd: cwdThere,
    isOtherDirectory,
  }: Pick<AttemptPlace, 'name' | 'cwd' | 'isOtherDirectory'>,
): readonly string[] {
  if (isOtherDirectory !== true) return [];
  const isExpected = shell === true || sync === null || holdsPath(cwd, homedir());
  if (isExpected) return [];

  const text = `this folder is in no project: ${name} used its own ${cwdThere}, and what changed there stays there`;
  return [`${text}. \`git init\` or \`--sync .\` sends yours`];
}

export const withNotice = (record: JobRecord, notice: string): JobRecord => ({
  ...record,
  notices: boundedNotices([...record.notices, notice]),
});

export const withNotices = (record: JobRecord, notices: readonly string[]): JobRecord =>
  notices.reduce(withNotice, record);

export function withoutNotices(record: JobRecord, outdated: readonly string[]): JobRecord {
  const asRecorded = outdated.map((notice) => bounded(notice, NOTICE_CHARS_MAX));
  return { ...record, notices: record.notices.filter((notice) => !asRecorded.includes(notice)) };
}

/**
 * Removes the advice to run `meshwork apply`, because the changes were applied or newer advice
 * follows.
 */
export function withoutApplyAdvice(record: JobRecord): JobRecord {
  return {
    ...record,
    error: hasPendingChanges(record) ? null : record.error,
    notices: record.notices.filter((notice) => !isAdviceOn(record.job, notice)),
  };
}

/** Shortens long notices. If there are too many, the last one says how many are left out. */
export function boundedNotices(notices: readonly string[]): string[] {
  const shown = notices.slice(0, NOTICES_MAX).map((notice) => bounded(notice, NOTICE_CHARS_MAX));
  if (notices.length <= NOTICES_MAX) return shown;

  // If the list was shortened before, its last line stands for several notices.
  const lastLine = shown.pop() ?? '';
  const countInLastLine = Number(/^and (\d+) more notices$/.exec(lastLine)?.[1] ?? 1);
  return [...shown, `and ${notices.length - NOTICES_MAX + countInLastLine} more notices`];
}
