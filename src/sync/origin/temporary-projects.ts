// Forgets a project that existed only for a trial, and has the node that ran it delete its tree.
import { MeshError, messageOf, type NodeId, nothingRun } from '../../util/index.ts';
import type { ThisNode } from '../../mesh/index.ts';
import { pause, waitUntil } from '../../platform/pause.ts';
import type { ApiResults } from '../../protocol/control-reports.ts';
import type { ApiParams } from '../../protocol/control-requests.ts';
import { GONE_PROJECTS_MAX } from '../../protocol/sync/tree-session.ts';
import type { Project } from '../thread/executor-interface.ts';
import type { ProjectFiles } from '../thread/origin-operations.ts';
import type { ProjectRegistry } from './project-registry.ts';
import type { ProjectService } from './project-service.ts';
import { projectKeyOf, type TreeJobs } from './tree-jobs.ts';

const OPEN_MAX = 256;
/** How long to wait for a project's jobs to end. A cancelled job has 5 s before it is killed. */
const JOBS_END_MS_MAX = 10_000;
const POLL_MS = 100;
/**
 * `ws.gone` has no answer, and a node ignores it for a tree still in use. So it is sent after each
 * of these delays.
 */
const NOTIFY_AFTER_MS = [0, 100, 1000, 5000, 20_000];
/** The client is answered this long after the first `ws.gone`, so that the node has time to act. */
const ANSWER_AFTER_MS = 250;

interface TemporaryProjectsOptions extends ThisNode {
  readonly files: Pick<ProjectFiles, 'findProject' | 'forgetProject'>;
  readonly projects: Pick<ProjectService, 'countJobsOf'>;
  readonly registry: ProjectRegistry;
  readonly jobs: TreeJobs;
}

/**
 * Projects that last only as long as the client that made them, as with `doctor --try`. No node
 * keeps them.
 */
export class TemporaryProjects {
  readonly #options: TemporaryProjectsOptions;
  /** The temporary projects that still exist, by the root that their client has named. */
  readonly #open = new Map<string, Project>();
  /** The projects that ended last. A node that was unreachable then is notified when it is back. */
  #ended: readonly { readonly key: string; readonly node: NodeId }[] = [];

  constructor(options: TemporaryProjectsOptions) {
    this.#options = options;
  }

  /**
   * Registers a project until its client is gone. With `is_over`, ends the project instead.
   * @throws MeshError `no_project`, `limit`
   */
  async register(
    params: ApiParams<'passing_project'>,
    clientGone: AbortSignal,
  ): Promise<ApiResults['passing_project']> {
    const { files, log } = this.#options;
    const { root, node } = params;
    if (params.is_over) return this.#end(root, node).then(() => ({}));
    if (this.#open.size >= OPEN_MAX) throw nothingRun('limit', `${OPEN_MAX} trials are under way`);

    const found = await files.findProject(root, root);
    if (!found.ok) throw new MeshError('no_project', found.error.message);
    if (found.value !== null) this.#open.set(root, found.value);

    const end = (): void =>
      void this.#end(root, node).catch((error: unknown) => {
        log.warn('a passing project could not be forgotten', { root, error: messageOf(error) });
      });
    if (clientGone.aborted) end();
    else clientGone.addEventListener('abort', end);
    return {};
  }

  linkUp(node: NodeId): void {
    const projects = this.#ended.filter((ended) => ended.node === node).map(({ key }) => key);
    if (projects.length > 0) this.#notify(node, projects);
  }

  async #end(root: string, node: NodeId): Promise<void> {
    const { files, projects, registry, jobs } = this.#options;
    const project = this.#open.get(root);
    if (project === undefined) return;
    this.#open.delete(root);
    const { key } = project;

    await waitUntil(() => projects.countJobsOf(project) === 0, POLL_MS, JOBS_END_MS_MAX);

    for (const job of jobs.all) if (projectKeyOf(job) === key) jobs.forget(job);
    await files.forgetProject(project);
    registry.forget(project);

    this.#ended = [...this.#ended, { key, node }].slice(-GONE_PROJECTS_MAX);
    this.#notify(node, [key]);
    await pause(ANSWER_AFTER_MS);
  }

  /** The node deletes these trees even if they have changes that never came home. */
  #notify(node: NodeId, projects: readonly string[]): void {
    const send = (): void => {
      this.#options.link(node)?.send({ t: 'ws.discard', projects: [...projects] });
    };
    for (const afterMs of NOTIFY_AFTER_MS) setTimeout(send, afterMs).unref();
  }
}
