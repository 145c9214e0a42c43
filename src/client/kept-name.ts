import { type Home, saveName } from './daemon-control.ts';

/**
 * Makes a `--name` hold at later starts. The daemon remembers it by itself, but a name in config.toml would win over
 * that, such as the one that `rename`, `join --name` or `add` has written. So that one is replaced.
 */
export async function keepName(home: Home, name: string | undefined): Promise<void> {
  if (name === undefined) return;
  const { loadConfig } = await import('../settings/load-config.ts');
  const inFile = loadConfig(home.config, {}).config.name;
  if (inFile !== '' && inFile !== name) await saveName(home.config, name);
}
