/**
 * `restart` ends no daemon whose settings would keep the next one from starting, and leaves no gap in
 * which a client starts one.
 */
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import {
  afterAll,
  afterEach,
  beforeAll,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
} from 'vitest';
import { ensureDaemon } from '../../src/client/daemon-control.ts';
import { type Home, homeAt } from '../../src/settings/home-paths.ts';
import {
  CLI,
  prepareHome,
  run,
  type Running,
  start as startCli,
  type StatusJson,
} from '../fixtures/nodes.ts';
import { ownPort } from '../fixtures/own-port.ts';
import { mockedAccount, type ServiceAccount } from '../fixtures/service-managers.ts';
import { temporaryFolders } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

/** RFC 5737 keeps it for examples, so no machine has it. */
const FOREIGN_HOST = '192.0.2.77';

describe.each([
  { kind: 'without a service', start: ['up'] },
  { kind: 'under a service', start: ['service', 'install'] },
])('a node $kind', ({ start }) => {
  let account: ServiceAccount;
  let port: number;

  const path = (name: string): string => join(account.home, name);
  const writeSettings = (more = '', listen = `127.0.0.1:${port}`): void =>
    writeFileSync(path('node/config.toml'), `mdns = false\nlisten = "${listen}"\n${more}`);
  const writeFacts = (): void => writeFileSync(path('facts.json'), '{ "tools": {} }');

  async function meshwork(words: readonly string[], env: Record<string, string> = {}) {
    const { code, stdout, stderr } = await account.run(
      [process.execPath, CLI, '--home', path('node'), ...words],
      { MESHWORK_FACTS_FILE: path('facts.json'), ...env },
    );
    return { code, stdout: stdout.toString(), stderr: stderr.toString() };
  }
  const pid = async (): Promise<number> =>
    (JSON.parse((await meshwork(['--json', 'status'])).stdout) as StatusJson).daemon_pid;

  async function expectRefusal(cause: string): Promise<void> {
    const pidBefore = await pid();
    const { code, stderr } = await meshwork(['restart']);
    expect(stderr).toContain(cause);
    expect(stderr).toContain('goes on as it was');
    expect({ code, pid: await pid() }).toEqual({ code: 125, pid: pidBefore });
  }

  beforeAll(async () => {
    [account, port] = await Promise.all([mockedAccount(), ownPort()]);
    await prepareHome(path('node'));
    writeSettings();
    writeFacts();
    expect(await meshwork(start)).toMatchObject({ code: 0 });
  });
  afterEach(async () => {
    writeSettings();
    writeFacts();
    await meshwork(['up']);
  });
  afterAll(async () => {
    await meshwork(['down']);
    await account.close();
  });

  it('`restart` leaves the daemon alone if `listen` is an address of another machine', async () => {
    writeSettings('', `${FOREIGN_HOST}:${port}`);
    await expectRefusal(`cannot listen at ${FOREIGN_HOST}`);
  });

  it('`restart` leaves the daemon alone if another program has the new port', async () => {
    const holder = createServer().listen(0, '127.0.0.1');
    onTestFinished(() => void holder.close());
    await once(holder, 'listening');
    writeSettings('', `127.0.0.1:${(holder.address() as AddressInfo).port}`);
    await expectRefusal('is in use by another program');
  });

  it('`restart` leaves the daemon alone if `exec.user` names no account', async () => {
    writeSettings('[exec]\nuser = "no-such-account"\n');
    await expectRefusal('exec.user "no-such-account"');
  });

  it("`restart` works on the daemon's own port, whatever variables its shell has", async () => {
    const ofShell = { MESHWORK_EXEC_USER: 'no-such-account' };
    expect(await meshwork(['restart'], ofShell)).toMatchObject({ code: 0 });
  });

  it('`restart` says that the node is down, and names the file, if the new daemon fails all the same', async () => {
    rmSync(path('facts.json'));
    const { stderr } = await meshwork(['restart']);
    expect(stderr).toContain('This node is down');
    expect(stderr).toContain(path('node/config.toml'));
  });
});

describe('a `restart` that has ended the daemon and is stuck', () => {
  const SHORT_WAIT_MS = 200;
  const folder = temporaryFolders();
  let home: Home;
  let restart: Running;

  const asClient = (limit: { waitMsMax?: number } = {}) =>
    ensureDaemon(home, { cliPath: CLI, flags: [], ...limit });

  // After a daemon in the foreground, `restart` waits for a supervisor, so it can be stopped there.
  beforeEach(async () => {
    home = homeAt(join(folder(), 'node'));
    await prepareHome(home.path);
    writeFileSync(home.config, `mdns = false\nlisten = "127.0.0.1:${await ownPort()}"\n`);
    const daemon = startCli(home.path, ['up', '--foreground']);
    await until('the daemon answers', async () => (await run(home.path, ['status'])).code === 0);
    restart = startCli(home.path, ['restart']);
    await daemon.done;
    restart.child.kill('SIGSTOP');
  });
  afterEach(async () => {
    restart.child.kill('SIGKILL');
    await run(home.path, ['down']);
  });

  it('a client starts no daemon while the restarting process lives, and names that process', async () => {
    await expect(asClient({ waitMsMax: SHORT_WAIT_MS })).rejects.toMatchObject({
      code: 'daemon_restarting',
      message: expect.stringContaining(`pid ${restart.child.pid}`) as string,
    });
  });

  it('a waiting client starts the daemon once the restarting process is killed', async () => {
    const waiting = asClient();
    restart.child.kill('SIGKILL');
    const { api, started } = await waiting;
    api.close();
    expect(started).toBe(true);
  });

  it('`up` starts the daemon during a restart, and a waiting client gets that one', async () => {
    const waiting = asClient();
    const { stdout } = await run(home.path, ['--json', 'up']);
    const { api } = await waiting;
    api.close();
    expect(JSON.parse(stdout.toString())).toMatchObject({
      started: true,
      daemon_pid: api.daemon.pid,
    });
  });
});
