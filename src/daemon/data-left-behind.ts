import { formatSize, messageOf, namesOf, type NodeId, ownCommand } from '../util/index.ts';
import type { ExecutorJobs, MeshJobs, OriginJobs } from '../jobs/index.ts';
import type { LocalProjects } from './local-projects.ts';
import type { ThisNode } from '../mesh/index.ts';
import type { ExecutorFiles } from '../sync/index.ts';

export interface DataLeftBehindOptions extends ThisNode {
  readonly originJobs: Pick<OriginJobs, 'records'>;
  readonly executorJobs: Pick<ExecutorJobs, 'records'>;
  readonly jobs: Pick<MeshJobs, 'askToForget'>;
  readonly projects: Pick<LocalProjects, 'sentTo'>;
  readonly files: Pick<ExecutorFiles, 'list'>;
}

/** Reports or removes the data that this node and the others store for each other, when this node leaves its mesh. */
export class DataLeftBehind {
  readonly #options: DataLeftBehindOptions;

  constructor(options: DataLeftBehindOptions) {
    this.#options = options;
  }

  /**
   * Call this while the other nodes still know this one. Never rejects, since a broken disk must keep nobody in a mesh.
   * @param purge has other nodes remove what they keep of this one @returns lines for people about what is kept
   */
  async settle(purge: boolean): Promise<string[]> {
    try {
      return await this.#settle(purge);
    } catch (error) {
      return [`what stays behind here and elsewhere could not be found out (${messageOf(error)})`];
    }
  }

  /** Reports what is stored here and elsewhere or, with `purge`, asks other nodes to delete this node's data. */
  async #settle(purge: boolean): Promise<string[]> {
    const elsewhere = this.#elsewhere();
    if (purge) return this.#removeFrom(elsewhere);
    const here = await this.#keptHere();
    if (elsewhere.length === 0) return here;
    const remedy = 'there `meshwork workspaces rm` removes the files; the output goes by itself (jobs.keep_days)';
    return [...here, `${this.#names(elsewhere)} may keep ${OURS}: ${remedy}`];
  }

  async #removeFrom(known: readonly NodeId[]): Promise<string[]> {
    const { mesh, jobs } = this.#options;
    const linked = mesh().links.peers.map(({ id }) => id);
    // This node may have forgotten that it used another one, so all linked nodes are asked.
    const asked = [...new Set([...known, ...linked])];
    const answers = await Promise.all(asked.map(async (node) => ({ node, why: await jobs.askToForget(node) })));
    const done = answers.filter(({ node, why }) => why === null && known.includes(node)).map(({ node }) => node);
    const kept = answers.flatMap(({ node, why }) =>
      why === null || !known.includes(node) ? [] : [`${this.#names([node])} may keep ${OURS}: ${why}`],
    );
    return [...(done.length === 0 ? [] : [`removed from ${this.#names(done)}: ${OURS}`]), ...kept];
  }

  /** Other members on which jobs of this node ran, or to which its projects were sent. */
  #elsewhere(): NodeId[] {
    const { self, mesh, originJobs, projects } = this.#options;
    const { members } = mesh().trust;
    const ranOn = originJobs.records().flatMap(({ executed_on_id: node }) => node ?? []);
    return [...new Set([...ranOn, ...projects.sentTo])].filter((node) => node !== self() && members.has(node));
  }

  async #keptHere(): Promise<string[]> {
    const { self, mesh, executorJobs, files, config } = this.#options;
    const keepDays = config.jobs.keep_days;
    const { workspaces } = await files.list();
    const bytes = workspaces.reduce((sum, one) => sum + one.bytes, 0);
    const ran = executorJobs.records('').filter((job) => job.mesh === mesh().id && job.origin_id !== self());
    const lines: string[] = [];
    if (workspaces.length > 0) {
      const projects = workspaces.length === 1 ? 'a project' : `${workspaces.length} projects`;
      const whose = this.#names([...new Set(workspaces.map(({ origin }) => origin))]);
      lines.push(
        `this node keeps files of ${projects} of ${whose} (${formatSize(bytes)}): \`${ownCommand('workspaces rm')}\` removes them`,
      );
    }
    if (ran.length > 0) {
      const commands = ran.length === 1 ? 'a command' : `${ran.length} commands`;
      lines.push(`this node keeps the output of ${commands} of others for ${keepDays} days at most (jobs.keep_days)`);
    }
    return lines;
  }

  #names(nodes: readonly NodeId[]): string {
    return namesOf(nodes.map((node) => this.#options.nameIfKnown(node) || node.slice(0, 8)));
  }
}

const OURS = "files of this node's projects and output of its commands";
