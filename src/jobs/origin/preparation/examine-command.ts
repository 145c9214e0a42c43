// The first step of preparing a job: what its command says about where it can run.
import { homedir } from 'node:os';
import {
  type Caller,
  callsOf,
  examineTasks,
  programWithoutView,
  type ServerAccess,
  socketUserOf,
  type TaskFindings,
  testSelectionOf,
} from '../../../commands/index.ts';
import type { Classification } from '../../../commands/rules/classify.ts';
import type { ClassLists } from '../../../commands/rules/classes/class-lists.ts';
import { workingCommandsOf } from '../../../commands/rules/classes/invocation-class.ts';
import { whyEvidenceIsLacking } from '../../../commands/rules/leaving-unasked.ts';
import { type LineChecks, lineChecksOf } from '../../../commands/rules/line-checks.ts';
import {
  isUserPlaced,
  type MustLeave,
  whenClassLeaves,
} from '../../../commands/rules/placement-request.ts';
import type { ReasonToStay } from '../../../commands/rules/reasons-to-stay.ts';
import { runnableCallsOf } from '../../../commands/rules/runnable-calls.ts';
import type { WorkForm } from '../../../commands/rules/work-form.ts';
import type { ThisNode } from '../../../mesh/index.ts';
import { NO_ACCESS, whenThere } from '../../../platform/files/if-there.ts';
import type { LocalDirectories } from '../../../platform/machine/directory-proofs.ts';
import type { LoginEnvironment } from '../../../platform/machine/machine-interface.ts';
import type { NodeProbe } from '../../../platform/machine/system-probe.ts';
import { SmallFileReader } from '../../../platform/files/small-file-reader.ts';
import { userFiles } from '../../../platform/files/user-files.ts';
import {
  type ClientEnvironment,
  type JobSpec,
  leavesOnlyIfWorthIt,
} from '../../../protocol/jobs/job-spec.ts';
import { hasProgram } from '../../../protocol/mesh/facts.ts';
import type { ViewNeeds } from '../../../protocol/sync/tree-session.ts';
import type { ProjectService } from '../../../sync/index.ts';
import type { JobId } from '../../../util/index.ts';
import { requiredTools } from '../../executor/tools-here.ts';
import { isAutomatic } from '../../rules/scheduling/node-objections.ts';
import type { Origin } from '../../rules/scheduling/origin.ts';
import type { HistoryStore } from '../history/history-store.ts';
import type { TrackStore } from '../history/track-store.ts';
import type { EnvironmentFilter } from '../sent-environment.ts';
import {
  bareClientsOf,
  classifyInProject,
  findToolsHere,
  taskListsOf,
  whyItMustLeave,
  workFormIn,
} from './job-class.ts';
import { listsFor } from './project-lists.ts';
import { isTooShortToSend, type ShortCommandContext } from './short-commands.ts';

export interface PreparationContext
  extends Pick<ThisNode, 'link'>, Pick<ShortCommandContext, 'ownLoad'> {
  readonly directories: LocalDirectories;
  readonly login: Pick<LoginEnvironment, 'env'>;
  /** The account that commands run as; null: the daemon's own. */
  readonly user: object | null;
  readonly lists: ClassLists;
  readonly probe: NodeProbe;
  readonly projects: Pick<
    ProjectService,
    | 'scanForPlacement'
    | 'mayLeave'
    | 'staleNotice'
    | 'placeOf'
    | 'noteVersions'
    | 'hasProductsElsewhere'
  >;
  readonly history: Pick<
    HistoryStore,
    'loadProject' | 'memoryOf' | 'estimate' | 'longestS' | 'worksLong'
  >;
  readonly track: Pick<
    TrackStore,
    'whyHere' | 'leftOutNodes' | 'nodesUnfitForFirstTry' | 'nodesUnfitForGroup'
  >;
  readonly origin: Pick<Origin, 'canRunHere' | 'candidates'>;
  readonly servers: ServerAccess;
  readonly environments: Pick<EnvironmentFilter, 'mayStart' | 'whyStay'>;
}

export interface SubmittedCommand {
  readonly job: JobId;
  readonly spec: JobSpec;
  /** The submitter's environment; null if the submitter did not send it. */
  readonly environment: ClientEnvironment | null;
}

/** Who chooses the job's node, as far as the command and its options tell. */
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

