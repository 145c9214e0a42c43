// The one description of how a command's process is started; each `StartMode` carries it out. A
// view is not a `StartMode`: it wraps the command in programs that pass on the settings which their
// own process was started with.
import { cookieOf, JOB_VARIABLE } from './attempt-cookie.ts';
import {
  failed,
  isNotStarted,
  lookUpCommand,
  type NotStarted,
  type Program,
} from './program-search.ts';
import { droppedByShell, type JobId, wrapInShell } from '../util/index.ts';
import type { Execution } from '../protocol/jobs/job-spec.ts';
import type { RunnerRun } from '../protocol/runner.ts';

/**
 * An "order" is a request to run one process. For an item of a group, it has that item's command
 * and id.
 */
export type ProcessOrder = RunnerRun & {
  readonly item?: JobId;
  /**
   * A file named after the attempt. Its processes inherit it open, and are found by it: see
   * COOKIE_DESCRIPTOR.
   */
  readonly cookieFile?: string;
};

/**
 * Sets up what the child should inherit, such as a control group, calls only `fork`, and then
 * undoes the setup.
 */
export type ForkWrapper = <T>(fork: () => T) => T;

export interface StartRequest {
  readonly order: ProcessOrder;
  readonly program: Program;
  readonly wrapFork: ForkWrapper;
}

/** What to execute, as which user and in which environment. */
interface Executable extends Program {
  readonly ids: { readonly uid: number; readonly gid: number } | null;
  readonly env: RunnerRun['env'];
}

/**
 * How a command is started. `sockets` replace pipes if none can be made; `script` runs remotely, as
 * under Slurm.
 */
type StartMode = 'pipes' | 'sockets' | 'terminal' | 'script';

interface ProcessOption {
  /**
   * The shell line that sets the option, which works in every mode; null if the order does not ask
   * for it.
   */
  line(order: RunnerRun): string | null;
  /** The modes that set the option by themselves, and so spare the command a shell. */
  readonly builtInto?: readonly StartMode[];
}

/** The runner carries these out by other means than a shell line. */
type OfRunner = 'command' | 'env' | 'timeout_ms' | 'terminal' | 'durable';

/** The options that reach the process. */
const OPTIONS: Record<Exclude<keyof Execution, OfRunner>, ProcessOption> = {
  umask: {
    line: ({ umask }) => `umask ${umask.toString(8)}`,
    builtInto: ['pipes', 'sockets', 'terminal'],
  },
  merge: { line: ({ merge }) => (merge ? 'exec 2>&1' : null), builtInto: ['pipes', 'terminal'] },
};

export function optionLines(order: RunnerRun, mode: StartMode): string[] {
  const needingShell = Object.values(OPTIONS).filter(
    ({ builtInto = [] }) => !builtInto.includes(mode),
  );
  return needingShell.flatMap((option) => option.line(order) ?? []);
}

/**
 * Describes the start of a child of this process, which must be forked inside `wrapFork`; or says
 * why none can start.
 */
export async function describeLaunch(
  { order, program, wrapFork }: StartRequest,
  mode: Exclude<StartMode, 'script'>,
): Promise<(Executable & { readonly wrapFork: ForkWrapper }) | NotStarted> {
  const withOptions = behindShell(program, optionLines(order, mode), order.env);
  const executable = await asUser(withOptions, order, mode);
  if (isNotStarted(executable)) return executable;

  const cookie = { ...cookieOf(order), [JOB_VARIABLE]: order.item ?? order.job };
  return {
    ...executable,
    env: { ...executable.env, ...shellLevelOf(order, mode), ...cookie },
    wrapFork: (fork) => withUmask(order.umask, () => wrapFork(fork)),
  };
}

/** Has a shell run the lines `first`, and then become the program. Without lines, none is needed. */
function behindShell(program: Program, first: readonly string[], env: RunnerRun['env']): Program {
  if (first.length === 0) return program;
  const { cwd, file, args } = program;
  const steps = { first, carried: droppedByShell(env) };
  const [shell = '', ...words] = wrapInShell({ kind: 'argv', argv: [file, ...args] }, steps);
  return { cwd, file: shell, argv0: 'sh', args: words };
}

/**
 * Sets this process's umask while it forks, because no spawn function takes one. Forking is
 * synchronous.
 */
