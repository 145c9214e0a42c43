// Decides in which directory of the executor a job runs if its files are not synced. Unless the
// user named the node, that directory must provably have the same files as the one at the origin.
import { isAbsolute, join, relative } from 'node:path';
import { isAtOrBelow, MeshError, sharedRuns, systemCodeOf } from '../../util/index.ts';
import { UNREADABLE, NO_ACCESS, whenThere } from '../if-there.ts';
import type { CwdEvidence } from '../../protocol/job-spec.ts';
import { userFiles } from '../user-files.ts';
import { system } from '../system/this-system.ts';
import { type ProgramEnd, runProgram } from '../run-program.ts';
import { findExecutable } from './path-scan.ts';
import { withParents } from '../with-parents.ts';

type Resolved =
  /**
   * `isOtherDirectory`: the user named this node, and nothing proves that its directory has the
   * same files.
   */
  | { readonly ok: true; readonly cwd: string; readonly isOtherDirectory?: boolean }
  | { readonly ok: false; readonly code: 'files' | 'cwd_missing'; readonly message: string };

/**
 * At the origin, describes a directory and its files; at the executor, finds the directory that
 * fits this evidence.
 */
export class LocalDirectories {
  readonly #home: string;
  readonly #bootId: string | null;
  readonly #checkouts: ReturnType<typeof createGitCheckouts>;

  constructor(options: GitOptions & { readonly bootId?: string | null }) {
    this.#home = options.home;
    this.#bootId = options.bootId === undefined ? system.bootId() : options.bootId;
    this.#checkouts = createGitCheckouts(options);
  }

  /**
   * Describes `cwd`. The `git` state takes milliseconds; named nodes need none.
   * @throws MeshError `cwd_missing`
   */
  async evidence(cwd: string, options = { git: true }): Promise<CwdEvidence> {
    if (!isAbsolute(cwd))
      throw new MeshError(
        'cwd_missing',
        `The directory "${cwd}" is not an absolute path; nothing was run.`,
      );
    const found = await findDirectory(cwd);
    if (typeof found === 'string') {
      throw new MeshError(
        'cwd_missing',
        `The directory "${cwd}" ${found}; nothing was run. Give another with --cwd.`,
      );
    }
    const checkout = options.git ? await this.#checkouts.inspect(cwd) : null;
    return {
      path: cwd,
      home_relative: await this.#homeRelative(cwd),
      boot_id: this.#bootId,
      device: found.device,
      inode: found.inode,
      clean_commit: checkout?.commit ?? null,
      git_prefix: checkout === null || checkout.commit === null ? null : checkout.prefix,
    };
  }

  /**
   * Finds the directory at the executor.
   * @param explicit whether the user named this node, so no proof is needed
   */
  async resolve(evidence: CwdEvidence, explicit: boolean): Promise<Resolved> {
    return explicit ? this.#resolveExplicit(evidence) : this.#resolveProven(evidence);
  }

  /**
   * For jobs whose user named this node. A path below the origin's home means one below this home,
   * and must exist.
   */
  async #resolveExplicit(evidence: CwdEvidence): Promise<Resolved> {
    const cwd =
      evidence.home_relative === null ? evidence.path : this.#underHome(evidence.home_relative);
    if (cwd === null)
      return refuse(
        'cwd_missing',
        `"${evidence.home_relative ?? ''}" leads out of the home on that node`,
      );
    const found = await findDirectory(cwd);
    if (typeof found !== 'string')
      return { ok: true, cwd, isOtherDirectory: !this.#isSameDirectory(evidence, found) };
    const from = cwd === evidence.path ? '' : ` (for "${evidence.path}" at the origin)`;
    return refuse(
      'cwd_missing',
      `the directory "${cwd}"${from} ${found} on that node. ${SYNC_HINT}`,
    );
  }

  /**
   * For automatic routing: the same directory, or a clean checkout of its commit at this path or
   * below the home.
   */
  async #resolveProven(evidence: CwdEvidence): Promise<Resolved> {
    if (!isAbsolute(evidence.path))
      return refuse('files', `"${evidence.path}" is not an absolute path`);
    const here = await findDirectory(evidence.path);
    if (this.#isSameDirectory(evidence, here)) return { ok: true, cwd: evidence.path };
    if (evidence.clean_commit === null) {
      const state = typeof here === 'string' ? here : 'is another directory';
      const why = `"${evidence.path}" ${state} on that node, and at the origin it is no clean git checkout`;
      return refuse('files', `${why}. ${SYNC_HINT}`);
    }
    const mapped = evidence.home_relative === null ? null : this.#underHome(evidence.home_relative);
    const reasons: string[] = [];
    for (const candidate of new Set([evidence.path, ...(mapped === null ? [] : [mapped])])) {
      const found = candidate === evidence.path ? here : await findDirectory(candidate);
      const reason =
        typeof found === 'string'
          ? `"${candidate}" ${found} on that node`
          : await this.#whyOtherFiles(candidate, evidence);
      if (reason === null) return { ok: true, cwd: candidate };
      reasons.push(reason);
    }
    return refuse('files', reasons.join('; '));
  }

