import { readlinkSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { KIB } from '../../util/index.ts';
import { ifThere, NO_ACCESS } from '../files/if-there.ts';
import {
  findListeners,
  findOwnConnections,
  listeningRows,
  readTcpTables,
  socketsOf,
} from './linux-sockets.ts';
import { writtenInodes } from './linux-writers.ts';
import {
  allPids,
  hasBusyThread,
  namesInAsync,
  readEnvironment,
  readProc,
  readProcAsync,
  statOf,
} from './proc-files.ts';
import type { FileIdentity, ProcessRow, ProcessTable, System } from './system-interface.ts';
import { portsNotFree } from './tried-ports.ts';

/** Every Linux has at least this many pids, unless somebody has lowered pid_max. */
export const PIDS_MIN = 32_768;
/**
 * A range of up to this many pids is probed pid by pid, which is faster than listing /proc on a
 * large machine.
 */
const PIDS_TRIED_MAX = 32;
/** The statfs(2) types of ext2 to ext4, XFS, Btrfs, tmpfs, F2FS, ZFS and overlayfs. */
const LOCAL_DISKS = [
  0xef53, 0x58465342, 0x9123683e, 0x01021994, 0xf2f52010, 0x2fc12fc1, 0x794c7630,
];

/** Implements `System` for Linux, by reading /proc and /sys. The interface explains the members. */
export class Linux implements System {
  readonly hasProc = true;
  readonly hasNamespaces = true;
  readonly hasAccountFiles = true;
  readonly foldsNames = false;
  readonly watchesRecursively = false;
  readonly protectsOwnPrograms = false;
  readonly asksInDialogs = false;
  readonly guestBridges = null;
  readonly socketPathBytesMax = 107;
  readonly serviceManager = 'systemd';
  readonly clockSyncCommand = 'sudo timedatectl set-ntp true';
  readonly fileOpener = 'xdg-open';
  readonly keepAwakeCommand = [
    'systemd-inhibit',
    '--what=sleep:idle',
    '--who=meshwork',
    '--why=runs jobs of other nodes',
  ] as const;
  readonly readMemory = null;

  /** The start tag is in clock ticks since the boot. */
  process(pid: number): ProcessRow | null {
    const { state, ppid, pgid, sid, startTicks: startTag } = statOf(pid);
    const hasExited = state === 'Z' || state === 'X';
    if (startTag === undefined || hasExited) return null;
    return { pid, ppid: Number(ppid), pgid: Number(pgid), sid: Number(sid), startTag };
  }

  isStillRunning(pid: number, startTag: string): boolean {
    return this.process(pid)?.startTag === startTag;
  }

  mayBeAlive({ pid, startTag }: ProcessRow): boolean {
    return this.isStillRunning(pid, startTag);
  }

  /**
   * A short range is probed pid by pid. The result then ends at `toPid`, and also contains the ids
   * of threads.
   */
  async processes(fromPid = 1, toPid = Number.POSITIVE_INFINITY): Promise<ProcessTable> {
    const count = toPid - fromPid + 1;
    const pids =
      count > 0 && count <= PIDS_TRIED_MAX
        ? Array.from({ length: count }, (_, index) => fromPid + index)
        : allPids().filter((pid) => pid >= fromPid);
    return {
      rows: pids.flatMap((pid) => this.process(pid) ?? []),
      bytesOf: anonymousMemoryOf,
      isBusy: hasBusyThread,
    };
  }

  async environments(): Promise<(pid: number) => string | null> {
    return readEnvironment;
  }

  async filesAt(): Promise<ReadonlyMap<number, string>> {
    return new Map();
  }

  commandLineOf(pid: number): string {
    return readProc(`/proc/${pid}/cmdline`).replaceAll('\0', ' ');
  }

  ownCommandLines(): { readonly pid: number; readonly line: string }[] {
    const own = allPids().filter(
      (pid) => ifThere(() => statSync(`/proc/${pid}`).uid, NO_ACCESS) === process.getuid?.(),
    );
    return own.map((pid) => ({ pid, line: this.commandLineOf(pid) }));
  }

  isInForeground(): boolean {
    const { pgid, foregroundPgid } = statOf('self');
    // 0 or less: no controlling terminal, or one of another pid namespace. Nothing stops the
    // process then.
    return foregroundPgid === pgid || Number(foregroundPgid) <= 0;
  }

  bootId(): string | null {
    return readProc('/proc/sys/kernel/random/boot_id').trim() || null;
  }

  filesBeingWritten<T extends FileIdentity>(files: readonly T[]): T[] {
    if (files.length === 0) return [];
    const inodes = writtenInodes(files);
    return files.filter(({ stat }) => inodes.has(stat.ino));
  }

  isOwnDisk(type: number): boolean {
    return LOCAL_DISKS.includes(type);
  }

  /** Of several sockets on one port, the oldest stands for all, since workers come and go. */
  async listeningPorts(among: readonly number[]): Promise<ReadonlyMap<number, string>> {
    const rows = listeningRows(await readTcpTables());
    // The daemon itself listens, so a table without a server is one that a sandbox hides.
    if (rows.length === 0) return new Map((await portsNotFree(among)).map((port) => [port, '']));

    const newestFirst = rows
      .filter(({ port }) => among.includes(port))
      .toSorted((one, other) => Number(other.inode) - Number(one.inode));
    return new Map(newestFirst.map(({ port, inode }) => [port, inode]));
  }

  /**
   * Counts the TCP sockets in use. Listing them would take the kernel many milliseconds, however
   * few they are.
   */
  async listenersFingerprint(servers: readonly number[]): Promise<string> {
    const counts = ['/proc/net/sockstat', '/proc/net/sockstat6'].flatMap(
      (file) => /^TCP6?: inuse \d+/m.exec(readProc(file)) ?? [],
    );
    return [...counts, ...servers.flatMap(socketsOf)].join();
  }

  readonly listenersOf = findListeners;
  readonly ownConnections = findOwnConnections;

  async isOnBattery(folder = '/sys/class/power_supply'): Promise<boolean> {
    let isDischarging = false;
    for (const supply of await namesInAsync(folder)) {
      const readSupply = (name: string): Promise<string> =>
        readProcAsync(join(folder, supply, name));
      const type = await readSupply('type');
      if (type === 'Mains' && (await readSupply('online')) === '1') return false;
      // Batteries of mice and the like have the scope `Device`.
      if (type === 'Battery' && (await readSupply('scope')) !== 'Device')
        isDischarging ||= (await readSupply('status')) === 'Discharging';
    }
    return isDischarging;
  }

  async stubs(): Promise<ReadonlySet<string>> {
    return new Set();
  }
}

/** The memory of a process that no file backs, in bytes; 0 if it is gone. */
function anonymousMemoryOf(pid: number): number {
  const kib = /^RssAnon:\s*(\d+) kB$/m.exec(readProc(`/proc/${pid}/status`))?.[1] ?? 0;
  return Number(kib) * KIB;
}

// The functions below need /proc. On macOS they find none, and return their value for "unknown".

/**
 * CPU ticks and state of a process whose stdin is a pipe; else null. Shells give other background
 * jobs /dev/null.
 */
export function pipeReaderAt(
  pid: number,
): { readonly ticks: number; readonly isBusy: boolean } | null {
  const stdin = ifThere(() => readlinkSync(`/proc/${pid}/fd/0`), NO_ACCESS);
  if (stdin?.startsWith('pipe:') !== true) return null;

  const { state, userTicks, systemTicks } = statOf(pid);
  // `R` runs or waits for a core, `D` waits for a disk.
  return { ticks: Number(userTicks) + Number(systemTicks), isBusy: state === 'R' || state === 'D' };
}

/** Pseudo-terminals have these major numbers (devices.txt of the kernel), each for 256 of them. */
const PTS_MAJOR_MIN = 136;
const PTS_MAJOR_MAX = 143;

/** The pseudo-terminal of this process, such as `pts/3`; null if there is none. */
export function terminalOf(): string | null {
  const device = Number(statOf('self').terminalDevice ?? 0);
  const major = (device >> 8) & 0xfff;
  if (major < PTS_MAJOR_MIN || major > PTS_MAJOR_MAX) return null;
  const minor = (device & 0xff) + ((device >> 20) << 8);
  return `pts/${(major - PTS_MAJOR_MIN) * 256 + minor}`;
}

/** As `readEnvironment`, but '' whenever it is unknown. */
export const environmentOf = (pid: number): string => readEnvironment(pid) ?? '';

/**
 * The pid that the system gave out last, in this pid namespace; null if the system doesn't tell.
 */
export function lastPid(): number | null {
  const last = Number(readProc('/proc/loadavg').trim().split(' ')[4]);
  return Number.isInteger(last) && last > 0 ? last : null;
}

/** How many pids the system gives out before it begins anew: 4 million on most machines. */
export const pidCount = (): number => Number(readProc('/proc/sys/kernel/pid_max')) || PIDS_MIN;

/** The pid namespace of this process, or ''. Pids from another namespace mean nothing here. */
export const readPidNamespace = (): string =>
  ifThere(() => readlinkSync('/proc/self/ns/pid'), NO_ACCESS) ?? '';

/** The flag of an entry in the ARP table whose machine has answered. */
const ARP_COMPLETE = 0x2;

/** Whether a machine on the local network has answered for this IPv4 address. False on macOS. */
export function isNeighbour(host: string): boolean {
  const entries = readProc('/proc/net/arp')
    .split('\n')
    .map((line) => line.split(/\s+/));
  return entries.some(
    ([address, , flags]) => address === host && (Number(flags) & ARP_COMPLETE) !== 0,
  );
}
