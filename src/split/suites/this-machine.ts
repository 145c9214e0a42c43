// Runs the programs of a caught call that stay on this machine, as children of the process that
// handles the call.
import { type ChildProcess, type IOType, spawn, type StdioOptions } from 'node:child_process';
import type { Readable } from 'node:stream';
import type { StopSignal } from '../../client/types.ts';
import { signalExitCode, waitForSharedSignal } from '../../platform/shared-signals.ts';
import { droppedByShell, messageOf, MIB, systemCodeOf, wrapInShell } from '../../util/index.ts';
import type { Variables } from '../variables.ts';
import { type Inheritance, INHERITS_NOTHING, linesForChild } from './inheritance.ts';
import type { Write } from './parts/part-output.ts';
import {
  type Answer,
  CannotSplit,
  type ProgramOptions,
  type TestRunner,
  type TestRunnerCall,
  type ThisMachine,
} from './test-runner.ts';

const ANSWER_BYTES_MAX = 256 * MIB;
/** As a shell ends when it does not find a program, and when it can't start one. */
const EXIT_NOT_FOUND = 127;
const EXIT_NOT_STARTED = 126;

/** Where a call's own output goes. */
export interface CallStreams {
  readonly write: Write;
  /** Prints one line of meshwork's own at once, on stderr. */
  readonly announce: (notice: string) => void;
  /** Shows one line of progress at a terminal. Null removes it. */
  readonly showProgress: (line: string | null) => void;
}

export interface LocalCall {
  readonly testRunner: TestRunner;
  readonly call: TestRunnerCall;
  readonly here: ChildPrograms;
  readonly streams: CallStreams;
}

interface ProgramEnd {
  readonly exitCode: number;
  /** Why it could not be started; null if it was. */
  readonly fault: string | null;
}

export class ChildPrograms implements ThisMachine {
  readonly scratch: string;
  readonly inheritance: Inheritance;
  readonly #call: TestRunnerCall;
  readonly #streams: CallStreams;
  readonly #running = new Set<ChildProcess>();
  #stoppedBy: StopSignal | null = null;

  constructor(
    call: TestRunnerCall,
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

  get stoppedBy(): StopSignal | null {
    return this.#stoppedBy;
  }

  /** @throws CannotSplit if the program prints more than ANSWER_BYTES_MAX */
  async ask(argv: readonly string[], options: ProgramOptions = {}): Promise<Answer> {
    const printed = { stdout: new Array<Buffer>(), stderr: new Array<Buffer>() };
    let bytes = 0;
    const collectOutput = (child: ChildProcess): void => {
      for (const stream of ['stdout', 'stderr'] as const) {
        child[stream]?.on('data', (chunk: Buffer) => {
          bytes += chunk.length;
          if (bytes <= ANSWER_BYTES_MAX) printed[stream].push(chunk);
        });
      }
    };

    const end = await this.#run(argv, options, ['ignore', 'pipe', 'pipe'], collectOutput);
    if (bytes > ANSWER_BYTES_MAX)
      throw new CannotSplit(`${argv[0]} prints more than ${ANSWER_BYTES_MAX / MIB} MiB`);

    return {
      exitCode: end.exitCode,
      stdout: Buffer.concat(printed.stdout).toString(),
      stderr: end.fault ?? Buffer.concat(printed.stderr).toString(),
    };
  }

  async show(argv: readonly string[], options: ProgramOptions = {}): Promise<number> {
    this.#streams.showProgress(null);
    const { exitCode, fault } = await this.#run(argv, options, stdioWith(this.inheritance));
    if (fault !== null) this.#streams.announce(fault);
    return exitCode;
  }

  /** Like `show`, but the program's stdout goes to `read`. */
  async showThrough(
    argv: readonly string[],
    read: (stdout: Readable) => Promise<void>,
  ): Promise<number> {
    let reading: Promise<void> | undefined;
    const stdio = stdioWith(this.inheritance).with(1, 'pipe');
    const { exitCode, fault } = await this.#run(argv, {}, stdio, ({ stdout }) => {
      if (stdout !== null) reading = read(stdout);
    });
    await reading;
    if (fault !== null) this.#streams.announce(fault);
    return exitCode;
  }

  async write(stream: 'stdout' | 'stderr', text: string): Promise<void> {
    await this.#streams.write(stream, Buffer.from(text));
  }

  #run(
    argv: readonly string[],
    { env: addedEnv }: ProgramOptions,
    stdio: StdioOptions,
    onStart?: (child: ChildProcess) => void,
  ): Promise<ProgramEnd> {
    if (this.#stoppedBy !== null)
      return Promise.resolve({ exitCode: signalExitCode(this.#stoppedBy), fault: null });

    const env = { ...this.#call.env, ...addedEnv };
    const [program = '', ...args] = wordsThatInherit(argv, env, this.inheritance);

    return new Promise((resolve) => {
      const child = spawn(program, args, { cwd: this.#call.cwd, env, stdio });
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

/** A descriptor keeps its number only if all those below it are listed, too. */
function stdioWith({ descriptors }: Inheritance): (number | IOType)[] {
  const open = [0, 1, 2, ...descriptors];
  const length = Math.max(...open) + 1;
  return Array.from({ length }, (_, fd) => (open.includes(fd) ? fd : 'ignore'));
}

/** Puts a shell before the program if only that can give it what the test runner has inherited. */
function wordsThatInherit(
  argv: readonly string[],
  env: Variables,
  inheritance: Inheritance,
): readonly string[] {
  const lines = linesForChild(inheritance);
  if (lines.length === 0) return argv;
  return wrapInShell(
    { kind: 'argv', argv: [...argv] },
    { last: lines, carried: droppedByShell(env) },
  );
}
