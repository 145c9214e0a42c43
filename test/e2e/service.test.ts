import {
  appendFileSync,
  cpSync,
  existsSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  canRunManager,
  commandOf,
  mockedAccount,
  realAccount,
  type ServiceAccount,
} from '../fixtures/service-managers.ts';
import { barePath } from '../fixtures/bare-machine.ts';
import { isLacking } from '../fixtures/needs.ts';
import { CLI, type StatusJson } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { writeScript } from '../fixtures/temporary-folder.ts';

/**
 * A node that starts with its machine, from `service install` to `leave --purge`: each test goes on
 * where the last one ended.
 */
const isReal = await canRunManager();
isLacking(
  'a real systemd',
  isReal ? null : 'run scripts/test as root on a Linux with systemd and cgroup v2',
);

/** Opened before the tests of a group, and closed after them with its node. */
function accountFor(open: () => Promise<ServiceAccount | null>) {
  let account: ServiceAccount;
  beforeAll(async () => {
    const opened = await open();
    if (opened === null) throw new Error('the service manager does not start');
    account = opened;
  });
  afterAll(async () => {
    await commandOf(account)(['down']);
    await account.close();
  });
  return {
    mw: (...args: readonly string[]) => commandOf(account)(args),
    run: (...words: readonly string[]) => account.run(words),
    path: (name: string) => join(account.home, name),
    /** Where units cannot be written. */
    locked: (...args: readonly string[]) =>
      commandOf(account)(args, { XDG_CONFIG_HOME: '/dev/null' }),
    /** Where `systemctl` starts nothing, and the PATH is another one. */
    unstartable: (...args: readonly string[]) => {
      const bin = join(account.home, 'unstartable');
      const real = join(account.home, 'bin');
      writeScript(
        join(bin, 'systemctl'),
        'case "$*" in *" start "*) echo no >&2; exit 1;; esac',
        `exec '${real}/systemctl' "$@"`,
      );
      return commandOf(account)(args, { PATH: `${bin}:${real}:${barePath}` });
    },
    /** Where `systemctl` finds no manager. */
    alone: (...args: readonly string[]) => {
      const bin = join(account.home, 'broken');
      writeScript(
        join(bin, 'systemctl'),
        'echo Failed to connect to bus: No medium found >&2',
        'exit 1',
      );
      return commandOf(account)(args, { PATH: `${bin}:${barePath}` });
    },
  };
}

