import { readdirSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { managerOf, PNPM } from '../../util/index.ts';
import { ifThere, NO_ACCESS } from '../files/if-there.ts';

/**
 * Package managers that remove the folder of a version at an upgrade, and keep a link to the one in
 * use.
 */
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

/**
 * Since pnpm 11, a global package lies in a new folder after each install, and a link beside that
 * leads to it.
 */
const PNPM_INSTALL = /^(.*\/v\d+)\/[^/]+\/(node_modules\/meshwork\/dist\/cli\.js)$/;

export const realPathOf = (path: string): string | null =>
  ifThere(() => realpathSync(path), NO_ACCESS);

/** Where package managers would keep the version in use of this file. */
export const linksOf = (path: string): string[] =>
  LINKS.filter(([folder]) => folder.test(path)).map(([folder, link]) => path.replace(folder, link));

/** Another path of the same file that survives upgrades; the path itself if there is none. */
export function stablePath(path: string, realPath = realPathOf): string {
  return linksOf(path).find((link) => realPath(link) === path) ?? path;
}

/**
 * The path of dist/cli.js that services, shims and agents are given. Mostly that is its real path.
 * But pnpm removes an earlier version from its store, so there it is the path through pnpm's link
 * to the version in use.
 * @param called the path by which this process was started. Only that shows where pnpm's global
 *   folder is
 */
export function lastingProgramPath(real: string, called: string): string {
  if (managerOf(real) !== PNPM) return real;
  const [, installsFolder, pathInInstall = ''] = PNPM_INSTALL.exec(called) ?? [];
  if (installsFolder === undefined) return stablePath(real);
  const entries =
    ifThere(() => readdirSync(installsFolder, { withFileTypes: true }), NO_ACCESS) ?? [];
  const links = entries
    .filter((entry) => entry.isSymbolicLink())
    .map(({ name }) => join(installsFolder, name, pathInInstall));
  return links.find((link) => realPathOf(link) === real) ?? real;
}

/**
 * True for paths such as nvm's and fnm's, which name a version of Node.js and vanish when that
 * version is removed.
 */
export const isVersionedPath = (path: string): boolean => /\/v?\d+\.\d+\.\d+\//.test(path);
