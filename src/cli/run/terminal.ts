import { spawnSync } from 'node:child_process';
import { PassThrough } from 'node:stream';
import { isatty } from 'node:tty';
import { KeyedQueue, MeshError, TerminalModes, hasCode, messageOf } from '../../util/index.ts';
import { isNullDevice } from '../../platform/shared-streams.ts';
import { system } from '../../platform/system/this-system.ts';
import { isIdInUse } from '../../platform/signals.ts';
import type { JobEvent, JobHandle, JobSpec, StopSignal, TerminalSize } from '../../client/types.ts';
import { agentSessionOf } from '../../client/job-spec.ts';
import type { JobOptions } from '../job-options.ts';
import { printControls, printError } from '../output/print.ts';
import { noteRawTerminal } from '../output/screen.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';
import { ownSttyWords } from './terminal-settings.ts';
import { type Steer, steerOrWarn } from '../attach/steering.ts';
import { Suspension } from '../attach/suspension.ts';
import { ReadDetector } from '../attach/read-detector.ts';
import { LEAVE_KEYS, watchLeaveKeys } from '../attach/leave-keys.ts';
import { CTRL_C_CANCELS } from './live-notices.ts';
import { CTRL_C, Presses, PRESSES_CANCEL, SilentInterrupts } from './silent-interrupts.ts';

const CELLS_MAX = 10_000;
const CTRL_Z = 0x1a;
const CTRL_BACKSLASH = 0x1c;
const FOREGROUND_POLL_MS = 200;
const BARE_LINE_FEED = /[^\r]\n/;

/**
 * By default a job gets a terminal if stdin, stdout and stderr are one, and this process is in the
 * foreground.
 */
export function getsTerminal({ tty, n: isWithoutStdin }: JobOptions, json: boolean): boolean {
  if (tty !== undefined) return tty;
  if (isWithoutStdin === true || json || isNullDevice(0)) return false;
  return (
    process.stdin.isTTY && process.stdout.isTTY && process.stderr.isTTY && system.isInForeground()
  );
}

/**
 * Whether a person has typed the command: it runs in the foreground of a terminal, and not for a
 * coding agent.
 */
export const isUserTyped = (): boolean =>
  (isatty(0) || isatty(2)) && agentSessionOf(process.env) === null && system.isInForeground();

export const terminalSize = (): TerminalSize => ({
  columns: cells(process.stdout.columns, 80),
  rows: cells(process.stdout.rows, 24),
});

export function withTerminal(spec: JobSpec, stty: string[] = ownSttyWords()): JobSpec {
  return {
    ...spec,
    terminal: terminalSize(),
    ...(stty.length === 0 ? {} : { context: { ...spec.context, stty } }),
  };
}

interface JobControls {
  readonly steer: Steer;
  readonly resize: (size: TerminalSize) => void;
  /**
   * Called after three quick Ctrl-C, or after one if the job is a check whose node is silent. If it
   * is null, Ctrl-C only goes to the job.
   */
  readonly cancel: ((signal: StopSignal) => void) | null;
  /** Called when the user types LEAVE_KEYS. If it is null, those keys go to the job. */
  readonly leave: (() => void) | null;
}

/**
 * The user's terminal as a job uses it. While the command waits for a node, Ctrl-C ends the wait.
 * Once it runs and reads keys (see `ReadDetector`), the terminal is in raw mode, so that the
 * command gets every key, Ctrl-C too. In the end that mode is always reset. While this process is
 * stopped or in the background, the terminal is the shell's.
 */
export class JobTerminal {
  /** Whether the user has cancelled the job by Ctrl-C. */
  hasEndedJob = false;
  readonly keys = new PassThrough();
  readonly stty = ownSttyWords();
  readonly #isShell: boolean;
  /** Whether keys are left unread until the command wants some. */
  readonly #defersInput: boolean;
  /** Watches for the command's first read of its terminal; null once this process reads keys. */
  #readDetector: ReadDetector | null = null;
  readonly #outputQueue = new KeyedQueue();
  #isRunning = false;
  #lastShownChar = '';
  #job: JobControls | null = null;
  #suspension: Suspension | null = null;
  /** Forwards keys, except those by which the user leaves the job; null if it can't be left. */
  #forwardUnlessLeaving: ((keys: Uint8Array) => void) | null = null;
  #modes = new TerminalModes();
  /** Whether the terminal is to be raw whenever this process has it. */
  #wantsRaw = false;
  #isRaw = false;
  /** Whether the user's shell has the terminal, since this process is stopped or in the background. */
  #isGivenBack = false;
  #foregroundPoll: NodeJS.Timeout | undefined;
  readonly #presses = new Presses();
  readonly #silentInterrupts = new SilentInterrupts(() => this.#endJob('SIGINT'));