function withUmask<T>(umask: number, fork: () => T): T {
  const umaskBefore = process.umask(umask);
  try {
    return fork();
  } finally {
    process.umask(umaskBefore);
  }
}

/**
 * A `bash -c` without a parent shell reads ~/.bashrc if its stdin is a socket or a variable of sshd
 * is set: it assumes a remote login. Setting SHLVL tells bash that it has a parent shell. Unlike
 * `--norc`, the variable also reaches a bash that the command starts, as make and npm do.
 */
function shellLevelOf({ env, stdin_stream }: RunnerRun, mode: StartMode): RunnerRun['env'] {
  const isStdinSocket = mode === 'sockets' && stdin_stream !== null;
  const seemsRemote = isStdinSocket || 'SSH_CLIENT' in env || 'SSH2_CLIENT' in env;
  const hasParentShell = /^[1-9]\d?$/.test(env['SHLVL'] ?? '');
  return seemsRemote && !hasParentShell ? { SHLVL: '1' } : {};
}

/**
 * Variables by which the submitter can make programs load code (ld.so(8)). setpriv starts as root,
 * so it gets none.
 */
const LOADER_VARIABLE =
  /^(?:LD_.*|GLIBC_.*|MALLOC_.*|GCONV_PATH|GETCONF_DIR|HOSTALIASES|LANGUAGE|LOCALDOMAIN|LOCPATH|NIS_PATH|NLSPATH|RESOLV_HOST_CONF|RES_OPTIONS|TMPDIR|TZDIR)$/;

/**
 * Decides how to run the command as the job's user: by uid and gid, with which Node.js clears all
 * supplementary groups, or through setpriv(1) if the user has some.
 */
async function asUser(
  program: Program,
  { user, env }: RunnerRun,
  mode: StartMode,
): Promise<Executable | NotStarted> {
  const ownUid = process.geteuid?.() ?? 0;
  const isRoot = ownUid === 0;
  if (user === null || (user.uid === ownUid && !isRoot)) return { ...program, env, ids: null };
  if (!isRoot) {
    return failed(
      `this daemon is not root, so it cannot run commands as user ${user.uid}. Nothing was run.`,
    );
  }

  const { uid, gid } = user;
  const groups = [...new Set(user.groups)].filter((group) => group !== gid);
  // node-pty sets uid and gid, but keeps root's supplementary groups. So terminals always use
  // setpriv.
  if (groups.length === 0 && mode !== 'terminal') return { ...program, env, ids: { uid, gid } };
  return throughSetpriv(program, { uid, gid, groups }, env);
}

/** setpriv runs as root, so it gets no LOADER_VARIABLE: a shell adds those after it. */
async function throughSetpriv(
  program: Program,
  { uid, gid, groups }: NonNullable<RunnerRun['user']>,
  env: RunnerRun['env'],
): Promise<Executable | NotStarted> {
  const setpriv = await lookUpCommand('setpriv', process.env['PATH'], '/');
  if (setpriv.kind !== 'found') {
    const what = `setpriv (util-linux), which sets the supplementary groups of user ${uid}`;
    return failed(`${what}, is not here. Nothing was run.`);
  }

  // setpriv searches PATH as well. So a command found by its bare name is passed by that name,
  // which keeps its argv[0].
  const argv = [program.argv0.includes('/') ? program.file : program.argv0, ...program.args];
  const forLoader = Object.keys(env).flatMap((name) =>
    LOADER_VARIABLE.test(name) ? `${name}=${env[name]}` : [],
  );
  const carried = [...forLoader, ...droppedByShell(env)];
  const words = forLoader.length === 0 ? argv : wrapInShell({ kind: 'argv', argv }, { carried });

  const groupOptions = groups.length === 0 ? ['--clear-groups'] : ['--groups', groups.join(',')];
  const options = ['--reuid', String(uid), '--regid', String(gid), ...groupOptions];
  const harmless = Object.entries(env).filter(([variable]) => !LOADER_VARIABLE.test(variable));
  return {
    cwd: program.cwd,
    file: setpriv.file,
    argv0: 'setpriv',
    args: [...options, '--', ...words],
    env: Object.fromEntries(harmless),
    ids: null,
  };
}
