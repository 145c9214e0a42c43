// Every round must learn whether a repository has changed. Starting git each time would be too
// slow, so this file reads `.git` directly. `places.own` is the work tree's git folder, and
// `places.shared` the one that all work trees share.
import { readlinkSync } from 'node:fs';
import { posix } from 'node:path';
import { bytesOfText, MIB } from '../../util/index.ts';
import {
  EXCLUDE,
  FILE,
  HOOK,
  isRef,
  isRefName,
  linesOf,
  WORK_TREE_FILES,
  SHARED_FILES,
  SYMBOLIC,
} from '../rules/git-state.ts';
import {
  type GitFingerprints,
  OBJECT_BYTES,
  type ObjectFormat,
} from '../../protocol/sync/git-calls.ts';
import { folderOf, nameOf, STASH_LOG } from '../../protocol/sync/tree-path.ts';
import { listFolder, listNames, lstatOrNull, bufferOf, resolveLinks } from '../files/byte-files.ts';
import { GIT_INDEX_BYTES_MAX, type GitIndex, parseGitIndex } from '../git/index-file.ts';
import { type GitDirs, TABLES_LIST } from '../git/git-folders.ts';
import { digestOf, type GitFiles, StatCache, type Parsed } from './git-files.ts';
import {
  GIT_CONFIG_BYTES_MAX,
  type GitSetting,
  parseGitConfig,
} from '../../protocol/sync/git-config.ts';
import { ifThere, UNREADABLE } from '../../platform/if-there.ts';

/** Entries of a git folder that show an unfinished rebase, cherry-pick, revert or bisect. */
export const IN_PROGRESS_FILES = ['rebase-merge', 'rebase-apply', 'sequencer', 'BISECT_START'];
/** The prefix of the mark of a repository there whose HEAD names a missing commit. */
export const DAMAGED = 'damaged ';
/**
 * In `info/exclude` there, this line ends the patterns that the user ignores in all repositories.
 */
export const END_OF_EXCLUDES = '\n# meshwork: the patterns above are from core.excludesFile\n';
/**
 * These refs are not synced, since they belong to one work tree, to one machine or to the shelf.
 */
const REFS_THAT_STAY = /^refs\/(?:meshwork|bisect|worktree|rewritten|prefetch)(?:\/|$)/;
export const isRefThatTravels = (ref: string): boolean =>
  isRef(ref) && !REFS_THAT_STAY.test(ref) && isRefName(ref);
const REF_VALUE = /^(?:[0-9a-f]{40}|[0-9a-f]{64}|ref: refs\/[^\n]+)$/;
/** A pack whose index is larger than this is not searched, and is assumed to have every object. */
const SEARCHED_BYTES_MAX = 16 * MIB;

interface RefFolder {
  readonly refs: [ref: string, value: string][];
  readonly folders: string[];
  readonly locks: string[];
}

/**
 * A repository's files at one moment. The `mark` is a fingerprint of their contents, not of their
 * times.
 */
export interface Scan {
  readonly mark: string;
  readonly busy: GitFingerprints[string]['busy'];
  readonly format: ObjectFormat;
  readonly settings: ParsedSettings;
  /**
   * Null if the repository has no index. The `value` is null if git has to convert the index first.
   */
  readonly index: Parsed<GitIndex | null> | null;
  /** Gives the state without index and settings, and without what is in reftables. */
  baseState(): Map<string, string>;
  locks(): string[];
}

/**
 * Reads a repository's state from its files (gitrepository-layout(5)), and again only those that
 * changed.
 */
export class StateReader {
  readonly #places: GitDirs;
  readonly #files: GitFiles;
  readonly #settings: SettingsFiles;
  readonly #isHere: boolean;
  readonly #texts = new StatCache<Parsed<string> | null>();
  readonly #indexes = new StatCache<Parsed<GitIndex | null>>();
  readonly #refFolders = new StatCache<Parsed<RefFolder>>();
  readonly #isPacked = new StatCache<boolean>();

  constructor(places: GitDirs, files: GitFiles, settings: SettingsFiles, isHere: boolean) {
    this.#places = places;
    this.#files = files;
    this.#settings = settings;
    this.#isHere = isHere;
  }

