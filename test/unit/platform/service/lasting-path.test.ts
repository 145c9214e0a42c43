import { describe, expect, it } from 'vitest';
import { isVersionedPath, stablePath } from '../../../../src/platform/service/lasting-path.ts';

/**
 * Where package and version managers put Node.js and this program, and the links that they keep.
 */
const PLACES: readonly (readonly [
  who: string,
  path: string,
  lasting: string,
  ofOneVersion: boolean,
])[] = [
  ['apt', '/usr/bin/node', '/usr/bin/node', false],
  [
    'npm -g',
    '/usr/lib/node_modules/meshwork/dist/cli.js',
    '/usr/lib/node_modules/meshwork/dist/cli.js',
    false,
  ],
  [
    'Homebrew',
    '/opt/homebrew/Cellar/node/22.1.0/bin/node',
    '/opt/homebrew/opt/node/bin/node',
    false,
  ],
  [
    'a version of Homebrew',
    '/opt/homebrew/Cellar/node@20/20.1.0_1/bin/node',
    '/opt/homebrew/opt/node@20/bin/node',
    false,
  ],
  ['snap', '/snap/node/9999/bin/node', '/snap/node/current/bin/node', false],
  [
    'mise',
    '/h/.local/share/mise/installs/node/22.1.0/bin/node',
    '/h/.local/share/mise/installs/node/22/bin/node',
    false,
  ],
  ['nvm', '/h/.nvm/versions/node/v22.1.0/bin/node', '/h/.nvm/versions/node/v22.1.0/bin/node', true],
  [
    'fnm',
    '/h/.local/share/fnm/node-versions/v22.1.0/installation/bin/node',
    '/h/.local/share/fnm/node-versions/v22.1.0/installation/bin/node',
    true,
  ],
  [
    'pnpm',
    '/h/.local/share/pnpm/global/5/.pnpm/meshwork@0.1.0/node_modules/meshwork/dist/cli.js',
    '/h/.local/share/pnpm/global/5/node_modules/meshwork/dist/cli.js',
    false,
  ],
];

describe('the path of a program that a service starts', () => {
  it.each(PLACES)(
    'the path of a program that a service starts of %s survives its upgrades',
    (_who, path, lasting, ofOneVersion) => {
      expect(stablePath(path, (link) => (link === lasting ? path : null))).toBe(lasting);
      expect(isVersionedPath(lasting)).toBe(ofOneVersion);
    },
  );

  it.each(PLACES)(
    'the path of a program that a service starts of %s stays as it is where a link leads elsewhere',
    (_who, path) => {
      expect(stablePath(path, () => '/another')).toBe(path);
      expect(stablePath(path, () => null)).toBe(path);
    },
  );
});
