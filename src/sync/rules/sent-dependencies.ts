// Decides which dependencies are sent to a node as installed here. The node installs the rest.
// Paths are bytes.
import { managedVersions } from '../../toolchains/tables/managed-tools.ts';
import { compatible } from '../../commands/rules/tools/compatible-versions.ts';
import { childPath, folderOf, nameOf, shownPath } from '../../protocol/sync/tree-path.ts';
import { escapeControls, KIB, MIB } from '../../util/index.ts';
import { isBuildFolder, RECIPES, recipesFor } from './dependency-recipes.ts';
import type { ProgramCall } from './prepare-steps.ts';

/**
 * Dependencies are many small files. Creating one on a node takes about as long as sending this
 * many bytes.
 */
export const FILE_COST_BYTES = 4 * KIB;
/**
 * From this size on, a round asks whether the node has new files in other work trees. To send less
 * takes no longer than the two round trips that question and offers add.
 */
export const OFFERED_BYTES_MIN = 4 * MIB;

/** A folder of dependencies whose files a scan lists. */
export interface Installed {
  readonly folder: string;
  readonly hasMachineCode: boolean;
  /** It works only where the project is seen at its own path, as a virtual environment does. */
  readonly needsOwnPath: boolean;
  /**
   * The program outside of the project that a virtual environment runs on, and the name of its real
   * file here.
   */
  readonly interpreter: { readonly path: string; readonly name: string } | null;
}

export interface Receiver {
  /** It sees the project at the origin's path. */
  readonly isOwnPath: boolean;
  /** How its system libraries differ from those here; null if they don't. */
  readonly libraryDifference: string | null;
  /** It is a Linux whose libraries are no older than those here, so it runs what runs here. */
  readonly runsOurPrograms?: boolean;
  /** The versions of tools, by their names. */
  readonly toolsHere: Readonly<Record<string, string>>;
  readonly toolsThere: Readonly<Record<string, string>>;
  /**
   * The names of the real files of interpreters there, by their paths. Null until the node has been
   * asked.
   */
  readonly programs: Readonly<Record<string, string>> | null;
}

/** An ideal receiver. If a folder can't be sent to this one, it can't be sent to any node. */
export const BEST_RECEIVER: Receiver = {
  isOwnPath: true,
  libraryDifference: null,
  toolsHere: {},
  toolsThere: {},
  programs: null,
};

export interface SendingPlan {
  /** Folders of dependencies with these names travel, also those that a command makes there. */
  readonly names: readonly string[];
  /** The folders here that don't travel, whatever their names. */
  readonly staying: readonly string[];
  /** Messages that say why folders which other nodes may get would not work on this one. */
  readonly reasons: readonly string[];
}

const NAMES = [...new Set(RECIPES.flatMap(({ makes, makesFiles }) => (makesFiles ? [] : makes)))];

const PACKAGE_MANAGERS = new Set(['pip', ...RECIPES.map(({ tool }) => tool)]);

/** Whether a package manager is called for something else than to run a script or a program. */
export const managesPackages = ({ program, operands }: ProgramCall): boolean =>
  PACKAGE_MANAGERS.has(program) && operands[0] !== 'run';

/** Whether a topmost ignored folder holds dependencies, as far as its name tells. */
export const hasDependencyName = (ignoredRoot: string): boolean =>
  recipesFor(ignoredRoot).length > 0 && !isBuildFolder(ignoredRoot);

/**
 * Judges by the folder's name. Only a virtual environment's recipe says that a copy at another path
 * `is removed`.
 */
export const isVirtualEnv = (folder: string): boolean =>
  recipesFor(folder).some(({ copy }) => copy === 'is removed');

/**
 * Chooses the dependency folders to send to a node. If one of an install's folders won't work
 * there, none is sent.
 * @param folders all dependencies here, listed or not
 * @param lockfiles as in `DependencyFacts.files`
 * @param receiver is null for a node that gets none
 */
export function sendingPlanOf(
  folders: readonly string[],
  installed: readonly Installed[],
  lockfiles: readonly string[],
  receiver: Receiver | null,
): SendingPlan {
  const dependencies = folders.filter((folder) => !isBuildFolder(folder));
  if (receiver === null) return { names: [], staying: folders, reasons: [] };

  const checked = installed.map((one) => ({ folder: one.folder, why: whyUnfit(receiver, one) }));
  const working = new Set(checked.flatMap(({ folder, why }) => (why === null ? folder : [])));
  const reasons = checked.flatMap(({ folder, why }) =>
    why === null ? [] : `${shownPath(folder)} ${why}`,
  );

  const locks = new Set(lockfiles);
  const installsThere = new Set(
    dependencies
      .filter((folder) => !working.has(folder))
      .map((folder) => installKeyOf(folder, locks)),
  );
  const staying = dependencies.filter((folder) => installsThere.has(installKeyOf(folder, locks)));
  const sent = dependencies.filter((folder) => !staying.includes(folder));
  const namesOnceMade = NAMES.filter((name) => mayTravelOnceMade(name, receiver, staying));

  const names = new Set([...sent, ...namesOnceMade].map(nameOf));
  return { names: [...names].sort(), staying, reasons };
}

/**
 * A folder that a command makes there has unknown contents, and a new environment would lack its
 * interpreter here.
 */
