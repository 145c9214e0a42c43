import type { NodeProbe } from '../../platform/machine/system-probe.ts';
import type { AttemptKey, JobId, MeshId, NodeId } from '../../util/ids.ts';
import type { Logger } from '../../util/log.ts';
import type { ExecutorInput } from '../rules/executor/executor-state.ts';
import type { Executor } from '../rules/executor/executor.ts';
import type { Launcher } from '../../processes/launcher-interface.ts';
import type { Runner, RunRequest } from '../../processes/runner-interface.ts';
import type { LoginEnvironment } from '../../platform/machine/machine-interface.ts';
import type { JobRecord } from '../../protocol/job-record.ts';
import type { ClientEnvironment } from '../../protocol/job-spec.ts';
import type { JobMessageOf } from '../../protocol/jobs.ts';
import type { AuditLog } from '../../mesh/audit/audit-log.ts';
import type { Config } from '../../settings/config-schema.ts';
import type { MachineLoop } from '../../platform/machine-loop.ts';
import type { Home } from '../../settings/home-paths.ts';
import type { ExecutorPorts } from '../../ports/executor-ports.ts';
import type { ProjectPlace } from '../../sync/executor/project-path.ts';
import type { AttemptWorkspaces } from '../../sync/executor/tree-sessions.ts';
import type { AttemptJournal } from './attempt-journal.ts';
import type { GroupItems } from './group-items.ts';
import type { RecordContext } from './job-end.ts';
import type { JobLink } from './executor-streams.ts';

export type Verdict = Extract<ExecutorInput, { kind: 'checked' }>['verdict'];

export interface ExecutorServiceOptions {
  readonly loop: MachineLoop;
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
