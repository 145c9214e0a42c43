// Every round must learn whether a repository has changed. Starting git each time would be too
// slow, so this file reads `.git` directly.
import {
  type GitFingerprints,
  OBJECT_BYTES,
  type ObjectFormat,
} from '../../protocol/sync/git-calls.ts';
import { STASH_LOG } from '../../protocol/sync/tree-path.ts';
import { MIB } from '../../util/index.ts';
import { listFolder, listNames, lstatOrNull, resolveLinks } from '../files/byte-files.ts';
import { type GitDirs, TABLES_LIST } from '../git/git-folders.ts';
import { GIT_INDEX_BYTES_MAX, type GitIndex, parseGitIndex } from '../git/index-file.ts';
import {
  EXCLUDE,
  FILE,
  HOOK,
  isRef,
  isRefName,
  linesOf,
  SHARED_FILES,
  SYMBOLIC,
  WORK_TREE_FILES,
} from '../rules/git-state.ts';
import { digestOf, type GitFiles, type Parsed, StatCache } from './git-files.ts';
import type { ParsedSettings, SettingsFiles } from './settings-files.ts';

/** Entries of a git folder that show an unfinished rebase, cherry-pick, revert or bisect. */
export const IN_PROGRESS_FILES = ['rebase-merge', 'rebase-apply', 'sequencer', 'BISECT_START'];
/** The prefix of the fingerprint of a repository there whose HEAD names a missing commit. */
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

/** The small files of a repository, by their keys in its state. A missing one has null. */
type StateFiles = ReadonlyMap<string, Parsed<string> | null>;

export interface Scan {
  /** It depends on the files' contents, not on their times. */
  readonly fingerprint: string;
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
  readonly #gitDirs: GitDirs;
  readonly #files: GitFiles;
  readonly #settings: SettingsFiles;
  readonly #isHere: boolean;
  readonly #texts = new StatCache<Parsed<string> | null>();
  readonly #indexes = new StatCache<Parsed<GitIndex | null>>();
  readonly #refFolders = new StatCache<Parsed<RefFolder>>();
  readonly #mayBePacked = new StatCache<boolean>();

  constructor(gitDirs: GitDirs, files: GitFiles, settings: SettingsFiles, isHere: boolean) {
    this.#gitDirs = gitDirs;
    this.#files = files;
    this.#settings = settings;
    this.#isHere = isHere;
  }

