// A scan needs to know from git which files are tracked, and which ignore patterns hold besides the
// `.gitignore` files in the project. This file reads both for one repository, and caches the result
// until one of the files behind it changes. The project may be only a subfolder of a work tree:
// then git's rules hold in it, but `.git` is not synced.
import { dirname, isAbsolute } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import {
  err,
  escapeControls,
  isUtf8,
  RecentMap,
  type Result,
  textOfBytes,
  type Variables,
} from '../../util/index.ts';
import type { ObjectFormat } from '../../protocol/sync/git-calls.ts';
import { type GitSetting, parseGitConfigList } from '../../protocol/sync/git-config.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import { childPath, shownPath } from '../../protocol/sync/tree-path.ts';
import { statOrNull, readByteText, readIgnoreFile, resolveLinks } from '../files/byte-files.ts';
import { mayHaveChangedSince } from '../../platform/files/disk-clock.ts';
import { createGit, type Git } from '../git/run-git.ts';
import { filterNotice, filtersInUse } from '../git/filters.ts';
import { blobIdOf, type GitIndex, readGitIndex } from '../git/index-file.ts';
import { trustedTrackedPaths } from '../git/node-entries.ts';
import { type GitDirs, gitDirsOf, TABLES_LIST } from '../git/git-folders.ts';
import { Patterns, patternsBelow } from '../patterns/ignore-matcher.ts';
import { GitFiles } from '../repository/git-files.ts';
import { isSameStamp, type Stamp } from './disk-facts.ts';
import { PathSet } from './path-set.ts';
import { AS_FOLDER, NO_GIT, type Repository } from './scope.ts';
import { SettingsFiles } from '../repository/settings-files.ts';

/**
 * If running git failed, it is retried only after this time, since a git that hangs costs a minute
 * each time.
 */
const FAILED_GIT_RETRY_MS = 300_000;
/** A ctime this far ahead comes from a wrong clock, and does not show a recent change. */
const FAR_FUTURE_MS = 300_000;
const PARTIAL_CLONE_KEY = /^(?:extensions\.partialclone|remote\..*\.promisor)$/i;
const ANSWERS_MAX = 1024;
const TRUE = /^(?:true|yes|on|1)$/i;

/**
 * The stamps (inode, size, times) of the files behind a cached result. It is valid while they are
 * the same.
 */
class InputStamps {
  readonly #stamps = new Map<string, Stamp | null>();
  readonly #beganMs = Date.now();
  #untilMs = Infinity;

  /**
   * Notes a file's stamp. A file that has changed just now may change again unseen, so the result
   * then expires at once.
   */
  add(file: string): void {
    const stat = statOrNull(file);
    this.#stamps.set(file, stat);
    if (stat === null) return;

    const hasJustChanged =
      mayHaveChangedSince(stat.ctimeMs, this.#beganMs) && stat.ctimeMs < Date.now() + FAR_FUTURE_MS;
    if (hasJustChanged) this.#untilMs = 0;
  }

  /** Makes the result expire after a while, since reading it failed. */
  expireLater(): void {
    this.#untilMs = Math.min(this.#untilMs, Date.now() + FAILED_GIT_RETRY_MS);
  }

  /** Whether all files have their noted stamps, and the result has not expired. */
  areCurrent(): boolean {
    for (const [file, stamp] of this.#stamps) {
      const stat = statOrNull(file);
      const isUnchanged = stat === null ? stamp === null : isSameStamp(stamp, stat);
      if (!isUnchanged) return false;
    }
    return Date.now() < this.#untilMs;
  }
}

interface WorkTree {
  readonly root: string;
  readonly gitDirs: GitDirs;
  /** The names that lead from the work tree's root down to the folder. */
  readonly names: readonly string[];
}

interface Settings {
  readonly workTree: WorkTree;
  readonly git: Git;
  readonly config: readonly GitSetting[];
  /** The file with the user's own ignore patterns. */
  readonly excludesFile: string;
  /**
   * Why `git config` failed, so that the settings were parsed from the files instead; null if it
   * worked.
   */
  readonly failure: string | null;
  readonly inputs: InputStamps;
}

/**
 * Reads what one repository of the user says about its files. Git is started only when its settings
 * have changed.
 */
export class RepositoryReader {
  readonly #folder: string;
  readonly #absolute: string;
  readonly #env: Variables;
  #settings: Settings | null = null;
  /** The files behind `#last`, besides those behind the settings. */
  #inputs: InputStamps | null = null;
  #last: Repository | null = null;
  #indexBytes: Buffer = Buffer.alloc(0);
  /** What `hasContent` of `#last` has answered, by the id of the content. */
  readonly #answers = new RecentMap<string, boolean>(ANSWERS_MAX);

