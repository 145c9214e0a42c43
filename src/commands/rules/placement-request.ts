import { type Facts, sharePlatform } from '../../protocol/mesh/facts.ts';
import {
  leavesOnlyIfWorthIt,
  type Requirements,
  type Target,
} from '../../protocol/jobs/job-spec.ts';
import type { Reason } from '../../protocol/jobs/jobs.ts';
import type { CommandClass } from '../../settings/rules/command-pattern.ts';
import type { NodeId } from '../../util/index.ts';
import { type CoreUse, coreUseOfClass } from './core-use.ts';
import type { ReasonToStay } from './reasons-to-stay.ts';

export type MustLeave =
  /** This machine fails a requirement of the job, which counts as naming a node. */
  | 'requirement'
  /** This machine lacks the container tool that the command runs, or its engine. */
  | 'containers';

/**
 * A command known to take fewer seconds than this here is not sent away: sending it costs about as
 * much time.
 */
export const SHORT_COMMAND_S = 1;

export interface PlacementRequest {
  readonly jobClass: CommandClass;
  readonly classReason: string;
  readonly target: Target;
  /** `compare` has named the node, and not the user. */
  readonly isOfComparison?: true;
  readonly requires: Requirements;
  /**
   * Why automatic routing must choose another node, whatever its platform and the command's class;
   * else absent.
   */
  readonly mustLeave?: MustLeave | undefined;
  /**
   * The command is known to be short, and stays here. Its project was not scanned, so no other node
   * could run it.
   */
  readonly isTooShortToSend?: true;
  /** Set for a job that takes no slot (see `isSlotless`). */
  readonly slotless?: true;
  /** The sorted names of the locks that the job needs on its node. Absent if it needs none. */
  readonly locks?: readonly string[];
  /** Set for container commands, which stick to one node, since their images are there. */
  readonly usesContainers?: true;
  /** The command's own executables, without shell builtins. */
  readonly tools: readonly string[];
  /**
   * Those of `tools` named only by platform-specific variables such as CC. Other platforms' nodes
   * may lack them.
   */
  readonly platformTools?: readonly string[];
  /**
   * Version-managed tools, generators and linters that the command's makefile or script calls.
   * Versions must fit, but a node may lack them.
   */
  readonly innerTools?: readonly string[];
  /** Those of `tools`, and of the tools that `requires` names, that are on the PATH here. */
  readonly toolsHere: readonly string[];
  /** The container tools that are here, but whose engine the command needs and would not reach. */
  readonly bareClientsHere?: readonly string[];
  /** Versions of `tools` that the caller's PATH finds here. For others, this node's facts count. */
  readonly versionsHere?: Readonly<Record<string, string>>;
  /** Tool → version prefix that the project pins (`.nvmrc`, `rust-toolchain.toml`). */
  readonly pins: Readonly<Record<string, string>>;
  /**
   * The most memory that earlier runs took. Absent if that is little or unknown, or if the job
   * states its own need.
   */
  readonly memoryPeakBytes?: number;
  /** How its words say that it uses cores. Absent if only its class tells. */
  readonly coreUse?: CoreUse;
  /** Nodes that automatic routing leaves out, because another copy of the job runs there. */
  readonly avoid?: readonly NodeId[];
  /**
   * Present if the project's files are sent. If absent, another node must have the same files
   * already.
   */
  readonly workspace?: WorkspaceTerms;
  /** If no files are sent: what the caller can do about a node that does not have its folder. */
  readonly folderAdvice?: string;
  /** The job needs no files, so the home of any other node will do for it. */
  readonly spreadsToHomes?: true;
  /** The job has `--no-return`. So it runs only on a copy of its project. */
  readonly needsSnapshot?: true;
  /** The job's parent may have secrets, so it leaves only if the user chooses one of these nodes. */
  readonly secretRecipients?: readonly NodeId[];
  /** What keeps the job here in automatic routing. Absent: nothing. */
  readonly reasonToStay?: ReasonToStay;
  /** For its secret variables, the job may go only to these nodes, which have a standing answer. */
  readonly onlyAnswered?: { readonly nodes: readonly NodeId[]; readonly reason: ReasonToStay };
}

/**
 * Whether the user has chosen where the job runs. If so, a file or tool that may be missing is only
 * a warning.
 */
export const isUserPlaced = ({
  target,
  mustLeave,
}: Pick<PlacementRequest, 'target' | 'mustLeave'>): boolean =>
  target.kind === 'node' || mustLeave === 'requirement';

/** When its class lets automatic routing send a command to another node. */
export function whenClassLeaves(
  job: Pick<PlacementRequest, 'jobClass' | 'target' | 'mustLeave'>,
): 'never' | 'if it cannot run here' | 'if overloaded' | 'freely' {
  if (job.mustLeave !== undefined) return 'freely';
  if (job.jobClass === 'bound') return 'never';
  if (job.jobClass === 'heavy' || !leavesOnlyIfWorthIt(job)) return 'freely';
  return job.jobClass === 'light' ? 'if it cannot run here' : 'if overloaded';
}

