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
import { CLI, type Ran, type StatusJson } from '../fixtures/nodes.ts';
import { stepsInOrder } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';
import { writeScript } from '../fixtures/temporary-folder.ts';

/** A node that starts with its machine, from `service install` to `leave --purge`. */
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
        'case "$*" in *" start "*) echo "Job failed to start" >&2; exit 1;; esac',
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

const FIRST_SLOTS = 3;
/** A restart gives the service this number, which later steps expect it to keep. */
const LATER_SLOTS = 2;

const outcomeOf = ({ code, stderr }: Ran) => ({ code, stderr: stderr.toString() });
const refusalWith = (words: RegExp) => ({ code: 125, stderr: expect.stringMatching(words) });

describe.each([
  { manager: 'a stand-in for systemd', open: mockedAccount, isSkipped: false },
  { manager: 'a real systemd', open: realAccount, isSkipped: !isReal },
])('with $manager', ({ open, isSkipped }) => {
  if (isSkipped) {
    it('the tests of a node that starts with its machine', ({ skip }) => skip('no systemd runs'));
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
  const attempt = async (...args: readonly string[]) => outcomeOf(await mw(...args));
  const pid = async (): Promise<unknown> => (await json('service', 'status'))['daemon_pid'];
  const slots = async (): Promise<unknown> =>
    ((await json('status'))['nodes'] as { readonly slots: number }[]).map((each) => each.slots)[0];

  const step = stepsInOrder();

  const takenOver = step(async () => {
    const before = await json('service');
    const up = await json(
      'up',
      '--listen',
      '127.0.0.1:0',
      '--no-mdns',
      '--slots',
      `${FIRST_SLOTS}`,
    );
    const line = `while [ ! -e ${path('gate')} ]; do sleep 0.1; done; exit 7`;
    const job = (await must('run', '--background', '--', line)).trim();
    const installed = await json('service', 'install');
    return { before, up, job, installed, after: await json('service'), slots: await slots() };
  });
  const unitFile = async (): Promise<string> => String((await takenOver()).installed['file']);

  it('the service is neither enabled nor running before it is installed', async () => {
    expect((await takenOver()).before).toMatchObject({
      installed: false,
      enabled: false,
      running: false,
    });
  });

  it('the service is enabled and running once it is installed', async () => {
    const { installed, after } = await takenOver();
    expect(installed).toMatchObject({ changed: true, installed: true, manager: 'systemd' });
    expect(after).toMatchObject({ enabled: true, running: true, changed_by_hand: false });
  });

  it('the service takes a running daemon over, with its flags', async () => {
    const taken = await takenOver();
    expect(taken.installed['daemon_pid']).not.toBe(taken.up['daemon_pid']);
    expect(taken.slots).toBe(FIRST_SLOTS);
  });

  const installedAgain = step(async () => ({
    pidBefore: await pid(),
    installed: await json('service', 'install'),
  }));

  it('the service changes nothing when it is installed again', async () => {
    const { pidBefore, installed } = await installedAgain();
    expect(installed).toMatchObject({ changed: false, daemon_pid: pidBefore });
  });

  const restarted = step(async () => {
    const pidBefore = await pid();
    await must('restart', '--slots', `${LATER_SLOTS}`);
    return { pidBefore, pidAfter: await pid(), slotsAfter: await slots() };
  });

  it('the service restarts with other flags', async () => {
    const { pidBefore, pidAfter, slotsAfter } = await restarted();
    expect(pidAfter).not.toBe(pidBefore);
    expect(slotsAfter).toBe(LATER_SLOTS);
  });

  const peerRemoved = step(async () => {
    await must('restart', '--peer', '127.0.0.1:1');
    const before = readFileSync(await unitFile(), 'utf8');
    await must('restart', '--no-peer', '127.0.0.1:1');
    return { before, after: readFileSync(await unitFile(), 'utf8') };
  });

  it('the service forgets an address of --peer by --no-peer', async () => {
    const { before, after } = await peerRemoved();
    expect(before).toContain('--peer');
    expect(after).not.toContain('--peer');
  });

  const killed = step(async () => {
    const { job } = await takenOver();
    const killedPid = (await pid()) as number;
    await run('kill', '-KILL', String(killedPid));
    await until(
      'another daemon runs',
      async () => ![killedPid, null].includes((await pid()) as number | null),
    );
    await until('it answers', async () => (await mw('status')).code === 0);
    writeFileSync(path('gate'), '');
    return { codeOfJob: (await mw('wait', job)).code, slotsAfter: await slots() };
  });

  it('the service comes back with its flags when the daemon is killed', async () => {
    expect((await killed()).slotsAfter).toBe(LATER_SLOTS);
  });

  it('a job survives that the service takes its daemon over, restarts it, and replaces a killed one', async () => {
    expect((await killed()).codeOfJob).toBe(7);
  });

  const renamedWhileUp = step(async () => {
    await must('rename', 'first');
    await must('down');
    return must('up');
  });

  it('the service keeps a new name that is given while the daemon runs', async () => {
    expect(await renamedWhileUp()).toContain('started: first');
  });

  const renamedWhileDown = step(async () => {
    await must('down');
    await must('rename', 'second');
    return { unit: readFileSync(await unitFile(), 'utf8'), up: await must('up') };
  });

  it('the service keeps a new name that is given while the daemon is down', async () => {
    const { unit, up } = await renamedWhileDown();
    expect(unit).toContain('second');
    expect(up).toContain('started: second');
  });

  const upgraded = step(async () => {
    const elsewhere = path('v2/dist');
    cpSync(dirname(CLI), elsewhere, { recursive: true });
    cpSync(join(dirname(CLI), '../package.json'), path('v2/package.json'));
    symlinkSync(resolve('node_modules'), path('v2/node_modules'));
    const before = await json('service');
    const ran = await run(
      process.execPath,
      join(elsewhere, 'cli.js'),
      '--home',
      path('node'),
      'restart',
    );
    const unit = readFileSync(await unitFile(), 'utf8');
    return { elsewhere, before, code: ran.code, unit, after: await json('service') };
  });

  it('the service follows an upgrade that puts the program elsewhere, as version managers do', async () => {
    const { elsewhere, before, code, unit, after } = await upgraded();
    expect(before).toMatchObject({ runs_this_program: true });
    expect(code).toBe(0);
    expect(unit).toContain(elsewhere);
    // It is still the old program that asks.
    expect(after).toMatchObject({ runs_this_program: false });
  });

  const upgradeRemoved = step(async () => {
    await must('down');
    rmSync(path('v2'), { recursive: true });
    await must('up');
    return json('service');
  });

  it('the service runs the program that starts it when its own is gone', async () => {
    expect(await upgradeRemoved()).toMatchObject({ runs_this_program: true, running: true });
  });

  const downAndUp = step(async () => ({
    down: await must('down'),
    whileDown: await json('service'),
    up: await json('up'),
    pidOfService: await pid(),
  }));

  it('`down` says when the service starts again', async () => {
    expect((await downAndUp()).down).toMatch(/starts it again at the next (boot|login)/);
  });

  it('the service stays down after `down`', async () => {
    expect((await downAndUp()).whileDown).toMatchObject({
      enabled: true,
      running: false,
      daemon_pid: null,
    });
  });

  it('`up` starts the service', async () => {
    const { up, pidOfService } = await downAndUp();
    expect(up).toMatchObject({ started: true, daemon_pid: pidOfService });
  });

  const onTakenPort = step(async () => {
    await must('down');
    const server = createServer();
    await new Promise<void>((ready) => server.listen(0, '127.0.0.1', ready));
    const { port } = server.address() as { readonly port: number };
    try {
      const up = await attempt('up', '--listen', `127.0.0.1:${port}`);
      const afterFailure = await json('service');
      await must('up');
      return { port, up, afterFailure, nodesAfterNextUp: (await json('status'))['nodes'] };
    } finally {
      server.close();
    }
  });

  it('the service says why it cannot start', async () => {
    const { up, afterFailure } = await onTakenPort();
    expect(up).toEqual(refusalWith(/\[port_in_use\]/));
    expect(afterFailure).toMatchObject({ running: false });
  });

  it('the service does not keep the flags with which it could not start', async () => {
    const { port, nodesAfterNextUp } = await onTakenPort();
    expect(JSON.stringify(nodesAfterNextUp)).not.toContain(String(port));
  });

  const changedByHand = step(async () => {
    const file = await unitFile();
    appendFileSync(file, '# mine\n');
    const install = await attempt('service', 'install');
    const restartWithFlags = await attempt('restart', '--slots', '4');
    const uninstall = await attempt('service', 'uninstall');
    await must('restart');
    const unitAfterRestart = readFileSync(file, 'utf8');

    await must('service', 'install', '--force');
    const unitAfterForce = readFileSync(file, 'utf8');
    return { install, restartWithFlags, uninstall, unitAfterRestart, unitAfterForce };
  });

  it('the service refuses to replace or remove a unit that somebody changed', async () => {
    const { install, restartWithFlags, uninstall } = await changedByHand();
    expect(install).toEqual(refusalWith(/was changed by hand.*--force/));
    expect(restartWithFlags).toEqual(refusalWith(/was changed by hand/));
    expect(uninstall).toEqual(refusalWith(/was changed by hand/));
  });

  it('the service keeps a unit that somebody changed through a restart', async () => {
    expect((await changedByHand()).unitAfterRestart).toContain('# mine');
  });

  it('the service replaces a unit that somebody changed with --force', async () => {
    expect((await changedByHand()).unitAfterForce).not.toContain('# mine');
  });

  const uninstalled = step(async () => ({
    pidBefore: await pid(),
    pidAfter: (await json('service', 'uninstall'))['daemon_pid'],
    status: await json('status'),
    slotsAfter: await slots(),
    hasUnit: existsSync(await unitFile()),
    service: await json('service'),
    secondUninstall: await json('service', 'uninstall'),
  }));

  it('the service leaves a daemon with its flags running when it is uninstalled', async () => {
    const { pidBefore, pidAfter, status, slotsAfter } = await uninstalled();
    expect(pidAfter).not.toBe(pidBefore);
    expect(status).toMatchObject({ daemon_pid: pidAfter });
    expect(slotsAfter).toBe(LATER_SLOTS);
  });

  it('the service leaves nothing of itself when it is uninstalled', async () => {
    const { hasUnit, service, secondUninstall } = await uninstalled();
    expect(hasUnit).toBe(false);
    expect(service).toMatchObject({ installed: false });
    expect(secondUninstall).toMatchObject({ removed: false });
  });

  const purged = step(async () => {
    const file = await unitFile();
    await must('service', 'install');
    appendFileSync(file, '# mine\n');
    const said = await must('leave', '--purge');
    return { said, hasUnit: existsSync(file), hasNode: existsSync(path('node')) };
  });

  it('the service goes with the node', async () => {
    expect(await purged()).toMatchObject({ hasUnit: false, hasNode: false });
  });

  it('a unit that somebody changed is kept in a copy when the service goes with the node', async () => {
    const [, copy = ''] = /its text is kept in (.+)/.exec((await purged()).said) ?? [];
    expect(readFileSync(copy, 'utf8')).toContain('# mine');
  });
});

describe('where the service manager or its folder cannot be reached', () => {
  const { mw, alone, locked, unstartable, path } = accountFor(mockedAccount);

  const step = stepsInOrder();

  const withoutManager = step(async () => ({
    install: outcomeOf(await alone('service', 'install')),
    hasNode: existsSync(path('node')),
  }));

  it('without a service manager, `service install` refuses with a line for cron', async () => {
    expect((await withoutManager()).install).toEqual(
      refusalWith(
        /No medium found.*nothing was changed.*crontab -e.*@reboot PATH=\S+ \S*node .* up \[/,
      ),
    );
  });

  it('without a service manager, `service install` makes no node', async () => {
    expect((await withoutManager()).hasNode).toBe(false);
  });

  const whileDaemonRuns = step(async () => {
    expect((await mw('up', '--listen', '127.0.0.1:0', '--no-mdns', '--name', 'kept')).code).toBe(0);
    const pid = async (): Promise<unknown> =>
      (JSON.parse((await mw('--json', 'status')).stdout.toString()) as StatusJson).daemon_pid;
    return {
      pidBefore: await pid(),
      lineForCron: (await alone('service', 'install')).stderr.toString(),
      lockedInstall: outcomeOf(await locked('service', 'install')),
      pidAfter: await pid(),
    };
  });

  it('without a service manager, the line for cron has the flags of the daemon that runs', async () => {
    const { lineForCron } = await whileDaemonRuns();
    expect(lineForCron).toMatch(/ up --name kept --listen 127\.0\.0\.1:0 --no-mdns \[/);
  });

  it('a daemon that runs does not make way for a service that cannot be written', async () => {
    const { pidBefore, lockedInstall, pidAfter } = await whileDaemonRuns();
    expect(lockedInstall).toEqual(
      refusalWith(/\/dev\/null.*Nothing was changed, and a running daemon goes on \[io\]/),
    );
    expect(pidAfter).toEqual(pidBefore);
  });

  const notRenewed = step(async () => {
    expect((await mw('service', 'install')).code).toBe(0);
    expect((await mw('down')).code).toBe(0);
    const { file } = JSON.parse((await mw('--json', 'service')).stdout.toString()) as {
      readonly file: string;
    };
    return {
      unitBefore: readFileSync(file, 'utf8'),
      install: outcomeOf(await unstartable('service', 'install')),
      unitAfter: readFileSync(file, 'utf8'),
    };
  });

  it('a service that cannot be renewed is as it was', async () => {
    const { unitBefore, install, unitAfter } = await notRenewed();
    expect(install).toEqual(
      refusalWith(/Job failed to start\. The service is as it was \[daemon_start_failed\]/),
    );
    expect(unitAfter).toBe(unitBefore);
  });

  const upWithoutManager = step(async () => {
    expect((await mw('service', 'install')).code).toBe(0);
    expect((await mw('down')).code).toBe(0);
    return {
      up: (await alone('up')).stdout.toString(),
      service: JSON.parse((await mw('--json', 'service')).stdout.toString()) as unknown,
    };
  });

  it('without a service manager, `up` starts the daemon of an installed service all the same, with its flags', async () => {
    const { up, service } = await upWithoutManager();
    expect(up).toMatch(/^started: kept /);
    expect(service).toMatchObject({ running: false });
  });
});
