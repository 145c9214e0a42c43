import { lstatSync } from 'node:fs';
import { messageOf } from '../util/index.ts';
import { type Home, saveName } from './daemon-control.ts';

/**
 * Makes a `--name` hold at later starts. The daemon remembers it by itself, but a name in
 * config.toml would win over that, such as the one that `rename`, `join --name` or `add` has
 * written. So that one is replaced.
 * @returns a notice if the file has to stay as it is. The daemon runs under the name already, so
 *   that is no failure
 */
export async function keepName(home: Home, name: string | undefined): Promise<string[]> {
  if (name === undefined) return [];
  const notKept = (why: string): string[] => [
    `the name ${name} may not hold at the next start: ${why}`,
  ];
  const { loadConfig } = await import('../settings/load-config.ts');
  try {
    const inFile = loadConfig(home.config, {}).config.name;
    if (inFile === '' || inFile === name) return [];
    // Saving would put a file in the link's place, and cut the node off from the user's own copy of
    // the settings.
    if (lstatSync(home.config).isSymbolicLink())
      return notKept(
        `${home.config} is a link to settings that name it ${inFile}. Change the name there to keep it`,
      );
    await saveName(home.config, name);
    return [];
  } catch (error) {
    return notKept(messageOf(error));
  }
}
