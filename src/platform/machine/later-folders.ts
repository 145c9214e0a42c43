// Finds tools that were installed after the daemon's start into a folder that was not in its PATH
// then. The installers of pnpm, Volta, rustup and uv make such folders, and add them to the files
// that a shell reads at its start.
import { dirname, join, resolve } from 'node:path';
import { namesFromToolchains } from '../../toolchains/tables/collect.ts';
import { findExecutable, pathDirectories, pathStamp } from './path-scan.ts';

const INSTALLERS_FOLDERS = ['.local/bin', ...namesFromToolchains(({ installedIn }) => installedIn)];
/**
 * A login shell is slow, so it is asked again only if one of these has changed. Profiles add `bin`
 * once it exists.
 */
const START_FILES = [
  '.profile',
  '.bash_profile',
  '.bash_login',
  '.bashrc',
  '.zshenv',
  '.zprofile',
  '.zlogin',
  '.config/fish/config.fish',
  '.config/fish/conf.d',
  '.config/fish/fish_variables',
  '.cshrc',
  '.tcshrc',
  '.login',
  'bin',
  '/etc/profile',
  '/etc/profile.d',
  '/etc/paths.d',
];
const FOLDERS_MAX = 16;

/**
 * The folders that jobs get at the end of their PATH, where they can't hide any tool that was found
 * before.
 */
export class LaterFolders {
  readonly #home: string;
  readonly #readLoginPath: () => Promise<string>;
  readonly #folders = new Set<string>();
  #startFilesStamp: string | null = null;
  #loginPath = '';

  /** @param readLoginPath gives the PATH that a new login would have now */
  constructor(home: string, readLoginPath: () => Promise<string>) {
    this.#home = home;
    this.#readLoginPath = readLoginPath;
  }

  appendedTo(path: string): string {
    return [path, ...this.#folders].join(':');
  }

  /** Notes the shell's start files as they are at the daemon's start. */
  async begin(): Promise<void> {
    this.#startFilesStamp = await this.#stampOfStartFiles();
  }

  /**
   * Adds the folder of each of these programs, which the PATH lacks, if a new login or an installer
   * has one.
   */
  async addFoldersOf(missing: readonly string[]): Promise<void> {
    const stamp = await this.#stampOfStartFiles();
    if (stamp !== this.#startFilesStamp) this.#loginPath = await this.#readLoginPath();
    this.#startFilesStamp = stamp;
    const searched = [
      ...pathDirectories(this.#loginPath),
      ...INSTALLERS_FOLDERS.map((one) => join(this.#home, one)),
    ];
    for (const name of missing.filter((one) => !one.includes('/'))) {
      const file = await findExecutable(name, searched.join(':'));
      if (file !== null && this.#folders.size < FOLDERS_MAX) this.#folders.add(dirname(file));
    }
  }

  #stampOfStartFiles(): Promise<string> {
    return pathStamp(START_FILES.map((file) => resolve(this.#home, file)).join(':'));
  }
}