  private constructor({ isShell, tty, shim }: JobOptions) {
    this.#isShell = isShell === true;
    // Until keys are read, Ctrl-C signals the whole process group. A script that calls `run` must
    // not get that signal.
    const maySignalGroup = shim === true || leadsProcessGroup();
    const hasUsualSignalKeys = !this.stty.includes('intr') && !this.stty.includes('quit');
    this.#defersInput = !this.#isShell && tty !== true && maySignalGroup && hasUsualSignalKeys;
  }

  /** @throws MeshError `bad_argument` if stdin or stdout is no terminal */
  static open(options: JobOptions): JobTerminal {
    const withoutTerminal = (['stdin', 'stdout'] as const).filter((name) => !process[name].isTTY);
    if (withoutTerminal.length === 0) return new JobTerminal(options);

    const verbPhrase = withoutTerminal.length === 1 ? 'is none' : 'are none';
    const text = `--tty needs a terminal, and ${withoutTerminal.join(' and ')} here ${verbPhrase}; nothing was run: leave --tty out`;
    throw new MeshError('bad_argument', text);
  }

  /** Whether Ctrl-C went to the command as a key, so that no process here got a SIGINT. */
  get hasForwardedCtrlC(): boolean {
    return this.#readDetector === null && this.#presses.hasAny;
  }