export interface CallerInFolder extends Caller {
  /** The real path of the job's directory, from which its programs look for files. */
  readonly cwd: string;
  /** See `taskListsOf`. */
  readonly taskLists?: ClassLists | null;
}

export interface ExaminedCommand extends SubmittedCommand {
  /** The submitter's environment with the variables of `--env`. */
  readonly variables: ClientEnvironment;
  /** Those of this machine, with what the job's project binds. */
  readonly lists: ClassLists;
  readonly classified: Classification;
  readonly routing: Routing;
  /**
   * The programs that the command calls, with the directory and the variables that they get. The
   * list of calls is empty if the job surely runs here.
   */
  readonly caller: CallerInFolder;
  readonly viewNeeds: ViewNeeds;
  /** Null if meshwork does not choose among nodes for the job. */
  readonly tasks: TaskFindings | null;
  readonly lackOfEvidence: ReasonToStay | null;
  /** Undefined for a group, and if neither a second try nor evidence depends on its exit code. */
  readonly checks: LineChecks | undefined;
  /** Undefined if a run of this line says nothing about others. */
  readonly workForm: WorkForm | undefined;
}

export const mayRunElsewhere = (routing: Routing): boolean =>
  routing.mayLeaveAutomatically || routing.isPlacedByUser;

/**
 * Classifies the command, and finds out who chooses its node. If it may run on another node, the
 * makefiles and shell scripts that it calls are read, too.
 */
export async function examineCommand(
  submitted: SubmittedCommand,
  context: PreparationContext,
): Promise<ExaminedCommand> {
  const { spec, environment } = submitted;
  const reader = new SmallFileReader();
  const variables = variablesOf(submitted);

  const { lists, isListedAsHeavy } = await listsFor(spec, context.lists, reader);
  const [classified] = await Promise.all([
    classifyInProject(spec, lists, environment, reader),
    // The history answers for the right project only once it has found that project.
    context.history.loadProject(spec.cwd),
  ]);
  const routing = await decideRouting(submitted, classified, context);

  const directInvocations = classified.invocations;
  const invocationsToFollow = mayRunElsewhere(routing) ? directInvocations : [];
  const machine = context.probe.facts();
  const taskLists = taskListsOf(spec, lists);
  const caller = await followCalls(spec, invocationsToFollow, {
    env: variables,
    reader,
    machine,
    taskLists,
  });
  const toolsOfOthers = mayRunElsewhere(routing)
    ? await findToolsOfOthers(submitted, classified, caller, context)
    : [];

  const directAndNestedInvocations = caller.calls.map(({ invocation }) => invocation);
  const required = requiredTools(spec.requires);
  const blocker =
    programWithoutView(required, directInvocations, directAndNestedInvocations) ??
    socketUserOf(required, classified.containers);
  const containers = classified.containers !== null;

  const tasks = routing.isFreeToChoose ? await examineTasks(classified, caller, lists) : null;
  const evidence = leavesOnlyIfWorthIt(spec) ? tasks?.evidence : undefined;
  const runsOnce = routing.mustLeave === 'containers' || evidence?.kind === 'none';
  const isCheckOrBuild = (tasks ?? classified).isCheckOrBuild && !runsOnce;

  // A run with `--local` is judged like any other, although its makefiles are not read.
  const mayBeCheck = classified.isCheckOrBuildButForTasks && spec.group === undefined;
  const mayEarnEvidence = evidence?.kind === 'name' || evidence?.kind === 'none';
  // Each item of `map` has to pass for itself. A single call of an MCP tool has a batch id, too.
  const isItemOfMap = spec.batch !== undefined && spec.target.kind === 'any';
  const tests =
    mayBeCheck && !isItemOfMap
      ? await testSelectionOf(directInvocations, caller, context.lists)
      : undefined;
  const checks =
    mayBeCheck || mayEarnEvidence ? { ...lineChecksOf(spec.command), tests } : undefined;
  // In `make && ./migrate`, the computing of `make` says nothing about the unknown program.
  const sharesLine = evidence?.kind === 'none' && hasSeveralWorkers(classified, lists);
  // A run without a job is known only by the exit code of its whole line.
  const isProvable = checks !== undefined && checks.codes !== 'lost' && !sharesLine;
  const form = workFormIn(spec.cwd, classified, lists);
  const worksLong = isProvable
    ? isListedAsHeavy || context.history.worksLong(spec.cwd, checks.command, form)
    : null;
  const isOverloaded = context.ownLoad().overloaded;
  const canRunHere =
    !mayEarnEvidence || (await canGatherEvidence(submitted, classified, caller, context));

  return {
    ...submitted,
    variables,
    lists,
    classified: { ...classified, isCheckOrBuild },
    routing,
    caller: { ...caller, toolsOfOthers },
    viewNeeds: { containers, ...(blocker && { without_view: blocker }) },
    tasks,
    lackOfEvidence: evidence
      ? whyEvidenceIsLacking(evidence, { worksLong, isOverloaded, canRunHere })
      : null,
    checks,
    workForm: form && tellsWhetherItPasses(spec, checks) ? form : undefined,
  };
}

