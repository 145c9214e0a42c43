// Runs the programs of a caught call that stay on this machine, as children of the process that
// handles the call.
import { type ChildProcess, spawn, type StdioOptions } from 'node:child_process';
import { droppedByShell, messageOf, MIB, systemCodeOf, wrapInShell } from '../../util/index.ts';
import type { StopSignal } from '../../client/types.ts';
import { type Inheritance, INHERITS_NOTHING, linesForChild } from './inheritance.ts';
import type { Write } from './part-jobs.ts';
import {
  type Answer,
  CannotSplit,
  type ProgramOptions,
  type RunnerCall,
  type ThisMachine,
} from './test-runner.ts';
import { signalExitCode, waitForSharedSignal } from '../../platform/shared-signals.ts';

const ANSWER_BYTES_MAX = 256 * MIB;
/** As a shell ends when it does not find a program, and when it can't start one. */
const EXIT_NOT_FOUND = 127;
const EXIT_NOT_STARTED = 126;

/** Where a call's own output goes. */
export interface CallStreams {
  readonly write: Write;
  readonly announce: (notice: string) => void;
  /** Shows one line of progress at a terminal. Null removes it. */
  readonly showProgress: (line: string | null) => void;
}

export class ChildPrograms implements ThisMachine {
  readonly scratch: string;
  readonly inheritance: Inheritance;
  readonly #call: RunnerCall;
  readonly #streams: CallStreams;
  readonly #running = new Set<ChildProcess>();
  #stoppedBy: StopSignal | null = null;

  constructor(
    call: RunnerCall,
    scratch: string,
    streams: CallStreams,
    inheritance = INHERITS_NOTHING,
  ) {
    this.scratch = scratch;
    this.inheritance = inheritance;
    this.#call = call;
    this.#streams = streams;
  }

  /**
   * Starts no more programs, and passes the signal on. Ctrl-C reaches the whole process group by
   * itself.
   */
  stop(signal: StopSignal): void {
    this.#stoppedBy ??= signal;
    if (signal !== 'SIGINT') for (const child of this.#running) child.kill(signal);
  }

  /** @throws CannotSplit if the program prints more than ANSWER_BYTES_MAX */
  async ask(argv: readonly string[], options: ProgramOptions = {}): Promise<Answer> {
    const printed = { stdout: new Array<Buffer>(), stderr: new Array<Buffer>() };
    let bytes = 0;
    const { exitCode, fault } = await this.#run(
      argv,
      options,
      ['ignore', 'pipe', 'pipe'],
      (child) => {
        for (const stream of ['stdout', 'stderr'] as const) {
          child[stream]?.on('data', (chunk: Buffer) => {
            bytes += chunk.length;
            if (bytes <= ANSWER_BYTES_MAX) printed[stream].push(chunk);
          });
        }
      },
    );
    if (bytes > ANSWER_BYTES_MAX)
      throw new CannotSplit(`${argv[0]} prints more than ${ANSWER_BYTES_MAX / MIB} MiB`);
    const stderr = fault ?? Buffer.concat(printed.stderr).toString();
    return { exitCode, stdout: Buffer.concat(printed.stdout).toString(), stderr };
  }

  async show(argv: readonly string[], options: ProgramOptions = {}): Promise<number> {
    this.#streams.showProgress(null);
    const open = [0, 1, 2, ...this.inheritance.descriptors];
    const stdio = Array.from({ length: Math.max(...open) + 1 }, (_, fd) =>
      open.includes(fd) ? fd : 'ignore',
    );
    const { exitCode, fault } = await this.#run(argv, options, stdio);
    if (fault !== null) this.announce(fault);
    return exitCode;
  }

  async write(stream: 'stdout' | 'stderr', text: string): Promise<void> {
    await this.#streams.write(stream, Buffer.from(text));
  }

  announce(notice: string): void {
    this.#streams.announce(notice);
  }

  #run(
    argv: readonly string[],
    { env: own, cwd = this.#call.cwd }: ProgramOptions,
    stdio: StdioOptions,
    onStart?: (child: ChildProcess) => void,
  ): Promise<{ readonly exitCode: number; readonly fault: string | null }> {
    if (this.#stoppedBy !== null)
      return Promise.resolve({ exitCode: signalExitCode(this.#stoppedBy), fault: null });

    const env = { ...this.#call.env, ...own };
    const last = linesForChild(this.inheritance);
    const [program = '', ...args] =
      last.length === 0
        ? argv
        : wrapInShell({ kind: 'argv', argv: [...argv] }, { last, carried: droppedByShell(env) });

    return new Promise((resolve) => {
      const child = spawn(program, args, { cwd, env, stdio });
      this.#running.add(child);
      onStart?.(child);
      child.once('error', (error) => {
        const exitCode = systemCodeOf(error) === 'ENOENT' ? EXIT_NOT_FOUND : EXIT_NOT_STARTED;
        resolve({ exitCode, fault: `${program} can't be started: ${messageOf(error)}` });
      });
      child.once('close', (code, signal) => {
        this.#running.delete(child);
        const exitCode = code ?? signalExitCode(signal ?? '');
        const waited = waitForSharedSignal({ exitCode }, () => this.#stoppedBy !== null);
        resolve(waited.then(() => ({ exitCode, fault: null })));
      });
    });
  }
}