function mayTravelOnceMade(name: string, receiver: Receiver, staying: readonly string[]): boolean {
  if (isBuildFolder(name) || isVirtualEnv(name)) return false;
  if ((receiver.libraryDifference ?? runtimeDifference(receiver, name)) !== null) return false;

  const recipesRunThere = staying.flatMap(recipesFor);
  return !recipesFor(name).some((recipe) => recipesRunThere.includes(recipe));
}

function whyUnfit(
  receiver: Receiver,
  { folder, hasMachineCode, needsOwnPath, interpreter }: Installed,
): string | null {
  const { isOwnPath, programs } = receiver;
  if (needsOwnPath && !isOwnPath)
    return 'works at its own path only, and that node shows the project at another';
  if (interpreter !== null && programs !== null && programs[interpreter.path] !== interpreter.name)
    return `runs on ${escapeControls(interpreter.path)}, which that node lacks, or has in another version`;
  const difference = hasMachineCode ? runtimeDifference(receiver, folder) : null;
  return difference === null ? null : `may hold machine code, and that node ${difference}`;
}

/** Why the folder's machine code would not work on that node; null if it would. */
function runtimeDifference(receiver: Receiver, folder: string): string | null {
  const { toolsHere, toolsThere, libraryDifference, runsOurPrograms = false } = receiver;
  if (libraryDifference !== null && !runsOurPrograms) return libraryDifference;

  // An environment has an interpreter of its own.
  const runtimes = isVirtualEnv(folder)
    ? []
    : recipesFor(folder).flatMap(({ runtime }) => runtime ?? []);
  const offered = (tool: string): string[] => [
    toolsThere[tool] ?? '',
    ...managedVersions(toolsThere, tool),
  ];
  const differing = runtimes.find(
    (tool) => !offered(tool).some((version) => compatible(tool, toolsHere[tool] ?? '', version)),
  );
  return differing === undefined ? null : `has another version of ${differing}`;
}

/**
 * Returns a key for the install that makes a folder. All packages of an npm-style workspace share
 * one install.
 */
function installKeyOf(folder: string, lockfiles: ReadonlySet<string>): string {
  const locks = recipesFor(folder).flatMap((recipe) => (recipe.isForAllBelow ? recipe.locks : []));
  for (let at = folder; at !== '';) {
    at = folderOf(at);
    if (locks.some((lock) => lockfiles.has(childPath(at, lock)))) return `${at}/`;
  }
  return folder;
}

/** The lockfiles by which a folder of dependencies is installed. No lockfile makes a build. */
export function lockfilesOfFolder(
  folder: string,
  lockfiles: Pick<ReadonlySet<string>, 'has'>,
): string[] {
  const recipes = isBuildFolder(folder) ? [] : recipesFor(folder);
  for (let at = folder; at !== '';) {
    const fitting = at === folder ? recipes : recipes.filter((recipe) => recipe.isForAllBelow);
    at = folderOf(at);
    const paths = fitting.flatMap(({ locks }) => locks).map((lock) => childPath(at, lock));
    if (paths.some((path) => lockfiles.has(path)))
      return paths.filter((path) => lockfiles.has(path));
  }
  return [];
}

/**
 * uv's record of the files from which it has built a package. It holds only on the machine that
 * wrote it.
 */
export const isUvRecord = (path: string): boolean => path.endsWith('.dist-info/uv_cache.json');

/**
 * The local path from which a package was installed, by its `direct_url.json` (PEP 610); undefined
 * if it has none.
 */
export function codeFolderOf(directUrl: string): string | undefined {
  const url = /"url":\s*"file:\/\/([^"]+)"/.exec(directUrl)?.[1];
  return url?.replaceAll(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
}

/** Like `codeFolderOf`, but only for a package that is installed as editable. */
export const editableFolderOf = (directUrl: string): string | undefined =>
  /"editable":\s*true/.test(directUrl) ? codeFolderOf(directUrl) : undefined;

/**
 * pnpm 11 and later install anew before each script, unless this file names the real path of the
 * project.
 */
export const PNPM_STATE = 'node_modules/.pnpm-workspace-state-v1.json';

/**
 * The global stores of pnpm and Bun keep each package in a folder of `links` that is named by a hash,
 * with a `node_modules` for it and what it needs.
 */
const STORE_ENTRY = /^.*\/links\/(?:[^/]+\/){0,3}(?:[^/]+-)?[\da-f]{12,64}(?=$|\/node_modules\/)/;

/** The folder of a global store into which a link leads; undefined if it leads elsewhere. */
export const storeEntryOf = (target: string): string | undefined => STORE_ENTRY.exec(target)?.[0];

/** Tools such as nx need this record. It names pnpm's store, and a foreign one makes `add` fail. */
export const PNPM_RECORD = 'node_modules/.modules.yaml';

/** With these variables, neither pnpm nor what starts it downloads a version that a project pins. */
export const PNPM_OFFLINE: Readonly<Record<string, string>> = {
  npm_config_offline: 'true',
  pnpm_config_offline: 'true',
  COREPACK_ENABLE_NETWORK: '0',
  MISE_OFFLINE: '1',
};

/** How long pnpm may take to tell its store. It needs about a second, and a command waits for it. */
export const PNPM_ANSWER_S_MAX = 8;

/** Records of uv and pnpm that can't travel as they are. `install-records.ts` fits them. */
export const isMachineSpecific = (path: string): boolean =>
  isUvRecord(path) || path.endsWith(PNPM_RECORD);
