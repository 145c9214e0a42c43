// Asks the daemon which nodes may run the parts of a call, and pins jobs to them.
import type { BatchApi } from '../../client/batch/batch-job.ts';
import { REQUIRES_NOTHING } from '../../client/job-spec.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import type {
  ApiResults,
  ExplainReport,
  JobSpec,
  SecretsReport,
  StatusReport,
} from '../../client/types.ts';
import { isNodeId } from '../../util/index.ts';
import { rulesOutThisNode } from '../split-job.ts';
import type { Place } from './call-result.ts';

export class CallNodes {
  readonly explained: ExplainReport;
  readonly status: StatusReport;
  /**
   * What the project holds and does not send, with the answers of only those nodes that may get a
   * part; null outside of a project.
   */
  readonly secrets: SecretsReport | null;
  /** Null if a failure counts on every node. */
  readonly circumstances: ApiResults['circumstances']['by_node'];
  readonly #spec: JobSpec;

  /**
   * @param spec the user's job, in the call's folder
   * @param line routing goes by its tools and files
   */
  static async find(api: BatchApi, spec: JobSpec, line: string): Promise<CallNodes> {
    // Automatic routing has chosen to split, so the class of this one call no longer matters.
    const target = spec.target.kind === 'bash' ? ({ kind: 'any' } as const) : spec.target;
    const routed: JobSpec = { ...spec, target, locks: undefined, command: { kind: 'line', line } };

    const [explained, status, secrets, circumstances] = await Promise.all([
      api.call('explain', { spec: routed }),
      api.call('status', {}),
      api.call('secrets', { cwd: spec.cwd, decision: 'ask', files: [] }).catch(nullIfRefused),
      api.call('circumstances', { spec: routed }).catch(nullIfRefused),
    ]);
    return new CallNodes(spec, explained, status, secrets, circumstances?.by_node ?? null);
  }

  private constructor(
    spec: JobSpec,
    explained: ExplainReport,
    status: StatusReport,
    secrets: SecretsReport | null,
    circumstances: CallNodes['circumstances'],
  ) {
    this.#spec = spec;
    this.explained = explained;
    this.status = status;
    const candidates = new Set<string>(explained.candidates.map(({ id }) => id));
    this.secrets = secrets && {
      ...secrets,
      answers: secrets.answers.filter(({ node_id: id }) => candidates.has(id)),
    };
    this.circumstances = circumstances;
  }

  get here(): Place {
    const { local_node: id, nodes } = this.status;
    const { name = '', os = null, arch = null } = nodes.find((node) => node.id === id) ?? {};
    return { name, executed_on_id: isNodeId(id) ? id : null, os, arch };
  }

  /** False if the user's options ask for something else than a run in the user's own folder. */
  get mayRunInPlace(): boolean {
    return (
      this.#spec.sync?.clean !== true &&
      !rulesOutThisNode(this.#spec, this.explained, this.status.local_node)
    );
  }

  /** @param ownFiles globs of files that must not travel */
  syncWithout(ownFiles: readonly string[]): JobSpec['sync'] {
    const { sync } = this.#spec;
    if (sync === null) return null;
    return { ...sync, exclude: [...sync.exclude, ...ownFiles], handed_over: [...ownFiles] };
  }

  /**
   * The fields that pin a job to a node.
   * @param ownFiles globs of files that must not travel
   * @param cpus asked of another node, unless the user has named a number
   */
  specOn(
    id: string,
    ownFiles: readonly string[] = [],
    cpus: number | null = null,
  ): Partial<JobSpec> {
    const { sync, requires, locks } = this.#spec;
    const isHere = id === this.status.local_node;
    if (isHere && sync?.clean !== true) return this.#specInPlace();

    // A part is a script, whose tools routing would not see, and other nodes must have their
    // versions.
    const tools = this.explained.tools.map((tool) => `tool:${tool}`);
    return {
      target: { kind: 'node', node: id },
      sync: this.syncWithout(ownFiles),
      requires: {
        ...requires,
        cpus: requires.cpus ?? cpus,
        capabilities: [...new Set([...requires.capabilities, ...tools])],
      },
      // The split run's own job holds the locks of this node.
      locks: isHere ? undefined : locks,
    };
  }

  /** A job in the user's own folder needs only its share of this machine. */
  #specInPlace(): Partial<JobSpec> {
    const { cpus, memory_bytes } = this.#spec.requires;
    const requires = { ...REQUIRES_NOTHING, cpus, memory_bytes };
    return { target: { kind: 'local' }, sync: null, requires, locks: undefined };
  }
}
