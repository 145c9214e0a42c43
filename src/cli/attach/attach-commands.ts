// `meshwork attach` follows a running job and forwards keys to it; `meshwork shell` starts a shell
// as such a job.
import { randomUUID } from 'node:crypto';
import type { Readable } from 'node:stream';
import { homedir } from 'node:os';
import { basename } from 'node:path';
import type { Command } from 'commander';
import {
  type ErrorCode,
  hasCode,
  MeshError,
  messageOf,
  cliCommand,
  TerminalModes,
} from '../../util/index.ts';
import { pause, waitUpTo } from '../../platform/pause.ts';
import { gapText, type LogsIo } from '../../client/logs.ts';
import type {
  ApiClient,
  JobRecord,
  NodeReport,
  Steered,
  Steering,
  TerminalSize,
} from '../../client/types.ts';
import { SHELL_COMMAND } from '../../jobs/rules/run-object.ts';
import { type CliCommand, type CliContext, collect, withApi } from '../command-context.ts';
import { waitCommand } from '../job-commands.ts';
import { printError } from '../output.ts';
import { noteModes, withLiveNotices, writeJobOutput } from '../run/live-notices.ts';
import { JobTerminal } from '../run/terminal.ts';
import { cutToWidth } from '../text-table.ts';
import { outputExitCode, reportDetached } from '../run/run-report.ts';
import { LEAVE_KEYS, type Steer, steerOrWarn } from './job-keys.ts';
import { type JobOptions, jobSpecOf } from '../job-options.ts';
import { runCommand } from '../run/run-command.ts';
import { stateText } from '../jobs-view.ts';

const TRY_AGAIN_MS = 200;
/**
 * When the user leaves the job, how long to wait until the keys typed before that have been
 * delivered.
 */
const LEAVE_MS_MAX = 2000;
/** How long the line that tells how to leave is shown before a program draws over it. */
const GREETING_MS = 1000;
const PIECE_BYTES_MAX = 16_384;
const COMMAND_CELLS_MAX = 24;
/**
 * These errors mean that a link or a daemon is down and may come back. Requests are retried after
 * them until the reading of the output gives up.
 */
const TRANSIENT_CODES: readonly ErrorCode[] = [
  'job_unreachable',
  'job_unknown',
  'lost',
  'limit',
  'daemon_restarting',
];

export function addAttachCommand(program: CliCommand): void {
  program
    .subcommand(
      'attach',
      `join a running job from any node: its output, and its terminal if it has one; ${LEAVE_KEYS} leaves`,
    )
    .argument(
      '[job]',
      'its id, or the beginning of it; default: the shell that you left, else your last job that runs',
    )
    .option('--from-start', 'show its output from the beginning, not from now on')
    .example(
      'meshwork run --background --tty -- python3 && meshwork attach',
      'meshwork attach --from-start 01JD8Z3K',
    )
    .runs(attachCommand);
}

/**
 * `attach`: follows a job until it ends or the user leaves.
 * @returns the exit code of `wait`, or 0 after leaving
 */
async function attachCommand(
  context: CliContext,
  name: string | undefined,
  { fromStart = false }: { readonly fromStart?: boolean },
): Promise<number> {
  if (context.json)
    throw new MeshError(
      'bad_argument',
      `attach has no --json: \`${cliCommand('logs -f --json JOB')}\` has`,
    );
  if (name === '')
    throw new MeshError(
      'bad_argument',
      'the id of the job is empty; without one, attach takes the last',
    );
  return withApi(context.connect, async (api) => {
    const found = name === undefined ? await lastJob(api) : await api.call('job', { job: name });
    const { job } = found;
    if (found.state === 'finished' && !fromStart) {
      const text = `job ${job} has ended (${stateText(found)}): \`${cliCommand(`logs ${job}`)}\` shows its output`;
      throw new MeshError('job_finished', text);
    }
    const record = await waitForStart(api, found);
    const seen = await inspectJob(api, job);
    // A user who has waited for the job to start wants all of its output.
    const offset = fromStart || found.state !== 'running' ? 0 : (seen?.offset ?? null);
    try {
      if (offset !== null && (await follow(api, record, seen, offset))) return reportDetached(job);
    } catch (error) {
      return outputExitCode(error);
    }
    return waitCommand(context, job);
  });
}

