// The first step of preparing a job: what its command says about where it can run.
import { homedir } from 'node:os';
import {
  type Caller,
  callsOf,
  examineTasks,
  knownChecksOf,
  programWithoutView,
  type ServerAccess,
  socketUserOf,
  type TaskFindings,
} from '../../../commands/index.ts';
import type { MachineLists } from '../../../commands/rules/classes/class-lists.ts';
import type { Evidence } from '../../../commands/rules/classes/evidence.ts';
import { workingCommandsOf } from '../../../commands/rules/classes/invocation-class.ts';
import { whyEvidenceIsLacking } from '../../../commands/rules/leaving-unasked.ts';
import { type LineChecks, lineChecksOf } from '../../../commands/rules/line-checks.ts';
import { testRunOf } from '../../../commands/rules/test-summaries.ts';
import {
  isUserPlaced,
  type MustLeave,
  whenClassLeaves,
} from '../../../commands/rules/placement-request.ts';
import type { ReasonToStay } from '../../../commands/rules/reasons-to-stay.ts';
import { runnableCallsOf } from '../../../commands/rules/runnable-calls.ts';
import type { WorkForm } from '../../../commands/rules/work-form.ts';
import type { Rerun } from '../../../commands/rules/purpose.ts';
import type { ThisNode } from '../../../mesh/index.ts';
import { NO_ACCESS, whenThere } from '../../../platform/files/if-there.ts';
import type { LocalDirectories } from '../../../platform/machine/directory-proofs.ts';
import type { LoginEnvironment } from '../../../platform/machine/machine-interface.ts';
import type { NodeProbe } from '../../../platform/machine/system-probe.ts';
import { userFiles } from '../../../platform/files/user-files.ts';
import { isInheritedVariable } from '../../../protocol/jobs/inherited-variables.ts';
import { leavesOnlyIfWorthIt, spreadsToHomes } from '../../../protocol/jobs/job-spec.ts';
import { hasProgram } from '../../../protocol/mesh/facts.ts';
import type { ViewNeeds } from '../../../protocol/sync/tree-session.ts';
import type { ProjectService } from '../../../sync/index.ts';
import type { JobId } from '../../../util/index.ts';
import { requiredTools } from '../../executor/tools-here.ts';
import { isAutomatic } from '../../rules/scheduling/node-objections.ts';
import type { Origin } from '../../rules/scheduling/origin.ts';
import type { HistoryStore } from '../history/history-store.ts';
import type { TrackStore } from '../history/track-store.ts';
import type { TriesByHand } from '../history/tries-by-hand.ts';
import type { EnvironmentFilter } from '../sent-environment.ts';
import { type CommandInProject, readCommand, workFormIn } from './command-in-project.ts';
import { bareClientsOf, leavesForGpu, toolsMissingHere, whyItMustLeave } from './missing-here.ts';
import { isTooShortToSend, type ShortCommandContext } from './short-commands.ts';
import { type StateNeed, stateNeedsOf } from './state-needs.ts';

export interface PreparationContext
  extends Pick<ThisNode, 'link'>, Pick<ShortCommandContext, 'ownLoad'> {
  readonly directories: LocalDirectories;
  readonly login: Pick<LoginEnvironment, 'env'>;
  /** The account that commands run as; null: the daemon's own. */
  readonly user: object | null;
  readonly machineLists: MachineLists;
  readonly probe: NodeProbe;
  readonly projects: Pick<
    ProjectService,
    | 'scanForPlacement'
    | 'mayLeave'
    | 'staleNotice'
    | 'placeOf'
    | 'undecidedAround'
    | 'scannedFor'
    | 'noteVersions'
    | 'hasProductsElsewhere'
  >;
  readonly history: Pick<
    HistoryStore,
    'loadProject' | 'memoryOf' | 'estimate' | 'longestS' | 'worksLong'
  >;
  readonly track: Pick<
    TrackStore,
    | 'whyHere'
    | 'statesElsewhere'
    | 'leftOutNodes'
    | 'nodesUnfitForFirstTry'
    | 'nodesUnfitForGroup'
    | 'hasPassedChecksOn'
    | 'variablesNewToChecks'
  >;
  readonly triesByHand: Pick<TriesByHand, 'whyHere' | 'whyUneditedStays'>;
  readonly origin: Pick<Origin, 'canRunHere' | 'candidates' | 'unseen'>;
  readonly servers: ServerAccess;
  readonly environments: Pick<
    EnvironmentFilter,
    | 'readExcludedFiles'
    | 'readSkippedFiles'
    | 'mayStart'
    | 'answers'
    | 'undecidedFor'
    | 'withoutUnnamed'
    | 'setByFiles'
    | 'forNode'
    | 'sentToAnyNode'
    | 'unnamedIn'
  >;
}

