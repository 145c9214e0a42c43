// The first process's end of the talk with catch-build.sh. A catcher writes its call to the file
// PID.words, and `PID new` to the named pipe `news`. Then it runs each shell line that comes
// through its own pipe PID.answer, and reports the exit code as `PID CODE`. So a compilation costs
// a shell, and no start of Node.js.
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { constants, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { basename, delimiter, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { KIB, quoted } from '../../../util/index.ts';
import { closing } from '../../../platform/files/descriptors.ts';
import { ifThere, namesIn } from '../../../platform/files/if-there.ts';
import { shellWords } from '../../shell-lines.ts';
import CATCH_BUILD from './catch-build.sh' with { type: 'text' };

/** These change what a compiler makes, and do not go along to other nodes. */
export const COMPILER_VARIABLES = [
  'CCC_OVERRIDE_OPTIONS',
  'COMPILER_PATH',
  'DEPENDENCIES_OUTPUT',
  'GCC_COMPARE_DEBUG',
  'GCC_EXEC_PREFIX',
  'IPHONEOS_DEPLOYMENT_TARGET',
  'MACOSX_DEPLOYMENT_TARGET',
  'SUNPRO_DEPENDENCIES',
] as const;
export const TOLD_VARIABLES = [
  ...COMPILER_VARIABLES,
  'CC',
  'CCACHE_PREFIX',
  'CMAKE_BUILD_PARALLEL_LEVEL',
  'CMAKE_CXX_COMPILER_LAUNCHER',
  'CMAKE_C_COMPILER_LAUNCHER',
  'CXX',
  'MAKEFLAGS',
  'MFLAGS',
  'PATH',
] as const;
/**
 * This folder lies in the session's. A tree may have noted the catcher of another release, which
 * talks otherwise. That one does not find the folder, and runs its program uncaught.
 */
export const CALLS_FOLDER = `build-${hash('sha256', CATCH_BUILD + TOLD_VARIABLES.join()).slice(0, 8)}`;

const RUN_UNCAUGHT = 'mw_run_uncaught "$@"';
/** An answer is written at once, so it has to fit into a named pipe of macOS. */
const ANSWER_BYTES_MAX = 8 * KIB;
/** A catcher that a signal ends can't report that, so its process is looked for this often. */
const GONE_CHECK_MS = 500;
const FILE_ENDINGS: readonly string[] = ['.words', '.answer', '.command', '.output', '.scratch'];

export type ToldVariables = Readonly<Record<(typeof TOLD_VARIABLES)[number], string>>;

/** A `launcher` stands before a compiler, and a `step` is a line that make gives to its shell. */
export type CallKind = 'compiler' | 'launcher' | 'step' | 'tool' | 'which';

export interface ProgramCall {
  readonly kind: CallKind;
  /** The catcher's process. */
  readonly pid: number;
  readonly umask: number;
  /** The path of the real program. */
  readonly program: string;
  readonly args: readonly string[];
  readonly cwd: string;
  /** A variable that is not set is ''. */
  readonly env: ToldVariables;
}

/** How a program's start differs from its call. */
export interface StartChanges {
  readonly env: Partial<ToldVariables>;
  /** These come before the caller's arguments. */
  readonly firstArgs?: readonly string[];
  readonly lastArgs?: readonly string[];
}

/** A catcher that waits to be told what to do. */
export class CaughtProgram {
  readonly call: ProgramCall;
  /** The paths of its files begin with this. */
  readonly #path: string;
  #resolveRun: ((code: number | null) => void) | null = null;
  #isOver = false;

  constructor(path: string) {
    this.#path = path;
    this.call = readCall(`${path}.words`);
  }

  /** True once the catcher has ended or has got its last answer. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Runs the program as if nothing had caught it, unless the call is over. */
  runUncaught(): void {
    this.#answerLast(RUN_UNCAUGHT);
  }

  /** Has the catcher become the program. */
  start(changes: StartChanges): void {
    this.#answerLast(`${exportsOf(changes.env)} ${execOf(changes)}`);
  }

  /**
   * Has the catcher run the real program as its child, so that its exit code can be known.
   * @returns its exit code; null if the catcher has gone
   */
  async run(changes: StartChanges): Promise<number | null> {
    const code = await this.#run(`${exportsOf(changes.env)} mw_run_and_exit ${execOf(changes)}`);
    this.#end();
    return code;
  }

  /** Ends the catcher as `which` ends that has found a program. */
  printPath(path: string): void {
    this.#answerLast(`printf '%s\\n' ${quoted(path)}; exit`);
  }

  /** Has the catcher become the step. */
  startStep(): void {
    this.#answerLast('mw_start_step "$@"');
  }

  async runStep(env: StartChanges['env']): Promise<void> {
    await this.#run(`${exportsOf(env)} mw_run_and_exit mw_start_step "$@"`);
    this.#end();
  }

  /**
   * Has ninja bring its manifest up to date, as it does before each build.
   * @returns whether ninja can build by that manifest
   */
  async renewManifest(
    env: StartChanges['env'],
    ninja: Readonly<Record<'program' | 'tree' | 'manifest', string>>,
  ): Promise<boolean> {
    const words = shellWords([ninja.program, ninja.tree, ninja.manifest]);
    return (await this.#run(`${exportsOf(env)} mw_renew_manifest ${words}`)) === 0;
  }

  /** Ends the catcher as the compiler would have ended. */
  exit(code: number): void {
    this.#answerLast(`exit ${code}`);
  }

  /** @returns the compiler's exit code; null if the catcher has gone */
  async compileHere(): Promise<number | null> {
    const code = await this.#run('mw_compile_here "$@"');
    this.#end();
    return code;
  }

  /** As `compileHere`, but the build does not go on before `exit`, so the object stays in place. */
  compileAndWait(): Promise<number | null> {
    return this.#run('(mw_run_uncaught "$@")');
  }

  /** A command of `runAside` may write this file, which goes with the call. */
  get scratchFile(): string {
    return `${this.#path}.scratch`;
  }

  /**
   * Runs another command with the variables and in the folder of this call.
   * @returns null if the catcher has gone
   */
  async runAside(words: readonly string[]): Promise<{ code: number; output: string } | null> {
    if (this.#isOver) return null;
    writeFileSync(`${this.#path}.command`, `set -- ${shellWords(words)}\n`);
    const code = await this.#run('mw_run_aside');
    if (code === null || this.#isOver) return null;
    return { code, output: readFileSync(`${this.#path}.output`, 'utf8') };
  }

  /** @returns all variables of the call, as its shell prints them; null if the catcher has gone */
  async readVariables(): Promise<string | null> {
    await this.#run('export -p >"$mw_call.output"');
    return this.#isOver ? null : readFileSync(`${this.#path}.output`, 'latin1');
  }

  onCode(code: number | null): void {
    this.#resolveRun?.(code);
    this.#resolveRun = null;
  }

  #run(line: string): Promise<number | null> {
    if (!isAnswerable(line)) this.runUncaught();
    if (this.#isOver) return Promise.resolve(null);
    return new Promise((done) => {
      this.#resolveRun = done;
      if (!writeAnswer(`${this.#path}.answer`, line)) this.#end();
    });
  }

  #answerLast(line: string): void {
    if (this.#isOver) return;
    const answer = isAnswerable(line) ? line : RUN_UNCAUGHT;
    // The files go before the answer is written, since the same process may become another catcher.
    writeAnswer(`${this.#path}.answer`, answer, () => this.#end());
    this.#end();
  }

  #end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.onCode(null);
    for (const ending of FILE_ENDINGS) rmSync(this.#path + ending, { force: true });
  }
}

const execOf = ({ firstArgs = [], lastArgs = [] }: StartChanges): string =>
  `mw_exec "$mw_real" ${shellWords(firstArgs)} "$@" ${shellWords(lastArgs)}`;

const exportsOf = (env: StartChanges['env']): string =>
  Object.entries(env)
    .map(([name, value]) => `export ${name}=${quoted(value)};`)
    .join(' ');

/** U+FFFD stands for bytes of the call that were not UTF-8, and would not get back as they came. */
const isAnswerable = (line: string): boolean =>
  !/[\n\uFFFD]/.test(line) && Buffer.byteLength(line) < ANSWER_BYTES_MAX;

/** @returns false if no catcher reads the pipe */
function writeAnswer(pipe: string, line: string, onceOpen?: () => void): boolean {
  const write = (): void =>
    closing(openSync(pipe, constants.O_WRONLY | constants.O_NONBLOCK), (fd) => {
      onceOpen?.();
      writeFileSync(fd, `${line}\n`);
    });
  return ifThere(write, ['ENOENT', 'ENXIO', 'EPIPE']) !== null;
}

function readCall(file: string): ProgramCall {
  const words = readFileSync(file, 'utf8').split('\0');
  const [umask = '', kind, program = '', cwd = '', ...valuesAndArgs] = words;
  const variables = TOLD_VARIABLES.map((name, at) => [name, valuesAndArgs[at] ?? '']);
  return {
    kind: kind as CallKind,
    pid: Number(basename(file, '.words')),
    umask: Number.parseInt(umask, 8),
    program: resolve(cwd, program),
    args: valuesAndArgs.slice(TOLD_VARIABLES.length),
    cwd,
    env: Object.fromEntries(variables) as ToldVariables,
  };
}

const hasGone = (pid: number): boolean =>
  ifThere(() => process.kill(pid, 0), ['ESRCH', 'EPERM']) === null;

export class CaughtPrograms {
  readonly #folder: string;
  readonly #news: Socket;
  readonly #byPid = new Map<number, CaughtProgram>();
  readonly #timer: NodeJS.Timeout;

  /** @param onCall must see to it that the program gets an answer */
  constructor(session: string, onCall: (program: CaughtProgram) => void) {
    this.#folder = join(session, CALLS_FOLDER);
    mkdirSync(this.#folder);
    const pipe = join(this.#folder, 'news');
    const PATH = ['/usr/bin', '/bin', process.env['PATH']].join(delimiter);
    execFileSync('mkfifo', ['-m', '600', pipe], { env: { PATH } });
    writeFileSync(join(this.#folder, 'pid'), `${process.pid}\n`);
    // With this process as a writer, the pipe does not end between two catchers.
    const fd = openSync(pipe, constants.O_RDWR | constants.O_NONBLOCK);
    this.#news = new Socket({ fd, writable: false });
    createInterface(this.#news).on('line', (line) => {
      const [pid = '', newOrCode] = line.split(' ');
      if (newOrCode !== 'new') return this.#byPid.get(Number(pid))?.onCode(Number(newOrCode));
      const program = new CaughtProgram(join(this.#folder, pid));
      this.#byPid.set(Number(pid), program);
      onCall(program);
    });
    this.#timer = setInterval(() => this.#forgetGone(), GONE_CHECK_MS).unref();
  }

  /** Whatever the command has left running goes on without meshwork. */
  close(): void {
    clearInterval(this.#timer);
    this.#news.destroy();
    // A catcher opens its own pipe before it looks for this one, so none is left waiting.
    rmSync(join(this.#folder, 'news'), { force: true });
    for (const program of this.#byPid.values()) program.runUncaught();
    this.#releaseUnheardCatchers();
  }

  /** Answers the catchers that wait at their pipe, although their call has not been read yet. */
  #releaseUnheardCatchers(): void {
    for (const name of namesIn(this.#folder))
      if (name.endsWith('.answer')) writeAnswer(join(this.#folder, name), RUN_UNCAUGHT);
  }

  #forgetGone(): void {
    for (const [pid, program] of this.#byPid) {
      if (program.isOver) this.#byPid.delete(pid);
      // Its last report may still be in the pipe, which is read before the next immediate.
      else if (hasGone(pid)) setImmediate(() => program.runUncaught());
    }
  }
}
