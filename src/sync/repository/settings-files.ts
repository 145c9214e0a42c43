import { readlinkSync } from 'node:fs';
import { posix } from 'node:path';
import { ifThere, UNREADABLE } from '../../platform/files/if-there.ts';
import {
  GIT_CONFIG_BYTES_MAX,
  type GitSetting,
  INCLUDE_KEY,
  parseGitConfig,
  SYSTEM_FILES,
} from '../../protocol/sync/git-config.ts';
import { folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { bytesOfText, type Variables } from '../../util/index.ts';
import { bufferOf, listFolder, resolveLinks } from '../files/byte-files.ts';
import type { GitDirs } from '../git/git-folders.ts';
import { digestOf, type GitFiles, type Parsed, StatCache } from './git-files.ts';

const FILES_MAX = 100;

const LINKS_IN_A_ROW_MAX = 16;

const NAMES_PROGRAM = /^(?:core\.fsmonitor|hook\..*\.command)$/s;

const BOOLEAN = /^(?:true|false|yes|no|on|off|0|1)$/i;

const LOOKS_LIKE_PATH = /\w[./]|[./]\w/;

/**
 * If the hooks folder is the work tree's top folder, only these names count as hooks, not the whole
 * project.
 */
const USUAL_HOOKS = [
  'applypatch-msg',
  'pre-applypatch',
  'post-applypatch',
  'pre-commit',
  'pre-merge-commit',
  'prepare-commit-msg',
  'commit-msg',
  'post-commit',
  'pre-rebase',
  'post-checkout',
  'post-merge',
  'pre-push',
  'reference-transaction',
  'pre-auto-gc',
  'post-rewrite',
  'post-index-change',
];

/** All settings in some files, whether or not the condition of an `includeIf` holds. */
export interface ParsedSettings extends Parsed<readonly GitSetting[]> {
  /** The files that were looked for, missing ones included. */
  readonly files: readonly string[];
}

/**
 * Reads the files with a repository's settings without starting git. Paths are absolute, one
 * character per byte.
 */
export class SettingsFiles {
  readonly #workTree: string;
  readonly #gitDirs: GitDirs;
  readonly #files: GitFiles;
  readonly #home: string;
  readonly #xdgGitFolder: string;
  readonly #parsed = new StatCache<Parsed<GitSetting[]>>();

  constructor(workTree: string, gitDirs: GitDirs, files: GitFiles, env: Variables) {
    this.#workTree = workTree;
    this.#gitDirs = gitDirs;
    this.#files = files;
    this.#home = bytesOfText(env['HOME'] ?? '');
    this.#xdgGitFolder = `${bytesOfText(env['XDG_CONFIG_HOME'] ?? '') || `${this.#home}/.config`}/git`;
  }

  /** Reads the repository's own files, without those that they include. */
  own(): ParsedSettings {
    return this.#read(this.#ownFiles(), { followsIncludes: false });
  }

  ownValue(wanted: string): string | undefined {
    return this.own().value.findLast(({ key }) => key === wanted)?.value;
  }

  /** Reads the system's, the user's and the repository's files, and all that they include. */
  all(): ParsedSettings {
    const ofUser = [`${this.#xdgGitFolder}/config`, `${this.#home}/.gitconfig`];
    return this.#read([...SYSTEM_FILES, ...ofUser, ...this.#ownFiles()], { followsIncludes: true });
  }

  /** Reads one file, without those that it includes; null if it is missing. */
  of(file: string): Parsed<GitSetting[]> | null {
    return this.#parsed.of(file, () => {
      const text =
        this.#files.read(file, GIT_CONFIG_BYTES_MAX * FILES_MAX)?.toString('latin1') ?? '';
      return { value: parseGitConfig(text), digest: digestOf(text) };
    });
  }

  /** Lists the files that `core.excludesFile` may name. The last one counts. */
  excludesFiles(settings: readonly GitSetting[]): string[] {
    const named = settings.filter(({ key }) => key === 'core.excludesfile');
    return [
      `${this.#xdgGitFolder}/ignore`,
      ...named.map(({ value }) => this.#resolve(this.#workTree, value)),
    ];
  }

  /**
   * Lists the paths that git runs or reads settings from, and the targets of any links among them.
   */
  pathsThatRun(): string[] {
    const { own, shared } = this.#gitDirs;
    const { value: settings, files } = this.all();
    const valuesOf = (keys: RegExp): string[] =>
      settings.filter(({ key, value }) => keys.test(key) && value !== '').map(({ value }) => value);
    const fromTop = (path: string): string => this.#resolve(this.#workTree, path);

    const hookFolders = [`${shared}/hooks`, ...valuesOf(/^core\.hookspath$/).map(fromTop)];
    const hooks = hookFolders.flatMap((folder) => this.#hooksIn(folder));
    const commands = valuesOf(NAMES_PROGRAM).filter((value) => !BOOLEAN.test(value));
    const programs = commands.flatMap(possiblePathsIn).map(fromTop);

    return [own, shared, ...files, ...hooks, ...programs].flatMap((path) => withTargets(path));
  }

  /** A folder stands for all its hooks. Links are listed, too, since they may lead out of it. */
  #hooksIn(folder: string): string[] {
    if (resolveLinks(folder) === this.#workTree)
      return USUAL_HOOKS.map((name) => `${this.#workTree}/${name}`);

    const links = (listFolder(folder) ?? []).filter(({ kind }) => kind === 'link');
    return [folder, ...links.map(({ name }) => `${folder}/${name}`)];
  }

  #ownFiles(): string[] {
    return [`${this.#gitDirs.shared}/config`, `${this.#gitDirs.own}/config.worktree`];
  }

  #read(
    topFiles: readonly string[],
    { followsIncludes }: { readonly followsIncludes: boolean },
  ): ParsedSettings {
    const files = new Set(topFiles);
    const settings: GitSetting[] = [];
    let digests = '';
    // The loop also visits the included files, which it adds as it goes.
    for (const file of files) {
      const parsed = this.of(file);
      digests += `${parsed?.digest ?? ''} `;
      for (const setting of parsed?.value ?? []) {
        settings.push(setting);
        if (followsIncludes && files.size < FILES_MAX && INCLUDE_KEY.test(setting.key))
          files.add(this.#resolve(folderOf(file), setting.value));
      }
    }
    return { value: settings, files: [...files], digest: digests };
  }

  #resolve(folder: string, path: string): string {
    const expanded = path.replaceAll('\0', '').replace(/^~(?=\/|$)/, () => this.#home);
    return posix.resolve(folder, expanded);
  }
}

/** A command may be one path with spaces, or a shell line with paths among its words. */
function possiblePathsIn(command: string): string[] {
  const words = command.split(/[\s"']+/);
  return [command, ...words.filter((word) => LOOKS_LIKE_PATH.test(word))];
}

/**
 * Lists the path as given and with its folder resolved, and likewise each link target. The last may
 * be missing.
 */
function withTargets(path: string, linksFollowed = 0): string[] {
  const real = `${realFolder(folderOf(path))}/${nameOf(path)}`;
  const target = ifThere(() => readlinkSync(bufferOf(real), 'latin1'), UNREADABLE);
  if (target === null || linksFollowed >= LINKS_IN_A_ROW_MAX) return [path, real];

  const next = posix.resolve(folderOf(real), target);
  return [path, real, ...withTargets(next, linksFollowed + 1)];
}

/** Resolves the links of as much of a folder's path as exists. */
function realFolder(folder: string): string {
  if (folder === '') return '';
  return resolveLinks(folder) ?? `${realFolder(folderOf(folder))}/${nameOf(folder)}`;
}
