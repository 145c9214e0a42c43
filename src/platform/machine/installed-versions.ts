import { dirname, join } from 'node:path';
import { type JobId, RecentMap, type Variables } from '../../util/index.ts';
import {
  FAMILIES,
  familyOfPlugin,
  installedName,
  MANAGED_TOOLS,
} from '../../toolchains/tables/managed-tools.ts';
import type { VersionManager } from '../../toolchains/forms/toolchain.ts';
import { UNREADABLE, whenThere } from '../files/if-there.ts';
import { userFiles, userNamesIn } from '../files/user-files.ts';
import { KNOWN_TOOLS } from './version-questions.ts';
import { findExecutable } from './path-scan.ts';

interface Manager extends VersionManager {
  /**
   * The one tool that it manages. If absent, it manages many, and the layout is
   * `versions`/TOOL/VERSION.
   */
  readonly tool?: string;
}

const MANAGERS: readonly Manager[] = [
  ...FAMILIES.flatMap(({ name, managers = [] }) => managers.map((one) => ({ ...one, tool: name }))),
  { variable: 'MISE_DATA_DIR', usual: '.local/share/mise', versions: 'installs' },
  { variable: 'ASDF_DATA_DIR', usual: '.asdf', versions: 'installs' },
  { variable: 'VOLTA_HOME', usual: '.volta', versions: 'tools/image' },
];
const PROGRAM_FOLDERS = ['bin', 'installation/bin', 'go/bin', '.'];
/**
 * A folder's name gives the version only if it has all three numbers. Otherwise the program is run
 * to get it.
 */
const WHOLE_VERSION = /^v?(\d+\.\d+\.\d+)(?:-[a-z]\w*-[\w-]+)?$/;
const FOLDERS_MAX = 128;
const INSTALLED_MAX = 48;
const VERSION_CHARS_MAX = 24;
const JOBS_MAX = 4096;

/** A folder in which a manager may have installed a version of a tool. */
interface VersionFolder {
  readonly tool: string;
  readonly folder: string;
  /** The folder's own name, which mostly has the version in it. */
  readonly name: string;
}

interface Installed {
  readonly version: string;
  /**
   * The folder of the version's programs, to put first in the PATH; null if `variables` alone
   * select the version.
   */
  readonly programFolder: string | null;
  readonly variables: Variables;
}

/**
 * Finds the tool versions that the account's version managers (nvm, pyenv, …) have installed. No
 * manager is run.
 */
export class InstalledVersions {
  readonly #env: Variables;
  readonly #home: string;
  readonly #askVersion: (name: string, path: string) => Promise<string>;
  readonly #completePath: (path: string) => string;
  readonly #chosen = new RecentMap<JobId, readonly string[]>(JOBS_MAX);
  #installed: ReadonlyMap<string, Installed> = new Map();
  /** The folders that the last probe has seen, as one text. */
  #listed: string | null = null;

  /**
   * @param completePath appends the folders of tools that were installed after the login
   *   environment was read
   */
  constructor(
    env: Variables,
    home: string,
    askVersion: (name: string, path: string) => Promise<string>,
    completePath = (path: string): string => path,
  ) {
    this.#env = env;
    this.#home = home;
    this.#askVersion = askVersion;
    this.#completePath = completePath;
  }

