import { homedir } from 'node:os';
import {
  captureContext,
  type EnvironmentNeeds,
  noticesThere,
  programUseOf,
  RELATIVE_FILES_REMEDY,
  toolSettings,
  userPackagesToCompare,
} from '../../../commands/index.ts';
import { installerAmong } from '../../../commands/rules/line-needs.ts';
import type { NamedPort } from '../../../commands/rules/environment/local-ports.ts';
import type { Classification } from '../../../commands/rules/classify.ts';
import { isSlotless } from '../../../commands/rules/lasting-jobs.ts';
import { onlyAsksAboutMachine } from '../../../commands/rules/machine-questions.ts';
import type { PlacementRequest } from '../../../commands/rules/placement-request.ts';
import { aimOf, type LineNature } from '../../../commands/rules/purpose.ts';
import {
  effectsOf,
  firstReason,
  type FoundReasons,
  getsNotice,
  type ReasonToStay,
} from '../../../commands/rules/reasons-to-stay.ts';
import { isInheritedVariable } from '../../../protocol/jobs/inherited-variables.ts';
import {
  type ClientEnvironment,
  isItemOfBatch,
  isOfComparison,
  type JobSpec,
  spreadsToHomes,
} from '../../../protocol/jobs/job-spec.ts';
import { VARIABLE_CHARS_MAX } from '../../../protocol/jobs/jobs.ts';
import { sharePlatform } from '../../../protocol/mesh/facts.ts';
import { type JobId, namesOf, type NodeId } from '../../../util/index.ts';
import { howToSendFolder, howToUseHome } from '../../rules/folder-advice.ts';
import type { Refusals, Submission } from '../../rules/scheduling/origin-job.ts';
import { mayGetSecondTry, nodesWithFullDisk, trackedSpecOf } from '../../rules/tries/first-try.ts';
import type { CommandInFolder } from '../history/track-store.ts';
import { checkCommand } from './check-command.ts';
import {
  type ContainerUse,
  containerUseOf,
  managesFromHome,
  mustLeaveOf,
} from './container-jobs.ts';
import { environmentNeedsOf, withEnvironments } from './environment-needs.ts';
import {
  examineCommand,
  type ExaminedCommand,
  mayRunElsewhere,
  type PreparationContext,
} from './examine-command.ts';
import { type ExaminedProject, examineProject } from './examine-project.ts';
import { checkItemsAreAlike, checkItemsAreIndependent, nodesUnfitForGroup } from './group-check.ts';
import { locksOf, mayMeetAcrossNodes, whyLockStays } from './job-locks.ts';
import { readsStateOn, termsWithStates } from './state-needs.ts';
import { toolNeedsOf } from './tool-needs.ts';
import { canStay } from './variable-needs.ts';

export interface PreparedJob extends Submission, LineNature {
  /** Notices for the user that apply wherever the job runs. */
  readonly notices?: readonly string[];
  readonly silentPorts?: readonly NamedPort[] | undefined;
  /** It could not stay here for its variables. */
  readonly mustLeave?: boolean;
  readonly compiles?: boolean;
  /** Its project has builds, or sources that are compiled. */
  readonly isInCompiledProject?: boolean;
  /** It stays here since it has failed on another node, and no file has changed since. */
  readonly isRepeat?: boolean;
  /** The hash of the project's lockfiles, with which a node is avoided. */
  readonly lockfiles?: string;
  readonly lockfilesOn?: ExaminedProject['lockfilesOn'];
  readonly checks?: ExaminedCommand['checks'];
  /** The variables that the passes of its checks were not sent, but that no source names. */
  readonly harmlessVariables?: readonly string[];
  readonly states?: ExaminedCommand['states'];
  readonly workForm?: ExaminedCommand['workForm'];
  /** Absent unless the command is seen to use containers, or is a shell. */
  readonly containers?: ContainerUse;
  /** Only for a run of `compare`. */
  readonly forComparison?: {
    readonly mayMeet: boolean;
    /** Its checks are known by their words, so their exit codes are noted wherever it is sent. */
    readonly hasKnownChecks: boolean;
    /** The programs that it calls, also through makefiles and scripts. */
    readonly programs: readonly string[];
  };
}

interface Findings {
  readonly command: ExaminedCommand;
  readonly project: ExaminedProject;
  readonly environments: EnvironmentNeeds;
  readonly reasonsToStay: FoundReasons;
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
  checkCommand(spec, environment);

