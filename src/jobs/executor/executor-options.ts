import type { NodeProbe } from '../../adapters/os/system-probe.ts';
import type { AttemptKey, JobId, MeshId, NodeId } from '../../base/ids.ts';
import type { Logger } from '../../base/log.ts';
import type { ExecutorInput } from '../../core/jobs/executor-state.ts';
import type { Executor } from '../../core/jobs/executor.ts';
import type { Launcher } from '../../ports/launcher.ts';
import type { Runner, RunRequest } from '../../ports/runner.ts';
import type { LoginEnvironment } from '../../ports/system.ts';
import type { JobRecord } from '../../wire/job-record.ts';
import type { ClientEnvironment } from '../../wire/job-spec.ts';
import type { JobMessageOf } from '../../wire/jobs.ts';
import type { AuditLog } from '../runtime/audit-log.ts';
import type { Config } from '../runtime/config-schema.ts';
import type { CoreLoop } from '../runtime/core-loop.ts';
import type { Home } from '../runtime/home.ts';
import type { ExecutorPorts } from '../tunnels/executor-ports.ts';
import type { ProjectPlace } from '../workspaces/place.ts';
import type { AttemptWorkspaces } from '../workspaces/sessions.ts';
import type { AttemptJournal } from './attempt-journal.ts';
import type { GroupItems } from './groups.ts';
import type { RecordContext } from './job-end.ts';
import type { JobLink } from './streams.ts';

export type Verdict = Extract<ExecutorInput, { kind: 'checked' }>['verdict'];

export interface ExecutorServiceOptions {
  readonly loop: CoreLoop;
  readonly executor: Executor;
  readonly log: Logger;
  readonly audit: AuditLog;
  readonly origin: (node: NodeId) => JobLink | null;
  /** Null while the runner is being started again. */
  readonly runner: () => Runner | null;
  readonly check: (from: NodeId, reserve: JobMessageOf<'job.reserve'>) => Promise<Verdict>;
  readonly attempts: AttemptJournal;
  readonly self: () => RecordContext;
  readonly mesh: () => MeshId;
  readonly login: LoginEnvironment;
  readonly home: Pick<Home, 'gitIdentities'>;
  readonly probe?: Pick<NodeProbe, 'managers'>;
  /** The MESHWORK_HOME that commands need to find this daemon; null if they find it without. */
  readonly homeOfJobs: string | null;
  /** The submitter's environment, for a job of this node itself. Null: the job gets the login environment. */
  readonly submitterHere: (job: JobId) => ClientEnvironment | null;
  /** How the job that submitted `job` sees its project; null: as this daemon does, or no job did. */
  readonly placeOfParent: (job: JobId) => ProjectPlace | null;
  readonly user: RunRequest['user'];
  readonly endTree: (attempt: AttemptKey) => Promise<unknown>;
  readonly exec: Pick<Config['exec'], 'mode' | 'deny' | 'env_allow' | 'timeout_max_s' | 'output_max_bytes'>;
  readonly launcher?: Launcher;
  readonly workspaces?: AttemptWorkspaces;
  readonly ports?: Pick<ExecutorPorts, 'leadBack' | 'ended'>;
}

/** Jobs of which an attempt runs here, or ran here and is still kept. */
export interface ExecutorJobs {
  /** The jobs whose ids begin with `prefix`, each as its newest attempt here tells it. */
  records(prefix: string, endedSinceMs?: number): readonly JobRecord[];
  /** @param only the mesh that the job must be of; null: any */
  droppedAt(prefix: string, only: MeshId | null): number | null;
  /** Ends the job's processes, whoever its origin is. @returns false if no attempt of it runs here */
  cancel(job: JobId): boolean;
  readonly items?: Pick<GroupItems, 'outputOf'>;
}
