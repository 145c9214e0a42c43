import { type ChildProcessByStdio, spawn } from 'node:child_process';
import type { Readable, Writable } from 'node:stream';
import { type Logger, messageOf } from '../../util/index.ts';
import { outputOnSuccess, runProgram, whyFailed } from '../run-program.ts';
import type { System } from '../system/system-interface.ts';
import { system } from '../system/this-system.ts';
import { nowMs } from '../machine-loop.ts';

/**
 * How long to wait after a failure. systemd refuses the lock for as long as nobody is logged in,
 * for example.
 */
const RETRY_MS = 600_000;
const REASON_CHARS_MAX = 500;
const TRIAL_MS_MAX = 10_000;

interface WakeLockOptions {
  readonly log: Logger;
  /** The program, with its arguments, that prevents sleep. By default it is that of this system. */
  readonly words?: System['keepAwakeCommand'];
  readonly path?: string | undefined;
  readonly nowMs?: () => number;
}

export class WakeLock {
  readonly #options: Required<WakeLockOptions>;
  #child: ChildProcessByStdio<Writable, null, Readable> | null = null;
  #notBeforeMs = Number.NEGATIVE_INFINITY;

  constructor(options: WakeLockOptions) {
    this.#options = {
      words: system.keepAwakeCommand,
      path: process.env['PATH'],
      nowMs,
      ...options,
    };
  }

  /**
   * Starts or ends the program that keeps this machine awake. After a failure it starts none for
   * RETRY_MS.
   */
  keepAwake(isWanted: boolean): void {
    if (!isWanted) {
      this.#child?.stdin.destroy();
      this.#child?.stderr.destroy();
      this.#child = null;
    } else if (this.#child === null && this.#options.nowMs() >= this.#notBeforeMs) {
      this.#start();
    }
  }

  /** Takes the lock for a moment. If that works, the next job need not wait out an earlier failure. */
  async whyRefused(): Promise<string | null> {
    const { words, path } = this.#options;
    const [file, ...args] = [...words, 'true'];
    const env = { PATH: path };
    const end = await runProgram({ file, args, env, timeoutMs: TRIAL_MS_MAX, isUrgent: true });
    if (outputOnSuccess(end) === null) return whyFailed(file, end);

    this.#notBeforeMs = Number.NEGATIVE_INFINITY;
    return null;
  }

  #start(): void {
    const { words, path } = this.#options;
    // `cat` exits when its stdin closes, which also happens if this process dies.
    const [program, ...args] = [...words, 'cat'];
    const child = spawn(program, args, {
      cwd: '/',
      env: { PATH: path },
      stdio: ['pipe', 'ignore', 'pipe'],
    });
    this.#child = child;

    let errorText = '';
    child.stderr.on('data', (chunk: Buffer) => {
      errorText = `${errorText}${chunk}`.slice(0, REASON_CHARS_MAX);
    });

    const onEnded = (why: string): void => {
      if (this.#child === child) this.#onFailure(program, why);
    };
    child.stdin.on('error', (error) => onEnded(messageOf(error)));
    child.once('error', (error) => onEnded(messageOf(error)));
    child.once('close', (code, signal) =>
      onEnded(errorText.trim() || `it ended with ${code ?? signal}`),
    );
    child.unref();
  }

  #onFailure(program: string, why: string): void {
    this.#child = null;
    const isFirstFailure = this.#notBeforeMs === Number.NEGATIVE_INFINITY;
    if (isFirstFailure)
      this.#options.log.warn('this machine may fall asleep while it runs jobs of other nodes', {
        program,
        why,
      });
    this.#notBeforeMs = this.#options.nowMs() + RETRY_MS;
  }
}