  constructor(root: string, folder: string, env: Variables) {
    this.#folder = folder;
    this.#absolute = folder === '' ? root : `${root}/${folder}`;
    this.#env = env;
  }

  /** The git folder that all work trees of the repository share, as of the last `read`. */
  get sharedGit(): string | undefined {
    return this.#settings?.workTree.gitDirs.shared;
  }

  /**
   * Returns null if the folder is neither the root of a work tree nor the project's own folder. The
   * project's folder may also lie inside a work tree, or in none: then it gets the defaults.
   */
  async read(isProjectFolder: boolean): Promise<Repository | null> {
    const workTree = findWorkTree(this.#absolute, isProjectFolder);
    if (workTree === null) {
      this.#inputs = null;
      return isProjectFolder ? this.#reuseIfSame(NO_GIT) : null;
    }

    if (this.#settings === null || !areCurrent(this.#settings, workTree)) {
      this.#inputs = null;
      this.#settings = await readSettings(workTree, this.#env);
    }

    if (this.#inputs?.areCurrent() === true) return this.#last;
    const inputs = new InputStamps();
    const repository = await this.#readAnew(this.#settings, inputs);
    this.#inputs = inputs;
    return repository;
  }

  async #readAnew(settings: Settings, inputs: InputStamps): Promise<Repository> {
    const { workTree, config } = settings;
    const ignoreFiles = readOuterIgnoreFiles(settings, inputs);
    const excludes = ignoreFiles
      .flatMap(([depth, text]) => patternsBelow(text, workTree.names.slice(depth)))
      .join('\n');
    if (hasWorkTreeElsewhere(workTree, config)) {
      const why = 'the work tree of its repository is another folder (core.worktree)';
      return this.#unusableRepository(why, excludes);
    }

    const index = await readIndex(settings, inputs);
    const paths = index.ok ? trackedPathsIn(index.value, workTree, inputs) : [];
    this.#noteIndex(index.ok ? index.value.bytes : Buffer.alloc(0));
    if (paths.length === 0 && isIgnoredByOuterFiles(workTree, ignoreFiles)) {
      const noExcludes = '';
      const why = 'its folder is ignored by the repository around it';
      return this.#unusableRepository(why, noExcludes);
    }

    const isSubfolder = workTree.names.length > 0;
    const syncsGit = !isSubfolder && index.ok;
    const filterNotices = syncsGit ? this.#readFilterNotices(config, paths, inputs) : [];
    const found = {
      excludes,
      foldsCase: TRUE.test(valueOf(config, 'core.ignorecase') ?? ''),
      syncsGit,
      hasContent: this.#hasContent,
      notices: this.#notices(settings, index, syncsGit),
      recurringNotices: isSubfolder ? [noticeOfSubfolder(workTree.root)] : filterNotices,
    };
    const trackedFromRoot =
      this.#folder === '' ? paths : paths.map((path) => childPath(this.#folder, path));
    return this.#reuseIfSame(found, trackedFromRoot);
  }

  /** If the new index changes an answer, a new `Repository` has the files classified again. */
  #noteIndex(bytes: Buffer): void {
    this.#indexBytes = bytes;
    if ([...this.#answers].every(([id, answer]) => this.#hasId(id) === answer)) return;
    this.#answers.clear();
    this.#last = null;
  }

  readonly #hasContent = (text: string): boolean => {
    const id = blobIdOf(text, formatOf(this.#settings?.config ?? []));
    const answer = this.#hasId(id);
    this.#answers.set(id, answer);
    return answer;
  };

  /** An id is too long to be among the bytes of the index by chance. */
  #hasId(id: string): boolean {
    return this.#indexBytes.includes(id, 0, 'hex');
  }

  #unusableRepository(why: string, excludes: string): Repository {
    const notice = `${this.#listedWithoutGit(why)}, and .git stays here`;
    return this.#reuseIfSame({ excludes, notices: [notice] });
  }

  #notices(
    { config, failure }: Settings,
    tracked: Result<unknown, string>,
    syncsGit: boolean,
  ): string[] {
    const name = this.#shownName;
    const notices: string[] = [];
    if (failure !== null) notices.push(this.#listedWithoutGit(failure));
    if (!tracked.ok) notices.push(`${name}: ${tracked.error}; .git stays here`);
    if (syncsGit && config.some(({ key }) => PARTIAL_CLONE_KEY.test(key)))
      notices.push(`${name} is a partial clone: objects that are missing here are missing there`);
    return notices;
  }

  #readFilterNotices(
    config: readonly GitSetting[],
    tracked: readonly string[],
    inputs: InputStamps,
  ): string[] {
    const filters = filtersInUse(config, this.#absolute, tracked);
    inputs.add(childPath(this.#absolute, '.gitattributes'));
    return filters.length === 0 ? [] : [filterNotice(filters)];
  }

  #listedWithoutGit(why: string): string {
    return `${this.#shownName}: ${why}; its files were listed without git`;
  }

  get #shownName(): string {
    return this.#folder === '' ? 'the repository' : shownPath(this.#folder);
  }

  /**
   * Reuses the previous object if nothing differs. Git often rewrites its index without changing
   * any path in it.
   */
  #reuseIfSame(found: Partial<Repository>, trackedPaths: readonly string[] = []): Repository {
    const next = { ...NO_GIT, folder: this.#folder, ...found };
    const last = this.#last;
    const isSame =
      last !== null &&
      isDeepStrictEqual(
        { ...last, tracked: last.tracked.paths },
        { ...next, tracked: trackedPaths },
      );
    if (isSame) return last;

    this.#last = { ...next, tracked: new PathSet(trackedPaths, next.foldsCase) };
    return this.#last;
  }
}

const areCurrent = (settings: Settings, workTree: WorkTree): boolean =>
  isDeepStrictEqual(workTree, settings.workTree) && settings.inputs.areCurrent();

function findWorkTree(folder: string, mayLieAbove: boolean): WorkTree | null {
  for (let root = folder; ; root = dirname(root)) {
    const gitDirs = gitDirsOf(root);
    if (gitDirs !== null)
      return { root, gitDirs, names: folder.slice(root.length).match(/[^/]+/g) ?? [] };
    if (!mayLieAbove || root === dirname(root)) return null;
  }
}

const valueOf = (config: readonly GitSetting[], wanted: string): string | undefined =>
  config.findLast(({ key }) => key.toLowerCase() === wanted)?.value;

/**
 * Runs `git config`, since only git knows which conditional includes apply. It runs again when its
 * files change.
 */
async function readSettings(workTree: WorkTree, env: Variables): Promise<Settings> {
  const { root, gitDirs } = workTree;
  const git = gitIn(root, env);
  const inputs = new InputStamps();

  const owner = null;
  const followsLinks = true;
  const reader = new SettingsFiles(root, gitDirs, new GitFiles(owner, followsLinks), env);
  const parsedFromFiles = reader.all().files.flatMap((file) => {
    inputs.add(file);
    return reader.of(file)?.value ?? [];
  });
  const dependsOnBranch = parsedFromFiles.some(({ key }) => key.startsWith('includeif.onbranch:'));
  if (dependsOnBranch)
    for (const name of ['HEAD', TABLES_LIST]) inputs.add(`${gitDirs.own}/${name}`);

  const listed = await git.run(['config', '--list', '-z', '--includes']);
  if (!listed.ok) inputs.expireLater();
  const config = listed.ok
    ? parseGitConfigList(listed.value.stdout.toString('latin1'))
    : parsedFromFiles;
  const excludesFile = reader.excludesFiles(config).at(-1) ?? '';
  return { workTree, git, config, excludesFile, failure: listed.ok ? null : listed.error, inputs };
}

/** Where git cannot be started, every call of the result fails with the reason. */
function gitIn(root: string, env: Variables): Git {
  const failingGit = (why: string): Git => ({ env, run: () => Promise.resolve(err(why)) });
  if (!isUtf8(root)) return failingGit('the name of its folder is not UTF-8');

  const git = ifThere(() => createGit(textOfBytes(root), env), NO_ACCESS);
  return git ?? failingGit('its folder is gone');
}

/** An ignore file that holds from the folder `depth` names below the root of the work tree. */
type OuterIgnoreFile = readonly [depth: number, text: string];

/**
 * Reads, by rising precedence, the user's global patterns, info/exclude, and .gitignore files above
 * the folder.
 */
function readOuterIgnoreFiles(
  { workTree, excludesFile }: Settings,
  inputs: InputStamps,
): OuterIgnoreFile[] {
  const { root, gitDirs, names } = workTree;
  const atRoot = [excludesFile, `${gitDirs.shared}/info/exclude`];
  const above = names.map((_, depth) => [root, ...names.slice(0, depth), '.gitignore'].join('/'));

  const ignoreFiles: OuterIgnoreFile[] = [];
  for (const file of atRoot) {
    inputs.add(file);
    ignoreFiles.push([0, readByteText(file) ?? '']);
  }
  for (const [depth, file] of above.entries()) {
    inputs.add(file);
    ignoreFiles.push([depth, readIgnoreFile(file)]);
  }
  return ignoreFiles;
}

function isIgnoredByOuterFiles({ names }: WorkTree, files: readonly OuterIgnoreFile[]): boolean {
  const patterns = new Patterns();
  for (const [depth, text] of files) patterns.add(names.slice(0, depth).join('/'), text);
  return names.length > 0 && patterns.match(names.join('/'), AS_FOLDER);
}

function hasWorkTreeElsewhere(
  { root, gitDirs: { own, shared } }: WorkTree,
  config: readonly GitSetting[],
): boolean {
  const configured = valueOf(config, 'core.worktree');
  // git-config(1): core.worktree is about the main work tree only.
  if (configured === undefined || own !== shared) return false;
  const absolute = isAbsolute(configured) ? configured : childPath(own, configured);
  return resolveLinks(absolute) !== resolveLinks(root);
}

const formatOf = (config: readonly GitSetting[]): ObjectFormat =>
  valueOf(config, 'extensions.objectformat')?.toLowerCase() === 'sha256' ? 'sha256' : 'sha1';

async function readIndex(
  { workTree: { gitDirs }, config, git }: Settings,
  inputs: InputStamps,
): Promise<Result<GitIndex, string>> {
  inputs.add(`${gitDirs.own}/index`);
  const index = await readGitIndex(gitDirs.own, git, formatOf(config));
  if (!index.ok) inputs.expireLater();
  return index;
}

/**
 * The tracked paths, relative to the folder, without doubtful ones that a node added. Submodules
 * end with a slash.
 */
function trackedPathsIn(
  index: GitIndex,
  { root, gitDirs, names }: WorkTree,
  inputs: InputStamps,
): string[] {
  const paths = trustedTrackedPaths(index, root, gitDirs, (file) => inputs.add(file));
  if (names.length === 0) return paths;

  const prefix = `${names.join('/')}/`;
  const within = paths.filter((path) => path.startsWith(prefix) && path !== prefix);
  return within.map((path) => path.slice(prefix.length));
}

/**
 * Warns that the project is only a folder of a repository, so that git finds none on the other
 * node.
 */
function noticeOfSubfolder(rootBytes: string): string {
  const root = escapeControls(textOfBytes(rootBytes));
  const remedy = `\`--sync ${root}\` sends all of it; \`[ship] git = false\` in .meshwork.toml says that nothing needs it`;
  return `the project is a folder of the repository ${root}, so its .git stays here and git there finds none: ${remedy}`;
}
