import { execFile, spawnSync } from 'node:child_process';
import { statfsSync } from 'node:fs';
import { totalmem } from 'node:os';
import { KIB, MeshError, MIB } from '../../util/index.ts';
import { pause } from '../pause.ts';
import { isIdInUse } from '../signals.ts';
import type {
  FileIdentity,
  Listener,
  MemoryReading,
  ProcessRow,
  ProcessTable,
  System,
  WriterQuery,
} from './system-interface.ts';
import { portsNotFree } from './tried-ports.ts';

const PS = '/bin/ps';
const LSOF = '/usr/sbin/lsof';
/** No warnings, and numbers for hosts and ports, whose names are slow to look up. */
const LSOF_OPTIONS = ['-w', '-n', '-P'];
const SYSCTL = '/usr/sbin/sysctl';
const PS_COLUMNS = ['-o', 'pid=,ppid=,pgid=,rss=,stat=,lstart='];
/**
 * Without TZ, `ps` gives start times in the zone of the system's settings, which changes when a
 * laptop travels.
 */
const PROGRAM_OPTIONS = {
  env: { LC_ALL: 'C', TZ: 'UTC0' },
  encoding: 'utf8',
  timeout: 10_000,
  maxBuffer: 256 * MIB,
} as const;
/**
 * Minimum time between two runs of `ps` for all processes. Callers that come in between share the
 * next result.
 */
const LIST_EVERY_MS_MIN = 250;
/** Time zones differ from UTC by quarters of an hour, and by at most 14 hours. */
const ZONE_STEP_MS = 900_000;
const ZONE_MS_MAX = 56 * ZONE_STEP_MS;
/**
 * `kern.memorystatus_vm_pressure_level` is 1 while all is well, 2 as a warning, and 4 when memory
 * is critical.
 */
const PRESSURE_NORMAL = 1;
const PRESSURE_CRITICAL = 4;
const PATHS_PER_LSOF_MAX = 256;
const XCODE_STUBS = [
  'ar',
  'as',
  'c++',
  'c++filt',
  'cc',
  'clang',
  'clang++',
  'g++',
  'gcc',
  'git',
  'gnumake',
  'gmake',
  'ld',
  'lldb',
  'make',
  'nm',
  'objdump',
  'pip3',
  'python3',
  'strip',
  'swift',
  'swiftc',
  'xcodebuild',
  'm4',
];

/**
 * Implements `System` for macOS, by running `ps`, `lsof` and others. The interface explains the
 * members.
 */
export class Macos implements System {
  readonly hasProc = false;
  readonly hasNamespaces = false;
  readonly hasAccountFiles = false;
  readonly foldsNames = true;
  readonly watchesRecursively = true;
  readonly protectsOwnPrograms = true;
  readonly asksInDialogs = true;
  /** macOS numbers these from 100 on. A lower number is a real network, as over Thunderbolt. */
  readonly guestBridges = /^bridge1\d\d$/;
  readonly socketPathBytesMax = 103;
  readonly serviceManager = 'launchd';
  readonly clockSyncCommand = 'sudo sntp -sS time.apple.com';
  readonly fileOpener = 'open';
  readonly keepAwakeCommand = ['caffeinate', '-i', '-s'] as const;
  readonly #pathOf: (program: string) => string;
  #nextTable: Promise<ProcessTable> | null = null;
  #cooldown: Promise<void> = Promise.resolve();

  /** @param pathOf says where a program is, given its usual path */
  constructor(pathOf = (program: string): string => program) {
    this.#pathOf = pathOf;
  }

  process(pid: number): ProcessRow | null {
    if (!isIdInUse(pid)) return null;
    const output = this.#runSync(PS, '-p', String(pid), ...PS_COLUMNS);
    // A process must not be taken for dead because `ps` has failed: another one would take over its
    // lock.
    if (output === '' && isIdInUse(pid))
      throw new Error(`${PS} says nothing about the process ${pid}`);
    return tableIn(output).rows[0] ?? null;
  }

  isStillRunning(pid: number, startTag: string): boolean {
    const presentTag = this.process(pid)?.startTag;
    if (presentTag === undefined || startTag.endsWith(' UTC')) return presentTag === startTag;
    // A stored tag without a zone is in local time.
    const apartMs = Math.abs(Date.parse(`${startTag} UTC`) - Date.parse(presentTag));
    return apartMs <= ZONE_MS_MAX && apartMs % ZONE_STEP_MS === 0;
  }

