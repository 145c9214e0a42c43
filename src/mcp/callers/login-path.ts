// Desktop apps and editors start the server without a shell, so its PATH lacks the user's tools.
import { currentUser } from '../../platform/machine/exec-user.ts';
import { captureLoginEnvironment, joinPaths } from '../../platform/machine/login-environment.ts';

/** The folders that launchd, systemd and a desktop put into a PATH before any profile has run. */
const SYSTEM_FOLDERS = [
  /^(?:\/usr(?:\/local)?)?\/(?:s?bin|games)\/?$/,
  /^(?:\/var\/lib\/snapd)?\/snap\/bin$/,
  /^\/(?:System\/|Library\/Apple\/|var\/run\/com\.apple\.)/,
];

const isOfSystem = (folder: string): boolean =>
  folder === '' || SYSTEM_FOLDERS.some((pattern) => pattern.test(folder));

/**
 * Replaces a PATH that has only the system's folders by that of a login. Its own folders stay at the
 * end, so that no program goes missing.
 * @param env the server's own, which its jobs get
 * @param pathForPeers what the daemon gives to the jobs of peers. It also has the folders that only
 *   an interactive shell adds, such as nvm's
 */
export async function completeBarePath(
  env: NodeJS.ProcessEnv,
  pathForPeers: string,
): Promise<void> {
  const { PATH: ownPath = '' } = env;
  if (!ownPath.split(':').every(isOfSystem)) return;

  const PATH = joinPaths(pathForPeers, ownPath);
  const user = currentUser(env);
  const login = await captureLoginEnvironment({ user, daemonEnv: { ...env, PATH } });
  env['PATH'] = login.warning === null ? login.env['PATH'] : PATH;
}
