import { describe, expect, it } from 'vitest';
import {
  needsOwnPath,
  shownFolders,
  replaceRoot,
  whyNotShown,
  withHomeExpanded,
} from '../../../../src/sync/rules/own-path.ts';

describe('a project is shown at its own path', () => {
  it.each([
    '/home/ann/app',
    '/Users/ann/app',
    '/srv/app',
    '/tmp/x/app',
    '/var/www/app',
    '/var/tmp/x/app',
    '/work',
    '/opt/app',
    '/root/app',
  ])('a project is shown at its own path: %s', (path) =>
    expect(whyNotShown(path, ['/home/bob', '/home/bob/.meshwork'])).toBeNull(),
  );

  it.each([
    '/',
    '/usr',
    '/usr/local/src/app',
    '/etc/app',
    '/home',
    '/var/lib/app',
    '/var/lib/tmp/x',
    '/var/tmp',
    '/proc/1',
    'app',
    '/a/../etc',
    '/tmp',
  ])('a project is not shown over the system: %s', (path) =>
    expect(whyNotShown(path, [])).not.toBeNull(),
  );

  it.each([
    { path: '/home/bob', needed: '/home/bob' },
    { path: '/data', needed: '/data/meshwork' },
  ])(
    'a project is not shown at $path, over the $needed that commands here need',
    ({ path, needed }) => {
      expect(whyNotShown(path, [needed])).toContain(`${needed} lies there`);
    },
  );

  it('a project is shown inside a folder that commands here need', () => {
    expect(whyNotShown('/home/bob/app', ['/home/bob'])).toBeNull();
  });

  it('a project is shown at its own path also where a symbolic link leads to it', () => {
    const own = { folder: '', path: '/data/app' };
    expect(shownFolders('/data/app', 'src', '/data/app/src')).toEqual([own]);
    expect(shownFolders('/data/app', 'src', '/home/ann/app/src')).toEqual([
      own,
      { folder: '', path: '/home/ann/app' },
    ]);
    expect(shownFolders('/data/app', 'src', '/home/ann/sources')).toEqual([
      own,
      { folder: 'src', path: '/home/ann/sources' },
    ]);
  });
});

it.each([
  ['cd /home/ann/app && make', 'cd /t && make'],
  ['cat "/home/ann/app/in.txt" --x=/home/ann/app', 'cat "/t/in.txt" --x=/t'],
  [
    'gcc -I/home/ann/app/include -L/home/ann/app x-I/home/ann/app',
    'gcc -I/t/include -L/t x-I/home/ann/app',
  ],
  [
    'ls /home/ann/app2 /mnt/home/ann/app /home/ann/app.old',
    'ls /home/ann/app2 /mnt/home/ann/app /home/ann/app.old',
  ],
])("without views, only the project's own path is translated in a command: %s", (line, there) => {
  expect(replaceRoot(line, '/home/ann/app', '/t')).toBe(there);
});

it.each([
  ['/home/ann/app/x', true],
  ['/home/ann/app', true],
  ['/home/ann/app2', false],
  ['/usr/bin/cc', false],
  ['x', false],
])('a link to %s works only at the own path of /home/ann/app: %s', (target, expected) => {
  expect(needsOwnPath('l', target, '/home/ann/app')).toBe(expected);
});

it.each([
  ['cd ~/app && make', 'cd /home/ann/app && make'],
  [
    'cat $HOME/app/x "${HOME}/app/y" "$HOME"/app >~/app/z',
    'cat /home/ann/app/x "/home/ann/app/y" /home/ann/app >/home/ann/app/z',
  ],
  [String.raw`echo "it's" '\' ~/app`, String.raw`echo "it's" '\' /home/ann/app`],
])('the home is spelled out where a shell would lead to the project: %s', (line, spelled) => {
  expect(withHomeExpanded(line, '/home/ann', ['/home/ann/app'])).toBe(spelled);
});

it.each([
  'ls ~ ~/apple ~/app.old ~bob/app $HOMES/app x~/app',
  String.raw`echo '$HOME/app ~/app' "a ~/app" \~/app \$HOME/app`,
  `echo "$(echo '$HOME/app')"`,
  "cat <<'END'\n$HOME/app\nEND",
  'HOME=/tmp; cd ~/app',
  'ls ~/app+old ~/app$n ~/app* ~/appé',
])('the home is left as it is where a shell may not lead to the project: %s', (line) => {
  expect(withHomeExpanded(line, '/home/ann', ['/home/ann/app'])).toBe(line);
});
