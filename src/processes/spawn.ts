import { type ChildProcess, spawn } from 'node:child_process';
import { fchownSync, openSync } from 'node:fs';
import { Socket } from 'node:net';
import type { Readable, Writable } from 'node:stream';
import { closeQuietly, type Pipe } from './pipe-pool.ts';
import { failed, findExecutable, type NotStarted, type Program } from './program-search.ts';
import { COOKIE_NAME, cookieOf, MARK_DESCRIPTOR } from './process-tree.ts';
import { messageOf, systemCodeOf } from '../util/errors.ts';
import type { JobId } from '../util/ids.ts';
import type { Logger } from '../util/log.ts';
import { droppedByShell, shellStart } from '../util/shell-start.ts';
import { ifThere } from '../platform/if-there.ts';
import { system } from '../platform/system/this-system.ts';
import type { TerminalSize } from '../protocol/job-spec.ts';
import type { RunnerRun } from '../protocol/runner.ts';

/** The order for one process. For an item of a group, it has that item's command and id. */
export type ProcessOrder = RunnerRun & {
  readonly item?: JobId;
  /** A file that is named after the attempt, see MARK_DESCRIPTOR. */
  readonly mark?: string;
};

export interface Exit {
  readonly code: number | null;
  readonly signal: string | null;
}

export type Spawned =
  | {
      readonly kind: 'spawned';
      readonly pid: number;
      readonly exited: Promise<Exit>;
      /** A terminal's stdin emits `typed` with the bytes that it is about to type. */
      readonly stdin: Writable | null;
      readonly stdout: Readable;
      /** Null if stderr is merged into stdout. */
      readonly stderr: Readable | null;
      readonly resize: ((size: TerminalSize) => void) | null;
      /** The path of its terminal, if it has one. */
      readonly device?: string | undefined;
    }
  | NotStarted;

/** Calls `fork`, and nothing else, in the surroundings that the child should inherit, such as a control group. */
export type ForkPlace = <T>(fork: () => T) => T;

/**
 * Starts a command as the leader of its own session and process group.
 * @param pipes as many as `pipesNeeded` says, now owned by this call; null: Node's socket pairs
 */
export async function spawnCommand(
  order: ProcessOrder,
  program: Program,
  pipes: readonly Pipe[] | null,
  inPlace: ForkPlace,
  log: Logger,
): Promise<Spawned> {
  const ends = new StdioEnds(order, pipes, log);
  try {
    const identity = await prepareProgram(order, program, { hasSockets: pipes === null, idsBySetpriv: false });
    if ('kind' in identity) return identity;
    const stdio = [...ends.childStdio(), ...ends.markStdio(order.mark)];
    // Not by execa, which takes 60 % longer (measured) and ends processes itself.
    const child = withUmask(order.umask, () =>
      inPlace(() =>
        spawn(identity.file, identity.args, {
          argv0: identity.argv0,
          cwd: identity.cwd,
          env: identity.env,
          detached: true,
          stdio,
          ...identity.ids,
        }),
      ),
    );
    if (child.pid === undefined) return startFailure(await spawnError(child), order);
    return ends.spawned(child.pid, child);
  } catch (error) {
    return startFailure(error, order);
  } finally {
    ends.closeRest();
  }
}

const hasStdin = (order: RunnerRun): boolean => order.stdin_stream !== null;

export const pipesNeeded = (order: RunnerRun): number => 1 + (order.merge ? 0 : 1) + (hasStdin(order) ? 1 : 0);

/** Without real pipes, stdout and stderr are two separate sockets. So a shell has to merge them. */
function mergedByShell({ cwd, file, args }: Program, env: RunnerRun['env']): Program {
  const steps = { first: ['exec 2>&1'], carried: droppedByShell(env) };
  const [shell = '', ...words] = shellStart({ kind: 'argv', argv: [file, ...args] }, steps);
  return { cwd, file: shell, argv0: 'sh', args: words };
}

/** Sets this process's umask while it forks, because no spawn function takes one. Forking is synchronous. */
export function withUmask<T>(umask: number, fork: () => T): T {
  const own = process.umask(umask);
  try {
    return fork();
  } finally {
    process.umask(own);
  }
}

/** Finds out what to execute, as which user and in which environment; else says why nothing can be run. */
export async function prepareProgram(
  order: ProcessOrder,
  program: Program,
  { hasSockets, idsBySetpriv }: { readonly hasSockets: boolean; readonly idsBySetpriv: boolean },
): Promise<(Program & UserIds) | NotStarted> {
  const identity = await asUser(
    hasSockets && order.merge ? mergedByShell(program, order.env) : program,
    order,
    idsBySetpriv,
  );
  if ('kind' in identity) return identity;
  const cookie = { ...cookieOf(order), [COOKIE_NAME]: order.item ?? order.job };
  return { ...identity, env: { ...identity.env, ...shellLevelOf(order, hasSockets), ...cookie } };
}

