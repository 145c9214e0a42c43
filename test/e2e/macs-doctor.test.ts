import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { linkNotices } from '../../src/node/api/links-after-start.ts';
import type { Check } from '../../src/wire/doctor.ts';
import { processesAt, TestMesh, type TestNode, until } from '../fixtures/nodes.ts';

const THINGS = ['files', 'exit code', 'stdin', 'terminal', 'cancel'];
const MAC = { os: 'darwin', arch: 'arm64' };

let mesh: TestMesh;
let mac: TestNode;
let builder: TestNode;
let env: Record<string, string>;

beforeAll(async () => {
  mesh = await TestMesh.start(['mac', 'builder'], { facts: { mac: MAC }, upFlags: { builder: ['--slots', '1'] } });
  [mac, builder] = [mesh.node('mac'), mesh.node('builder')];
  env = { TMPDIR: mesh.folder('tmp') };
});
afterAll(() => mesh?.stop());

async function tried(node: string): Promise<Check[]> {
  const { stdout } = await mac.run(['--json', 'doctor', '--try'], { env });
  const { checks } = JSON.parse(stdout.toString()) as { checks: Check[] };
  return checks.filter((check) => check.node === node && [...THINGS, 'trial'].includes(check.name));
}

const namesIn = (folder: string): string[] => (existsSync(folder) ? readdirSync(folder) : []);
const left = (): unknown[] => [
  ...[mesh.folder('tmp'), join(mac.home, 'workspaces/projects'), join(builder.home, 'workspaces/for')].flatMap(namesIn),
  ...processesAt(mesh.folder('tmp')),
];

test('doctor --try tries five things on a node, and leaves nothing', async () => {
  expect(await tried('builder')).toMatchObject(THINGS.map((name) => ({ name, ok: true, remedy: null })));
  await expect.poll(left).toEqual([]);
});

test('Ctrl-C leaves nothing either', async () => {
  const doctor = mac.start(['doctor', '--try'], { env });
  await until('the builder has a tree', () => namesIn(join(builder.home, 'workspaces/for')).length > 0);
  doctor.child.kill('SIGINT');
  expect((await doctor.done).code).toBe(130);
  await expect.poll(left).toEqual([]);
});

test('a node that is drained or full is not tried, and that is no fault', async () => {
  await builder.must(['drain']);
  expect(await tried('builder')).toMatchObject([{ name: 'trial', ok: true, found: expect.stringMatching(/drained/) }]);
  await builder.must(['undrain']);
  const job = (await builder.must(['run', '--local', '--background', '--', 'sleep', '600'], { cwd: '/' })).trim();
  expect(await tried('builder')).toMatchObject([{ name: 'trial', ok: true, found: expect.stringMatching(/slots/) }]);
  await builder.must(['cancel', job]);
});

test('a Mac without a route names the entry to allow, and still tries itself', async () => {
  const preload = join(mesh.folder('barred'), 'preload.cjs');
  writeFileSync(
    preload,
    `const tls = require('node:tls');
    tls.connect = () => new tls.TLSSocket().destroy(Object.assign(new Error('no route'), { code: 'EHOSTUNREACH' }));
    require('node:module').syncBuiltinESMExports();`,
  );
  await builder.crash();
  await mac.down();
  await mac.must(['up', ...mac.upFlags], { env: { NODE_OPTIONS: `--require=${preload}` } });
  const entry = /Local Network, allow "node"/;
  await mac.sees('the entry', ({ notices }) => notices.some((notice) => entry.test(notice)));
  expect((await mac.ask(linkNotices)).join()).toMatch(entry);
  const { code, stdout } = await mac.run(['--json', 'doctor', '--try'], { env });
  const { checks } = JSON.parse(stdout.toString()) as { checks: Check[] };
  expect(code).toBe(1);
  expect(checks.filter(({ node }) => node === 'builder')).toMatchObject([
    { name: 'link', ok: false, found: expect.stringMatching(entry) },
    { name: 'trial', ok: false },
  ]);
  expect(checks.filter(({ name, ok }) => ok && THINGS.includes(name))).toHaveLength(THINGS.length);
  await builder.up();
});
