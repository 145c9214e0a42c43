// Whether a node limits what others run there. An installed package can do all that the daemon's
// account can, and so could lift any limit: with `upgrade.accept = "auto"`, only a node that has
// none takes one.
import { isDeepStrictEqual } from 'node:util';
import type { NodeId } from '../util/index.ts';
import { type Config, configSchema } from '../settings/config-schema.ts';
import type { ThisNode } from '../mesh/index.ts';

type ExecSetting = keyof Config['exec'];

/**
 * These limit nothing, or only together with another one. Any other setting of `[exec]` counts as a
 * limit, also one that is added in future.
 */
const NO_LIMITS: readonly ExecSetting[] = ['allow', 'launcher_options', 'stop_grace_s', 'contain'];

/** Names what limits the commands of the admin `by` on this node; empty if it may run anything. */
export function limitsOn(by: NodeId, { config, user, facts, mesh, self }: ThisNode): string[] {
  const defaults = configSchema.parse({}).exec;
  const { accept } = config.exec;
  const isLimit = (name: ExecSetting): boolean => {
    if (name === 'accept' && Array.isArray(accept))
      return !accept.includes('admin') && !accept.includes(by);
    if (name === 'user') return user !== null;
    return !NO_LIMITS.includes(name) && !isDeepStrictEqual(config.exec[name], defaults[name]);
  };
  const settings = (Object.keys(config.exec) as ExecSetting[])
    .filter(isLimit)
    .map((name) => `exec.${name}`);
  const runsForOthers = mesh().trust.members.get(self())?.roles.includes('run') === true;
  return [
    ...settings,
    ...(facts().slots > 0 ? [] : ['slots = 0']),
    ...(runsForOthers ? [] : ['`join --submit-only`']),
  ];
}