/**
 * Picks the newest detached shell, else the newest unfinished job. This node's jobs come first,
 * queued ones last.
 */
async function lastJob(api: ApiClient): Promise<JobRecord> {
  const [{ jobs, notices }, { local_node: self }] = await Promise.all([
    api.call('jobs', { all: false }),
    api.call('status', {}),
  ]);
  const open = jobs
    .filter(({ state }) => state !== 'finished')
    .toSorted((a, b) => b.submitted_ms - a.submitted_ms);
  const own = open.filter(({ origin_id: origin }) => origin === self);
  const among = own.length > 0 ? own : open;
  // A shell submitted on another node counts even if a terminal is still attached there, as on a
  // sleeping laptop.
  const isLeftShell = (one: JobRecord): boolean =>
    one.command === SHELL_COMMAND && (one.background || own.length === 0);
  // A job whose files are still being sent counts as running, since the user has probably just
  // submitted it.
  const last =
    among.find(isLeftShell) ??
    among.find(({ queue_position: position }) => position === null) ??
    among[0];
  if (last !== undefined) return last;
  const remedy = `\`${cliCommand('jobs')}\` lists those that have ended`;
  throw new MeshError(
    'job_unknown',
    ['no job runs, so there is none to attach to', remedy, ...notices].join('; '),
  );
}

async function waitForStart(api: ApiClient, found: JobRecord): Promise<JobRecord> {
  const waits = ({ state }: JobRecord): boolean => state !== 'running' && state !== 'finished';
  if (waits(found)) {
    const detail = found.detail === '' ? '' : ` (${found.detail})`;
    printError(
      `job ${found.job} does not run yet: ${stateText(found)}${detail}; waiting for it, Ctrl-C leaves`,
    );
  }
  let record = found;
  while (waits(record)) record = await api.call('wait', { job: record.job, wait_ms: TRY_AGAIN_MS });
  return record;
}

/**
 * Asks the job's node how the command stands; null if it has ended. `offset` is how far its output
 * has come, `modes` are those set at its terminal (null without one), and `barred` says why this
 * client may only watch, not type.
 */
async function inspectJob(api: ApiClient, job: string): Promise<Steered | null> {
  try {
    return await api.call('steer', { job, steering: { act: 'look' } });
  } catch (error) {
    if (hasCode(error, 'job_finished')) return null;
    if (!hasCode(error, 'protocol_mismatch')) throw error;
    throw new MeshError(
      error.code,
      `${error.message}. \`${cliCommand(`logs -f ${job}`)}\` shows its output`,
      error,
    );
  }
}

function greetingOf(
  { job, command, executed_on: node }: JobRecord,
  seen: Steered,
  hasKeys: boolean,
): string {
  const start = cutToWidth(command, COMMAND_CELLS_MAX, 'start');
  const what = `attached to ${job} on ${node} (${start}${start === command ? '' : '…'})`;
  if (hasKeys) return `${what}; ${LEAVE_KEYS} leaves it running`;
  const why = seen.modes === null ? 'it has no terminal' : seen.barred;
  return `${what}${why === undefined ? '' : `, without your keys: ${why}`}; Ctrl-C leaves it running`;
}

/**
 * Shows the output from `offset` on, and forwards keys if the job accepts them.
 * @returns whether the user has left
 */
