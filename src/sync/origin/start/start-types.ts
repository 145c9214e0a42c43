import type { JobId, NodeId } from '../../../util/index.ts';
import type { ThisNode } from '../../../mesh/index.ts';
import type { ClientEnvironment, JobSpec } from '../../../protocol/jobs/job-spec.ts';
import type { TreeMessageOf } from '../../../protocol/sync/tree-session.ts';
import type { Receiver } from '../../rules/sent-dependencies.ts';
import type { LeaseKey, SyncInput } from '../../rules/sync-events.ts';
import type { RoundOutcome } from '../../thread/origin-interface.ts';
import type { TreeLink } from '../../thread/tree-channel.ts';
import type { ProjectRegistry } from '../project-registry.ts';
import type { ProjectService } from '../project-service.ts';
import type { RoundQueue } from '../round-queue.ts';
import type { TreeJobs } from '../tree-jobs.ts';

/**
 * The executor's answer to `ws.tree`: which tree the job gets, and whether it appears at the
 * project's own path.
 */
export type TreeGrant = Omit<TreeMessageOf<'ws.taken'>, 't' | 'job' | 'attempt'>;
export type StartMessage = TreeMessageOf<'ws.taken' | 'ws.progress' | 'ws.ready' | 'ws.failed'>;

export type SentFiles = RoundOutcome['sent'];

export interface JobStartsOptions extends ThisNode {
  readonly projects: ProjectService;
  readonly rounds: RoundQueue;
  readonly jobs: TreeJobs;
  readonly registry: ProjectRegistry;
  readonly receiverOf: (node: NodeId) => Receiver | null;
  readonly post: (input: SyncInput) => void;
  /** The path by which the job's submitter knows a path of this machine. */
  readonly pathForSubmitter: (job: JobId, path: string) => string;
  readonly notify: (
    job: JobId,
    notices: readonly string[],
    sent: SentFiles,
    noticesOnPackages: readonly string[],
    isLinkPending?: boolean,
  ) => void;
  /** Tells the job's client at once what is going to happen, or when the job gets its next node. */
  readonly announce: (job: JobId, notice: string, when?: 'if placed again') => void;
  /** Called when a filled tree is handed over to its executor, so that periodic rounds begin. */
  readonly onStarted: () => void;
}

/** A job for which an executor keeps a slot. */
export interface LeasedJob {
  readonly key: LeaseKey;
  readonly spec: JobSpec;
  /** The submitter's whole environment. `spec.env` has what the node gets of it. */
  readonly environment: ClientEnvironment;
  readonly node: NodeId;
  readonly nodeName: string;
  readonly link: TreeLink;
  /** When the origin asked for the slot, by the monotonic clock. */
  readonly reservedAtMs: number;
  readonly grantedAtMs: number;
  /** It is a run of `compare` that can't have the shared tree. */
  readonly getsSnapshot?: boolean;
}
