// The variables that a login by ssh has before its shell starts. PAM sets them, which a daemon does
// not pass through.
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Variables } from '../../util/index.ts';
import { NO_ACCESS, textIn } from '../files/if-there.ts';
import { ownAccount } from '../own-account.ts';
import type { LoginEnvironment } from './machine-interface.ts';

/** In the order in which sshd has pam_env(8) read them. */
const PAM_FILES = ['etc/environment', 'etc/default/locale'];
const ASSIGNMENT = /^[ \t]*(?:export )?(\w+)(?:=([^#]*)|$)/;

/**
 * False for a daemon whose HOME is not that of its account, as in tests and the demo. It is meant to
 * stand apart from the logins of its machine.
 */
export function hasAccountsHome(env: Readonly<NodeJS.ProcessEnv>): boolean {
  const { home } = ownAccount();
  return home !== null && resolve(env['HOME'] ?? home) === resolve(home);
}

/**
 * Reads the files as pam_env does, which is not as a shell does: nothing is expanded, `#` ends a
 * value even within quotes, and a name alone removes its variable.
 * @param root `/` except in tests
 */
export function pamVariables(root: string): Variables {
  const text = PAM_FILES.map((file) => textIn(join(root, file), NO_ACCESS) ?? '').join('\n');
  const lines = text.replaceAll(/^([^#\n]*)\\[ \t]*\n/gm, '$1').split('\n');

  const variables = new Map<string, string>();
  for (const line of lines) {
    const [, name, value] = ASSIGNMENT.exec(line) ?? [];
    if (name === undefined || name.startsWith('MESHWORK_')) continue;
    if (value === undefined) variables.delete(name);
    else variables.set(name, value.replace(/^["'](.*?)["']?$/, '$1'));
  }
  return Object.fromEntries(variables);
}

/**
 * The environment with the account's runtime folder and session bus, as far as they exist now.
 * Without lingering they come and go with the account's logins. Other values of a profile stay.
 */
export function withSession({
  env,
  runtimeFolder,
}: Pick<LoginEnvironment, 'env' | 'runtimeFolder'>): Variables {
  if (runtimeFolder === undefined) return env;
  const bus = join(runtimeFolder, 'bus');
  const ofSession = [
    { name: 'XDG_RUNTIME_DIR', value: runtimeFolder, path: runtimeFolder },
    { name: 'DBUS_SESSION_BUS_ADDRESS', value: `unix:path=${bus}`, path: bus },
  ];

  const present = { ...env };
  for (const { name, value, path } of ofSession) {
    if (existsSync(path)) present[name] ??= value;
    else if (present[name] === value) delete present[name];
  }
  return present;
}