export const hasRequirements = ({
  os,
  arch,
  capabilities,
  cpus,
  memory_bytes: memory,
}: Requirements): boolean =>
  os !== null || arch !== null || capabilities.length > 0 || cpus !== null || memory !== null;

export const optionalTools = (
  { platformTools = [] }: PlacementRequest,
  here: Facts,
  there: Facts,
): readonly string[] => (sharePlatform(here, there) ? [] : platformTools);

export interface WhyAvoided extends Pick<Reason, 'text' | 'grammar'> {
  /** The reason ends if `[ship] exclude` names these programs. */
  readonly programs?: readonly string[];
}

/** The constraints and costs that a project's files put on the choice of a node. */
export interface WorkspaceTerms {
  /**
   * Why the project works only at its own path. Automatic routing avoids nodes without it. Null: it
   * works anywhere.
   */
  readonly needsOwnPath: string | null;
  /** Refuses a node that can't get the project's dependencies, or may not get its secrets. */
  readonly refusedBy?: (node: NodeId) => Pick<Reason, 'code' | 'text'> | null;
  readonly question?: ReasonToStay['question'];
  /** What the user is told if the job stays only because no lockfile says how to install there. */
  readonly lockAdvice?: string | undefined;
  /** Bytes of the project's files that a node lacks. */
  readonly bytesTo: (node: NodeId) => number;
  /** The part of these that the node would copy from its tree of another work tree, and how fast. */
  readonly siblingCopyOn?: (node: NodeId) => { readonly bytes: number; readonly bytesPerS: number };
  /** Whether a node would be sent the whole project, and not only changes. */
  readonly lacksCopy: (node: NodeId) => boolean;
  /**
   * Why automatic routing avoids a node, such as for large files that it lacks; null if it need
   * not.
   * @param hasNeededBuild the node's own build serves the command, so it needs none from here
   */
  readonly whyAvoided: (node: NodeId, hasNeededBuild?: boolean) => WhyAvoided | null;
  /** Whether build folders can't pass between this machine and the node. */
  readonly keepsOwnBuild?: (node: NodeId) => boolean;
  /**
   * The other node that has the newest ignored products of this project; null if they are here or
   * nowhere.
   */
  readonly productsAt: {
    readonly node: NodeId;
    readonly what: string;
    readonly areOfChecks?: boolean;
  } | null;
  /**
   * The node on which container commands of the project have left their images; null if there is
   * none.
   */
  readonly imagesAt: NodeId | null;
  /** The settings let this command run on any platform. */
  readonly runsAnywhere: boolean;
  /** The setting that would let it, and where to write that. Absent if there is none. */
  readonly routeSetting?: string;
  /**
   * If the command's purpose is to build machine code, why what that node builds could not be
   * brought back; else null. The text completes "the node …".
   */
  readonly whyBuildsInVain: (node: NodeId) => string | null;
}

export const NEUTRAL_TERMS: WorkspaceTerms = {
  needsOwnPath: null,
  bytesTo: () => 0,
  lacksCopy: () => false,
  whyAvoided: () => null,
  productsAt: null,
  imagesAt: null,
  runsAnywhere: false,
  whyBuildsInVain: () => null,
};

/** What earlier runs, and the nodes' own measurements, say of a command and of the nodes. */
export interface JobHistory {
  /** Its usual seconds here, if this node is idle; null if too little is known. */
  readonly durationS: number | null;
  /** The same for commands that differ only in files or tests, with the nodes of their last runs. */
  readonly ofKind: {
    readonly usualS: number;
    readonly longestS: number;
    readonly timedOn: readonly NodeId[];
  } | null;
  readonly coreUse: CoreUse;
  /** How many times longer a core there takes than one here, and whether runs have changed that. */
  readonly coreSlownessOf: (node: NodeId) => {
    readonly factor: number;
    readonly isCorrected: boolean;
  };
  /** The seconds that a command may lose in order to compare that node with this one. */
  readonly worthOfTiming: (node: NodeId, runs: 'here' | 'there') => number;
}

export const guessedCoreUse = ({
  coreUse,
  jobClass,
}: Pick<PlacementRequest, 'coreUse' | 'jobClass'>): CoreUse => coreUse ?? coreUseOfClass(jobClass);

export const noHistoryOf = (
  request: Pick<PlacementRequest, 'coreUse' | 'jobClass'>,
): JobHistory => ({
  durationS: null,
  ofKind: null,
  coreUse: guessedCoreUse(request),
  coreSlownessOf: () => ({ factor: 1, isCorrected: false }),
  worthOfTiming: () => 0,
});

export interface ToolRules {
  /** Whether two versions of a tool should behave the same. Neither version is ever ''. */
  compatible(tool: string, here: string, there: string): boolean;
  pinSatisfied(pin: string, version: string, tool: string): boolean;
  /** Whether every node probes for the tool. If so, a node whose facts don't list it lacks it. */
  isCatalogued(tool: string): boolean;
}
