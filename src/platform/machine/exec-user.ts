// The account as which a node runs commands: the daemon's own, or the one that `exec.user` names.
import { readFile } from 'node:fs/promises';
import { cliCommand, MeshError } from '../../util/index.ts';
import { ownAccount } from '../own-account.ts';
import { outputOf } from '../run-program.ts';
import { system } from '../system/this-system.ts';
import { readText } from './cgroup.ts';
import { findExecutable } from './path-scan.ts';

export interface ExecUser {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
  /** Supplementary groups; empty for this process's own user, whose groups are inherited. */
  readonly groups: number[];
  readonly home: string;
  readonly shell: string;
  /** Whether this process runs as that user. */
  readonly own: boolean;
}

const LOOKUP_TIMEOUT_MS = 15_000;
/**
 * Names that useradd(8) and directory services allow. None can be mistaken for an option of getent
 * or id.
 */
const USER_NAME = /^[A-Za-z_][A-Za-z0-9._@-]{0,255}$/;

/** The user of this process. HOME wins over the account database, as in every program. */
export function currentUser(env: Readonly<Record<string, string | undefined>>): ExecUser {
  const account = ownAccount();
  const homeByVariable = env['HOME']?.startsWith('/') === true ? env['HOME'] : null;
  return {
    uid: process.getuid?.() ?? -1,
    gid: process.getgid?.() ?? -1,
    groups: [],
    own: true,
    name: account.name,
    home: homeByVariable ?? account.home ?? '/',
    shell: account.shell ?? '/bin/sh',
  };
}

/**
 * Finds the user that `exec.user` names; '' is this process's own. Throws if commands can't be run
 * as that user.
 */
export async function resolveExecUser(
  name: string,
  env: NodeJS.ProcessEnv,
  runIdProgram = runLookup,
): Promise<ExecUser> {
  const own = currentUser(env);
  if (name === '' || name === own.name) return own;
  if (!USER_NAME.test(name)) throw badUser(name, 'is not a user name');
  if (own.uid !== 0)
    throw badUser(name, `needs a daemon that runs as root; this one runs as ${own.name}`);

  // On macOS every account is in several groups, and there is no setpriv to give them to a command.
  if (!system.hasAccountFiles)
    throw badUser(
      name,
      'needs Linux: start the daemon as that user, by UserName in the launchd plist',
    );

  const entry = await passwdEntry(name);
  if (entry === null) throw badUser(name, 'names no account of this machine');

  const listedGroups = await runIdProgram('/usr/bin/id', ['-G', name]);
  if (listedGroups === null)
    throw badUser(name, `would lack its groups, since \`id -G ${name}\` has failed`);

  const groups = listedGroups.split(/\s+/).filter(Boolean).map(Number);
  const needsSetpriv = groups.some((group) => group !== entry.gid);
  if (needsSetpriv && (await findExecutable('setpriv', env['PATH'] ?? '')) === null) {
    const remedy = 'install it, or start the daemon as that user';
    throw badUser(
      name,
      `is in several groups, which only setpriv (util-linux) can give to its commands: ${remedy}`,
    );
  }
  return { ...entry, groups, own: false };
}

/** The groups that a new login of the account would get; none if the system does not know it. */
export async function accountGroups(account: string): Promise<{ id: number; name: string }[]> {
  const [, listed = ''] = (await runLookup('/usr/bin/id', [account]))?.split(' groups=') ?? [];
  const groups = [...listed.matchAll(/(\d+)\(([^)]+)\)/g)];
  return groups.map(([, id, name = '']) => ({ id: Number(id), name }));
}

/** The groups that a process has on Linux, with its primary one; null if it is gone. */
export function groupsOfProcess(pid: number): number[] | null {
  const lines = readText(`/proc/${pid}`, 'status').match(/^(?:Gid|Groups):.*$/gm);
  return lines?.join(' ').match(/\d+/g)?.map(Number) ?? null;
}

type AccountEntry = Omit<ExecUser, 'groups' | 'own'>;

async function passwdEntry(name: string): Promise<AccountEntry | null> {
  const fromFile = parsePasswd(await readFile('/etc/passwd', 'utf8'), name);
  // The file lacks accounts of directory services.
  return (
    fromFile ?? parsePasswd((await runLookup('/usr/bin/getent', ['passwd', name])) ?? '', name)
  );
}

/** passwd(5): `name:password:uid:gid:gecos:home:shell`; an empty shell means /bin/sh. */
export function parsePasswd(text: string, name: string): AccountEntry | null {
  for (const line of text.split('\n')) {
    const [account, , uidText, gidText, , home, shell] = line.split(':');
    if (account !== name || shell === undefined) continue;
    const uid = Number(uidText);
    const gid = Number(gidText);
    if (!Number.isInteger(uid) || !Number.isInteger(gid)) continue;
    return { name, uid, gid, home: home || '/', shell: shell || '/bin/sh' };
  }
  return null;
}

const runLookup = (file: string, args: readonly string[]): Promise<string | null> =>
  outputOf({
    file,
    args,
    env: { PATH: '/usr/bin:/bin', LC_ALL: 'C' },
    timeoutMs: LOOKUP_TIMEOUT_MS,
  });

const badUser = (name: string, why: string): MeshError =>
  new MeshError(
    'bad_config',
    `exec.user "${name}" ${why}. Correct the setting with \`${cliCommand('config set exec.user NAME')}\`, or remove it; nothing was started.`,
  );
