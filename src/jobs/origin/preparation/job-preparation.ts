// Examines a submitted job before it is placed: classifies the command, finds the tools and
// versions that it needs, has the project scanned, and looks for reasons to stay on this machine,
// such as a file outside of the project. The `caller` is the submitter's environment with the
// programs that the command calls. `workspace` is what placement needs to know of the project's
// files, or null if none are sent. `mustLeave` says why this machine can't run the job. A job
// `isNamed` if the user named a node or required what this machine lacks, and `mayLeave` if
// automatic routing may send it away. `served` is a reason to stay: the command needs a local
// server that no tunnel would reach.
import { isParallelBuild } from '../../../commands/rules/parallel-builds.ts';
import { isTestRunner } from '../../../commands/rules/test-runners.ts';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import type { LocalDirectories } from '../../../platform/machine/directory-proofs.ts';
import type { NodeProbe } from '../../../platform/machine/system-probe.ts';
import {
  familyOf,
  type JobId,
  MANAGED_TOOLS,
  MeshError,
  type NodeId,
} from '../../../util/index.ts';
import { isInheritedVariable } from '../../../protocol/inherited-variables.ts';
import { withDefinitions } from '../../../commands/rules/environment/shell-functions.ts';
import {
  type Classification,
  classify,
  type ClassLists,
  locksFor,
} from '../../../commands/rules/classify.ts';
import { toolsOf } from '../../../commands/rules/tools/needed-tools.ts';
import { isChange } from '../../../commands/rules/line-needs.ts';
import { isSlotless } from '../../../commands/rules/lasting-jobs.ts';
import { projectPins } from '../../../commands/rules/tools/compatible-versions.ts';
import type { Submission } from '../../rules/scheduling/origin-job.ts';
import {
  type MustLeave,
  type PlacementRequest,
  type StaysHere,
  hasRequirements,
  isUserPlaced,
} from '../../../commands/rules/placement-request.ts';
import { requirementReasons } from '../../rules/scheduling/requirements.ts';
import { NO_ACCESS, whenThere } from '../../../platform/if-there.ts';
import { userFiles } from '../../../platform/user-files.ts';
import type { LoginEnvironment } from '../../../platform/machine/machine-interface.ts';
import type {
  ClientEnvironment,
  Command,
  JobContext,
  JobSpec,
} from '../../../protocol/job-spec.ts';
import type { ViewNeeds } from '../../../protocol/sync/tree-session.ts';
import { isBeforeProtocol4 } from '../../../protocol/version.ts';
import type { ThisNode } from '../../../mesh/index.ts';
import { requiredTools, toolsHere } from '../../executor/job-check.ts';
import {
  PROJECT_SETTINGS_NAME,
  type ProjectService,
  readProjectLocks,
} from '../../../sync/index.ts';
import { nowMs } from '../../../platform/machine-loop.ts';
import { realPathOf, SmallFileReader } from '../../../platform/small-file-reader.ts';
import {
  type Caller,
  callsOf,
  directoryFrom,
  stayForMissing,
  NO_SERVERS,
  noticesThere,
  programsChosen,
  readPins,
  readScripts,
  type ReasonToStay,
  type ServerAccess,
  captureContext,
  toolsAsCalled,
  toolSettings,
  viewNeedsOf,
  gitReasonToStay,
  whatIsOutside,
  whatItChanges,
  whatItSurelyChanges,
  whatLocks,
  whatToolsChange,
  findLocalServers,
} from '../../../commands/index.ts';
import type { CommandMarks } from '../history/command-marks.ts';
import type { NamedPort } from '../../../commands/rules/environment/local-ports.ts';
import type { HistoryStore } from '../history/history-store.ts';
import { isTooShortToSend, type ShortCommandContext } from './short-commands.ts';
import { VARIABLES_MAX, VARIABLE_CHARS_MAX } from '../../../protocol/jobs.ts';
import type { ApiResults } from '../../../protocol/control-socket.ts';
import { isAutomatic } from '../../rules/scheduling/node-objections.ts';

