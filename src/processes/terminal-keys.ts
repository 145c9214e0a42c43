// Finds out what Ctrl-Z means to a command, and whether the command waits for keyboard input. If it
// does not, its client can leave typed keys to the user's shell. No system call reports that, but
// proc(5) shows in which system call each thread waits, with its arguments.
import { open, readdir, readFile, readlink } from 'node:fs/promises';
import { execFile } from 'node:child_process';
import { constants } from 'node:os';
import { promisify } from 'node:util';
import { whenThere } from '../platform/files/if-there.ts';
import { system } from '../platform/system/this-system.ts';

type Wait = 'read' | 'select' | 'poll' | 'epoll' | 'unknown';
type CallNumbers = Readonly<Record<Wait, readonly number[]>>;

/**
 * The numbers of the system calls that wait for input, from unistd.h. What io_uring waits for is
 * not shown.
 */
const CALLS: Readonly<Record<string, CallNumbers>> = {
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
/** `struct pollfd` of poll(2) begins with the descriptor, which the awaited events follow. */
const POLLFD_BYTES = 8;
const POLLFD_EVENTS_AT = 4;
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
  return (await isAwaited(device, pids)) !== false || CHANGED_MODE.test(await settingsOf(device));
}

/** The same for the pipe that is a command's stdin, but undefined if that can't be known. */
export async function isStdinRead(
  leaderPid: number,
  pids: readonly number[],
): Promise<boolean | undefined> {
  const pipe = await unlessGone(readlink(`/proc/${leaderPid}/fd/0`));
  return pipe !== null && isAwaited(pipe, pids);
}

async function isAwaited(device: string, pids: readonly number[]): Promise<boolean | undefined> {
  const calls = CALLS[process.arch];
  if (calls === undefined) return undefined;
  const waits = await Promise.all(
    pids.map((pid) => unlessGone(waitsForTerminal(device, `/proc/${pid}`, calls))),
  );
  return waits.includes(true);
}

/** @param folder that of the process in /proc */
async function waitsForTerminal(
  device: string,
  folder: string,
  calls: CallNumbers,
): Promise<boolean> {
  for (const thread of await readdir(`${folder}/task`)) {
    const line = await unlessGone(readFile(`${folder}/task/${thread}/syscall`, 'latin1'));
    const [call = -1, ...args] = (line ?? 'running').split(' ').map(Number);
    const wait = (Object.keys(calls) as Wait[]).find((kind) => calls[kind].includes(call));
    if (wait === undefined) continue;
    if (wait === 'unknown') return true;

    for (const fd of await awaitedDescriptors(folder, wait, args)) {
      const target = await unlessGone(readlink(`${folder}/fd/${fd}`));
      if (target === device || target === '/dev/tty') return true;
    }
  }
  return false;
}

async function awaitedDescriptors(
  folder: string,
  wait: Exclude<Wait, 'unknown'>,
  [first = 0, second = 0]: readonly number[],
): Promise<number[]> {
  if (wait === 'read') return [first];
  if (wait === 'epoll') return descriptorsOfEpoll(folder, first);
  if (wait === 'poll') return descriptorsOfPoll(folder, { address: first, count: second });
  return descriptorsOfSelect(folder, { count: first, address: second });
}

/** A list in the memory of another process. The address 0 stands for no list. */
interface ListInMemory {
  readonly address: number;
  readonly count: number;
}

async function descriptorsOfEpoll(folder: string, epollFd: number): Promise<number[]> {
  const info = await readFile(`${folder}/fdinfo/${epollFd}`, 'latin1');
  return [...info.matchAll(/^tfd: +(\d+) events: +(\w+)/gm)]
    .filter(([, , events = '']) => Number.parseInt(events, 16) & POLLIN)
    .map(([, fd]) => Number(fd));
}

