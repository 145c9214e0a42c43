// Once a round has filled a job's tree, `ws.filled` hands the tree over to the executor. Some
// fields of that message save waits.
import { isGitCommand } from '../../../commands/rules/git-lines.ts';
import { isInteractiveShell } from '../../../commands/rules/lasting-jobs.ts';
import type { PrepareStep, TreeMessageOf } from '../../../protocol/sync/tree-session.ts';
import { attemptName } from '../../../util/index.ts';
import { type RoundOutcome, type TreeTerms, wantedAhead } from '../../thread/origin-interface.ts';
import type { TreeChannel } from '../../thread/tree-channel.ts';
import { keptInstallNotices } from '../installs/install-plan.ts';
import type { JobProject } from '../job-project.ts';
import type { TreeJob } from '../tree-jobs.ts';
import type { LeasedJob, SentFiles } from './start-types.ts';
import { buildsToCopy } from './tree-request.ts';

/**
 * With more sent files the job awaits `ws.ready`, since git's index refresh there may outlast a
 * start's timeout.
 */
const EARLY_START_FILES_MAX = 4096;

/**
 * A tree with an open rebase or bisect has old files, on which a check would pass wrongly. But git
 * and shells have to end that state, and meshwork's own jobs only look after containers.
 */
export function mayStartDuringRebase({ spec }: LeasedJob, { typed }: JobProject): boolean {
  if (spec.shell === true || spec.serves !== undefined || isGitCommand(spec.command)) return true;
  return typed.invocations.some((one) => isInteractiveShell(one, spec.terminal !== null));
}

/** Whether the executor has so little left to do that the job need not wait for `ws.ready`. */
export function isReadyOnceFilled(
  scanned: JobProject,
  installSteps: readonly PrepareStep[],
  sent: SentFiles,
): boolean {
  const hasWorkLeft = installSteps.length > 0 || buildsToCopy(scanned).length > 0;
  return !hasWorkLeft && sent.files <= EARLY_START_FILES_MAX;
}

/**
 * Makes the fields of the message `ws.filled` by which a job's start and end need fewer round trips.
 * @param startsIn the command's folder, if the job starts without waiting for `ws.ready`
 */
export function arrangeShortcuts(
  channel: TreeChannel,
  record: TreeJob,
  isAloneInTree: boolean,
  startsIn: string | undefined,
): Partial<TreeMessageOf<'ws.filled'>> {
  const { terms, returns } = record;
  // Jobs that run side by side share their rounds.
  const hasOwnRound = returns && isAloneInTree && terms.batch === undefined;

  return {
    // The tree counts as filled once the executor has served this call.
    after_call: channel.lastOpenCall,
    starts_in: startsIn,
    last_look: hasOwnRound ? expectScanSentAhead(channel, record) : undefined,
  };
}

/** Asks the executor to scan the tree when the job ends, and reserves a number for that answer. */
function expectScanSentAhead(
  channel: TreeChannel,
  record: TreeJob,
): TreeMessageOf<'ws.filled'>['last_look'] {
  const call = channel.expect(attemptName(record));
  return { call, outputs: record.outputs, wanted: wantedAhead(record.terms) };
}

export function noticesOfRound(
  terms: TreeTerms,
  outcome: RoundOutcome,
  otherJobs: readonly TreeJob[],
): string[] {
  const isAloneInTree = otherJobs.length === 0;
  return [
    ...olderFilesNotices(terms, outcome),
    ...outcome.startNotices,
    ...keptInstallNotices(terms, otherJobs),
    ...(isAloneInTree ? outcome.notices : []),
  ];
}

function olderFilesNotices({ nodeName }: TreeTerms, { fault }: RoundOutcome): string[] {
  if (fault === null || fault.isRebaseThere) return [];
  return [`the files on ${nodeName} are older than those here, since ${fault.message}`];
}
