import { basename } from 'node:path';
import { bytesOfText } from '../../../util/index.ts';
import { isItemOfBatch, type JobSpec } from '../../../protocol/jobs/job-spec.ts';
import type { Facts } from '../../../protocol/mesh/facts.ts';
import { NO_CHANGES } from '../../../protocol/sync/changes.ts';
import { folderOf, nameOf } from '../../../protocol/sync/tree-path.ts';
import {
  PREPARE_STEPS_MAX,
  type PrepareStep,
  SHARED_TREE,
  type TreeMessageOf,
} from '../../../protocol/sync/tree-session.ts';
import { hashOf } from '../../files/file-content.ts';
import type { Receiver, SendingPlan } from '../../rules/sent-dependencies.ts';
import type { RoundOutcome, TreeTerms } from '../../thread/origin-interface.ts';
import type { TreeLink } from '../../thread/tree-channel.ts';
import { missingBuilds } from '../installs/copied-builds.ts';
import { buildsNamedBy, type JobProject } from '../job-project.ts';
import { consentedPaths, mentionedPaths, redirectedPaths, withheldFrom } from '../named-paths.ts';
import { rootsOf } from '../joined-folders.ts';
import type { TreeJob } from '../tree-jobs.ts';
import { skippedFromBuild } from '../skipped-files.ts';
import type { JobStartsOptions, LeasedJob, TreeGrant } from './start-types.ts';

const WITHHELD_MAX = 64;
const LABEL_CHARS_MAX = 255;
const REPOSITORY_KEY_CHARS = 32;

/**
 * A batch gives a slow job that may be repeated a second copy, which avoids the node of the first.
 */
const isSecondCopy = ({ idempotent, avoid }: JobSpec): boolean => idempotent && avoid.length > 0;

/** A private tree serves one job alone. All other jobs of a project share one tree on each node. */
export const needsPrivateTree = (
  { spec, getsSnapshot = false }: Pick<LeasedJob, 'spec' | 'getsSnapshot'>,
  { sync }: JobProject,
): boolean => sync.clean || !sync.returns || isSecondCopy(spec) || getsSnapshot;

/** The secrets that the job does not get, for notices. */
const withheldOf = ({ survey, typed, project, folder }: JobProject): string[] =>
  withheldFrom(survey, typed, project.root, folder).slice(0, WITHHELD_MAX);

/** The build folders that the executor may copy from another work tree of the repository. */
export function buildsToCopy({ survey, sync, typed, folder }: JobProject): string[] {
  return survey.sharedGit === undefined || sync.clean ? [] : missingBuilds(typed, folder, survey);
}

/** The executor learns which projects share a repository, but not its path. */
function repositoryKeyOf({ sharedGit }: JobProject['survey']): string | null {
  if (sharedGit === undefined) return null;
  return hashOf(Buffer.from(sharedGit.folder)).slice(0, REPOSITORY_KEY_CHARS);
}

/** Asks for a tree. The install steps follow later, since they depend on the answer. */
export function treeMessageOf(
  job: LeasedJob,
  scanned: JobProject,
  pathForSubmitter: JobStartsOptions['pathForSubmitter'],
): TreeMessageOf<'ws.tree'> {
  const { key, spec } = job;
  const { project, survey, folder, sync } = scanned;
  const { compiles, home, installed, lockfiles } = survey;
  const repository = repositoryKeyOf(survey);
  const parts = project.parts?.map((part) => bytesOfText(part.folder));
  // A file in a build folder does not count: it can stay here.
  const fileNeedingOwnPath = survey.isBuildTreeInBuildFolder ? null : survey.buildTree;

  const ofPnpm = lockfiles.map(bytesOfText).filter((file) => nameOf(file) === 'pnpm-lock.yaml');
  // The survey lists no lockfile that git ignores.
  const installs = new Set([...ofPnpm, ...installed.map((one) => one.folder)].map(folderOf));
  const interpreters = new Set(installed.flatMap(({ interpreter }) => interpreter?.path ?? []));
  return {
    t: 'ws.tree',
    ...key,
    project: project.key,
    label: basename(rootsOf(project)[0] ?? project.root).slice(0, LABEL_CHARS_MAX),
    root: pathForSubmitter(key.job, project.root),
    ...(repository !== null && { repository }),
    folder,
    typed: pathForSubmitter(key.job, spec.cwd),
    ...(parts !== undefined && { parts }),
    ...(fileNeedingOwnPath !== null && { build_tree: fileNeedingOwnPath }),
    builds: buildsToCopy(scanned),
    env: spec.env,
    umask: spec.umask,
    returns: sync.returns,
    home,
    is_private: needsPrivateTree(job, scanned),
    compiles,
    ...scanned.view,
    ...(scanned.containers?.runsNothingElse === true && { only_containers: true }),
    pnpm_folders: [...installs].slice(0, PREPARE_STEPS_MAX),
    programs: [...interpreters].slice(0, PREPARE_STEPS_MAX),
  };
}

