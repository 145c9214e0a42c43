import { promises, readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { KIB } from '../../util/index.ts';
import { ifThere, UNREADABLE, NO_ACCESS, whenThere } from '../if-there.ts';
import type {
  FileIdentity,
  Listener,
  ProcessRow,
  ProcessTable,
  System,
} from './system-interface.ts';
import { portsNotFree } from './tried-ports.ts';

const DIGITS = /^[0-9]+$/;
/** Every Linux has at least this many pids, unless somebody has lowered pid_max. */
export const PIDS_MIN = 32_768;
/**
 * A range of up to this many pids is probed pid by pid, which is faster than listing /proc on a
 * large machine.
 */
const PIDS_TRIED_MAX = 32;
/** O_WRONLY or O_RDWR. The kernel shows the flags as an octal number. */
const WRITING = 0o3;
/**
 * A shared, writable mapping in /proc/PID/maps, see proc(5): permissions, offset, device, inode and
 * path.
 */
const WRITABLE_MAPPING = /w[x-]s [\da-f]+ ([\da-f]+):([\da-f]+) (\d+) +(\/[^\n]*)/g;
const ANY_DISK = '*';
/** PF_KTHREAD among the flags in /proc/PID/stat: see the kernel's sched.h. */
const KERNEL_THREAD = 0x20_0000;
/** The children of kthreadd, which starts all threads of the kernel. Not every kernel lists them. */
const CHILDREN_OF_KERNEL = '/proc/2/task/2/children';
/** TCP_LISTEN in /proc/net/tcp: see proc(5) and the kernel's tcp_states.h. */
const LISTENS = '0A';
/**
 * Localhost and the wildcard address, as /proc/net/tcp has them on x64 and arm64. Java maps IPv4
 * addresses to IPv6.
 */
const LOCAL_ADDRESSES: ReadonlyMap<string, Listener['on']> = new Map([
  ['00000000', 'ipv4'],
  ['0100007F', 'ipv4'],
  ['0000000000000000FFFF000000000000', 'ipv4'],
  ['0000000000000000FFFF00000100007F', 'ipv4'],
  ['00000000000000000000000001000000', 'ipv6'],
  ['00000000000000000000000000000000', 'both'],
]);
/** The statfs(2) types of ext2 to ext4, XFS, Btrfs, tmpfs, F2FS, ZFS and overlayfs. */
const LOCAL_DISKS = [
  0xef53, 0x58465342, 0x9123683e, 0x01021994, 0xf2f52010, 0x2fc12fc1, 0x794c7630,
];

/**
 * A file of /proc, or '' if it can't be read. Invalid UTF-8 becomes U+FFFD; other encodings are
 * slow.
 */
const readProc = (file: string): string =>
  ifThere(() => readFileSync(file, 'utf8'), NO_ACCESS) ?? '';
const allPids = (): number[] =>
  readdirSync('/proc').flatMap((name) => (DIGITS.test(name) ? [Number(name)] : []));

/**
 * The fields of `/proc/PID/stat` from the state on, see proc(5). The name before it may hold any
 * byte.
 */
function statOf(pid: number | 'self'): string[] {
  const stat = readProc(`/proc/${pid}/stat`);
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}

/** Implements `System` for Linux, by reading /proc and /sys. The interface explains the members. */
export class Linux implements System {
  readonly hasProc = true;
  readonly hasNamespaces = true;
  readonly hasAccountFiles = true;
  readonly foldsNames = false;
  readonly watchesRecursively = false;
  readonly protectsOwnPrograms = false;
  readonly socketPathBytesMax = 107;
  readonly serviceManager = 'systemd';
  readonly setsClock = 'sudo timedatectl set-ntp true';
  readonly opensFiles = 'xdg-open';
  readonly keepsAwake = [
    'systemd-inhibit',
    '--what=sleep:idle',
    '--who=meshwork',
    '--why=runs jobs of other nodes',
  ] as const;
  readonly readMemory = null;

  /** The start tag is in clock ticks since the boot. */
  process(pid: number): ProcessRow | null {
    const { 0: state, 1: ppid, 2: pgid, 3: sid, 19: startTag } = statOf(pid);
    if (startTag === undefined || state === 'Z' || state === 'X') return null;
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
      bytesOf: (pid) =>
        Number(/^RssAnon:\s*(\d+) kB$/m.exec(readProc(`/proc/${pid}/status`))?.[1] ?? 0) * KIB,
    };
  }

  async environments(): Promise<(pid: number) => string> {
    return environmentOf;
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
    const { 2: group, 5: foreground } = statOf('self');
    // 0 or less: no controlling terminal, or one of another pid namespace. Nothing stops the
    // process then.
    return foreground === group || Number(foreground) <= 0;
  }

  bootId(): string | null {
    return readProc('/proc/sys/kernel/random/boot_id').trim() || null;
  }

  filesBeingWritten<T extends FileIdentity>(files: readonly T[]): T[] {
    const inodes = files.length === 0 ? null : writtenInodes(files);
    return files.filter(({ stat }) => inodes?.has(stat.ino));
  }

  isOwnDisk(type: number): boolean {
    return LOCAL_DISKS.includes(type);
  }

  async listeningPorts(among: readonly number[]): Promise<ReadonlySet<number>> {
    return new Set((await this.listeningSockets(among)).keys());
  }

  /** Of several sockets on one port, the oldest stands for all, since workers come and go. */
  async listeningSockets(among: readonly number[]): Promise<ReadonlyMap<number, string>> {
    const rows = listeningRows(await tcpTables());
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
  async listenersMark(servers: readonly number[]): Promise<string> {
    return ['', '6']
      .flatMap(
        (version) => /^TCP6?: inuse \d+/m.exec(readProc(`/proc/net/sockstat${version}`)) ?? [],
      )
      .concat(servers.flatMap(socketsOf))
      .join();
  }

  async listenersOf(pids: readonly number[]): Promise<Listener[]> {
    const owners = new Map(
      pids.flatMap((pid) => socketsOf(pid).map((inode) => [inode, pid] as const)),
    );
    return listeningRows(owners.size === 0 ? '' : await tcpTables()).flatMap(
      ({ address, port, inode }) => {
        const pid = owners.get(inode);
        const on = LOCAL_ADDRESSES.get(address);
        return pid === undefined || on === undefined ? [] : [{ pid, port, on }];
      },
    );
  }

  /** A socket that no process holds any more has the inode 0, and may seem to be root's. */
  async ownConnections(): Promise<ReadonlySet<string>> {
    const own = tcpRows(await tcpTables()).filter(
      ({ uid, inode }) => uid === process.getuid?.() && inode !== '0',
    );
    return new Set(
      own.map(({ local, remote }) => `${formatSocketEnd(local)}->${formatSocketEnd(remote)}`),
    );
  }

  async isOnBattery(folder = '/sys/class/power_supply'): Promise<boolean> {
    let isDischarging = false;
    for (const supply of (await whenThere(promises.readdir(folder), UNREADABLE)) ?? []) {
      const readSupply = (name: string): Promise<string> => textOf(join(folder, supply, name));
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

const textOf = async (path: string): Promise<string> =>
  (await whenThere(promises.readFile(path, 'utf8'), UNREADABLE))?.trim() ?? '';

const tcpTables = async (): Promise<string> =>
  `${await textOf('/proc/net/tcp')}\n${await textOf('/proc/net/tcp6')}`;

function parseSocketEnd(text: string): { address: string; port: number } {
  const [address = '', port = ''] = text.split(':');
  return { address, port: Number.parseInt(port, 16) };
}

function formatSocketEnd({ address, port }: ReturnType<typeof parseSocketEnd>): string {
  const on = LOCAL_ADDRESSES.get(address);
  if (on === 'ipv4') return `127.0.0.1:${port}`;
  if (on === 'ipv6') return `[::1]:${port}`;
  return `${address}:${port}`;
}

const tcpRows = (table: string) =>
  table.split('\n').map((line) => {
    const {
      1: local = '',
      2: remote = '',
      3: state,
      7: uid,
      9: inode = '',
    } = line.trim().split(/\s+/);
    return {
      local: parseSocketEnd(local),
      remote: parseSocketEnd(remote),
      state,
      uid: Number(uid),
      inode,
    };
  });

export const listeningRows = (table: string): { address: string; port: number; inode: string }[] =>
  tcpRows(table).flatMap(({ local, state, inode }) =>
    state === LISTENS ? [{ ...local, inode }] : [],
  );

/** The inodes of the sockets that a process has open. */
const socketsOf = (pid: number): string[] =>
  (ifThere(() => readdirSync(`/proc/${pid}/fd`), NO_ACCESS) ?? []).flatMap(
    (fd) =>
      /(?<=^socket:\[)\d+/.exec(
        ifThere(() => readlinkSync(`/proc/${pid}/fd/${fd}`), NO_ACCESS) ?? '',
      ) ?? [],
  );

/**
 * Finds which of the files another process has open or mapped for writing. Compares inodes, since
 * processes may see a tree at other paths. Names are checked first, because reading them never
 * waits for a mount, as `stat` may.
 */
function writtenInodes(files: readonly FileIdentity[]): ReadonlySet<number> {
  const names = new Set(files.map(({ path }) => basename(path)));
  const hasOtherNames = files.some(({ stat }) => stat.nlink > 1);
  const wanted = new Set(files.map(({ stat }) => `${stat.dev ?? ANY_DISK} ${stat.ino}`));
  const isWanted = ({ dev, ino }: { readonly dev: number; readonly ino: number }): boolean =>
    wanted.has(`${dev} ${ino}`) || wanted.has(`${ANY_DISK} ${ino}`);
  const open = new Set<number>();
  for (const pid of pidsThatMayWrite()) {
    for (const fd of ifThere(() => readdirSync(`/proc/${pid}/fd`), UNREADABLE) ?? []) {
      const target =
        ifThere(() => readlinkSync(`/proc/${pid}/fd/${fd}`, 'latin1'), UNREADABLE) ?? '';
      // A file that was hard-linked to another name and then replaced still shows its old name,
      // marked as deleted.
      const mayBe = hasOtherNames || names.has(basename(target)) || target.endsWith(' (deleted)');
      if (!target.startsWith('/') || !mayBe) continue;
      const info =
        ifThere(() => readFileSync(`/proc/${pid}/fdinfo/${fd}`, 'utf8'), UNREADABLE) ?? '';
      if ((Number.parseInt(/^flags:\s*(\d+)/m.exec(info)?.[1] ?? '0', 8) & WRITING) === 0) continue;
      const stat = ifThere(() => statSync(`/proc/${pid}/fd/${fd}`), UNREADABLE);
      if (stat !== null && isWanted(stat)) open.add(stat.ino);
    }
    // On Btrfs and overlayfs a mapping has another device than `stat` gives, so the name may stand
    // in for that.
    for (const mapped of writableMappingsOf(pid))
      if (isWanted(mapped) || names.has(mapped.name)) open.add(mapped.ino);
  }
  return open;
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

interface MappedFile {
  readonly dev: number;
  readonly ino: number;
  readonly name: string;
}

/** What was last read of each living process. */
const knownProcesses = new Map<
  number,
  {
    /** The process's start, its page faults and the size of its memory. */
    readonly activity: string;
    readonly files: readonly MappedFile[];
    readonly isKernelThread: boolean;
  }
>();

/**
 * The files that a process can write through memory, which needs no open descriptor. The list of
 * all mappings is long, and most processes sleep. One that maps a file grows, and its first write
 * is a page fault; only then is it read anew.
 */
function writableMappingsOf(pid: number): readonly MappedFile[] {
  const {
    6: flags,
    7: minorFaults,
    9: majorFaults,
    19: startTicks,
    20: virtualBytes,
  } = statOf(pid);
  const activity = [startTicks, minorFaults, majorFaults, virtualBytes].join(' ');
  const known = knownProcesses.get(pid);
  if (known?.activity === activity) return known.files;
  const files = readWritableMappings(pid);
  const isKernelThread = (Number(flags) & KERNEL_THREAD) !== 0;
  knownProcesses.set(pid, { activity, files, isKernelThread });
  return files;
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
  const fields = statOf(pid);
  // `R` runs or waits for a core, `D` waits for a disk.
  return {
    ticks: Number(fields[11]) + Number(fields[12]),
    isBusy: fields[0] === 'R' || fields[0] === 'D',
  };
}

/** Pseudo-terminals have these major numbers (devices.txt of the kernel), each for 256 of them. */
const PTS_MAJOR_MIN = 136;
const PTS_MAJOR_MAX = 143;

/** The pseudo-terminal of this process, such as `pts/3`; null if there is none. */
export function terminalOf(): string | null {
  const device = Number(statOf('self')[4] ?? 0);
  const major = (device >> 8) & 0xfff;
  if (major < PTS_MAJOR_MIN || major > PTS_MAJOR_MAX) return null;
  return `pts/${(major - PTS_MAJOR_MIN) * 256 + (device & 0xff) + ((device >> 20) << 8)}`;
}

/**
 * The environment with which a process was started, with a NUL before and after each entry. '' if
 * it is unknown.
 */
export function environmentOf(pid: number): string {
  const entries = readProc(`/proc/${pid}/environ`);
  return entries === '' ? '' : `\0${entries}`;
}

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