interface Routing {
  /** Why this machine can't run the job; undefined if it can, or if a node is named. */
  readonly mustLeave: MustLeave | undefined;
  /** The container tools that are installed here, but whose engine does not answer. */
  readonly bareClients: readonly string[];
  readonly isTooShortToSend: boolean;
  /** The user has named a node, or has required what this machine lacks. */
  readonly isPlacedByUser: boolean;
  readonly mayLeaveAutomatically: boolean;
  /** It may leave automatically, and need not. */
  readonly isFreeToChoose: boolean;
}

export interface CallerInFolder
  extends Caller, Pick<CommandInProject, 'taskLists' | 'isListedAsHeavy'> {
  /** The real path of the job's directory, from which its programs look for files. */
  readonly cwd: string;
}

interface FollowedCommand extends CommandInProject {
  readonly routing: Routing;
  /**
   * The programs that the command calls, with the directory and the variables that they get. The
   * list of calls is empty if the job surely runs here.
   */
  readonly caller: CallerInFolder;
}

export interface ExaminedCommand extends FollowedCommand {
  readonly job: JobId;
  readonly viewNeeds: ViewNeeds;
  readonly states: readonly StateNeed[];
  /** Null if meshwork does not choose among nodes for the job. */
  readonly tasks: TaskFindings | null;
  /** Only a line whose rerun is harmless may get a second try. */
  readonly rerun: Rerun;
  readonly lackOfEvidence: ReasonToStay | null;
  /** Undefined for a group, and if neither a second try nor evidence depends on its exit code. */
  readonly checks: LineChecks | undefined;
  /** Undefined if a run of this line says nothing about others. */
  readonly workForm: WorkForm | undefined;
}

export const mayRunElsewhere = (routing: Routing): boolean =>
  routing.mayLeaveAutomatically || routing.isPlacedByUser;

/**
 * The machine's class lists serve only to read the command. Every later step uses the project's
 * lists, which include them. So a command that the project keeps here stays, even if a script calls
 * it.
 */
export async function examineCommand(
  { job, spec, environment }: Pick<ExaminedCommand, 'job' | 'spec' | 'environment'>,
  context: PreparationContext,
): Promise<ExaminedCommand> {
  const [read] = await Promise.all([
    readCommand(spec, context.machineLists, environment),
    // The history answers for the right project only once it has found that project.
    context.history.loadProject(spec.cwd),
  ]);
  const statesElsewhere = await statesIfAnyElsewhere(read, context);
  const routing = await decideRouting(read, statesElsewhere ?? [], context);
  const caller = await followCalls(read, routing, context);
  const command = { ...read, routing, caller };
  if (spec.sync === null && mayRunElsewhere(routing))
    await readUndecidedFiles({ job, spec, environment }, context);

  // A pass in a comparison counts like that of a first try, so its tasks must be known, too.
  const tasks =
    routing.isFreeToChoose || spec.compared
      ? await examineTasks(read.classified, caller, read.projectLists)
      : null;
  // A command that the user sends needs no evidence.
  const evidence = leavesOnlyIfWorthIt(spec) ? tasks?.evidence : undefined;
  const checks = await checksOf(command, evidence);
  // How a command ends in a node's home says nothing about that node's fitness for the project.
  const runsOnce =
    routing.mustLeave === 'containers' || evidence?.kind === 'none' || spreadsToHomes(spec);

  return {
    ...command,
    job,
    viewNeeds: viewNeedsOf(command),
    states:
      statesElsewhere ?? (await stateNeedsOf({ ...caller, files: read.classified.files }, [])),
    tasks,
    rerun: runsOnce ? 'may harm' : (tasks ?? read.classified).rerun,
    lackOfEvidence: evidence ? await lackOfEvidence(command, evidence, checks, context) : null,
    checks,
    workForm: tellsWhetherItPasses(command, checks) ? workFormIn(command) : undefined,
  };
}

