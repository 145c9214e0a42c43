import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { constants } from 'node:os';
import { promisify } from 'node:util';
import { system } from '../platform/system/this-system.ts';

const ASK_MS_MAX = 2000;
const SYSTEM_PATH = '/usr/bin:/bin';

/**
 * What Ctrl-Z means to the command that leads a terminal's session:
 * - `stops`: the terminal makes SIGTSTP of it. The system drops that signal, since no shell there could resume it;
 * - `is_read`: the command reads the key itself, and is prepared to be stopped, as editors are;
 * - `is_its_own`: it controls jobs as a shell does, passes the key on as ssh does, or ignores it.
 */
export type SuspendKey = 'stops' | 'is_read' | 'is_its_own';

/** @param device the terminal, such as /dev/pts/3 @throws if the command has ended, or `stty` or `ps` fails */
export async function suspendKeyOf(leaderPid: number, device: string): Promise<SuspendKey> {
  const settings = await settingsOf(device);
  const isSignal = /\sisig\s/.test(settings) && /\ssusp = \^Z/.test(settings);
  if (!system.hasProc) {
    // Nothing tells here what a process does with a signal. A shell at its prompt reads single keys, not lines.
    const foreground = Number(await outputOf('ps', ['-o', 'tpgid=', '-p', String(leaderPid)]));
    return foreground === leaderPid && isSignal && /\sicanon\s/.test(settings) ? 'stops' : 'is_its_own';
  }
  const [stat, status] = await Promise.all([
    readFile(`/proc/${leaderPid}/stat`, 'latin1'),
    readFile(`/proc/${leaderPid}/status`, 'latin1'),
  ]);
  const foreground = Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[5]);
  if (foreground !== leaderPid || hasSignal(status, 'SigIgn', 'SIGTSTP')) return 'is_its_own';
  if (isSignal) return 'stops';
  return hasSignal(status, 'SigCgt', 'SIGTSTP') ? 'is_read' : 'is_its_own';
}

/** The output of `stty -a` for a terminal. */
export const settingsOf = (device: string): Promise<string> =>
  outputOf('stty', [system.hasProc ? '-F' : '-f', device, '-a']);

/** @throws if the process has ended, or there is no /proc */
export const ignoresInterrupt = async (pid: number): Promise<boolean> =>
  hasSignal(await readFile(`/proc/${pid}/status`, 'latin1'), 'SigIgn', 'SIGINT');

function hasSignal(status: string, mask: 'SigIgn' | 'SigCgt', signal: NodeJS.Signals): boolean {
  const bits = BigInt(`0x${new RegExp(`^${mask}:\\s*(\\w+)`, 'm').exec(status)?.[1] ?? '0'}`);
  return ((bits >> BigInt(constants.signals[signal] - 1)) & 1n) === 1n;
}

async function outputOf(file: string, args: readonly string[]): Promise<string> {
  const env = { PATH: `${SYSTEM_PATH}:${process.env['PATH'] ?? ''}`, LC_ALL: 'C' };
  return (await promisify(execFile)(file, args, { env, timeout: ASK_MS_MAX })).stdout;
}
