import { once } from 'node:events';
import { type ChildProcess, spawn } from 'node:child_process';
import { fchownSync, openSync } from 'node:fs';
import { Socket } from 'node:net';
import type { Readable, Writable } from 'node:stream';
import { closeQuietly, type Pipe } from './pipe-pool.ts';
import { failed, type NotStarted } from './program-search.ts';
import { MARK_DESCRIPTOR } from './process-tree.ts';
import { assert, type Logger, messageOf, systemCodeOf } from '../util/index.ts';
import { ifThere } from '../platform/if-there.ts';
import { system } from '../platform/system/this-system.ts';
import type { TerminalSize } from '../protocol/job-spec.ts';
import type { RunnerRun } from '../protocol/runner.ts';
import { type StartRequest, describeLaunch } from './launch-description.ts';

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
  const [stdout, ...more] = pipes ?? [];
  const stderr = order.merge ? undefined : more.shift();
  const stdin = hasStdin(order) ? more.shift() : undefined;
  const theirs = [stdin?.readFd, stdout?.writeFd, stderr?.writeFd].filter((fd) => fd !== undefined);
  const ours = [stdin?.writeFd, stdout?.readFd, stderr?.readFd].filter((fd) => fd !== undefined);
  let unneeded = [...ours, ...theirs];
  try {
    const launch = await describeLaunch(start, pipes === null ? 'sockets' : 'pipes');
    if ('kind' in launch) return launch;
    const { file, args, argv0, cwd, env, ids } = launch;
    const { user, mark } = order;
    // `> /dev/stderr` opens the pipe again, so it must belong to the job's user.
    if (user !== null && process.geteuid?.() === 0)
      for (const fd of theirs) fchownSync(fd, user.uid, user.gid);
    const stdio: (number | 'ignore' | 'pipe')[] =
      stdout === undefined
        ? [hasStdin(order) ? 'pipe' : 'ignore', 'pipe', order.merge ? 'ignore' : 'pipe']
        : [stdin?.readFd ?? 'ignore', stdout.writeFd, (stderr ?? stdout).writeFd];
    // macOS hides the environment of Apple's programs, so the command's processes are recognised by
    // an inherited descriptor of the file `mark`. That file is missing if the disk was full, which
    // the runner has logged.
    const markFd =
      system.protectsOwnPrograms && mark !== undefined ? ifThere(() => openSync(mark, 'r')) : null;
    if (markFd !== null) {
      unneeded.push(markFd);
      stdio.push(...Array<'ignore'>(MARK_DESCRIPTOR - stdio.length).fill('ignore'), markFd);
    }
    // execa is not used here: it takes 60 % longer (measured) and ends processes by itself.
    const child = launch.around(() =>
      spawn(file, args, { argv0, cwd, env, detached: true, stdio, ...ids }),
    );
    if (child.pid === undefined) return startFailure((await once(child, 'error'))[0], order);
    unneeded = unneeded.filter((fd) => !ours.includes(fd));
    const output = readerOf(stdout) ?? child.stdout;
    assert(output !== null, 'a child without output');
    const input =
      stdin === undefined
        ? child.stdin
        : new Socket({ fd: stdin.writeFd, readable: false, writable: true });
    const streams = { stdin: input, stdout: output, stderr: readerOf(stderr) ?? child.stderr };
    return {
      kind: 'spawned',
      pid: child.pid,
      exited: exitOf(child, log),
      ...streams,
      resize: null,
    };
  } catch (error) {
    return startFailure(error, order);
  } finally {
    for (const fd of unneeded) closeQuietly(fd, log);
  }
}

const hasStdin = (order: RunnerRun): boolean => order.stdin_stream !== null;

export const pipesNeeded = (order: RunnerRun): number =>
  1 + (order.merge ? 0 : 1) + (hasStdin(order) ? 1 : 0);

const readerOf = (pipe: Pipe | undefined): Socket | undefined =>
  pipe && new Socket({ fd: pipe.readFd, readable: true, writable: false });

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
  return failed(
    `${SHORTAGES[code] ?? `cannot start a process: ${messageOf(error)}`}. Nothing was run.`,
  );
}
