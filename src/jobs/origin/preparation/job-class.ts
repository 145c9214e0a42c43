// Finds the class of a job's command, and whether this machine could run it at all.
import {
  callsOf,
  directoryFrom,
  doesOnlyManageContainers,
  isKnownDespiteDev,
  lookupIn,
  readScripts,
  surelyCallsContainerTool,
  toolsAsCalled,
  withoutUnreachedSweeps,
} from '../../../commands/index.ts';
import {
  type ClassContext,
  type Classification,
  classify,
} from '../../../commands/rules/classify.ts';
import { type ClassLists, matchClass } from '../../../commands/rules/classes/class-lists.ts';
import { CONTAINER_TOOLS, isContainerCall } from '../../../commands/rules/classes/containers.ts';
import { isContainerServer } from '../../../commands/rules/classes/container-servers.ts';
import { boundPatternOfProject } from '../../../commands/rules/classes/invocation-class.ts';
import { withDefinitions } from '../../../commands/rules/environment/shell-functions.ts';
import { lineChecksOf } from '../../../commands/rules/line-checks.ts';
import { isParallelBuild } from '../../../commands/rules/parallel-builds.ts';
import {
  hasRequirements,
  type MustLeave,
  whenClassLeaves,
} from '../../../commands/rules/placement-request.ts';
import type { Invocation } from '../../../commands/rules/shell/command-walk.ts';
import { waitsFor } from '../../../commands/rules/shell/sure-steps.ts';
import { isTestRunner } from '../../../commands/rules/test-runners.ts';
import { type WorkForm, workFormOf } from '../../../commands/rules/work-form.ts';
import type { NodeProbe } from '../../../platform/machine/system-probe.ts';
import { SmallFileReader } from '../../../platform/files/small-file-reader.ts';
import type { ApiResults } from '../../../protocol/control-reports.ts';
import type { ApiParams } from '../../../protocol/control-requests.ts';
import {
  type ClientEnvironment,
  type JobSpec,
  leavesOnlyIfWorthIt,
} from '../../../protocol/jobs/job-spec.ts';
import { hasProgram } from '../../../protocol/mesh/facts.ts';
import { requiredTools, toolsHere } from '../../executor/tools-here.ts';
import { isAutomatic } from '../../rules/scheduling/node-objections.ts';
import { requirementReasons } from '../../rules/scheduling/requirements.ts';
import type { HistoryStore } from '../history/history-store.ts';
import { locksOf } from './job-locks.ts';
import { listsFor } from './project-lists.ts';

const SCRIPT_FOLDERS_MAX = 16;
/**
 * `meshwork shell` is classified like this command. The real shell is chosen only when the job
 * runs.
 */
const INTERACTIVE_SHELL: JobSpec['command'] = { kind: 'argv', argv: ['sh', '-i'] };
/** In place of the submitter's variables, this has tools searched in the login PATH. */
const LOGIN_ENVIRONMENT = null;

/**
 * Classifies a command by its words, and by the package scripts and shell functions it runs. Its
 * `containers` also have what its makefiles and shell scripts run.
 */
export async function classifyInProject(
  spec: JobSpec,
  lists: ClassLists,
  environment: ClientEnvironment | null,
  reader = new SmallFileReader(),
): Promise<Classification> {
  const { cwd, terminal, env, shell } = spec;
  const command = shell === true ? INTERACTIVE_SHELL : withDefinitions(spec.command, environment);

  const askedFolders = new Set<string>();
  const scriptsByFolder = new Map<string, Readonly<Record<string, string>>>();
  const scriptIn = (folder: string, name: string): string | null | undefined => {
    askedFolders.add(folder);
    const scripts = scriptsByFolder.get(folder);
    return scripts && lookupIn(scripts)(name);
  };
  const variables = { ...environment, ...env };
  const knownCalls = new Set<string>();
  const classifyWithKnownScripts = (
    found: Pick<ClassContext, 'calls' | 'isContainerToolSure' | 'isContainerServerSure'> = {},
  ): Classification =>
    classify(command, {
      lists,
      ...found,
      isAttended: terminal !== null && env['CI'] === undefined,
      env: variables,
      scripts: (name) => scriptIn(cwd, name) ?? null,
      scriptsAt: (folder, name) => scriptIn(directoryFrom(cwd, folder), name),
      isKnownByCommands: (call) => knownCalls.size > 0 && knownCalls.has(keyOf(call)),
    });

  // The first pass knows no scripts, and shows in which folders they are looked for.
  const withoutScripts = classifyWithKnownScripts();
  for (const folder of [...askedFolders].slice(0, SCRIPT_FOLDERS_MAX))
    scriptsByFolder.set(folder, await readScripts(folder, reader));
  const withScripts = askedFolders.size === 0 ? withoutScripts : classifyWithKnownScripts();
  // `make -n` runs no recipe.
  if (withScripts.class === 'light') return withScripts;

  const taskLists = taskListsOf(spec, lists);
  const around = { cwd, reader, env: variables, taskLists };
  for (const call of withScripts.invocations)
    if (await isKnownDespiteDev(call, around, lists)) knownCalls.add(keyOf(call));
  const classified = knownCalls.size === 0 ? withScripts : classifyWithKnownScripts();

  const calls = await callsOf(classified.invocations, cwd, reader, variables, taskLists);
  if (!calls.some(isContainerCall)) return classified;

  const search = [classified, cwd, reader, variables, taskLists] as const;
  const isContainerToolSure =
    doesOnlyManageContainers(calls, classified.files, lists) ||
    (await surelyCallsContainerTool(...search));
  const isContainerServerSure =
    calls.some(({ invocation }) => isContainerServer(invocation)) &&
    (await surelyCallsContainerTool(
      ...search,
      (call, line) => isContainerServer(call) && waitsFor(call, line),
    ));
  return classifyWithKnownScripts({
    calls: await withoutUnreachedSweeps(calls, reader, variables),
    isContainerToolSure,
    isContainerServerSure,
  });
}

