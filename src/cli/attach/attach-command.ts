// `meshwork attach`: follows a running job, and forwards keys to it.
import { randomUUID } from 'node:crypto';
import type { Readable } from 'node:stream';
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
import type { ApiClient, JobRecord, Steered, Steering, TerminalSize } from '../../client/types.ts';
import { SHELL_COMMAND } from '../../jobs/rules/run-object.ts';
import { type CliCommand, type CliContext, withApi } from '../command-context.ts';
import { waitCommand } from '../jobs/job-commands.ts';
import { printError } from '../output/print.ts';
import { noteModes, withLiveNotices, writeJobOutput } from '../run/live-notices.ts';
import { JobTerminal } from '../run/terminal.ts';
import { cutToWidth } from '../output/text-table.ts';
import { reportDetached } from '../run/run-report.ts';
import { outputExitCode } from '../run/own-failures.ts';
import { LEAVE_KEYS, type Steer, steerOrWarn } from './job-keys.ts';
import { stateText } from '../jobs/jobs-view.ts';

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

/** Asks the job's node how the command stands; null if it has ended. */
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