  scan(): Scan {
    const { own, shared } = this.#gitDirs;
    const names = new Set(listNames(own));
    const settings = this.#isHere ? this.#settings.all() : this.#settings.own();
    const format =
      this.#settings.ownValue('extensions.objectformat') === 'sha256' ? 'sha256' : 'sha1';
    const stateFiles = this.#stateFiles(names);
    const head = this.#head();
    const stash = this.text(`${shared}/${STASH_LOG}`, GIT_INDEX_BYTES_MAX);

    // Loose refs are read first, since `git pack-refs` writes the packed ones before it deletes
    // them.
    const refFolders = this.#refsBelow('refs');
    const looseRefs = refFolders.map(({ value }) => value);
    const packed = this.text(`${shared}/packed-refs`, GIT_INDEX_BYTES_MAX);

    const index = this.#indexes.of(`${own}/index`, () => this.#index(format));
    const excludes = this.#isHere
      ? this.#settings.excludesFiles(settings.value).map((file) => this.text(file))
      : [];
    // Reftables are never changed, so the list of their names stands for all refs.
    const tables = names.has('reftable')
      ? [own, shared].map((folder) => this.text(`${folder}/${TABLES_LIST}`))
      : [];

    const others = [settings, stash, packed, index, ...tables, ...refFolders, ...excludes];
    const commit = this.#isHere ? null : commitOfHead(head, packed?.value ?? '', looseRefs);
    const isDamaged = commit !== null && this.#isMissing(commit);
    return {
      fingerprint: (isDamaged ? DAMAGED : '') + digestOfAll(head, others, stateFiles),
      busy: whyBusy(names),
      format,
      settings,
      index,
      baseState: () => {
        const state = refsOf(packed?.value ?? '', looseRefs, stash?.value ?? '').set('HEAD', head);
        for (const [key, file] of stateFiles) if (file !== null) state.set(key, file.value);
        return this.#isHere ? state : withExcludesApart(state);
      },
      locks: () => possibleLocks(this.#gitDirs, looseRefs),
    };
  }

  text(file: string, bytesMax?: number): Parsed<string> | null {
    return this.#texts.of(file, () => {
      const bytes = this.#files.read(file, bytesMax);
      return bytes === null ? null : { value: bytes.toString('latin1'), digest: digestOf(bytes) };
    });
  }

  /** @param names the entries of the work tree's own git folder */
  #stateFiles(names: ReadonlySet<string>): StateFiles {
    const { own, shared } = this.#gitDirs;
    const files = new Map<string, Parsed<string> | null>();
    for (const name of WORK_TREE_FILES)
      if (names.has(name.split('/')[0] ?? '')) files.set(FILE + name, this.text(`${own}/${name}`));
    for (const name of SHARED_FILES) files.set(FILE + name, this.text(`${shared}/${name}`));
    if (!this.#isHere)
      for (const path of hooksIn(shared)) files.set(HOOK + path, { value: '', digest: '' });
    return files;
  }

  #line(file: string): string {
    return this.text(file)?.value.replace(/\r?\n$/, '') ?? '';
  }

  /** In very old repositories, HEAD is a symbolic link to a ref. */
  #head(): string {
    const { own, shared } = this.#gitDirs;
    const isLink = lstatOrNull(`${own}/HEAD`)?.isSymbolicLink() === true;
    const target = isLink ? resolveLinks(`${own}/HEAD`) : null;
    if (target?.startsWith(`${shared}/refs/`) === true)
      return SYMBOLIC + target.slice(shared.length + 1);
    return this.#line(`${own}/HEAD`);
  }

  /** The digest leaves out inodes and times, which `git status` rewrites. */
  #index(format: ObjectFormat): Parsed<GitIndex | null> {
    const source =
      this.#files.read(`${this.#gitDirs.own}/index`, GIT_INDEX_BYTES_MAX) ?? Buffer.alloc(0);
    const read = parseGitIndex(source, format);
    if (!read.ok) return { value: null, digest: digestOf(source) };

    const checksum = read.value.bytes.subarray(-OBJECT_BYTES[format]);
    return { value: read.value, digest: digestOf(checksum) };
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
      : this.#refFolders.of(`${this.#gitDirs.shared}/${folder}`, read);
    if (found === null) return [];

    const below = found.value.folders.flatMap((inner) => this.#refsBelow(inner));
    return [found, ...below];
  }

  #refFolder(folder: string): Parsed<RefFolder> {
    const found: RefFolder = { refs: [], folders: [], locks: [] };
    const entries = listFolder(`${this.#gitDirs.shared}/${folder}`) ?? [];
    for (const { name, kind } of entries.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
      const ref = `${folder}/${name}`;
      const path = `${this.#gitDirs.shared}/${ref}`;
      if (name.endsWith('.lock')) found.locks.push(path);
      else if (!isRefThatTravels(ref)) continue;
      else if (kind === 'folder') found.folders.push(ref);
      else found.refs.push([ref, this.#line(path)]);
    }
    return { value: found, digest: digestOf(found.refs.join(' ')) };
  }

  /** Whether an object is surely missing, found out without starting git. */
  #isMissing(id: string): boolean {
    const objects = `${this.#gitDirs.shared}/objects`;
    // Check for a loose object first, since `git gc` writes a pack before it deletes the loose
    // objects.
    const isLoose = lstatOrNull(`${objects}/${id.slice(0, 2)}/${id.slice(2)}`) !== null;
    if (isLoose) return false;
    const borrowsObjects = lstatOrNull(`${objects}/info/alternates`) !== null;
    if (borrowsObjects) return false;

    const search = (): boolean => this.#mayBeInPack(`${objects}/pack`, id);
    return this.#mayBePacked.of(`${objects}/pack`, search, id) !== true;
  }

  #mayBeInPack(packFolder: string, id: string): boolean {
    const mayList = (packIndex: string): boolean => {
      const hasPack = lstatOrNull(packIndex.replace(/idx$/, 'pack')) !== null;
      if (!hasPack) return false;
      const content = this.#files.read(packIndex, SEARCHED_BYTES_MAX);
      return content === null || content.includes(id, 'hex');
    };
    const indexes = listNames(packFolder).filter((name) => name.endsWith('.idx'));
    return indexes.some((name) => mayList(`${packFolder}/${name}`));
  }
}

