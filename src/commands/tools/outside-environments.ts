// Finds the virtualenvs and conda environments outside of the project that a command uses. They are
// not sent, and without one a test may skip itself and pass. So a node needs an equal one
// (`../environment/equal-environments.ts`).
import { basename, dirname, join, relative, resolve } from 'node:path';
import { pathDirectories } from '../../platform/machine/path-scan.ts';
import { realPathOf, type SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { VENV_VARIABLES } from '../../protocol/jobs/job-record.ts';
import {
  ENVIRONMENT_PROGRAMS_MAX,
  ENVIRONMENTS_MAX,
  type OutsideEnvironment,
} from '../../protocol/jobs/job-spec.ts';
import { escapeControls, holdsPath, wordsIn } from '../../util/index.ts';
import { canonicalName } from '../../settings/rules/command-pattern.ts';
import { RUNS_PYTHON } from '../../toolchains/python.ts';
import { programsWith } from '../../toolchains/tables/collect.ts';
import { isInProject, type JobFolders, stayFor } from '../outside-files.ts';
import { firstReason, type ReasonToStay } from '../rules/reasons-to-stay.ts';
import { isCalledByPath } from '../rules/shell/command-walk.ts';
import { pathsOf, PLACEHOLDER } from '../rules/shell/word-paths.ts';
import { isSystemPath } from '../rules/system-paths.ts';
import { isBuiltin } from '../rules/tools/needed-tools.ts';
import {
  contentsOf,
  isVirtualenv,
  type ProgramSearch,
  wayIntoEnvironment,
  type WayIntoEnvironment,
} from './environment-folders.ts';
import type { Caller, ToolCall } from './tool-calls.ts';

export interface EnvironmentNeeds {
  readonly used: readonly OutsideEnvironment[];
  /** Set if the command uses an environment that no node could prove to have. */
  readonly reasonToStay: ReasonToStay | null;
  /** Set if an environment imports from the project, and so finds it only at its own path. */
  readonly needsOwnPath: string | null;
}

export const NO_ENVIRONMENTS: EnvironmentNeeds = {
  used: [],
  reasonToStay: null,
  needsOwnPath: null,
};

/** Decides about an active environment into which none of the command's known calls leads. */
interface Doubts {
  /**
   * The user has chosen the node. It uses an equal environment, as the parts of a split run need,
   * but says nothing if it has none.
   */
  readonly isNamed: boolean;
  /** Whether the command may start one of these programs without being seen to. */
  readonly mayStartUnseen: (programs: readonly string[]) => Promise<boolean>;
}

const MAKE_ENVIRONMENT = new Set([
  ...programsWith('makesEnvironment'),
  ...wordsIn('rye pixi nix nix-shell guix devbox flox devenv'),
]);
/** These take an environment from a store of the user's, by a name. */
const CHOOSES_ENVIRONMENT =
  /^(?:(?:conda|mamba|micromamba) (?:run|activate)|pyenv activate|workon)\b/;
const INTERPRETERS = ['python3', 'python'];

export async function findOutsideEnvironments(
  job: JobFolders,
  caller: Caller,
  { isNamed, mayStartUnseen }: Doubts,
): Promise<EnvironmentNeeds> {
  const chooser = await callThatChooses(job, caller);
  if (chooser !== null) return staying(`\`${chooser}\` uses an environment outside the project`);

  const { seen, usesProjectEnvironment } = await waysOutside(job, caller);
  const active = usesProjectEnvironment ? null : await wayIntoActiveEnvironment(job, caller);
  const ways = active === null ? seen : [...seen, active];

  const folders = [...new Set(ways.map(({ folder }) => folder))];
  if (folders.length > ENVIRONMENTS_MAX)
    return staying(`it uses more than ${ENVIRONMENTS_MAX} environments outside the project`);

  const needsFor = async (folder: string): Promise<EnvironmentNeeds> => {
    const waysIn = ways.filter((way) => way.folder === folder);
    const describe = () => describeEnvironment(folder, waysIn, job, caller);
    if (seen.some((way) => way.folder === folder)) return describe();
    if (isNamed) return asOptional(await describe());

    const mayBeUsed = await mayStartUnseen(await programsIn(folder, caller.reader));
    return mayBeUsed ? describe() : NO_ENVIRONMENTS;
  };
  const ofFolders = await Promise.all(folders.map(needsFor));
  return {
    used: ofFolders.flatMap(({ used }) => used),
    reasonToStay: firstReason(ofFolders.map(({ reasonToStay }) => reasonToStay)),
    needsOwnPath: ofFolders.find(({ needsOwnPath }) => needsOwnPath !== null)?.needsOwnPath ?? null,
  };
}

const asOptional = ({ used }: EnvironmentNeeds): EnvironmentNeeds => ({
  ...NO_ENVIRONMENTS,
  used: used.map((one) => ({ ...one, optional: true })),
});

const staying = (text: string): EnvironmentNeeds => ({
  ...NO_ENVIRONMENTS,
  reasonToStay: stayFor('outside environment', text),
});

/** The words of a call that enters an environment which only that tool could find; else null. */
async function callThatChooses(job: JobFolders, { calls, reader }: Caller): Promise<string | null> {
  for (const { program, words } of calls) {
    const start = `${program} ${words[0] ?? ''}`;
    if (CHOOSES_ENVIRONMENT.test(start)) return start;
    if (start !== 'pipenv run') continue;

    const hasVenv = [job.cwd, ...job.roots].map((folder) =>
      isVirtualenv(join(folder, '.venv'), reader),
    );
    if (!(await Promise.all(hasVenv)).includes(true)) return start;
  }
  return null;
}

interface WaysOutside {
  /** The ways by which the command's calls lead into environments outside of the project. */
  readonly seen: readonly WayIntoEnvironment[];
  /** The ways into environments of the project. A tool such as uv finds its own without one. */
  readonly inProject: readonly WayIntoEnvironment[];
  readonly usesProjectEnvironment: boolean;
}

async function waysOutside(job: JobFolders, caller: Caller): Promise<WaysOutside> {
  const makesEnvironment = ({ program, invocation }: ToolCall): boolean =>
    invocation.onlyRunsOthers && MAKE_ENVIRONMENT.has(program);
  const follow = async (call: ToolCall) => {
    const program = programOf(call, caller);
    const way = program === null ? null : await cachedWay(program, searchOf(call, caller));
    if (way === null) return [];
    return [{ call, way, isOfProject: isInProject(job, await realPathOf(way.folder)) }];
  };
  const followed = caller.calls.filter((call) => !makesEnvironment(call)).map(follow);
  const found = (await Promise.all(followed)).flat();

  const inProject = found.filter(({ isOfProject }) => isOfProject).map(({ way }) => way);
  // In `poetry run pytest` and `.venv/bin/python -m pytest`, the PATH's pytest is not meant.
  const usesProjectEnvironment = caller.calls.some(makesEnvironment) || inProject.length > 0;
  const seen = found
    .filter(({ isOfProject }) => !isOfProject)
    .filter(
      ({ call }) =>
        !usesProjectEnvironment || call.invocation.onPath || isCalledByPath(call.invocation),
    )
    .map(({ way }) => way);
  return { seen, inProject, usesProjectEnvironment };
}

/** The folders of the environments into which the command's calls lead, in the project or outside. */
export async function environmentsEntered(job: JobFolders, caller: Caller): Promise<string[]> {
  const { seen, inProject } = await waysOutside(job, caller);
  return [...seen, ...inProject].map(({ folder }) => folder);
}

export async function runsPythonOfEnvironment(job: JobFolders, caller: Caller): Promise<boolean> {
  const { seen, usesProjectEnvironment } = await waysOutside(job, caller);
  const programs = seen.map(({ steps }) => canonicalName(basename(steps[0]?.program ?? '')));
  return usesProjectEnvironment || programs.some((program) => RUNS_PYTHON.has(program));
}

/**
 * An active environment has the PATH's Python. Tests start that one too, and so may the recipes of
 * tools such as just, if nobody has read them.
 */
async function wayIntoActiveEnvironment(
  job: JobFolders,
  caller: Caller,
): Promise<WayIntoEnvironment | null> {
  const search = searchOf({ folder: job.cwd, variables: {} }, caller);
  const ways = await Promise.all(INTERPRETERS.map((name) => cachedWay(name, search)));
  const way = ways.find((one) => one !== null);
  return way === undefined || isInProject(job, await realPathOf(way.folder)) ? null : way;
}

/** conda's `bin` also has programs such as `clear` and `reset`, which are words of any project. */
async function programsIn(folder: string, reader: SmallFileReader): Promise<readonly string[]> {
  if (!(await isVirtualenv(folder, reader))) return INTERPRETERS;
  return (await reader.names(join(folder, 'bin'))).filter(
    (name) => !/^(?:de)?activate/i.test(name),
  );
}

/** The name or absolute path that a call runs. For `source X/bin/activate` that is X's Python. */
function programOf(call: ToolCall, { env }: Caller): string | null {
  const isSourced = call.name === 'source' || call.name === '.';
  const word = call.invocation.argv[isSourced ? 1 : 0];
  const written = (word === undefined ? '' : (pathsOf(word).at(-1) ?? word.text))
    .replace(PLACEHOLDER.home, () => env['HOME'] ?? '')
    .replace(PLACEHOLDER.start, '.')
    .replaceAll(PLACEHOLDER.ofCaller, '');
  if (written === '' || written.includes('\0')) return null;

  const path = resolve(call.folder, written);
  if (isSourced) return basename(path) === 'activate' ? join(dirname(path), 'python') : null;
  if (written.includes('/')) return path;
  return isBuiltin(written) ? null : written;
}

function searchOf(
  { folder, variables }: Pick<ToolCall, 'folder' | 'variables'>,
  { env, reader }: Caller,
): ProgramSearch {
  const entries = [variables['PATH'], env['PATH']].flatMap((path) => path?.split(':') ?? []);
  const path = entries.map((entry) => resolve(folder, entry)).join(':');
  const PYENV_VERSION = variables['PYENV_VERSION'] ?? env['PYENV_VERSION'] ?? '';
  return { path, reader, pyenv: { env: { PYENV_VERSION }, cwd: folder } };
}

/** Recipes call the same programs again and again, and the items of a batch share a reader. */
const knownWays = new WeakMap<SmallFileReader, Map<string, Promise<WayIntoEnvironment | null>>>();

function cachedWay(program: string, search: ProgramSearch): Promise<WayIntoEnvironment | null> {
  const known =
    knownWays.get(search.reader) ?? new Map<string, Promise<WayIntoEnvironment | null>>();
  const key = JSON.stringify([program, search.path, search.pyenv]);
  const way = known.get(key) ?? wayIntoEnvironment(program, search);
  knownWays.set(search.reader, known.set(key, way));
  return way;
}

/** Describes one environment so that another node can look for its like. */
async function describeEnvironment(
  folder: string,
  ways: readonly WayIntoEnvironment[],
  job: JobFolders,
  { env, reader }: Caller,
): Promise<EnvironmentNeeds> {
  const home = env['HOME'] ?? '/';
  const shown =
    home !== '/' && holdsPath(home, folder) ? join('~', relative(home, folder)) : folder;

  // The project's scripts and links go along, so the node is asked for what they lead to.
  const firstStepsOutside = ways.map(({ steps }) =>
    steps.find(({ file }) => !isInProject(job, file)),
  );
  const isFoundAnywhere = (program: string): boolean =>
    !program.includes('/') || isSystemPath(program);
  const programs = [...new Set(firstStepsOutside.map((step) => step?.program ?? folder))];
  if (!programs.every(isFoundAnywhere) || programs.length > ENVIRONMENT_PROGRAMS_MAX)
    return staying(`it runs programs of the environment ${shown}, outside the project`);

  const { hash, linkedFolders } = await contentsOf(folder, reader);
  const unsent = linkedFolders.find((path) => !isInProject(job, path));
  if (unsent !== undefined)
    return staying(`its environment ${shown} imports from ${unsent}, outside the project`);

  const variable = VENV_VARIABLES.find((name) => env[name] === folder);
  const isInPath =
    pathDirectories(env['PATH'] ?? '').includes(join(folder, 'bin')) ||
    ways.some(({ steps }) => steps.at(-1)?.program.includes('/') === false);
  return {
    used: [{ folder: shown, hash, programs, in_path: isInPath, ...(variable && { variable }) }],
    reasonToStay: null,
    needsOwnPath:
      linkedFolders.length === 0
        ? null
        : escapeControls(`the environment ${shown} imports from its path`),
  };
}