  scan(): Scan {
    const { own, shared } = this.#places;
    const names = new Set(listNames(own));
    const settings = this.#isHere ? this.#settings.all() : this.#settings.own();
    const format =
      this.#settings.ownValue('extensions.objectformat') === 'sha256' ? 'sha256' : 'sha1';
    const texts = new Map<string, Parsed<string> | null>();
    for (const name of WORK_TREE_FILES)
      if (names.has(name.split('/')[0] ?? '')) texts.set(FILE + name, this.text(`${own}/${name}`));
    for (const name of SHARED_FILES) texts.set(FILE + name, this.text(`${shared}/${name}`));
    for (const path of this.#isHere ? [] : hooksIn(shared))
      texts.set(HOOK + path, { value: '', digest: '' });
    const head = this.#head();
    const stash = this.text(`${shared}/${STASH_LOG}`, GIT_INDEX_BYTES_MAX);
    // Loose refs are read first, since `git pack-refs` writes the packed ones before it deletes
    // them.
    const folders = this.#refsBelow('refs');
    const loose = folders.map(({ value }) => value);
    const packed = this.text(`${shared}/packed-refs`, GIT_INDEX_BYTES_MAX);
    const index = this.#indexes.of(`${own}/index`, () => this.#index(format));
    const excludes = this.#isHere
      ? this.#settings.excludesFiles(settings.value).map((file) => this.text(file))
      : [];
    // Reftables are never changed, so the list of their names stands for all refs.
    const tables = names.has('reftable')
      ? [own, shared].map((folder) => this.text(`${folder}/${TABLES_LIST}`))
      : [];
    const digests = [settings, stash, packed, index, ...tables, ...folders, ...excludes].map(
      (seen) => seen?.digest,
    );
    const named = [...texts].flatMap(([key, seen]) => (seen === null ? [] : key + seen.digest));
    const commit = this.#isHere ? null : commitOfHead(head, packed?.value ?? '', loose);
    return {
      mark:
        (commit !== null && this.#isMissing(commit) ? DAMAGED : '') +
        digestOf([head, ...digests, ...named].join(' ')),
      busy: IN_PROGRESS_FILES.some((name) => names.has(name))
        ? 'rebase'
        : names.has('index.lock')
          ? 'locked'
          : null,
      format,
      settings,
      index,
      baseState: () => {
        const state = refsOf(packed?.value ?? '', loose, stash?.value ?? '').set('HEAD', head);
        for (const [key, seen] of texts) if (seen !== null) state.set(key, seen.value);
        return this.#isHere ? state : withExcludesApart(state);
      },
      locks: () => [
        ...['index', 'HEAD', TABLES_LIST, ...WORK_TREE_FILES].map((name) => `${own}/${name}.lock`),
        ...['config', 'packed-refs', STASH_LOG, ...SHARED_FILES].map(
          (name) => `${shared}/${name}.lock`,
        ),
        ...loose.flatMap(({ locks }) => locks),
      ],
    };
  }

  text(file: string, bytesMax?: number): Parsed<string> | null {
    return this.#texts.of(file, () => {
      const bytes = this.#files.read(file, bytesMax);
      return bytes === null ? null : { value: bytes.toString('latin1'), digest: digestOf(bytes) };
    });
  }

