import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { lacks } from '../fixtures/needs.ts';
import { cleanEnv, TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

/**
 * A workspace of pnpm, whose record `node_modules/.modules.yaml` names the store of its machine.
 * pnpm refuses to add a package if that is another's, and nx fails without the record.
 */
const RECORD = 'node_modules/.modules.yaml';
const json = (value: object): string => JSON.stringify(value);
const nx = toolFolder('nx');

/** A registry on loopback that never answers, and counts who calls. */
async function silentRegistry(): Promise<{ variables: string[]; calls: () => number }> {
  let calls = 0;
  const server = createServer((socket) => {
    calls++;
    socket.unref().on('error', () => socket.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());

  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const names = ['npm_config_registry', 'pnpm_config_registry', 'COREPACK_NPM_REGISTRY'];
  return { variables: names.map((name) => `${name}=${url}`), calls: () => calls };
}

describe.each(['pnpm', 'pnpm-12'])('a workspace of %s', (name) => {
  const pnpm = toolFolder(name);
  const PATH = [barePath, pnpm, nx].join(':');
  let mesh: TestMesh;

  beforeAll(async () => {
    const facts = { tools: { ...MACHINE_TOOLS, pnpm: '', nx: '' } };
    mesh = await TestMesh.start(['origin', 'peer'], {
      facts: { origin: facts, peer: facts },
      env: { origin: { PATH }, peer: { PATH } },
    });
  });
  afterAll(() => mesh.stop());

  const envHere = () => ({ PATH, PNPM_HOME: mesh.folder('pnpm-here') });

  const here = (cwd: string, line: string): string =>
    execFileSync('bash', ['-ec', line], {
      cwd,
      env: cleanEnv(envHere()),
      encoding: 'utf8',
      stdio: 'pipe',
    });

  async function there(cwd: string, line: string, ...flags: string[]): Promise<RunObject> {
    const words = ['run', '--json', '--on', 'peer', ...flags, '--', line];
    const { stdout } = await mesh.node('origin').run(words, { cwd, env: envHere() });
    return JSON.parse(stdout.toString()) as RunObject;
  }

  /** Its packages `one` to `three` come from tarballs, and only `one` is in the lockfile. */
  function workspace(folder: string): string {
    const root = join(mesh.folder(folder), 'app');
    mkdirSync(root);
    writeTree(root, {
      '.gitignore': 'node_modules\n.nx/cache\n.nx/workspace-data\n',
      'pnpm-workspace.yaml': 'packages: [lib]\noffline: true\nupdateNotifier: false\n',
      'nx.json': json({ pluginsConfig: { '@nx/js': { analyzeLockfile: true } } }),
      'package.json': json({ name: 'app', dependencies: { one: 'file:one.tgz' } }),
      'lib/package.json': json({ name: 'lib', scripts: { test: 'cat result' } }),
      'lib/result': 'first\n',
    });
    for (const packed of ['one', 'two', 'three']) {
      writeTree(root, { '../package/package.json': json({ name: packed, version: '1.0.0' }) });
      here(root, `tar -czf ${packed}.tgz -C .. package`);
    }
    here(root, 'git init -q; pnpm install');
    return root;
  }

  const installedHere = sharedRun(async () => {
    const root = workspace('installed-here');
    const record = readFileSync(join(root, RECORD), 'utf8');
    const shown = await there(root, `cat ${RECORD}`);
    const added = await there(root, 'pnpm add -w ./two.tgz');
    return { root, record, shown, added };
  });

  it.runIf(pnpm !== null)("the node gets pnpm's record, but for the store", async () => {
    const { record, shown } = await installedHere();
    const withoutStore = (text: string): string => text.replace(/.*storeDir.*/, '').trim();
    expect(withoutStore(shown.stdout)).toBe(withoutStore(record));
    expect(shown.notices).toEqual([]);
  });

  it.runIf(pnpm !== null)('a package can be added there, and the next one here', async () => {
    const { root, added } = await installedHere();
    expect(added).toMatchObject({ return_code: 0, notices: [] });
    here(root, 'pnpm add -w ./three.tgz');
    expect(await there(root, 'pnpm remove -w two three')).toMatchObject({ return_code: 0 });
  });

  it.runIf(name === 'pnpm' && pnpm !== null)(
    'a package can be added there although git ignores the lockfile',
    async () => {
      const root = workspace('ignored-lockfile');
      here(root, 'echo pnpm-lock.yaml >> .gitignore');
      expect(await there(root, 'pnpm add -w ./two.tgz')).toMatchObject({ return_code: 0 });
    },
  );

  it.runIf(pnpm !== null)('a node on which pnpm tells no store keeps no record', async () => {
    const root = workspace('no-store');
    writeTree(root, { 'pnpm-workspace.yaml': 'packages: [' });
    // Rounds that run during the command must not bring the record back either.
    const awaitRounds = 'touch begun; until [ -e answered ]; do sleep 0.1; done';
    const ended = there(root, `${awaitRounds}; test ! -e ${RECORD}`, '--live');
    await expect.poll(() => existsSync(join(root, 'begun'))).toBe(true);
    writeTree(root, { answered: '' });
    expect(await ended).toMatchObject({ return_code: 0 });
  });

  /** The record that a command finds there, if no machine has the pnpm that the project pins. */
  async function withMissingPin(folder: string, ...variables: string[]) {
    const root = workspace(folder);
    const record = readFileSync(join(root, RECORD), 'utf8');
    writeTree(root, {
      'pnpm-workspace.yaml': 'packages: [lib]\n',
      'package.json': json({ name: 'app', packageManager: 'pnpm@9.15.0' }),
      [RECORD]: record.replace(/(storeDir.*)\/v\d+/, '$1/v3'),
    });
    const registry = await silentRegistry();
    const flags = [...registry.variables, ...variables].flatMap((entry) => ['--env', entry]);
    const { stdout } = await there(root, `cat ${RECORD}`, ...flags);
    return { store: /storeDir"?: "?([^"\n]*)/.exec(stdout)?.[1], calls: registry.calls() };
  }

  it.runIf(pnpm !== null)('a pinned pnpm gets its store there without a download', async () => {
    const store = mesh.folder('store-there');
    const settings = [`npm_config_store_dir=${store}`, `pnpm_config_store_dir=${store}`];
    expect(await withMissingPin('pinned', ...settings)).toEqual({ store: `${store}/v3`, calls: 0 });
  });

  it.runIf(name === 'pnpm' && pnpm !== null && !lacks('corepack'))(
    'nx gets a record there without a download, although corepack lacks pnpm',
    async () => {
      const home = mesh.folder('corepack');
      here(home, 'corepack enable --install-directory . pnpm');
      const variables = [`PATH=${home}:${PATH}`, `COREPACK_HOME=${home}`];
      const shown = await withMissingPin('pinned-for-corepack', ...variables);
      expect(shown).toEqual({ store: 'unknown/v3', calls: 0 });
    },
  );

  it.runIf(name === 'pnpm' && pnpm !== null)(
    'a node whose pnpm never answers runs the command without a record',
    async () => {
      const bin = mesh.folder('silent-pnpm');
      here(bin, `printf '#!/bin/sh\\nsleep 600\\n' > pnpm; chmod +x pnpm`);
      const flags = ['--env', `PATH=${bin}:${PATH}`];
      const ended = await there(workspace('silent'), `test ! -e ${RECORD}`, ...flags);
      expect(ended).toMatchObject({ return_code: 0 });
    },
  );

  it.runIf(pnpm !== null)('a first install there comes home with a record for here', async () => {
    const root = workspace('installed-there');
    here(root, 'rm -r node_modules');
    expect(await there(root, 'pnpm install')).toMatchObject({ return_code: 0, notices: [] });
    expect(existsSync(join(root, RECORD))).toBe(true);
    here(root, 'pnpm add -w ./two.tgz');
  });

  it.runIf(name === 'pnpm' && pnpm !== null && nx !== null)(
    'nx tests there in silence while its daemon runs here',
    async () => {
      const root = workspace('nx');
      const test = 'nx test lib --output-style=static';
      // Both nodes find nx above the project, so that the test needs no registry.
      here(root, `ln -s ${nx}/.. ../node_modules`);
      onTestFinished(() => void here(root, 'nx daemon --stop'));
      here(root, `NX_DAEMON=true ${test}`);

      for (const result of ['second', 'third']) {
        writeTree(root, { 'lib/result': result });
        expect(await there(root, `NX_DAEMON=false ${test}`)).toMatchObject({
          return_code: 0,
          stdout: expect.stringContaining(result),
          notices: [],
        });
      }
    },
  );
});