  const command = await examineCommand({ job, spec, environment }, context);
  const project = await examineProject(command, context);
  const checksOfGroup = group === undefined ? [] : await checkItemsAreAlike(command, project);

  const environments = await environmentNeedsOf(command, project, context);
  const tracked = trackedSpecOf(spec, command.checks);
  const ofEarlierRuns = command.routing.isFreeToChoose
    ? (context.track.whyHere(spec, tracked) ??
      (await context.triesByHand.whyUneditedStays(tracked)))
    : null;
  const { locks, settingsFault } = await locksOf(command);
  const ofLocks = whyLockStays(locks, command, project);
  const reasonsToStay = [
    ...project.reasonsToStay,
    ofLocks,
    ofEarlierRuns,
    environments.reasonToStay,
  ];

  const asNew = { command, project, environments, reasonsToStay };
  const placementAsNew = await requestForPlacement(asNew, locks, context);
  const asRepeat = await whyRepeatStays(command, placementAsNew, context);
  const findings = { ...asNew, reasonsToStay: [...reasonsToStay, asRepeat] };
  const placement = { ...placementAsNew, ...(asRepeat !== null && { reasonToStay: asRepeat }) };

  const leftOut = await leftOutNodes(findings, placement, checksOfGroup, context);
  const harmlessVariables = await harmlessVariablesOf(findings, context);
  const cwd = await describeDirectory(findings, context);
  const notices = [
    ...placementNotices(findings, context),
    ...coverageNotices(findings, context),
    ...faultNotices(settingsFault),
  ];
  const sentContext = await sentContextOf(findings, context);
  if (group !== undefined) checkItemsAreIndependent(command, notices);
  const containers = containerUseOf(command);

  return {
    job,
    command: spec.command,
    cwd,
    ...(mayStartInHome(findings) && { mayStartInHome: true }),
    placement: withEnvironments(placement, environments, command, context),
    ...sentContext,
    aim: aimOf(command.classified),
    rerun: command.rerun,
    mustLeave: !canStay(command),
    compiles: isCheckThatCompiles(command),
    isInCompiledProject: context.projects.scannedFor(job)?.survey.compiles === true,
    isRepeat: asRepeat !== null,
    checks: command.checks,
    harmlessVariables,
    states: command.states,
    workForm: command.workForm,
    lockfilesOn: project.lockfilesOn,
    ...(project.lockfiles !== '' && { lockfiles: project.lockfiles }),
    ...(containers !== null && { containers }),
    ...(spec.compared && { forComparison: comparisonFactsOf(findings, locks) }),
    leftOut,
    notices,
    silentPorts: project.servers?.silentPorts,
    group,
  };
}

const comparisonFactsOf = (
  { command, project }: Findings,
  locks: readonly string[],
): NonNullable<PreparedJob['forComparison']> => ({
  mayMeet: mayMeetAcrossNodes(locks, command, project),
  hasKnownChecks: command.classified.rerun !== 'may harm',
  programs: command.caller.calls.flatMap(({ invocation: { onPath, name } }) =>
    onPath ? name : [],
  ),
});

const isCheckThatCompiles = ({ classified, caller, projectLists }: ExaminedCommand): boolean =>
  classified.purpose === 'check' &&
  programUseOf('check', caller.calls, projectLists) === 'compiles';

/**
 * An unchanged repeat of a failed check takes the place of a second try. So it stays here only if a
 * second try could run here, and if a slot is free now.
 */
async function whyRepeatStays(
  command: ExaminedCommand,
  placement: PlacementRequest,
  { triesByHand, origin, ownLoad }: PreparationContext,
): Promise<ReasonToStay | null> {
  const { spec, routing, checks, states } = command;
  const mayLeave = routing.isFreeToChoose && placement.reasonToStay === undefined;
  if (!mayLeave || isItemOfBatch(spec)) return null;
  if (!mayGetSecondTry(spec, placement, command)) return null;

  const mayReplace = (node: NodeId): boolean =>
    !readsStateOn(node, states) && origin.canRunHere(placement) && ownLoad().slots_free > 0;
  return triesByHand.whyHere(trackedSpecOf(spec, checks), mayReplace);
}