/** No scan follows for a job that sends no files, but the variables of its secrets must stay, too. */
async function readUndecidedFiles(
  submitted: Pick<ExaminedCommand, 'job' | 'spec' | 'environment'>,
  { projects, environments }: PreparationContext,
): Promise<void> {
  const found = await projects.undecidedAround(submitted.spec, submitted.environment ?? {});
  if (found !== null) await environments.readExcludedFiles(submitted, found.root, found.undecided);
}

/**
 * While a project has a state on another node, even a command that stays here may read or replace it.
 * @returns null if it has none, so that no makefile or script has to be read for this
 */
async function statesIfAnyElsewhere(
  command: CommandInProject,
  { track }: PreparationContext,
): Promise<StateNeed[] | null> {
  const noted = track.statesElsewhere(command.spec.cwd);
  if (noted.length === 0) return null;
  const { reader, classified } = command;
  return stateNeedsOf({ ...(await readCalls(command)), reader, files: classified.files }, noted);
}

async function readCalls(
  command: CommandInProject,
): Promise<Pick<CallerInFolder, 'cwd' | 'calls'>> {
  const { spec, classified, variables, reader, taskLists } = command;
  const cwd = (await whenThere(userFiles.realpath(spec.cwd), NO_ACCESS)) ?? spec.cwd;
  return { cwd, calls: await callsOf(classified.invocations, cwd, reader, variables, taskLists) };
}

async function decideRouting(
  command: CommandInProject,
  states: readonly StateNeed[],
  context: PreparationContext,
): Promise<Routing> {
  const { spec, classified } = command;
  const bareClients = await bareClientsOf(command, context.probe);
  const mustLeave = leavesForGpu(command, context.probe, context.origin)
    ? 'requirement'
    : await whyItMustLeave(command, context.probe, bareClients);

  const canRunHere = mustLeave === undefined;
  // If the build or the coverage that a command reads is on another node, its runs here were short
  // only because they found nothing to read.
  const readsElsewhere = states.some(({ elsewhere }) => elsewhere.length > 0);
  const isTooShort =
    canRunHere &&
    !readsElsewhere &&
    !spec.compared &&
    (await isTooShortToSend(spec, classified, context));
  const job = { jobClass: classified.class, target: spec.target, mustLeave };
  const mayLeave = isAutomatic(spec) && !isTooShort && whenClassLeaves(job) !== 'never';

  return {
    mustLeave,
    bareClients,
    isTooShortToSend: isTooShort,
    isPlacedByUser: isUserPlaced(job),
    mayLeaveAutomatically: mayLeave,
    isFreeToChoose: mayLeave && canRunHere,
  };
}

/**
 * Finds the programs that a command calls, also through makefiles and scripts, if it may leave.
 * `taskLists` are the project's lists, or null if no tasks need to be read for evidence.
 */
async function followCalls(
  command: CommandInProject,
  routing: Routing,
  context: PreparationContext,
): Promise<CallerInFolder> {
  const { spec, classified, variables, reader, taskLists, isListedAsHeavy } = command;
  const env = { HOME: homedir(), ...variables };
  const caller = { env, reader, taskLists, isListedAsHeavy, machine: context.probe.facts() };
  if (!mayRunElsewhere(routing) || classified.invocations.length === 0)
    return { ...caller, cwd: spec.cwd, calls: [] };

  const { cwd, calls } = await readCalls(command);
  const toolsOfOthers = await findToolsOfOthers(command, calls, context);
  const lacksTool = routing.mustLeave === 'containers' || toolsOfOthers.length > 0;
  const cannotRunHere = lacksTool && !routing.isPlacedByUser;
  const hasNoSlots = !hasSlotsHere(context) && !routing.isPlacedByUser;
  return { ...caller, cwd, calls, toolsOfOthers, cannotRunHere, hasNoSlots };
}

const hasSlotsHere = ({ origin }: PreparationContext): boolean =>
  origin.candidates().find(({ isSelf }) => isSelf)?.facts.slots !== 0;

