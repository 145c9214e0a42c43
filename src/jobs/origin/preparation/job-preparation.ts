// Turns a submitted job into what the scheduler needs to place it.
import {
  captureContext,
  type EnvironmentNeeds,
  gitReasonToStay,
  noticesThere,
  stayForMissing,
  toolSettings,
} from '../../../commands/index.ts';
import { installerAmong, isChange } from '../../../commands/rules/line-needs.ts';
import type { Classification } from '../../../commands/rules/classify.ts';
import { CONTAINER_TOOLS, type Containers } from '../../../commands/rules/classes/containers.ts';
import { isSlotless } from '../../../commands/rules/lasting-jobs.ts';
import {
  type PlacementRequest,
  type StaysHere,
  whatKeepsHere,
} from '../../../commands/rules/placement-request.ts';
import { isRunToBuild } from '../../../commands/rules/purpose.ts';
import { isInheritedVariable } from '../../../protocol/jobs/inherited-variables.ts';
import {
  type ClientEnvironment,
  type Command,
  type JobSpec,
  runsInBackground,
} from '../../../protocol/jobs/job-spec.ts';
import { VARIABLE_CHARS_MAX, VARIABLES_MAX } from '../../../protocol/jobs/jobs.ts';
import { isBeforeProtocol4 } from '../../../protocol/version.ts';
import type { JobId, NodeId } from '../../../util/index.ts';
import { requiredTools } from '../../executor/tools-here.ts';
import type { Refusals, Submission } from '../../rules/scheduling/origin-job.ts';
import { mayGetSecondTry, trackedSpecOf } from '../../rules/tries/first-try.ts';
import { checkCommand } from './check-command.ts';
import { environmentNeedsOf, withEnvironments } from './environment-needs.ts';
import {
  examineCommand,
  type ExaminedCommand,
  mayRunElsewhere,
  type PreparationContext,
} from './examine-command.ts';
import { type ExaminedProject, examineProject } from './examine-project.ts';
import { checkItemsAreAlike, checkItemsAreIndependent, nodesUnfitForGroup } from './group-check.ts';
import { classifyInProject } from './job-class.ts';
import { locksOf } from './job-locks.ts';
import { toolNeedsOf } from './tool-needs.ts';

export interface PreparedJob extends Submission {
  /** Notices for the user that apply wherever the job runs. */
  readonly notices?: readonly string[];
  readonly silentPorts?: ExaminedProject['silentPorts'];
  readonly isCheckOrBuild?: boolean;
  readonly isRunToBuild?: boolean;
  readonly checks?: ExaminedCommand['checks'];
  /** Absent unless the command is seen to use containers, or is a shell. */
  readonly containers?: ContainerUse;
}

type ContainerUse = Pick<Containers, 'tools' | 'startWords' | 'mayPublish'>;

interface Findings {
  readonly command: ExaminedCommand;
  readonly project: ExaminedProject;
  readonly environments: EnvironmentNeeds;
}

/**
 * Finds out what placement needs to know of a job: its class, tools, pinned versions, and where its
 * directory is. `context.projects` keeps what it has found until it is told to forget the job.
 * @param environment the submitter's variables; null if it sent none
 * @throws MeshError if the job can't be placed
 */
export async function prepareJob(
  job: JobId,
  spec: JobSpec,
  context: PreparationContext,
  environment: ClientEnvironment | null = null,
): Promise<PreparedJob> {
  const { group } = spec;
  checkCommand(spec);

  const command = await examineCommand({ job, spec, environment }, context);
  const project = await examineProject(command, context);
  const checksOfGroup =
    group === undefined ? [] : await checkItemsAreAlike(command, project, context.lists);

  const environments = await environmentNeedsOf(command, project, context);
  const findings = { command, project, environments };
  const { placement, settingsFault } = await requestForPlacement(findings, context);
  const leftOut = await leftOutNodes(command, placement, checksOfGroup, context);
  const cwd = await describeDirectory(findings, context);
  const notices = [...placementNotices(findings, context), ...faultNotices(settingsFault)];
  const sentContext = await sentContextOf(findings, context);
  if (group !== undefined) checkItemsAreIndependent(command, notices);
  const containers = command.classified.containers ?? unseenContainerUse(spec);

  return {
    job,
    command: spec.command,
    cwd,
    placement: withEnvironments(placement, environments, command, context),
    ...sentContext,
    ...(command.classified.isCheckOrBuild && { isCheckOrBuild: true }),
    ...(isRunToBuild(command.classified) && { isRunToBuild: true }),
    ...(command.checks !== undefined && { checks: command.checks }),
    ...(containers !== null && { containers }),
    ...(leftOut.size > 0 && { leftOut }),
    ...(notices.length > 0 && { notices }),
    ...(project.silentPorts.length > 0 && { silentPorts: project.silentPorts }),
    ...(group !== undefined && { group }),
  };
}

/** What a shell does is not seen, nor what a program does with the engine that it requires. */
function unseenContainerUse({ shell, requires }: JobSpec): ContainerUse | null {
  const tools = requiredTools(requires).filter((tool) => CONTAINER_TOOLS.has(tool));
  return shell === true || tools.length > 0 ? { tools, startWords: [], mayPublish: true } : null;
}

