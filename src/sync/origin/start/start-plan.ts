import { RELATIVE_FILES_REMEDY } from '../../../commands/index.ts';
import type { PrepareStep } from '../../../protocol/sync/tree-session.ts';
import { ok, type Result } from '../../../util/index.ts';
import { withoutInstallText } from '../../executor/prepare-texts.ts';
import type { PrepareRefusal } from '../../rules/prepare-steps.ts';
import type { Receiver } from '../../rules/sent-dependencies.ts';
import type { TreeTerms } from '../../thread/origin-interface.ts';
import { unpreparedNotice } from '../installs/install-plan.ts';
import { dependenciesTo, type JobProject, stepsBeforeCommand } from '../job-project.ts';
import type { JobStartsOptions, LeasedJob, TreeGrant } from './start-types.ts';
import { treeTermsOf } from './tree-request.ts';

export interface StartPlan {
  readonly terms: TreeTerms;
  /** The steps that would install the dependencies that are not sent. */
  readonly neededSteps: readonly PrepareStep[];
  /** What the executor runs before the command: the needed steps and those on demand, or none. */
  readonly installSteps: readonly PrepareStep[];
  readonly notices: readonly string[];
}

/**
 * Fails if dependencies can be neither sent nor installed.
 * @param receiver null if the executor can't be sent installed dependencies as files
 */
export function planStart(
  {
    hasThisPlatform,
    factsOfNode,
    projects,
  }: Pick<JobStartsOptions, 'hasThisPlatform' | 'factsOfNode' | 'projects'>,
  job: LeasedJob,
  scanned: JobProject,
  { grant, receiver }: { readonly grant: TreeGrant; readonly receiver: Receiver | null },
): Result<StartPlan, PrepareRefusal> {
  const { prepare: stepsOrRefusal, whyNoInstall, ...sending } = dependenciesTo(receiver, scanned);
  if (!stepsOrRefusal.ok) return stepsOrRefusal;

  const neededSteps = stepsOrRefusal.value;
  const installSteps = stepsBeforeCommand(scanned, neededSteps);

  const isOtherPlatform = !hasThisPlatform(job.node);
  const terms = treeTermsOf(job, scanned, {
    grant,
    machine: factsOfNode(job.node),
    isOtherPlatform,
    placeDifference: projects.placeDifference(scanned, job.node, grant.is_own_path),
    sending,
    steps: [...neededSteps, ...scanned.stepsOnDemand],
  });
  const notices = withheldIgnoredNotices(terms);
  if (whyNoInstall !== undefined && scanned.waitsForInstall([]))
    notices.push(withoutInstallText(whyNoInstall));
  if (scanned.coverage && !grant.is_own_path) notices.push(coverageNotice(job.nodeName));
  if (callsJjBesideGit(scanned)) notices.push(jjNotice(job.nodeName));

  const runsHere = projects.runsProgramsOf(job.node);
  // A Mac is treated like a Linux with other paths. It is often named just to build and test there.
  const isMacToBuildOn = !isOtherPlatform && !grant.is_own_path && scanned.endsInCheck !== true;
  const doesBuildRunHere = runsHere ?? (isMacToBuildOn ? true : undefined);
  const fit = {
    ...(isOtherPlatform && { isOtherPlatform }),
    ...(runsHere === false && { hasUnfitLibraries: true }),
    ...(scanned.isNamedBuild && { doesBuildRunHere }),
  };
  return ok({ terms: { ...terms, ...fit }, neededSteps, installSteps, notices });
}

const coverageNotice = (node: string): string =>
  `${node} has the project at another path, so its data of coverage fits no \`coverage report\` here (${RELATIVE_FILES_REMEDY})`;

const callsJjBesideGit = ({ project, typed }: JobProject): boolean =>
  project.kind === 'git' && typed.invocations.some(({ name }) => name === 'jj');

const jjNotice = (node: string): string =>
  `jj's own state is not copied back from ${node}, only files and git's HEAD and branches do: run jj here to change history`;

function withheldIgnoredNotices({ nodeName, scan }: TreeTerms): string[] {
  if (scan.isForOtherPlatform !== true) return [];
  return [`${nodeName} has another platform, so it does not get what \`[ship] ignored\` names`];
}

export function announceInstall(
  { projects, announce }: Pick<JobStartsOptions, 'projects' | 'announce'>,
  { key, spec, node, nodeName }: LeasedJob,
  scanned: JobProject,
  { neededSteps, installSteps }: StartPlan,
): void {
  const noticesOf = (steps: readonly PrepareStep[]): readonly string[] =>
    projects.installNotices(scanned, node, nodeName, steps);
  for (const notice of noticesOf(installSteps)) announce(key.job, notice);

  const isShellWithoutInstall = spec.shell === true && installSteps.length === 0;
  if (isShellWithoutInstall && noticesOf(neededSteps).length > 0)
    announce(key.job, unpreparedNotice(nodeName, neededSteps));
}
