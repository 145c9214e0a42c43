import { chmodSync, existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ensureHome } from '../../../src/settings/ensure-home.ts';
import { homeAt, resolveHome } from '../../../src/settings/home-paths.ts';
import { removeHome } from '../../../src/settings/remove-home.ts';
import { SOCKET_PATH_BYTES_MAX, socketAddress } from '../../../src/settings/socket-address.ts';
import { saveName } from '../../../src/client/daemon-control.ts';
import { filesBelow, temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

describe('MESHWORK_HOME', () => {
  it('MESHWORK_HOME is --home, even if the variable names another', () => {
    expect(resolveHome('/a/../b', { MESHWORK_HOME: '/c' }).path).toBe('/b');
  });

  it('MESHWORK_HOME is the variable if there is no --home', () => {
    expect(resolveHome(undefined, { MESHWORK_HOME: '/c' }).path).toBe('/c');
  });

  it('a relative MESHWORK_HOME begins at the current folder', () => {
    expect(resolveHome('relative', {}).path).toBe(join(process.cwd(), 'relative'));
  });

  it('MESHWORK_HOME is the place of this platform if the variable is empty', () => {
    const byDefault = resolveHome(undefined, { MESHWORK_HOME: '' }).path;
    expect(byDefault.endsWith('/meshwork')).toBe(true);
    if (process.env['XDG_DATA_HOME'] === undefined)
      expect(byDefault.startsWith(homedir())).toBe(true);
  });

  it('an empty --home is refused', () => {
    expect(() => resolveHome('', {})).toThrow(expect.objectContaining({ code: 'bad_argument' }));
  });

  it('a new MESHWORK_HOME is made private, also below a folder that is missing', () => {
    const home = homeAt(join(folder(), 'new/home'));
    ensureHome(home);
    expect(statSync(home.path).mode & 0o777).toBe(0o700);
  });

  it('a MESHWORK_HOME that meshwork has made is accepted the next time', () => {
    const home = homeAt(join(folder(), 'new/home'));
    ensureHome(home);
    expect(() => ensureHome(home)).not.toThrow();
  });

  it('MESHWORK_HOME keeps the mode of a folder that exists', () => {
    const path = folder();
    chmodSync(path, 0o755);
    ensureHome(homeAt(path));
    expect(statSync(path).mode & 0o777).toBe(0o755);
  });

  it('MESHWORK_HOME is refused if everybody may write in it', () => {
    const path = folder();
    chmodSync(path, 0o1777);
    expect(() => ensureHome(homeAt(path))).toThrow(
      expect.objectContaining({ code: 'home_not_writable' }),
    );
  });

  it('MESHWORK_HOME is removed with each file that a node may own', async () => {
    const home = homeAt(join(folder(), 'home'));
    for (const path of [
      home.identity,
      home.suites,
      home.catchers,
      home.trees,
      home.conflicts,
      home.gitIdentities,
      home.checkCodes,
      home.shims,
    ])
      mkdirSync(path, { recursive: true });
    for (const path of Object.values(home)) if (!existsSync(path)) writeFileSync(path, '');
    await saveName(home.config, 'desk');
    expect(removeHome(home)).toBeNull();
    expect(existsSync(home.path)).toBe(false);
  });

  it.each([
    [
      'a node',
      [
        'identity/key.pem',
        'state.json',
        'jobs/origin.journal',
        `workspaces/projects/${'a'.repeat(32)}/x`,
        'workspaces/for/p3f2a/1/app/x',
      ],
    ],
    ['no node', []],
  ])(
    "the removal of a MESHWORK_HOME that is a user's own folder, with %s in it, keeps all their files",
    (_, ours) => {
      const path = folder();
      const theirs = [
        'agents.md',
        'identity/passport',
        'jobs/cv.txt',
        'workspaces/app/x',
        'workspaces/for/2024/x',
        'workspaces/projects/b/x',
      ];
      if (ours.length === 0) theirs.push('config.toml', 'state.json');
      writeTree(path, Object.fromEntries([...ours, ...theirs].map((name) => [name, ''])));
      expect(removeHome(homeAt(path))).toMatch(/^other files are in it \(agents.md, /);
      expect(filesBelow(path)).toEqual(theirs.toSorted());
    },
  );

  it.each([
    { where: 'at a file', name: 'file' },
    { where: 'below a file', name: 'file/home' },
  ])('MESHWORK_HOME is refused $where, which stays as it is', ({ name }) => {
    const base = folder();
    const path = join(base, name);
    writeFileSync(join(base, 'file'), '');
    expect(() => ensureHome(homeAt(path))).toThrow(
      expect.objectContaining({
        code: 'home_not_writable',
        message: expect.stringContaining(path),
      }),
    );
    expect(readFileSync(join(base, 'file'), 'utf8')).toBe('');
  });

  it.runIf(process.platform === 'linux')(
    'MESHWORK_HOME is refused at once where the system makes no folders',
    () => {
      expect(() => ensureHome(homeAt('/proc/meshwork/home'))).toThrow(
        expect.objectContaining({
          code: 'home_not_writable',
          message: expect.stringContaining('ENOENT'),
        }),
      );
    },
  );
});

describe('socketAddress', () => {
  it('socketAddress is the path itself where that fits', () => {
    const longest = `/${'x'.repeat(SOCKET_PATH_BYTES_MAX - 1)}`;
    expect(socketAddress(longest)).toBe(longest);
  });

  it('socketAddress says that no daemon can run at a path that is too long', () => {
    expect(() => socketAddress(`/${'é'.repeat(SOCKET_PATH_BYTES_MAX - 1)}`)).toThrow(
      expect.objectContaining({
        code: 'daemon_not_running',
        message: expect.stringContaining('Give a shorter folder'),
      }),
    );
  });
});
