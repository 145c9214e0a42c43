// Finds out what Ctrl-Z means to a command, and whether the command waits for keyboard input. If it
// does not, its client can leave typed keys to the user's shell. No system call reports that, but
// proc(5) shows in which system call each thread waits, with its arguments.
import { open, readdir, readFile, readlink } from 'node:fs/promises';
import { execFile } from 'node:child_process';
import { constants } from 'node:os';
import { promisify } from 'node:util';
import { whenThere } from '../platform/if-there.ts';
import { system } from '../platform/system/this-system.ts';

type Wait = 'read' | 'select' | 'poll' | 'epoll' | 'unknown';

/**
 * The numbers of the system calls that wait for input, from unistd.h. What io_uring waits for is
 * not shown.
 */
const CALLS: Readonly<Record<string, Readonly<Record<Wait, readonly number[]>>>> = {
  x64: {
    read: [0, 19, 275],
    select: [23, 270],
    poll: [7, 271],
    epoll: [232, 281, 441],
    unknown: [426],
  },
  arm64: { read: [63, 65, 76], select: [72], poll: [73], epoll: [22, 441], unknown: [426] },
};
/**
 * At most this many of the descriptors that one call waits for are examined. A terminal is usually
 * among them.
 */
const DESCRIPTORS_MAX = 256;
const POLLFD_BYTES = 8;
const POLLIN = 1;
/**
 * A program that has switched one of these off handles keys or line ends itself, or asks for a
 * password.
 */
const CHANGED_MODE = /\s-(?:icanon|echo|isig|opost|onlcr)\s/;

/**
 * Whether a process waits for input from the terminal, or has changed its mode. Needs /proc. True
 * whenever that can't be known, since a command must get the keys that it waits for.
 * @throws if a process may not be examined, such as sudo, or `stty` fails
 */
export async function isTerminalRead(device: string, pids: readonly number[]): Promise<boolean> {
  const calls = CALLS[process.arch];
  if (calls === undefined) return true;
  const waits = await Promise.all(
    pids.map((pid) => unlessGone(waitsFor(device, `/proc/${pid}`, calls))),
  );
  return waits.includes(true) || CHANGED_MODE.test(await settingsOf(device));
}

async function waitsFor(
  device: string,
  folder: string,
  calls: (typeof CALLS)[string],
): Promise<boolean> {
  for (const thread of await readdir(`${folder}/task`)) {
    const line = await unlessGone(readFile(`${folder}/task/${thread}/syscall`, 'latin1'));
    const [call = -1, first = 0, second = 0] = (line ?? 'running').split(' ').map(Number);
    const wait = (Object.keys(calls) as Wait[]).find((kind) => calls[kind].includes(call));
    if (wait === undefined) continue;
    if (wait === 'unknown') return true;
    for (const fd of await descriptorsOf(folder, wait, first, second)) {
      const target = await unlessGone(readlink(`${folder}/fd/${fd}`));
      if (target === device || target === '/dev/tty') return true;
    }
  }
  return false;
}

/** The descriptors from which a system call with these first two arguments waits for input. */
async function descriptorsOf(
  folder: string,
  wait: Wait,
  first: number,
  second: number,
): Promise<number[]> {
  if (wait === 'read') return [first];
  if (wait === 'epoll') {
    const watched = (await readFile(`${folder}/fdinfo/${first}`, 'latin1')).matchAll(
      /^tfd: +(\d+) events: +(\w+)/gm,
    );
    return [...watched].flatMap(([, fd, events = '']) =>
      Number.parseInt(events, 16) & POLLIN ? Number(fd) : [],
    );
  }
  const address = wait === 'poll' ? first : second;
  const count = wait === 'poll' ? second : first;
  if (address === 0) return [];
  const indexes = Array.from({ length: Math.min(count, DESCRIPTORS_MAX) }, (_, at) => at);
  const list = Buffer.alloc(
    wait === 'poll' ? indexes.length * POLLFD_BYTES : Math.ceil(indexes.length / 8),
  );
  const memory = await open(`${folder}/mem`);
  await memory.read(list, 0, list.length, address).finally(() => memory.close());
  if (wait === 'select') return indexes.filter((fd) => (list.readUInt8(fd >> 3) >> (fd % 8)) & 1);
  const entries = indexes.map((at) => list.subarray(at * POLLFD_BYTES));
  return entries
    .filter((entry) => entry.readInt16LE(4) & POLLIN)
    .map((entry) => entry.readInt32LE(0));
}

/** Processes, threads and descriptors of a build come and go while they are examined. */
const unlessGone = <T>(reading: Promise<T>): Promise<T | null> =>
  whenThere(reading, ['ENOENT', 'ESRCH', 'EIO']);

const ASK_MS_MAX = 2000;
const SYSTEM_PATH = '/usr/bin:/bin';

/**
 * What Ctrl-Z means to the command that leads a terminal's session:
 * - `stops`: the terminal turns the key into SIGTSTP. The system drops it, as no shell could resume
 *   the command;
 * - `is_read`: the command reads the key itself, and is prepared to be stopped, as editors are;
 * - `is_its_own`: the command controls jobs as a shell does, passes the key on as ssh does, or
 *   ignores it.
 */
type SuspendKey = 'stops' | 'is_read' | 'is_its_own';

/**
 * @param device the terminal, such as /dev/pts/3
 * @throws if the command has ended, or `stty` or `ps` fails
 */
export async function suspendKeyOf(leaderPid: number, device: string): Promise<SuspendKey> {
  const settings = await settingsOf(device);
  const isSignal = /\sisig\s/.test(settings) && /\ssusp = \^Z/.test(settings);
  if (!system.hasProc) {
    // Without /proc, a process's signal handling is unknown. A shell at its prompt reads single
    // keys, not lines.
    const foreground = Number(await outputOf('ps', ['-o', 'tpgid=', '-p', String(leaderPid)]));
    return foreground === leaderPid && isSignal && /\sicanon\s/.test(settings)
      ? 'stops'
      : 'is_its_own';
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

const settingsOf = (device: string): Promise<string> =>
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