/**
 * Linux takes at most 128 KiB in one argument (MAX_ARG_STRLEN, execve(2)), including the closing
 * NUL.
 */
const COMMAND_BYTES_MAX = 131_071;

/**
 * Refuses a command that no shell could run, before anything starts.
 * @throws MeshError `bad_command`
 */
export function checkCommand({ command }: JobSpec): void {
  const bad = (what: string): MeshError => new MeshError('bad_command', `${what}; nothing was run`);
  const isLine = command.kind === 'line';
  const [name, start] = isLine
    ? ['command', command.line.trim()]
    : ['program', command.argv[0] ?? ''];
  if (start.trim() === '') throw bad(`the ${name} is empty`);
  if (start.startsWith('-'))
    throw bad(
      `the ${name} begins with "-" (${start.slice(0, 40)}): options of meshwork go before \`--\``,
    );
  if (
    (isLine ? [command.line] : command.argv).every(
      (word) => Buffer.byteLength(word) <= COMMAND_BYTES_MAX,
    )
  )
    return;
  const tooLong = `is longer than ${COMMAND_BYTES_MAX} bytes`;
  throw bad(
    isLine
      ? `the command ${tooLong}, which no shell can be given: put it in a script`
      : `an argument ${tooLong}`,
  );
}

export interface PreparationContext
  extends Partial<Pick<ThisNode, 'link'>>, Pick<ShortCommandContext, 'ownLoad'> {
  readonly directories: LocalDirectories;
  readonly login?: Pick<LoginEnvironment, 'env'>;
  /** The account that commands run as; null: the daemon's own. */
  readonly user?: object | null;
  readonly lists: ClassLists;
  readonly probe: NodeProbe;
  /** Null: projects' files are not sent. */
  readonly projects: Pick<
    ProjectService,
    'terms' | 'mayLeave' | 'staleNotice' | 'placeOf' | 'noteVersions' | 'hasProductsElsewhere'
  > | null;
  readonly history?: Pick<HistoryStore, 'loadProject' | 'memoryOf' | 'estimate' | 'longestS'>;
  readonly marks?: Pick<CommandMarks, 'whyHere'>;
  /** Without this, the command gets no tunnels back to servers on this machine. */
  readonly servers?: ServerAccess;
}

/** A job that is ready for placement, with notices for the user that apply wherever it runs. */
export type PreparedJob = Submission & {
  readonly notices?: readonly string[];
  /** See `ActiveJob`. */
  readonly silentPorts?: readonly NamedPort[];
};

const SCRIPT_FOLDERS_MAX = 16;
/**
 * `meshwork shell` is classified like this command. The real shell is chosen only when the job
 * runs.
 */
const INTERACTIVE_SHELL: JobSpec['command'] = { kind: 'argv', argv: ['sh', '-i'] };

/**
 * Finds out what placement needs to know of a job: its class, tools, pinned versions, and where its
 * directory is. `context.projects` keeps what it has found until it is told to forget the job.
 * @param environment the submitter's variables; if null, or if the job must stay, the login PATH is
 *   searched for tools
 */
