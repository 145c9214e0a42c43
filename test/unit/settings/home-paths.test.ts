import {
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { connect, createServer } from 'node:net';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, type TestContext } from 'vitest';
import { ensureHome } from '../../../src/settings/ensure-home.ts';
import { homeAt, resolveHome } from '../../../src/settings/home-paths.ts';
import { removeHome } from '../../../src/settings/remove-home.ts';
import { SOCKET_PATH_BYTES_MAX, socketAddress } from '../../../src/settings/socket-address.ts';
import { saveName } from '../../../src/settings/save-settings.ts';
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

  it('MESHWORK_HOME is removed with each file that a node may own', () => {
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
    saveName(home.config, 'desk');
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

const listenAt = (address: string) =>
  new Promise<ReturnType<typeof createServer>>((resolve, reject) => {
    const server = createServer((socket) => socket.end('hello'));
    server.once('error', reject);
    server.listen(address, () => resolve(server));
  });
const readFrom = (address: string) =>
  new Promise<string>((resolve, reject) => {
    let text = '';
    const socket = connect(address);
    socket.on('data', (chunk) => (text += String(chunk)));
    socket.once('error', reject);
    socket.once('close', () => resolve(text));
  });

const long = (root: string): string => join(root, 'a'.repeat(100), 'é'.repeat(20), 'control.sock');

describe('socketAddress', () => {
  it('socketAddress is the path itself where that fits', () => {
    const longest = `/${'x'.repeat(SOCKET_PATH_BYTES_MAX - 1)}`;
    expect(socketAddress(longest)).toBe(longest);
  });

  /** A socket's path that is too long, in a folder that exists. */
  function longPathOnLinux(context: TestContext): string {
    if (process.platform !== 'linux') context.skip('only Linux has /proc/self/fd');
    const path = long(folder());
    mkdirSync(join(path, '..'), { recursive: true });
    return path;
  }

  const close = (server: ReturnType<typeof createServer>) =>
    new Promise((resolve) => server.close(resolve));

  it('socketAddress reaches a socket whose path is too long, on Linux', async (context) => {
    const path = longPathOnLinux(context);
    const server = await listenAt(socketAddress(path));
    expect(statSync(path).isSocket()).toBe(true);
    expect(await readFrom(socketAddress(path))).toBe('hello');
    await close(server);
  });

  it('socketAddress is the same each time for a path that is too long', (context) => {
    const path = longPathOnLinux(context);
    expect(socketAddress(path)).toBe(socketAddress(path));
  });

  it('a socket whose path is too long is removed when its server closes', async (context) => {
    const path = longPathOnLinux(context);
    await close(await listenAt(socketAddress(path)));
    expect(() => statSync(path)).toThrow('ENOENT');
  });

  it('socketAddress leads into the new folder if the old one was removed and made again', async (context) => {
    const path = longPathOnLinux(context);
    socketAddress(path);
    rmSync(join(path, '..'), { recursive: true });
    mkdirSync(join(path, '..'), { recursive: true });

    const server = await listenAt(socketAddress(path));
    expect(statSync(path).isSocket()).toBe(true);
    await close(server);
  });

  it('socketAddress is an error for a long path whose folder is not there', () => {
    const code = process.platform === 'linux' ? 'daemon_not_running' : 'limit';
    expect(() => socketAddress(long(folder()))).toThrow(expect.objectContaining({ code }));
  });

  it('socketAddress is an error for a socket whose own name is too long', (context) => {
    if (process.platform !== 'linux') return context.skip('only Linux takes long folders');
    expect(() => socketAddress(join(folder(), 'x'.repeat(150)))).toThrow(
      expect.objectContaining({ code: 'limit' }),
    );
  });
});
