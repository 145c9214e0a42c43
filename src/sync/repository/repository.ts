// Reads a git repository as one state (a map of its refs, index entries, stashes and settings), and
// runs git in it without hooks, filters or network.
import { posix } from 'node:path';
import type { ObjectFormat } from '../../protocol/sync/git-calls.ts';
import {
  allowedValues,
  type GitSetting,
  isDiskSetting,
  parseGitConfigList,
  refusedKeys,
} from '../../protocol/sync/git-config.ts';
import { shownPath } from '../../protocol/sync/tree-path.ts';
import { isUtf8, KeyedQueue, textOfBytes, type Variables } from '../../util/index.ts';
import { bufferOf, listNames, readByteText, resolveLinks } from '../files/byte-files.ts';
import type { GitDirs } from '../git/git-folders.ts';
import { addIndex, type GitIndex, readGitIndex } from '../git/index-file.ts';
import {
  createGit,
  foreignOwner,
  type Git,
  type GitResult,
  type GitStreams,
} from '../git/run-git.ts';
import {
  CONFIG,
  EXCLUDE,
  FILE,
  type GitState,
  linesOf,
  REFUSED,
  SYMBOLIC,
  textOf,
} from '../rules/git-state.ts';
import { GitFailure, failureOfRun } from './failure.ts';
import { GitFiles, type Parsed } from './git-files.ts';
import { SettingsFiles } from './settings-files.ts';
import { isRefThatTravels, type Scan, StateReader } from './state-reader.ts';

/** The settings that are fixed when a repository is made. */
const FORMAT_SETTINGS: ReadonlySet<string> = new Set([
  'core.bare',
  'core.repositoryformatversion',
  'extensions.objectformat',
]);
/** Git sets these by itself, so the user is not told that they don't come home from a tree. */
const SET_BY_GIT =
  /^(?:core\.(?:logallrefupdates|worktree)|extensions\..*|submodule\.active|index\.sparse|lfs\..*)$/;
const MAKES_PARTIAL = /^(?:extensions\.partialclone|remote\..*\.promisor)$/s;
const BRANCH_NAME_FILES = ['HEAD', 'rebase-merge/head-name', 'rebase-apply/head-name'];
const FILTER_IN_KEY = /^(filter\..*)\.[^.]*$/s;
const FILTER_OFF = ['clean=', 'smudge=', 'process=', 'required=false'];
/**
 * With these options, `rev-list --objects` names just those of the given objects that the
 * repository has.
 */
const ONLY_PRESENT = [
  '--no-walk',
  '--filter=tree:0',
  '--missing=allow-any',
  '--ignore-missing',
  '--no-object-names',
];
/**
 * Git fetches nothing, lets no replaced object hide a real one, and asks no name server for an
 * address in its logs.
 */
const ENVIRONMENT = {
  GIT_ALLOW_PROTOCOL: 'none',
  GIT_NO_REPLACE_OBJECTS: '1',
  GIT_LITERAL_PATHSPECS: '1',
  GIT_COMMITTER_NAME: 'meshwork',
  GIT_COMMITTER_EMAIL: 'meshwork@localhost',
};

/** Of the files in a GitState, these are refs in a repository with reftables. */
export const ROOT_REFS = ['ORIG_HEAD', 'CHERRY_PICK_HEAD', 'REVERT_HEAD', 'MERGE_AUTOSTASH'];
const LIST_REFS = [
  'for-each-ref',
  '--include-root-refs',
  '--format=%(refname) %(objectname) %(symref)',
];
const LIST_STASHES = [
  'log',
  '-g',
  '--no-show-signature',
  '--date=raw',
  '--format=%H %gn <%ge> %gd%x09%gs',
  'refs/stash',
];

/**
 * Each work tree is a project with rounds of its own. They take turns by the git folder that they
 * share.
 */
const turns = new KeyedQueue();

export interface Snapshot {
  /** A fingerprint of the state; empty if the state may have changed while it was read. */
  readonly fingerprint: string;
  readonly state: GitState;
  readonly format: ObjectFormat;
}

interface RunOptions extends Omit<GitStreams, 'input'> {
  /** The input may also be a text with one character per byte, or a list of lines. */
  readonly input?: GitStreams['input'] | string | string[];
  readonly env?: Variables;
}

/**
 * One git work tree with its repository, on either endpoint. Methods throw a GitFailure if git
 * fails.
 */