async function follow(
  api: ApiClient,
  record: JobRecord,
  seen: Steered | null,
  offset: number,
): Promise<boolean> {
  const { job } = record;
  const acceptsKeys = seen !== null && seen.modes !== null && seen.barred === undefined;
  const terminal =
    acceptsKeys && process.stdin.isTTY && process.stdout.isTTY ? JobTerminal.open({}) : null;
  const keys = terminal?.keys ?? (acceptsKeys && !process.stdin.isTTY ? process.stdin : null);
  if (seen !== null) printError(greetingOf(record, seen, terminal !== null));
  if (terminal !== null && new TerminalModes(seen?.modes ?? []).isFullScreen)
    await pause(GREETING_MS);
  const stop = new AbortController();
  const once: Steer = (steering) => api.call('steer', { job, steering });
  const steer: Steer = (steering) => steerWithRetry(once, steering, stop.signal);
  const left =
    terminal === null ? null : lend(terminal, steer, offset === 0 ? [] : (seen?.modes ?? []));
  const typed = keys === null ? Promise.resolve() : forwardKeys(keys, steer, stop.signal);
  let hasLeft = false;
  const io: LogsIo = {
    onBytes: async (bytes) => {
      // After leaving, this process still sends the last keys, but the terminal is the user's
      // again.
      if (hasLeft) return;
      const write = (shown: Uint8Array): Promise<void> => writeJobOutput(process.stdout, shown);
      await (terminal?.showOutput(bytes, write) ?? write(bytes));
    },
    onGap: (from, to) => printError(gapText('merged', from, to)),
    onAttempt: (attempt) => {
      printError(`the command was run again: what follows is the output of attempt ${attempt}`);
      void steerOrWarn(steer, { act: 'look' }, 'keys will not reach it');
    },
    signal: stop.signal,
  };
  const read = api.logs({ job, stream: 'merged', offset, follow: true }, io);
  try {
    const ends = [read.then(() => 'ended' as const), ...(left === null ? [] : [left])];
    hasLeft = (await withLiveNotices(api, job, Promise.race(ends))) === 'left';
    terminal?.release();
    if (hasLeft) await waitUpTo(Promise.allSettled([typed, once({ act: 'leave' })]), LEAVE_MS_MAX);
    return hasLeft;
  } finally {
    terminal?.release();
    stop.abort();
    keys?.destroy();
  }
}

/**
 * Connects the terminal to the job and has its program redraw the screen. Resolves when the user
 * leaves.
 */
function lend(terminal: JobTerminal, steer: Steer, modes: readonly string[]): Promise<'left'> {
  return new Promise((resolve) => {
    const resize = (size: TerminalSize): void =>
      void steerOrWarn(
        steer,
        { act: 'resize', size, redraw: false },
        'the job has not got the size of this window',
      );
    terminal.attachTo({ steer, resize, cancel: null, leave: () => resolve('left') });
    // Resume the job in case it is suspended: whoever did that may be gone, and a suspended program
    // draws nothing.
    void steerOrWarn(steer, { act: 'continue' }, 'the job was not told to go on');
    noteModes(modes);
    terminal.joinRunning(modes);
  });
}

/**
 * Retries a request while a link or a daemon is down. Ctrl-Z is not retried, since it is of no use
 * later.
 */
async function steerWithRetry(
  steer: Steer,
  steering: Steering,
  stop: AbortSignal,
): Promise<Steered> {
  for (;;) {
    try {
      return await steer(steering);
    } catch (error) {
      if (stop.aborted) throw new MeshError('cancelled', 'the job was left', error);
      if (steering.act === 'suspend' || !hasCode(error, ...TRANSIENT_CODES)) throw error;
      await pause(TRY_AGAIN_MS, stop);
    }
  }
}

/**
 * Sends `keys` in order, numbered so that a resent piece is typed once. Their end is not passed on.
 * Never rejects.
 */
async function forwardKeys(keys: Readable, steer: Steer, stop: AbortSignal): Promise<void> {
  const typist = randomUUID();
  let count = 0;
  try {
    for await (const chunk of keys as AsyncIterable<Buffer>) {
      for (let at = 0; at < chunk.length; at += PIECE_BYTES_MAX) {
        count += 1;
        const piece = chunk.toString('base64', at, at + PIECE_BYTES_MAX);
        await steerOrWarn(
          steer,
          { act: 'type', typist, count, keys: piece },
          'keys did not reach the job',
        );
      }
    }
  } catch (error) {
    if (!stop.aborted) printError(`stdin cannot be read here: ${messageOf(error)}`);
  }
}

/**
 * The name of the user's shell is put into a shell line unquoted, so it is used only if it matches
 * this.
 */
const SHELL_NAME = /^\w[\w.+-]*$/;

