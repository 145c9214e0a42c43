// If `node_modules` or the like can't be sent, the node installs it from the lockfile, and may get
// other packages than those here. So the origin adds its own list of packages to each install step,
// for the node to compare. A node whose install differed or failed is avoided for a while.
import { MIB, type NodeId, RecentMap } from '../../../util/index.ts';
import { nowMs } from '../../../platform/machine-loop.ts';
import type { PrepareStep } from '../../../protocol/sync/tree-session.ts';
import type { InstallRequest, Project, ScannedInstall } from '../../thread/executor-interface.ts';
import type { ExecutorFiles } from '../../thread/executor-operations.ts';
import type { JobProject } from '../job-project.ts';
import { PROJECTS_MAX } from '../project-registry.ts';

/**
 * A node whose install differed is asked again after this time, since somebody may have mended it
 * there.
 */
export const RECHECK_MS = 10 * 60_000;
/** The package lists of all install steps of a project must fit into one message. */
const LISTS_BYTES_MAX = 0.8 * MIB;

type InstallJob = Pick<JobProject, 'project' | 'settings' | 'acceptsOtherPackages' | 'item'>;

/** The environment is the submitter's, by which a package manager finds the install here. */
type Reading = Pick<InstallRequest, 'env' | 'protocol'>;

export interface Comparison {
  readonly steps: readonly PrepareStep[];
  readonly notices: readonly string[];
  /** Records how the node's install differs, or how it has failed. */
  readonly noteDifference: (difference: string) => void;
  /** Records that the node runs the job with its install. */
  readonly noteAccepted: () => void;
}

/** The last comparison with a node's install. */
interface PastComparison {
  readonly planned: readonly PrepareStep[];
  /** The planned steps, with their commands adapted to the install here. */
  readonly steps: readonly PrepareStep[];
  /** A hash of the install here at that time, and of the times of its inputs. */
  readonly changeStamp: string;
  readonly reading: Reading;
  readonly batch: string | undefined;
  /** How the node's install differed or failed; null if it ran the job. */
  readonly difference: string | null;
  readonly atMs: number;
}

/** What is installed here for one step. */
type InstallHere = ScannedInstall & { readonly step: PrepareStep };

const NOTHING_TO_NOTE = { noteDifference: () => undefined, noteAccepted: () => undefined };

export class Installs {
  readonly #files: Pick<ExecutorFiles, 'readInstall'>;
  readonly #pastComparisons = new RecentMap<string, Map<NodeId, PastComparison>>(PROJECTS_MAX);

  constructor(files: Pick<ExecutorFiles, 'readInstall'>) {
    this.#files = files;
  }

  /** Adds to each install step the packages that are installed here for it. */
  async compare(
    job: InstallJob,
    planned: readonly PrepareStep[],
    node: NodeId,
    reading: Reading,
  ): Promise<Comparison> {
    const { project, settings, item } = job;
    const byNode = this.#pastComparisons.get(project.key) ?? new Map<NodeId, PastComparison>();
    const last = byNode.get(node);
    // Reading the install for each item of a batch would take too long.
    if (last !== undefined && wasAcceptedInBatch(last, item, planned))
      return { steps: last.steps, notices: [], ...NOTHING_TO_NOTE };

    const installs = await this.#read(project, planned, reading);
    const hasOwnCommand = settings.prepare.run !== null;
    const steps = installs.map(({ step, run: adaptedRun }) => ({
      ...step,
      run: hasOwnCommand ? step.run : adaptedRun,
    }));

    const noteAnswer = (difference: string | null): void => {
      const changeStamp = changeStampOf(installs);
      const comparison = {
        planned,
        steps,
        changeStamp,
        reading,
        batch: item?.batch,
        difference,
        atMs: nowMs(),
      };
      byNode.set(node, comparison);
      this.#pastComparisons.set(project.key, byNode);
    };
    const recorders = { noteDifference: noteAnswer, noteAccepted: () => noteAnswer(null) };

    if (!fitIntoMessage(installs)) {
      const notice = 'too many packages are installed here to compare them with those there';
      return { steps, notices: [notice], ...recorders };
    }

    return { steps: withPackagesHere(steps, installs, job), notices: [], ...recorders };
  }

  /**
   * How each node's install differs from the one here, if the node has reported that and nothing
   * has changed since.
   */
  async differences(job: InstallJob): Promise<ReadonlyMap<NodeId, string>> {
    const { project } = job;
    const found = new Map<NodeId, string>();
    if (!isRefusedOnDifference(job)) return found;

    const byNode = this.#pastComparisons.get(project.key) ?? [];
    for (const [node, { planned, changeStamp, reading, difference, atMs }] of byNode) {
      if (difference === null || nowMs() - atMs > RECHECK_MS) continue;
      const installsNow = await this.#read(project, planned, reading);
      if (changeStampOf(installsNow) === changeStamp) found.set(node, difference);
    }
    return found;
  }

  #read(
    { root }: Project,
    steps: readonly PrepareStep[],
    reading: Reading,
  ): Promise<InstallHere[]> {
    const read = (step: PrepareStep) =>
      this.#files.readInstall({ root, shownRoot: root, step, ...reading, isTree: false });
    return Promise.all(steps.map(async (step) => ({ ...(await read(step)), step })));
  }
}

const changeStampOf = (installs: readonly ScannedInstall[]): string =>
  installs.map(({ changed }) => changed).join();

/** Whether a node refuses the job if it gets other packages than those here. */
const isRefusedOnDifference = ({ settings, acceptsOtherPackages }: InstallJob): boolean =>
  settings.prepare.run === null && !acceptsOtherPackages;

const fitIntoMessage = (installs: readonly ScannedInstall[]): boolean =>
  Buffer.byteLength(JSON.stringify(installs.map(({ packages }) => packages))) <= LISTS_BYTES_MAX;

function wasAcceptedInBatch(
  last: PastComparison,
  item: InstallJob['item'],
  planned: readonly PrepareStep[],
): boolean {
  const isSameBatch = item !== undefined && last.batch === item.batch;
  if (!isSameBatch || last.difference !== null) return false;
  return JSON.stringify(last.planned) === JSON.stringify(planned);
}

/** @param installs one for each step */
function withPackagesHere(
  steps: readonly PrepareStep[],
  installs: readonly InstallHere[],
  job: InstallJob,
): PrepareStep[] {
  const lists = installs.map(({ packages, print: hashOfPackagesAndPatches }) => ({
    packages,
    print: hashOfPackagesAndPatches,
    must_match: isRefusedOnDifference(job),
  }));
  // A step without inputs follows no lockfile: it leaves the packages to the command.
  return steps.map((step, at) => (step.inputs.length > 0 ? { ...step, here: lists[at] } : step));
}