  #isSameDirectory(evidence: CwdEvidence, here: DirectoryId | string): boolean {
    // Device numbers can be compared only within one boot of one kernel. This includes containers.
    const sameKernel = evidence.boot_id !== null && evidence.boot_id === this.#bootId;
    return (
      sameKernel &&
      typeof here !== 'string' &&
      here.device === evidence.device &&
      here.inode === evidence.inode
    );
  }

  /**
   * Null if the directory is the same part of a clean checkout of the same commit; else the
   * difference, for people.
   */
  async #whyOtherFiles(candidate: string, evidence: CwdEvidence): Promise<string | null> {
    const checkout = await this.#checkouts.inspect(candidate);
    if (checkout === null)
      return `"${candidate}" is another directory on that node, in no git work tree`;
    if (checkout.commit === null)
      return `"${candidate}" is no clean git checkout on that node: ${checkout.why}`;
    if (checkout.commit !== evidence.clean_commit) {
      const there = (evidence.clean_commit ?? '').slice(0, 12);
      const here = checkout.commit.slice(0, 12);
      return `"${candidate}" is at commit ${here} on that node and at ${there} at the origin`;
    }
    if (checkout.prefix !== evidence.git_prefix)
      return `"${candidate}" is another part of its work tree on that node`;
    return null;
  }

  /**
   * The path relative to the home; null if it lies elsewhere. Also resolves symlinks, since the
   * home may be one.
   */
  async #homeRelative(cwd: string): Promise<string | null> {
    // A service account may have `/` as its home. Paths relative to that mean nothing on other
    // nodes.
    if (this.#home === '/') return null;
    return below(this.#home, cwd) ?? below(await realOf(this.#home), await realOf(cwd));
  }

  /** Null if the path leads out of the home. */
  #underHome(homeRelative: string): string | null {
    if (isAbsolute(homeRelative)) return null;
    const path = homeRelative === '' ? this.#home : join(this.#home, homeRelative);
    return below(this.#home, path) === null ? null : path;
  }
}

const SYNC_HINT =
  'Files go along with a project alone: run `git init` in that folder, or add `--sync .`';

type DirectoryId = Pick<CwdEvidence, 'device' | 'inode'>;

/**
 * The directory's device and inode; else the end of a sentence that says what is wrong with the
 * path.
 */
async function findDirectory(path: string): Promise<DirectoryId | string> {
  try {
    const stats = await userFiles.stat(path, { bigint: true });
    return stats.isDirectory()
      ? { device: String(stats.dev), inode: String(stats.ino) }
      : 'is not a directory';
  } catch (error) {
    const code = systemCodeOf(error);
    // U+FFFD replaces bytes that are not UTF-8.
    if (code === 'ENOENT' && path.includes('\uFFFD'))
      return 'has a name that is not UTF-8, or does not exist: meshwork passes paths on as text';
    if (code === 'ENOENT') return 'does not exist';
    if (code === 'ENOTDIR') return 'does not exist (a part of its path is a file)';
    if (code === 'EACCES') return 'may not be entered by this user';
    if (['ELOOP', 'ENAMETOOLONG', 'EIO', 'ESTALE'].includes(code))
      return `cannot be read (${code})`;
    throw error;
  }
}

/** The path relative to `parent`, '' for `parent` itself; null if it lies elsewhere. */
function below(parent: string, path: string): string | null {
  const rest = relative(parent, path);
  return rest === '..' || rest.startsWith('../') || isAbsolute(rest) ? null : rest;
}

const realOf = async (path: string): Promise<string> =>
  (await whenThere(userFiles.realpath(path), UNREADABLE)) ?? path;

const refuse = (code: 'files' | 'cwd_missing', message: string): Resolved => ({
  ok: false,
  code,
  message,
});

/**
 * A directory's place in a git work tree, and whether its files are those of a commit, apart from
 * ignored ones.
 */
interface GitCheckout {
  readonly workTreeRoot: string;
  readonly prefix: string;
  /** Null if the files differ from the commit, or might; `why` gives the reason. */
  readonly commit: string | null;
  readonly why: string;
}

