// `run --auto`, which shims and hooks use: a command that needs no job, or can't get one, simply
// runs here.
import { once } from 'node:events';
import { spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import type { Writable } from 'node:stream';
import { isatty } from 'node:tty';
import {
  droppedByShell,
  fitLimits,
  formatDuration,
  MeshError,
  messageOf,
  MS_PER_SECOND,
  nullOn,
  wrapInShell,
  withoutShims,
} from '../../util/index.ts';
import type { ApiClient, JobHandle, JobSpec } from '../../client/types.ts';
import { withoutJobServer, withoutWrappers } from '../../protocol/inherited-variables.ts';
import { callersLimits, ownLimits } from '../../platform/system/limits.ts';
import { deadline } from '../../platform/pause.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import { printRemarks } from './changes-view.ts';
import { askDaemon, withApi } from '../command-context.ts';
import { onSignal } from './exit-code.ts';
import { type JobCall, type JobOptions, jobSpecOf } from '../job-options.ts';
import { printError } from '../output.ts';
import { lendScreen } from '../screen.ts';
import { inOneLine } from './run-report.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';

/**
 * How long to wait for the daemon. The limit is generous: the daemon is busiest when slots matter
 * most.
 */
const ANSWER_MS_MAX = 5000;
/** The longest explanation of why a command got no job, if stderr is not a terminal. */
const CAUSE_CHARS_MAX = 135;

/** Options of a command that may run here without a job. Any other option needs a job. */
const OPTIONS_IN_PLACE: readonly string[] = [
  'auto',
  'cwd',
  'env',
  'nohup',
  'notify',
  'ports',
  'priority',
  'return',
  'shim',
  'trace',
] satisfies (keyof JobOptions)[];

/** Whether `--auto` is given, and no option that only a job can have. */
export const mayRunInPlace = (options: JobOptions): boolean =>
  options.auto === true && Object.keys(options).every((name) => OPTIONS_IN_PLACE.includes(name));

/**
 * Decides on `run --auto`: null to submit a job; else the reason to run the command directly, or ''
 * to say nothing.
 */
export async function whyInPlace({ connect, words, options }: JobCall): Promise<string | null> {
  const spec = jobSpecOf(words, options, false);
  if (process.env['MESHWORK'] === 'off') return '';
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<void>((resolve) => (timer = deadline(resolve, ANSWER_MS_MAX))).then(
    () => {
      throw new MeshError(
        'timeout',
        `this machine's daemon did not answer within ${ANSWER_MS_MAX / MS_PER_SECOND} s`,
      );
    },
  );
  const asked = withApi(connect, (api) => Promise.race([needsNoSlot(api, spec), late]));
  try {
    return (await Promise.race([asked, late])) ? '' : null;
  } catch (error) {
    if (!(error instanceof MeshError)) throw error;
    return messageOf(error);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Whether the daemon says that the command `stays` here without a slot, as light and bound ones
 * mostly do.
 */
async function needsNoSlot(api: ApiClient, spec: JobSpec): Promise<boolean> {
  // A daemon that is older than this program has no such request.
  return (await api.call('classify', { spec }).catch(nullOn('protocol_mismatch')))?.stays === true;
}

/** Codes with which a daemon refuses a job before anything runs. */
const REFUSALS: readonly string[] = [
  'refused',
  'queue_full',
  'limit',
  'not_permitted',
  'nested_too_deep',
  'no_project',
  'bad_config',
  'protocol_mismatch',
];

/**
 * Why a job was refused before anything ran; null if it was not, or if it is not certain that
 * nothing ran.
 */
export async function refusalOf(result: JobHandle['result']): Promise<string | null> {
  try {
    const { reason, error } = await result;
    return reason === 'refused' ? (error?.message ?? '') : null;
  } catch (error) {
    return error instanceof MeshError && REFUSALS.includes(error.code) ? error.message : null;
  }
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
function startWords({ command, env }: JobSpec, { nohup, shim }: JobOptions): readonly string[] {
  const words = command.kind === 'line' ? [command.line] : command.argv;
  // Node.js has raised the limit of open files for itself, and a child would inherit that.
  const { lines: last } = fitLimits(callersLimits(), ownLimits());
  const isOfShim = shim === true && (command.kind !== 'line' || LONE_PROGRAM.test(command.line));
  if (isOfShim && last.length === 0) {
    if (nohup !== true) return words;
    // nohup would take a terminal away from the command.
    if (![0, 1, 2].some(isatty)) return ['nohup', ...words];
  }
  const first = nohup === true ? ["trap '' HUP"] : [];
  const carried = droppedByShell({ ...inheritedEnvironment(), ...env });
  return wrapInShell(isOfShim ? { kind: 'argv', argv: [...words] } : command, {
    first,
    last,
    carried,
  });
}

/**
 * Runs a command here that needs no job, or can't get one. With MESHWORK=off, the daemon is told
 * before and after the run: if the command has just failed on another node, its exit code here
 * shows whether it needs this machine.
 */
export async function runWithoutJob(
  { connect, words, options }: JobCall,
  why: string,
): Promise<number> {
  const spec = jobSpecOf(words, options, false);
  const notify = (code: number | null) =>
    askDaemon(connect, 'run_in_place', { spec, exit_code: code }).catch(nullIfRefused);
  const isWatched = process.env['MESHWORK'] === 'off' && (await notify(null)) !== null;
  const code = await runInPlace(spec, options, why);
  if (isWatched) for (const notice of (await notify(code))?.notices ?? []) printError(notice);
  return code;
}

/**
 * Runs the command here, as a child with the environment, terminal and streams of this process.
 * @param why is shown unless it is ''
 * @param stdinRead what this process has read of its stdin already; the command gets it first
 * @param open further descriptors that the command inherits
 */
export async function runInPlace(
  spec: JobSpec,
  options: JobOptions,
  why: string,
  stdinRead: readonly Uint8Array[] | null = null,
  open: readonly number[] = [],
): Promise<number> {
  const startedMs = performance.now();
  const cause = why.replace(/(?:; nothing was run|\.)$/, '');
  const shown = process.stderr.isTTY
    ? cause
    : inOneLine([cause], '`meshwork explain` says more', CAUSE_CHARS_MAX);
  if (cause !== '')
    printRemarks([`${shown}. So the command runs here, without waiting for a slot`]);
  const [program = '', ...words] = startWords(spec, options);
  const further = Array.from({ length: Math.max(2, ...open) - 2 }, (_, at) => at + 3);
  lendScreen();
  const untouchedStdin = options.n === true ? 'ignore' : 'inherit';
  const child = spawn(program, words, {
    cwd: spec.cwd,
    env: { ...inheritedEnvironment(), ...spec.env },
    stdio: [
      stdinRead === null ? untouchedStdin : 'pipe',
      'inherit',
      options.merge === true ? 1 : 'inherit',
      ...further.map((fd) => (open.includes(fd) ? fd : 'ignore')),
    ],
  });
  if (stdinRead !== null && child.stdin !== null) forwardStdin(stdinRead, child.stdin);
  // Ctrl-C at the terminal reaches the command by itself.
  onSignal((signal) => signal !== 'SIGINT' && child.kill(signal), options.nohup);
  const [code, signal] = (await once(child, 'close')) as [number | null, string | null];
  const took = formatDuration(performance.now() - startedMs);
  const before = formatDuration(startedMs);
  if (options.trace === true)
    printRemarks([
      `ran here, as a child of this program and no job, in ${took}; deciding that took ${before}`,
    ]);
  return signal === null ? (code ?? 0) : signalExitCode(signal);
}

function forwardStdin(stdinRead: readonly Uint8Array[], input: Writable): void {
  // A command need not read its input to the end.
  input.on('error', () => process.stdin.pause());
  for (const chunk of stdinRead) input.write(chunk);
  if (process.stdin.readableEnded) input.end();
  else process.stdin.pipe(input);
}
