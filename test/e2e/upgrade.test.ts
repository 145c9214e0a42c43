import { execSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, type TestContext } from 'vitest';
import { buildHashOf, copyPackage, sha256Of } from '../../src/client/program-folder.ts';
import type { UpgradeStep } from '../../src/protocol/mesh/upgrade.ts';
import { errorCodeOf, type NodeId, VERSION } from '../../src/util/index.ts';
import { CLI, type StatusJson, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { ownPort } from '../fixtures/own-port.ts';
import { mockedAccount, realAccount, type ServiceAccount } from '../fixtures/service-managers.ts';
import { sharedRun, stepsInOrder } from '../fixtures/shared-run.ts';
import { someOf } from '../fixtures/soak.ts';

const OLD = '0.9.0';
const OWNER_EXECUTES = 0o100;
/**
 * Has the new build's daemon, and its proof, run the file `fault` of its home first, if there is
 * one.
 */
const PRELUDE = `if (process.argv.includes('--foreground') || process.argv.includes('--prove')) {
  const fault = process.argv[3] + '/fault';
  if (require('fs').existsSync(fault)) eval(require('fs').readFileSync(fault, 'utf8'));
}`;
/** A `fault` by which the new daemon notes whether its parent holds the lock of a restart. */
const NOTE_RESTART_LOCK = `if (process.argv.includes('--foreground')) {
  const fs = require('fs'), lock = process.argv[3] + '/daemon.restart.lock';
  const isHeld = fs.existsSync(lock) && parseInt(fs.readFileSync(lock, 'utf8')) === process.ppid;
  fs.writeFileSync(fault + '.seen', isHeld ? 'held' : 'free');
}`;
/**
 * Kills the installing process when it has moved the old package away, and the new one is not yet
 * in its place.
 */
const CUT = `if (process.argv.includes('--install')) {
  const fs = require('fs'), rename = fs.renameSync;
  fs.renameSync = (from, to) => (from.endsWith('.upgrade/new') ? process.kill(process.pid, 9) : rename(from, to));
}`;

let folder: string;
let newCli: string;
let mesh: TestMesh;
let desk: TestNode;

const packageOf = (name: string): string => join(folder, name, 'meshwork');

/**
 * Installs the build under test outside the checkout: as an older version, or as the new one with
 * PRELUDE.
 */
function install(name: string, version: 'old' | 'new'): string {
  const dist = join(packageOf(name), 'dist');
  copyPackage(resolve(CLI, '../..'), dirname(dist));
  const edit = (path: string, from: RegExp | string, to: string): void =>
    writeFileSync(path, readFileSync(path, 'utf8').replace(from, to));
  if (version === 'old') {
    edit(join(dist, '../package.json'), VERSION, OLD);
    for (const file of readdirSync(dist).filter((one) => /^(daemon|rest|front)-/.test(one))) {
      edit(join(dist, file), /\bVERSION="[\d.\\\n]+"/, `VERSION="${OLD}"`);
      // The names of the bundles identify a build.
      renameSync(join(dist, file), join(dist, `old-${file}`));
      edit(join(dist, 'cli.js'), /\\\n/g, '');
      edit(join(dist, 'cli.js'), file, `old-${file}`);
    }
  } else edit(join(dist, 'cli.js'), /\n/, `\n${PRELUDE}\n`);
  return join(dist, 'cli.js');
}

async function upgrade(from: TestNode, ...names: string[]) {
  const { code, stdout } = await from.run(['--json', 'upgrade', ...names]);
  const { nodes = [], error } = JSON.parse(stdout.toString()) as {
    nodes?: { name: string; outcome: string; message: string }[];
    error?: { code: string };
  };
  return {
    code,
    ...(error && { error }),
    ...Object.fromEntries(nodes.map((one) => [one.name, `${one.outcome}: ${one.message}`])),
  };
}

const auditOf = (home: string): string[] =>
  readFileSync(join(home, 'audit.log'), 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as { event: string; outcome: string })
    .flatMap(({ event, outcome }) => (event === 'upgrade' ? outcome : []));

/** Sends one step of an upgrade without the command line. */
async function sendTo(name: string, step: UpgradeStep, from = desk) {
  const node = (await mesh.node(name).status()).local_node as NodeId;
  return from.call('upgrade', { node, step });
}

const offerOf = (version: string, id: string): UpgradeStep => ({
  step: 'offer',
  id,
  version,
  build: sha256Of(''),
});

/** The names in the folder that holds a node's package, where an upgrade does its work. */
const namesAround = (name: string): string[] => readdirSync(dirname(packageOf(name)));
const ONLY_THE_PACKAGE = ['meshwork'];

/** How a job of `jobOn` ends if nothing disturbs it. */
const RAN_THROUGH = { code: 0, stdout: 'begun\nended\n' };

/**
 * Starts a job there.
 * @returns a function that lets it end, and tells how it ended
 */
async function jobOn(name: string) {
  const gate = join(mesh.root, randomUUID());
  const line = `echo begun; until [ -e ${gate} ]; do sleep 0.1; done; echo ended`;
  const job = desk.start(['run', '--on', name, '--no-sync', '--cwd', '/', '--', line]);
  await until('the job runs', () => job.stdoutSoFar().length > 0);
  return async () => {
    writeFileSync(gate, '');
    const { code, stdout, stderr } = await job.done;
    return { code, stdout: stdout.toString(), stderr: stderr.toString() };
  };
}

/** Gives the tests of a group a mesh of their own: desk with the new build, and these old nodes. */
function useMeshWith(oldNodes: readonly string[]): void {
  beforeAll(async () => {
    const oldBuilds = Object.fromEntries(oldNodes.map((name) => [name, install(name, 'old')]));
    mesh = await TestMesh.start(['desk', ...oldNodes], { builds: { desk: newCli, ...oldBuilds } });
    desk = mesh.node('desk');
  });
  afterAll(() => mesh.stop());
}

beforeAll(() => {
  folder = realpathSync(mkdtempSync(join(tmpdir(), 'mw-upgrade-')));
  newCli = install('desk', 'new');
});
afterAll(() => rmSync(folder, { recursive: true }));

describe('upgrade', () => {
  useMeshWith(['tower', 'laptop']);
  const step = stepsInOrder();

  const noticesAtFirst = step(async () => (await desk.status()).notices);

  it('an upgrade is advised by `status`', async () => {
    expect((await noticesAtFirst()).join()).toMatch(
      /tower has the older version 0\.9\.0.*`meshwork upgrade tower/,
    );
  });

  const askedByMember = step(async () => ({
    result: await upgrade(mesh.node('tower'), 'laptop'),
    offer: await sendTo('laptop', offerOf(VERSION, randomUUID()), mesh.node('tower')).catch(
      errorCodeOf,
    ),
    audit: auditOf(mesh.node('laptop').home),
  }));

  it('an upgrade is refused to a member that is no admin', async () => {
    const { result } = await askedByMember();
    expect(result).toMatchObject({ code: 125, error: { code: 'not_permitted' } });
  });

  it('a node records that it has refused an upgrade to a member that is no admin', async () => {
    expect(await askedByMember()).toMatchObject({
      offer: 'not_permitted',
      audit: ['refused: it is no admin'],
    });
  });

  const twoTransfers = step(async () => {
    const first = randomUUID();
    const second = randomUUID();
    const buildBefore = buildHashOf(packageOf('tower'));
    for (const id of [first, second]) await sendTo('tower', offerOf(VERSION, id));
    return {
      buildBefore,
      partOfFirst: await sendTo('tower', { step: 'part', id: first, bytes: 'AAAA' }),
      partOfSecond: await sendTo('tower', { step: 'part', id: second, bytes: 'AAAA' }),
      damagedInstall: await sendTo('tower', { step: 'install', id: second, sha256: sha256Of('') }),
      buildAfter: buildHashOf(packageOf('tower')),
      namesAfter: namesAround('tower'),
    };
  });

  it('a second transfer of an upgrade takes the place of the first', async () => {
    const { partOfFirst, partOfSecond } = await twoTransfers();
    expect(partOfFirst.message).toContain('another upgrade began');
    expect(partOfSecond.outcome).toBe('pending');
  });

  it('an upgrade with a damaged package is refused', async () => {
    expect((await twoTransfers()).damagedInstall.message).toContain('damaged');
  });

  it('transfers of an upgrade that are dropped or damaged change no file', async () => {
    const { buildBefore, buildAfter, namesAfter } = await twoTransfers();
    expect(buildAfter).toBe(buildBefore);
    expect(namesAfter).toEqual(ONLY_THE_PACKAGE);
  });

  const foreignEntries = someOf(
    [
      { name: '.git', said: /^refused: runs from the git checkout .*git pull/ },
      { name: 'notes', said: /^refused: .*more than the package \(notes\)/ },
    ],
    1,
  ).map(({ name, said }) => ({
    name,
    said,
    tried: step(async () => {
      mkdirSync(join(packageOf('tower'), name));
      const result = await upgrade(desk, 'tower');
      rmSync(join(packageOf('tower'), name), { recursive: true });
      return result;
    }),
  }));

  it.each(foreignEntries)(
    'an upgrade leaves a folder alone that has $name',
    async ({ said, tried }) => {
      expect(await tried()).toEqual({ code: 1, tower: expect.stringMatching(said) });
    },
  );

  /** Both nodes run a job. The new daemon comes up on tower, and finds its port taken on laptop. */
  const upgradedAll = step(async () => {
    const oldBuild = buildHashOf(packageOf('laptop'));
    const usedPort = desk.upFlags[desk.upFlags.indexOf('--listen') + 1];
    writeFileSync(
      join(mesh.node('laptop').home, 'fault'),
      `process.argv.push('--listen', '${usedPort}')`,
    );
    const [endOnTower, endOnLaptop] = await Promise.all([jobOn('tower'), jobOn('laptop')]);
    const faultOnTower = join(mesh.node('tower').home, 'fault');
    writeFileSync(faultOnTower, NOTE_RESTART_LOCK);
    const result = await upgrade(desk);
    rmSync(faultOnTower);
    const stateOf = (name: string) => ({
      build: buildHashOf(packageOf(name)),
      names: namesAround(name),
      audit: auditOf(mesh.node(name).home),
    });
    return {
      result,
      jobOnTower: await endOnTower(),
      jobOnLaptop: await endOnLaptop(),
      oldBuild,
      newBuild: buildHashOf(packageOf('desk')),
      tower: stateOf('tower'),
      laptop: stateOf('laptop'),
      lockOnTower: readFileSync(`${faultOnTower}.seen`, 'utf8'),
      previousOnTower: buildHashOf(join(packageOf('tower'), '.previous')),
      cliModeOnTower: statSync(join(packageOf('tower'), 'dist/cli.js')).mode,
    };
  });

  it('an upgrade of all nodes tells of each whether it took the new build or went back', async () => {
    expect((await upgradedAll()).result).toEqual({
      code: 1,
      tower: `upgraded: went from version ${OLD} to ${VERSION}; 1 job ran on`,
      laptop: expect.stringMatching(
        /^went_back: went back to version 0\.9\.0, since the new daemon did not come up/,
      ),
    });
  });

  it('the installer of an upgrade keeps clients from starting a daemon', async () => {
    expect((await upgradedAll()).lockOnTower).toBe('held');
  });

  it('a running job outlives an upgrade that succeeds', async () => {
    expect((await upgradedAll()).jobOnTower).toMatchObject(RAN_THROUGH);
  });

  it('a running job outlives an upgrade that goes back', async () => {
    expect((await upgradedAll()).jobOnLaptop).toMatchObject(RAN_THROUGH);
  });

  it('an upgraded node has the build of the node that sent it', async () => {
    const { tower, newBuild } = await upgradedAll();
    expect(tower.build).toBe(newBuild);
  });

  it('an upgraded node keeps its old build in `.previous`', async () => {
    const { previousOnTower, oldBuild } = await upgradedAll();
    expect(previousOnTower).toBe(oldBuild);
  });

  it('the program of an upgraded node is executable', async () => {
    expect((await upgradedAll()).cliModeOnTower & OWNER_EXECUTES).toBe(OWNER_EXECUTES);
  });

  it('a node whose new daemon fails has its old build again', async () => {
    const { laptop, oldBuild } = await upgradedAll();
    expect(laptop.build).toBe(oldBuild);
  });

  it('an upgrade leaves nothing beside the package, whether it succeeds or goes back', async () => {
    const { tower, laptop } = await upgradedAll();
    expect(tower.names).toEqual(ONLY_THE_PACKAGE);
    expect(laptop.names).toEqual(ONLY_THE_PACKAGE);
  });

  it('a node records an upgrade that succeeds from its beginning to its end', async () => {
    expect((await upgradedAll()).tower.audit.slice(-2).join()).toMatch(/^began: .*,upgraded: /);
  });

  it('a node records that it went back from an upgrade', async () => {
    expect((await upgradedAll()).laptop.audit.at(-1)).toMatch(/^went_back: /);
  });

  const offeredToUpgraded = step(async () => ({
    sameBuild: await upgrade(desk, 'tower'),
    olderVersion: await sendTo('tower', offerOf(OLD, randomUUID())),
  }));

  it('an upgrade leaves a node alone that has this build', async () => {
    const { sameBuild } = await offeredToUpgraded();
    expect(sameBuild).toEqual({ code: 0, tower: 'same: has this build already' });
  });

  it('an upgrade leaves a node alone that has a newer version', async () => {
    expect((await offeredToUpgraded()).olderVersion).toMatchObject({ outcome: 'newer' });
  });

  const refusingSettings = someOf(
    [
      {
        setting: 'upgrade.accept',
        toml: '[upgrade]\naccept = "none"',
        why: 'upgrade.accept is "none"',
      },
      {
        setting: 'exec.mode',
        toml: '[exec]\nmode = "off"',
        why: 'it limits what others run there',
      },
    ],
    1,
  ).map(({ setting, toml, why }) => ({
    setting,
    why,
    tried: step(async () => {
      const laptop = mesh.node('laptop');
      writeFileSync(join(laptop.home, 'config.toml'), toml);
      await laptop.must(['restart']);
      await mesh.linked();
      return { result: await upgrade(desk, 'laptop'), audit: auditOf(laptop.home) };
    }),
  }));

  it.each(refusingSettings)(
    'an upgrade is refused by the setting $setting',
    async ({ why, tried }) => {
      expect((await tried()).result).toEqual({ code: 1, laptop: expect.stringContaining(why) });
    },
  );

  it.each(refusingSettings)(
    'a node records that its setting $setting has refused an upgrade',
    async ({ why, tried }) => {
      expect((await tried()).audit.at(-1)).toContain(why);
    },
  );

  const cutAndMended = step(async () => {
    const laptop = mesh.node('laptop');
    const cli = join(packageOf('laptop'), 'dist/cli.js');
    for (const name of ['fault', 'config.toml']) rmSync(join(laptop.home, name), { force: true });
    await laptop.down();
    await laptop.up();
    await mesh.linked();
    const whole = readFileSync(cli, 'utf8');
    writeFileSync(cli, whole.replace('\n', `\n${CUT}\n`));
    const cutUpgrade = await upgrade(desk, 'laptop');
    await laptop.crash();
    const hasPackageAfterCut = existsSync(packageOf('laptop'));

    const [line = 'false'] = /^mv [^&]*/m.exec(readFileSync('docs/upgrading.md', 'utf8')) ?? [];
    execSync(line, { cwd: dirname(packageOf('laptop')) });
    writeFileSync(cli, whole);
    await laptop.up();
    await mesh.linked();
    const nextUpgrade = await upgrade(desk, 'laptop');
    return { cutUpgrade, hasPackageAfterCut, nextUpgrade, namesAfter: namesAround('laptop') };
  });

  it('an upgrade whose installer is killed fails with the name of the signal', async () => {
    const { cutUpgrade } = await cutAndMended();
    expect(cutUpgrade).toEqual({ code: 1, laptop: expect.stringContaining('SIGKILL') });
  });

  it('an upgrade is mended by the line in the docs after a crash between its two renames', async () => {
    const { hasPackageAfterCut, nextUpgrade } = await cutAndMended();
    expect(hasPackageAfterCut).toBe(false);
    expect(nextUpgrade).toEqual({ code: 0, laptop: expect.stringMatching(/^upgraded/) });
  });

  it('an upgrade removes what a crashed one has left beside the package', async () => {
    expect((await cutAndMended()).namesAfter).toEqual(ONLY_THE_PACKAGE);
  });
});

/**
 * Adds an old node that runs as a service of this account, and upgrades it twice while a job runs
 * there: with the fault, then without.
 */
async function upgradeService(account: ServiceAccount, fault: string) {
  const port = await ownPort();
  const name = `served-${port}`;
  const cli = install(name, 'old');
  const home = join(account.home, 'node');
  const there = async (...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await account.run([
      process.execPath,
      cli,
      '--home',
      home,
      ...words,
    ]);
    expect(code, stderr.toString()).toBe(0);
    return stdout.toString();
  };
  try {
    await there('up', '--name', name, '--listen', `127.0.0.1:${port}`, '--no-mdns');
    await there('join', await desk.token());
    await there('service', 'install');
    await desk.sees(name, ({ nodes }) => nodes.some((one) => one.name === name && one.reachable));
    const endJob = await jobOn(name);
    writeFileSync(join(home, 'fault'), fault);
    const withFault = await upgrade(desk, name);
    rmSync(join(home, 'fault'));
    const withoutFault = await upgrade(desk, name);
    return {
      name,
      withFault,
      withoutFault,
      job: await endJob(),
      daemonPid: (JSON.parse(await there('--json', 'status')) as StatusJson).daemon_pid,
      unit: (await account.run(['systemctl', '--user', 'show', 'meshwork-*'])).stdout.toString(),
      hasPrevious: existsSync(join(packageOf(name), '.previous')),
    };
  } finally {
    await there('down');
    await account.close();
  }
}

describe('upgrade of a service', () => {
  useMeshWith([]);

  describe.each(
    someOf(
      [
        {
          manager: 'a stand-in for systemd',
          makeAccount: mockedAccount,
          failure: 'a daemon that exits',
          fault: 'process.exit(1)',
        },
        {
          manager: 'systemd',
          makeAccount: realAccount,
          failure: 'a daemon that hangs',
          fault: 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)',
        },
        {
          manager: 'systemd',
          makeAccount: realAccount,
          failure: 'a failed proof',
          fault: "if (process.argv.includes('--prove')) process.exit(1)",
        },
      ],
      1,
    ),
  )('under $manager, with $failure', ({ makeAccount, failure, fault }) => {
    const upgradedIfPossible = sharedRun(async () => {
      const account = await makeAccount();
      return account === null ? null : upgradeService(account, fault);
    });
    const upgradedTwice = async (skip: TestContext['skip']) =>
      (await upgradedIfPossible()) ?? skip('this case needs a systemd that runs');

    it(`an upgrade of a service goes back from ${failure}`, async ({ skip }) => {
      const { name, withFault } = await upgradedTwice(skip);
      expect(withFault).toEqual({ code: 1, [name]: expect.stringMatching(/^went_back/) });
    });

    it('an upgrade of a service succeeds after one that went back', async ({ skip }) => {
      const { name, withoutFault } = await upgradedTwice(skip);
      expect(withoutFault).toEqual({ code: 0, [name]: expect.stringMatching(/^upgraded/) });
    });

    it('a job outlives upgrades of a service, whether they go back or succeed', async ({
      skip,
    }) => {
      expect((await upgradedTwice(skip)).job).toMatchObject(RAN_THROUGH);
    });

    it('the daemon of an upgraded service is the main process of its unit', async ({ skip }) => {
      const { unit, daemonPid } = await upgradedTwice(skip);
      expect(unit).toContain(`MainPID=${daemonPid}\n`);
    });

    it('an upgraded service keeps its old build in `.previous`', async ({ skip }) => {
      expect((await upgradedTwice(skip)).hasPrevious).toBe(true);
    });
  });
});
