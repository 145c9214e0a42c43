// The checks that a daemon's settings must pass at its start. `restart` makes them beforehand, while
// the old daemon goes on.
import { MeshError } from '../../util/index.ts';
import { classListsWith } from '../../commands/rules/classes/class-lists.ts';
import { resolveExecUser } from '../../platform/machine/exec-user.ts';
import type { Config } from '../../settings/config-schema.ts';
import type { Home } from '../../settings/home-paths.ts';
import { obstacleAt } from '../../settings/listen-address.ts';
import { type ConfigFlags, loadConfig } from '../../settings/load-config.ts';
import { addressOf, allowsAddress, notedLimits, requestIn } from '../../settings/network-wish.ts';
import type { ApiClient } from '../types.ts';

/**
 * Reads the settings, with the lists of classes and the account that follow from them.
 * @throws MeshError `bad_config`
 */
export async function readStartSettings(home: Home, env: NodeJS.ProcessEnv, flags: ConfigFlags) {
  const refusal = (fault: string): MeshError =>
    new MeshError('bad_config', `${home.config}: ${fault}; nothing was started`);

  const { config, warnings } = loadConfig(home.config, env, flags);
  const classLists = classListsWith(config.classes);
  if (!classLists.ok) throw refusal(`classes: ${classLists.error}`);
  const launcherFault = faultOfLauncher(config.exec);
  if (launcherFault !== null) throw refusal(launcherFault);

  const user = await resolveExecUser(config.exec.user, env);
  return { config, warnings, classLists: classLists.value, user };
}

function faultOfLauncher({ launcher, launcher_options, user }: Config['exec']): string | null {
  if (launcher === '' && launcher_options.length > 0)
    return 'exec.launcher_options is set without exec.launcher, so commands would run on this machine: set both, or neither';
  if (launcher !== '' && user !== '')
    return 'exec.launcher and exec.user exclude each other: run the daemon as the account that submits the jobs';
  return null;
}

/**
 * Checks that a daemon could follow the one that runs.
 * @param given the new flags
 * @param envWith the environment of a daemon that inherits these `MESHWORK_*` variables
 * @throws MeshError with which its start would fail
 */
export async function checkSuccessor(
  home: Home,
  api: ApiClient,
  given: ConfigFlags,
  envWith: (variables: Readonly<Record<string, string>>) => NodeJS.ProcessEnv,
): Promise<void> {
  const [running, status] = await Promise.all([api.call('settings', {}), api.call('status', {})]);
  // Of the earlier flags, only this one can have become wrong, or hide a setting that is.
  const flags = { ...given, listen: given.listen ?? requestIn(running.flags).listen };
  const { listen } = (await readStartSettings(home, envWith(running.variables), flags)).config;

  // In place of an address that the user's wish bars, a daemon takes one that works.
  if (!allowsAddress(notedLimits(home), listen)) return;

  // The port that the daemon holds will be free for the next one.
  const { addresses = [] } = status.nodes.find(({ id }) => id === status.local_node) ?? {};
  const isHeld = addresses.some((address) => addressOf(address).port === listen.port);
  const obstacle = await obstacleAt(listen);
  if (obstacle !== null && !(isHeld && obstacle.code === 'port_in_use')) throw obstacle;
}
