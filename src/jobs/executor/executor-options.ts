// What `ExecutorService` needs from the rest of the daemon, and what it offers to job queries.
import type { AttemptKey, JobId, MeshId, NodeId } from '../../util/index.ts';
import type { CheckResult } from '../rules/executor/executor-state.ts';
import type { Executor } from '../rules/executor/executor.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import type { ClientEnvironment } from '../../protocol/jobs/job-spec.ts';
import type { JobMessageOf } from '../../protocol/jobs/jobs.ts';
import type { ExecutorPorts } from '../../ports/index.ts';
import type { AttemptTrees, DependencyInstaller, ProjectPlace } from '../../sync/index.ts';
import type { AttemptJournal } from './attempt-journal.ts';
import type { GroupItems } from './group-items.ts';
import type { RunnerHost } from './runner-host.ts';
import type { JobLinks } from '../job-links.ts';
import type { ThisNode } from '../../mesh/index.ts';

export interface ExecutorServiceOptions extends ThisNode {
  readonly executor: Executor;
  readonly attempts: AttemptJournal;
  readonly runnerHost: Pick<RunnerHost, 'replaceIfOutdated' | 'settledRunner'>;
  readonly jobLinks: Pick<JobLinks, 'origin'>;
  readonly check: (from: NodeId, reserve: JobMessageOf<'job.reserve'>) => Promise<CheckResult>;
  readonly accessRefusal: (origin: NodeId) => string | null;
  readonly originJobs: {
    environmentOf(job: JobId): ClientEnvironment | null;
    keepsLeftovers?(job: JobId): boolean;
  };
  readonly projects: {
    placeOfParent(job: JobId): ProjectPlace | null;
    readonly preparer: Pick<DependencyInstaller, 'environmentAt'>;
  };
  /** The trees in which attempts of other nodes run. */
  readonly workspaces?: AttemptTrees | undefined;
  readonly ports?: { readonly executor: Pick<ExecutorPorts, 'openBackPorts' | 'ended'> };
}

/** Jobs of which an attempt runs here, or ran here and is still kept. */
export interface ExecutorJobs {
  /**
   * The jobs whose ids begin with `prefix`. Each record is built from the job's newest attempt
   * here.
   */
  records(prefix: string, endedSinceMs?: number): readonly JobRecord[];
  /** When the record of a job with this id prefix was deleted; null if that is not known. */
  droppedAt(prefix: string, onlyInMesh: MeshId | null): number | null;
  /**
   * Ends the job's processes, whoever its origin is.
   * @returns false if no attempt of it runs here
   */
  cancel(job: JobId): boolean;
  /**
   * The only node that may read the output of a `--no-record` attempt: its origin. Null if every
   * member may.
   */
  soleReaderOf?(key: AttemptKey): NodeId | null;
  readonly items?: Pick<GroupItems, 'outputOf'>;
}