describe.each([
  { manager: 'a stand-in for systemd', open: mockedAccount, isSkipped: false },
  { manager: 'a real systemd', open: realAccount, isSkipped: !isReal },
])('with $manager', ({ open, isSkipped }) => {
  if (isSkipped) {
    it.skip('these tests need a systemd that runs', () => undefined);
    return;
  }
  const { mw, run, path } = accountFor(open);

  async function must(...args: readonly string[]): Promise<string> {
    const ran = await mw(...args);
    if (ran.code !== 0)
      throw new Error(
        `meshwork ${args.join(' ')} ended with ${ran.code}: ${ran.stderr}${ran.stdout}`,
      );
    return ran.stdout.toString();
  }
  const json = async (...args: readonly string[]): Promise<Record<string, unknown>> =>
    JSON.parse(await must('--json', ...args)) as Record<string, unknown>;
  const refused = async (...args: readonly string[]): Promise<string> => {
    const ran = await mw(...args);
    expect(ran.code).toBe(125);
    return ran.stderr.toString();
  };
  const pid = async (): Promise<unknown> => (await json('service', 'status'))['daemon_pid'];
  const slots = async (): Promise<unknown> =>
    ((await json('status'))['nodes'] as { readonly slots: number }[]).map((each) => each.slots)[0];
  const service = { file: '', job: '' };

  it('the service takes a running daemon over, and its job runs on', async () => {
    expect(await json('service')).toMatchObject({
      installed: false,
      enabled: false,
      running: false,
    });
    const up = await json('up', '--listen', '127.0.0.1:0', '--no-mdns', '--slots', '3');
    const line = `while [ ! -e ${path('gate')} ]; do sleep 0.1; done; exit 7`;
    service.job = (await must('run', '--background', '--', line)).trim();
    const installed = await json('service', 'install');
    expect(installed).toMatchObject({ changed: true, installed: true, manager: 'systemd' });
    expect(installed['daemon_pid']).not.toBe(up['daemon_pid']);
    expect(await json('service')).toMatchObject({
      enabled: true,
      running: true,
      changed_by_hand: false,
    });
    expect(await slots()).toBe(3);
    service.file = String(installed['file']);
  });

  it('the service changes nothing when it is installed again', async () => {
    const before = await pid();
    expect(await json('service', 'install')).toMatchObject({ changed: false, daemon_pid: before });
  });

  it('the service restarts with other flags, and comes back when the daemon is killed; the job survives both', async () => {
    const before = await pid();
    await must('restart', '--slots', '2');
    const restarted = await pid();
    expect(restarted).not.toBe(before);
    expect(await slots()).toBe(2);
    await run('kill', '-KILL', String(restarted));
    await until(
      'another daemon runs',
      async () => ![restarted, null].includes((await pid()) as number | null),
    );
    await until('it answers', async () => (await mw('status')).code === 0);
    writeFileSync(path('gate'), '');
    expect((await mw('wait', service.job)).code).toBe(7);
    expect(await slots()).toBe(2);
  });

  it('the service keeps a new name, whether it is given while the daemon runs or is down', async () => {
    await must('rename', 'first');
    await must('down');
    expect(await must('up')).toContain('started: first');
    await must('down');
    await must('rename', 'second');
    expect(readFileSync(service.file, 'utf8')).toContain('second');
    expect(await must('up')).toContain('started: second');
  });

  it('the service follows an upgrade that puts the program elsewhere, as version managers do', async () => {
    const elsewhere = path('v2/dist');
    cpSync(dirname(CLI), elsewhere, { recursive: true });
    cpSync(join(dirname(CLI), '../package.json'), path('v2/package.json'));
    symlinkSync(resolve('node_modules'), path('v2/node_modules'));
    expect(await json('service')).toMatchObject({ runs_this_program: true });
    const ran = await run(
      process.execPath,
      join(elsewhere, 'cli.js'),
      '--home',
      path('node'),
      'restart',
    );
    expect(ran.code).toBe(0);
    expect(readFileSync(service.file, 'utf8')).toContain(elsewhere);
    expect(await json('service')).toMatchObject({ runs_this_program: false });
    await must('down');
    rmSync(path('v2'), { recursive: true });
    await must('up');
    expect(await json('service')).toMatchObject({ runs_this_program: true, running: true });
  });

  it('the service stays down after `down`, which says when it starts again, and `up` starts it', async () => {
    expect(await must('down')).toMatch(/starts it again at the next (boot|login)/);
    expect(await json('service')).toMatchObject({
      enabled: true,
      running: false,
      daemon_pid: null,
    });
    const up = await json('up');
    expect(up).toMatchObject({ started: true, daemon_pid: await pid() });
  });

  it('the service says why it cannot start, and does not keep the flags that were to blame', async () => {
    await must('down');
    const server = createServer();
    await new Promise<void>((ready) => server.listen(0, '127.0.0.1', ready));
    const { port } = server.address() as { readonly port: number };
    expect(await refused('up', '--listen', `127.0.0.1:${port}`)).toContain('[port_in_use]');
    expect(await json('service')).toMatchObject({ running: false });
    await must('up');
    expect(JSON.stringify((await json('status'))['nodes'])).not.toContain(String(port));
    server.close();
  });

  it('the service keeps a unit that somebody changed, until --force', async () => {
    appendFileSync(service.file, '# mine\n');
    expect(await refused('service', 'install')).toMatch(/was changed by hand.*--force/);
    expect(await refused('restart', '--slots', '4')).toContain('was changed by hand');
    expect(await refused('service', 'uninstall')).toContain('was changed by hand');
    await must('restart');
    expect(readFileSync(service.file, 'utf8')).toContain('# mine');
    await must('service', 'install', '--force');
    expect(readFileSync(service.file, 'utf8')).not.toContain('# mine');
  });

  it('the service leaves the daemon running when it is uninstalled, and nothing else', async () => {
    const before = await pid();
    const { daemon_pid: after } = await json('service', 'uninstall');
    expect(after).not.toBe(before);
    expect(await json('status')).toMatchObject({ daemon_pid: after });
    expect(await slots()).toBe(2);
    expect(existsSync(service.file)).toBe(false);
    expect(await json('service')).toMatchObject({ installed: false });
    expect(await json('service', 'uninstall')).toMatchObject({ removed: false });
  });

  it('the service goes with the node, and changes by hand are kept in a copy', async () => {
    await must('service', 'install');
    appendFileSync(service.file, '# mine\n');
    const [, copy = ''] = /its text is kept in (.+)/.exec(await must('leave', '--purge')) ?? [];
    expect(readFileSync(copy, 'utf8')).toContain('# mine');
    expect(existsSync(service.file)).toBe(false);
    expect(existsSync(path('node'))).toBe(false);
  });
});