/** Gathers what placement asks of a node, and notes the versions of the tools here for the sync. */
async function requestForPlacement(
  { command, project }: Findings,
  context: PreparationContext,
): Promise<{ readonly placement: PlacementRequest; readonly settingsFault: string | null }> {
  const { job, spec, environment, routing, caller } = command;
  const staysHere =
    whyMarkedToStay(command, context) ?? (await whyUnsyncedJobStays({ command, project }));

  const toolNeeds = await toolNeedsOf(command, project.sentRoot, context);
  context.projects.noteVersions(job, toolNeeds.versionsHere);

  const memoryPeakBytes =
    spec.requires.memory_bytes === null ? context.history.memoryOf(spec.cwd, spec.command) : null;
  const { locks, settingsFault } = await locksOf(spec, caller.reader, (item) =>
    classifyInProject({ ...spec, command: item }, context.lists, environment),
  );
  const needsNewer = newerReleaseNeed({ ...spec, locks }, context);

  const placement: PlacementRequest = {
    ...placementByWords(spec, command.classified),
    ...toolNeeds,
    mustLeave: mustLeaveOf({ command, project }, context),
    ...(routing.isTooShortToSend && { isTooShortToSend: true }),
    ...(memoryPeakBytes != null && { memoryPeakBytes }),
    ...(locks.length > 0 && { locks }),
    ...(needsNewer !== undefined && { needsNewer }),
    ...(project.syncTerms !== null && { workspace: project.syncTerms }),
    ...(staysHere !== null && { staysHere }),
  };
  return { placement, settingsFault };
}

/** `docker ps` outside of a project needs no files, and runs in the home folder of its node. */
function managesFromHome({ command, project }: Omit<Findings, 'environments'>): boolean {
  const { containers, files, invocations } = command.classified;
  if (command.routing.mustLeave !== 'containers' || project.syncTerms !== null) return false;

  const readsNoRecipes = command.caller.calls.length === invocations.length;
  const words = invocations.flatMap(({ argv }) => argv.map(({ text }) => text));
  const usesFolder = files.some(isChange) || words.some((word) => word.endsWith('compose'));
  return containers?.onlyManages === true && readsNoRecipes && !usesFolder;
}

function mustLeaveOf(
  findings: Omit<Findings, 'environments'>,
  { origin }: PreparationContext,
): PlacementRequest['mustLeave'] {
  const { routing, classified } = findings.command;
  if (managesFromHome(findings)) return 'requirement';
  if (routing.mustLeave !== 'containers' || classified.class === 'bound') return routing.mustLeave;

  // A recipe may never reach its container tool, so it runs here if it can't go to an engine.
  const inReach = origin.candidates().filter(({ reachable }) => reachable);
  const tools = classified.containers?.tools ?? [];
  const hasEngine = inReach.some(({ facts }) => tools.some((tool) => tool in facts.tools));
  return hasEngine && findings.project.files.reasonToStay === null ? 'containers' : undefined;
}

/** What placement learns from a job's command and options alone. */
const placementByWords = (spec: JobSpec, classified: Classification) => ({
  jobClass: classified.class,
  classReason: classified.reason,
  target: spec.target,
  requires: spec.requires,
  ...(spec.shell === true || isSlotless(spec, classified) ? { slotless: true as const } : {}),
  ...(classified.containers === null ? {} : { usesContainers: true as const }),
  ...(spec.avoid.length > 0 ? { avoid: spec.avoid } : {}),
});

/** What earlier runs have shown to keep the command here. Only automatic routing heeds it. */
function whyMarkedToStay(
  { spec, routing, checks }: ExaminedCommand,
  { track }: PreparationContext,
): StaysHere | null {
  if (!routing.mayLeaveAutomatically || routing.mustLeave !== undefined) return null;
  return track.whyHere(spec, trackedSpecOf(spec, checks));
}

/** The nodes that earlier runs speak against. Only automatic routing heeds that. */
async function leftOutNodes(
  command: ExaminedCommand,
  placement: PlacementRequest,
  checksOfGroup: readonly Command[],
  context: PreparationContext,
): Promise<Refusals> {
  const { spec, routing, classified, checks } = command;
  const { track, origin } = context;
  const isFreeToChoose = routing.mayLeaveAutomatically && routing.mustLeave === undefined;
  if (!isFreeToChoose || whatKeepsHere(placement) !== null) return new Map();

  if (spec.group !== undefined) return nodesUnfitForGroup(command, checksOfGroup, context);

  const mayRunHere = mayGetSecondTry(spec, placement, classified) && origin.canRunHere(placement);
  const unfit = mayRunHere && checks ? track.nodesUnfitForFirstTry(spec, checks) : [];
  const failedWrongly = await track.leftOutNodes(trackedSpecOf(spec, checks));
  return new Map([...unfit, ...failedWrongly]);
}

