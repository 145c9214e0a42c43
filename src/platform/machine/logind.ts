// Asks systemd's logind what a logout and idleness do to this machine. Where no logind answers, they
// do nothing.
import { outputOnSuccess } from '../run-program.ts';
import { runManager } from '../service/service-host.ts';
import { readText } from './cgroup.ts';

const MANAGER = [
  'org.freedesktop.login1',
  '/org/freedesktop/login1',
  'org.freedesktop.login1.Manager',
];

const answerOf = async (file: string, ...args: readonly string[]): Promise<string | null> =>
  outputOnSuccess(await runManager(file, args));

/** The words of each setting of logind.conf(5), by its name. */
async function logindSettings(): Promise<(name: string) => string[]> {
  const shown = (await answerOf('loginctl', 'show-session')) ?? '';
  return (name) => new RegExp(`^${name}=(.+)$`, 'm').exec(shown)?.[1]?.split(' ') ?? [];
}

/** Whether this process belongs to a login, to the account's `systemd --user`, or to neither. */
export function ownerOfProcess(): 'login' | 'user manager' | null {
  const groups = readText('/proc/self', 'cgroup');
  if (/\/user@\d+\.service\//.test(groups)) return 'user manager';
  return /\/session-\w+\.scope\b/.test(groups) ? 'login' : null;
}

/** Whether all processes of a login are killed at its end. Lingering does not change that. */
export async function killsAtLogout(account: string): Promise<boolean> {
  const setting = await logindSettings();
  const spared = setting('KillExcludeUsers');
  if ((spared.length > 0 ? spared : ['root']).includes(account)) return false;

  const only = setting('KillOnlyUsers');
  return only.length > 0 ? only.includes(account) : setting('KillUserProcesses').includes('yes');
}

/** Whether the machine can sleep, and has something that sends it to sleep when it is idle. */
export async function maySleepByItself(): Promise<boolean> {
  const canSuspend = await answerOf('busctl', 'call', ...MANAGER, 'CanSuspend');
  if (canSuspend === null || /"(?:na|no)"/.test(canSuspend)) return false;

  const [idleAction = ''] = (await logindSettings())('IdleAction');
  if (/suspend|sleep|hibernate/.test(idleAction)) return true;
  // Desktops and their login screens have timers of their own, which no other account can read.
  return (await answerOf('systemctl', 'is-active', 'display-manager.service')) !== null;
}
