import { chownSync, constants, openSync, writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import { constants as osConstants } from 'node:os';
import { Readable, Writable } from 'node:stream';
import { type Logger, systemCodeOf, tryOrWarn } from '../util/index.ts';
import type { TerminalSize } from '../protocol/job-spec.ts';
import type { RunnerRun } from '../protocol/runner.ts';
import { closeQuietly } from './pipe-pool.ts';
import { libraryPath } from '../platform/libraries.ts';
import { isIdInUse } from '../platform/signals.ts';
import { failed } from './program-search.ts';
import { type Exit, type Spawned, startFailure } from './spawn.ts';
import { type StartRequest, describeLaunch } from './launch-description.ts';

/**
 * The part of the library node-pty used here. Without an encoding it delivers bytes, despite its
 * types.
 */
interface Library {
  spawn(file: string, args: string[], options: object): Terminal;
}

interface Terminal {
  readonly pid: number;
  /**
   * The terminal's path, such as /dev/pts/3. The library's types omit this field and the next two.
   */
  readonly ptsName?: string;
  /**
   * The master side of the terminal, non-blocking. It is closed as soon as `_socket` is destroyed.
   */
  readonly fd?: number;
  readonly _socket?: Readable;
  onData(listener: (chunk: string | Uint8Array) => void): unknown;
  onExit(
    listener: (exit: { readonly exitCode: number; readonly signal?: number }) => void,
  ): unknown;
  resize(columns: number, rows: number): void;
  pause(): void;
  resume(): void;
  kill(signal: string): void;
}

/** If a signal has two names, as SIGABRT and SIGIOT, the first is the usual one. */
const signalName = (number: number): string =>
  Object.entries(osConstants.signals).find(([, each]) => each === number)?.[0] ?? `SIG${number}`;
const NO_TERMINALS =
  'this node has no pseudo-terminals: the library node-pty does not load here. Nothing was run.';
/**
 * At this much unread output, reading pauses. The limit is high because output is lost on an exit
 * while paused.
 */
const READ_AHEAD_BYTES = 1024 * 1024;
/**
 * The library reports an exit only once no process holds the terminal. So this code polls, ever
 * less often.
 */
const POLL_MS_MIN = 4;
const POLL_MS_MAX = 50;
const POLL_SHARE_OF_AGE = 0.05;
/**
 * After the exit, the last output is still on its way. It is complete when nothing has come for
 * this long.
 */
const SILENT_MS = 10;
/**
 * A background process may go on writing to the terminal. After this many checks it is no longer
 * waited for.
 */
const POLLS_AFTER_EXIT_MAX = 50;
const DEFAULT_TERM = 'xterm-256color';
const END_OF_INPUT = Buffer.from([4]);
/** If a terminal's input buffer is full, the write is retried after this long. */
const FULL_RETRY_MS = 2;

/**
 * Starts a command on its own pseudo-terminal, as `spawnCommand` does with pipes. All output is
 * stdout.
 */
export async function spawnTerminal(
  start: StartRequest,
  size: TerminalSize,
  log: Logger,
): Promise<Spawned> {
  const { order } = start;
  const library = loadLibrary(log);
  if (library === null) return failed(NO_TERMINALS);
  const launch = await describeLaunch(start, 'terminal');
  if ('kind' in launch) return launch;
  const { file, args, cwd, env } = launch;
  const screen = { name: env['TERM'] ?? DEFAULT_TERM, cols: size.columns, rows: size.rows };
  try {
    const options = { ...screen, cwd, env: withoutGpgTty(env), encoding: null };
    const terminal = launch.around(() => library.spawn(file, [...args], options));
    const held = holdOpen(terminal, log);
    const { pid, ptsName } = terminal;
    const { user } = order;
    // The job's user must be able to open the terminal by its name, which is known only a moment
    // after the start.
    if (user !== null && process.geteuid?.() === 0 && ptsName !== undefined)
      tryOrWarn(log, 'cannot give a terminal to its user', { pid }, () =>
        chownSync(ptsName, user.uid, user.gid),
      );
    return wrapTerminal(terminal, held, log);
  } catch (error) {
    return startFailure(error, order);
  }
}

/**
 * GPG_TTY names the submitter's terminal. Without it, GnuPG asks for a passphrase on the command's
 * own terminal.
 */
const withoutGpgTty = (env: RunnerRun['env']): RunnerRun['env'] =>
  Object.fromEntries(Object.entries(env).filter(([name]) => name !== 'GPG_TTY'));

function loadLibrary(log: Logger): Library | null {
  const load = (): Library => createRequire(import.meta.url)(libraryPath('node-pty')) as Library;
  return tryOrWarn(log, 'there are no pseudo-terminals', {}, load) ?? null;
}

/**
 * Opens the terminal's slave side. While no process has it open, node-pty loses output (measured:
 * up to 14 KiB).
 */
function holdOpen({ pid, ptsName }: Terminal, log: Logger): number | null {
  if (ptsName === undefined) return null;
  // The command may have exited already.
  const open = (): number => openSync(ptsName, constants.O_RDWR | constants.O_NOCTTY);
  return tryOrWarn(log, 'cannot hold a terminal', { pid }, open) ?? null;
}

/**
 * Finds out when the command exits, which the library reports too late. `onSilent` follows its last
 * output.
 */
function watchExit(terminal: Terminal, chunksRead: () => number, onSilent: () => void) {
  const startMs = performance.now();
  let hasExited = false;
  let chunksBefore = 0;
  let pollsLeft = POLLS_AFTER_EXIT_MAX;
  const poll = (): void => {
    const isSilent = chunksRead() === chunksBefore;
    chunksBefore = chunksRead();
    if (hasExited) {
      pollsLeft -= 1;
      if (isSilent || pollsLeft === 0) return onSilent();
    } else if (!isIdInUse(terminal.pid)) {
      // A thread of the library reaps the command at once, so its pid is free.
      hasExited = true;
      // Little output can be left, but it would be lost if nobody read it now.
      terminal.resume();
    }
    const shareMs = (performance.now() - startMs) * POLL_SHARE_OF_AGE;
    timer = setTimeout(
      poll,
      hasExited ? SILENT_MS : Math.min(POLL_MS_MAX, Math.max(POLL_MS_MIN, shareMs)),
    );
  };
  let timer = setTimeout(poll, POLL_MS_MIN);
  return { hasExited: () => hasExited, stop: () => clearTimeout(timer) };
}

/**
 * Types bytes at a terminal. The library's own `write` spins while the terminal is full, and goes
 * on after it was closed, when its descriptor may be that of another job's terminal or log.
 */
function writeInput(terminal: Terminal, bytes: Uint8Array, done: (error?: Error) => void): void {
  const { fd, _socket: socket } = terminal;
  if (fd === undefined || socket?.destroyed !== false) return done();
  let rest = bytes;
  try {
    while (rest.length > 0) rest = rest.subarray(writeSync(fd, rest));
  } catch (error) {
    if (systemCodeOf(error) === 'EAGAIN')
      return void setTimeout(() => writeInput(terminal, rest, done), FULL_RETRY_MS);
    // EIO says that no process has the terminal any more.
    if (systemCodeOf(error) !== 'EIO') return done(error as Error);
  }
  done();
}

/**
 * Wraps a terminal as the streams and the exit of a command.
 * @param heldFd from `holdOpen`; closed after the exit
 */
function wrapTerminal(terminal: Terminal, heldFd: number | null, log: Logger): Spawned {
  let isOver = false;
  let chunks = 0;
  const release = (): void => {
    watch.stop();
    if (heldFd !== null) closeQuietly(heldFd, log);
    heldFd = null;
  };
  const watch = watchExit(terminal, () => chunks, release);
  if (heldFd === null) watch.stop();
  const stdout = new Readable({
    highWaterMark: READ_AHEAD_BYTES,
    read: () => terminal.resume(),
    destroy: (error, done) => {
      // Closing the terminal sends SIGHUP to the command.
      if (!isOver) terminal.kill('SIGHUP');
      done(error);
    },
  });
  const exited = new Promise<Exit>((resolve) => {
    terminal.onData((chunk) => {
      chunks += 1;
      if (!stdout.destroyed && !stdout.push(Buffer.from(chunk)) && !watch.hasExited())
        terminal.pause();
    });
    // Called after the last output, up to 200 ms late if other processes hold the terminal.
    terminal.onExit(({ exitCode, signal }) => {
      isOver = true;
      release();
      if (!stdout.destroyed) stdout.push(null);
      resolve(
        signal ? { code: null, signal: signalName(signal) } : { code: exitCode, signal: null },
      );
    });
  });
  let isClosed = false;
  const stdin: Writable = new Writable({
    write: (chunk: Uint8Array, _encoding, done) => {
      stdin.emit('typed', chunk);
      writeInput(terminal, chunk, done);
    },
    destroy: (error, done) => {
      if (isClosed) return done(error);
      isClosed = true;
      writeInput(terminal, END_OF_INPUT, () => done(error));
    },
  });
  const resize = ({ columns, rows }: TerminalSize): void => {
    if (!isOver)
      tryOrWarn(log, 'cannot resize a terminal', { pid: terminal.pid }, () =>
        terminal.resize(columns, rows),
      );
  };
  return {
    kind: 'spawned',
    pid: terminal.pid,
    exited,
    stdin,
    stdout,
    stderr: null,
    resize,
    device: terminal.ptsName,
  };
}