/** Null for a job whose files are sent: its reasons to stay are part of its `syncTerms`. */
async function whyUnsyncedJobStays({
  command,
  project,
}: Omit<Findings, 'environments'>): Promise<StaysHere | null> {
  const { spec, routing, caller, environment } = command;
  if (project.syncTerms !== null || !mayRunElsewhere(routing)) return null;

  const syncedRoots = null;
  const gitReason = await gitReasonToStay(caller, syncedRoots, environment);
  if (gitReason !== null) return gitReason;
  if (routing.isPlacedByUser) return null;
  if (project.files.reasonToStay !== null) return project.files.reasonToStay.reason;

  // In these two cases the command may still go to a node with the same checkout, where it would
  // miss the servers that its variables name.
  const isSyncTurnedOff = spec.sync === null;
  const lacksContainerToolHere = routing.mustLeave === 'containers';
  return isSyncTurnedOff || lacksContainerToolHere ? project.unreachableServer : null;
}

/**
 * The feature that the job needs and older releases lack. One is enough: a node that knows locks
 * has the others.
 */
function newerReleaseNeed(
  spec: JobSpec,
  { servers, link }: PreparationContext,
): PlacementRequest['needsNewer'] {
  const { locks = [], unrecorded, group, terminal } = spec;
  const isOlder = (id: NodeId): boolean => isBeforeProtocol4(link(id));
  if (locks.length > 0) return { isOlder, lack: 'knows no locks' };
  if (unrecorded === true) return { isOlder, lack: 'records every shell' };

  // `servers.isOlder` finds the releases without tunnels to local servers. The same releases lack
  // groups, and terminals for background jobs.
  if (group !== undefined) return { isOlder: servers.isOlder, lack: 'takes no groups of commands' };
  if (runsInBackground(spec) && terminal !== null)
    return { isOlder: servers.isOlder, lack: 'keeps no terminal for `attach`' };
  return undefined;
}

/** Describes the job's directory, so that an executor can find its own counterpart of it. */
async function describeDirectory(
  { command, project }: Findings,
  { directories }: PreparationContext,
): Promise<Submission['cwd']> {
  const { spec, routing } = command;
  const sendsFiles = project.syncTerms !== null;
  // Evidence that two directories hold the same checkout costs milliseconds, so it is gathered only
  // if it can matter.
  const needsSameCheckout = !sendsFiles && routing.mayLeaveAutomatically && !routing.isPlacedByUser;
  const evidence = await directories.evidence(spec.cwd, { git: needsSameCheckout });

  const wantsHome = spec.shell === true || spec.in_home === true;
  const startsInHome = (!sendsFiles && wantsHome) || managesFromHome({ command, project });
  // An empty path relative to the home directory names the home directory itself.
  return startsInHome ? { ...evidence, home_relative: '' } : evidence;
}

/** Warns of what the command will miss on the user's chosen node, or of stale products here. */
function placementNotices(
  { command, project, environments }: Findings,
  { projects }: PreparationContext,
): readonly string[] {
  const { spec, classified, routing } = command;
  const missedServer = project.syncTerms === null ? null : project.unreachableServer;
  const reasonToStay =
    project.files.reasonToStay ?? stayForMissing(missedServer ?? environments.staysHere);

  if (routing.isPlacedByUser && project.hasNodeToGoTo) {
    const node = spec.target.kind === 'node' ? spec.target.node : 'another node';
    const installer = installerAmong(command.caller.calls.map(({ invocation }) => invocation));
    return noticesThere(reasonToStay, { installer: classified.installer ?? installer }, node);
  }

  const notice = projects.staleNotice(spec, {
    ...classified,
    class: reasonToStay === null ? classified.class : 'bound',
    mustLeave: routing.mustLeave,
  });
  return notice === null ? [] : [notice];
}

const faultNotices = (settingsFault: string | null): string[] =>
  settingsFault === null ? [] : [`${settingsFault} The command runs without these settings`];

/** The parts of the submitter's context that are sent with the request for a slot. */
async function sentContextOf(
  { command, project, environments: { used } }: Findings,
  { login, user }: PreparationContext,
): Promise<Pick<Submission, 'settings' | 'variables' | 'context'>> {
  const { spec, caller, routing } = command;
  const namedVariables = Object.keys(spec.env).filter(
    (name) => !isInheritedVariable(name) && name.length <= VARIABLE_CHARS_MAX,
  );

  const source = {
    spec,
    env: caller.env,
    login: login.env,
    reader: caller.reader,
    ports: project.tunnelledPorts,
    environments:
      used.length === 0 ? undefined : { used: [...used], required: !routing.isPlacedByUser },
  };
  const runsHereAsSubmitter = user === null && !mayRunElsewhere(routing);
  const [settings, jobContext] = await Promise.all([
    toolSettings(caller, project.sentRoot),
    captureContext(source, runsHereAsSubmitter),
  ]);

  return {
    ...(settings.length > 0 && { settings }),
    ...(namedVariables.length > 0 && { variables: namedVariables.slice(0, VARIABLES_MAX) }),
    ...(jobContext !== undefined && { context: jobContext }),
  };
}
