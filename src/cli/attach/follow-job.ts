import { randomUUID } from 'node:crypto';
import type { Readable } from 'node:stream';
import { type ErrorCode, hasCode, MeshError, messageOf, TerminalModes } from '../../util/index.ts';
import { pause, waitUpTo } from '../../platform/pause.ts';
import { gapText, type LogsIo } from '../../client/logs.ts';
import type { ApiClient, JobRecord, Steered, Steering, TerminalSize } from '../../client/types.ts';
import { printError } from '../output/print.ts';
import { noteModes, withLiveNotices, writeJobOutput } from '../run/live-notices.ts';
import { JobTerminal } from '../run/terminal.ts';
import { cutToWidth } from '../output/text-table.ts';
import { type Steer, steerOrWarn } from './steering.ts';
import { LEAVE_KEYS } from './leave-keys.ts';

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

/**
 * Shows the output from `offset` on, and forwards keys if the job accepts them.
 * @param commandState null if the command has ended
 * @returns whether the user has left
 */
export async function followJob(
  api: ApiClient,
  record: JobRecord,
  commandState: Steered | null,
  offset: number,
): Promise<boolean> {
  const { job } = record;
  const modes = commandState?.modes ?? [];
  const { local_node: self } = await api.call('status', {});
  const { terminal, keys } = openKeyboard(commandState);
  if (commandState !== null)
    printError(greetingOf(jobText(record, self), commandState, terminal !== null));
  if (terminal !== null && new TerminalModes(modes).isFullScreen) await pause(GREETING_MS);

  const stop = new AbortController();
  const steerOnce: Steer = (steering) => api.call('steer', { job, steering });
  const steer: Steer = (steering) => steerWithRetry(steerOnce, steering, stop.signal);
  // Output that is shown from its start sets the modes by itself.
  const modesToSet = offset === 0 ? [] : modes;
  const whenLeft = terminal === null ? null : lendTerminal(terminal, steer, modesToSet);
  const whenKeysSent = keys === null ? Promise.resolve() : forwardKeys(keys, steer, stop.signal);

  let hasLeft = false;
  const io = { ...outputPrinter(terminal, steer, () => hasLeft), signal: stop.signal };
  const read = api.logs({ job, stream: 'merged', offset, follow: true }, io);

  try {
    const ended = read.then(() => 'ended' as const);
    const endedOrLeft = whenLeft === null ? ended : Promise.race([ended, whenLeft]);
    const watch = { wayOut: terminal?.wayOut };
    hasLeft = (await withLiveNotices(api, job, endedOrLeft, watch)) === 'left';

    terminal?.release();
    if (hasLeft)
      await waitUpTo(Promise.allSettled([whenKeysSent, steerOnce({ act: 'leave' })]), LEAVE_MS_MAX);
    return hasLeft;
  } finally {
    terminal?.release();
    stop.abort();
    keys?.destroy();
  }
}

interface Keyboard {
  readonly terminal: JobTerminal | null;
  /** What is typed at that terminal, or else what is piped in. */
  readonly keys: Readable | null;
}

function openKeyboard(commandState: Steered | null): Keyboard {
  const hasTerminal = commandState !== null && commandState.modes !== null;
  const acceptsKeys = hasTerminal && commandState.barred === undefined;
  if (!acceptsKeys) return { terminal: null, keys: null };
  if (!process.stdin.isTTY) return { terminal: null, keys: process.stdin };

  const terminal = process.stdout.isTTY ? JobTerminal.open({}) : null;
  return { terminal, keys: terminal?.keys ?? null };
}

/** @param self the id of this node. A job that another one has sent may be another person's */
function jobText(record: JobRecord, self: string): string {
  const { job, command, executed_on: node } = record;
  const shownCommand = cutToWidth(command, COMMAND_CELLS_MAX, 'start');
  const sender = record.origin_id === self ? '' : `, sent by ${record.origin}`;
  return `${job} on ${node} (${shownCommand}${shownCommand === command ? '' : '…'})${sender}`;
}

function greetingOf(job: string, commandState: Steered, hasKeys: boolean): string {
  const what = `attached to ${job}`;
  if (hasKeys) return `${what}; ${LEAVE_KEYS} leaves it running`;

  const why = commandState.modes === null ? 'it has no terminal' : commandState.barred;
  return `${what}${why === undefined ? '' : `, without your keys: ${why}`}; Ctrl-C leaves it running`;
}

function outputPrinter(terminal: JobTerminal | null, steer: Steer, hasLeft: () => boolean): LogsIo {
  const write = (shown: Uint8Array): Promise<void> => writeJobOutput(process.stdout, shown);
  return {
    onBytes: async (bytes) => {
      // After leaving, this process still sends the last keys, but the terminal is the user's
      // again.
      if (hasLeft()) return;
      await (terminal?.showOutput(bytes, write) ?? write(bytes));
    },
    onGap: (from, to) => printError(gapText('merged', from, to)),
    onAttempt: (attempt) => {
      printError(`the command was run again: what follows is the output of attempt ${attempt}`);
      void steerOrWarn(steer, { act: 'look' }, 'keys will not reach it');
    },
  };
}

/**
 * Connects the terminal to the job and has its program redraw the screen. Resolves when the user
 * leaves.
 */
function lendTerminal(
  terminal: JobTerminal,
  steer: Steer,
  modes: readonly string[],
): Promise<'left'> {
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