async function requestForPlacement(
  findings: Findings,
  locks: readonly string[],
  context: PreparationContext,
): Promise<PlacementRequest> {
  const { command, project, reasonsToStay } = findings;
  const { job, spec, routing } = command;
  const reasonToStay = firstReason(reasonsToStay);

  const toolNeeds = await toolNeedsOf(command, project.sentRoot, context);
  context.projects.noteVersions(job, toolNeeds.versionsHere);

  const memoryPeakBytes =
    spec.requires.memory_bytes === null ? context.history.memoryOf(spec.cwd, spec.command) : null;
  const folderAdvice = folderAdviceOf(command, project);
  const canRunHere = routing.isFreeToChoose && !command.caller.toolsOfOthers?.length;
  const workspace =
    project.syncTerms && termsWithStates(project.syncTerms, command.states, { spec, canRunHere });

  return {
    ...placementByWords(spec, command.classified),
    ...toolNeeds,
    mustLeave: mustLeaveOf(command, project, context),
    ...(routing.bareClients.length > 0 && { bareClientsHere: routing.bareClients }),
    ...(routing.isTooShortToSend && { isTooShortToSend: true }),
    ...(memoryPeakBytes != null && { memoryPeakBytes }),
    ...(locks.length > 0 && { locks }),
    ...(workspace !== null && { workspace }),
    ...(folderAdvice !== null && { folderAdvice }),
    ...(spreadsToHomes(spec) && { spreadsToHomes: true }),
    ...(needsSnapshot(findings) && { needsSnapshot: true }),
    ...(reasonToStay !== null && { reasonToStay }),
    ...(project.onlyAnswered && { onlyAnswered: project.onlyAnswered }),
  };
}

/** A question about a machine changes nothing. */
const needsSnapshot = (findings: Findings): boolean =>
  findings.command.spec.sync?.returns === false && !mayStartInHome(findings);

/** Null if the folder is sent or not needed, or if the command would stay here in a project, too. */
function folderAdviceOf(
  { spec, routing }: ExaminedCommand,
  project: ExaminedProject,
): string | null {
  if (project.roots !== null || !project.hasNodeToGoTo || spreadsToHomes(spec)) return null;

  const toSend = howToSendFolder(spec, homedir());
  const toUseHome = routing.isPlacedByUser ? howToUseHome(spec) : null;
  return toUseHome === null ? toSend : `${toSend}. Or ${toUseHome}`;
}

function mayStartInHome({ command: { spec, routing }, project }: Findings): boolean {
  if (!routing.isPlacedByUser || project.syncTerms !== null) return false;
  return (spec.group?.commands ?? [spec.command]).every(onlyAsksAboutMachine);
}

const placementByWords = (spec: JobSpec, classified: Classification) => ({
  jobClass: classified.class,
  classReason: classified.reason,
  target: spec.target,
  requires: spec.requires,
  ...(isOfComparison(spec) && { isOfComparison: true as const }),
  ...(spec.shell === true || isSlotless(spec, classified) ? { slotless: true as const } : {}),
  ...(classified.coreUse !== null && { coreUse: classified.coreUse }),
  ...(classified.containers === null ? {} : { usesContainers: true as const }),
  ...(spec.secret_recipients && { secretRecipients: spec.secret_recipients }),
  ...(spec.avoid.length > 0 ? { avoid: spec.avoid } : {}),
});

/** The nodes that earlier runs speak against. Only automatic routing heeds that. */
async function leftOutNodes(
  { command, project }: Findings,
  placement: PlacementRequest,
  checksOfGroup: readonly CommandInFolder[],
  context: PreparationContext,
): Promise<Refusals> {
  const { spec, routing, checks } = command;
  const { track, origin } = context;
  if (!routing.isFreeToChoose || placement.reasonToStay !== undefined) return new Map();

  if (spec.group !== undefined) return nodesUnfitForGroup(checksOfGroup, project, context);

  const mayRunHere = mayGetSecondTry(spec, placement, command) && origin.canRunHere(placement);
  const unfit = mayRunHere && checks ? track.nodesUnfitForFirstTry(checks) : [];
  const withFullDisk = nodesWithFullDisk(origin.candidates());
  const failedWrongly = await track.leftOutNodes(trackedSpecOf(spec, checks), withFullDisk);
  const onTrial = [...unfit].filter(([node]) => !readsStateOn(node, command.states));
  return new Map([...onTrial, ...failedWrongly]);
}

