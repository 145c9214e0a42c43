import type { ThisNode } from '../../mesh/index.ts';
import type { NodeProbe } from '../../platform/machine/system-probe.ts';
import type { PrepareStep, TreeRequest } from '../../protocol/sync/tree-session.ts';
import type { Config } from '../../settings/config-schema.ts';
import type { NodeId, Variables } from '../../util/index.ts';
import type { OpenedTree } from '../thread/executor-interface.ts';
import type { ExecutorFiles } from '../thread/executor-operations.ts';
import type { ProjectPlace } from './project-path.ts';

export interface DependencyInstallerOptions extends Pick<
  ThisNode,
  'runner' | 'login' | 'user' | 'audit' | 'log'
> {
  readonly files: Pick<
    ExecutorFiles,
    | 'digest'
    | 'beforeInstall'
    | 'afterInstall'
    | 'readNote'
    | 'writeNote'
    | 'siblings'
    | 'readInstall'
  >;
  readonly probe: Pick<NodeProbe, 'facts' | 'whenProbed' | 'hasTool'> &
    Partial<Pick<NodeProbe, 'managers'>>;
  readonly exec: Pick<Config['exec'], 'mode' | 'allow' | 'deny' | 'env_allow' | 'timeout_max_s'>;
}

export interface PrepareRequest {
  readonly by: NodeId;
  readonly wish: Pick<TreeRequest, 'job' | 'env' | 'umask'> & {
    readonly prepare: readonly PrepareStep[];
    /** The command runs even if a step fails, since containers bring their own dependencies. */
    readonly only_containers?: boolean | undefined;
    readonly builds?: readonly string[] | undefined;
    readonly pnpm_folders?: readonly string[] | undefined;
  };
  /** The project's files must be in place there. */
  readonly openedTree: Pick<OpenedTree, 'id' | 'tree'>;
  /** The steps see the project as commands do. */
  readonly place: Pick<ProjectPlace, 'root' | 'enter' | 'links'>;
  /** Ends the running step; `prepare` resolves once its processes are gone. */
  readonly signal: AbortSignal;
  /** Gets the command when a step begins, then the last line of its output. */
  readonly onProgress: (line: string) => void;
}

export interface WaitingCommand extends PrepareRequest {
  readonly env: Variables;
}
