import { realpathSync } from 'node:fs';
import type { NodeProbe } from '../../platform/machine/system-probe.ts';
import type { Logger } from '../../util/index.ts';
import { LOCAL_LAUNCHER, type Launcher } from '../../processes/index.ts';
import type { LoginEnvironment } from '../../platform/machine/machine-interface.ts';
import type { Config } from '../../settings/config-schema.ts';
import type { Home } from '../../settings/home-paths.ts';
import { withoutOwnLoad } from './idle-probe.ts';
import { genericLauncher, removeOldLaunches } from './launcher.ts';
import { Slurm } from './slurm.ts';

export function openLauncher(
  { launcher: configured, launcher_options: options }: Config['exec'],
  probe: NodeProbe,
  {
    home,
    login,
    log,
  }: { readonly home: Home; readonly login: LoginEnvironment; readonly log: Logger },
): { readonly launcher: Launcher; readonly probe: NodeProbe } {
  if (configured === '') return { launcher: LOCAL_LAUNCHER, probe };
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