const hasSeveralWorkers = (classified: Classification, lists: ClassLists): boolean =>
  workingCommandsOf(classified, lists).filter((one) => one.class !== 'light').length > 1;

/** Without `checks`, a job is judged by the exit code of its whole line. */
const tellsWhetherItPasses = ({ command }: JobSpec, checks: LineChecks | undefined): boolean =>
  checks !== undefined || lineChecksOf(command).codes === 'shown';

const variablesOf = ({ spec, environment }: SubmittedCommand): ClientEnvironment => ({
  ...environment,
  ...spec.env,
});

async function findToolsOfOthers(
  submitted: SubmittedCommand,
  classified: Classification,
  { calls }: Caller,
  { origin, probe }: PreparationContext,
): Promise<string[]> {
  // The precautions for dotnet also hold in makefiles and scripts, so it is looked for there, too.
  const called = new Set(classified.tools);
  if (calls.some(({ program }) => program === 'dotnet')) called.add('dotnet');

  const isOfAnyNode = (tool: string): boolean =>
    origin.candidates().some(({ facts }) => hasProgram(facts, tool));
  const tools = [...called].filter((tool) => !hasProgram(probe.facts(), tool) && isOfAnyNode(tool));
  if (tools.length === 0) return [];

  // The submitter's PATH may have more than this node's facts tell.
  const variables = submitted.environment && variablesOf(submitted);
  const found = await findToolsHere(tools, submitted.spec.cwd, probe, variables);
  return tools.filter((tool) => !found.includes(tool));
}

/** Whether this machine has slots, and the programs of some command that needs evidence. */
async function canGatherEvidence(
  submitted: SubmittedCommand,
  classified: Classification,
  caller: CallerInFolder,
  { probe, origin, lists }: PreparationContext,
): Promise<boolean> {
  const self = origin.candidates().find(({ isSelf }) => isSelf);
  if (self?.facts.slots === 0) return false;

  const { tools } = classified;
  const variables = submitted.environment && variablesOf(submitted);
  const found = await findToolsHere([...tools], submitted.spec.cwd, probe, variables);
  const missing = tools.filter((tool) => !found.includes(tool) && !(tool in probe.facts().tools));
  if (missing.length === 0) return true;

  const invocations = runnableCallsOf(classified, missing);
  const { evidence } = await examineTasks({ ...classified, invocations }, caller, lists);
  return evidence.kind !== 'known';
}

async function decideRouting(
  submitted: SubmittedCommand,
  classified: Classification,
  context: PreparationContext,
): Promise<Routing> {
  const { spec, environment } = submitted;
  const variables = environment === null ? null : variablesOf(submitted);
  const bareClients = await bareClientsOf(spec, classified, context.probe, variables);
  const mustLeave = await whyItMustLeave(spec, classified, context.probe, variables, bareClients);

  const canRunHere = mustLeave === undefined;
  const isTooShort = canRunHere && (await isTooShortToSend(spec, classified, context));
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

/** Finds the programs that the invocations call, also through makefiles and shell scripts. */
async function followCalls(
  spec: JobSpec,
  invocations: Classification['invocations'],
  { env, reader, machine, taskLists = null }: Omit<CallerInFolder, 'calls' | 'cwd'>,
): Promise<CallerInFolder> {
  const realPath =
    invocations.length === 0 ? null : await whenThere(userFiles.realpath(spec.cwd), NO_ACCESS);
  const cwd = realPath ?? spec.cwd;

  const calls = await callsOf(invocations, cwd, reader, env, taskLists);
  return { cwd, env: { HOME: homedir(), ...env }, reader, machine, calls, taskLists };
}
