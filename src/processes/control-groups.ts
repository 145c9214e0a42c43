// Finds the place for the control groups (cgroups) of attempts, and starts commands inside of them:
//
//     the runner's own cgroup / one "base" cgroup for each MESHWORK_HOME / one for each attempt
import { hash } from 'node:crypto';
import {
  accessSync,
  constants,
  mkdirSync,
  readFileSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import { type Logger, messageOf, systemCodeOf, tryOrWarn } from '../util/index.ts';
import { ifThere, NO_ACCESS, textIn } from '../platform/files/if-there.ts';
import { cgroupMounts, V2_CONTROLLER } from '../platform/machine/cgroup.ts';
import { system } from '../platform/system/this-system.ts';
import { ControlGroup, enterGroup, foldersIn, PROCESS_LIST_FILE } from './control-group.ts';

/**
 * File in MESHWORK_HOME with the path of the jobs' cgroups. After a crash, the next runner's cgroup
 * may differ.
 */
const BASE_PATH_FILE = 'runner-groups';
const TRIAL_NAME = 'trial';

type Availability =
  | { readonly kind: 'not probed' | 'off' }
  | { readonly kind: 'on'; readonly own: string; readonly base: string };

/**
 * Gives each attempt a control group of its own, so that all of its processes can be found and
 * killed. This needs cgroup v2 and a group that this process may write to; else commands run
 * without.
 */
export class ControlGroups {
  readonly #home: string;
  readonly #log: Logger;
  #state: Availability = { kind: 'not probed' };

  constructor(home: string, log: Logger) {
    this.#home = home;
    this.#log = log;
  }

  /**
   * The cgroup for an attempt; null if cgroups are unavailable. Whoever starts a process in it
   * creates its folder.
   */
  groupOf(name: string): ControlGroup | null {
    if (this.#state.kind === 'not probed') {
      // If there are too few descriptors now, the next command tries again.
      const probed = tryOrWarn(this.#log, 'no control group can be made now', {}, () =>
        this.#probe(),
      );
      this.#state = probed ?? this.#state;
    }

    const state = this.#state;
    return state.kind === 'on' ? new ControlGroup(path.join(state.base, name), this.#log) : null;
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
    if (state.kind !== 'on' || !this.#enter(group)) return fork();
    try {
      return fork();
    } finally {
      if (!this.#leave(state.own, group)) onStuck();
    }
  }

  close(): void {
    if (this.#state.kind !== 'on') return;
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
    try {
      ensureGroup(base);
      enterAndLeave(path.join(base, TRIAL_NAME), own);
      writeFileSync(path.join(this.#home, BASE_PATH_FILE), base, { mode: 0o600 });
    } catch (error) {
      return this.#logWhyOff(messageOf(error));
    }

    this.#log.info('each attempt has a control group', { base });
    return { kind: 'on', own, base };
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
}

const ensureGroup = (folder: string): void => void ifThere(() => mkdirSync(folder), ['EEXIST']);

/** Tries all that an attempt needs of a cgroup. Throws if a step is not permitted. */
function enterAndLeave(trial: string, own: string): void {
  ensureGroup(trial);
  try {
    enterGroup(trial);
  } finally {
    enterGroup(own);
  }
  rmdirSync(trial);
}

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
  const base = textIn(path.join(home, BASE_PATH_FILE));
  if (base === null) return null;
  return path.isAbsolute(base) && path.basename(base) === baseGroupName(home) ? base : null;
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

const HASH_CHARS = 12;
/** A path through a base cgroup into an attempt's. It captures the cgroup above the base. */
const OF_A_JOB = /^(.*?)\/meshwork-[0-9a-f]{12}\/[^/]+(?:\/|$)/;

/**
 * Name of the parent cgroup of all attempts of one MESHWORK_HOME. It differs between two nodes on
 * one machine.
 */
export const baseGroupName = (home: string): string =>
  `meshwork-${hash('sha256', home, 'hex').slice(0, HASH_CHARS)}`;

/** Folder of a process's cgroup v2 group; null if it can't be found. */
const groupOfProcess = (pid: number | 'self'): string | null =>
  ifThere(
    () =>
      groupFolder(
        readFileSync('/proc/self/mountinfo', 'utf8'),
        readFileSync(`/proc/${pid}/cgroup`, 'utf8'),
      ),
    NO_ACCESS,
  );

export const ownGroup = (): string | null => groupOfProcess('self');

/** Whether a runner has this process's cgroup. That it enters a job's for a moment does not count. */
export function sharesControlGroup(runnerPid: number): boolean {
  const [own, other] = [ownGroup(), groupOfProcess(runnerPid)].map(
    (folder) => outsideJobs(folder ?? '') ?? folder,
  );
  return own === other;
}

/**
 * Finds a process's cgroup v2 folder, given its /proc files `mountinfo` (proc(5)) and `cgroup`
 * (cgroups(7)).
 */
export function groupFolder(mountinfo: string, cgroupText: string): string | null {
  const groupPath = /^0::(.*)$/m.exec(cgroupText)?.[1];
  // The path begins with `/..` if the group lies outside of this cgroup namespace.
  if (groupPath === undefined || groupPath.split('/').includes('..')) return null;
  for (const { point, root } of cgroupMounts(mountinfo, V2_CONTROLLER)) {
    // In a container that shares the host's cgroup namespace, only a part of the tree is mounted.
    const prefix = root === '/' ? '' : root;
    if (groupPath === prefix || groupPath.startsWith(`${prefix}/`))
      return path.join(point, groupPath.slice(prefix.length));
  }
  return null;
}

/**
 * A message for the user on why a runner can't create cgroups for commands; null if cgroups are
 * usable.
 * @param runnerPid if none is given, the answer holds for a runner that this process would start
 */
export function cgroupsProblem(runnerPid?: number): string | null {
  if (!system.hasNamespaces) return 'only Linux has them';
  const own = groupOfProcess(runnerPid ?? 'self');
  if (own === null) return 'cgroup v2 is not mounted';
  try {
    for (const place of [own, path.join(own, PROCESS_LIST_FILE)]) accessSync(place, constants.W_OK);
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
