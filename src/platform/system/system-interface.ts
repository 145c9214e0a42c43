import type { Stats } from 'node:fs';

/** A living process. Zombies are left out, because they hold nothing and can't be killed. */
export interface ProcessRow {
  readonly pid: number;
  readonly ppid: number;
  readonly pgid: number;
  /** Session id. macOS does not tell it, so it equals `pgid` there. */
  readonly sid: number;
  /**
   * Distinguishes a process from a later one with the same pid. It does not depend on the time
   * zone.
   */
  readonly startTag: string;
}

export interface ProcessTable {
  readonly rows: readonly ProcessRow[];
  /**
   * The memory of a process in bytes; 0 if it is gone. Pages that are shared since a fork count for
   * both.
   */
  readonly bytesOf: (pid: number) => number;
  /** Whether a thread of the process is on a core or waits for one: its state is `R`. */
  readonly isBusy: (pid: number) => boolean;
}

export interface MemoryReading {
  /** What is available without swapping. Null if it is unknown. */
  readonly availableBytes: number | null;
  /** Whether the system itself finds its memory short. Null if it does not say. */
  readonly isShort: boolean | null;
  /** Memory is so short that the system may end programs. */
  readonly isCritical?: boolean;
}

export interface FileIdentity {
  /** An absolute path as a byte string: one latin1 character for each byte. */
  readonly path: string;
  /** Without `dev`, a file with this inode number on another disk may be taken for this one. */
  readonly stat: Pick<Stats, 'ino' | 'nlink'> & { readonly dev?: number };
}

export interface WriterQuery {
  /**
   * A mapped file counts even if the system does not say whether the mapping can be written, as
   * macOS does not.
   */
  readonly countsUnclear: boolean;
}

/**
 * A TCP socket that listens on localhost or on all addresses. `both` is IPv6's wildcard, which may
 * also take IPv4.
 */
export interface Listener {
  readonly pid: number;
  readonly port: number;
  readonly on: 'ipv4' | 'ipv6' | 'both';
}

/**
 * What differs between Linux and macOS. `this-system.ts` chooses one, and no other code asks for
 * the platform.
 */
export interface System {
  /** /proc and /sys show processes, their descriptors and environments, and the hardware. */
  readonly hasProc: boolean;
  /** There are mount namespaces and control groups. */
  readonly hasNamespaces: boolean;
  /** Accounts and groups are in /etc/passwd and /etc/group. Else a directory service has them. */
  readonly hasAccountFiles: boolean;
  /**
   * The default file system is case-insensitive: names that differ only in case mean the same file.
   */
  readonly foldsNames: boolean;
  /**
   * One file watcher covers a whole directory tree, with a delay, and may lose events without a
   * word. If false, each folder needs one, without delay.
   */
  readonly watchesRecursively: boolean;
  /**
   * The system's own programs start without DYLD_* variables, and nobody can read their
   * environments.
   */
  readonly protectsOwnPrograms: boolean;
  /** A write in a folder such as ~/Documents may block until somebody answers a dialog. */
  readonly asksInDialogs: boolean;
  /** The names of the network bridges that the system itself makes for virtual machines. */
  readonly guestBridges: RegExp | null;
  /** Size of `sun_path` (unix(7)) without its closing NUL. */
  readonly socketPathBytesMax: number;
  readonly serviceManager: 'systemd' | 'launchd';
  /** The command that a user can run to synchronise the clock. */
  readonly clockSyncCommand: string;
  /** The program that opens a file as a click on it would. */
  readonly fileOpener: string;
  /** A program that keeps the machine awake while the command after these words runs. */
  readonly keepAwakeCommand: readonly [string, ...string[]];

  /**
   * Looks up one process; null if it is gone. On macOS this blocks while `ps` runs, so it is for
   * locks and the CLI.
   */
  process(pid: number): ProcessRow | null;
  /** Whether the process that a lock file names still runs. May block. */
  isStillRunning(pid: number, startTag: string): boolean;
  /**
   * Whether the process may still run; cheap enough to poll. On macOS also true for a zombie or a
   * reused pid.
   */
  mayBeAlive(row: ProcessRow): boolean;
  /**
   * Lists the living processes, at least those from `fromPid` to `toPid`. It never blocks for a
   * program.
   */
  processes(fromPid?: number, toPid?: number): Promise<ProcessTable>;
  /**
   * Returns a function that gives a process's initial environment, with a NUL around each entry; ''
   * if unknown. Null if a later call may know it, because the process was just starting a program.
   */
  environments(): Promise<(pid: number) => string | null>;
  /**
   * For each pid, the path of the file open as this descriptor. Empty on Linux, where
   * `environments` is enough.
   */
  filesAt(descriptor: number): Promise<ReadonlyMap<number, string>>;
  /**
   * The command line of a process, with spaces between the arguments. '' if the process is gone.
   */
  commandLineOf(pid: number): string;
  ownCommandLines(): { readonly pid: number; readonly line: string }[];
  /**
   * False only for a background process (`command &`) of a terminal: the system stops it if it uses
   * that terminal.
   */
  isInForeground(): boolean;
  /**
   * The id of this boot of the kernel, which containers on one host share; null if the system
   * doesn't tell.
   */
  bootId(): string | null;
  /**
   * The files that a process visible to this account has open or mapped for writing.
   * @throws MeshError `io` if unanswered
   */
  filesBeingWritten<T extends FileIdentity>(files: readonly T[], query?: WriterQuery): T[];
  /**
   * Whether a type of statfs(2) is that of a usual disk in this machine, and not one of a network
   * or of FUSE.
   */
  isOwnDisk(type: number): boolean;
  /**
   * Those of the TCP ports on which programs listen here. A port gets a connection only if the
   * system's lists can't tell, and counts as taken if that does not tell either.
   * @returns for each a text that changes when it is closed and opened anew; always '' on macOS
   */
  listeningPorts(among: readonly number[]): Promise<ReadonlyMap<number, string>>;
  /**
   * A cheap fingerprint that nearly always changes when a program starts or stops listening; '' if
   * it is unknown.
   * @param servers processes that are known to listen: the result also changes if a listener
   *   replaces theirs
   */
  listenersFingerprint(servers: readonly number[]): Promise<string>;
  listenersOf(pids: readonly number[]): Promise<Listener[]>;
  /**
   * The TCP connections within localhost that this account has open, each as
   * `127.0.0.1:OWN->127.0.0.1:OTHER`.
   */
  ownConnections(): Promise<ReadonlySet<string>>;
  /**
   * Measures the memory in the background. Null on Linux, where each load sample reads it from
   * /proc instead.
   */
  readonly readMemory: (() => Promise<MemoryReading>) | null;
  /** False if that is unknown. */
  isOnBattery(): Promise<boolean>;
  /** Paths of programs that only offer to install the real ones. */
  stubs(): Promise<ReadonlySet<string>>;
}
