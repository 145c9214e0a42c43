import { hash } from 'node:crypto';
import { join, relative, resolve } from 'node:path';
import {
  bytesOfText,
  err,
  type NodeId,
  ok,
  type Result,
  textOfBytes,
  type Variables,
} from '../../util/index.ts';
import { tasksOf } from '../../commands/rules/classes/tasks.ts';
import type { Caller, CoverageTool } from '../../commands/index.ts';
import type { Classification } from '../../commands/rules/classify.ts';
import type { TypedCommands } from '../../commands/rules/shell/command-walk.ts';
import {
  aimOf,
  isToolchain,
  type ProgramUse,
  wordsWithoutTask,
} from '../../commands/rules/purpose.ts';
import type { SyncSpec } from '../../protocol/jobs/job-spec.ts';
import type { Homes } from '../../protocol/mesh/hello.ts';
import {
  PREPARE_STEPS_MAX,
  type PrepareStep,
  type ViewNeeds,
} from '../../protocol/sync/tree-session.ts';
import { isInProduct } from '../rules/newest-products.ts';
import {
  type PrepareRefusal,
  type ProgramCall,
  stepsCalledFor,
  withoutTypedInstall,
} from '../rules/prepare-steps.ts';
import type { Budget } from '../rules/round/carried-products.ts';
import type { JobPurpose } from '../rules/round/job-products.ts';
import {
  lockfilesOfFolder,
  type Receiver,
  type SendingPlan,
  sendingPlanOf,
} from '../rules/sent-dependencies.ts';
import type { Project, ScanRequest } from '../thread/executor-interface.ts';
import type { LostPrograms } from '../thread/origin-interface.ts';
import type { ProjectSettings } from './project-settings.ts';
import type { Demand } from './round-request.ts';
import type { Scanned } from './scan-queue.ts';

export interface JobProject extends Scanned {
  readonly project: Project;
  /** The job's directory relative to the root, one character per byte. */
  readonly folder: string;
  readonly typed: TypedCommands;
  /** The programs that the command starts, also by way of scripts and recipes. */
  readonly calls: readonly ProgramCall[];
  /** The files that the command names. */
  readonly files: Classification['files'];
  readonly sync: SyncSpec;
  readonly settings: ProjectSettings;
  /** The limit for ignored files. With null, none travel. */
  readonly budget: Budget | null;
  /** The job's changes come home while it runs, as those of a dev server do. */
  readonly isLive: boolean;
  readonly purpose: JobPurpose | undefined;
  /** The job is run for its build, and the user has asked for no node, platform or single files. */
  readonly wantsBuildHere: boolean;
  /** The job is run for its build on a node that the user has named, without `--os` or `--out`. */
  readonly isNamedBuild: boolean;
  /** The job is a test that compiles nothing, on a node that the user has named, without `--os`. */
  readonly isNamedTest?: boolean | undefined;
  readonly endsInCheck?: boolean | undefined;
  readonly losesPrograms?: LostPrograms | undefined;
  readonly programUse?: ProgramUse | undefined;
  readonly needsBuildForCtest?: boolean | undefined;
  readonly goals: readonly string[];
  /** Whether the command waits for these install steps, or runs without them. */
  readonly waitsForInstall: (steps: readonly PrepareStep[]) => boolean;
  /**
   * The job is sent even if dependencies differ: the user named a node or gave `--clean`, or it
   * can't run here.
   */
  readonly acceptsOtherPackages: boolean;
  /** The command may install packages, and so put machine code into any dependencies. */
  readonly mayInstall: boolean;
  /** The submitter's, which a build here would record. */
  readonly homes: Homes;
  /** The variables that an install on another node gets. */
  readonly sentVariables?: (() => Variables) | undefined;
  readonly containers: Classification['containers'];
  readonly view?: ViewNeeds | undefined;
  /** The tool by which the command uses data of coverage.py that has absolute paths. */
  readonly coverage?: CoverageTool | null | undefined;
  readonly toolsOfOthers?: Caller['toolsOfOthers'];
  /**
   * The versions of the tools in the submitter's PATH, once known. The project's dependencies were
   * built for them.
   */
  readonly toolVersions: Map<string, string>;
  readonly item: Demand['item'];
  readonly scan: ScanRequest;
  /** The nodes that had a tree at the scan. The survey lists their costs in the same order. */
  readonly nodesWithTree: readonly NodeId[];
  /**
   * The steps that would install all dependencies. `dependenciesTo` tells which of them a given
   * node runs.
   */
  readonly installPlan: Result<readonly PrepareStep[], PrepareRefusal>;
  /** Further steps, which run only for a command that calls their tool, on every node. */
  readonly stepsOnDemand: readonly PrepareStep[];
  /** Globs of outputs relative to the root; those of the settings come first. */
  readonly outputs: readonly string[];
}

type DependencyTerms = Pick<
  JobProject,
  'survey' | 'settings' | 'sync' | 'installPlan' | 'toolVersions' | 'mayInstall' | 'containers'
>;

interface DependencyPlan extends SendingPlan {
  readonly prepare: JobProject['installPlan'];
  /** Why nothing can be installed, for a command that runs all the same. */
  readonly whyNoInstall?: string;
}

/**
 * Which of a job's dependencies go to a node as they are installed, and the steps that make the
 * others there. A command that runs only container tools does without those steps, since most
 * images bring their own.
 */