function digestOfAll(
  head: string,
  others: readonly (Parsed<unknown> | null)[],
  stateFiles: StateFiles,
): string {
  const digests = others.map((file) => file?.digest);
  const keyed = [...stateFiles].flatMap(([key, file]) => (file === null ? [] : key + file.digest));
  return digestOf([head, ...digests, ...keyed].join(' '));
}

function whyBusy(namesInGitFolder: ReadonlySet<string>): Scan['busy'] {
  if (IN_PROGRESS_FILES.some((name) => namesInGitFolder.has(name))) return 'rebase';
  return namesInGitFolder.has('index.lock') ? 'locked' : null;
}

function possibleLocks({ own, shared }: GitDirs, looseRefs: readonly RefFolder[]): string[] {
  const ownFiles = ['index', 'HEAD', TABLES_LIST, ...WORK_TREE_FILES];
  const sharedFiles = ['config', 'packed-refs', STASH_LOG, ...SHARED_FILES];
  return [
    ...ownFiles.map((name) => `${own}/${name}.lock`),
    ...sharedFiles.map((name) => `${shared}/${name}.lock`),
    ...looseRefs.flatMap(({ locks }) => locks),
  ];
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

/** Null on a branch without commits. */
function commitOfHead(
  head: string,
  packed: string,
  looseRefs: readonly RefFolder[],
): string | null {
  const isOnBranch = head.startsWith(SYMBOLIC);
  const value = isOnBranch ? valueOfRef(head.slice(SYMBOLIC.length), packed, looseRefs) : head;
  return REF_VALUE.test(value) && !value.startsWith(SYMBOLIC) ? value : null;
}

/** Empty for a missing ref. Every scan calls this, so it searches `packed` without parsing it. */
function valueOfRef(ref: string, packed: string, looseRefs: readonly RefFolder[]): string {
  const [, looseValue] = looseRefs.flatMap(({ refs }) => refs).find(([name]) => name === ref) ?? [];
  if (looseValue !== undefined) return looseValue;

  const endOfId = packed.indexOf(` ${ref}\n`);
  if (endOfId === -1) return '';
  const startOfLine = packed.lastIndexOf('\n', endOfId) + 1;
  return packed.slice(startOfLine, endOfId);
}

function refsOf(
  packed: string,
  looseRefs: readonly RefFolder[],
  stashLog: string,
): Map<string, string> {
  const state = new Map<string, string>();
  for (const [, id = '', ref = ''] of packed.matchAll(/^([0-9a-f]+) (refs\/[^\n]+)$/gm))
    if (isRefThatTravels(ref)) state.set(ref, id);
  for (const [ref, value] of looseRefs.flatMap(({ refs }) => refs))
    if (REF_VALUE.test(value)) state.set(ref, value);

  // A line of the log begins with the id of the stash before it, which is no fact of this stash.
  const stashes = linesOf(stashLog).map((line) => line.slice(line.indexOf(' ') + 1));
  const hasStashRef = state.delete('refs/stash');
  if (hasStashRef && stashes.length > 0) state.set('stash', stashes.join('\n'));
  return state;
}

/** In a tree, `info/exclude` begins with the user's global patterns, which have their own key. */
function withExcludesApart(state: Map<string, string>): Map<string, string> {
  const text = state.get(EXCLUDE) ?? '';
  const end = text.indexOf(END_OF_EXCLUDES);
  if (end === -1) return state;

  state.set('excludes', text.slice(0, end));
  state.set(EXCLUDE, text.slice(end + END_OF_EXCLUDES.length));
  return state;
}