/**
 * A `bash -c` with no shell above it reads ~/.bashrc if its stdin is a socket, or if a variable of sshd is set: it takes
 * itself for a remote login. SHLVL says that there is one above. Unlike `--norc`, it also reaches a bash that the
 * command starts, as make and npm do.
 */
function shellLevelOf({ env, stdin_stream: stdin }: RunnerRun, hasSockets: boolean): RunnerRun['env'] {
  const seemsRemote = (hasSockets && stdin !== null) || 'SSH_CLIENT' in env || 'SSH2_CLIENT' in env;
  return seemsRemote && !/^[1-9]\d?$/.test(env['SHLVL'] ?? '') ? { SHLVL: '1' } : {};
}

const spawnError = (child: ChildProcess): Promise<unknown> => new Promise((resolve) => child.once('error', resolve));

export interface UserIds {
  readonly ids: { readonly uid: number; readonly gid: number } | null;
  readonly env: RunnerRun['env'];
}

/** Variables by which the submitter can make programs load code (ld.so(8)). setpriv starts as root, so it gets none. */
const LOADER_VARIABLE =
  /^(?:LD_.*|GLIBC_.*|MALLOC_.*|GCONV_PATH|GETCONF_DIR|HOSTALIASES|LANGUAGE|LOCALDOMAIN|LOCPATH|NIS_PATH|NLSPATH|RESOLV_HOST_CONF|RES_OPTIONS|TMPDIR|TZDIR)$/;

/**
 * Decides how to run the command as the job's user: by uid and gid, with which Node.js clears all supplementary groups,
 * or through setpriv(1) if the user has some. This starts as root without LOADER_VARIABLEs, which env(1) adds then.
 */
async function asUser(
  program: Program,
  order: RunnerRun,
  idsBySetpriv: boolean,
): Promise<(Program & UserIds) | NotStarted> {
  const { user, env } = order;
  const ownUid = process.geteuid?.() ?? 0;
  if (user === null || (user.uid === ownUid && ownUid !== 0)) return { ...program, env, ids: null };
  if (ownUid !== 0) {
    return failed(`this daemon is not root, so it cannot run commands as user ${user.uid}. Nothing was run.`);
  }
  const groups = [...new Set(user.groups)].filter((group) => group !== user.gid);
  if (groups.length === 0 && !idsBySetpriv) return { ...program, env, ids: { uid: user.uid, gid: user.gid } };
  const setpriv = await findExecutable('setpriv', process.env['PATH'], '/');
  if (setpriv.kind !== 'found') {
    return failed(
      `setpriv (util-linux), which sets the supplementary groups of user ${user.uid}, is not here. Nothing was run.`,
    );
  }
  // setpriv searches PATH as well. So a command found by its bare name is passed by that name, which keeps its argv[0].
  const name = program.argv0.includes('/') ? program.file : program.argv0;
  const envCall = await envCallFor(env, name);
  if (envCall === null) {
    return failed(`"${name}" cannot be run with loader variables such as LD_PRELOAD as another user. Nothing was run.`);
  }
  const held = groups.length === 0 ? ['--clear-groups'] : ['--groups', groups.join(',')];
  const ids = ['--reuid', String(user.uid), '--regid', String(user.gid), ...held];
  return {
    cwd: program.cwd,
    file: setpriv.file,
    argv0: 'setpriv',
    args: [...ids, '--', ...envCall, name, ...program.args],
    env: Object.fromEntries(Object.entries(env).filter(([variable]) => !LOADER_VARIABLE.test(variable))),
    ids: null,
  };
}

/** Makes the env(1) call that adds each LOADER_VARIABLE. Null if env(1) is missing or would misread `name`. */
async function envCallFor(env: RunnerRun['env'], name: string): Promise<readonly string[] | null> {
  const settings = Object.entries(env).filter(([variable]) => LOADER_VARIABLE.test(variable));
  if (settings.length === 0) return [];
  const setter = await findExecutable('env', process.env['PATH'], '/');
  if (setter.kind !== 'found' || name.includes('=')) return null;
  return [setter.file, '--', ...settings.map(([variable, value]) => `${variable}=${value}`)];
}

function exitOf(child: ChildProcess, log: Logger): Promise<Exit> {
  child.on('error', (error) => log.warn('a child reports an error', { pid: child.pid, error: messageOf(error) }));
  return new Promise((resolve) => child.once('exit', (code, signal) => resolve({ code, signal })));
}

