import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { setPriority } from 'node:os';
import type { Readable } from 'node:stream';
import { messageOf, systemCodeOf } from '../util/index.ts';
import { signalGroup } from './signals.ts';
import { deadline } from './pause.ts';

export type AccountIds = Readonly<Record<'uid' | 'gid', number>>;

/** A program that meshwork runs for itself: git, a tool that tells its version, a login shell. */
export interface Program {
  readonly file: string;
  readonly args: readonly string[];
  readonly argv0?: string;
  /** The whole environment. Nothing is inherited, because the daemon's own holds secrets. */
  readonly env: Readonly<NodeJS.ProcessEnv>;
  readonly cwd?: string;
  readonly timeoutMs: number;
  readonly outputBytesMax?: number;
  /** True if a person or a job waits for the program, so that its priority is not lowered. */
  readonly isUrgent?: boolean;
  /** Aborting this signal ends the program as a timeout does. */
  readonly signal?: AbortSignal;
  readonly user?: AccountIds | null | undefined;
}

export type ProgramEnd =
  | {
      readonly kind: 'exited';
      readonly code: number | null;
      readonly stdout: Buffer;
      readonly stderr: Buffer;
    }
  | { readonly kind: 'timeout' | 'too_much_output' }
  | { readonly kind: 'not_started'; readonly message: string };

const OUTPUT_BYTES_MAX = 64 * 1024;
/**
 * Processes that the program left running may hold its pipes open. This is how long they may do so
 * after its exit.
 */
const DRAIN_MS = 200;
/**
 * Time between SIGTERM and SIGKILL. A login profile that is killed at once leaves locks behind,
 * pyenv's for good.
 */
const TERM_GRACE_MS = 1000;
const NICENESS = 10;

/**
 * Runs a program with an empty stdin and, unless it `isUrgent`, low priority. Ends all processes
 * left in its process group. Never throws. With execa, each start of a daemon would take 30 ms more
 * (measured).
 */
export async function runProgram(program: Program): Promise<ProgramEnd> {
  if (program.signal?.aborted === true) return { kind: 'timeout' };
  const { file, args, argv0 = file, env, cwd = '/', user } = program;
  const options = { argv0, env, cwd, detached: true, uid: user?.uid, gid: user?.gid };
  let child: ChildProcessByStdio<null, Readable, Readable>;
  try {
    child = spawn(file, args, { ...options, stdio: ['ignore', 'pipe', 'pipe'] });
  } catch (error) {
    return { kind: 'not_started', message: messageOf(error) };
  }

  const { pid, stdout, stderr } = child;
  if (pid === undefined) {
    const [error]: unknown[] = await once(child, 'error');
    // The system reports ENOENT both for a missing program and for a missing folder.
    const isCwdMissing = systemCodeOf(error) === 'ENOENT' && !existsSync(cwd);
    return {
      kind: 'not_started',
      message: isCwdMissing ? `there is no folder ${cwd}` : messageOf(error),
    };
  }
  if (program.isUrgent !== true) lowerPriority(pid);
  const closePipes = (): void => {
    stdout.destroy();
    stderr.destroy();
  };

  let limitHit = null as 'timeout' | 'too_much_output' | null;
  const { promise: ended, resolve: onEnded } = Promise.withResolvers<void>();
  const stop = (why: 'timeout' | 'too_much_output'): void => {
    const hasExited = child.exitCode !== null || child.signalCode !== null;
    if (limitHit !== null || hasExited) return;
    limitHit = why;
    clearTimeout(timer);
    signalGroup(pid, 'SIGTERM');
    timer = setTimeout(onEnded, TERM_GRACE_MS);
  };
  const stopAsTimeout = (): void => stop('timeout');
  // First the time limit; later the grace after SIGTERM, or the wait for the pipes after an exit.
  let timer = deadline(stopAsTimeout, program.timeoutMs);
  child.on('close', () => onEnded());
  child.on('exit', () => {
    if (limitHit !== null) return;
    clearTimeout(timer);
    timer = deadline(closePipes, DRAIN_MS);
  });

  const bytesMax = program.outputBytesMax ?? OUTPUT_BYTES_MAX;
  const outputs = [stdout, stderr].map((pipe) =>
    collectOutput(pipe, bytesMax, () => stop('too_much_output')),
  );
  program.signal?.addEventListener('abort', stopAsTimeout);

  await ended;
  program.signal?.removeEventListener('abort', stopAsTimeout);
  clearTimeout(timer);
  signalGroup(pid, 'SIGKILL');
  closePipes();

  if (limitHit !== null) return { kind: limitHit };
  const [stdoutBytes = null, stderrBytes = null] = outputs.map((getBytes) => getBytes());
  if (stdoutBytes === null || stderrBytes === null) return { kind: 'too_much_output' };
  return { kind: 'exited', code: child.exitCode, stdout: stdoutBytes, stderr: stderrBytes };
}

/**
 * Reads a pipe, and closes it beyond `bytesMax`.
 * @returns a function that gives the bytes, or null if too many
 */
function collectOutput(
  pipe: Readable,
  bytesMax: number,
  onOverflow: () => void,
): () => Buffer | null {
  const chunks: Buffer[] = [];
  let size = 0;
  pipe.on('data', (chunk: Buffer) => {
    size += chunk.byteLength;
    if (size <= bytesMax) return void chunks.push(chunk);
    pipe.destroy();
    onOverflow();
  });
  // A read error ends the output, and the program notices at its next write.
  pipe.on('error', () => pipe.destroy());
  return () => (size > bytesMax ? null : Buffer.concat(chunks));
}

/** What a program wrote to stdout; null unless it exited with 0. */
export const outputOnSuccess = (end: ProgramEnd): string | null =>
  end.kind === 'exited' && end.code === 0 ? end.stdout.toString('utf8') : null;

/** Why a program has failed: in its own words, if it has written any to stderr. */
export function whyFailed(name: string, end: ProgramEnd): string {
  if (end.kind === 'not_started') return `${name} cannot be started: ${end.message}`;
  if (end.kind !== 'exited')
    return `${name} ${end.kind === 'timeout' ? 'took too long' : 'printed too much'}`;
  const said = end.stderr.toString().trim().replaceAll('\n', ' ');
  return said || `${name} ended with ${end.code ?? 'a signal'}`;
}

/** Like `whyFailed`, but null if the program has succeeded. */
export const failureOf = (name: string, end: ProgramEnd): string | null =>
  outputOnSuccess(end) === null ? whyFailed(name, end) : null;

export const outputOf = (program: Program): Promise<string | null> =>
  runProgram(program).then(outputOnSuccess);

/**
 * Lowers a program's scheduling priority. Does nothing if the program has ended, or if the system
 * forbids it.
 */
function lowerPriority(pid: number): void {
  try {
    setPriority(pid, NICENESS);
  } catch (error) {
    // `os.setPriority` puts the error code into `info`. ESRCH: the program has ended. Others: it
    // may not be changed.
    const { info } = error as NodeJS.ErrnoException & { readonly info?: unknown };
    if (!['ESRCH', 'EACCES', 'EPERM'].includes(systemCodeOf(info))) throw error;
  }
}