function findToolsOfOthers(
  command: CommandInProject,
  calls: Caller['calls'],
  { origin, probe }: PreparationContext,
): Promise<string[]> {
  // A recipe may call a tool only where it is installed. So of its tools only dotnet counts, whose
  // own precautions would keep it here.
  const called = new Set(command.classified.tools);
  if (calls.some(({ program }) => program === 'dotnet')) called.add('dotnet');

  const nodes = origin.candidates();
  const inMesh = [...called].filter((tool) => nodes.some(({ facts }) => hasProgram(facts, tool)));
  const unreported = inMesh.filter((tool) => !hasProgram(probe.facts(), tool));
  return toolsMissingHere(unreported, command, probe);
}

function viewNeedsOf({ spec, classified, caller }: FollowedCommand): ViewNeeds {
  const required = requiredTools(spec.requires);
  const withNested = caller.calls.map(({ invocation }) => invocation);
  const blocker =
    programWithoutView(required, classified.invocations, withNested) ??
    socketUserOf(required, classified.containers);
  return { containers: classified.containers !== null, ...(blocker && { without_view: blocker }) };
}

const mayBeEarned = (evidence: Evidence | undefined): boolean =>
  evidence?.kind === 'name' || evidence?.kind === 'none';

async function checksOf(
  command: FollowedCommand,
  evidence: Evidence | undefined,
): Promise<LineChecks | undefined> {
  const { spec, classified } = command;
  const mayBeCheck = classified.rerun !== 'may harm' && spec.group === undefined;
  if (!mayBeCheck) return mayBeEarned(evidence) ? lineChecksOf(spec.command) : undefined;

  const { calls, known } = await expandLine(command);
  const nested = calls.map(({ invocation }) => invocation);
  const testRun = testRunOf([...classified.invocations, ...nested]);
  return { ...lineChecksOf(spec.command), known, testRun };
}

/**
 * A line has the same checks wherever it runs, so all its tasks are read, also for `--local` and for a
 * named node.
 */
export async function expandLine(command: CommandInProject) {
  const { spec, classified, variables: env, reader, projectLists: lists } = command;
  const { calls } = await readCalls({ ...command, taskLists: lists });
  const named = Object.entries(spec.env).filter(
    ([name]) => spec.named_env?.includes(name) === true || !isInheritedVariable(name),
  );
  const given = Object.fromEntries(named);
  const known = await knownChecksOf({
    calls,
    course: classified.course,
    env,
    given,
    reader,
    lists,
  });
  return { calls, known };
}

/** Without `checks`, a job is judged by the exit code of its whole line. */
const tellsWhetherItPasses = ({ spec }: CommandInProject, checks?: LineChecks): boolean =>
  checks !== undefined || lineChecksOf(spec.command).codes === 'shown';

async function lackOfEvidence(
  command: FollowedCommand,
  evidence: Evidence,
  checks: LineChecks | undefined,
  context: PreparationContext,
): Promise<ReasonToStay | null> {
  // In `make && ./migrate`, a long run of `make` says nothing about the unknown program.
  const sharesLine = evidence.kind === 'none' && hasSeveralWorkers(command);
  const isProvable = checks !== undefined && checks.codes !== 'lost' && !sharesLine;
  const worksLong = isProvable
    ? command.isListedAsHeavy ||
      context.history.worksLong(command.spec.cwd, checks.command, workFormIn(command))
    : null;

  const circumstances = {
    worksLong,
    isOverloaded: context.ownLoad().overloaded,
    canRunHere: !mayBeEarned(evidence) || (await canGatherEvidence(command, context)),
  };
  return whyEvidenceIsLacking(evidence, circumstances, command.spec);
}

const hasSeveralWorkers = ({ classified, projectLists }: CommandInProject): boolean =>
  workingCommandsOf(classified, projectLists).filter((one) => one.class !== 'light').length > 1;

/** Whether this machine has slots, and the programs of some command that needs evidence. */
async function canGatherEvidence(
  command: FollowedCommand,
  context: PreparationContext,
): Promise<boolean> {
  if (!hasSlotsHere(context)) return false;

  const { classified, caller, projectLists } = command;
  const missing = await toolsMissingHere(classified.tools, command, context.probe);
  if (missing.length === 0) return true;

  const invocations = runnableCallsOf(classified, missing);
  const { evidence } = await examineTasks({ ...classified, invocations }, caller, projectLists);
  return evidence.kind !== 'known';
}