export class Repository {
  /** The path is absolute and without links, and has one character per byte. */
  readonly workTree: string;
  readonly gitDirs: GitDirs;
  /** True for the user's own repository, and false for one in a tree. */
  readonly isHere: boolean;
  readonly files: GitFiles;
  readonly settingsFiles: SettingsFiles;
  readonly #git: Git;
  readonly #reader: StateReader;
  #listedSettings: Parsed<readonly GitSetting[]> | null = null;
  #lastSnapshot: Snapshot | null = null;

  constructor(workTree: string, gitDirs: GitDirs, env: Variables, isHere: boolean) {
    this.workTree = workTree;
    this.gitDirs = gitDirs;
    this.isHere = isHere;
    // Git can't be started in a folder whose name is not UTF-8; `read` says so.
    const folder = isUtf8(workTree) ? textOfBytes(workTree) : '/';
    this.#git = createGit(folder, env);
    const followsLinks = isHere;
    this.files = new GitFiles(foreignOwner(folder), followsLinks);
    this.settingsFiles = new SettingsFiles(workTree, gitDirs, this.files, this.#git.env);
    this.#reader = new StateReader(gitDirs, this.files, this.settingsFiles, isHere);
  }

  scan(): Scan {
    return this.#reader.scan();
  }

  /**
   * Reads the state. Starts git only if the settings here or reftables have changed, or for a rare
   * index format.
   */
  async read(): Promise<Snapshot> {
    const scan = this.scan();
    const { fingerprint, format } = scan;
    if (this.#lastSnapshot?.fingerprint === fingerprint) return this.#lastSnapshot;
    this.#checkFormat();
    const state = await this.#readState(scan);

    // While git was asked, the state may have changed. Then the snapshot gets no fingerprint.
    const wasIndexConverted = scan.index?.value === null;
    const mayHaveAskedGit = wasIndexConverted || this.isHere || this.hasReftables;
    if (mayHaveAskedGit && this.scan().fingerprint !== fingerprint)
      return { fingerprint: '', state, format };

    this.#lastSnapshot = { fingerprint, state, format };
    return this.#lastSnapshot;
  }

  /**
   * Runs `work` while no round of another work tree changes this repository. `work` must not ask
   * for a turn itself.
   */
  inTurn<T>(work: () => Promise<T>): Promise<T> {
    return turns.run(this.gitDirs.shared, work);
  }

  /**
   * Runs git and returns its stdout. Arguments and output are strings with one character per byte.
   */
  async run(args: readonly string[], options: RunOptions = {}): Promise<string> {
    const ran = await this.tryRun(args, options);
    if (!ran.ok) throw failureOfRun(ran);
    return ran.value.stdout.toString('latin1');
  }

  tryRun(
    args: readonly string[],
    { input, env = {}, ...streams }: RunOptions = {},
  ): Promise<GitResult> {
    const allArgs = [...this.#safetyOptions(), ...args];
    const notUtf8 = [this.workTree, ...allArgs].find((arg) => !isUtf8(arg));
    if (notUtf8 !== undefined)
      throw new GitFailure(`${shownPath(notUtf8)} is not UTF-8, so git can't be told about it`);

    const text = Array.isArray(input) ? textOf(input) : input;
    const stdin = typeof text === 'string' ? bufferOf(text) : text;
    const variables = this.#variablesWith(env);
    return this.#git.run(allArgs.map(textOfBytes), variables, { ...streams, input: stdin });
  }

  async writeObject(type: 'blob' | 'commit' | 'tag', input: string | Uint8Array): Promise<string> {
    const args = ['hash-object', '-w', '-t', type, '--no-filters', '--stdin'];
    const id = await this.run(args, { input });
    return id.trim();
  }

  async typesOf(ids: readonly string[]): Promise<Map<string, string>> {
    if (ids.length === 0) return new Map();
    const all = [...new Set(ids)];
    // In a partial clone, `cat-file` ends at the first object that it may not fetch.
    const listPresent = ['rev-list', '--objects', ...ONLY_PRESENT, '--stdin'];
    const input = this.isPartial ? await this.run(listPresent, { input: all }) : all;
    const output = await this.run(
      ['cat-file', '--buffer', '--batch-check=%(objectname) %(objecttype)'],
      { input },
    );

    const types = new Map<string, string>();
    for (const line of linesOf(output)) {
      const [id = '', type = ''] = line.split(' ');
      if (type !== 'missing') types.set(id, type);
    }
    return types;
  }

  /** Returns the content of each given object that the repository has, one character per byte. */
  async contentsOf(ids: string[]): Promise<Map<string, string>> {
    if (ids.length === 0) return new Map();
    return parseObjects(await this.run(['cat-file', '--buffer', '--batch'], { input: ids }));
  }

  get isPartial(): boolean {
    return this.settingsFiles.own().value.some(({ key }) => MAKES_PARTIAL.test(key));
  }

  get hasReftables(): boolean {
    return this.settingsFiles.ownValue('extensions.refstorage') === 'reftable';
  }

  async branchesOfOthers(): Promise<string[]> {
    const folders = this.#gitFoldersOfOthers();
    const files = folders.flatMap((folder) => BRANCH_NAME_FILES.map((name) => `${folder}/${name}`));
    const branches = files.flatMap((file) =>
      linesOf(readByteText(file)).map((line) => line.replace(SYMBOLIC, '')),
    );
    if (!this.hasReftables) return branches;

    // With reftables, only git can tell what HEAD is.
    for (const folder of folders) {
      const head = await this.tryRun(['symbolic-ref', '-q', 'HEAD'], { env: { GIT_DIR: folder } });
      if (head.ok) branches.push(...linesOf(head.value.stdout.toString('latin1')));
    }
    return branches;
  }

  #gitFoldersOfOthers(): string[] {
    const { own, shared } = this.gitDirs;
    const settings = this.settingsFiles.own().value;
    const isBare = settings.some(({ key, value }) => key === 'core.bare' && value === 'true');

    const linked = listNames(`${shared}/worktrees`).map((name) => `${shared}/worktrees/${name}`);
    const ofAllWorkTrees = isBare ? linked : [shared, ...linked];
    return ofAllWorkTrees.filter((folder) => folder !== own);
  }

  async #readState(scan: Scan): Promise<GitState> {
    const state = scan.baseState();
    if (this.hasReftables)
      for (const [key, value] of await this.#readReftables()) state.set(key, value);

    const settings = this.isHere
      ? await this.#listSettings(scan, state.get('HEAD') ?? '')
      : scan.settings.value;
    for (const [key, values] of allowedValues(settings))
      if (!FORMAT_SETTINGS.has(key) && !isDiskSetting(key))
        state.set(CONFIG + key, values.join('\0'));

    if (this.isHere) {
      const globalIgnoreFile = this.settingsFiles.excludesFiles(settings).at(-1) ?? '';
      const patterns = this.#reader.text(globalIgnoreFile)?.value ?? '';
      if (patterns !== '') state.set('excludes', patterns);
    } else {
      for (const key of refusedKeys(settings))
        if (!SET_BY_GIT.test(key)) state.set(REFUSED + key, '');
    }
    if (state.get(EXCLUDE) === '') state.delete(EXCLUDE);

    if (scan.index !== null) addIndex(state, scan.index.value ?? (await this.#convertIndex(scan)));
    return state;
  }

  /** The variables that git gets, as text. Those that are given have one character per byte. */
  #variablesWith(env: Variables): Record<string, string> {
    // If this repository is damaged, git must not fall back on one in a parent folder.
    const ceiling = posix.dirname(this.workTree);
    const variables = Object.entries({ ...ENVIRONMENT, GIT_CEILING_DIRECTORIES: ceiling, ...env });
    return Object.fromEntries(variables.map(([name, value]) => [name, textOfBytes(value)]));
  }

  /**
   * Options that keep git from starting programs. In the user's repository that includes filters: a
   * node could select one through `.gitattributes`, or change the script that a filter runs.
   */
  #safetyOptions(): string[] {
    const settings = this.isHere
      ? [...this.settingsFiles.all().value, ...(this.#listedSettings?.value ?? [])]
      : [];
    const filters = new Set(settings.flatMap(({ key }) => FILTER_IN_KEY.exec(key)?.[1] ?? []));
    const filtersOff = [...filters].flatMap((name) => {
      if (name.includes('=')) throw new GitFailure(`${shownPath(name)} can't be switched off`);
      return FILTER_OFF.map((value) => `${name}.${value}`);
    });
    const overrides = ['gc.auto=0', 'maintenance.auto=false', ...filtersOff];
    return overrides.flatMap((setting) => ['-c', setting]);
  }

  /**
   * Asks git for the effective settings, the user's global ones too. Included files can depend on
   * the branch.
   */
  async #listSettings({ settings }: Scan, head: string): Promise<readonly GitSetting[]> {
    const dependsOnBranch = settings.value.some(({ key }) => key.startsWith('includeif.onbranch:'));
    const digest = dependsOnBranch ? settings.digest + head : settings.digest;
    if (this.#listedSettings?.digest !== digest) {
      const listed = await this.run(['config', '--list', '-z', '--includes']);
      this.#listedSettings = { digest, value: parseGitConfigList(listed) };
    }
    return this.#listedSettings.value;
  }

  /**
   * Asks git for HEAD, the refs, the stashes and ROOT_REFS, which reftables don't keep in files of
   * their own.
   */
  async #readReftables(): Promise<GitState> {
    const state = new Map<string, string>();
    for (const line of linesOf(await this.run(LIST_REFS))) {
      const [ref = '', id = '', target = ''] = line.split(' ');
      if (ROOT_REFS.includes(ref)) state.set(FILE + ref, `${id}\n`);
      else if (ref === 'HEAD' || isRefThatTravels(ref))
        state.set(ref, target === '' ? id : SYMBOLIC + target);
    }
    // The list lacks a HEAD whose branch has no commit yet.
    if (!state.has('HEAD'))
      state.set('HEAD', SYMBOLIC + linesOf(await this.run(['symbolic-ref', 'HEAD'])).join());

    const hasStashRef = state.delete('refs/stash');
    const stashes = hasStashRef ? await this.#listStashes() : [];
    if (stashes.length > 0) state.set('stash', stashes.join('\n'));
    return state;
  }

  /** The stashes, oldest first, spelled as a log in a file spells them. */
  async #listStashes(): Promise<string[]> {
    const newestFirst = linesOf(await this.run([...LIST_STASHES, '--']));
    // Git prints the time as `stash@{TIME ZONE}`, and a tab even if no message follows.
    return newestFirst
      .toReversed()
      .map((line) => line.replace(/> \S+@\{(\d+ \S+)\}\t/, '> $1\t').replace(/\t$/, ''));
  }

  /** Reads, with git's help, an index whose format meshwork can't read by itself. */
  async #convertIndex(scan: Scan): Promise<GitIndex> {
    // Unlike `files`, `readGitIndex` would follow a link in a job's tree.
    if (this.files.read(`${this.gitDirs.own}/index`, Infinity) === null)
      throw new GitFailure("its index can't be read");
    const run: Git['run'] = (args, env = {}) => this.tryRun(args, { env });
    const read = await readGitIndex(this.gitDirs.own, { run }, scan.format);
    if (!read.ok) throw failureOfRun(read);
    return read.value;
  }

