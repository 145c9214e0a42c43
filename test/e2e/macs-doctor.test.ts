import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Check } from '../../src/protocol/doctor.ts';
import { processesAt, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';
import { treesFolderOf } from '../fixtures/tree-places.ts';

const THINGS = ['files', 'exit code', 'stdin', 'terminal', 'cancel'];
const MAC = { os: 'darwin', arch: 'arm64' };

let mesh: TestMesh;
let mac: TestNode;
let builder: TestNode;
let env: Record<string, string>;

beforeAll(async () => {
  mesh = await TestMesh.start(['mac', 'builder'], {
    facts: { mac: MAC },
    upFlags: { builder: ['--slots', '1'] },
  });
  mac = mesh.node('mac');
  builder = mesh.node('builder');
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
  ...[mesh.folder('tmp'), join(mac.home, 'workspaces/projects'), treesFolderOf(builder)].flatMap(
    namesIn,
  ),
  ...processesAt(mesh.folder('tmp')),
];

const triedOnBuilder = sharedRun(() => tried('builder'));

test('doctor --try tries files, an exit code, stdin, a terminal and a cancel on a node', async () => {
  expect(await triedOnBuilder()).toMatchObject(
    THINGS.map((name) => ({ name, ok: true, remedy: null })),
  );
});

test('doctor --try leaves nothing', async () => {
  await triedOnBuilder();
  await expect.poll(left).toEqual([]);
});

test('Ctrl-C of doctor --try leaves nothing', async () => {
  // The tree of an earlier trial must not be taken for this one's.
  await expect.poll(left).toEqual([]);
  const doctor = mac.start(['doctor', '--try'], { env });
  await until('the builder has a tree', () => namesIn(treesFolderOf(builder)).length > 0);
  doctor.child.kill('SIGINT');
  expect((await doctor.done).code).toBe(130);
  await expect.poll(left).toEqual([]);
});

test('a node that is drained or full is not tried, and that is no fault', async () => {
  await builder.must(['drain']);
  expect(await tried('builder')).toMatchObject([
    { name: 'trial', ok: true, found: expect.stringMatching(/drained/) },
  ]);
  await builder.must(['undrain']);
  const job = (
    await builder.must(['run', '--local', '--background', '--', 'sleep', '600'], { cwd: '/' })
  ).trim();
  // The first steps are light commands, which need no slot.
  expect((await tried('builder')).at(-1)).toMatchObject({
    name: 'trial',
    ok: true,
    found: expect.stringMatching(/slots/),
  });
  await builder.must(['cancel', job]);
});

test('a broken .meshwork.toml of the project is a fault of the settings', async () => {
  writeFileSync(join(mesh.folder('app'), '.meshwork.toml'), '[route]\narch = "any"\n');
  const { code, stdout } = await mac.run(['--json', 'doctor'], { cwd: mesh.folder('app/src') });
  const { checks } = JSON.parse(stdout.toString()) as { checks: Check[] };
  const found = expect.stringMatching(
    /app\/\.meshwork\.toml: route\.arch is not .*did you mean route\.os\?/,
  ) as string;
  expect(code).toBe(1);
  expect(checks.filter(({ name }) => name === 'settings')).toMatchObject([{ ok: false, found }]);
});
