// Works out what a job asks of its project, from its options, its command and the settings. None of
// that needs a scan.
import { relative } from 'node:path';
import { bytesOfText, holdsPath, messageOf, nothingRun, type Variables } from '../../util/index.ts';
import type { BuildingTest } from '../../commands/index.ts';
import type { Classification } from '../../commands/rules/classify.ts';
import { isLive } from '../../commands/rules/lasting-jobs.ts';
import type { PlacementRequest } from '../../commands/rules/placement-request.ts';
import { aimOf, type ProgramMaking } from '../../commands/rules/purpose.ts';
import { userFiles } from '../../platform/files/user-files.ts';
import { isItemOfBatch, type JobSpec, type SyncSpec } from '../../protocol/jobs/job-spec.ts';
import { homesOf } from '../../protocol/mesh/hello.ts';
import type { Config } from '../../settings/config-schema.ts';
import type { ProgramCall } from '../rules/prepare-steps.ts';
import type { Budget } from '../rules/round/carried-products.ts';
import { managesPackages } from '../rules/sent-dependencies.ts';
import type { Project } from '../thread/executor-interface.ts';
import type { LostPrograms } from '../thread/origin-interface.ts';
import { needsDependencyInstall } from './installs/install-plan.ts';
import { goalsOf, type JobProject, jobPurposeOf } from './job-project.ts';
import { settingsOf } from './joined-folders.ts';
import type { Scanned } from './scan-queue.ts';

export type ClassifiedCommand = Pick<Classification, 'class' | 'typed'> &
  Pick<PlacementRequest, 'mustLeave'>;

export type CommandFacts = ClassifiedCommand &
  Pick<Classification, 'invocations' | 'files' | 'servesOrWatches' | 'purpose' | 'containers'> &
  Pick<
    JobProject,
    'view' | 'sentVariables' | 'coverage' | 'toolsOfOthers' | 'programUse' | 'needsBuildForCtest'
  > & {
    /** The folders of these calls are absolute paths. */
    readonly calls?: readonly ProgramCall[];
    readonly env?: Variables;
    readonly mayMakeBundle?: boolean;
    /** It makes no product that a missing secret would spoil unseen. */
    readonly mayGoWithoutSecrets?: boolean;
    readonly programMaking?: ProgramMaking;
    readonly buildingTests?: readonly BuildingTest[];
    readonly endsInCheck?: boolean;
  };

export interface Submission {
  readonly spec: JobSpec;
  readonly sync: SyncSpec;
  readonly classified: CommandFacts;
  /** By the monotonic clock. */
  readonly submittedMs: number;
  /** The user has decided where the job runs, and not automatic routing. */
  readonly isPlacedByUser: boolean;
}

export type UnscannedProject = Omit<
  JobProject,
  keyof Scanned | 'scan' | 'nodesWithTree' | 'installPlan' | 'stepsOnDemand' | 'outputs'
>;

