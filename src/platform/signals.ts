import { systemCodeOf } from '../util/index.ts';

/** Whether a process has this id; a zombie counts. A negative id names a process group. */
export function isIdInUse(id: number): boolean {
  try {
    process.kill(id, 0);
    return true;
  } catch (error) {
    return systemCodeOf(error) === 'EPERM';
  }
}

/**
 * Signals a process group, if there still is one. `pid` is its leader, undefined if that was never
 * started.
 */
export function signalGroup(pid: number | undefined, signal: NodeJS.Signals): void {
  if (pid === undefined) return;
  try {
    process.kill(-pid, signal);
  } catch (error) {
    // ESRCH: the group is empty. EPERM (macOS): only zombies are left in it.
    if (!['ESRCH', 'EPERM'].includes(systemCodeOf(error))) throw error;
  }
}