/** Mostly a check is sent the same variables as in its pass, and nothing has to be searched. */
async function harmlessVariablesOf(
  { command, project: { roots, lockfilesOn }, reasonsToStay }: Findings,
  { track, origin, environments }: PreparationContext,
): Promise<string[]> {
  const mayLeave = command.routing.isFreeToChoose && firstReason(reasonsToStay) === null;
  if (!mayLeave || command.checks?.known === undefined || roots === null) return [];

  const line = trackedSpecOf(command.spec, command.checks);
  const names = origin.candidates().flatMap(({ id }) => {
    const lockfiles = lockfilesOn?.(id) ?? '';
    if (!track.hasPassedChecksOn(line, id, lockfiles)) return [];
    const sent = environments.forNode(id, command)?.names ?? [];
    return track.variablesNewToChecks(line, id, lockfiles, sent);
  });
  return names.length === 0 ? [] : environments.unnamedIn(roots, [...new Set(names)]);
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
  const needsProof = routing.mayLeaveAutomatically && !routing.isPlacedByUser;
  const needsSameCheckout = !sendsFiles && needsProof && !spreadsToHomes(spec);
  const evidence = await directories.evidence(spec.cwd, { git: needsSameCheckout });

  const wantsHome = spec.shell === true || spec.in_home === true;
  const startsInHome = (!sendsFiles && wantsHome) || managesFromHome(command, project);
  // An empty path relative to the home directory names the home directory itself.
  return startsInHome ? { ...evidence, home_relative: '' } : evidence;
}

/** Warns of what the command will miss on the user's chosen node, or of stale products here. */
function placementNotices(
  { command, project, reasonsToStay }: Findings,
  { projects }: PreparationContext,
): readonly string[] {
  const { spec, classified, routing } = command;
  if (routing.isPlacedByUser && project.hasNodeToGoTo) {
    const node = spec.target.kind === 'node' ? spec.target.node : 'another node';
    const installer = installerAmong(command.caller.calls.map(({ invocation }) => invocation));
    const withWarning = reasonsToStay.filter((reason) => reason && effectsOf(reason).warning);
    return noticesThere(firstReason(withWarning), classified.installer ?? installer, node);
  }

  const isTiedHere = reasonsToStay.some((reason) => reason && !getsNotice(reason));
  const notice = projects.staleNotice(spec, {
    ...classified,
    class: isTiedHere ? 'bound' : classified.class,
    mustLeave: routing.mustLeave,
  });
  return notice === null ? [] : [notice];
}

/** Says why `coverage` stays if no node of this platform shows the project at its own path. */
function coverageNotices(
  { command, project, reasonsToStay }: Findings,
  { origin }: PreparationContext,
): string[] {
  const wouldLeave = command.routing.isFreeToChoose && firstReason(reasonsToStay) === null;
  if (project.coverage !== 'coverage' || project.sentRoot === null || !wouldLeave) return [];

  const nodes = origin.candidates();
  const here = nodes.find(({ isSelf }) => isSelf)?.facts;
  const peers = nodes.filter(
    ({ isSelf, reachable, facts }) => !isSelf && reachable && sharePlatform(facts, here),
  );
  if (peers.length === 0 || peers.some(({ ownPaths }) => ownPaths)) return [];
  const names = namesOf(peers.map(({ name }) => name));
  return [
    `coverage does not go to ${names}, where the project has another path (${RELATIVE_FILES_REMEDY})`,
  ];
}

const faultNotices = (settingsFault: string | null): string[] =>
  settingsFault === null ? [] : [`${settingsFault} The command runs without these settings`];

async function sentContextOf(
  { command, project, reasonsToStay, environments: { used } }: Findings,
  { login, user, environments, probe }: PreparationContext,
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
    ports: project.servers?.ports,
    environments:
      used.length === 0 ? undefined : { used: [...used], required: !routing.isPlacedByUser },
  };
  const runsHereAsSubmitter = user === null && !mayRunElsewhere(routing);
  const { roots } = project;
  // A job that can't run here would be left without any node.
  const canRunHere = !caller.cannotRunHere && !caller.hasNoSlots;
  const comparesPackages =
    routing.isPlacedByUser || (canRunHere && firstReason(reasonsToStay) === null);
  const [ofTools, ofPackages, jobContext] = await Promise.all([
    toolSettings(caller, project.sentRoot),
    roots !== null && comparesPackages
      ? userPackagesToCompare(
          { roots, cwd: caller.cwd },
          { ...caller, machine: probe.facts() },
          (phrases) => environments.unnamedIn(roots, phrases),
        )
      : [],
    captureContext(source, runsHereAsSubmitter),
  ]);
  const settings = [...ofTools, ...ofPackages];

  return {
    ...(settings.length > 0 && { settings }),
    ...(namedVariables.length > 0 && { variables: namedVariables }),
    context: jobContext,
  };
}