  #line(file: string): string {
    return this.text(file)?.value.replace(/\r?\n$/, '') ?? '';
  }

  /** In very old repositories, HEAD is a symbolic link to a ref. */
  #head(): string {
    const { own, shared } = this.#places;
    const target =
      lstatOrNull(`${own}/HEAD`)?.isSymbolicLink() === true ? resolveLinks(`${own}/HEAD`) : null;
    if (target?.startsWith(`${shared}/refs/`) === true)
      return SYMBOLIC + target.slice(shared.length + 1);
    return this.#line(`${own}/HEAD`);
  }

  /** The digest leaves out inodes and times, which `git status` rewrites. */
  #index(format: ObjectFormat): Parsed<GitIndex | null> {
    const source =
      this.#files.read(`${this.#places.own}/index`, GIT_INDEX_BYTES_MAX) ?? Buffer.alloc(0);
    const read = parseGitIndex(source, format);
    if (!read.ok) return { value: null, digest: digestOf(source) };
    return {
      value: read.value,
      digest: digestOf(read.value.bytes.subarray(-OBJECT_BYTES[format])),
    };
  }

  /**
   * Git renames refs into place, so a folder's stats can guard its cache. But branches are also
   * written by hand.
   */
  #refsBelow(folder: string): Parsed<RefFolder>[] {
    const read = (): Parsed<RefFolder> => this.#refFolder(folder);
    const isOfBranches = /^refs\/heads(?:\/|$)/.test(folder);
    const found = isOfBranches
      ? read()
      : this.#refFolders.of(`${this.#places.shared}/${folder}`, read);
    return found === null
      ? []
      : [found, ...found.value.folders.flatMap((inner) => this.#refsBelow(inner))];
  }

  #refFolder(folder: string): Parsed<RefFolder> {
    const found: RefFolder = { refs: [], folders: [], locks: [] };
    const entries = listFolder(`${this.#places.shared}/${folder}`) ?? [];
    for (const { name, kind } of entries.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
      const ref = `${folder}/${name}`;
      const path = `${this.#places.shared}/${ref}`;
      if (name.endsWith('.lock')) found.locks.push(path);
      else if (!isRefThatTravels(ref)) continue;
      else if (kind === 'folder') found.folders.push(ref);
      else found.refs.push([ref, this.#line(path)]);
    }
    return { value: found, digest: digestOf(found.refs.join(' ')) };
  }

  /** Whether an object is surely missing, found out without starting git. */
  #isMissing(id: string): boolean {
    const objects = `${this.#places.shared}/objects`;
    // Check for a loose object first, since `git gc` writes a pack before it deletes the loose
    // objects.
    const loose = `${id.slice(0, 2)}/${id.slice(2)}`;
    if ([loose, 'info/alternates'].some((name) => lstatOrNull(`${objects}/${name}`) !== null))
      return false;
    const mayList = (index: string): boolean =>
      lstatOrNull(index.replace(/idx$/, 'pack')) !== null &&
      this.#files.read(index, SEARCHED_BYTES_MAX)?.includes(id, 'hex') !== false;
    const search = (): boolean =>
      listNames(`${objects}/pack`).some(
        (name) => name.endsWith('.idx') && mayList(`${objects}/pack/${name}`),
      );
    return this.#isPacked.of(`${objects}/pack`, search, id) !== true;
  }
}

/**
 * Lists the hooks by their paths in the git folder. A link in the place of their folder is not
 * followed.
 */
function hooksIn(gitFolder: string): string[] {
  if (lstatOrNull(`${gitFolder}/hooks`)?.isSymbolicLink() === true) return ['hooks'];
  return listNames(`${gitFolder}/hooks`).flatMap((name) =>
    name.endsWith('.sample') ? [] : `hooks/${name}`,
  );
}

/**
 * Null on a branch without commits. Every scan calls this function, so it searches `packed` without
 * parsing it.
 */
function commitOfHead(head: string, packed: string, loose: readonly RefFolder[]): string | null {
  const branch = head.slice(SYMBOLIC.length);
  const ofBranch = (): string => {
    const own = loose.flatMap(({ refs }) => refs).find(([ref]) => ref === branch);
    const end = own === undefined ? packed.indexOf(` ${branch}\n`) : -1;
    return end === -1 ? (own?.[1] ?? '') : packed.slice(packed.lastIndexOf('\n', end) + 1, end);
  };
  const value = head.startsWith(SYMBOLIC) ? ofBranch() : head;
  return REF_VALUE.test(value) && !value.startsWith(SYMBOLIC) ? value : null;
}

function refsOf(
  packed: string,
  loose: readonly RefFolder[],
  stashLog: string,
): Map<string, string> {
  const state = new Map<string, string>();
  for (const [, id = '', ref = ''] of packed.matchAll(/^([0-9a-f]+) (refs\/[^\n]+)$/gm))
    if (isRefThatTravels(ref)) state.set(ref, id);
  for (const [ref, value] of loose.flatMap(({ refs }) => refs))
    if (REF_VALUE.test(value)) state.set(ref, value);
  const stashes = linesOf(stashLog).map((line) => line.slice(line.indexOf(' ') + 1));
  if (state.delete('refs/stash') && stashes.length > 0) state.set('stash', stashes.join('\n'));
  return state;
}

function withExcludesApart(state: Map<string, string>): Map<string, string> {
  const text = state.get(EXCLUDE) ?? '';
  const end = text.indexOf(END_OF_EXCLUDES);
  if (end !== -1)
    state
      .set('excludes', text.slice(0, end))
      .set(EXCLUDE, text.slice(end + END_OF_EXCLUDES.length));
  return state;
}

