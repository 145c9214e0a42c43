import { nowMs } from '../../../platform/machine-loop.ts';
import type { Reason } from '../../../protocol/jobs/jobs.ts';
import { reasonOf } from '../../../protocol/jobs/refusal-reasons.ts';
import type { PrepareStep } from '../../../protocol/sync/tree-session.ts';
import type { NodeId } from '../../../util/index.ts';
import type { LeaseKey, SyncInput } from '../../rules/sync-events.ts';
import type { RoundFault } from '../../thread/origin-interface.ts';
import { installFingerprint } from '../installs/install-plan.ts';
import { type JobProject, linkedRepositoryOf } from '../job-project.ts';
import type { ProjectRegistry } from '../project-registry.ts';
import { unsyncedNotices } from '../unsynced-paths.ts';
import type { RepeatedNotices } from './repeated-notices.ts';
import type { LeasedJob } from './start-types.ts';

/** After these faults the scheduler may try the same node again. */
const TRANSIENT_CODES = new Set<RoundFault['code']>([
  'busy',
  'io',
  'expired',
  'unknown',
  'away',
  'gone',
  'unstable',
]);

/** What the job is told of its project. Recurring notices count as shown from now on. */
export function takeNoticesOfProject(
  recurringNotices: RepeatedNotices,
  { key, spec }: LeasedJob,
  scanned: JobProject,
): string[] {
  const { project, survey } = scanned;
  const due = recurringNotices.takeDue(key.job, spec, project.key, survey.recurring, nowMs());
  return [...survey.notices, ...due, ...unsyncedNotices(scanned)];
}

/** Remembers what the node has of the project now, for the placement of later jobs. */
export function noteInRegistry(
  registry: ProjectRegistry,
  node: NodeId,
  { project, survey, containers }: JobProject,
  installSteps: readonly PrepareStep[],
): void {
  registry.noteSent(project, node, linkedRepositoryOf(survey));
  if (installSteps.length > 0)
    registry.notePrepared(project, installFingerprint(node, installSteps));
  if (containers !== null) registry.noteContainers(project, node, containers);
}

export function failureForScheduler(
  key: LeaseKey,
  fault: RoundFault,
): Extract<SyncInput, { kind: 'sync_failed' }> {
  const final = !TRANSIENT_CODES.has(fault.code);
  return { kind: 'sync_failed', ...key, reason: refusalOf(fault), final };
}

function refusalOf({ code, message }: RoundFault): Reason {
  // A package manager's output is shown in full. The schema of `ws.failed` already limits its size.
  if (code === 'prepare_failed') return { code: 'sync', text: message };
  return reasonOf(code === 'needs_prepare' ? 'needs_prepare' : 'sync', message);
}
