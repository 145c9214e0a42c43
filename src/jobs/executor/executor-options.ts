import type { JobId, NodeId } from '../../util/index.ts';
import type { CheckResult } from '../rules/executor/executor-state.ts';
import type { Executor } from '../rules/executor/executor.ts';
import type { ClientEnvironment } from '../../protocol/jobs/job-spec.ts';
import type { JobReserve } from '../../protocol/jobs/jobs.ts';
import type { ExecutorPorts } from '../../ports/index.ts';
import type { AttemptTrees, DependencyInstaller, ProjectPlace } from '../../sync/index.ts';
import type { AttemptJournal } from './attempt-journal.ts';
import type { RunnerHost } from './runner-host.ts';
import type { JobLinks } from '../job-links.ts';
import type { ThisNode } from '../../mesh/index.ts';

/** What a command needs to have its skipped tests counted. */
export interface Counting {
  /** They come first in its PATH. */
  readonly folders: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
}

export interface ExecutorServiceOptions extends ThisNode {
  readonly executor: Executor;
  readonly attempts: AttemptJournal;
  readonly runnerHost: Pick<
    RunnerHost,
    'isDueForReplacement' | 'replaceIfOutdated' | 'settledRunner'
  >;
  readonly jobLinks: Pick<JobLinks, 'origin'>;
  readonly check: (from: NodeId, reserve: JobReserve) => Promise<CheckResult>;
  readonly accessRefusal: (origin: NodeId) => string | null;
  /** @param file each call of a test runner is to append its count to it */
  readonly installCounting: (file: string) => Counting;
  readonly originJobs: {
    environmentOf(job: JobId): ClientEnvironment | null;
    keepsLeftovers(job: JobId): boolean;
  };
  readonly projects: {
    placeOfParent(job: JobId): ProjectPlace | null;
    readonly preparer: Pick<DependencyInstaller, 'environmentAt'>;
  };
  /** The trees in which attempts of other nodes run. */
  readonly workspaces: AttemptTrees;
  readonly ports: { readonly executor: Pick<ExecutorPorts, 'openBackPorts' | 'ended'> };
}