const keyOf = ({ directory, assigned, argv }: Invocation): string =>
  JSON.stringify([directory, assigned, argv.map(({ text }) => text)]);

/**
 * The tasks of workspaces and of tools such as poe are read only for a command that needs evidence.
 * One that the user sends leaves whatever they run.
 */
export const taskListsOf = (spec: JobSpec, lists: ClassLists): ClassLists | null =>
  leavesOnlyIfWorthIt(spec) ? lists : null;

interface ClassSources {
  readonly lists: ClassLists;
  readonly history: Pick<HistoryStore, 'loadProject' | 'worksLong'>;
}

export const workFormIn = (
  cwd: string,
  { typed }: Classification,
  lists: ClassLists,
): WorkForm | undefined => workFormOf(typed, lists, { cwd, resolve: directoryFrom });

/** Records a long run that has passed here without a job. */
export async function recordWorkWithoutJob(
  { spec, seconds, busy_share: busyShare }: ApiParams<'ran_long'>,
  {
    lists,
    history,
  }: { readonly lists: ClassLists; readonly history: Pick<HistoryStore, 'recordWork'> },
  environment: ClientEnvironment | null,
): Promise<void> {
  const { cwd, command } = spec;
  // The run is known only by the exit code of its whole line.
  const hasPassed = lineChecksOf(command).codes === 'shown';
  const classified = await classifyInProject(spec, lists, environment);
  const form = hasPassed ? workFormIn(cwd, classified, lists) : undefined;
  history.recordWork(cwd, command, seconds, busyShare, form);
}

/**
 * Whether a command that is in no list has kept this machine busy for long, and so deserves a slot.
 * Its class stays, since its time does not tell whether it acts on this machine.
 */
export async function hasEarnedSlot(
  { cwd, command }: JobSpec,
  classified: Classification,
  { lists, history }: ClassSources,
): Promise<boolean> {
  const isOtherBySettings = classified.invocations.some(
    ({ name, args }) => matchClass(lists.settings, name, args)?.class === 'other',
  );
  if (classified.class !== 'other' || classified.servesOrWatches || isOtherBySettings) return false;

  await history.loadProject(cwd);
  const form = workFormIn(cwd, classified, lists);
  // Only a job tells the exit code of a command that a pipe follows.
  return [command, lineChecksOf(command).command].some((one) => history.worksLong(cwd, one, form));
}

/** The container tools that count as missing here, since the job needs their engine in vain. */
export async function bareClientsOf(
  spec: JobSpec,
  { containers }: Classification,
  probe: NodeProbe,
  variables: ClientEnvironment | null,
): Promise<readonly string[]> {
  const { engineUse = 'any', tools: called = [], runsNothingElse = false } = containers ?? {};
  // The rest of a line that only asks the client may still need the engine that `--need` requires.
  const mayUseOtherEngine = engineUse === 'any' || (engineUse === 'none' && !runsNothingElse);
  if (!isAutomatic(spec) || !mayUseOtherEngine) return [];

  const tools = [...requiredTools(spec.requires), ...(engineUse === 'any' ? called : [])];
  const clients = tools.filter((tool) => CONTAINER_TOOLS.has(tool));
  return clients.length === 0 ? [] : probe.bareClientsAmong(clients, variables);
}

