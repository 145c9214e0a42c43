import { lstatSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { basename } from 'node:path';
import { ifThere, namesIn, textIn, UNREADABLE } from '../files/if-there.ts';
import { hasSleptSince, type RunTimes, runTimesOf } from './linux-run-times.ts';
import { allPids, readProc, statOf } from './proc-files.ts';
import type { FileIdentity } from './system-interface.ts';

/** O_WRONLY or O_RDWR. The kernel shows the flags as an octal number. */
const WRITING = 0o3;
/**
 * A shared, writable mapping in /proc/PID/maps, see proc(5): permissions, offset, device, inode and
 * path.
 */
const WRITABLE_MAPPING = /w[x-]s [\da-f]+ ([\da-f]+):([\da-f]+) (\d+) +(\/[^\n]*)/g;
/** The link of a descriptor in /proc has this permission if it is open for writing. */
const OWNER_MAY_WRITE = 0o200;
/** To prove that a thread has slept takes as long as to read this many descriptors. */
const DESCRIPTORS_PER_THREAD = 4;
/** The target of a descriptor such as a socket or a pipe is no path. */
const NO_FILE = /^[^/]/;
const ANY_DISK = '*';
/** PF_KTHREAD among the flags in /proc/PID/stat: see the kernel's sched.h. */
const KERNEL_THREAD = 0x20_0000;
/** The children of kthreadd, which starts all threads of the kernel. Not every kernel lists them. */
const CHILDREN_OF_KERNEL = '/proc/2/task/2/children';

/**
 * Finds which of the files another process has open or mapped for writing. Compares inodes, since
 * processes may see a tree at other paths. Names are checked first, because reading them never
 * waits for a mount, as `stat` may.
 */
export function writtenInodes(files: readonly FileIdentity[]): ReadonlySet<number> {
  const names = new Set(files.map(({ path }) => basename(path)));
  const hasOtherNames = files.some(({ stat }) => stat.nlink > 1);
  // A file that was hard-linked to another name and then replaced still shows its old name, marked
  // as deleted.
  const mayBeWanted = (path: string): boolean =>
    hasOtherNames || names.has(basename(path)) || path.endsWith(' (deleted)');

  const wanted = new Set(files.map(({ stat }) => `${stat.dev ?? ANY_DISK} ${stat.ino}`));
  const isWanted = ({ dev, ino }: Inode): boolean =>
    wanted.has(`${dev} ${ino}`) || wanted.has(`${ANY_DISK} ${ino}`);

  const written = new Set<number>();
  for (const pid of pidsThatMayWrite()) {
    const { descriptors, mappings } = lookAt(pid);
    for (const opened of openedForWriting(pid, descriptors, mayBeWanted))
      if (isWanted(opened)) written.add(opened.ino);
    // On Btrfs and overlayfs a mapping has another device than `stat` gives, so the name may stand
    // in for that.
    for (const mapped of mappings)
      if (isWanted(mapped) || names.has(mapped.name)) written.add(mapped.ino);
  }
  return written;
}

/** The files that a process has open for writing, among those whose paths pass `mayBeWanted`. */
function openedForWriting(
  pid: number,
  descriptors: readonly string[],
  mayBeWanted: (path: string) => boolean,
): Inode[] {
  const opened: Inode[] = [];
  for (const fd of descriptors) {
    const link = `/proc/${pid}/fd/${fd}`;
    const path = targetOf(link);
    if (!path.startsWith('/') || !mayBeWanted(path) || !isForWriting(pid, fd)) continue;

    const stat = ifThere(() => statSync(link), UNREADABLE);
    if (stat !== null) opened.push(stat);
  }
  return opened;
}

const targetOf = (link: string): string =>
  ifThere(() => readlinkSync(link, 'latin1'), UNREADABLE) ?? '';

function isForWriting(pid: number, fd: string): boolean {
  const info = textIn(`/proc/${pid}/fdinfo/${fd}`, UNREADABLE) ?? '';
  const flags = Number.parseInt(/^flags:\s*(\d+)/m.exec(info)?.[1] ?? '0', 8);
  return (flags & WRITING) !== 0;
}

/**
 * The other processes, without those known as threads of the kernel, which are most of all and have
 * no files. A program that has got the pid of such a thread is no child of the kernel.
 */
function pidsThatMayWrite(): number[] {
  const pids = new Set(allPids());
  for (const pid of knownProcesses.keys()) if (!pids.has(pid)) knownProcesses.delete(pid);

  for (const pid of readProc(CHILDREN_OF_KERNEL).split(' ').map(Number))
    if (knownProcesses.get(pid)?.isKernelThread === true) pids.delete(pid);
  pids.delete(process.pid);
  return [...pids];
}

interface Inode {
  readonly dev: number;
  readonly ino: number;
}

interface MappedFile extends Inode {
  readonly name: string;
}

interface KnownProcess {
  /** Only their numbers are kept, since another process may rename their files. */
  readonly descriptors: readonly string[];
  /** Whether the descriptors that can't write to a file have been taken out. */
  readonly isSifted: boolean;
  /** The files that it can write through memory, which needs no open descriptor. */
  readonly mappings: readonly MappedFile[];
  /** The process's start, its page faults and the size of its memory. */
  readonly activity: string;
  readonly isKernelThread: boolean;
  /** Whether it has so few threads that a proof of their sleep costs less than reading it anew. */
  readonly isWorthProof: boolean;
  /** From before the descriptors and mappings were read. */
  readonly runTimes: RunTimes | null;
}

/** What was last read of each living process. */
const knownProcesses = new Map<number, KnownProcess>();

/** Most processes sleep, and one that has not run since it was read has opened nothing. */
function lookAt(pid: number): KnownProcess {
  const known = knownProcesses.get(pid);
  const hasSlept = known !== undefined && known.runTimes !== null && hasSleptSince(known.runTimes);
  const present = hasSlept ? sifted(pid, known) : readProcess(pid, known);
  knownProcesses.set(pid, present);
  return present;
}

/** Sifting costs more than one reading, so it waits until a process is seen to sleep. */
function sifted(pid: number, known: KnownProcess): KnownProcess {
  if (known.isSifted) return known;
  const descriptors = known.descriptors.filter((fd) => {
    const link = `/proc/${pid}/fd/${fd}`;
    const mode = ifThere(() => lstatSync(link).mode, UNREADABLE) ?? OWNER_MAY_WRITE;
    return (mode & OWNER_MAY_WRITE) !== 0 && !NO_FILE.test(targetOf(link));
  });
  return { ...known, descriptors, isSifted: true };
}

/**
 * The list of all mappings is long. A process that maps a file grows, and its first write is a page
 * fault; only then is that list read anew.
 */
function readProcess(pid: number, known: KnownProcess | undefined): KnownProcess {
  const runTimes = known?.isWorthProof === true ? runTimesOf(pid) : null;
  const descriptors = namesIn(`/proc/${pid}/fd`, UNREADABLE);
  const { flags, minorFaults, majorFaults, startTicks, virtualBytes, threadCount } = statOf(pid);
  const activity = [startTicks, minorFaults, majorFaults, virtualBytes].join(' ');
  return {
    descriptors,
    isSifted: false,
    mappings: known?.activity === activity ? known.mappings : readWritableMappings(pid),
    activity,
    isKernelThread: (Number(flags) & KERNEL_THREAD) !== 0,
    isWorthProof: Number(threadCount) * DESCRIPTORS_PER_THREAD <= descriptors.length,
    runTimes,
  };
}

function readWritableMappings(pid: number): MappedFile[] {
  const maps = ifThere(() => readFileSync(`/proc/${pid}/maps`, 'latin1'), UNREADABLE) ?? '';
  return [...maps.matchAll(WRITABLE_MAPPING)].map(([, major = '', minor = '', ino, path = '']) => ({
    dev: deviceNumber(Number.parseInt(major, 16), Number.parseInt(minor, 16)),
    ino: Number(ino),
    name: basename(path),
  }));
}

/**
 * As makedev(3): the low byte of the minor number, 12 bits of the major one, and the rest of the
 * minor one.
 */
const deviceNumber = (major: number, minor: number): number =>
  (minor % 2 ** 8) + major * 2 ** 8 + Math.floor(minor / 2 ** 8) * 2 ** 20;
