import { describe, expect, it } from 'vitest';
import { isVersionedPath, stablePath } from '../../../../src/platform/service/lasting-path.ts';

/** Where these managers put Node.js or this program, and the link to it that outlasts upgrades. */
const LINKED = [
  {
    manager: 'Homebrew',
    path: '/opt/homebrew/Cellar/node/22.1.0/bin/node',
    link: '/opt/homebrew/opt/node/bin/node',
  },
  {
    manager: "Homebrew's node@20",
    path: '/opt/homebrew/Cellar/node@20/20.1.0_1/bin/node',
    link: '/opt/homebrew/opt/node@20/bin/node',
  },
  { manager: 'snap', path: '/snap/node/9999/bin/node', link: '/snap/node/current/bin/node' },
  {
    manager: 'mise',
    path: '/h/.local/share/mise/installs/node/22.1.0/bin/node',
    link: '/h/.local/share/mise/installs/node/22/bin/node',
  },
  {
    manager: 'pnpm',
    path: '/h/.local/share/pnpm/global/5/.pnpm/meshwork@0.1.0/node_modules/meshwork/dist/cli.js',
    link: '/h/.local/share/pnpm/global/5/node_modules/meshwork/dist/cli.js',
  },
];

/** These managers keep no such link. A versioned path vanishes with its version. */
const UNLINKED = [
  { manager: 'apt', path: '/usr/bin/node', isVersioned: false },
  { manager: 'npm -g', path: '/usr/lib/node_modules/meshwork/dist/cli.js', isVersioned: false },
  { manager: 'nvm', path: '/h/.nvm/versions/node/v22.1.0/bin/node', isVersioned: true },
  {
    manager: 'fnm',
    path: '/h/.local/share/fnm/node-versions/v22.1.0/installation/bin/node',
    isVersioned: true,
  },
];

describe('the path of a program that a service starts', () => {
  it.each(LINKED)(
    'a service starts a program of $manager by the link that outlasts its upgrades',
    ({ path, link }) => {
      expect(stablePath(path, (asked) => (asked === link ? path : null))).toBe(link);
      expect(isVersionedPath(link)).toBe(false);
    },
  );

  it.each(UNLINKED)('a service starts a program of $manager by its own path', ({ path }) => {
    expect(stablePath(path, (asked) => (asked === path ? path : null))).toBe(path);
  });

  it.each(UNLINKED)(
    'whether the path of a program of $manager belongs to one version is $isVersioned',
    ({ path, isVersioned }) => {
      expect(isVersionedPath(path)).toBe(isVersioned);
    },
  );

  it.each([...LINKED, ...UNLINKED].map(({ manager, path }) => ({ manager, path })))(
    'a service starts a program of $manager by no link that is missing or leads elsewhere',
    ({ path }) => {
      expect(stablePath(path, () => '/another')).toBe(path);
      expect(stablePath(path, () => null)).toBe(path);
    },
  );
});
