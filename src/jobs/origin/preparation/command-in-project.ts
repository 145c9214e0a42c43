import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import {
  buildsSeveralGoPackages,
  callsOf,
  directoryFrom,
  doesOnlyManageContainers,
  isKnownDespiteDev,
  lookupIn,
  readScripts,
  surelyCallsContainerTool,
  withoutUnreachedSweeps,
} from '../../../commands/index.ts';
import {
  type ClassContext,
  type Classification,
  classify,
} from '../../../commands/rules/classify.ts';
import {
  listsOnSnapshot,
  type MachineLists,
  type ProjectLists,
} from '../../../commands/rules/classes/class-lists.ts';
import { isContainerCall } from '../../../commands/rules/classes/containers.ts';
import { isContainerServer } from '../../../commands/rules/classes/container-servers.ts';
import { withDefinitions } from '../../../commands/rules/environment/shell-functions.ts';
import { isListedAsHeavy, listsWithProject } from '../../../commands/rules/project-classes.ts';
import type { Invocation } from '../../../commands/rules/shell/command-walk.ts';
import { waitsFor } from '../../../commands/rules/shell/shell-flow.ts';
import { type WorkForm, workFormOf } from '../../../commands/rules/work-form.ts';
import { realPathOf, SmallFileReader } from '../../../platform/files/small-file-reader.ts';
import {
  type ClientEnvironment,
  type Command,
  type JobSpec,
  leavesOnlyIfWorthIt,
} from '../../../protocol/jobs/job-spec.ts';
import { checkProjectSettings, PROJECT_SETTINGS_NAME } from '../../../sync/index.ts';

const SCRIPT_FOLDERS_MAX = 16;
/**
 * `meshwork shell` is classified like this command. The real shell is chosen only when the job
 * runs.
 */
const INTERACTIVE_SHELL: Command = { kind: 'argv', argv: ['sh', '-i'] };

export interface CommandInProject {
  readonly spec: JobSpec;
  /** The submitter's environment; null if the submitter did not send it. */
  readonly environment: ClientEnvironment | null;
  /** The submitter's environment with the variables of `--env`. */
  readonly variables: ClientEnvironment;
  readonly reader: SmallFileReader;
  /** The folder of the project's settings; null if it has none. */
  readonly settingsRoot: string | null;
  readonly projectLists: ProjectLists;
  /**
   * The same lists, by which the tasks of workspaces and of tools such as poe are read. Null for a
   * command that the user sends, since that leaves whatever they run.
   */
  readonly taskLists: ProjectLists | null;
  /** The project's `heavy` says that the command counts as having computed here. */
  readonly isListedAsHeavy: boolean;
  readonly classified: Classification;
}

type Surroundings = Omit<CommandInProject, 'classified'>;

export async function readCommand(
  spec: JobSpec,
  machineLists: MachineLists,
  environment: ClientEnvironment | null,
  reader = new SmallFileReader(),
): Promise<CommandInProject> {
  const cwd = await realPathOf(spec.cwd);
  const root = await rootWithSettings(cwd, reader);
  const settings = root === null ? null : await checkProjectSettings(root);
  // Settings with a fault add nothing. No files are sent under them, and `locksOf` reports it.
  const classes = root !== null && settings?.ok ? { root, ...settings.value.classes } : null;
  const isOnSnapshot = spec.sync?.returns === false && spec.target.kind === 'any';
  const lists = isOnSnapshot ? listsOnSnapshot(machineLists) : machineLists;
  const projectLists = listsWithProject(lists, classes?.bound ?? []);

  const surroundings = {
    spec,
    environment,
    variables: { ...environment, ...spec.env },
    reader,
    settingsRoot: root,
    projectLists,
    taskLists: leavesOnlyIfWorthIt(spec) ? projectLists : null,
    isListedAsHeavy:
      classes !== null && isListedAsHeavy(spec.command, classes, { cwd, resolve: directoryFrom }),
  };
  return { ...surroundings, classified: await classifyIn(surroundings, spec.command) };
}

/**
 * The nearest folder at or above this one that has a file of project settings. Null if the search
 * first comes to the top of a git work tree, to the home directory or to `/`.
 */
