// If `node_modules` or the like can't be sent, the node installs it from the lockfile, and may get
// other packages than those here. So the origin adds its own list of packages to each install step,
// for the node to compare. A node whose install differed or failed is avoided for a while, unless
// the job has to leave this machine (`mustGo`). With `must_match`, a difference makes the node
// refuse the job. `print` is a hash of the packages and patches here.
import {
  type NodeId,
  type Result,
  type Variables,
  bytesOfText,
  MIB,
  namesOf,
  ok,
  RecentMap,
} from '../../util/index.ts';
import {
  isAgentCredential,
  looksSecret,
} from '../../commands/rules/environment/variable-tables.ts';
import { UNREADABLE, whenThere } from '../../platform/if-there.ts';
import { userFiles } from '../../platform/user-files.ts';
import type { Survey } from '../thread/origin-interface.ts';
import type { Project, ProjectFacts, ScannedInstall } from '../thread/executor-interface.ts';
import type { ExecutorFiles } from '../thread/executor-operations.ts';
import { childPath, folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import type { PrepareStep } from '../../protocol/sync/tree-session.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { InstallReader } from '../executor/install-reader.ts';
import { PROJECTS_MAX } from './project-registry.ts';
import { sendCommand } from './named-paths.ts';
import type { ProjectSettings } from './project-settings.ts';
import { hashOf } from '../files/file-content.ts';
import type { TypedParts } from '../../commands/rules/command-walk.ts';
import type { Classification } from '../../commands/rules/classify.ts';
import { type DependencyRecipe, recipesFor, RECIPES } from '../rules/dependency-recipes.ts';
import { type PrepareRefusal, prepareSteps, withoutTypedInstall } from '../rules/prepare-steps.ts';
import type { Command } from '../../protocol/job-spec.ts';
import { labelOf } from '../executor/dependency-installer.ts';

/**
 * A node whose install differed is asked again after this time, since somebody may have mended it
 * there.
 */
const RECHECK_MS = 10 * 60_000;
/** The package lists of all install steps of a project must fit into one message. */
const LISTS_BYTES_MAX = 0.8 * MIB;
const SETTINGS_BYTES_MAX = MIB;
const SHOWN_MAX = 5;

/**
 * What `Installs` needs to know of a job. `JobProject` in project-service.ts explains the fields.
 */
interface InstallJob {
  readonly project: Project;
  readonly settings: ProjectSettings;
  readonly mustGo: boolean;
  readonly item: { readonly batch: string } | undefined;
}

export interface Comparison {
  readonly steps: readonly PrepareStep[];
  readonly notices: readonly string[];
  /**
   * Records the node's answer: how its install differs or has failed, or null if it runs the job.
   */
  readonly note: (difference: string | null) => void;
}

/**
 * The last comparison with a node's install. `changed` hashes the install here then, and the times
 * of its inputs.
 */
interface Outcome {
  readonly planned: readonly PrepareStep[];
  readonly steps: readonly PrepareStep[];
  readonly changed: string;
  readonly batch: string | undefined;
  readonly difference: string | null;
  readonly atMs: number;
}

export class Installs {
  readonly #reader: InstallReader;
  readonly #outcomes = new RecentMap<string, Map<NodeId, Outcome>>(PROJECTS_MAX);

  constructor(files: Pick<ExecutorFiles, 'readInstall'>) {
    this.#reader = new InstallReader(files);
  }

  /**
   * Adds to each install step the packages that are installed here for it.
   * @param env the submitter's environment
   */
  async compare(
    job: InstallJob,
    planned: readonly PrepareStep[],
    node: NodeId,
    env: Variables,
  ): Promise<Comparison> {
    const { project, settings, mustGo, item } = job;
    const outcomes = this.#outcomes.get(project.key) ?? new Map<NodeId, Outcome>();
    const last = outcomes.get(node);
    const isRepeated = item !== undefined && last?.batch === item.batch && last.difference === null;
    // Reading the install for each item of a batch would take too long.
    if (isRepeated && JSON.stringify(last.planned) === JSON.stringify(planned))
      return { steps: last.steps, notices: [], note: () => undefined };
    const read = await this.#read(project, planned, env);
    const isRecipe = settings.prepare.run === null;
    const fits =
      Buffer.byteLength(JSON.stringify(read.map(({ packages }) => packages))) <= LISTS_BYTES_MAX;
    const steps = read.map(({ step, run }) => ({ ...step, run: isRecipe ? run : step.run }));
    const here = read.map(({ packages, print }) => ({
      packages,
      print,
      must_match: isRecipe && !mustGo,
    }));
    return {
      steps: fits ? steps.map((step, at) => ({ ...step, here: here[at] })) : steps,
      notices: fits
        ? []
        : ['too many packages are installed here to compare them with those there'],
      note: (difference) => {
        const outcome = {
          planned,
          steps,
          changed: changeStampOf(read),
          batch: item?.batch,
          difference,
          atMs: nowMs(),
        };
        this.#outcomes.set(project.key, outcomes.set(node, outcome));
      },
    };
  }

  /**
   * How each node's install differs from the one here, if the node has reported that and nothing
   * has changed since.
   */
  async differences({
    project,
    settings,
    mustGo,
  }: InstallJob): Promise<ReadonlyMap<NodeId, string>> {
    const found = new Map<NodeId, string>();
    if (mustGo || settings.prepare.run !== null) return found;
    for (const [node, { planned, changed, difference, atMs }] of this.#outcomes.get(project.key) ??
      []) {
      if (difference === null || nowMs() - atMs > RECHECK_MS) continue;
      if (changeStampOf(await this.#read(project, planned, {})) === changed)
        found.set(node, difference);
    }
    return found;
  }

  #read({ root }: Project, steps: readonly PrepareStep[], env: Variables) {
    const read = (step: PrepareStep) =>
      this.#reader.read({ root, shownRoot: root, step, env, isTree: false });
    return Promise.all(steps.map(async (step) => ({ ...(await read(step)), step })));
  }
}

const changeStampOf = (read: readonly ScannedInstall[]): string =>
  read.map(({ changed }) => changed).join();

/**
 * Variables from which package managers take passwords and private registries, although no file
 * names them.
 */
const MANAGER_VARIABLE =
  /^(?:npm|pnpm|yarn|bun|node_auth|uv|pip|pipenv|poetry|composer|bundle|hex|cocoapods)_/i;
const REGISTRY_SETTING = /index|registry|auth|username|^BUNDLE_\w+__/i;
/** The files in which package managers look for passwords, in the project or in the home folder. */
const AUTH_FILES = ['.npmrc', '.yarnrc', '.yarnrc.yml', 'bunfig.toml', 'auth.json', '.netrc'];
const AUTH_ERROR = /\bE?40[13]\b|unauthori[sz]ed|forbidden|authenticat|credentials/i;

/**
 * Appends to the first line of an install's error message which secret variables and password files
 * the node lacked.
 * @param own the submitter's whole environment
 * @param sent the part of it that the install got
 */
export async function withSecretsHint(
  failure: string,
  steps: readonly PrepareStep[],
  {
    project: { root },
    survey,
  }: { readonly project: Project; readonly survey: Pick<Survey, 'withheld'> },
  { own, sent }: { readonly own: Variables; readonly sent: Variables },
): Promise<string> {
  const files = [
    ...steps.flatMap(({ inputs }) => inputs.map((input) => `${bytesOfText(root)}/${input}`)),
    ...[root, own['HOME'] ?? root].flatMap((folder) =>
      AUTH_FILES.map((name) => bytesOfText(`${folder}/${name}`)),
    ),
  ];
  const mentioned = new Set<string>(failure.match(/\w+/g));
  for (const file of new Set(files)) {
    const start = await whenThere(
      userFiles.readStart(Buffer.from(file, 'latin1'), SETTINGS_BYTES_MAX),
      UNREADABLE,
    );
    for (const [name] of start?.bytes.toString('latin1').matchAll(/(?<=\$\{?)\w+/g) ?? [])
      mentioned.add(name);
  }
  const unsent = Object.entries(own).filter(
    ([name]) => !Object.hasOwn(sent, name) && !isAgentCredential(name, own),
  );
  const isSecret = ([name, value]: [string, string]): boolean =>
    looksSecret(name, value) || REGISTRY_SETTING.test(name);
  const isRead = ([name]: [string, string]): boolean =>
    mentioned.has(name) || MANAGER_VARIABLE.test(name);
  const names = [
    ...unsent.filter((variable) => isSecret(variable) && isRead(variable)).map(([name]) => name),
    ...survey.withheld.filter((path) => AUTH_FILES.includes(nameOf(path))),
  ];
  const shown = names.slice(0, SHOWN_MAX);
  const [verb, pronoun] = names.length === 1 ? ['was', 'it'] : ['were', 'them'];
  const once = Object.hasOwn(own, shown[0] ?? '') ? `, \`--env ${shown[0]}\` with one command` : '';
  const lacked = `; ${namesOf(shown, names.length)} ${verb} not sent: \`${sendCommand(shown)}\` sends ${pronoun} with this project${once}`;
  const ofHome = AUTH_ERROR.test(failure)
    ? '; settings in your home folder, such as ~/.npmrc, do not go along'
    : '';
  return failure.replace(/$/m, () => (names.length === 0 ? '' : lacked) + ofHome);
}

// The "preparation" of a tree is the commands, such as `npm ci`, by which a node installs the
// dependencies that are not sent. A "recipe" describes one package manager; its `mark` is a file
// that shows that this manager was used.

const HEADER_BYTES_MAX = 512;
const LIST_BYTES_MAX = 4 * MIB;
const LIST_HASH_CHARS = 16;
/** How many folders with lockfiles are examined. For others, the lockfile's name alone decides. */
const MARKED_FOLDERS_MAX = 256;
const STEPS_NAMED_MAX = 3;
const STEP_CHARS_MAX = 200;
const PYTHON_PROGRAM = /^(?:python|pip)[\d.]*$/;
/**
 * For each kind of dependency folder, its programs that have commands of class `light`, such as
 * `pip list`.
 */
const LIGHT_PROGRAMS: ReadonlyMap<string, RegExp> = new Map([
  ['.venv', PYTHON_PROGRAM],
  ['venv', PYTHON_PROGRAM],
  ['node_modules', /^(?:tsc|eslint|jest)$/],
]);

/** Package managers that may be mistaken for each other, because they use the same files. */
const RIVALS = RECIPES.filter(({ isForAllBelow }) => isForAllBelow);

/**
 * Plans what an executor must run first to have the same dependencies, except what the command
 * itself installs.
 */
export async function planDependencyInstall(
  root: string,
  scan: Pick<ProjectFacts, 'dependencies' | 'lockfiles'>,
  settings: Pick<ProjectSettings, 'prepare'>,
  typed: TypedParts,
  folder: string,
): Promise<Result<readonly PrepareStep[], PrepareRefusal>> {
  const { run, inputs, makes } = settings.prepare;
  const files = scan.lockfiles.map(bytesOfText);
  const folders = scan.dependencies.map((dependency) => bytesOfText(dependency.folder));
  const used = await packageManagersOf(root, files);
  const lists = await installedLists(root, folders);
  const facts = { folders, files, used, lists };
  const steps = prepareSteps(facts, {
    run,
    inputs: inputs.map(bytesOfText),
    makes: makes.map(bytesOfText),
  });
  return steps.ok ? ok(withoutTypedInstall(steps.value, typed, folder)) : steps;
}

/**
 * Whether a command must wait for these install steps. One of class `light` need not, unless it
 * runs a script or program of the project, or names what the steps install: without them it would
 * behave differently than here.
 */
export function needsDependencyInstall(
  command: Command,
  { class: jobClass, invocations }: Pick<Classification, 'class' | 'invocations'>,
  steps: readonly PrepareStep[],
): boolean {
  if (jobClass !== 'light') return true;
  const text = command.kind === 'line' ? command.line : command.argv.join(' ');
  const names = new Set(bytesOfText(text).split(/[\s/'"<>=;|&()]+/));
  const isUsed = (made: string): boolean =>
    names.has(made) || invocations.some(({ name }) => LIGHT_PROGRAMS.get(made)?.test(name));
  const isNamed = ({ makes, tool }: PrepareStep): boolean =>
    makes.map(nameOf).some(isUsed) || invocations.some(({ name }) => name === tool);
  return invocations.some(({ hasOwnSearchPath }) => hasOwnSearchPath) || steps.some(isNamed);
}

/** A hash of a node and its install commands. If the commands change, they are announced again. */
export const installFingerprint = (node: NodeId, steps: readonly PrepareStep[]): string =>
  hashOf(Buffer.from(JSON.stringify([node, steps.map(({ folder, run }) => [folder, run])]))).slice(
    0,
    LIST_HASH_CHARS,
  );

/**
 * Announces the install commands that a node will run, since they may come from a project that
 * others wrote.
 */
export function installNotice(
  nodeName: string,
  steps: readonly PrepareStep[],
  isOwnCommand: boolean,
): string {
  const labels = steps.map((step) => labelOf(step, STEP_CHARS_MAX));
  const why = isOwnCommand
    ? 'as [prepare] in .meshwork.toml says'
    : 'with the install scripts of the packages';
  return `${nodeName} will first run ${namesOf(labels, labels.length, STEPS_NAMED_MAX)}, ${why}`;
}

/**
 * Tells the user of an interactive shell, which does not wait for an install, which commands its
 * node has not run.
 */
export function unpreparedNotice(nodeName: string, steps: readonly PrepareStep[]): string {
  const labels = steps.map((step) => labelOf(step, STEP_CHARS_MAX));
  return `${nodeName} has not installed the project's dependencies yet, and a shell does not wait for that: if you need them, run ${namesOf(labels, labels.length, STEPS_NAMED_MAX)}`;
}

/**
 * By dependency folder, a hash of the file in it that lists what is installed, if its recipe names
 * such a `list`.
 */
async function installedLists(
  root: string,
  folders: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  const lists = new Map<string, string>();
  for (const folder of folders) {
    const name = recipesFor(folder).find(({ list }) => list !== undefined)?.list;
    const content =
      name === undefined ? null : await readHead(root, `${folder}/${name}`, LIST_BYTES_MAX);
    if (content?.isWhole === true)
      lists.set(folder, hashOf(content.bytes).slice(0, LIST_HASH_CHARS));
  }
  return lists;
}

/**
 * By folder, which of the RIVALS is in use, if a file that it left there or its lockfile's header
 * shows that.
 */
async function packageManagersOf(
  root: string,
  files: readonly string[],
): Promise<ReadonlyMap<string, DependencyRecipe>> {
  const used = new Map<string, DependencyRecipe>();
  const locks = files.filter((file) =>
    RIVALS.some((recipe) => recipe.locks.includes(nameOf(file))),
  );
  for (const folder of [...new Set(locks.map(folderOf))].slice(0, MARKED_FOLDERS_MAX)) {
    const [lock = '', ...others] = locks.filter((file) => folderOf(file) === folder).map(nameOf);
    const marks = await Promise.all(
      RIVALS.map(
        async ({ mark }) =>
          mark !== undefined && userFiles.exists(pathIn(root, childPath(folder, mark))),
      ),
    );
    // A header tells recipes with one lockfile name apart. It can't tell which of several lockfiles
    // is in use.
    const headed = RIVALS.filter(
      ({ header, locks: own }) => header !== undefined && own.includes(lock),
    );
    const start =
      headed.length === 0 || others.length > 0
        ? null
        : await readHead(root, childPath(folder, lock), HEADER_BYTES_MAX);
    const recipe =
      RIVALS[marks.indexOf(true)] ??
      headed.find(({ header = '' }) => start?.bytes.includes(header));
    if (recipe !== undefined) used.set(folder, recipe);
  }
  return used;
}

/**
 * Returns null if the file can't be read. If the scan listed the file, sending it will fail and
 * report why.
 */
const readHead = (root: string, path: string, bytesMax: number) =>
  whenThere(userFiles.readStart(pathIn(root, path), bytesMax), UNREADABLE);

/** @param path has one character per byte */
const pathIn = (root: string, path: string): Buffer =>
  Buffer.from(`${bytesOfText(root)}/${path}`, 'latin1');

/**
 * Only cargo's build folder may be copied from another work tree, since cargo checks itself what is
 * up to date.
 */
const CARGO = { name: 'cargo', lock: 'Cargo.lock', makes: 'target' } as const;

/**
 * A cargo command's build folder, if this work tree has none. The executor may copy that of another
 * work tree.
 */
export function missingBuilds(
  { invocations }: TypedParts,
  folder: string,
  { lockfiles, ignoredFolders }: Pick<Survey, 'lockfiles' | 'ignoredFolders'>,
): string[] {
  if (!invocations.some(({ name }) => name === CARGO.name)) return [];
  const locks = new Set(lockfiles.map(bytesOfText));
  for (let at = folder; ; at = folderOf(at)) {
    const made = childPath(at, CARGO.makes);
    if (locks.has(childPath(at, CARGO.lock))) return ignoredFolders.includes(made) ? [] : [made];
    if (at === '') return [];
  }
}
