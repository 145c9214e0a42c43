import { once } from 'node:events';
import { type ChildProcess, spawn } from 'node:child_process';
import { fchownSync, openSync } from 'node:fs';
import { Socket } from 'node:net';
import type { Readable, Writable } from 'node:stream';
import { closeQuietly, type Pipe } from './pipe-pool.ts';
import { failed, isNotStarted, type NotStarted } from './program-search.ts';
import { COOKIE_DESCRIPTOR } from './attempt-cookie.ts';
import { assert, type Logger, messageOf, systemCodeOf } from '../util/index.ts';
import { ifThere } from '../platform/files/if-there.ts';
import { system } from '../platform/system/this-system.ts';
import type { TerminalSize } from '../protocol/jobs/job-spec.ts';
import type { RunnerRun } from '../protocol/runner.ts';
import { describeLaunch, type ProcessOrder, type StartRequest } from './launch-description.ts';

export interface Exit {
  readonly code: number | null;
  readonly signal: string | null;
}

/** The first process of a command, with this process's ends of its streams. */
export interface SpawnedProcess {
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

export type Spawned = SpawnedProcess | NotStarted;

/** The pipe of each stream. There is none for a stream that is unused, merged, or a socket pair. */
type CommandPipes = Readonly<Record<'stdin' | 'stdout' | 'stderr', Pipe | undefined>>;
type Stdio = (number | 'ignore' | 'pipe')[];

/**
 * Starts a command as the leader of its own session and process group.
 * @param pipes as many as `pipesNeeded` says, now owned by this call; null: Node's socket pairs
 */
export async function spawnCommand(
  start: StartRequest,
  pipes: readonly Pipe[] | null,
  log: Logger,
): Promise<Spawned> {
  const { order } = start;
  const assigned = assignPipes(pipes ?? [], order);
  const { runnersEnds, childsEnds } = endsOf(assigned);
  const toClose = new Set([...runnersEnds, ...childsEnds]);
  try {
    const launch = await describeLaunch(start, pipes === null ? 'sockets' : 'pipes');
    if (isNotStarted(launch)) return launch;

    giveToUser(childsEnds, order);
    const cookieFd = openCookieFile(order);
    if (cookieFd !== null) toClose.add(cookieFd);

    const { file, args, argv0, cwd, env, ids } = launch;
    const stdio = withCookieFile(stdioOf(assigned, order), cookieFd);
    // execa is not used here: it takes 60 % longer (measured) and ends processes by itself.
    const child = launch.wrapFork(() =>
      spawn(file, args, { argv0, cwd, env, detached: true, stdio, ...ids }),
    );
    if (child.pid === undefined) {
      const [error]: unknown[] = await once(child, 'error');
      return startFailure(error, order);
    }

    for (const fd of runnersEnds) toClose.delete(fd);
    const streams = streamsOf(child, assigned);
    const exited = exitOf(child, log);
    return { kind: 'spawned', pid: child.pid, exited, ...streams, resize: null };
  } catch (error) {
    return startFailure(error, order);
  } finally {
    for (const fd of toClose) closeQuietly(fd, log);
  }
}

const hasStdin = (order: RunnerRun): boolean => order.stdin_stream !== null;

export const pipesNeeded = (order: RunnerRun): number =>
  1 + (order.merge ? 0 : 1) + (hasStdin(order) ? 1 : 0);

function assignPipes(pipes: readonly Pipe[], order: RunnerRun): CommandPipes {
  const [stdout, ...others] = pipes;
  const stderr = order.merge ? undefined : others.shift();
  const stdin = hasStdin(order) ? others.shift() : undefined;
  return { stdin, stdout, stderr };
}

function endsOf({ stdin, stdout, stderr }: CommandPipes) {
  return {
    runnersEnds: [stdin?.writeFd, stdout?.readFd, stderr?.readFd].filter((fd) => fd !== undefined),
    childsEnds: [stdin?.readFd, stdout?.writeFd, stderr?.writeFd].filter((fd) => fd !== undefined),
  };
}

/** `> /dev/stderr` opens the pipe again, so it must belong to the job's user. */
function giveToUser(fds: readonly number[], { user }: RunnerRun): void {
  if (user === null || process.geteuid?.() !== 0) return;
  for (const fd of fds) fchownSync(fd, user.uid, user.gid);
}

/**
 * Opens the file that the command inherits at COOKIE_DESCRIPTOR; null if this system needs none. The
 * file is missing if the disk was full, which the runner has logged.
 */
function openCookieFile({ cookieFile }: ProcessOrder): number | null {
  if (!system.protectsOwnPrograms || cookieFile === undefined) return null;
  return ifThere(() => openSync(cookieFile, 'r'));
}

function stdioOf({ stdin, stdout, stderr }: CommandPipes, order: RunnerRun): Stdio {
  if (stdout !== undefined)
    return [stdin?.readFd ?? 'ignore', stdout.writeFd, (stderr ?? stdout).writeFd];
  // What Node.js calls a pipe is a socket pair.
  return [hasStdin(order) ? 'pipe' : 'ignore', 'pipe', order.merge ? 'ignore' : 'pipe'];
}

function withCookieFile(stdio: Stdio, cookieFd: number | null): Stdio {
  if (cookieFd === null) return stdio;
  const unused = Array<'ignore'>(COOKIE_DESCRIPTOR - stdio.length).fill('ignore');
  return [...stdio, ...unused, cookieFd];
}

function streamsOf(
  child: ChildProcess,
  pipes: CommandPipes,
): Pick<SpawnedProcess, 'stdin' | 'stdout' | 'stderr'> {
  const stdout = readerOf(pipes.stdout) ?? child.stdout;
  assert(stdout !== null, 'a child without output');
  const stdin = writerOf(pipes.stdin) ?? child.stdin;
  const stderr = readerOf(pipes.stderr) ?? child.stderr;
  return { stdin, stdout, stderr };
}

const readerOf = (pipe: Pipe | undefined): Socket | undefined =>
  pipe && new Socket({ fd: pipe.readFd, readable: true, writable: false });

const writerOf = (pipe: Pipe | undefined): Socket | undefined =>
  pipe && new Socket({ fd: pipe.writeFd, readable: false, writable: true });

function exitOf(child: ChildProcess, log: Logger): Promise<Exit> {
  child.on('error', (error) =>
    log.warn('a child reports an error', { pid: child.pid, error: messageOf(error) }),
  );
  return new Promise((resolve) => child.once('exit', (code, signal) => resolve({ code, signal })));
}

const SHORTAGES: Readonly<Record<string, string>> = {
  E2BIG: 'the command line and its environment are longer than this system takes',
  EAGAIN: 'this system lets the user start no more processes now',
  ENOMEM: 'there is not enough memory to start a process',
  EMFILE: 'there are too many open files to start a process',
  ENFILE: 'there are too many open files to start a process',
};
/** The messages that a shell prints for a program that it has found but can't execute. */
const NOT_EXECUTABLE: Readonly<Record<string, string>> = {
  EACCES: 'Permission denied',
  ENOENT: 'bad interpreter: No such file or directory',
  ENOEXEC: 'cannot execute: Exec format error',
};

/**
 * Translates the error of a failed start. The search for the program has ruled out the causes that
 * it can see.
 */
export function startFailure(error: unknown, { command }: Pick<RunnerRun, 'command'>): Spawned {
  const name = command.kind === 'argv' ? (command.argv[0] ?? '') : 'bash';
  const code = systemCodeOf(error);
  if (code in NOT_EXECUTABLE)
    return { kind: 'not_executable', code: 126, message: `${name}: ${NOT_EXECUTABLE[code]}` };
  const why = SHORTAGES[code] ?? `cannot start a process: ${messageOf(error)}`;
  return failed(`${why}. Nothing was run.`);
}