const SYSTEM_FILES = ['/etc/gitconfig', '/opt/homebrew/etc/gitconfig', '/usr/local/etc/gitconfig'];
const FILES_MAX = 100;
const LINKS_IN_A_ROW_MAX = 16;
const INCLUDE = /^include(?:if\..*)?\.path$/s;
const NAMES_PROGRAM = /^(?:core\.fsmonitor|hook\..*\.command)$/s;
/**
 * If the hooks folder is the work tree's top folder, only these names count as hooks, not the whole
 * project.
 */
const USUAL_HOOKS =
  `applypatch-msg pre-applypatch post-applypatch pre-commit pre-merge-commit prepare-commit-msg
  commit-msg post-commit pre-rebase post-checkout post-merge pre-push reference-transaction pre-auto-gc post-rewrite
  post-index-change`.split(/\s+/);

/**
 * All settings in the files, whether or not the condition of an `includeIf` holds. `files` includes
 * missing ones.
 */
type ParsedSettings = Parsed<readonly GitSetting[]> & { readonly files: readonly string[] };

/**
 * Reads the files with a repository's settings without starting git. Paths are absolute, one
 * character per byte.
 */
export class SettingsFiles {
  readonly #top: string;
  readonly #places: GitDirs;
  readonly #files: GitFiles;
  readonly #home: string;
  readonly #userFolder: string;
  readonly #parsed = new StatCache<Parsed<GitSetting[]>>();

  constructor(
    top: string,
    places: GitDirs,
    files: GitFiles,
    env: Readonly<Record<string, string>>,
  ) {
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
      const text =
        this.#files.read(file, GIT_CONFIG_BYTES_MAX * FILES_MAX)?.toString('latin1') ?? '';
      return { value: parseGitConfig(text), digest: digestOf(text) };
    });
  }

  /** Lists the files that `core.excludesFile` may name. The last one counts. */
  excludesFiles(settings: readonly GitSetting[]): string[] {
    const named = settings.filter(({ key }) => key === 'core.excludesfile');
    return [
      `${this.#userFolder}/ignore`,
      ...named.map(({ value }) => this.#resolve(this.#top, value)),
    ];
  }

  /**
   * Lists the paths that git runs or reads settings from, and the targets of any links among them.
   */
  pathsThatRun(): string[] {
    const { own, shared } = this.#places;
    const { value: settings, files } = this.all();
    const valuesOf = (keys: RegExp): string[] =>
      settings.filter(({ key, value }) => keys.test(key) && value !== '').map(({ value }) => value);
    const fromTop = (path: string): string => this.#resolve(this.#top, path);
    const folders = [`${shared}/hooks`, ...valuesOf(/^core\.hookspath$/).map(fromTop)];
    const hooks = folders.flatMap((folder) => {
      if (resolveLinks(folder) === this.#top)
        return USUAL_HOOKS.map((name) => `${this.#top}/${name}`);
      const links = (listFolder(folder) ?? []).filter(({ kind }) => kind === 'link');
      return [folder, ...links.map(({ name }) => `${folder}/${name}`)];
    });
    const programs = valuesOf(NAMES_PROGRAM)
      .filter((value) => !/^(?:true|false|yes|no|on|off|0|1)$/i.test(value))
      .flatMap((value) => [
        value,
        ...value.split(/[\s"']+/).filter((word) => /\w[./]|[./]\w/.test(word)),
      ]);
    return [own, shared, ...files, ...hooks, ...programs.map(fromTop)].flatMap((path) =>
      withTargets(path, 0),
    );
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

/**
 * Lists the path as given and with its folder resolved, and likewise each link target. The last may
 * be missing.
 */
function withTargets(path: string, depth: number): string[] {
  const real = `${realFolder(folderOf(path))}/${nameOf(path)}`;
  const target = ifThere(() => readlinkSync(bufferOf(real), 'latin1'), UNREADABLE);
  const isLast = target === null || depth >= LINKS_IN_A_ROW_MAX;
  return [
    path,
    real,
    ...(isLast ? [] : withTargets(posix.resolve(folderOf(real), target), depth + 1)),
  ];
}

const realFolder = (folder: string): string =>
  folder === ''
    ? ''
    : (resolveLinks(folder) ?? `${realFolder(folderOf(folder))}/${nameOf(folder)}`);
