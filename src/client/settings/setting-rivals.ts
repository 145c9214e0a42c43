import { cliCommand } from '../../util/index.ts';
import type { Config } from '../../settings/config-schema.ts';
import { optionsIn } from '../../settings/daemon-flags.ts';
import { FLAG_NAMES, variableOf } from '../../settings/load-config.ts';
import {
  allowsAddress,
  type NetworkLimits,
  notedLimits,
  unmetLimits,
} from '../../settings/network-wish.ts';
import { type Home, installedService } from '../daemon-control.ts';
import type { SettingsReport } from '../types.ts';

interface Rival {
  /** Such as `--slots 4` or `MESHWORK_SLOTS=4`. */
  readonly given: string;
  readonly wins: boolean;
  readonly notice: string;
}

/**
 * `restart` keeps the flags and variables of a running daemon. A new one gets those of the service,
 * and the variables of the shell that starts it.
 * @returns the rivals of a setting, or of one of the `labels`, the strongest first
 */
export async function findRivals(
  home: Home,
  inFile: Config,
  running: SettingsReport | null,
): Promise<(key: string, label: string | undefined) => Rival[]> {
  const service = await installedService(home);
  const owner = running === null ? 'the service' : 'the daemon';
  const options = optionsIn((running ?? service)?.flags ?? []);
  const variables = running?.variables ?? service?.env ?? {};
  const start = `\`${cliCommand(running === null ? 'up' : 'restart')}\``;
  const ends = service === null ? ['down'] : ['service uninstall', 'down'];
  const toDrop = `To drop it, run ${ends.map((end) => `\`${cliCommand(end)}\``).join(' and ')}, which ends this node's jobs, and start anew without it`;

  const winner = (given: string, whose: string, remedy: string): Rival => ({
    given,
    wins: true,
    notice: `${given} of ${whose} wins over the file. ${remedy}`,
  });

  function* rivalsOf(key: string, label: string | undefined): Generator<Rival> {
    for (const [flag = '', ...value] of options) {
      if (flag.replace(/^--mdns$/, '--no-mdns') !== FLAG_NAMES[key]) continue;
      const given = [flag, ...value].join(' ');
      if (key !== 'peers' && key !== 'labels')
        yield winner(given, owner, `Give ${start} that flag with the new value`);
      else if (label === undefined)
        yield { given, wins: false, notice: `${given} of ${owner} adds to the file` };
      else if (given.startsWith(`--label ${label}=`)) yield winner(given, owner, toDrop);
    }

    const wish = wishOn(key, inFile, notedLimits(home));
    if (wish !== null) {
      // A start by `up` replaces the wish of a command that has worked.
      const lasts = running !== null || wishOn(key, inFile, unmetLimits(home)) !== null;
      const flag = key === 'mdns' ? '--mdns' : 'another --listen';
      const remedy = lasts ? `Give ${start} ${flag}` : `That ends with the next ${start}`;
      yield winner(wish, 'an earlier command', remedy);
    }

    const name = variableOf(key);
    if (process.env[name] !== undefined) {
      const given = `${name}=${process.env[name]}`;
      const notice = `${given} of this shell wins over the file in a daemon that the shell starts`;
      yield { given, wins: running === null, notice };
    }
    if (variables[name] !== undefined) yield winner(`${name}=${variables[name]}`, owner, toDrop);
  }
  return (key, label) => [...rivalsOf(key, label)];
}

/** The flag of an earlier command that keeps the node from what the file would open; else null. */
function wishOn(key: string, { mdns, listen }: Config, limits: NetworkLimits): string | null {
  if (key === 'mdns') return mdns && limits.forbidsMdns ? '--no-mdns' : null;
  const isBarred = key === 'listen' && !allowsAddress(limits, listen);
  return isBarred ? `--listen ${limits.listen?.host}` : null;
}
