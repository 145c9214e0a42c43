import { readlinkSync } from 'node:fs';
import { posix } from 'node:path';
import { bytesOfText } from '../../util/index.ts';
import { GIT_CONFIG_BYTES_MAX, type GitSetting, parseGitConfig } from '../../protocol/sync/git-config.ts';
import { ifThere, UNREADABLE } from '../../platform/if-there.ts';
import { folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { listFolder, pathOf, resolveLinks } from '../files/byte-files.ts';
import type { GitPlaces } from '../git/git-folders.ts';
import { digestOf, type GitFiles, StatCache, type Parsed } from './git-files.ts';

const SYSTEM_FILES = ['/etc/gitconfig', '/opt/homebrew/etc/gitconfig', '/usr/local/etc/gitconfig'];
const FILES_MAX = 100;
const LINKS_IN_A_ROW_MAX = 16;
const INCLUDE = /^include(?:if\..*)?\.path$/s;
const NAMES_PROGRAM = /^(?:core\.fsmonitor|hook\..*\.command)$/s;
/** If the hooks lie in the top folder itself, only these names count, not the whole project. */
const USUAL_HOOKS = `applypatch-msg pre-applypatch post-applypatch pre-commit pre-merge-commit prepare-commit-msg
  commit-msg post-commit pre-rebase post-checkout post-merge pre-push reference-transaction pre-auto-gc post-rewrite
  post-index-change`.split(/\s+/);

/** All settings in the files, whether or not the condition of an `includeIf` holds. `files` includes missing ones. */
export type ParsedSettings = Parsed<readonly GitSetting[]> & { readonly files: readonly string[] };

/** Reads the files with a repository's settings without starting git. Paths are absolute, one character per byte. */
export class SettingsFiles {
  readonly #top: string;
  readonly #places: GitPlaces;
  readonly #files: GitFiles;
  readonly #home: string;
  readonly #userFolder: string;
  readonly #parsed = new StatCache<Parsed<GitSetting[]>>();

  constructor(top: string, places: GitPlaces, files: GitFiles, env: Readonly<Record<string, string>>) {
    this.#top = top;
    this.#places = places;
    this.#files = files;
    this.#home = bytesOfText(env['HOME'] ?? '');
    this.#userFolder = `${bytesOfText(env['XDG_CONFIG_HOME'] ?? '') || `${this.#home}/.config`}/git`;
  }

  /** Reads the repository's own files, without those that they include. */
  own(): ParsedSettings {
    return this.#read(this.#ownFiles(), false);
  }

  ownValue(wanted: string): string | undefined {
    return this.own().value.findLast(({ key }) => key === wanted)?.value;
  }

  all(): ParsedSettings {
    const ofUser = [`${this.#userFolder}/config`, `${this.#home}/.gitconfig`];
    return this.#read([...SYSTEM_FILES, ...ofUser, ...this.#ownFiles()], true);
  }

  of(file: string): Parsed<GitSetting[]> | null {
    return this.#parsed.of(file, () => {
      const text = this.#files.read(file, GIT_CONFIG_BYTES_MAX * FILES_MAX)?.toString('latin1') ?? '';
      return { value: parseGitConfig(text), digest: digestOf(text) };
    });
  }

  /** Lists the files that `core.excludesFile` may name. The last one counts. */
  excludesFiles(settings: readonly GitSetting[]): string[] {
    const named = settings.filter(({ key }) => key === 'core.excludesfile');
    return [`${this.#userFolder}/ignore`, ...named.map(({ value }) => this.#resolve(this.#top, value))];
  }

  /** Lists what git runs or takes settings from, with all that links lead to. */
  pathsThatRun(): string[] {
    const { own, shared } = this.#places;
    const { value: settings, files } = this.all();
    const valuesOf = (keys: RegExp): string[] =>
      settings.filter(({ key, value }) => keys.test(key) && value !== '').map(({ value }) => value);
    const fromTop = (path: string): string => this.#resolve(this.#top, path);
    const folders = [`${shared}/hooks`, ...valuesOf(/^core\.hookspath$/).map(fromTop)];
    const hooks = folders.flatMap((folder) => {
      if (resolveLinks(folder) === this.#top) return USUAL_HOOKS.map((name) => `${this.#top}/${name}`);
      const links = (listFolder(folder) ?? []).filter(({ kind }) => kind === 'link');
      return [folder, ...links.map(({ name }) => `${folder}/${name}`)];
    });
    const programs = valuesOf(NAMES_PROGRAM)
      .filter((value) => !/^(?:true|false|yes|no|on|off|0|1)$/i.test(value))
      .flatMap((value) => [value, ...value.split(/[\s"']+/).filter((word) => /\w[./]|[./]\w/.test(word))]);
    return [own, shared, ...files, ...hooks, ...programs.map(fromTop)].flatMap((path) => withTargets(path, 0));
  }

  #ownFiles(): string[] {
    return [`${this.#places.shared}/config`, `${this.#places.own}/config.worktree`];
  }

  #read(first: readonly string[], followsIncludes: boolean): ParsedSettings {
    const files = new Set(first);
    const settings: GitSetting[] = [];
    let digests = '';
    for (const file of files) {
      const seen = this.of(file);
      digests += `${seen?.digest ?? ''} `;
      for (const setting of seen?.value ?? []) {
        settings.push(setting);
        if (followsIncludes && files.size < FILES_MAX && INCLUDE.test(setting.key))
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

/** Lists the path as it is named and as it really lies, and so each link on the way to a file that may be missing. */
function withTargets(path: string, depth: number): string[] {
  const real = `${realFolder(folderOf(path))}/${nameOf(path)}`;
  const target = ifThere(() => readlinkSync(pathOf(real), 'latin1'), UNREADABLE);
  const isLast = target === null || depth >= LINKS_IN_A_ROW_MAX;
  return [path, real, ...(isLast ? [] : withTargets(posix.resolve(folderOf(real), target), depth + 1))];
}

const realFolder = (folder: string): string =>
  folder === '' ? '' : (resolveLinks(folder) ?? `${realFolder(folderOf(folder))}/${nameOf(folder)}`);
