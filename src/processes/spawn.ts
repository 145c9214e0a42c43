import { type ChildProcess, spawn } from 'node:child_process';
import { fchownSync, openSync } from 'node:fs';
import { Socket } from 'node:net';
import type { Readable, Writable } from 'node:stream';
import { closeQuietly, type Pipe } from './pipe-pool.ts';
import { failed, type NotStarted } from './program-search.ts';
import { MARK_DESCRIPTOR } from './process-tree.ts';
import { type Logger, messageOf, systemCodeOf } from '../util/index.ts';
import { ifThere } from '../platform/if-there.ts';
import { system } from '../platform/system/this-system.ts';
import type { TerminalSize } from '../protocol/job-spec.ts';
import type { RunnerRun } from '../protocol/runner.ts';
import { type Start, describeLaunch } from './launch-description.ts';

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
export async function spawnCommand(start: Start, pipes: readonly Pipe[] | null, log: Logger): Promise<Spawned> {
  const { order } = start;
  const ends = new StdioEnds(order, pipes, log);
  try {
    const launch = await describeLaunch(start, pipes === null ? 'sockets' : 'pipes');
    if ('kind' in launch) return launch;
    const { file, args, argv0, cwd, env, ids } = launch;
    const stdio = [...ends.childStdio(), ...ends.markStdio(order.mark)];
    // execa is not used here: it takes 60 % longer (measured) and ends processes by itself.
    const child = launch.around(() => spawn(file, args, { argv0, cwd, env, detached: true, stdio, ...ids }));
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

const spawnError = (child: ChildProcess): Promise<unknown> => new Promise((resolve) => child.once('error', resolve));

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
