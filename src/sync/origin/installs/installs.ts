// If `node_modules` or the like can't be sent, the node installs it from the lockfile, and may get
// other packages than those here. So the origin adds its own list of packages to each install step,
// for the node to compare. A node whose install differed or failed is avoided for a while.
import {
  cliCommand,
  escapeControls,
  MIB,
  type NodeId,
  quoteWord,
  RecentMap,
} from '../../../util/index.ts';
import { nowMs } from '../../../platform/machine-loop.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import type { PrepareStep } from '../../../protocol/sync/tree-session.ts';
import { fingerprintOf } from '../../packages/package-source.ts';
import type { InstallRequest, Project, ScannedInstall } from '../../thread/executor-interface.ts';
import type { ExecutorFiles } from '../../thread/executor-operations.ts';
import { type JobProject, stepsBeforeCommand } from '../job-project.ts';
import { PROJECTS_MAX } from '../project-registry.ts';
import type { SecretDecisions } from '../secret-decisions.ts';
import { scriptsOfInstall } from './install-scripts.ts';

/**
 * A node whose install differed or failed is asked again after this time, since somebody may have
 * mended it there.
 */
export const RECHECK_MS = 10 * 60_000;
/** An install that has failed quickly costs little to try again, and its cause may be gone. */
const QUICK_FAILURE_MS = 20_000;
const QUICK_RECHECK_MS = 2 * 60_000;
/** The package lists of all install steps of a project must fit into one message. */
const LISTS_BYTES_MAX = 0.8 * MIB;
const FAILURES_MAX = 256;

type InstallJob = Pick<JobProject, 'project' | 'settings' | 'acceptsOtherPackages' | 'item'>;

/** The submitter's environment, by which a package manager finds the install here. */
type Environment = InstallRequest['env'];

export interface Comparison {
  readonly steps: readonly PrepareStep[];
  readonly notices: readonly string[];
  readonly noteDifference: (difference: string) => void;
  readonly noteFailure: (failure: string) => void;
  readonly noteAccepted: () => void;
}

interface PastComparison {
  readonly planned: readonly PrepareStep[];
  /** The planned steps, with their commands adapted to the install here. */
  readonly steps: readonly PrepareStep[];
  /** A hash of the install here at that time, and of the times of its inputs. */
  readonly changeStamp: string;
  readonly env: Environment;
  readonly batch: string | undefined;
  readonly answer: Answer;
  readonly atMs: number;
}

type Answer =
  | { readonly kind: 'accepted' | 'failed' }
  | { readonly kind: 'differed'; readonly difference: string };

type InstallHere = ScannedInstall & { readonly step: PrepareStep };

const NOTHING_TO_NOTE = {
  noteDifference: () => undefined,
  noteFailure: () => undefined,
  noteAccepted: () => undefined,
};

export class Installs {
  readonly #files: Pick<ExecutorFiles, 'readInstall'>;
  readonly #secrets: Pick<SecretDecisions, 'variablesOf' | 'answerFor'>;
  readonly #pastComparisons = new RecentMap<string, Map<NodeId, PastComparison>>(PROJECTS_MAX);
  /** By `#failureKeys`, so that two shells with different variables do not try in turns. */
  readonly #failures = new RecentMap<string, { text: string; untilMs: number }>(FAILURES_MAX);

  constructor(
    files: Pick<ExecutorFiles, 'readInstall'>,
    secrets: Pick<SecretDecisions, 'variablesOf' | 'answerFor'>,
  ) {
    this.#files = files;
    this.#secrets = secrets;
  }