  /** @throws GitFailure for a kind of repository that rounds can't sync */
  #checkFormat(): void {
    const { own, shared } = this.gitDirs;
    const storage = this.settingsFiles.ownValue('extensions.refstorage') ?? 'files';
    const configuredWorkTree = this.settingsFiles.ownValue('core.worktree');
    if (!isUtf8(this.workTree + own + shared))
      throw new GitFailure('the name of its folder is not UTF-8');
    if (storage !== 'files' && !this.hasReftables)
      throw new GitFailure(`its refs are kept as ${shownPath(storage)}`);

    // git-config(1): core.worktree is about the main work tree only.
    if (configuredWorkTree === undefined || own !== shared) return;
    if (resolveLinks(posix.resolve(own, configuredWorkTree)) !== this.workTree)
      throw new GitFailure('its work tree is another folder (core.worktree)');
  }
}

/**
 * Parses the output of `cat-file --batch`. Each object has a line with its id, type and size, and
 * then its content and a line break. A missing one has only a line without a size.
 */
function parseObjects(output: string): Map<string, string> {
  const contents = new Map<string, string>();
  let at = 0;
  while (at < output.length) {
    const endOfLine = output.indexOf('\n', at);
    const [id = '', , size] = output.slice(at, endOfLine).split(' ');
    at = endOfLine + 1;
    if (size === undefined) continue;

    contents.set(id, output.slice(at, at + Number(size)));
    at += Number(size) + 1;
  }
  return contents;
}