async function rootWithSettings(folder: string, reader: SmallFileReader): Promise<string | null> {
  if (folder === '/' || folder === homedir()) return null;
  if (await reader.exists(join(folder, PROJECT_SETTINGS_NAME))) return folder;
  if (await reader.exists(join(folder, '.git'))) return null;
  return rootWithSettings(dirname(folder), reader);
}

export async function classifyIn(
  surroundings: Surroundings,
  typed: Command,
): Promise<Classification> {
  const { spec, environment, variables, reader, projectLists, taskLists } = surroundings;
  const { cwd, terminal, env, shell } = spec;
  const command = shell === true ? INTERACTIVE_SHELL : withDefinitions(typed, environment);

  const askedFolders = new Set<string>();
  const scriptsByFolder = new Map<string, Readonly<Record<string, string>>>();
  const scriptIn = (folder: string, name: string): string | null | undefined => {
    askedFolders.add(folder);
    const scripts = scriptsByFolder.get(folder);
    return scripts && lookupIn(scripts)(name);
  };
  const knownCalls = new Set<string>();
  const mereChecks = new Set<string>();
  const classifyWithKnownScripts = (found: Partial<ClassContext> = {}): Classification =>
    classify(command, {
      lists: projectLists,
      ...found,
      isAttended: terminal !== null && env['CI'] === undefined,
      env: variables,
      scripts: (name) => scriptIn(cwd, name) ?? null,
      scriptsAt: (folder, name) => scriptIn(directoryFrom(cwd, folder), name),
      isKnownByCommands: (call) => knownCalls.size > 0 && knownCalls.has(keyOf(call)),
      writesNothing: (call) => mereChecks.size > 0 && mereChecks.has(keyOf(call)),
    });

  // The first pass knows no scripts, and shows in which folders they are looked for.
  const withoutScripts = classifyWithKnownScripts();
  for (const folder of [...askedFolders].slice(0, SCRIPT_FOLDERS_MAX))
    scriptsByFolder.set(folder, await readScripts(folder, reader));
  const withScripts = askedFolders.size === 0 ? withoutScripts : classifyWithKnownScripts();
  // `make -n` runs no recipe.
  if (withScripts.class === 'light') return withScripts;

  const around = { cwd, reader, env: variables, taskLists };
  for (const call of withScripts.invocations) {
    if (await isKnownDespiteDev(call, around, projectLists)) knownCalls.add(keyOf(call));
    if (await buildsSeveralGoPackages(call, around)) mereChecks.add(keyOf(call));
  }
  const classified =
    knownCalls.size + mereChecks.size === 0 ? withScripts : classifyWithKnownScripts();

  const containerCalls = await findContainerCalls(classified, surroundings);
  return containerCalls === null ? classified : classifyWithKnownScripts(containerCalls);
}

const keyOf = ({ directory, assigned, argv }: Invocation): string =>
  JSON.stringify([directory, assigned, argv.map(({ text }) => text)]);

/** Null if no container tool is called, not even by a makefile or shell script. */
async function findContainerCalls(
  classified: Classification,
  { spec: { cwd }, reader, variables, projectLists, taskLists }: Surroundings,
): Promise<Partial<ClassContext> | null> {
  const calls = await callsOf(classified.invocations, cwd, reader, variables, taskLists);
  if (!calls.some(isContainerCall)) return null;

  const search = [classified, cwd, { calls, reader, env: variables }, taskLists] as const;
  const isContainerToolSure =
    doesOnlyManageContainers(calls, classified.files, projectLists) ||
    (await surelyCallsContainerTool(...search));
  const isContainerServerSure =
    calls.some(({ invocation }) => isContainerServer(invocation)) &&
    (await surelyCallsContainerTool(
      ...search,
      (call, line) => isContainerServer(call) && waitsFor(call, line),
    ));
  return {
    calls: withoutUnreachedSweeps(calls),
    isContainerToolSure,
    isContainerServerSure,
  };
}

export const workFormIn = ({
  spec,
  classified,
  projectLists,
}: CommandInProject): WorkForm | undefined =>
  workFormOf(classified.typed, projectLists, { cwd: spec.cwd, resolve: directoryFrom });