  mayBeAlive({ pid }: ProcessRow): boolean {
    return isIdInUse(pid);
  }

  processes(): Promise<ProcessTable> {
    this.#nextTable ??= this.#cooldown.then(async () => {
      this.#nextTable = null;
      this.#cooldown = pause(LIST_EVERY_MS_MIN);
      const output = await this.#run(PS, '-ax', ...PS_COLUMNS);
      if (output === null) throw new MeshError('io', `${PS} has failed`);
      return tableIn(output);
    });
    return this.#nextTable;
  }

  /** `ps -E` prints the variables after the arguments, with nothing but blanks between them all. */
  async environments(): Promise<(pid: number) => string | null> {
    const [withoutVariables, withVariables] = await Promise.all([
      this.#commandLines('-axww'),
      this.#commandLines('-axwwE'),
    ]);
    if (withoutVariables.size === 0 || withVariables.size === 0) return () => '';

    return (pid) => {
      const words = withoutVariables.get(pid);
      const line = withVariables.get(pid);
      // The process is younger than one of the lists, or has changed its program between them.
      if (words === undefined || line?.startsWith(words.trimEnd()) !== true) return null;
      if (!line.startsWith(`${words} `)) return '';
      return `${line.slice(words.length)} `.replaceAll(' ', '\0');
    };
  }

  async #commandLines(flags: string): Promise<ReadonlyMap<number, string>> {
    const output = await this.#run(PS, flags, '-o', 'pid=,command=');
    return new Map(commandLinesIn(output ?? '').map(({ pid, line }) => [pid, line]));
  }

  async filesAt(descriptor: number): Promise<ReadonlyMap<number, string>> {
    const output = await this.#run(LSOF, ...LSOF_OPTIONS, '-d', String(descriptor), '-F', 'fn');
    const files = [...(output ?? '').matchAll(/^p(\d+)\nf.*\nn(.*)$/gm)];
    return new Map(files.map(([, pid, path = '']) => [Number(pid), path]));
  }

  commandLineOf(pid: number): string {
    return this.#runSync(PS, '-ww', '-p', String(pid), '-o', 'command=');
  }

  ownCommandLines(): { readonly pid: number; readonly line: string }[] {
    return commandLinesIn(
      this.#runSync(PS, '-ww', '-U', String(process.getuid?.()), '-o', 'pid=,command='),
    );
  }

  isInForeground(): boolean {
    // `+` marks the foreground. Without a controlling terminal (`??`), nothing stops the process.
    return /\+|\?\?|^$/.test(this.#runSync(PS, '-p', String(process.pid), '-o', 'stat=,tty='));
  }

  bootId(): string | null {
    return this.#runSync(SYSCTL, '-n', 'kern.bootsessionuuid').trim() || null;
  }

  filesBeingWritten<T extends FileIdentity>(files: readonly T[], query?: WriterQuery): T[] {
    if (files.length === 0) return [];
    const paths = files.map(({ path }) => Buffer.from(path, 'latin1').toString());
    // For more paths, one list of all open files is quicker than lsof's search for each of them.
    const pathArguments = paths.length > PATHS_PER_LSOF_MAX ? [] : ['--', ...paths];
    const inodes = writtenInodesInLsof(this.#runLsof(pathArguments), query);
    return files.filter(({ stat }) => inodes.has(stat.ino));
  }

  /**
   * macOS numbers file systems as it loads them, so the type is compared with that of its system
   * disk.
   */
  isOwnDisk(type: number): boolean {
    return type === statfsSync('/').type;
  }

  async listeningPorts(among: readonly number[]): Promise<ReadonlyMap<number, string>> {
    return new Map((await this.#takenAmong(among)).map((port) => [port, '']));
  }

  async #takenAmong(among: readonly number[]): Promise<number[]> {
    const listed = await this.#portsInNetstat();
    if (listed !== null) return among.filter((port) => listed.includes(port));

    // lsof sees only the processes of this account, so the other ports are tried.
    const own = new Set((await this.#visibleListeners()).map(({ port }) => port));
    const ofOthers = await portsNotFree(among.filter((port) => !own.has(port)));
    return [...among.filter((port) => own.has(port)), ...ofOthers];
  }

  async listenersFingerprint(): Promise<string> {
    const listed = await this.#portsInNetstat();
    return listed?.toSorted((one, other) => one - other).join() ?? '';
  }

  async listenersOf(pids: readonly number[]): Promise<Listener[]> {
    return (await this.#visibleListeners()).filter(({ pid }) => pids.includes(pid));
  }

  /**
   * Null if netstat fails or lists no server, as it may on macOS 27. The daemon itself listens, so
   * an empty list can't be true.
   */
  async #portsInNetstat(): Promise<number[] | null> {
    const ports = openPortsInNetstat((await this.#run('/usr/sbin/netstat', '-anp', 'tcp')) ?? '');
    return ports.length === 0 ? null : ports;
  }

  /**
   * lsof is asked about all processes, since a pid that has ended makes it fail. It also fails if
   * it finds nothing.
   */
  async #visibleListeners(): Promise<Listener[]> {
    const output = await this.#run(LSOF, ...LSOF_OPTIONS, '-iTCP', '-sTCP:LISTEN', '-F', 'tn');
    return listenersInLsof(output ?? '');
  }

  async ownConnections(): Promise<ReadonlySet<string>> {
    const ofThisAccount = ['-a', '-u', String(process.getuid?.())];
    const output = await this.#run(LSOF, ...LSOF_OPTIONS, ...ofThisAccount, '-iTCP', '-F', 'n');
    const withPlainIpv4 = output?.replaceAll(/\[::(?:ffff:)?127\.0\.0\.1\]/g, '127.0.0.1');
    return new Set(withPlainIpv4?.match(/(?<=^n).*->.*/gm));
  }

  /**
   * A healthy Mac keeps its memory full and compresses idle pages, so only the pressure says
   * whether it is short.
   */
  readonly readMemory = async (): Promise<MemoryReading> => {
    const level = await this.#run(SYSCTL, '-n', 'kern.memorystatus_vm_pressure_level');
    const availableBytes = availableIn((await this.#run('/usr/bin/vm_stat')) ?? '', totalmem());
    return {
      availableBytes,
      isShort: level === null ? null : Number(level) > PRESSURE_NORMAL,
      isCritical: Number(level) >= PRESSURE_CRITICAL,
    };
  };

  async isOnBattery(): Promise<boolean> {
    return (await this.#run('/usr/bin/pmset', '-g', 'batt'))?.includes("'Battery Power'") === true;
  }

  /**
   * If Xcode's tools or Java are not installed, /usr/bin has stubs for them, which open a dialog
   * when run.
   */
  async stubs(): Promise<ReadonlySet<string>> {
    const xcode = (await this.#run('/usr/bin/xcode-select', '-p')) === null ? XCODE_STUBS : [];
    const java = (await this.#run('/usr/libexec/java_home')) === null ? ['java', 'javac'] : [];
    return new Set([...xcode, ...java].map((name) => `/usr/bin/${name}`));
  }

  /** What a program prints; null if it fails. */
  #run(program: string, ...args: readonly string[]): Promise<string | null> {
    return new Promise((resolve) => {
      execFile(this.#pathOf(program), args, PROGRAM_OPTIONS, (error, stdout) =>
        resolve(error === null ? stdout : null),
      );
    });
  }

  /**
   * lsof ends with 1 whenever a file is not open, and complains of one that is gone. Anything else
   * is a failure.
   */
  #runLsof(pathArguments: readonly string[]): string {
    const args = [...LSOF_OPTIONS, '-F', 'fai', ...pathArguments];
    const { status, signal, error, stdout, stderr } = spawnSync(
      this.#pathOf(LSOF),
      args,
      PROGRAM_OPTIONS,
    );
    const hasMissedFiles = status === 1 && (stderr === '' || stderr.includes('status error on'));
    if (status === 0 || hasMissedFiles) return stdout;

    const why = error?.message ?? signal ?? (stderr.split('\n')[0] || `exit code ${status}`);
    const consequence =
      'so files that a program may be writing were left as they are. Try again once it works';
    throw new MeshError('io', `${LSOF} has failed (${why}), ${consequence}`);
  }

  /**
   * Blocks this thread. The exit code does not count, since `ps` fails whenever it misses
   * something.
   */
  #runSync(program: string, ...args: readonly string[]): string {
    const output: string | null = spawnSync(this.#pathOf(program), args, PROGRAM_OPTIONS).stdout;
    return output ?? '';
  }
}

const commandLinesIn = (text: string): { pid: number; line: string }[] =>
  [...text.matchAll(/^ *(\d+) +(.*)$/gm)].map(([, pid, line = '']) => ({ pid: Number(pid), line }));

/** @param text output of `ps` with PS_COLUMNS */
function tableIn(text: string): ProcessTable {
  const rows: ProcessRow[] = [];
  const bytes = new Map<number, number>();
  const busy = new Set<number>();
  for (const line of text.split('\n')) {
    const [pid, ppid, pgid, kib, state, ...start] = line.trim().split(/\s+/);
    if (state === undefined || state.startsWith('Z')) continue;
    const startTag = `${start.join(' ')} UTC`;
    rows.push({
      pid: Number(pid),
      ppid: Number(ppid),
      pgid: Number(pgid),
      sid: Number(pgid),
      startTag,
    });
    bytes.set(Number(pid), Number(kib) * KIB);
    if (state.startsWith('R')) busy.add(Number(pid));
  }
  return { rows, bytesOf: (pid) => bytes.get(pid) ?? 0, isBusy: (pid) => busy.has(pid) };
}

/**
 * @param vmStat output of vm_stat(1)
 * @returns null if numbers are missing in it
 */
export function availableIn(vmStat: string, totalBytes: number): number | null {
  const figure = (pattern: RegExp): number => Number(pattern.exec(vmStat)?.[1] ?? Number.NaN);
  const usedPages =
    figure(/Anonymous pages: +(\d+)/) -
    figure(/Pages purgeable: +(\d+)/) +
    figure(/Pages wired down: +(\d+)/) +
    figure(/Pages occupied by compressor: +(\d+)/);
  const available = totalBytes - usedPages * figure(/page size of (\d+) bytes/);
  return Number.isNaN(available) ? null : Math.max(0, available);
}

export const openPortsInNetstat = (table: string): number[] =>
  [...table.matchAll(/^tcp\S*\s+\d+\s+\d+\s+\S+\.(\d+)\s+\S+\s+LISTEN/gm)].map(([, port]) =>
    Number(port),
  );

/**
 * lsof(8), "Output for other programs": `f` begins a file, `a` is its access and `i` its inode. A
 * mapping is listed as `txt` or `mem`, without an access.
 */
function writtenInodesInLsof(text: string, query?: WriterQuery): ReadonlySet<number> {
  const inodes = new Set<number>();
  let isWritten = false;
  for (const line of text.split('\n')) {
    const isMapping = line === 'ftxt' || line === 'fmem';
    const isWriteAccess = line === 'aw' || line === 'au';
    if (line.startsWith('f')) isWritten = isMapping && query?.countsUnclear === true;
    else if (isWriteAccess) isWritten = true;
    else if (line.startsWith('i') && isWritten) inodes.add(Number(line.slice(1)));
  }
  return inodes;
}

/** The line of lsof for a socket on localhost or on all addresses: its host and its port. */
const LOCAL_ADDRESS_LINE = /^n(\*|127\.0\.0\.1|\[::1\]|\[::(?:ffff:)?127\.0\.0\.1\]):(\d+)$/;

function listeningFamily(host: string, socketType: string): 'ipv4' | 'ipv6' | 'both' {
  if (host === '[::1]') return 'ipv6';
  return host === '*' && socketType === 'IPv6' ? 'both' : 'ipv4';
}

/**
 * In the output of lsof(8) for programs, `p` begins a process, `t` is the type of a file and `n`
 * its address.
 */
function listenersInLsof(text: string): Listener[] {
  const found: Listener[] = [];
  let pid = 0;
  let type = '';
  for (const line of text.split('\n')) {
    if (line.startsWith('p')) pid = Number(line.slice(1));
    else if (line.startsWith('t')) type = line.slice(1);
    const [, host, port] = LOCAL_ADDRESS_LINE.exec(line) ?? [];
    if (host === undefined) continue;
    const on = listeningFamily(host, type);
    found.push({ pid, port: Number(port), on });
  }
  return found;
}