/** What most nodes answer to a request for the shared tree. */
export const usualGrant = (link: TreeLink): TreeGrant => ({
  tree: SHARED_TREE,
  is_own_path: link.ownPaths,
});

/** Completes what is known of a node that can be sent installed dependencies, by its grant. */
export const asGranted = (
  receiver: Receiver | null,
  { is_own_path: isOwnPath, programs = {} }: TreeGrant,
): Receiver | null => (receiver === null ? null : { ...receiver, isOwnPath, programs });

interface Destination {
  readonly grant: TreeGrant;
  readonly machine?: Pick<Facts, 'os' | 'arch'> | null;
  readonly isOtherPlatform: boolean;
  readonly placeDifference: string | null;
  readonly sending: SendingPlan;
  /** The steps by which the node would install the others. */
  readonly steps: readonly PrepareStep[];
}

export function treeTermsOf(
  job: LeasedJob,
  { scan, budget, isLive, containers }: JobProject,
  { grant, machine, isOtherPlatform, placeDifference, sending, steps }: Destination,
): TreeTerms {
  const { node, nodeName, spec } = job;
  const withholdsIgnored = isOtherPlatform && scan.ship.ignored.length > 0;
  const sentFolderNames = sending.names;
  const exemptFromSending = sentFolderNames.length > 0 ? sending.staying : [];
  const leftToNode = [...steps.flatMap(({ makes }) => makes), ...exemptFromSending];
  return {
    node,
    tree: grant.tree,
    scan: withholdsIgnored ? { ...scan, isForOtherPlatform: true } : scan,
    nodeName,
    isSamePlace: placeDifference === null,
    placeDifference,
    isOwnPath: grant.is_own_path,
    containerWork: spec.serves === undefined ? containerWorkOf(containers) : 'other',
    // Only Linux sets a limit, since the engines of a Mac emulate the other processor.
    imageArchs:
      machine?.os === 'linux' ? [machine.arch, ...(containers?.namedArchs ?? [])] : undefined,
    budget,
    prepared: leftToNode,
    installed: sentFolderNames,
    isSecondCopy: isSecondCopy(spec),
    // The periodic rounds of a live job, such as a dev server, are not put off on a slow link.
    tripMs: isLive ? undefined : job.grantedAtMs - job.reservedAtMs,
    batch: spec.batch,
  };
}

function containerWorkOf(containers: JobProject['containers']): TreeTerms['containerWork'] {
  if (containers === null) return undefined;
  if (!containers.mayBuild) return 'other';
  return containers.runsNothingElse ? 'only builds' : 'builds';
}

/** What later rounds need of a job whose tree this round has filled. */
export function treeJobOf(
  { key: { job, attempt }, spec }: LeasedJob,
  scanned: JobProject,
  terms: TreeTerms,
  { atMs, boundHere }: RoundOutcome,
): TreeJob {
  const { project, folder, sync, settings, outputs, isLive } = scanned;
  return {
    job,
    attempt,
    terms,
    isLive,
    ...(isLive && spec.serves !== undefined && { isFollower: true }),
    // From its start on, so that its changes are held however it ends.
    ...(spec.compared === true && { isFailedTry: true, isCompared: true }),
    isItemOfBatch: isItemOfBatch(spec),
    purpose: scanned.purpose,
    programUse: scanned.programUse,
    namesOs: spec.requires.os !== null,
    wantsBuildHere: scanned.wantsBuildHere,
    // Whoever allows another platform expects no programs from it.
    ...(terms.isOtherPlatform !== true && { losesPrograms: scanned.losesPrograms }),
    ...(scanned.isNamedBuild && { goals: scanned.goals }),
    outputs,
    asked: outputs.slice(settings.outputs.length),
    returns: sync.returns,
    ...consentedPaths(scanned.typed, project.root, folder, spec.group?.commands.length),
    redirected: redirectedPaths(scanned.typed, project.root, folder),
    mentioned: mentionedPaths(scanned.typed, project.root, folder),
    withheld: withheldOf(scanned),
    skipped: skippedFromBuild(scanned),
    boundHere,
    namesBuild: buildsNamedBy(scanned).some((build) => boundHere.includes(build)),
    stage: 'running',
    whyInterrupted: null,
    sinceMs: atMs,
    changes: NO_CHANGES,
    notices: [],
  };
}
