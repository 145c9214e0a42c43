import { join, relative } from 'node:path';
import { holdsPath, sharedRuns } from '../../util/index.ts';
import { NO_ACCESS, whenThere } from '../files/if-there.ts';
import { type AccountIds, type ProgramEnd, runProgram, whyFailed } from '../run-program.ts';
import { userFiles } from '../files/user-files.ts';
import { withParents } from '../files/with-parents.ts';
import { findExecutable } from './path-scan.ts';

/**
 * A directory's place in a git work tree, and whether its files are those of a commit, apart from
 * ignored ones.
 */
interface GitCheckout {
  /** The directory's path within the work tree. */
  readonly prefix: string;
  /** Null if the files differ from the commit, or might; `why` gives the reason. */
  readonly commit: string | null;
  readonly why: string;
}

export interface GitOptions {
  readonly env: Readonly<Record<string, string>>;
  /**
   * A work tree at this home directory, or above it, is no project: it often contains only the
   * user's settings.
   */
  readonly home: string;
  /**
   * The user that jobs run as, if not this process's own. Git runs as that user: repositories can
   * run programs.
   */
  readonly user?: AccountIds | null;
  readonly timeoutMs?: number;
}

/**
 * A work tree does not count as clean if git takes longer, or lists more than about 100,000 paths.
 */
const GIT_TIMEOUT_MS = 5000;
const GIT_OUTPUT_BYTES_MAX = 16 * 1024 * 1024;

const GIT_ENVIRONMENT = {
  GIT_OPTIONAL_LOCKS: '0',
  GIT_TERMINAL_PROMPT: '0',
  GIT_NO_LAZY_FETCH: '1',
  LC_ALL: 'C',
};
const GIT_SETTINGS = ['-c', 'core.fsmonitor=false', '-c', 'core.quotePath=false'];
const STATUS_ARGS = [
  'status',
  '--porcelain=v2',
  '--branch',
  '-unormal',
  '--no-renames',
  '--ignore-submodules=none',
  '-z',
];
/** These variables would lead git to another repository. */
const GIT_REDIRECTIONS = [
  'GIT_DIR',
  'GIT_WORK_TREE',
  'GIT_INDEX_FILE',
  'GIT_COMMON_DIR',
  'GIT_OBJECT_DIRECTORY',
];

/**
 * Runs git for each call, as edits may leave no trace in `.git`. Concurrent calls share the next
 * run of git.
 */
export class GitCheckouts {
  readonly #home: string;
  readonly #inspectWorkTree: (workTreeRoot: string) => Promise<WorkTreeState>;

  constructor(options: GitOptions) {
    this.#home = options.home;
    this.#inspectWorkTree = sharedRuns((workTreeRoot) => inspectWorkTree(workTreeRoot, options));
  }

