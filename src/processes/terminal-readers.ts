// Tells whether a command wants keys from its terminal, so that its client can leave other keys to the user's shell.
// No call answers that, but proc(5) shows for each thread in which system call it waits, and with which arguments.
import { open, readdir, readFile, readlink } from 'node:fs/promises';
import { settingsOf } from './suspend-key.ts';
import { whenThere } from '../platform/if-there.ts';

type Wait = 'read' | 'select' | 'poll' | 'epoll' | 'unknown';

/** The numbers of the system calls that wait for input, from unistd.h. What io_uring waits for is not shown. */
const CALLS: Readonly<Record<string, Readonly<Record<Wait, readonly number[]>>>> = {
  x64: { read: [0, 19, 275], select: [23, 270], poll: [7, 271], epoll: [232, 281, 441], unknown: [426] },
  arm64: { read: [63, 65, 76], select: [72], poll: [73], epoll: [22, 441], unknown: [426] },
};
/** Only so many of the descriptors that one call waits for are examined. A terminal has one of the first. */
const DESCRIPTORS_MAX = 256;
const POLLFD_BYTES = 8;
const POLLIN = 1;
/** A program that has switched one of these off handles keys or line ends itself, or asks for a password. */
const CHANGED_MODE = /\s-(?:icanon|echo|isig|opost|onlcr)\s/;

/**
 * Whether a process waits for input from the terminal, or has changed its mode. It needs /proc. True wherever that
 * can't be known, since a command must get the keys that it waits for.
 * @throws if a process may not be examined, such as sudo, or `stty` fails
 */
export async function isTerminalRead(device: string, pids: readonly number[]): Promise<boolean> {
  const calls = CALLS[process.arch];
  if (calls === undefined) return true;
  const waits = await Promise.all(pids.map((pid) => unlessGone(waitsFor(device, `/proc/${pid}`, calls))));
  return waits.includes(true) || CHANGED_MODE.test(await settingsOf(device));
}

async function waitsFor(device: string, folder: string, calls: (typeof CALLS)[string]): Promise<boolean> {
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
async function descriptorsOf(folder: string, wait: Wait, first: number, second: number): Promise<number[]> {
  if (wait === 'read') return [first];
  if (wait === 'epoll') {
    const watched = (await readFile(`${folder}/fdinfo/${first}`, 'latin1')).matchAll(/^tfd: +(\d+) events: +(\w+)/gm);
    return [...watched].flatMap(([, fd, events = '']) => (Number.parseInt(events, 16) & POLLIN ? Number(fd) : []));
  }
  const [address, count] = wait === 'poll' ? [first, second] : [second, first];
  if (address === 0) return [];
  const indexes = Array.from({ length: Math.min(count, DESCRIPTORS_MAX) }, (_, at) => at);
  const list = Buffer.alloc(wait === 'poll' ? indexes.length * POLLFD_BYTES : Math.ceil(indexes.length / 8));
  const memory = await open(`${folder}/mem`);
  await memory.read(list, 0, list.length, address).finally(() => memory.close());
  if (wait === 'select') return indexes.filter((fd) => (list.readUInt8(fd >> 3) >> (fd % 8)) & 1);
  const entries = indexes.map((at) => list.subarray(at * POLLFD_BYTES));
  return entries.filter((entry) => entry.readInt16LE(4) & POLLIN).map((entry) => entry.readInt32LE(0));
}

/** Processes, threads and descriptors of a build come and go while they are examined. */
const unlessGone = <T>(reading: Promise<T>): Promise<T | null> => whenThere(reading, ['ENOENT', 'ESRCH', 'EIO']);