describe('where the service manager or its folder cannot be reached', () => {
  const { mw, alone, locked, unstartable, path } = accountFor(mockedAccount);

  it('without a service manager, no service is installed, and a line for cron says what to do instead', async () => {
    const ran = await alone('service', 'install');
    expect(ran.code).toBe(125);
    expect(ran.stderr.toString()).toMatch(
      /No medium found.*nothing was changed.*crontab -e.*@reboot PATH=\S+ \S*node .* up \[/,
    );
    expect(existsSync(path('node'))).toBe(false);
  });

  it('a daemon that runs does not make way for a service that cannot be written', async () => {
    expect((await mw('up', '--listen', '127.0.0.1:0', '--no-mdns', '--name', 'kept')).code).toBe(0);
    const pid = async (): Promise<unknown> =>
      (JSON.parse((await mw('--json', 'status')).stdout.toString()) as StatusJson).daemon_pid;
    const before = await pid();
    const line = (await alone('service', 'install')).stderr.toString();
    expect(line).toMatch(/ up --name kept --listen 127\.0\.0\.1:0 --no-mdns \[/);
    const ran = await locked('service', 'install');
    expect(ran.stderr.toString()).toMatch(
      /\/dev\/null.*Nothing was changed, and a running daemon goes on \[io\]/,
    );
    expect(ran.code).toBe(125);
    expect(await pid()).toEqual(before);
  });

  it('a service that cannot be renewed is as it was', async () => {
    expect((await mw('service', 'install')).code).toBe(0);
    expect((await mw('down')).code).toBe(0);
    const { file } = JSON.parse((await mw('--json', 'service')).stdout.toString()) as {
      readonly file: string;
    };
    const before = readFileSync(file, 'utf8');
    const ran = await unstartable('service', 'install');
    expect(ran.code, ran.stderr.toString()).toBe(125);
    expect(ran.stderr.toString()).toMatch(/no.*The service is as it was/);
    expect(readFileSync(file, 'utf8')).toBe(before);
  });

  it('without a service manager, `up` starts the daemon of an installed service all the same, with its flags', async () => {
    expect((await mw('service', 'install')).code).toBe(0);
    expect((await mw('down')).code).toBe(0);
    const ran = await alone('up');
    expect(ran.stdout.toString()).toMatch(/^started: kept /);
    expect(JSON.parse((await mw('--json', 'service')).stdout.toString())).toMatchObject({
      running: false,
    });
  });
});
