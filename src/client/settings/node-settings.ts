// This node's settings as `meshwork config` shows and changes them: what config.toml says, and
// whether the daemon goes by that.
import { accessSync, constants } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { hasCode, MeshError, messageOf, withSequel } from '../../util/index.ts';
import { ASK_YOUR_USER } from '../../commands/rules/secrets/secret-files.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import {
  type Config,
  configSchema,
  formatHostPort,
  SETTINGS,
} from '../../settings/config-schema.ts';
import { ensureHome } from '../../settings/ensure-home.ts';
import { loadConfig } from '../../settings/load-config.ts';
import { saveSettings } from '../../settings/save-settings.ts';
import { valueAt } from '../../settings/toml-file.ts';
import { changesOf, pathOf } from '../../settings/typed-settings.ts';
import { connectNextDaemon } from '../api-client.ts';
import type { Home } from '../daemon-control.ts';
import { findRivals } from './setting-rivals.ts';
import type { SettingsReport } from '../types.ts';

export { tomlValue } from '../../settings/toml-edits.ts';
export const SETTING_KEYS: readonly string[] = [...SETTINGS.keys()];

/** The form of `--json`. A label that is not there has the value null. */
export interface SettingState {
  readonly key: string;
  /** What the file says, or else the default. */
  readonly value: unknown;
  readonly default: unknown;
  /** The flag or variable that wins over the file. */
  readonly overridden_by: string | null;
  /** Null if no daemon answers. */
  readonly needs_restart: boolean | null;
  readonly notices: readonly string[];
}

interface NodeSettings {
  /** @throws MeshError `bad_argument` for a key that is no setting */
  readonly stateOf: (key: string) => SettingState;
  readonly isDaemonDown: boolean;
  readonly notices: readonly string[];
}

/** @throws MeshError `bad_config` if the file has a fault */
export async function readSettings(home: Home): Promise<NodeSettings> {
  const { config } = loadConfig(home.config, {});
  const answer = await askForSettings(home);
  const running = answer instanceof MeshError ? null : answer;
  const isDaemonDown = hasCode(answer, 'daemon_not_running');
  const rivalsOf = await findRivals(home, config, running);
  const defaults = configSchema.parse({});

  const stateOf = (key: string): SettingState => {
    const [first, second] = pathOf(key);
    const [setting, label] = first === 'labels' ? [first, second] : [key];
    const rivals = rivalsOf(setting, label);
    const winner = rivals.find(({ wins }) => wins);
    return {
      key,
      value: valueOf(config, key),
      default: valueOf(defaults, key),
      overridden_by: winner?.given ?? null,
      needs_restart: running?.awaiting_restart.includes(setting) ?? null,
      notices: (winner === undefined ? rivals : [winner]).map(({ notice }) => notice),
    };
  };

  const isKnown = isDaemonDown || running !== null;
  const unknown = `the daemon does not tell all that wins over the file (${messageOf(answer)})`;
  return { stateOf, isDaemonDown, notices: isKnown ? [] : [unknown] };
}

/**
 * Sets a key, or removes it if there are no words.
 * @returns the value that it has replaced, and the other settings whose defaults follow from it
 */
export async function changeSetting(
  home: Home,
  key: string,
  words: readonly string[],
): Promise<{ previous: unknown; followers: string[] }> {
  // Only a daemon that answers can tell that the job is none of its own.
  const job = process.env['MESHWORK_JOB_ID'];
  if (job && (await askForSettings(home)) instanceof MeshError) {
    const text = `refused inside job ${job}: a job cannot change settings; nothing was done. ${ASK_YOUR_USER}`;
    throw new MeshError('not_permitted', text);
  }

  const before = configBeforeChange(home);
  const changes = changesOf(key, words, before.labels);
  const isThere = ifThere(() => accessSync(home.config, constants.W_OK)) !== null;
  if (isThere || words.length > 0) {
    ensureHome(home);
    saveSettings(home.config, changes);
  }

  const after = loadConfig(home.config, {}).config;
  const isFollower = (one: string): boolean =>
    !key.startsWith(one) && !isDeepStrictEqual(valueOf(before, one), valueOf(after, one));
  return { previous: valueOf(before, key), followers: SETTING_KEYS.filter(isFollower) };
}

function configBeforeChange(home: Home): Config {
  try {
    return loadConfig(home.config, {}).config;
  } catch (error) {
    throw withSequel(error, 'Nothing was changed');
  }
}

async function askForSettings(home: Home): Promise<SettingsReport | MeshError> {
  try {
    const api = await connectNextDaemon(home);
    return await api.call('settings', {}).finally(() => api.close());
  } catch (error) {
    if (error instanceof MeshError) return error;
    throw error;
  }
}

/** Addresses are given as they are written. */
function valueOf(config: Config, key: string): unknown {
  const listen = formatHostPort(config.listen);
  const peers = config.peers.map(formatHostPort);
  return valueAt({ ...config, listen, peers }, pathOf(key)) ?? null;
}