  readonly wayOut = (): string | null => {
    // Until the job runs, the terminal is not raw, and LEAVE_KEYS are not read.
    if (this.#job?.leave != null && this.#wantsRaw) return `${LEAVE_KEYS} leaves it running`;
    return this.#silentInterrupts.needsPresses ? PRESSES_CANCEL : CTRL_C_CANCELS(true);
  };

  /**
   * Call this before the job runs. The job then gets each new size of the terminal, and is stopped
   * at Ctrl-Z.
   */
  attachTo(job: JobControls): void {
    this.#job = job;
    this.#suspension = new Suspension(job.steer, this);
    const holdsCtrlP = !this.#isShell;
    this.#forwardUnlessLeaving =
      job.leave === null ? null : watchLeaveKeys(this.#forward, job.leave, holdsCtrlP);
    this.keys.on('drain', this.#resumeInput);

    if (this.#defersInput && job.leave === null)
      this.#readDetector = new ReadDetector(job.steer, () => this.#startInput());
    if (this.#readDetector !== null) process.stdin.pause();

    process.stdin
      .on('data', this.#onTyped)
      .on('end', this.#onStdinClosed)
      .on('error', this.#onStdinClosed);
    process.on('SIGQUIT', this.#onQuit);
    process.stdout.on('resize', this.#onResize);
    process.on('SIGCONT', this.onContinue);
    process.on('exit', this.#restore);

    if (!system.isInForeground()) this.onContinue();
  }

  /** Joins a running program that has set these terminal modes, and has it redraw the screen. */
  joinRunning(modes: readonly string[]): void {
    this.#modes = new TerminalModes(modes);
    this.#requestRaw(true);
    if (!this.#isGivenBack) this.#redraw();
  }

  /**
   * Sends keys to the command only while it runs: before and after that, Ctrl-C may end the job.
   */
  onEvent(event: JobEvent): void {
    if (event.kind !== 'state') return;
    this.#setRunning(event.state === 'running' && event.node !== null);
    this.#silentInterrupts.onEvent(event);
    this.#holdOrSendKeys();
  }

  #holdOrSendKeys(): void {
    // A Ctrl-C that has ended the job stays held, or the command would be interrupted twice.
    if (this.#job?.cancel == null || this.hasEndedJob) return;
    if (!this.#silentInterrupts.holdsKeys) this.keys.uncork();
    else if (this.keys.writableCorked === 0) this.keys.cork();
  }

  /**
   * Handles a signal caused by a key or a closed window.
   * @returns false if the caller should end the job instead
   */
  readonly handleSignal = (signal: StopSignal): boolean => {
    if (signal === 'SIGINT') return this.#typeSignalKey(CTRL_C);
    if (signal !== 'SIGHUP' || !this.#isShell) return false;

    this.#onStdinClosed();
    return true;
  };

  /**
   * Shows the command's output by calling `write`. Output counts as proof that the command runs,
   * since it may precede the `running` event: an editor's first bytes may query the terminal, and
   * the reply must reach the editor.
   */
  showOutput(bytes: Uint8Array, write: (bytes: Uint8Array) => Promise<void>): Promise<void> {
    const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1');
    this.#setRunning(true);
    this.#silentInterrupts.onOutput();
    // Output that may be a prompt is delayed (see `ReadDetector`), and the queue keeps later output
    // from overtaking it.
    return this.#outputQueue.run('', () => this.#showNext(text, write));
  }

  async #showNext(text: string, write: (bytes: Uint8Array) => Promise<void>): Promise<void> {
    // Only a raw terminal can show a line feed without a carriage return.
    if (this.#readDetector !== null && BARE_LINE_FEED.test(this.#lastShownChar + text))
      this.#startInput();
    this.#lastShownChar = text.slice(-1);
    if (this.#readDetector !== null) await this.#readDetector.beforeOutput(text);

    // Nothing is awaited between noting the modes and writing them, or Ctrl-Z would reset modes
    // that are not set.
    this.#modes.read(text);
    // Unless it is raw, this terminal adds the carriage returns again.
    const shown = this.#readDetector === null ? text : text.replaceAll('\r\n', '\n');
    await write(Buffer.from(shown, 'latin1'));
  }

  /** Gives the terminal to the user's shell, as it was before the program changed it. */
  onStop(): void {
    if (!this.#isGivenBack) printControls(this.#modes.resetSequence);
    this.#isGivenBack = true;
    this.#requestRaw(this.#wantsRaw);
    process.stdin.pause();
  }

  /**
   * Takes the terminal again in the foreground. This polls, since `fg` after `bg` sends no signal.
   */
  readonly onContinue = (): void => {
    clearTimeout(this.#foregroundPoll);
    if (this.#job === null) return;

    if (system.isInForeground()) this.#takeTerminalAgain();
    else this.#waitForForeground();
  };

  #waitForForeground(): void {
    this.#isGivenBack = true;
    process.stdin.pause();
    this.#foregroundPoll = setTimeout(this.onContinue, FOREGROUND_POLL_MS).unref();
  }

  #takeTerminalAgain(): void {
    const wasGivenBack = this.#isGivenBack;
    this.#isGivenBack = false;

    // After a SIGSTOP the shell has changed the terminal's mode unknown to this process, so the
    // mode is set anew.
    this.#switchMode(false);
    this.#requestRaw(this.#wantsRaw);
    this.#resumeInput();

    // The window may have changed while its signals went to the shell.
    process.kill(process.pid, 'SIGWINCH');
    if (wasGivenBack && this.#modes.names.length > 0) this.#redraw();
    else this.#onResize();
  }

  /** Ends `attachTo`: restores the terminal's mode, removes all listeners and ends `keys`. */
  release(): void {
    const job = this.#job;
    if (job === null) return;

    // A program that is left running has not reset the modes of the terminal.
    if (job.leave !== null && this.#isRaw) printControls(this.#modes.resetSequence);
    this.#restore();

    this.#job = null;
    this.#suspension?.close();
    this.#silentInterrupts.stop();
    this.#readDetector?.stop();

    process.off('SIGQUIT', this.#onQuit);
    clearTimeout(this.#foregroundPoll);
    process.stdin
      .off('data', this.#onTyped)
      .off('end', this.#onStdinClosed)
      .off('error', this.#onStdinClosed)
      .pause();
    process.stdout.off('resize', this.#onResize);
    process.off('SIGCONT', this.onContinue);
    process.off('exit', this.#restore);
    this.keys.end();
  }

  #setRunning(isRunning: boolean): void {
    this.#isRunning = isRunning;
    if (isRunning) this.#readDetector?.start();
    this.#requestRaw(isRunning);
  }

  #startInput(): void {
    this.#readDetector?.stop();
    this.#readDetector = null;
    this.#requestRaw(this.#isRunning);
    this.#resumeInput();
  }

  /**
   * Sends the job the key that this terminal turned into a signal.
   * @returns false if no key was sent
   */
  #typeSignalKey(key: number): boolean {
    if (this.#readDetector === null || this.#job === null || !this.#isRunning || this.hasEndedJob)
      return false;

    // The job's terminal echoes the key, too. Its echo overwrites the one here.
    const echoesControlKeys = !this.stty.includes('-echo') && !this.stty.includes('-echoctl');
    if (echoesControlKeys) printControls('\b\b');
    this.#forward(Uint8Array.of(key));
    this.#countInterrupts(Uint8Array.of(key));
    return true;
  }

  readonly #onQuit = (): void => {
    if (!this.#typeSignalKey(CTRL_BACKSLASH)) process.exit(signalExitCode('SIGQUIT'));
  };

  #redraw(): void {
    printControls(this.#modes.setSequence);
    if (this.#job === null) return;
    const redraw = { act: 'resize', size: terminalSize(), redraw: true } as const;
    void steerOrWarn(this.#job.steer, redraw, 'the job has not got the size of this window');
  }

  #requestRaw(raw: boolean): void {
    this.#wantsRaw = raw && this.#job !== null && this.#readDetector === null && !this.hasEndedJob;
    this.#switchMode(this.#wantsRaw && !this.#isGivenBack);
  }

  #switchMode(raw: boolean): void {
    if (this.#isRaw === raw) return;
    this.#isRaw = raw;
    noteRawTerminal(raw);
    process.stdin.setRawMode(raw);
    // The job's terminal has already turned LF into CR LF as needed, so this one must not do it
    // again. Node.js leaves output processing on in raw mode, hence `stty`. Leaving raw mode
    // restores the earlier setting.
    if (raw) spawnSync('stty', ['-opost'], { stdio: ['inherit', 'ignore', 'ignore'] });
  }

  readonly #onTyped = (bytes: Uint8Array): void => {
    const forward = this.#forwardUnlessLeaving ?? this.#forward;
    forward(bytes);
    if (!this.#isRaw) return;

    if (bytes.includes(CTRL_Z) && !this.#isShell) void this.#suspension?.onKey();
    this.#countInterrupts(bytes);
  };

  #countInterrupts(bytes: Uint8Array): void {
    if (this.#job?.cancel == null) return;
    this.#silentInterrupts.onKeys(bytes);
    if (bytes.some((byte) => byte === CTRL_C && this.#presses.add())) this.#endJob('SIGTERM');
  }

  #endJob(signal: StopSignal): void {
    this.hasEndedJob = true;
    this.#job?.cancel?.(signal);
    // From now on Ctrl-C is a signal: another one ends this process, however long that node takes.
    this.#requestRaw(false);
  }

  readonly #forward = (bytes: Uint8Array): void => {
    if (this.keys.writable && !this.keys.write(bytes)) process.stdin.pause();
  };

  /**
   * Reads keys only in the foreground, since the system stops a process that reads its terminal in
   * the background.
   */
  readonly #resumeInput = (): void => {
    if (this.#job !== null && this.#readDetector === null && !this.#isGivenBack)
      process.stdin.resume();
  };

  /**
   * Stdin has closed. EOF would end a shell, so only this process exits; the daemon keeps the shell
   * for `attach`.
   */
  readonly #onStdinClosed = (): void => {
    if (!this.#isShell) return void this.keys.end();
    process.removeAllListeners('SIGHUP');
    process.kill(process.pid, 'SIGHUP');
  };

  readonly #onResize = (): void => this.#job?.resize(terminalSize());

  readonly #restore = (): void => this.#requestRaw(false);
}

/** True for a command that was typed at a shell, and false for one that a script calls. */
const leadsProcessGroup = (): boolean => isIdInUse(-process.pid);

/**
 * Clamps a terminal's width or height. A terminal that does not know its size reports 0; then
 * `unknown` is used.
 */
const cells = (count: number, unknown: number): number =>
  Math.min(CELLS_MAX, Math.max(1, Math.floor(count) || unknown));

/**
 * Lets the user's keys and shell control a job in the foreground.
 * @param terminal null if the command has pipes
 * @returns a function that ends this control, and that may be called more than once
 */
export function controlJob(
  job: JobHandle,
  terminal: JobTerminal | null,
  { isShell }: JobOptions,
): () => void {
  const steer: Steer = (steering) => job.steer(steering);
  if (terminal === null) {
    const suspension = new Suspension(steer, null);
    return () => suspension.close();
  }

  const leave = (): void =>
    void job.detach().catch((error: unknown) => {
      // `lost` is not reported here: either the job has ended first, or the job's result reports
      // the lost connection.
      if (!hasCode(error, 'lost')) printError(`the shell can't be left: ${messageOf(error)}`);
    });

  // In a shell, people press Ctrl-C again and again to end its command, not the shell.
  const cancel = (signal: StopSignal): void => job.cancel(signal);
  const waysOut = isShell === true ? { cancel: null, leave } : { cancel, leave: null };
  terminal.attachTo({ steer, resize: (size) => job.resize(size), ...waysOut });
  return () => terminal.release();
}
