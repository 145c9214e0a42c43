// Keeps a daemon within the wish that `src/settings/network-wish.ts` has noted.
import { type Config, formatHostPort } from '../settings/config-schema.ts';
import type { Home } from '../settings/home-paths.ts';
import { obstacleAt } from '../settings/listen-address.ts';
import { allowsAddress, ANY_PORT_ON_LOOPBACK, notedLimits } from '../settings/network-wish.ts';
import type { Logger } from '../util/index.ts';

/** The settings, with all taken out that would open more than the user has asked for. */
export async function withinWish(config: Config, home: Home, log: Logger): Promise<Config> {
  const limits = notedLimits(home);
  const mdns = config.mdns && !limits.forbidsMdns;
  if (mdns !== config.mdns) log.info('mDNS stays off, as an earlier command has asked');
  if (limits.listen === null || allowsAddress(limits, config.listen)) return { ...config, mdns };

  // The address may be why the earlier start has failed. That must not fail this one, which may
  // have jobs to take over.
  const obstacle = await obstacleAt(limits.listen);
  log.info('the node keeps to the address that an earlier command has asked for, or to loopback', {
    address: formatHostPort(limits.listen),
    obstacle: obstacle?.message,
  });
  return { ...config, mdns, listen: obstacle === null ? limits.listen : ANY_PORT_ON_LOOPBACK };
}
