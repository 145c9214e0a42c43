// Once a round has filled a job's tree, `ws.filled` hands the tree over to the executor. Some
// fields of that message save waits.
import type { PrepareStep, TreeMessageOf } from '../../../protocol/sync/tree-session.ts';
import { attemptName } from '../../../util/index.ts';
import { type RoundOutcome, type TreeTerms, wantedAhead } from '../../thread/origin-interface.ts';
import type { TreeChannel } from '../../thread/tree-channel.ts';
import { keptInstallNotices } from '../installs/install-plan.ts';
import type { JobProject } from '../job-project.ts';
import type { TreeJob } from '../tree-jobs.ts';
import type { SentFiles } from './start-types.ts';
import { buildsToCopy } from './tree-request.ts';

/**
 * With more sent files the job awaits `ws.ready`, since git's index refresh there may outlast a
 * start's timeout.
 */
const EARLY_START_FILES_MAX = 4096;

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
  if (fault === null) return [];
  return [`the files on ${nodeName} are older than those here, since ${fault.message}`];
}