export async function prepareJob(
  job: JobId,
  spec: JobSpec,
  context: PreparationContext,
  environment: ClientEnvironment | null = null,
): Promise<PreparedJob> {
  checkCommand(spec);
  const { command, requires, target } = spec;
  const reader = readerFor(spec);
  const variables =
    environment !== null && Object.keys(spec.env).length === 0
      ? environment
      : { ...environment, ...spec.env };
  const [classified] = await Promise.all([
    classifyInProject(spec, context.lists, environment, reader),
    context.history?.loadProject(spec.cwd),
  ]);
  const mustLeave = await whyItMustLeave(
    spec,
    classified,
    context.probe,
    environment === null ? null : variables,
  );
  const isNamed = isUserPlaced({ target, mustLeave });
  const isShort = mustLeave === undefined && (await isTooShortToSend(spec, classified, context));
  const mayLeave =
    !isShort && isAutomatic(spec) && (classified.class !== 'bound' || mustLeave !== undefined);
  const invocations = mayLeave || isNamed ? classified.invocations : [];
  const caller = await callerOf(spec, invocations, {
    env: variables,
    reader,
    machine: context.probe.facts(),
  });
  const found: { reasonToStay: ReasonToStay | null; roots?: readonly string[] } = {
    reasonToStay: null,
  };
  const outside = async (roots: readonly string[]): Promise<StaysHere | null> => {
    Object.assign(found, {
      roots,
      reasonToStay: await whyStayInProject(roots, classified, caller, environment),
    });
    return found.reasonToStay?.reason ?? null;
  };
  const all = caller.calls.map(({ invocation }) => invocation);
  const view = viewNeedsOf(requiredTools(requires), classified.invocations, all);
  const classification = { ...classified, mustLeave, view };
  const terms = isShort
    ? null
    : ((await context.projects?.terms(job, spec, classification, outside)) ?? null);
  const sent = context.projects?.placeOf(job) ?? null;
  const leaving = {
    job,
    spec,
    environment,
    variables,
    calls: caller.calls,
    classified,
    sent,
    terms,
    isNamed,
  };
  const { workspace, served, ports, silentPorts } =
    mayLeave || isNamed
      ? await findLocalServers(leaving, context.servers)
      : { ...NO_SERVERS, workspace: terms };
  const isLeaving = !isShort && (context.projects?.mayLeave(spec, classification) ?? mayLeave);
  if (workspace === null && isLeaving) found.reasonToStay = await whyStayUnsent(classified, caller);
  await checkAlike(
    spec,
    { ...found, classified, caller },
    workspace === null && isLeaving,
    context,
    environment,
  );
  if (workspace !== null) found.reasonToStay ??= stayForMissing(served);
  // With `--no-sync` the command may still go to a node with the same checkout, so its variables
  // are checked here.
  const isGuarded = workspace === null && mayLeave && !isNamed;
  const staysHere =
    (mayLeave && mustLeave === undefined ? context.marks?.whyHere(spec) : null) ??
    (workspace === null && (mayLeave || isNamed)
      ? await gitReasonToStay(caller, null, environment)
      : null) ??
    (isGuarded ? found.reasonToStay?.reason : null) ??
    (isGuarded && (spec.sync === null || mustLeave !== undefined) ? served : null);
  const asked = {
    ...context,
    root: sent?.root ?? null,
    mustLeave,
    isOfCaller: environment !== null,
  };
  const called = await toolNeedsOf(spec, classified, mayLeave || isNamed ? caller : null, asked);
  context.projects?.noteVersions(job, called.versionsHere);
  const memoryPeakBytes =
    requires.memory_bytes === null ? context.history?.memoryOf(spec.cwd, command) : null;
  const { locks, settingsFault } = await locksOf(
    spec,
    reader,
    classifierOf(spec, context, environment),
  );
  const placement = {
    ...placementByWords(spec, classified),
    ...called,
    mustLeave,
    ...(isShort ? { isTooShortToSend: true as const } : {}),
    ...(memoryPeakBytes == null ? {} : { memoryPeakBytes }),
    ...releaseNeeds({ ...spec, locks }, context),
    ...(workspace === null ? {} : { workspace }),
    ...(staysHere === null ? {} : { staysHere }),
  };
  // Evidence that two directories hold the same checkout costs milliseconds, so it is gathered only
  // if it can matter.
  const cwd = await directoryOf(spec, workspace !== null, context.directories, isGuarded);
  const missed = {
    ...classification,
    ...(found.reasonToStay === null ? {} : { class: 'bound' as const }),
  };
  const ofPlace =
    isNamed && isLeaving
      ? noticesThere(found.reasonToStay, classified, nameOf(target))
      : [context.projects?.staleNotice(spec, missed) ?? []].flat();
  const notices = [...ofPlace, ...faultNotices(settingsFault)];
  const carried = await sentContextOf(
    spec,
    caller,
    asked.root,
    { ...context, ports },
    mayLeave || isNamed,
  );
  const advice = {
    ...(notices.length > 0 && { notices }),
    ...(silentPorts.length > 0 && { silentPorts }),
  };
  return withGroup({ job, command, cwd, placement, ...carried, ...advice }, spec, view);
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

const faultNotices = (settingsFault: string | null): string[] =>
  settingsFault === null ? [] : [`${settingsFault} The command runs without these settings`];

const classifierOf =
  (spec: JobSpec, { lists }: PreparationContext, environment: ClientEnvironment | null) =>
  (command: JobSpec['command']): Promise<Classification> =>
    classifyInProject({ ...spec, command }, lists, environment);

const nameOf = (target: JobSpec['target']): string =>
  target.kind === 'node' ? target.node : 'another node';

/**
 * The feature that the job needs and older releases lack. One is enough: a node that knows locks
 * has the others.
 */
function releaseNeeds(
  { durable, terminal, group, unrecorded, locks = [] }: JobSpec,
  { servers, link }: PreparationContext,
): Pick<PlacementRequest, 'locks' | 'needsNewer'> {
  const isOlder = (id: NodeId): boolean => isBeforeProtocol4(link?.(id) ?? null);
  if (locks.length > 0) return { locks, needsNewer: { isOlder, lack: 'knows no locks' } };
  if (unrecorded === true) return { needsNewer: { isOlder, lack: 'records every shell' } };
  const ofTerminal = durable && terminal !== null ? 'keeps no terminal for `attach`' : null;
  const lack = group === undefined ? ofTerminal : 'takes no groups of commands';
  return lack === null || servers === undefined
    ? {}
    : { needsNewer: { isOlder: servers.isOlder, lack } };
}

const notAlike = (): MeshError =>
  new MeshError('refused', 'these commands are not judged alike, so they cannot run as a group');

interface GroupFindings {
  readonly classified: Classification;
  readonly caller: Caller & { readonly cwd: string };
  readonly reasonToStay: ReasonToStay | null;
  /** The folders that are synced; absent if no project was examined. */
  readonly roots?: readonly string[];
}

/**
 * Checks that each item, submitted alone, would be placed like its group. One item may constrain
 * all others, and the bounded analysis of the whole group could miss a late item.
 * @throws MeshError `refused`
 */
async function checkAlike(
  spec: JobSpec,
  { classified: whole, caller: { calls, ...around }, reasonToStay, roots }: GroupFindings,
  isUnsent: boolean,
  { lists }: PreparationContext,
  environment: ClientEnvironment | null,
): Promise<void> {
  if (spec.group === undefined) return;
  const programs = new Set(calls.map(({ name }) => name));
  // Alike reasons agree in having a warning for other nodes (`there`), and in refusing a named node
  // (`bindsNamed`).
  const kindOf = (one: ReasonToStay | null): string =>
    one === null ? '' : `${one.warningFor === null} ${one.reason.bindsNamed}`;
  const isAlike = async (command: JobSpec['command']): Promise<boolean> => {
    const own = await classifyInProject({ ...spec, command }, lists, environment, around.reader);
    if (own.class !== whole.class || !own.tools.every((tool) => whole.tools.includes(tool)))
      return false;
    // No calls were examined, because the group stays on this machine whatever its programs need.
    if (calls.length === 0) return true;
    const caller = {
      ...around,
      calls: await callsOf(own.invocations, around.cwd, around.reader, around.env),
    };
    if (!caller.calls.every(({ name }) => programs.has(name))) return false;
    if (isUnsent) return kindOf(await whyStayUnsent(own, caller)) === kindOf(reasonToStay);
    return (
      roots === undefined ||
      kindOf(await whyStayInProject(roots, own, caller, environment)) === kindOf(reasonToStay)
    );
  };
  if ((await Promise.all(spec.group.commands.map(isAlike))).includes(false)) throw notAlike();
}

/**
 * Refuses a group if one item would change the environment or the notices of the others.
 * @throws MeshError
 */
function withGroup(prepared: PreparedJob, { group }: JobSpec, view: ViewNeeds): PreparedJob {
  if (group === undefined) return prepared;
  if (
    prepared.notices !== undefined ||
    prepared.placement.usesContainers ||
    view.containers ||
    view.without_view
  )
    throw notAlike();
  return { ...prepared, group };
}

/**
 * Describes the job's directory to executors. A shell without a project opens in the home of its
 * node.
 */
async function directoryOf(
  { cwd, shell, in_home: inHome }: JobSpec,
  isSent: boolean,
  directories: LocalDirectories,
  git: boolean,
): Promise<Submission['cwd']> {
  const evidence = await directories.evidence(cwd, { git });
  return (shell === true || inHome === true) && !isSent
    ? { ...evidence, home_relative: '' }
    : evidence;
}

/** The parts of the submitter's context that are sent with the request for a slot. */
async function sentContextOf(
  spec: JobSpec,
  caller: Caller,
  root: string | null,
  { login, user = null, ports }: PreparationContext & Pick<JobContext, 'ports'>,
  mayLeave: boolean,
): Promise<Pick<Submission, 'settings' | 'variables' | 'context'>> {
  const named = Object.keys(spec.env).filter(
    (name) => !isInheritedVariable(name) && name.length <= VARIABLE_CHARS_MAX,
  );
  const source = { spec, env: caller.env, login: login?.env ?? {}, reader: caller.reader, ports };
  const isHere = user === null && !mayLeave;
  const [settings, context] = await Promise.all([
    toolSettings(caller, root),
    captureContext(source, isHere),
  ]);
  return {
    ...(settings.length === 0 ? {} : { settings }),
    ...(named.length === 0 ? {} : { variables: named.slice(0, VARIABLES_MAX) }),
    ...(context === undefined ? {} : { context }),
  };
}

/**
 * The first reason why a command must stay on this machine even though these folders are synced.
 */
async function whyStayInProject(
  roots: readonly string[],
  classified: Classification,
  caller: Caller & { readonly cwd: string },
  environment: ClientEnvironment | null,
): Promise<ReasonToStay | null> {
  const place = { roots, cwd: caller.cwd };
  const read = classified.files.filter((file) => !isChange(file));
  return (
    stayForMissing(await gitReasonToStay(caller, roots, environment)) ??
    (await whatItChanges(place, classified)) ??
    (await whatToolsChange(place, caller)) ??
    whatLocks(caller) ??
    stayForMissing(await whatIsOutside(place, read, caller))
  );
}

/** The first reason why a command whose files are not synced must stay on this machine. */
async function whyStayUnsent(
  { files }: Classification,
  caller: Caller & { readonly cwd: string },
): Promise<ReasonToStay | null> {
  const place = { roots: [caller.cwd], cwd: caller.cwd };
  return (
    (await whatItSurelyChanges(place, files)) ??
    (await whatToolsChange(place, caller)) ??
    whatLocks(caller)
  );
}

interface ToolsOptions extends Pick<PreparationContext, 'probe' | 'login'> {
  readonly root: string | null;
  readonly mustLeave: MustLeave | undefined;
  /** The submitter has sent its environment, so tools are searched in its PATH. */
  readonly isOfCaller: boolean;
}

/**
 * The tools that a job needs, with their local and pinned versions.
 * @param caller null if the job stays here
 */
async function toolNeedsOf(
  { cwd, requires, env: named }: JobSpec,
  classified: Classification,
  caller: Caller | null,
  { probe, login, root, mustLeave, isOfCaller }: ToolsOptions,
): Promise<
  Pick<
    PlacementRequest,
    'tools' | 'toolsHere' | 'versionsHere' | 'innerTools' | 'platformTools' | 'pins'
  >
> {
  // Container tools are added: package scripts may find their programs in node_modules, but never
  // these.
  const containers = mustLeave === undefined ? [] : (classified.containers?.tools ?? []);
  const own = [...classified.tools, ...containers];
  const chosen =
    caller === null
      ? null
      : await programsChosen(caller, root ?? cwd, { named, login: login?.env ?? {} });
  const tools = [...new Set([...own, ...(chosen?.tools ?? [])])];
  const platformTools = chosen?.ofPlatform.filter((tool) => !own.includes(tool)) ?? [];
  const wanted = [...tools, ...requiredTools(requires)];
  const pins = caller === null ? {} : projectPins(await readPins(cwd, caller.reader));
  if (caller === null || !isOfCaller)
    return { tools, pins, toolsHere: await toolsHere(probe, wanted) };
  const managed = caller.calls.flatMap(({ invocation }) => toolsOf([invocation]));
  const inner = [...new Set(managed)].filter(
    (tool) => MANAGED_TOOLS.has(familyOf(tool)) && !tools.includes(tool),
  );
  const search = { probe, caller: { env: caller.env, cwd, pins }, root };
  const called = await toolsAsCalled(tools, [...wanted, ...inner], search);
  return {
    ...called,
    ...(inner.length === 0 ? {} : { innerTools: inner }),
    ...(platformTools.length === 0 ? {} : { platformTools }),
  };
}

/** For this long, the items of a batch share one cache of the files that were read. */
const READER_SHARED_MS = 1000;
let lastReader: {
  readonly batch: string;
  readonly atMs: number;
  readonly reader: SmallFileReader;
} | null = null;

function readerFor({ batch }: JobSpec): SmallFileReader {
  if (batch === undefined) return new SmallFileReader();
  if (lastReader?.batch !== batch || nowMs() - lastReader.atMs > READER_SHARED_MS)
    lastReader = { batch, atMs: nowMs(), reader: new SmallFileReader() };
  return lastReader.reader;
}

/**
 * Describes the programs that a job runs, with the real path of its directory, from which they look
 * for files.
 */
async function callerOf(
  spec: JobSpec,
  invocations: Classification['invocations'],
  { env, reader, machine }: Omit<Caller, 'calls'>,
): Promise<Caller & { readonly cwd: string }> {
  const cwd =
    (invocations.length === 0 ? null : await whenThere(userFiles.realpath(spec.cwd), NO_ACCESS)) ??
    spec.cwd;
  const calls = await callsOf(invocations, cwd, reader, env);
  return { cwd, env: { HOME: homedir(), ...env }, reader, machine, calls };
}

/**
 * Why automatic routing has to find another node for a job; undefined if it need not, or if a node
 * is named.
 * @param variables the submitter's environment, whose PATH is searched for tools; null: the login
 *   environment is used
 */
async function whyItMustLeave(
  { requires, target, cwd }: Pick<JobSpec, 'requires' | 'target' | 'cwd'>,
  { class: jobClass, containers }: Pick<Classification, 'class' | 'containers'>,
  probe: NodeProbe,
  variables: ClientEnvironment | null,
): Promise<MustLeave | undefined> {
  if (!isAutomatic({ target })) return undefined;
  const containerTools =
    jobClass === 'bound' && containers?.areAllThatBinds === true ? containers.tools : [];
  const wanted = [...requiredTools(requires), ...containerTools];
  const found =
    variables === null
      ? await toolsHere(probe, wanted)
      : (
          await toolsAsCalled([], wanted, {
            probe,
            caller: { env: variables, cwd, pins: {} },
            root: null,
          })
        ).toolsHere;
  const facts = probe.facts();
  const isHere = (tool: string): boolean =>
    found.includes(tool) || Object.hasOwn(facts.tools, tool);
  if (requirementReasons(requires, facts, null, isHere).length > 0) return 'requirement';
  return containerTools.every(isHere) ? undefined : 'containers';
}

/**
 * Classifies a command by its words, and by the package scripts and exported functions that it
 * runs.
 */
async function classifyInProject(
  { command: typed, cwd, terminal, env, shell }: JobSpec,
  lists: ClassLists,
  environment: ClientEnvironment | null,
  reader = new SmallFileReader(),
): Promise<Classification> {
  const command = shell === true ? INTERACTIVE_SHELL : withDefinitions(typed, environment);
  const isAttended = terminal !== null && env['CI'] === undefined;
  const wanted = new Set<string>();
  const scriptsByFolder = new Map<string, Readonly<Record<string, string>>>();
  const scriptIn = (folder: string, name: string): string | null => {
    const scripts = scriptsByFolder.get(folder) ?? {};
    wanted.add(folder);
    return Object.hasOwn(scripts, name) ? (scripts[name] ?? null) : null;
  };
  const classified = (): Classification =>
    classify(command, {
      lists,
      isAttended,
      env: { ...environment, ...env },
      scripts: (name) => scriptIn(cwd, name),
      scriptsAt: (named, name) => scriptIn(directoryFrom(cwd, named), name),
    });
  // The first pass knows no scripts, and shows in which folders they are looked for.
  const first = classified();
  if (wanted.size === 0) return first;
  for (const folder of [...wanted].slice(0, SCRIPT_FOLDERS_MAX))
    scriptsByFolder.set(folder, await readScripts(folder, reader));
  return classified();
}

interface JobLocks {
  /** The job's own, and those that its project gives its commands, wherever they run. */
  readonly locks: string[];
  /** What is wrong in the settings of a project that has no locks; null if nothing is. */
  readonly settingsFault: string | null;
}

/** @throws MeshError `bad_config` if the project's settings have a fault, and may have locks */
async function locksOf(
  { cwd, command, group, locks = [] }: JobSpec,
  reader: SmallFileReader,
  classifyOne: (command: Command) => Promise<Classification>,
): Promise<JobLocks> {
  const names = new Set(locks);
  const root = await rootWithSettings(await realPathOf(cwd), reader);
  const ofProject = root === null ? null : await readProjectLocks(root);
  if (ofProject?.ok === true && Object.keys(ofProject.value).length > 0) {
    for (const one of group?.commands ?? [command])
      for (const name of locksFor(ofProject.value, (await classifyOne(one)).invocations))
        names.add(name);
  }
  return {
    locks: [...names].toSorted(),
    settingsFault: ofProject?.ok === false ? ofProject.error : null,
  };
}

/** The root of a folder's project, if that has settings. */
async function rootWithSettings(folder: string, reader: SmallFileReader): Promise<string | null> {
  if (folder === '/' || folder === homedir()) return null;
  if (await reader.exists(join(folder, PROJECT_SETTINGS_NAME))) return folder;
  return (await reader.exists(join(folder, '.git')))
    ? null
    : rootWithSettings(dirname(folder), reader);
}

/**
 * Tells a command's class, such as `heavy`, and whether automatic routing runs it in place, without
 * a slot.
 */
export async function classOf(
  spec: JobSpec,
  { lists, probe }: Pick<PreparationContext, 'lists' | 'probe'>,
  environment: ClientEnvironment | null,
  isOverloaded: boolean,
): Promise<ApiResults['classify']> {
  const reader = new SmallFileReader();
  const classified = await classifyInProject(spec, lists, environment, reader);
  const { class: jobClass, reason, containers, servesOrWatches: serves } = classified;
  const { locks, settingsFault } = await locksOf(spec, reader, async () => classified);
  const mustLeave = await whyItMustLeave(spec, { class: jobClass, containers }, probe, null);
  const isDemanding = hasRequirements(spec.requires);
  const isLight = jobClass === 'light' || (jobClass === 'other' && !isOverloaded);
  // Only a job can hold a lock, or tell of a fault.
  const needsJob = locks.length > 0 || settingsFault !== null;
  const stays =
    !needsJob && (jobClass === 'bound' ? mustLeave === undefined : isLight && !isDemanding);
  return {
    class: jobClass,
    reason,
    stays,
    ...(serves && { serves }),
    ...(locks.length > 0 && { locks }),
    ...(classified.invocations.some(isTestRunner) && { names_runner: true }),
    ...(classified.invocations.some(isParallelBuild) && { names_build: true }),
  };
}
