// mise refuses a project's settings unless its user has trusted their path, which nobody does for a
// tree. Its shims then fail, too.
import { delimiter, dirname, join } from 'node:path';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import type { Variables } from '../../util/index.ts';

const TRUSTED = 'MISE_TRUSTED_CONFIG_PATHS';
const SETTINGS = [
  'mise.toml',
  '.mise.toml',
  'mise.local.toml',
  '.mise.local.toml',
  'mise/config.toml',
  '.mise/config.toml',
  '.config/mise.toml',
];
/** Nearly every user of mise has this file, and it needs no trust. */
const GLOBAL_SETTINGS = '/.config/mise/config.toml';

export type MiseTrust = (env: Variables) => Variables;

export async function miseTrustOf(root: string): Promise<MiseTrust> {
  const hasSettingsAbove = await hasMiseSettingsAbove(root);
  return (env) => {
    const own = env[TRUSTED]?.split(delimiter).filter((path) => path !== '');
    // The variable replaces mise's setting of that name, by which files above may be trusted.
    const mayEndOtherTrust = own === undefined && hasSettingsAbove;
    if (mayEndOtherTrust || root.includes(delimiter)) return env;
    return { ...env, [TRUSTED]: [...new Set(own).add(root)].join(delimiter) };
  };
}

async function hasMiseSettingsAbove(root: string): Promise<boolean> {
  const paths: string[] = [];
  for (let folder = root; folder !== dirname(folder); folder = dirname(folder))
    paths.push(...SETTINGS.map((name) => join(dirname(folder), name)));

  const reader = new SmallFileReader();
  const local = paths.filter((path) => !path.endsWith(GLOBAL_SETTINGS));
  return (await Promise.all(local.map((path) => reader.exists(path)))).includes(true);
}
