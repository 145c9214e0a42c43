import { once } from 'node:events';
import { spawn, type StdioOptions } from 'node:child_process';
import { availableParallelism } from 'node:os';
import type { Writable } from 'node:stream';
import { isatty } from 'node:tty';
import {
  droppedByShell,
  fitLimits,
  formatDuration,
  wrapInShell,
  withoutShims,
} from '../../util/index.ts';
import type { JobSpec } from '../../client/types.ts';
import { withoutJobServer, withoutWrappers } from '../../protocol/jobs/inherited-variables.ts';
import { callersLimits, ownLimits } from '../../platform/system/limits.ts';
import { printRemarks } from './changes-view.ts';
import { onEverySignal } from './exit-code.ts';
import type { JobOptions } from '../job-options.ts';
import { lendScreen } from '../output/screen.ts';
import { inOneLine } from './one-line.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';

/** What the command gets from this process besides its usual streams. */
interface Handover {
  /** What this process has read of its stdin already. The command gets it first. */
  readonly stdinRead?: readonly Uint8Array[] | null;
  /** Further descriptors that the command inherits. */
  readonly openFds?: readonly number[];
  /** Is told the pid of the command. */
  readonly onStarted?: (pid: number) => void;
}

/**
 * @param why the reason why the command gets no job; it is shown unless it is ''
 * @returns the exit code
 */
export async function runInPlace(
  spec: JobSpec,
  options: JobOptions,
  why: string,
  { stdinRead = null, openFds = [], onStarted }: Handover = {},
): Promise<number> {
  const startedMs = performance.now();
  printCause(why);

  const [program = '', ...words] = argvOf(spec, options);
  lendScreen();
  // Ctrl-C at the terminal reaches the command by itself. Only the command decides whether a signal
  // ends it, since no daemon would clean up after this process. That must hold from its start on.
  onEverySignal((signal) => signal !== 'SIGINT' && child.kill(signal), options.nohup);
  const child = spawn(program, words, {
    cwd: spec.cwd,
    env: { ...inheritedEnvironment(), ...spec.env },
    stdio: stdioOf(options, stdinRead !== null, openFds),
  });
  if (child.pid !== undefined) onStarted?.(child.pid);
  if (stdinRead !== null && child.stdin !== null) forwardStdin(stdinRead, child.stdin);

  const [code, signal] = (await once(child, 'close')) as [number | null, string | null];
  if (options.trace === true) printTimes(startedMs);
  return signal === null ? (code ?? 0) : signalExitCode(signal);
}

/** The end of a refusal's text, which does not fit once the command runs after all. */
const REFUSAL_ENDING = /(?:; nothing was run|\.)$/;

function printCause(why: string): void {
  const cause = why.replace(REFUSAL_ENDING, '');
  if (cause === '') return;

  const shown = process.stderr.isTTY ? cause : inOneLine([cause]);
  printRemarks([`${shown}. So the command runs here, without waiting for a slot`]);
}

/** @param startedMs when the command began, counted from the start of this process */
function printTimes(startedMs: number): void {
  const running = formatDuration(performance.now() - startedMs);
  const deciding = formatDuration(startedMs);
  printRemarks([
    `ran here, as a child of this program and no job, in ${running}; deciding that took ${deciding}`,
  ]);
}

/**
 * Returns this process's environment without shims and wrappers, which would lead back to meshwork,
 * and without make's job server, whose descriptors a child lacks.
 */
const inheritedEnvironment = (): NodeJS.ProcessEnv =>
  withoutJobServer(withoutWrappers(withoutShims(process.env)), availableParallelism);

/**
 * A single word arrives as a shell line. This matches a line that is only the name or path of a
 * program.
 */
const LONE_PROGRAM = /^[\w./+-]+$/;

/**
 * The argv that runs the command here. A shim's program starts without sh if possible, since dash
 * drops variables.
 */
function argvOf({ command, env }: JobSpec, { nohup, shim }: JobOptions): readonly string[] {
  const words = command.kind === 'line' ? [command.line] : command.argv;
  const isShimmedProgram =
    shim === true && (command.kind !== 'line' || LONE_PROGRAM.test(command.line));
  // Node.js has raised the limit of open files for itself, and a child would inherit that.
  const { lines: limitLines } = fitLimits(callersLimits(), ownLimits());

  if (isShimmedProgram && limitLines.length === 0) {
    if (nohup !== true) return words;
    // nohup would take a terminal away from the command.
    const hasTerminal = [0, 1, 2].some(isatty);
    if (!hasTerminal) return ['nohup', ...words];
  }

  return wrapInShell(isShimmedProgram ? { kind: 'argv', argv: [...words] } : command, {
    first: nohup === true ? ["trap '' HUP"] : [],
    last: limitLines,
    carried: droppedByShell({ ...inheritedEnvironment(), ...env }),
  });
}

function stdioOf(
  options: JobOptions,
  isStdinForwarded: boolean,
  openFds: readonly number[],
): StdioOptions {
  const untouchedStdin = options.n === true ? 'ignore' : 'inherit';
  const stdin = isStdinForwarded ? 'pipe' : untouchedStdin;
  const stderr = options.merge === true ? 1 : 'inherit';

  // A descriptor keeps its number only if all those below it are listed, too.
  const further: (number | 'ignore')[] = [];
  for (let fd = 3; fd <= Math.max(...openFds); fd++)
    further.push(openFds.includes(fd) ? fd : 'ignore');

  return [stdin, 'inherit', stderr, ...further];
}

function forwardStdin(stdinRead: readonly Uint8Array[], input: Writable): void {
  // A command need not read its input to the end.
  input.on('error', () => process.stdin.pause());
  for (const chunk of stdinRead) input.write(chunk);
  if (process.stdin.readableEnded) input.end();
  else process.stdin.pipe(input);
}
