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
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { buildHashOf, copyPackage, sha256Of } from '../../src/client/program-folder.ts';
import type { UpgradeStep } from '../../src/protocol/mesh/upgrade.ts';
import { type NodeId, VERSION } from '../../src/util/index.ts';
import { CLI, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { ownPort } from '../fixtures/own-port.ts';
import { mockedAccount, realAccount } from '../fixtures/service-managers.ts';
import { someOf } from '../fixtures/soak.ts';

const OLD = '0.9.0';
/**
 * Has the new build's daemon, and its proof, run the file `fault` of its home first, if there is
 * one.
 */
const PRELUDE = `if (process.argv.includes('--foreground') || process.argv.includes('--prove')) {
  const fault = process.argv[3] + '/fault';
  if (require('fs').existsSync(fault)) eval(require('fs').readFileSync(fault, 'utf8'));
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

/**
 * Starts a job there.
 * @returns a function that lets it end, and expects that it ran through
 */
async function jobOn(name: string): Promise<() => Promise<void>> {
  const gate = join(mesh.root, randomUUID());
  const line = `echo begun; until [ -e ${gate} ]; do sleep 0.1; done; echo ended`;
  const job = desk.start(['run', '--on', name, '--no-sync', '--cwd', '/', '--', line]);
  await until('the job runs', () => job.stdoutSoFar().length > 0);
  return async () => {
    writeFileSync(gate, '');
    const { code, stdout, stderr } = await job.done;
    expect(code, stderr.toString()).toBe(0);
    expect(stdout.toString()).toBe('begun\nended\n');
  };
}

beforeAll(async () => {
  folder = realpathSync(mkdtempSync(join(tmpdir(), 'mw-upgrade-')));
  const builds = {
    desk: install('desk', 'new'),
    tower: install('tower', 'old'),
    laptop: install('laptop', 'old'),
  };
  mesh = await TestMesh.start(['desk', 'tower', 'laptop'], { builds });
  desk = mesh.node('desk');
});
afterAll(async () => {
  await mesh.stop();
  rmSync(folder, { recursive: true });
});

describe('upgrade', () => {
  it('an upgrade is advised by `status`', async () => {
    expect((await desk.status()).notices.join()).toMatch(
      /tower has the older version 0\.9\.0.*`meshwork upgrade tower/,
    );
  });

  it('an upgrade is refused to a member that is no admin, and the node that was asked records that', async () => {
    expect(await upgrade(mesh.node('tower'), 'laptop')).toMatchObject({
      code: 125,
      error: { code: 'not_permitted' },
    });
    expect(auditOf(mesh.node('laptop').home)).toEqual(['refused: it is no admin']);
  });

  it('an upgrade changes nothing if the package is damaged, or if a second transfer begins', async () => {
    const node = (await mesh.node('tower').status()).local_node as NodeId;
    const send = async (step: UpgradeStep) =>
      desk.ask((api) => api.call('upgrade', { node, step }));
    const first = randomUUID();
    const second = randomUUID();
    const before = buildHashOf(packageOf('tower'));
    for (const id of [first, second])
      await send({ step: 'offer', id, version: VERSION, build: sha256Of('') });
    expect((await send({ step: 'part', id: first, bytes: 'AAAA' })).message).toContain(
      'another upgrade began',
    );
    expect((await send({ step: 'part', id: second, bytes: 'AAAA' })).outcome).toBe('pending');
    expect((await send({ step: 'install', id: second, sha256: sha256Of('') })).message).toContain(
      'damaged',
    );
    expect(buildHashOf(packageOf('tower'))).toBe(before);
    expect(readdirSync(join(folder, 'tower'))).toEqual(['meshwork']);
  });

  it.each(
    someOf(
      [
        ['.git', /^refused: runs from the git checkout .*git pull/],
        ['notes', /^refused: .*more than the package \(notes\)/],
      ],
      1,
    ),
  )('an upgrade leaves a folder alone that has %s', async (name, said) => {
    mkdirSync(join(packageOf('tower'), name));
    expect(await upgrade(desk, 'tower')).toEqual({ code: 1, tower: expect.stringMatching(said) });
    rmSync(join(packageOf('tower'), name), { recursive: true });
  });

  it('a running job outlives an upgrade, both on a node that takes it and on one that goes back since its new daemon fails', async () => {
    const tower = mesh.node('tower');
    const laptop = mesh.node('laptop');
    const old = buildHashOf(packageOf('laptop'));
    const usedPort = desk.upFlags[desk.upFlags.indexOf('--listen') + 1];
    writeFileSync(join(laptop.home, 'fault'), `process.argv.push('--listen', '${usedPort}')`);
    const jobs = await Promise.all([jobOn('tower'), jobOn('laptop')]);

    expect(await upgrade(desk)).toEqual({
      code: 1,
      tower: `upgraded: went from version ${OLD} to ${VERSION}; 1 job ran on`,
      laptop: expect.stringMatching(
        /^went_back: went back to version 0\.9\.0, since the new daemon did not come up/,
      ),
    });

    for (const end of jobs) await end();
    expect(buildHashOf(packageOf('tower'))).toBe(buildHashOf(packageOf('desk')));
    expect(buildHashOf(join(packageOf('tower'), '.previous'))).toBe(old);
    expect(buildHashOf(packageOf('laptop'))).toBe(old);
    expect(statSync(join(packageOf('tower'), 'dist/cli.js')).mode & 0o100).toBe(0o100);
    for (const name of ['tower', 'laptop'])
      expect(readdirSync(join(folder, name)), name).toEqual(['meshwork']);
    expect(auditOf(tower.home).slice(-2).join()).toMatch(/^began: .*,upgraded: /);
    expect(auditOf(laptop.home).at(-1)).toMatch(/^went_back: /);
  });

  it('an upgrade leaves a node alone that has this build, or a newer one', async () => {
    // The test before this one has upgraded tower.
    expect(await upgrade(desk, 'tower')).toEqual({
      code: 0,
      tower: 'same: has this build already',
    });
    const node = (await mesh.node('tower').status()).local_node as NodeId;
    const step = { step: 'offer', id: randomUUID(), version: OLD, build: sha256Of('') } as const;
    expect(await desk.ask((api) => api.call('upgrade', { node, step }))).toMatchObject({
      outcome: 'newer',
    });
  });

  it.each(
    someOf(
      [
        ['[upgrade]\naccept = "none"', 'upgrade.accept is "none"'],
        ['[exec]\nmode = "off"', 'it limits what others run there'],
      ],
      1,
    ),
  )('an upgrade is refused by the setting %j', async (setting, why) => {
    const laptop = mesh.node('laptop');
    writeFileSync(join(laptop.home, 'config.toml'), setting);
    await laptop.must(['restart']);
    await mesh.linked();
    expect(await upgrade(desk, 'laptop')).toEqual({
      code: 1,
      laptop: expect.stringContaining(why),
    });
    expect(auditOf(laptop.home).at(-1)).toContain(why);
  });

  it('an upgrade is mended by the line in the docs after a crash between its two renames', async () => {
    const laptop = mesh.node('laptop');
    const cli = join(packageOf('laptop'), 'dist/cli.js');
    for (const name of ['fault', 'config.toml']) rmSync(join(laptop.home, name), { force: true });
    await laptop.down();
    await laptop.up();
    await mesh.linked();
    const whole = readFileSync(cli, 'utf8');
    writeFileSync(cli, whole.replace('\n', `\n${CUT}\n`));
    expect(await upgrade(desk, 'laptop')).toEqual({
      code: 1,
      laptop: expect.stringContaining('SIGKILL'),
    });
    await laptop.crash();
    expect(existsSync(packageOf('laptop'))).toBe(false);

    const [line = 'false'] = /^mv [^&]*/m.exec(readFileSync('docs/upgrading.md', 'utf8')) ?? [];
    execSync(line, { cwd: dirname(packageOf('laptop')) });
    writeFileSync(cli, whole);
    await laptop.up();
    await mesh.linked();
    expect(await upgrade(desk, 'laptop')).toEqual({
      code: 0,
      laptop: expect.stringMatching(/^upgraded/),
    });
    expect(readdirSync(join(folder, 'laptop'))).toEqual(['meshwork']);
  });

  it.for(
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
  )(
    'under $manager, a job outlives an upgrade that goes back from $failure and one that succeeds',
    async ({ makeAccount, fault }, { skip }) => {
      const account = await makeAccount();
      if (account === null) return skip('this case needs a systemd that runs');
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
        await desk.sees(name, ({ nodes }) =>
          nodes.some((one) => one.name === name && one.reachable),
        );
        const endJob = await jobOn(name);
        writeFileSync(join(home, 'fault'), fault);
        expect(await upgrade(desk, name)).toEqual({
          code: 1,
          [name]: expect.stringMatching(/^went_back/),
        });
        rmSync(join(home, 'fault'));
        expect(await upgrade(desk, name)).toEqual({
          code: 0,
          [name]: expect.stringMatching(/^upgraded/),
        });
        await endJob();
        const { daemon_pid: pid } = JSON.parse(await there('--json', 'status')) as {
          daemon_pid: number;
        };
        expect(
          (await account.run(['systemctl', '--user', 'show', 'meshwork-*'])).stdout.toString(),
        ).toContain(`MainPID=${pid}\n`);
        expect(existsSync(join(packageOf(name), '.previous'))).toBe(true);
      } finally {
        await there('down');
        await account.close();
      }
    },
  );
});