export function addShellCommand(program: CliCommand): void {
  program
    .subcommand(
      'shell',
      'open your shell on another node, in this folder of your project, even if its slots are taken',
    )
    .argument('[node]', 'its name, or the start of its id; default: the best other node')
    .option(
      '--env <name[=value]>',
      'set a variable; without a value, to the one it has here; may be repeated',
      collect,
    )
    .option(
      '--need <capability>',
      'as for `run`; with tool:sudo the shell can use sudo; may be repeated',
      collect,
    )
    .option(
      '--no-record',
      'keep none of its output; otherwise every node of the mesh can read it with `logs`',
    )
    .option('--no-ports', 'open none of its TCP ports here, and lead none of this machine to it')
    .option('--no-sync', 'send no files, and open the shell in the home of that node')
    .allowExcessArguments()
    .example('meshwork shell laptop', "echo 'uname -a' | meshwork shell")
    .runs(async (context, node: string | undefined, options: JobOptions, { args }: Command) => {
      if (args.length <= 1) return shellCommand(context, node, options);
      // Users of ssh expect to put a command after the node.
      const remedy = `\`${cliCommand(`run --on ${node} -- COMMAND`)}\` runs one`;
      throw new MeshError('bad_argument', `shell takes no command, so nothing was run: ${remedy}`);
    });
}

/**
 * `shell`: runs the user's shell as a job. Without a terminal the shell reads its commands from
 * stdin.
 */
async function shellCommand(
  context: CliContext,
  node: string | undefined,
  given: JobOptions,
): Promise<number> {
  if (node === '')
    throw new MeshError('bad_argument', 'the name of the node is empty; no shell was opened');
  const words = ['sh', '-c', shellLine(process.env['SHELL'])];
  const options = { ...given, isShell: true, ...(given.sync === false ? { cwd: homedir() } : {}) };
  const { id: on, name } =
    node !== undefined
      ? { id: node, name: node }
      : await withApi(context.connect, (api) => bestOtherNode(api, words, options));
  const recorded =
    given.record === false
      ? ''
      : '; it is recorded, and every node can read that (see --no-record)';
  if (node === undefined || process.stderr.isTTY)
    printError(`opening a shell on ${name}${recorded}`);
  return runCommand({ ...context, words, options: { ...options, on } });
}

/**
 * Makes a line that starts the same shell as the user has here, or if the node lacks it, that
 * account's shell.
 */
function shellLine(shellHere = ''): string {
  const name = basename(shellHere);
  const same = SHELL_NAME.test(name) ? `s=$(command -v ${name}) && export SHELL="$s"; ` : '';
  return `${same}exec "\${SHELL:-sh}"`;
}

/** Names the best other node for the shell: one of this platform before others, then the idlest. */
async function bestOtherNode(api: ApiClient, words: readonly string[], options: JobOptions) {
  const { nodes, local_node: self } = await api.call('status', {});
  const here = nodes.find(({ id }) => id === self);
  const unlike = ({ os, arch }: NodeReport): number =>
    Number(os !== here?.os || arch !== here.arch);
  const others = nodes
    .filter(({ id, state }) => id !== self && state !== 'left')
    .toSorted(
      (a, b) => unlike(a) - unlike(b) || (a.cpu_percent ?? Infinity) - (b.cpu_percent ?? Infinity),
    );
  if (others.length === 0) {
    const remedy = `pair one with \`${cliCommand('invite')}\` or \`${cliCommand('add USER@HOST')}\``;
    throw new MeshError(
      'no_capable_node',
      `this mesh has no other node, so no shell was opened: ${remedy}`,
    );
  }
  const refusals: string[] = [];
  for (const { id, name } of others) {
    const report = await api.call('explain', {
      spec: jobSpecOf(words, { ...options, on: id }, true),
    });
    if (report.would_run_on_id === id) return { id, name };
    const reasons = report.rejected.find((one) => one.id === id)?.reasons.map(({ text }) => text);
    refusals.push(`  ${name}: ${reasons?.join('; ') ?? report.error?.message ?? report.route}`);
  }
  throw new MeshError(
    'no_capable_node',
    `no other node can open a shell now:\n${refusals.join('\n')}`,
  );
}