interface GitOptions {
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
  readonly user?: { readonly uid: number; readonly gid: number } | null;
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
const QUIET = ['-c', 'core.fsmonitor=false', '-c', 'core.quotePath=false'];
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
export function createGitCheckouts(options: GitOptions) {
  const inspectShared = sharedRuns((workTreeRoot) => inspectTree(workTreeRoot, options));
  return {
    /**
     * Null if the directory is in no git work tree, or in one that is no project (see
     * `GitOptions.home`).
     */
    async inspect(directory: string): Promise<GitCheckout | null> {
      const real = await userFiles.realpath(directory);
      const workTreeRoot = await findWorkTreeRoot(
        real,
        (await whenThere(userFiles.realpath(options.home), NO_ACCESS)) ?? options.home,
      );
      if (workTreeRoot === null) return null;
      const prefix = relative(workTreeRoot, real);
      if (prefix === '.git' || prefix.startsWith('.git/')) return null;
      const state = await inspectShared(workTreeRoot);
      if (state.commit === null) return { workTreeRoot, prefix, commit: null, why: state.why };
      if (state.holdsTracked(prefix))
        return { workTreeRoot, prefix, commit: state.commit, why: '' };
      return { workTreeRoot, prefix, commit: null, why: 'git tracks no file in this directory' };
    },
  };
}

type TreeState =
  | { readonly commit: null; readonly why: string }
  | { readonly commit: string; readonly holdsTracked: (prefix: string) => boolean };

/**
 * The commit of a work tree if no file is changed, new or hidden from `git status`; else why it
 * does not count.
 */
async function inspectTree(workTreeRoot: string, options: GitOptions): Promise<TreeState> {
  const git = await findExecutable('git', options.env['PATH'] ?? '');
  if (git === null) return { commit: null, why: 'git is not on PATH here' };
  const env: Record<string, string> = { ...options.env, ...GIT_ENVIRONMENT };
  for (const name of GIT_REDIRECTIONS) delete env[name];
  const limits = {
    timeoutMs: options.timeoutMs ?? GIT_TIMEOUT_MS,
    outputBytesMax: GIT_OUTPUT_BYTES_MAX,
  };
  const run = (args: readonly string[]): Promise<ProgramEnd> =>
    runProgram({
      file: git,
      args: [...QUIET, '-C', workTreeRoot, ...args],
      env,
      user: options.user,
      isUrgent: true,
      ...limits,
    });
  const [status, files] = await Promise.all([
    run([
      'status',
      '--porcelain=v2',
      '--branch',
      '-unormal',
      '--no-renames',
      '--ignore-submodules=none',
      '-z',
    ]),
    run(['ls-files', '-v', '-z']),
  ]);
  if (status.kind !== 'exited' || status.code !== 0)
    return { commit: null, why: `git status ${whyGitFailed(status)}` };
  if (files.kind !== 'exited' || files.code !== 0)
    return { commit: null, why: `git ls-files ${whyGitFailed(files)}` };
  return treeStateOf(status.stdout.toString('utf8'), files.stdout.toString('utf8'));
}

function treeStateOf(gitStatus: string, gitLsFiles: string): TreeState {
  const lines = gitStatus.split('\0').filter((line) => line !== '');
  const commit = /(?:^|\0)# branch\.oid ([0-9a-f]{40,64})\0/.exec(gitStatus)?.[1];
  if (commit === undefined) return { commit: null, why: 'it has no commit yet' };
  const changed = lines.find((line) => !line.startsWith('# '));
  if (changed !== undefined)
    return { commit: null, why: `it has uncommitted or new files (${statusPathOf(changed)})` };
  const tracked = gitLsFiles.split('\0').filter((entry) => entry !== '');
  // git-ls-files(1) -v: lower case means assume-unchanged, S skip-worktree. `git status` sees no
  // change in such files.
  const hidden = tracked.find((entry) => !entry.startsWith('H '));
  if (hidden !== undefined)
    return { commit: null, why: `git does not watch all of its files (${hidden.slice(2)})` };
  const holdsTracked = (prefix: string): boolean =>
    prefix === '' || tracked.some((entry) => entry.startsWith(`${prefix}/`, 2));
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
  const fieldsBefore = fieldsBeforePath(entry);
  return entry.split(' ').slice(fieldsBefore).join(' ').slice(0, SHOWN_CHARS_MAX);
}

function whyGitFailed(end: ProgramEnd): string {
  if (end.kind === 'not_started') return `could not be started (${end.message})`;
  if (end.kind !== 'exited')
    return end.kind === 'timeout' ? 'took too long' : 'lists too many files';
  const [firstLine = ''] = end.stderr.toString('utf8').trim().split('\n');
  return `failed (${firstLine.slice(0, SHOWN_CHARS_MAX)})`;
}

/**
 * Finds the folder with the nearest `.git` upwards, which may be a file. Null if that is `home` or
 * above it.
 */
async function findWorkTreeRoot(real: string, home: string): Promise<string | null> {
  for (const directory of withParents(real)) {
    if (isAtOrBelow(directory, home)) return null;
    if (await userFiles.exists(join(directory, '.git'))) return directory;
  }
  return null;
}