  /** For the node's facts: `{'node@22.1.0': '22.1.0'}`. */
  get tools(): Record<string, string> {
    return Object.fromEntries([...this.#installed].map(([name, { version }]) => [name, version]));
  }

  /**
   * Finds out which versions are installed.
   * @returns false if the managers' folders have not changed
   */
  async probe(): Promise<boolean> {
    const all = (
      await Promise.all(MANAGERS.map((manager) => this.#versionFoldersOf(manager)))
    ).flat();
    // With FNM_DIR, all three entries of fnm name one folder.
    const folders = [...new Map(all.map((one) => [one.folder, one])).values()];
    const listed = folders.map(({ folder }) => folder).join('\n');
    if (listed === this.#listed) return false;
    this.#listed = listed;

    this.#installed = await this.#installedAmong(folders.slice(0, FOLDERS_MAX));
    return true;
  }

  /** Of two folders with the same version of a tool, the first counts. */
  async #installedAmong(folders: readonly VersionFolder[]): Promise<Map<string, Installed>> {
    const installed = new Map<string, Installed>();
    for (const candidate of folders) {
      const found = await this.#installedIn(candidate);
      if (found === null) continue;
      const key = installedName(candidate.tool, found.version);
      if (!installed.has(key) && installed.size < INSTALLED_MAX) installed.set(key, found);
    }
    return installed;
  }

  /**
   * Makes the next probe read every folder again, since one may have been filled after it was seen.
   */
  forget(): void {
    this.#listed = null;
  }

  /**
   * Remembers which installed versions, such as `node@22.1.0`, a job is to get. `loginFor` applies
   * them.
   */
  choose(job: JobId, tools: readonly string[]): void {
    const chosen = tools.filter((name) => this.#installed.has(name));
    if (chosen.length > 0) this.#chosen.set(job, chosen);
    else this.#chosen.delete(job);
  }

  chosenFor(job: JobId): readonly string[] {
    return this.#chosen.get(job) ?? [];
  }

  /**
   * The login environment in which a job finds the versions that were chosen for it, and tools
   * installed since.
   */
  loginFor<T extends { readonly env: Variables }>(job: JobId, login: T): T {
    const chosen = this.chosenFor(job).flatMap((name) => this.#installed.get(name) ?? []);
    const loginPath = login.env['PATH'] ?? '';
    const chosenFolders = chosen.flatMap(({ programFolder }) => programFolder ?? []);
    const PATH = [...chosenFolders, this.#completePath(loginPath)].join(':');
    if (chosen.length === 0 && PATH === loginPath) return login;

    const variables = Object.fromEntries(chosen.flatMap((one) => Object.entries(one.variables)));
    return { ...login, env: { ...login.env, ...variables, PATH } };
  }

  async #versionFoldersOf(manager: Manager): Promise<VersionFolder[]> {
    const installs = join(this.#managerFolderOf(manager), manager.versions);
    if (manager.tool !== undefined) return versionFoldersIn(installs, manager.tool);

    const lists = (await namesIn(installs)).map((plugin) =>
      versionFoldersIn(join(installs, plugin), familyOfPlugin(plugin)),
    );
    return (await Promise.all(lists)).flat();
  }

  #managerFolderOf({ variable, usual }: Manager): string {
    const named = this.#env[variable];
    if (named) return named;

    const folder = usual.replace(/^\.local\/share/, (share) => this.#env['XDG_DATA_HOME'] || share);
    return folder.startsWith('/') ? folder : join(this.#home, folder);
  }

  /** Null if the folder has no such program, or if its version can't be learnt. */
  async #installedIn({ tool, folder, name }: VersionFolder): Promise<Installed | null> {
    const searchPath = PROGRAM_FOLDERS.map((below) => join(folder, below)).join(':');
    for (const program of MANAGED_TOOLS.get(tool) ?? [tool]) {
      const file = await findExecutable(program, searchPath);
      if (file === null) continue;
      const version = WHOLE_VERSION.exec(name)?.[1] ?? (await this.#askVersion(program, file));
      if (version === '' || version.length > VERSION_CHARS_MAX) return null;
      const isRustupToolchain = dirname(folder).endsWith('/toolchains');
      // Select the toolchain by variable: a `cargo` ahead of rustup's in the PATH would reject
      // `cargo +nightly`.
      if (isRustupToolchain && (await this.#isCargoOfRustup()))
        return { version, programFolder: null, variables: { RUSTUP_TOOLCHAIN: name } };
      return {
        version,
        programFolder: dirname(file),
        variables: tool === 'java' ? { JAVA_HOME: folder } : {},
      };
    }
    return null;
  }

  async #isCargoOfRustup(): Promise<boolean> {
    const cargo = await findExecutable('cargo', this.#env['PATH'] ?? '');
    if (cargo === null) return false;
    const statOf = (file: string) => whenThere(userFiles.stat(file), UNREADABLE);
    const [cargoStats, rustupStats] = await Promise.all([
      statOf(cargo),
      statOf(join(dirname(cargo), 'rustup')),
    ]);
    return cargoStats !== null && cargoStats.ino === rustupStats?.ino;
  }
}

async function versionFoldersIn(parent: string, tool: string): Promise<VersionFolder[]> {
  if (!KNOWN_TOOLS.has(tool)) return [];
  return (await namesIn(parent)).map((name) => ({ tool, folder: join(parent, name), name }));
}

const namesIn = async (folder: string): Promise<string[]> => (await userNamesIn(folder)).toSorted();