/** The pipes for one command's stdio. Closes the ends that nobody needs any more. */
class StdioEnds {
  readonly #log: Logger;
  readonly #order: RunnerRun;
  #pipes: { readonly stdout: Pipe; readonly stderr: Pipe | null; readonly stdin: Pipe | null } | null = null;
  readonly #ours: number[] = [];
  readonly #theirs: number[] = [];

  constructor(order: RunnerRun, pipes: readonly Pipe[] | null, log: Logger) {
    this.#log = log;
    this.#order = order;
    const [stdout, ...more] = pipes ?? [];
    if (stdout === undefined) return;
    const stderr = order.merge ? null : (more.shift() ?? null);
    const stdin = hasStdin(order) ? (more.shift() ?? null) : null;
    this.#pipes = { stdout, stderr, stdin };
    for (const pipe of [stdout, stderr]) {
      this.#ours.push(...(pipe === null ? [] : [pipe.readFd]));
      this.#theirs.push(...(pipe === null ? [] : [pipe.writeFd]));
    }
    if (stdin === null) return;
    this.#ours.push(stdin.writeFd);
    this.#theirs.push(stdin.readFd);
  }

  childStdio(): (number | 'ignore' | 'pipe')[] {
    const { user, merge } = this.#order;
    if (this.#pipes === null) return [hasStdin(this.#order) ? 'pipe' : 'ignore', 'pipe', merge ? 'ignore' : 'pipe'];
    // `> /dev/stderr` opens the pipe again, so it must belong to the job's user.
    if (user !== null && process.geteuid?.() === 0) {
      for (const fd of this.#theirs) fchownSync(fd, user.uid, user.gid);
    }
    const { stdout, stderr, stdin } = this.#pipes;
    return [stdin?.readFd ?? 'ignore', stdout.writeFd, (stderr ?? stdout).writeFd];
  }

  /** The descriptors after stderr. The file is missing if the disk was full, which the runner has logged. */
  markStdio(mark: string | undefined): (number | 'ignore')[] {
    const fd = system.protectsOwnPrograms && mark !== undefined ? ifThere(() => openSync(mark, 'r')) : null;
    if (fd === null) return [];
    this.#theirs.push(fd);
    return [...Array<'ignore'>(MARK_DESCRIPTOR - 3).fill('ignore'), fd];
  }

  /** The started command with its streams: our ends of its pipes, or those of `child` if no pipes were given. */
  spawned(pid: number, child: ChildProcess): Spawned {
    const exited = exitOf(child, this.#log);
    this.#ours.length = 0;
    if (this.#pipes === null) {
      if (child.stdout === null) throw new Error('a child without output');
      const { stdin, stdout, stderr } = child;
      return { kind: 'spawned', pid, exited, stdin, stdout, stderr, resize: null };
    }
    const { stdout, stderr, stdin } = this.#pipes;
    const reading = ({ readFd }: Pipe): Socket => new Socket({ fd: readFd, readable: true, writable: false });
    return {
      kind: 'spawned',
      pid,
      exited,
      stdin: stdin === null ? null : new Socket({ fd: stdin.writeFd, readable: false, writable: true }),
      stdout: reading(stdout),
      stderr: stderr === null ? null : reading(stderr),
      resize: null,
    };
  }

  closeRest(): void {
    for (const fd of [...this.#ours.splice(0), ...this.#theirs.splice(0)]) closeQuietly(fd, this.#log);
  }
}

/** Translates the error of a failed start. Causes that a lookup can see were excluded before. */
export function startFailure(error: unknown, { command }: Pick<RunnerRun, 'command'>): Spawned {
  const name = command.kind === 'argv' ? (command.argv[0] ?? '') : 'bash';
  switch (systemCodeOf(error)) {
    case 'E2BIG':
      return failed('the command line and its environment are longer than this system takes. Nothing was run.');
    case 'EAGAIN':
      return failed('this system lets the user start no more processes now. Nothing was run.');
    case 'ENOMEM':
      return failed('there is not enough memory to start a process. Nothing was run.');
    case 'EMFILE':
    case 'ENFILE':
      return failed('there are too many open files to start a process. Nothing was run.');
    case 'EACCES':
      return { kind: 'not_executable', code: 126, message: `${name}: Permission denied` };
    case 'ENOENT':
      return { kind: 'not_executable', code: 126, message: `${name}: bad interpreter: No such file or directory` };
    case 'ENOEXEC':
      return { kind: 'not_executable', code: 126, message: `${name}: cannot execute: Exec format error` };
    default:
      return failed(`cannot start a process: ${messageOf(error)}. Nothing was run.`);
  }
}