async function descriptorsOfPoll(folder: string, list: ListInMemory): Promise<number[]> {
  if (list.address === 0) return [];
  const indexes = examinedIndexes(list);
  const entries = await readMemory(folder, list.address, indexes.length * POLLFD_BYTES);
  return indexes
    .map((index) => entries.subarray(index * POLLFD_BYTES))
    .filter((entry) => entry.readInt16LE(POLLFD_EVENTS_AT) & POLLIN)
    .map((entry) => entry.readInt32LE(0));
}

/** select(2) takes one bit for each descriptor. */
async function descriptorsOfSelect(folder: string, list: ListInMemory): Promise<number[]> {
  if (list.address === 0) return [];
  const fds = examinedIndexes(list);
  const bits = await readMemory(folder, list.address, Math.ceil(fds.length / 8));
  return fds.filter((fd) => (bits.readUInt8(fd >> 3) >> (fd % 8)) & 1);
}

const examinedIndexes = ({ count }: ListInMemory): number[] =>
  Array.from({ length: Math.min(count, DESCRIPTORS_MAX) }, (_, index) => index);

async function readMemory(folder: string, address: number, size: number): Promise<Buffer> {
  const bytes = Buffer.alloc(size);
  const memory = await open(`${folder}/mem`);
  await memory.read(bytes, 0, size, address).finally(() => memory.close());
  return bytes;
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
  return system.hasProc
    ? suspendKeyByProc(leaderPid, settings)
    : suspendKeyByPs(leaderPid, settings);
}

async function suspendKeyByProc(leaderPid: number, settings: string): Promise<SuspendKey> {
  const [stat, status] = await Promise.all([
    readFile(`/proc/${leaderPid}/stat`, 'latin1'),
    readFile(`/proc/${leaderPid}/status`, 'latin1'),
  ]);
  const fieldsAfterName = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const foregroundGroup = Number(fieldsAfterName[5]);

  if (foregroundGroup !== leaderPid || isSignalInMask(status, 'SigIgn', 'SIGTSTP'))
    return 'is_its_own';
  if (makesSignalOfCtrlZ(settings)) return 'stops';
  return isSignalInMask(status, 'SigCgt', 'SIGTSTP') ? 'is_read' : 'is_its_own';
}

/**
 * Without /proc, a process's signal handling is unknown. But a shell at its prompt reads single
 * keys, not lines.
 */
async function suspendKeyByPs(leaderPid: number, settings: string): Promise<SuspendKey> {
  const foregroundGroup = Number(await outputOf('ps', ['-o', 'tpgid=', '-p', String(leaderPid)]));
  const readsLines = /\sicanon\s/.test(settings);
  const stops = foregroundGroup === leaderPid && makesSignalOfCtrlZ(settings) && readsLines;
  return stops ? 'stops' : 'is_its_own';
}

const makesSignalOfCtrlZ = (settings: string): boolean =>
  /\sisig\s/.test(settings) && /\ssusp = \^Z/.test(settings);

const settingsOf = (device: string): Promise<string> =>
  outputOf('stty', [system.hasProc ? '-F' : '-f', device, '-a']);

/** @throws if the process has ended, or there is no /proc */
export const ignoresInterrupt = async (pid: number): Promise<boolean> =>
  isSignalInMask(await readFile(`/proc/${pid}/status`, 'latin1'), 'SigIgn', 'SIGINT');

/** Whether a process ignores (`SigIgn`) or catches (`SigCgt`) a signal, by its status in /proc. */
function isSignalInMask(
  status: string,
  mask: 'SigIgn' | 'SigCgt',
  signal: NodeJS.Signals,
): boolean {
  const hexDigits = new RegExp(`^${mask}:\\s*(\\w+)`, 'm').exec(status)?.[1] ?? '0';
  const bitOfSignal = 1n << BigInt(constants.signals[signal] - 1);
  return (BigInt(`0x${hexDigits}`) & bitOfSignal) !== 0n;
}

async function outputOf(file: string, args: readonly string[]): Promise<string> {
  const env = { PATH: `${SYSTEM_PATH}:${process.env['PATH'] ?? ''}`, LC_ALL: 'C' };
  return (await promisify(execFile)(file, args, { env, timeout: ASK_MS_MAX })).stdout;
}
