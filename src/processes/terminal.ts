import { chownSync, constants, openSync, writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import { constants as osConstants } from 'node:os';
import { Readable, Writable } from 'node:stream';
import { type Logger, systemCodeOf, tryOrWarn } from '../util/index.ts';
import type { TerminalSize } from '../protocol/jobs/job-spec.ts';
import type { RunnerRun } from '../protocol/runner.ts';
import { closeQuietly } from './pipe-pool.ts';
import { libraryPath } from '../platform/libraries.ts';
import { isIdInUse } from '../platform/signals.ts';
import { failed, isNotStarted } from './program-search.ts';
import { type Exit, type Spawned, type SpawnedProcess, startFailure } from './spawn.ts';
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
  const library = loadLibrary(log);
  if (library === null) return failed(NO_TERMINALS);
  const launch = await describeLaunch(start, 'terminal');
  if (isNotStarted(launch)) return launch;

  const { file, args, cwd, env } = launch;
  const screen = { name: env['TERM'] ?? DEFAULT_TERM, cols: size.columns, rows: size.rows };
  const options = { ...screen, cwd, env: withoutGpgTty(env), encoding: null };
  try {
    const terminal = launch.wrapFork(() => library.spawn(file, [...args], options));
    const heldFd = holdOpen(terminal, log);
    giveToUser(terminal, start.order, log);
    return new TerminalProcess(terminal, heldFd, log);
  } catch (error) {
    return startFailure(error, start.order);
  }
}

/**
 * The job's user must be able to open the terminal by its name, which is known only a moment after
 * the start.
 */
function giveToUser({ pid, ptsName }: Terminal, { user }: RunnerRun, log: Logger): void {
  if (user === null || process.geteuid?.() !== 0 || ptsName === undefined) return;
  tryOrWarn(log, 'cannot give a terminal to its user', { pid }, () =>
    chownSync(ptsName, user.uid, user.gid),
  );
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

/** The stdin of a command on a terminal. Closing it types Ctrl-D. */
function keyboardOf(terminal: Terminal): Writable {
  let isClosed = false;
  const keyboard: Writable = new Writable({
    write: (chunk: Uint8Array, _encoding, done) => {
      keyboard.emit('typed', chunk);
      writeInput(terminal, chunk, done);
    },
    destroy: (error, done) => {
      if (isClosed) return done(error);
      isClosed = true;
      writeInput(terminal, END_OF_INPUT, () => done(error));
    },
  });
  return keyboard;
}

/**
 * A command on a terminal. It ends in three steps: its process exits, its last output comes and this
 * process lets go of the terminal, and then the library reports the exit.
 */
class TerminalProcess implements SpawnedProcess {
  readonly kind = 'spawned';
  readonly pid: number;
  readonly device: string | undefined;
  readonly exited: Promise<Exit>;
  readonly stdin: Writable;
  readonly stdout: Readable;
  readonly stderr = null;
  readonly #terminal: Terminal;
  readonly #log: Logger;
  readonly #startMs = performance.now();
  #heldFd: number | null;
  #pollTimer: NodeJS.Timeout | undefined;
  #hasOutputSincePoll = false;
  #hasExited = false;
  #isExitReported = false;

  /** @param heldFd from `holdOpen`; closed after the exit */
  constructor(terminal: Terminal, heldFd: number | null, log: Logger) {
    this.pid = terminal.pid;
    this.device = terminal.ptsName;
    this.#terminal = terminal;
    this.#heldFd = heldFd;
    this.#log = log;

    this.stdin = keyboardOf(terminal);
    this.stdout = new Readable({
      highWaterMark: READ_AHEAD_BYTES,
      read: () => terminal.resume(),
      destroy: (error, done) => {
        // Closing the terminal sends SIGHUP to the command.
        if (!this.#isExitReported) terminal.kill('SIGHUP');
        done(error);
      },
    });

    if (heldFd !== null) this.#pollTimer = setTimeout(() => this.#pollForExit(), POLL_MS_MIN);
    terminal.onData((chunk) => this.#onOutput(chunk));
    this.exited = new Promise((resolve) => {
      terminal.onExit(({ exitCode, signal }) => {
        this.#onExitReported();
        resolve(
          signal ? { code: null, signal: signalName(signal) } : { code: exitCode, signal: null },
        );
      });
    });
  }

  readonly resize = ({ columns, rows }: TerminalSize): void => {
    if (this.#isExitReported) return;
    tryOrWarn(this.#log, 'cannot resize a terminal', { pid: this.pid }, () =>
      this.#terminal.resize(columns, rows),
    );
  };

  #onOutput(chunk: string | Uint8Array): void {
    this.#hasOutputSincePoll = true;
    if (this.stdout.destroyed) return;
    const wantsMore = this.stdout.push(Buffer.from(chunk));
    if (!wantsMore && !this.#hasExited) this.#terminal.pause();
  }

  #pollForExit(): void {
    this.#hasOutputSincePoll = false;
    // A thread of the library reaps the command at once, so its pid is free after the exit.
    if (isIdInUse(this.pid)) {
      const shareMs = (performance.now() - this.#startMs) * POLL_SHARE_OF_AGE;
      const pauseMs = Math.min(POLL_MS_MAX, Math.max(POLL_MS_MIN, shareMs));
      this.#pollTimer = setTimeout(() => this.#pollForExit(), pauseMs);
      return;
    }

    this.#hasExited = true;
    // Little output can be left, but it would be lost if nobody read it now.
    this.#terminal.resume();
    this.#closeHeldFdOnceSilent(POLLS_AFTER_EXIT_MAX);
  }

  #closeHeldFdOnceSilent(pollsLeft: number): void {
    this.#pollTimer = setTimeout(() => {
      if (!this.#hasOutputSincePoll || pollsLeft === 1) return this.#closeHeldFd();
      this.#hasOutputSincePoll = false;
      this.#closeHeldFdOnceSilent(pollsLeft - 1);
    }, SILENT_MS);
  }

  #closeHeldFd(): void {
    clearTimeout(this.#pollTimer);
    if (this.#heldFd !== null) closeQuietly(this.#heldFd, this.#log);
    this.#heldFd = null;
  }

  /** Called after the last output, up to 200 ms late if other processes hold the terminal. */
  #onExitReported(): void {
    this.#isExitReported = true;
    this.#closeHeldFd();
    if (!this.stdout.destroyed) this.stdout.push(null);
  }
}