export async function describeUnscanned(
  project: Project,
  submission: Submission,
  config: Config,
): Promise<UnscannedProject> {
  const { spec, sync, classified, submittedMs, isPlacedByUser } = submission;
  const canRunHere = classified.mustLeave === undefined;
  const calls = callsBelow(project, classified.calls ?? []);
  const live = isLive(spec, classified);
  const asksForPlace = isPlacedByUser || spec.requires.os === 'any';
  const wantsAllBack = sync.returns && !sync.clean && sync.outputs.length === 0;
  const isForBuild = aimOf(classified) === 'products' && wantsAllBack;
  const isNamedWithoutOs = isLoneNamedJob(spec) && spec.requires.os === null;
  // A container has programs of its own.
  const programUse = classified.containers === null ? classified.programUse : undefined;
  return {
    project,
    folder: await folderBelow(project, spec.cwd),
    settings: await settingsOf(project),
    typed: classified.typed,
    calls,
    files: classified.files,
    purpose: jobPurposeOf(classified),
    wantsBuildHere: isForBuild && !asksForPlace,
    isNamedBuild: isForBuild && isNamedWithoutOs,
    isNamedTest: programUse === 'tests' && isNamedWithoutOs,
    endsInCheck: classified.endsInCheck,
    losesPrograms: wantsAllBack && !live ? whichProgramsAreLost(submission) : undefined,
    programUse,
    needsBuildForCtest: classified.needsBuildForCtest,
    goals: goalsOf(classified),
    sync,
    item: spec.batch === undefined ? undefined : { batch: spec.batch, submittedMs },
    // A compared run leaves large folders where they are, as a first try does.
    budget: budgetOf(sync, config, { isUnlimited: spec.target.kind === 'node' && !spec.compared }),
    isLive: live,
    waitsForInstall: (steps) =>
      spec.shell !== true && needsDependencyInstall(spec.command, classified, steps),
    acceptsOtherPackages: isPlacedByUser || !canRunHere || sync.clean,
    // Installs are among the commands that are bound to this machine, and so are servers.
    mayInstall: classified.class === 'bound' && !live && calls.some(managesPackages),
    homes: homesOf(classified.env ?? {}),
    containers: classified.containers,
    view: classified.view,
    sentVariables: classified.sentVariables,
    coverage: classified.coverage,
    toolsOfOthers: classified.toolsOfOthers,
    toolVersions: new Map(),
  };
}

const isLoneNamedJob = (spec: JobSpec): boolean =>
  spec.target.kind === 'node' && !isItemOfBatch(spec);

/** As in `RoundJob.losesPrograms`. Words say little of what a script makes, so the round looks. */
function whichProgramsAreLost({
  spec,
  classified,
  isPlacedByUser,
}: Submission): LostPrograms | undefined {
  const { purpose, programMaking, containers } = classified;
  const isWork =
    classified.class !== 'bound' && classified.class !== 'light' && containers === null;
  if (!isWork || (programMaking === 'by-products' && aimOf(classified) !== 'products'))
    return undefined;

  if (isPlacedByUser)
    return isLoneNamedJob(spec) && classified.endsInCheck !== true ? 'rebuilt' : undefined;
  // The items of a batch mostly compile only to run what they have made.
  if (isItemOfBatch(spec) && jobPurposeOf(classified) !== 'build') return undefined;
  if (purpose !== 'check') return 'made';
  return programMaking === 'for tests' ? 'outdated' : 'rebuilt';
}

/** The limit for ignored files. With `--clean` it is null, and none are synced. */
export function budgetOf(
  { clean }: SyncSpec,
  config: Config,
  { isUnlimited }: { readonly isUnlimited: boolean },
): Budget | null {
  if (clean) return null;
  if (isUnlimited) return { bytesMax: Number.MAX_SAFE_INTEGER, filesMax: Number.MAX_SAFE_INTEGER };
  const { ignored_bytes_max: bytesMax, ignored_files_max: filesMax } = config.sync;
  return { bytesMax, filesMax };
}

/** Makes the folders of these calls relative to the project's root, as bytes. */
function callsBelow({ root }: Project, calls: readonly ProgramCall[]): ProgramCall[] {
  return calls.map(({ program, operands, folder }) => ({
    program,
    operands,
    folder: bytesOfText(relative(root, folder)),
  }));
}

/**
 * The job's directory below the project's root, as bytes.
 * @throws MeshError `no_project`, `cwd_missing`
 */
async function folderBelow(project: Project, cwd: string): Promise<string> {
  const real = await userFiles.realpath(cwd).catch((error: unknown) => {
    // U+FFFD stands for bytes that a decoder could not read.
    const why = cwd.includes('\uFFFD')
      ? 'its name is not UTF-8: meshwork passes paths on as text'
      : messageOf(error);
    throw nothingRun('cwd_missing', `${cwd} cannot be found (${why})`, error);
  });

  if (!holdsPath(project.root, real)) {
    throw nothingRun('no_project', `${cwd} does not lie in ${project.root}, which --sync names`);
  }
  return bytesOfText(relative(project.root, real));
}
