import { MS_PER_SECOND, sumOf } from '../../util/index.ts';
import { reasonsText } from '../../protocol/jobs/refusal-reasons.ts';
import { waitUntil } from '../../platform/pause.ts';
import { requireNode, slotsInUse } from '../../client/nodes.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import type { ApiClient, JobSpec, NodeReport } from '../../client/types.ts';
import { compileJobOf, NO_CLUSTERS } from './compilers/compilers.ts';

/** A node measures its load once a second, and sends it within another. */
const LOAD_AGE_MS_MAX = 2 * MS_PER_SECOND;
const LOAD_POLL_MS = 100;

export class BuildNodes {
  readonly here: NodeReport;
  readonly others: NodeReport[] = [];
  /** A line for each node that is in reach, and can't take this build's jobs. */
  readonly refusals: string[] = [];
  readonly #api: ApiClient;
  readonly #run: JobSpec;
  /** What the nodes have last said of their load. */
  #latest: readonly NodeReport[] = [];
  /** The fewest slots that each node has had in use, since later loads count this build's own. */
  readonly #fewestTaken = new Map<string, number>();
  readonly #coreSlowness = new Map<string, number>();
  #freshLoad: Promise<unknown> | null = null;

  /** @param run the user's job, whose options choose the nodes */
  static async find(api: ApiClient, run: JobSpec): Promise<BuildNodes> {
    const status = await api.call('status', {});
    const nodes = new BuildNodes(api, run, requireNode(status.local_node, status));
    const { target } = run;
    if (target.kind === 'local') return nodes;
    const chosen = target.kind === 'node' ? [requireNode(target.node, status)] : status.nodes;
    const inReach = chosen.filter(({ id, reachable }) => reachable && id !== status.local_node);
    await Promise.all(inReach.map((node) => nodes.#consider(node)));
    return nodes;
  }

  private constructor(api: ApiClient, run: JobSpec, here: NodeReport) {
    this.#api = api;
    this.#run = run;
    this.here = here;
  }

  /** The slot of the split run's own job counts as free. */
  get slotsHere(): number {
    const here = this.#latest.find(({ id }) => id === this.here.id) ?? this.here;
    return Math.max(1, (here.slots ?? 1) - Math.max(0, slotsInUse(here) - 1));
  }

  /** The compiler is not known yet, but a node of another platform will hardly have it. */
  get freeSlots(): number {
    const alike = this.others.filter(
      ({ os, arch }) => os === this.here.os && arch === this.here.arch,
    );
    return alike.reduce((sum, node) => sum + this.#freeSlotsOf(node), this.slotsHere);
  }

  /** How many jobs wait for a slot, in the whole mesh. */
  get queuedCount(): number {
    return sumOf(this.#latest, (node) => node.jobs_queued ?? 0);
  }

  /** How many times longer a file takes on that node than here, as routing knows it. */
  slownessOf({ id }: NodeReport): number {
    return this.#coreSlowness.get(id) ?? 1;
  }

  /** Other work comes and goes during a long build. Without a daemon, the last load stays. */
  async updateLoad(): Promise<void> {
    const status = await this.#api.call('status', {}).catch(nullIfRefused);
    if (status !== null) this.#latest = status.nodes.filter(({ reachable }) => reachable);
    for (const node of this.others) {
      const latest = this.#latest.find(({ id }) => id === node.id) ?? node;
      this.#fewestTaken.set(node.id, Math.min(this.#fewestTakenOn(node), slotsInUse(latest)));
    }
  }

  /** A node that seems full may only not have told yet that the build before this one has ended. */
  async waitForFreshLoad(): Promise<void> {
    const isNoneFull = async (): Promise<boolean> => {
      await this.updateLoad();
      return this.others.every((node) => this.#freeSlotsOf(node) > 0);
    };
    this.#freshLoad ??= waitUntil(isNoneFull, LOAD_POLL_MS, LOAD_AGE_MS_MAX);
    await this.#freshLoad;
  }

  #freeSlotsOf(node: NodeReport): number {
    return Math.max(0, (node.slots ?? 0) - this.#fewestTakenOn(node));
  }

  #fewestTakenOn(node: NodeReport): number {
    return this.#fewestTaken.get(node.id) ?? slotsInUse(node);
  }

  async #consider(node: NodeReport): Promise<void> {
    const spec = compileJobOf(node, this.#run, ['true']);
    const { candidates, rejected, error } = await this.#api.call('explain', { spec });
    this.#coreSlowness.set(node.id, candidates[0]?.core_slowness ?? 1);
    const isCluster = candidates[0]?.cluster_job_cpus !== undefined;
    if (candidates.length > 0 && !isCluster) return void this.others.push(node);

    const reasons = rejected.find(({ id }) => id === node.id)?.reasons ?? [];
    const why = isCluster ? NO_CLUSTERS : reasonsText(reasons) || error?.message;
    this.refusals.push(`${node.name} compiled nothing: ${why}`);
  }
}