/**
 * Why automatic routing has to find another node for a job; undefined if it need not, or if a node
 * is named.
 * @param variables the submitter's environment, whose PATH is searched for tools; if null, the
 *   login environment is used
 */
export async function whyItMustLeave(
  spec: JobSpec,
  { containers, tools: typedTools }: Classification,
  probe: NodeProbe,
  variables: ClientEnvironment | null,
  bareClients: readonly string[] = [],
): Promise<MustLeave | undefined> {
  if (!isAutomatic(spec)) return undefined;

  // A branch without the tool may act on this machine, so it must not run on another one unasked.
  const containerTools =
    containers?.alsoBound === null && containers.isSure ? containers.tools : [];
  const wanted = [...requiredTools(spec.requires), ...containerTools];
  const found = await findToolsHere(wanted, spec.cwd, probe, variables);

  const facts = probe.facts();
  const isHere = (tool: string): boolean =>
    !bareClients.includes(tool) && (found.includes(tool) || hasProgram(facts, tool));
  // Without a load, the memory that is free at present is not looked at.
  const load = null;
  const unmetRequirements = requirementReasons(spec.requires, facts, load, isHere);
  if (unmetRequirements.length > 0) return 'requirement';

  // A clean-up is meant for this machine if that has one of its clients, whatever else it calls.
  if (containers?.engineUse === 'sweeps' && containerTools.some(isHere)) return undefined;

  // A script that names docker and podman mostly takes whichever it finds.
  const needed = containerTools.filter(
    (tool) => typedTools.includes(tool) || !containerTools.some(isHere),
  );
  return needed.every(isHere) ? undefined : 'containers';
}

export async function findToolsHere(
  tools: string[],
  cwd: string,
  probe: NodeProbe,
  variables: ClientEnvironment | null,
): Promise<readonly string[]> {
  if (variables === null) return toolsHere(probe, tools);

  const caller = { env: variables, cwd, pins: {} };
  const found = await toolsAsCalled([], tools, { probe, caller, root: null });
  return found.toolsHere;
}

/**
 * Tells a command's class, such as `heavy`, and whether automatic routing runs it in place, without
 * a slot.
 */
export async function classOf(
  spec: JobSpec,
  sources: ClassSources & { readonly probe: NodeProbe },
  environment: ClientEnvironment | null,
  isOverloaded: boolean,
): Promise<ApiResults['classify']> {
  const reader = new SmallFileReader();
  const { lists, isListedAsHeavy } = await listsFor(spec, sources.lists, reader);
  const classified = await classifyInProject(spec, lists, environment, reader);
  const { locks, settingsFault } = await locksOf(spec, reader, async () => classified);
  const { probe } = sources;
  const bareClients = await bareClientsOf(spec, classified, probe, environment);
  const mustLeave = await whyItMustLeave(spec, classified, probe, LOGIN_ENVIRONMENT, bareClients);

  const jobClass = classified.class;
  const needsSlot =
    classified.mayBeHeavy || isListedAsHeavy || (await hasEarnedSlot(spec, classified, sources));
  const when = whenClassLeaves({ jobClass, target: { kind: 'bash' }, mustLeave });
  const isLight =
    when === 'if it cannot run here' || (when === 'if overloaded' && !isOverloaded && !needsSlot);
  const belongsHere = when === 'never' || (isLight && !hasRequirements(spec.requires));
  // Only a job can hold a lock, or tell of a fault in the project's settings or of a missing engine.
  const needsJob = locks.length > 0 || settingsFault !== null || mayMissEngine(classified, probe);
  const isBound = (call: Invocation): boolean => boundPatternOfProject(call, lists) !== null;

  return {
    class: jobClass,
    reason: classified.reason,
    stays: belongsHere && !needsJob,
    ...(classified.servesOrWatches && { serves: true }),
    ...(locks.length > 0 && { locks }),
    ...(classified.invocations.some(isTestRunner) && { names_runner: true }),
    ...(classified.invocations.some(isParallelBuild) && { names_build: true }),
    ...(jobClass === 'bound' && classified.invocations.some(isBound) && { names_bound: true }),
  };
}

function mayMissEngine({ containers }: Classification, probe: NodeProbe): boolean {
  if (containers?.alsoBound !== null) return false;
  const { tools, isSure, engineUse } = containers;
  // Other sure calls go to an engine, or need none of another node.
  if (isSure && engineUse !== 'sweeps') return false;
  return tools.length > 0 && !tools.some((tool) => tool in probe.facts().tools);
}
