import { realpathSync } from 'node:fs';
import { ifThere, NO_ACCESS } from '../if-there.ts';

/** Package managers that remove the folder of a version at an upgrade, and keep a link to the one in use. */
const LINKS: readonly (readonly [folder: RegExp, link: string])[] = [
  // Homebrew: /opt/homebrew/Cellar/node/22.1.0/bin/node
  [/^(.*)\/Cellar\/([^/]+)\/[^/]+\//, '$1/opt/$2/'],
  // snap: /snap/node/9999/bin/node
  [/^(\/snap\/[^/]+)\/[^/]+\//, '$1/current/'],
  // mise: ~/.local/share/mise/installs/node/22.1.0/bin/node
  [/^(.*\/mise\/installs\/[^/]+\/\d+)\.[^/]+\//, '$1/'],
  // pnpm: …/global/5/.pnpm/meshwork@0.1.0/node_modules/meshwork/dist/cli.js
  [/^(.*)\/\.pnpm\/[^/]+\/node_modules\//, '$1/node_modules/'],
];

/** Another path of the same file that survives upgrades; the path itself if there is none. */
export function stablePath(
  path: string,
  realPath = (of: string) => ifThere(() => realpathSync(of), NO_ACCESS),
): string {
  const links = LINKS.filter(([folder]) => folder.test(path)).map(([folder, link]) => path.replace(folder, link));
  return links.find((link) => realPath(link) === path) ?? path;
}

/** True for paths such as nvm's and fnm's, which name a version of Node.js and vanish when that version is removed. */
export const isVersionedPath = (path: string): boolean => /\/v?\d+\.\d+\.\d+\//.test(path);