  async compare(
    job: JobProject,
    planned: readonly PrepareStep[],
    node: NodeId,
    env: Environment,
  ): Promise<Comparison> {
    const { project, settings, item } = job;
    const byNode = this.#pastComparisons.get(project.key) ?? new Map<NodeId, PastComparison>();
    const last = byNode.get(node);
    // Reading the install for each item of a batch would take too long.
    if (last !== undefined && wasAcceptedInBatch(last, item, planned))
      return { steps: last.steps, notices: [], ...NOTHING_TO_NOTE };

    const installs = await this.#read(project, planned, env);
    const hasOwnCommand = settings.prepare.run !== null;
    const steps = installs.map(({ step, run: adaptedRun }) => ({
      ...step,
      run: hasOwnCommand ? step.run : adaptedRun,
    }));

    const changeStamp = changeStampOf(installs);
    // The keys are made now, since the user may decide on a secret while the install runs.
    const keys = await this.#failureKeys(job, node, changeStamp);
    const beganMs = nowMs();
    const noteAnswer = (answer: Answer): void => {
      const comparison = {
        planned,
        steps,
        changeStamp,
        env,
        batch: item?.batch,
        answer,
        atMs: nowMs(),
      };
      byNode.set(node, comparison);
      this.#pastComparisons.set(project.key, byNode);
    };
    const recorders = {
      noteDifference: (difference: string) => noteAnswer({ kind: 'differed', difference }),
      noteFailure: (text: string) => {
        noteAnswer({ kind: 'failed' });
        if (nowMs() - beganMs < QUICK_FAILURE_MS)
          this.#failures.set(keys.quick, { text, untilMs: nowMs() + QUICK_RECHECK_MS });
        else this.#failures.set(keys.slow, { text, untilMs: nowMs() + RECHECK_MS });
      },
      noteAccepted: () => noteAnswer({ kind: 'accepted' }),
    };

    if (!fitIntoMessage(installs)) {
      const notice = 'too many packages are installed here to compare them with those there';
      return { steps, notices: [notice], ...recorders };
    }

    return { steps: withPackagesHere(steps, installs, job), notices: [], ...recorders };
  }

  /**
   * How each node's install has failed or differs from the one here, if the node has reported that
   * and nothing has changed since.
   * @param canRunHere if not, the job tries a failed install again, since it might else be refused
   */
  async differences(job: JobProject, canRunHere: boolean): Promise<ReadonlyMap<NodeId, string>> {
    const { project } = job;
    const found = new Map<NodeId, string>();

    const byNode = this.#pastComparisons.get(project.key) ?? [];
    for (const [node, { planned, changeStamp, env, answer, atMs }] of byNode) {
      const counts = answer.kind === 'failed' ? canRunHere : isRefusedOnDifference(job);
      if (answer.kind === 'accepted' || !counts || nowMs() - atMs > RECHECK_MS) continue;

      const stampNow = changeStampOf(await this.#read(project, planned, env));
      if (answer.kind === 'differed') {
        if (stampNow === changeStamp) found.set(node, answer.difference);
      } else {
        for (const key of Object.values(await this.#failureKeys(job, node, stampNow))) {
          const failure = this.#failures.get(key);
          if (failure !== undefined && nowMs() <= failure.untilMs) found.set(node, failure.text);
        }
      }
    }
    return found;
  }

  /**
   * Hashes of what the job gives to an install on that node. With something else, it may succeed.
   * Variables differ between commands for many other reasons, so they are worth only a quick try.
   */
  async #failureKeys(
    job: JobProject,
    node: NodeId,
    changeStamp: string,
  ): Promise<{ quick: string; slow: string }> {
    const { project, installPlan, sync, scan } = job;
    const steps = stepsBeforeCommand(job, installPlan.ok ? installPlan.value : []);
    const variables = job.sentVariables?.();
    const ofVariables = [this.#secrets.variablesOf(project.root), this.#secrets.answerFor(node)];
    const secrets = [scan.secrets, scan.typedInclude, ofVariables];
    const files = [changeStamp, await scriptsOfInstall(project.root, steps)];
    const slow = fingerprintOf([project.key, node, files, steps, sync.clean, secrets]);
    return { quick: fingerprintOf([slow, variables]), slow };
  }

  #read(
    { root }: Project,
    steps: readonly PrepareStep[],
    env: Environment,
  ): Promise<InstallHere[]> {
    const read = (step: PrepareStep) =>
      this.#files.readInstall({ root, shownRoot: root, step, env, isTree: false });
    return Promise.all(steps.map(async (step) => ({ ...(await read(step)), step })));
  }
}

type Caller = Pick<JobSpec, 'from_mcp' | 'keeps_leftovers'>;

/** Shims and hooks have no flags, so they are told of a whole command. */
function wayToName(
  node: string,
  { from_mcp: isModel, keeps_leftovers: isShimOrHook }: Caller,
): string {
  if (isModel) return `offload_to with node_id ${JSON.stringify(node)}`;
  const flag = `--on ${quoteWord(node)}`;
  const words = isShimOrHook ? cliCommand(`run ${flag} -- COMMAND`) : flag;
  return `\`${words}\``;
}

/** If the command then runs elsewhere, no error tells of the failure. */
export const failedInstallNotice = (node: string, failure: string, caller: Caller): string =>
  `${node} could not install the dependencies: ${escapeControls(failure)}. ${wayToName(node, caller)} tries again, and shows the output`;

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
  if (!isSameBatch || last.answer.kind !== 'accepted') return false;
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
