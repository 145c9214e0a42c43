// Decides in which directory of the executor a job runs if its files are not synced. Unless the
// user named the node, that directory must provably have the same files as the one at the origin.
import { isAbsolute, join, relative } from 'node:path';
import { err, MeshError, ok, type Result, systemCodeOf } from '../../util/index.ts';
import type { CwdEvidence } from '../../protocol/jobs/job-spec.ts';
import { realPathOrNull, userFiles } from '../files/user-files.ts';
import { system } from '../system/this-system.ts';
import { GitCheckouts, type GitOptions } from './git-checkouts.ts';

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
  readonly #checkouts: GitCheckouts;

  constructor(options: GitOptions & { readonly bootId?: string | null }) {
    this.#home = options.home;
    this.#bootId = options.bootId === undefined ? system.bootId() : options.bootId;
    this.#checkouts = new GitCheckouts(options);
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
    if (!found.ok) {
      throw new MeshError(
        'cwd_missing',
        `The directory "${cwd}" ${found.error}; nothing was run. Give another with --cwd.`,
      );
    }
    const checkout = options.git ? await this.#checkouts.inspect(cwd) : null;
    return {
      path: cwd,
      home_relative: await this.#homeRelative(cwd),
      boot_id: this.#bootId,
      device: found.value.device,
      inode: found.value.inode,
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
    const { path, home_relative: inHome } = evidence;
    const cwd = inHome === null ? path : this.#underHome(inHome);
    if (cwd === null)
      return refuse('cwd_missing', `"${inHome}" leads out of the home on that node`);

    const found = await findDirectory(cwd);
    if (found.ok)
      return { ok: true, cwd, isOtherDirectory: !this.#isSameDirectory(evidence, found) };

    const originNote = cwd === path ? '' : ` (for "${path}" here)`;
    return refuse('cwd_missing', `the directory "${cwd}"${originNote} ${found.error} on that node`);
  }

  /**
   * For automatic routing: the same directory, or a clean checkout of its commit at this path or
   * below the home.
   */
  async #resolveProven(evidence: CwdEvidence): Promise<Resolved> {
    const { path } = evidence;
    if (!isAbsolute(path)) return refuse('files', `"${path}" is not an absolute path`);

    const atSamePath = await findDirectory(path);
    if (this.#isSameDirectory(evidence, atSamePath)) return { ok: true, cwd: path };
    if (evidence.clean_commit !== null) return this.#findCheckout(evidence, atSamePath);

    const state = atSamePath.ok ? 'is another directory' : atSamePath.error;
    return refuse('files', `"${path}" ${state} on that node, and its files are not sent`);
  }

  async #findCheckout(evidence: CwdEvidence, atSamePath: FoundDirectory): Promise<Resolved> {
    const { path, home_relative: inHome } = evidence;
    const pathInHome = inHome === null ? null : this.#underHome(inHome);
    const candidates = new Set([path, pathInHome ?? path]);

    const reasons: string[] = [];
    for (const candidate of candidates) {
      const found = candidate === path ? atSamePath : await findDirectory(candidate);
      const reason = found.ok
        ? await this.#whyOtherFiles(candidate, evidence)
        : `"${candidate}" ${found.error} on that node`;
      if (reason === null) return { ok: true, cwd: candidate };
      reasons.push(reason);
    }
    return refuse('files', reasons.join('; '));
  }

  #isSameDirectory(evidence: CwdEvidence, found: FoundDirectory): boolean {
    // Device numbers can be compared only within one boot of one kernel. This includes containers.
    const isSameKernel = evidence.boot_id !== null && evidence.boot_id === this.#bootId;
    if (!isSameKernel || !found.ok) return false;
    return found.value.device === evidence.device && found.value.inode === evidence.inode;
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
      const ofOrigin = (evidence.clean_commit ?? '').slice(0, COMMIT_CHARS);
      const ofThisNode = checkout.commit.slice(0, COMMIT_CHARS);
      return `"${candidate}" is at commit ${ofThisNode} on that node and at ${ofOrigin} here`;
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

const COMMIT_CHARS = 12;

/**
 * The directory's device and inode; else the end of a sentence that says what is wrong with the
 * path.
 */
type FoundDirectory = Result<Pick<CwdEvidence, 'device' | 'inode'>, string>;

async function findDirectory(path: string): Promise<FoundDirectory> {
  try {
    const stats = await userFiles.stat(path, { bigint: true });
    if (!stats.isDirectory()) return err('is not a directory');
    return ok({ device: String(stats.dev), inode: String(stats.ino) });
  } catch (error) {
    const fault = describeFault(systemCodeOf(error), path);
    if (fault === null) throw error;
    return err(fault);
  }
}

/** Null if the error is not one that a path can cause. */
function describeFault(code: string, path: string): string | null {
  // U+FFFD replaces bytes that are not UTF-8.
  if (code === 'ENOENT' && path.includes('\uFFFD'))
    return 'has a name that is not UTF-8, or does not exist: meshwork passes paths on as text';
  if (code === 'ENOENT') return 'does not exist';
  if (code === 'ENOTDIR') return 'does not exist (a part of its path is a file)';
  if (code === 'EACCES') return 'may not be entered by this user';
  if (['ELOOP', 'ENAMETOOLONG', 'EIO', 'ESTALE'].includes(code)) return `cannot be read (${code})`;
  return null;
}

/** The path relative to `parent`, '' for `parent` itself; null if it lies elsewhere. */
function below(parent: string, path: string): string | null {
  const rest = relative(parent, path);
  return rest === '..' || rest.startsWith('../') ? null : rest;
}

const realOf = async (path: string): Promise<string> => (await realPathOrNull(path)) ?? path;

const refuse = (code: 'files' | 'cwd_missing', message: string): Resolved => ({
  ok: false,
  code,
  message,
});
