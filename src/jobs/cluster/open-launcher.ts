import { realpathSync } from 'node:fs';
import type { NodeProbe } from '../../platform/machine/system-probe.ts';
import { type Logger, MeshError } from '../../util/index.ts';
import { LOCAL_LAUNCHER, type Launcher } from '../../processes/index.ts';
import type { LoginEnvironment } from '../../platform/machine/machine-interface.ts';
import type { Config } from '../../settings/config-schema.ts';
import type { Home } from '../../settings/home-paths.ts';
import { withoutOwnLoad } from './idle-probe.ts';
import { genericLauncher, removeOldLaunches } from './launcher.ts';
import { Slurm } from './slurm.ts';

const OPTIONS_ALONE =
  'exec.launcher_options is set without exec.launcher, so commands would run on this machine: set both, or neither';
const WITH_USER =
  'exec.launcher and exec.user exclude each other: run the daemon as the account that submits the jobs';

/**
 * Opens the configured launcher, with a probe that reports on the cluster's machines.
 * @throws `bad_config`
 */
export function openLauncher(
  { launcher: configured, launcher_options: options, user }: Config['exec'],
  probe: NodeProbe,
  {
    home,
    login,
    log,
  }: { readonly home: Home; readonly login: LoginEnvironment; readonly log: Logger },
): { readonly launcher: Launcher; readonly probe: NodeProbe } {
  const refusal = (fault: string): MeshError =>
    new MeshError('bad_config', `${home.config}: ${fault}; nothing was started`);
  if (configured === '' && options.length > 0) throw refusal(OPTIONS_ALONE);
  if (configured === '') return { launcher: LOCAL_LAUNCHER, probe };
  if (user !== '') throw refusal(WITH_USER);
  // The home may be a link to the shared disk, and the other machines may not have that link.
  const realHome = { path: realpathSync(home.path) };
  removeOldLaunches(realHome);
  if (configured !== 'slurm')
    return {
      launcher: genericLauncher([...configured, ...options], realHome, login.env),
      probe: withoutOwnLoad(probe),
    };
  const slurm = new Slurm({ home: realHome, login: login.env, options, log });
  return { launcher: slurm, probe: slurm.wrapProbe(probe) };
}
