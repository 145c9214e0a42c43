import { readdirSync, rmdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { type Logger, tryOrWarn } from '../util/index.ts';
import { ifThere, textIn } from '../platform/files/if-there.ts';
import { pause } from '../platform/pause.ts';

const NESTED_MAX = 1000;
/** A group can't be removed for a moment after its last process has ended. */
const REMOVE_ROUNDS_MAX = 40;
const REMOVE_ROUND_MS = 25;
export const PROCESS_LIST_FILE = 'cgroup.procs';
const GONE: readonly string[] = ['ENOENT', 'ENODEV', 'ESRCH'];

/**
 * Moves a process into a cgroup; pid 0 means this process (cgroups(7)). Throws if that is not
 * permitted.
 */
export function enterGroup(folder: string, pid = 0): void {
  writeFileSync(path.join(folder, PROCESS_LIST_FILE), String(pid), { flag: 'r+' });
}

/**
 * A cgroup v2 group with all processes of one attempt, even those that changed their session or
 * environment. It has no controllers, so it limits and counts nothing.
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
    return this.#withGroupsBelow().flatMap(pidsIn);
  }

  /** Whether the group has no processes. Returns false if the group does not exist. */
  isEmpty(): boolean {
    const events = textIn(path.join(this.folder, 'cgroup.events'), GONE);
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
    const removeInnermostFirst = (): void => {
      for (const folder of this.#withGroupsBelow().toReversed()) rmdirSync(folder);
    };
    const tryToRemove = (): boolean => ifThere(removeInnermostFirst, ['EBUSY']) !== null;
    return this.#unlessGone('cannot remove a control group', tryToRemove) ?? true;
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
  #withGroupsBelow(): string[] {
    const folders = [this.folder];
    for (const folder of folders)
      if (folders.length < NESTED_MAX) folders.push(...foldersIn(folder));
    return folders;
  }
}

function pidsIn(folder: string): number[] {
  // A threaded group lists no processes (EOPNOTSUPP): they are listed in the group above.
  const list = textIn(path.join(folder, PROCESS_LIST_FILE), [...GONE, 'EOPNOTSUPP']) ?? '';
  const pids = list.split('\n').map(Number);
  // 0 stands for a process in another PID namespace.
  return pids.filter((pid) => pid > 1);
}

export function foldersIn(folder: string): string[] {
  const entries = ifThere(() => readdirSync(folder, { withFileTypes: true }), GONE) ?? [];
  return entries
    .filter((entry) => entry.isDirectory())
    .map((entry) => path.join(folder, entry.name));
}