  /**
   * Null if the directory is in no git work tree, or in one that is no project (see
   * `GitOptions.home`).
   */
  async inspect(directory: string): Promise<GitCheckout | null> {
    const real = await userFiles.realpath(directory);
    const realHome = (await whenThere(userFiles.realpath(this.#home), NO_ACCESS)) ?? this.#home;
    const workTreeRoot = await findWorkTreeRoot(real, realHome);
    if (workTreeRoot === null) return null;

    const prefix = relative(workTreeRoot, real);
    if (prefix === '.git' || prefix.startsWith('.git/')) return null;

    const state = await this.#inspectWorkTree(workTreeRoot);
    if (state.commit === null) return { prefix, commit: null, why: state.why };
    if (state.holdsTracked(prefix)) return { prefix, commit: state.commit, why: '' };
    return { prefix, commit: null, why: 'git tracks no file in this directory' };
  }
}

type WorkTreeState =
  | { readonly commit: null; readonly why: string }
  | { readonly commit: string; readonly holdsTracked: (prefix: string) => boolean };

/**
 * The commit of a work tree if no file is changed, new or hidden from `git status`; else why it
 * does not count.
 */
async function inspectWorkTree(workTreeRoot: string, options: GitOptions): Promise<WorkTreeState> {
  const git = await findExecutable('git', options.env['PATH'] ?? '');
  if (git === null) return { commit: null, why: 'git is not on PATH here' };

  const env: Record<string, string> = { ...options.env, ...GIT_ENVIRONMENT };
  for (const name of GIT_REDIRECTIONS) delete env[name];
  const run = (args: readonly string[]): Promise<ProgramEnd> =>
    runProgram({
      file: git,
      args: [...GIT_SETTINGS, '-C', workTreeRoot, ...args],
      env,
      user: options.user,
      isUrgent: true,
      timeoutMs: options.timeoutMs ?? GIT_TIMEOUT_MS,
      outputBytesMax: GIT_OUTPUT_BYTES_MAX,
    });

  const [status, files] = await Promise.all([run(STATUS_ARGS), run(['ls-files', '-v', '-z'])]);
  if (status.kind !== 'exited' || status.code !== 0)
    return { commit: null, why: whyGitFailed('git status', status) };
  if (files.kind !== 'exited' || files.code !== 0)
    return { commit: null, why: whyGitFailed('git ls-files', files) };
  return workTreeStateOf(status.stdout.toString('utf8'), files.stdout.toString('utf8'));
}

/** `git ls-files -v` puts a letter and a space before each path. */
const TAG_CHARS = 2;

function workTreeStateOf(gitStatus: string, gitLsFiles: string): WorkTreeState {
  const commit = /(?:^|\0)# branch\.oid ([0-9a-f]{40,64})\0/.exec(gitStatus)?.[1];
  if (commit === undefined) return { commit: null, why: 'it has no commit yet' };

  const changed = gitStatus.split('\0').find((entry) => entry !== '' && !entry.startsWith('# '));
  if (changed !== undefined)
    return { commit: null, why: `it has uncommitted or new files (${statusPathOf(changed)})` };

  const tracked = gitLsFiles.split('\0').filter((entry) => entry !== '');
  // git-ls-files(1) -v: lower case means assume-unchanged, S skip-worktree. `git status` sees no
  // change in such files.
  const hidden = tracked.find((entry) => !entry.startsWith('H '));
  if (hidden !== undefined)
    return {
      commit: null,
      why: `git does not watch all of its files (${hidden.slice(TAG_CHARS)})`,
    };
  const holdsTracked = (prefix: string): boolean =>
    prefix === '' || tracked.some((entry) => entry.startsWith(`${prefix}/`, TAG_CHARS));
  return { commit, holdsTracked };
}

const SHOWN_CHARS_MAX = 100;

/** In git's status, an untracked file begins with `?`, and an unmerged one with `u`. */
function fieldsBeforePath(entry: string): number {
  if (entry.startsWith('? ')) return 1;
  return entry.startsWith('u ') ? 10 : 8;
}

/**
 * git-status(1), porcelain v2: `? path`, `1 XY sub mH mI mW hH hI path`,
 * `u XY sub m1 m2 m3 mW h1 h2 h3 path`.
 */
function statusPathOf(entry: string): string {
  return entry.split(' ').slice(fieldsBeforePath(entry)).join(' ').slice(0, SHOWN_CHARS_MAX);
}

function whyGitFailed(name: string, end: ProgramEnd): string {
  const why = whyFailed(name, end).slice(0, SHOWN_CHARS_MAX);
  return end.kind === 'exited' ? `${name} failed (${why})` : why;
}

/**
 * Finds the folder with the nearest `.git` upwards, which may be a file. Null if that is `home` or
 * above it.
 */
async function findWorkTreeRoot(real: string, home: string): Promise<string | null> {
  for (const directory of withParents(real)) {
    if (holdsPath(directory, home)) return null;
    if (await userFiles.exists(join(directory, '.git'))) return directory;
  }
  return null;
}
