// Reads the files of /proc, which may vanish or be closed to this account at any time.
import { openSync, promises, readdirSync, readSync } from 'node:fs';
import { MIB } from '../../util/index.ts';
import { closing } from '../files/descriptors.ts';
import { ifThere, namesIn, NO_ACCESS, textIn, UNREADABLE, whenThere } from '../files/if-there.ts';

const DIGITS = /^[0-9]+$/;
/** Linux allows no more for the arguments and variables of a program. */
const ENVIRONMENT_BYTES_MAX = 6 * MIB;

/** Only the pages that were ever filled take memory. */
let environmentBuffer: Buffer | undefined;

/**
 * A file of /proc, or '' if it can't be read. Invalid UTF-8 becomes U+FFFD; other encodings are
 * slow.
 */
export const readProc = (file: string): string => textIn(file, NO_ACCESS) ?? '';

/** For the files of /proc and /sys that the kernel is slow to make. '' if one can't be read. */
export const readProcAsync = async (file: string): Promise<string> =>
  (await whenThere(promises.readFile(file, 'utf8'), UNREADABLE))?.trim() ?? '';

export const namesInAsync = async (folder: string): Promise<string[]> =>
  (await whenThere(promises.readdir(folder), UNREADABLE)) ?? [];

/**
 * The environment with which a process was started, with a NUL before and after each entry; '' if
 * it has none, or hides it. Null while `exec` replaces its program: Linux shows no variables then.
 */
export function readEnvironment(pid: number): string | null {
  const entries = ifThere(() => readAtOnce(`/proc/${pid}/environ`), NO_ACCESS);
  if (entries === null) return '';
  if (entries !== '') return `\0${entries}`;

  const { virtualBytes, codeStart, variablesStart, variablesEnd } = statOf(pid);
  // The kernel notes the address of the code last. Some sandboxes show it for no process at all.
  const isLoading = virtualBytes !== '0' && codeStart === '0' && statOf('self').codeStart !== '0';
  const hasLoadedMeanwhile = variablesStart !== variablesEnd;
  return isLoading || hasLoadedMeanwhile ? null : '';
}

/** After an `exec` between two reads, the second one would find nothing, as at the file's end. */
function readAtOnce(file: string): string {
  const buffer = (environmentBuffer ??= Buffer.allocUnsafeSlow(ENVIRONMENT_BYTES_MAX));
  return closing(openSync(file, 'r'), (fd) => buffer.toString('utf8', 0, readSync(fd, buffer)));
}

export const allPids = (): number[] =>
  readdirSync('/proc').flatMap((name) => (DIGITS.test(name) ? [Number(name)] : []));

/** Fields of `/proc/PID/stat`, see proc(5). All are undefined if the process is gone. */
export function statOf(pid: number | 'self' | `${number}/task/${string}`) {
  const stat = readProc(`/proc/${pid}/stat`);
  // The name before the state may hold any byte.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return {
    state: fields[0] || undefined,
    ppid: fields[1],
    pgid: fields[2],
    sid: fields[3],
    terminalDevice: fields[4],
    foregroundPgid: fields[5],
    flags: fields[6],
    minorFaults: fields[7],
    majorFaults: fields[9],
    userTicks: fields[11],
    systemTicks: fields[12],
    threadCount: fields[17],
    startTicks: fields[19],
    virtualBytes: fields[20],
    codeStart: fields[23],
    variablesStart: fields[47],
    variablesEnd: fields[48],
  };
}

/** The state of a process is that of its first thread, which may only wait for the others. */
export function hasBusyThread(pid: number): boolean {
  const threads = namesIn(`/proc/${pid}/task`, NO_ACCESS);
  return threads.some((thread) => statOf(`${pid}/task/${thread}`).state === 'R');
}
