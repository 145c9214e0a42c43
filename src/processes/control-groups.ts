import { createHash } from 'node:crypto';
import {
  accessSync,
  constants,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import { type Logger, messageOf, systemCodeOf, tryOrWarn } from '../util/index.ts';
import { ifThere, NO_ACCESS } from '../platform/if-there.ts';
import { pause } from '../platform/pause.ts';
import { system } from '../platform/system/this-system.ts';

/**
 * File in MESHWORK_HOME with the path of the jobs' cgroups. After a crash, the next runner's cgroup
 * may differ.
 */
const BASE_PATH_FILE = 'runner-groups';
const TRIAL_NAME = 'trial';
/**
 * Entering a cgroup takes 12 to 15 ms (measured). After several moves in a row above this, cgroups
 * are turned off.
 */
const SLOW_MS = 100;
const SLOW_COUNT_MAX = 10;

type Availability =
  | { readonly kind: 'unopened' | 'off' }
  | { readonly kind: 'open'; readonly own: string; readonly base: string };

/**
 * Gives each attempt a control group of its own, so that all of its processes can be found and
 * killed. This needs cgroup v2 and a group that this process may write to; else commands run
 * without.
 */
export class ControlGroups {
  readonly #home: string;
  readonly #log: Logger;
  #state: Availability = { kind: 'unopened' };
  #slowCount = 0;

  constructor(home: string, log: Logger) {
    this.#home = home;
    this.#log = log;
  }

  /**
   * The cgroup for an attempt; null if cgroups are unavailable. Whoever starts a process in it
   * creates its folder.
   */
  groupOf(name: string): ControlGroup | null {
    // If there are too few descriptors now, the next command tries again.
    if (this.#state.kind === 'unopened')
      tryOrWarn(
        this.#log,
        'no control group can be made now',
        {},
        () => (this.#state = this.#probe()),
      );
    const state = this.#state;
    return state.kind === 'open' ? new ControlGroup(path.join(state.base, name), this.#log) : null;
  }

  /**
   * Creates the cgroup, moves this process into it, calls `fork` so that the child starts there,
   * and moves back out. If this process can't enter, the child starts outside. `fork` must be
   * synchronous.
   * @param onStuck is called if this process could not leave the cgroup, which must not be killed
   *   then
   */
  forkInside<T>(group: ControlGroup, fork: () => T, onStuck: () => void): T {
    const state = this.#state;
    const startMs = performance.now();
    if (state.kind !== 'open' || !this.#enter(group)) return fork();
    const enteredMs = performance.now() - startMs;
    try {
      return fork();
    } finally {
      const leaveMs = performance.now();
      if (!this.#leave(state.own, group)) onStuck();
      this.#disableIfSlow(enteredMs + performance.now() - leaveMs);
    }
  }

  close(): void {
    if (this.#state.kind !== 'open') return;
    const { base } = this.#state;
    this.#state = { kind: 'off' };
    for (const folder of foldersIn(base)) new ControlGroup(folder, this.#log).removeNow();
    tryOrWarn(this.#log, 'control groups stay', { base }, () => {
      rmdirSync(base);
      rmSync(path.join(this.#home, BASE_PATH_FILE), { force: true });
    });
  }

  #probe(): Availability {
    const own = ownGroup();
    if (own === null) return this.#logWhyOff('cgroup v2 is not mounted');
    const base = path.join(own, baseGroupName(this.#home));
    const trial = path.join(base, TRIAL_NAME);
    try {
      ensureGroup(base);
      ensureGroup(trial);
      try {
        enterGroup(trial);
      } finally {
        enterGroup(own);
      }
      rmdirSync(trial);
      writeFileSync(path.join(this.#home, BASE_PATH_FILE), base, { mode: 0o600 });
    } catch (error) {
      return this.#logWhyOff(messageOf(error));
    }
    this.#log.info('each attempt has a control group', { base });
    return { kind: 'open', own, base };
  }

  #logWhyOff(reason: string): Availability {
    this.#log.info('no control groups', { reason });
    return { kind: 'off' };
  }

  #enter({ folder }: ControlGroup): boolean {
    const hasEntered = tryOrWarn(this.#log, 'an attempt has no control group', { folder }, () => {
      ensureGroup(folder);
      enterGroup(folder);
      return true;
    });
    return hasEntered ?? false;
  }

  /**
   * Moves back to `own`. If that fails, returns false and turns cgroups off: all attempts would
   * share this one.
   */
  #leave(own: string, group: ControlGroup): boolean {
    try {
      enterGroup(own);
      return true;
    } catch (error) {
      this.#log.error('cannot leave a control group', {
        group: group.name,
        error: messageOf(error),
      });
      this.#state = { kind: 'off' };
      return false;
    }
  }

  #disableIfSlow(tookMs: number): void {
    this.#slowCount = tookMs > SLOW_MS ? this.#slowCount + 1 : 0;
    if (this.#slowCount < SLOW_COUNT_MAX || this.#state.kind !== 'open') return;
    this.#log.warn('control groups are slow here: new attempts have none', { tookMs });
    this.#state = { kind: 'off' };
  }
}

const ensureGroup = (folder: string): void => void ifThere(() => mkdirSync(folder), ['EEXIST']);

/** The control groups, by name, that a killed runner of this MESHWORK_HOME has left behind. */
export function leftoverGroups(home: string, log: Logger): ReadonlyMap<string, ControlGroup> {
  const folders = tryOrWarn(log, 'cannot look for control groups', {}, () => {
    const own = ownGroup();
    const bases = [readBasePath(home), own === null ? null : path.join(own, baseGroupName(home))];
    return bases.filter((base) => base !== null).flatMap(foldersIn);
  });
  return new Map(folders?.map((folder) => [path.basename(folder), new ControlGroup(folder, log)]));
}

/**
 * The folder of an earlier runner's cgroups. Null if its name is unexpected, since its processes
 * will be killed.
 */
function readBasePath(home: string): string | null {
  const place = ifThere(() => readFileSync(path.join(home, BASE_PATH_FILE), 'utf8'));
  return place !== null && path.isAbsolute(place) && path.basename(place) === baseGroupName(home)
    ? place
    : null;
}

/**
 * If a job has started this daemon, moves the daemon out of the job's cgroup, so that it outlives
 * the job.
 */
export function leaveJobGroup(log: Logger): void {
  const outside = outsideJobs(ownGroup() ?? '');
  if (outside === null) return;
  tryOrWarn(log, 'this daemon was started by a job, and will end with it', {}, () =>
    enterGroup(outside),
  );
}

const NESTED_MAX = 1000;
/** A group can't be removed for a moment after its last process has ended. */
const REMOVE_ROUNDS_MAX = 40;
const REMOVE_ROUND_MS = 25;
const PROCS = 'cgroup.procs';
const GONE: readonly string[] = ['ENOENT', 'ENODEV', 'ESRCH'];

/**
 * Moves a process into a cgroup; pid 0 means this process (cgroups(7)). Throws if that is not
 * permitted.
 */
export function enterGroup(folder: string, pid = 0): void {
  writeFileSync(path.join(folder, PROCS), String(pid), { flag: 'r+' });
}

/**
 * A cgroup v2 group with all processes of one attempt, even those that changed their session or
 * environment.
 */
export class ControlGroup {
  readonly name: string;
  readonly folder: string;
  readonly #log: Logger;

  constructor(folder: string, log: Logger) {
    this.name = path.basename(folder);
    this.folder = folder;
    this.#log = log;
  }

  /** Processes in the group and those below it, maybe including zombies. */
  pids(): number[] {
    return this.#folders().flatMap((folder) =>
      // A threaded group lists no processes (EOPNOTSUPP): they are listed in the group above.
      (
        ifThere(() => readFileSync(path.join(folder, PROCS), 'latin1'), [...GONE, 'EOPNOTSUPP']) ??
        ''
      )
        .split('\n')
        .map(Number)
        // 0 stands for a process in another PID namespace.
        .filter((pid) => pid > 1),
    );
  }

  /** Whether the group has no processes. Returns false if the group does not exist. */
  isEmpty(): boolean {
    const events = ifThere(
      () => readFileSync(path.join(this.folder, 'cgroup.events'), 'utf8'),
      GONE,
    );
    return events?.includes('populated 0') ?? false;
  }

  /**
   * Kills all processes in the group at once, so that none can escape by forking. Does nothing
   * before Linux 5.14.
   */
  kill(): void {
    this.#unlessGone('cannot kill a control group', () => {
      // This process is in the group only if moving out has failed. Then the others are killed one
      // by one.
      if (!this.pids().includes(process.pid))
        writeFileSync(path.join(this.folder, 'cgroup.kill'), '1', { flag: 'r+' });
    });
  }

  /** Moves a process to the runner's own cgroup, so that it is not killed with this cgroup. */
  moveOut(pid: number): void {
    this.#unlessGone('cannot move a process out of a control group', () =>
      enterGroup(path.join(this.folder, '../..'), pid),
    );
  }

  /**
   * Removes this cgroup and those below it.
   * @returns false if processes are still in it
   */
  removeNow(): boolean {
    const removeAll = (): void => {
      for (const folder of this.#folders().toReversed()) rmdirSync(folder);
    };
    return (
      this.#unlessGone(
        'cannot remove a control group',
        () => ifThere(removeAll, ['EBUSY']) !== null,
      ) ?? true
    );
  }

  /** Logs a failure, unless it only means that the group or the process is gone. */
  #unlessGone<T>(warning: string, act: () => T): T | null {
    return tryOrWarn(this.#log, warning, { group: this.name }, () => ifThere(act, GONE)) ?? null;
  }

  /** Removes the group once it is empty. Gives up after about a second. */
  async remove(): Promise<void> {
    for (let round = 0; round < REMOVE_ROUNDS_MAX; round++) {
      if (this.removeNow()) return;
      await pause(REMOVE_ROUND_MS);
    }
    this.#log.warn('a control group stays: processes are in it', { group: this.name });
  }

  /** This group and all below it, outer ones first. */
  #folders(): string[] {
    const folders = [this.folder];
    for (const folder of folders)
      if (folders.length < NESTED_MAX) folders.push(...foldersIn(folder));
    return folders;
  }
}

function foldersIn(folder: string): string[] {
  const entries = ifThere(() => readdirSync(folder, { withFileTypes: true }), GONE) ?? [];
  return entries
    .filter((entry) => entry.isDirectory())
    .map((entry) => path.join(folder, entry.name));
}

const HASH_CHARS = 12;
const OF_A_JOB = /^(.*?)\/meshwork-[0-9a-f]{12}\/[^/]+(?:\/|$)/;

/**
 * Name of the parent cgroup of all attempts of one MESHWORK_HOME. It differs between two nodes on
 * one machine.
 */
export const baseGroupName = (home: string): string =>
  `meshwork-${createHash('sha256').update(home).digest('hex').slice(0, HASH_CHARS)}`;

/** Folder of this process's own cgroup v2 group; null if it can't be found. */
export const ownGroup = (): string | null =>
  ifThere(
    () =>
      groupFolder(
        readFileSync('/proc/self/mountinfo', 'utf8'),
        readFileSync('/proc/self/cgroup', 'utf8'),
      ),
    NO_ACCESS,
  );

/**
 * Finds a process's cgroup v2 folder, given its /proc files `mountinfo` (proc(5)) and `cgroup`
 * (cgroups(7)).
 */
export function groupFolder(mountinfo: string, groups: string): string | null {
  const own = /^0::(.*)$/m.exec(groups)?.[1];
  // The path begins with `/..` if the group lies outside of this cgroup namespace.
  if (own === undefined || own.split('/').includes('..')) return null;
  for (const line of mountinfo.split('\n')) {
    const [before = '', after = ''] = line.split(' - ');
    const [, , , root = '', mount = ''] = before.split(' ').map(unescaped);
    if (!after.startsWith('cgroup2 ') || mount === '') continue;
    // In a container that shares the host's cgroup namespace, only a part of the tree is mounted.
    const prefix = root === '/' ? '' : root;
    if (own === prefix || own.startsWith(`${prefix}/`))
      return path.join(mount, own.slice(prefix.length));
  }
  return null;
}

/**
 * A message for the user on why this process can't create cgroups for commands; null if cgroups are
 * usable.
 */
export function cgroupsProblem(): string | null {
  if (!system.hasNamespaces) return 'only Linux has them';
  const own = ownGroup();
  if (own === null) return 'cgroup v2 is not mounted';
  try {
    for (const place of [own, path.join(own, PROCS)]) accessSync(place, constants.W_OK);
    return null;
  } catch (error) {
    return `this account may not write to ${own} (${systemCodeOf(error)})`;
  }
}

/**
 * The cgroup from which the outermost job around `folder` was started; null if `folder` belongs to
 * no job.
 */
export const outsideJobs = (folder: string): string | null => OF_A_JOB.exec(folder)?.[1] ?? null;

const unescaped = (field: string): string =>
  field.replaceAll(/\\([0-7]{3})/g, (_, octal: string) =>
    String.fromCodePoint(Number.parseInt(octal, 8)),
  );