export function dependenciesTo(receiver: Receiver | null, terms: DependencyTerms): DependencyPlan {
  const plan = allDependenciesTo(receiver, terms);
  if (plan.prepare.ok || terms.containers?.runsNothingElse !== true) return plan;
  return { ...plan, prepare: ok([]), whyNoInstall: plan.prepare.error.message };
}

function allDependenciesTo(
  receiver: Receiver | null,
  { survey, settings, sync, installPlan, toolVersions, mayInstall }: DependencyTerms,
): DependencyPlan {
  // It is unknown what a custom `prepare.run` installs. So no dependencies are sent then, and it
  // must install all.
  const hasOwnCommand = Array.isArray(settings.prepare.run);
  const sendsNoDependencies = receiver === null || sync.clean || hasOwnCommand;
  const receiverWithTools = sendsNoDependencies
    ? null
    : {
        ...receiver,
        // What an install makes there would have to work on both machines.
        runsOurPrograms: receiver.runsOurPrograms === true && !mayInstall,
        toolsHere: { ...receiver.toolsHere, ...Object.fromEntries(toolVersions) },
      };

  const folders = survey.dependencies.map(bytesOfText);
  const lockfiles = survey.lockfiles.map(bytesOfText);
  const whole = survey.installed.filter(({ folder }) => !survey.linkedToStore.includes(folder));
  const installed = mayInstall ? whole.map((one) => ({ ...one, hasMachineCode: true })) : whole;
  const sending = sendingPlanOf(folders, installed, lockfiles, receiverWithTools);
  const { staying, reasons } = sending;
  if (sendsNoDependencies) return { ...sending, prepare: installPlan };

  if (!installPlan.ok && staying.length > 0) {
    const message = [...reasons.slice(0, 1), installPlan.error.message].join('. ');
    return { ...sending, prepare: err({ ...installPlan.error, message }) };
  }

  const steps = installPlan.ok
    ? installPlan.value.filter(({ makes }) => makes.some((path) => staying.includes(path)))
    : [];
  return { ...sending, prepare: ok(steps) };
}

/** A node that gets the dependencies of a lockfile from here can't lack what a later one asks for. */
export function hashOfUnsentLockfiles(receiver: Receiver | null, terms: DependencyTerms): string {
  const { dependencies, lockfileHash, hashesByLockfile } = terms.survey;
  const { staying } = dependenciesTo(receiver, terms);
  const lockfilesOf = (folders: readonly string[]): Set<string> =>
    new Set(folders.flatMap((folder) => lockfilesOfFolder(folder, hashesByLockfile)));
  const sent = lockfilesOf(dependencies.map(bytesOfText)).difference(lockfilesOf(staying));
  if (sent.size === 0) return lockfileHash;

  const unsent = [...hashesByLockfile].filter(([path]) => !sent.has(path));
  return unsent.length === 0 ? '' : hash('sha256', unsent.join());
}

/** The steps that a node runs before this job's command, given those that `dependenciesTo` tells. */
export function stepsBeforeCommand(
  { waitsForInstall, stepsOnDemand, calls, typed, folder }: JobProject,
  neededSteps: readonly PrepareStep[],
): readonly PrepareStep[] {
  const calledSteps = withoutTypedInstall(stepsCalledFor(stepsOnDemand, calls), typed, folder);
  const steps = [...neededSteps, ...calledSteps].slice(0, PREPARE_STEPS_MAX);
  return waitsForInstall(steps) ? steps : [];
}

/**
 * The paths, relative to the root, that a command may mean: its directory, each word, and what
 * follows a `=`.
 */
export function namedPaths({ invocations }: TypedCommands, root: string, cwd: string): string[] {
  const ownDirectory = '';
  const words = [ownDirectory, ...invocations.flatMap(wordsWithoutTask)];
  const names = words.flatMap((word) => [word, word.slice(word.indexOf('=') + 1)]);
  return names.map((name) => relative(root, resolve(cwd, name)));
}

/** For rounds, all heavy work that is no check counts as a build, whatever it makes. */
export function jobPurposeOf(
  command: Pick<Classification, 'class' | 'purpose' | 'invocations'>,
): JobPurpose | undefined {
  if (command.purpose !== 'other') return command.purpose;
  const isHeavy = command.class === 'heavy' || command.invocations.some(isToolchain);
  return isHeavy || aimOf(command) === 'products' ? 'build' : undefined;
}

/**
 * The goals that a line gives its build tools, such as `docs` in `make docs`. If it is not known to
 * compile, as with a bundler, its scripts and programs stand for one goal.
 */
export function goalsOf({
  purpose,
  invocations,
}: Pick<Classification, 'purpose' | 'invocations'>): string[] {
  if (purpose === 'build') return invocations.flatMap((one) => tasksOf(one) ?? []);
  return [invocations.flatMap(({ scripts, name }) => ['run', ...scripts, name]).join(' ')];
}

/** The repository's git folder, if the project is one of its linked work trees. */
export const linkedRepositoryOf = ({ sharedGit }: JobProject['survey']): string | undefined =>
  sharedGit?.isLinked === true ? sharedGit.folder : undefined;

/** The build folders here that a command names or runs in. */
export function buildsNamedBy({ project: { root }, typed, folder, survey }: JobProject): string[] {
  const named =
    survey.builds.length === 0 ? [] : namedPaths(typed, root, join(root, textOfBytes(folder)));
  return survey.builds.filter((build) => named.some((path) => isInProduct(path, [build])));
}
