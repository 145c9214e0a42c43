import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PATIENT, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';

let mesh: TestMesh;
let folder: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['admin', 'desk', 'third'], {
    env: { third: PATIENT },
    upFlags: { desk: ['--slots', '1'] },
  });
  folder = mesh.folder('drain');
});
afterAll(() => mesh.stop());

const node = (name: string): TestNode => mesh.node(name);
const isDraining = (name: string, at: string, draining: true | undefined) =>
  node(at).sees(`${name} ${draining === true ? 'drained' : 'taking jobs'}`, ({ nodes }) => {
    const row = nodes.find((each) => each.name === name);
    return row?.reachable === true && row['draining'] === draining;
  });

describe('drain', () => {
  it('`drain` of another node is for admins, and refuses names that nobody has', async () => {
    const refused = await node('third').run(['drain', 'desk']);
    expect(refused.code, refused.stderr.toString()).toBe(125);
    expect(refused.stderr.toString()).toMatch(
      /only an admin can drain another node \(admin\); nothing was changed/,
    );
    const unknown = await node('admin').run(['drain', 'nobody']);
    expect(unknown.code, unknown.stderr.toString()).toBe(125);
    expect(unknown.stderr.toString()).toMatch(/nothing was changed/);
    expect((await node('desk').status()).nodes.every((row) => !('draining' in row))).toBe(true);
  });

  it('`drain` lets run what runs, keeps what waits, and lasts over a restart until undrain', async () => {
    const gate = join(folder, 'gate');
    const running = node('admin').start(
      ['run', '--on', 'desk', '--', `echo on; while [ ! -e ${gate} ]; do sleep 0.05; done; exit 3`],
      { cwd: folder },
    );
    await until('the command runs', () => running.stdoutSoFar().toString() === 'on\n');
    const words = ['run', '--background', '--on', 'desk', '--', 'sleep 0; echo ran'];
    const queued = (await node('third').must(words, { cwd: folder })).trim();

    const drained = await node('admin').must(['drain', 'desk']);
    expect((await node('admin').status()).nodes.find(({ name }) => name === 'desk')).toMatchObject({
      draining: true,
    });
    expect(drained).toMatch(/^drained desk \(\w{8}\): .*`meshwork undrain desk --home /);
    expect(drained).toMatch(/1 queued job waits, since no other node than desk can take it/);
    expect(await node('admin').must(['drain', 'desk'])).toMatch(
      /was drained already: nothing was changed/,
    );
    for (const at of ['admin', 'desk', 'third']) await isDraining('desk', at, true);
    writeFileSync(gate, '');
    expect((await running.done).code).toBe(3);

    await node('desk').down();
    await node('desk').up();
    for (const at of ['admin', 'desk', 'third']) await isDraining('desk', at, true);
    const refused = await node('admin').run(['run', '--on', 'desk', '--', 'true'], { cwd: folder });
    expect(refused.code, refused.stderr.toString()).toBe(125);
    expect(refused.stderr.toString()).toMatch(/desk: is drained/);
    const explained = (at: string) => node(at).must(['explain', '--', 'make'], { cwd: folder });
    expect(await explained('third')).toMatch(
      /desk +is drained: .* until its owner or an admin undrains it/,
    );
    expect(await explained('admin')).toMatch(
      /desk +is drained: .* until `meshwork undrain desk --home /,
    );
    expect(
      await node('desk').must(['run', '--on', 'desk', '--', 'echo own'], { cwd: folder }),
    ).toBe('own\n');
    expect(await node('third').must(['jobs'])).toMatch(/queued/);

    expect(await node('desk').must(['undrain'])).toMatch(/^undrained desk/);
    await node('third').must(['wait', queued]);
    expect(await node('third').must(['logs', queued])).toBe('ran\n');
    await isDraining('desk', 'admin', undefined);
    const audit = readFileSync(join(node('desk').home, 'audit.log'), 'utf8');
    const by = (await node('admin').status()).local_node;
    expect(audit).toMatch(new RegExp(`"by":"${by}","outcome":"drained this node"`));
    expect(existsSync(join(node('desk').home, 'drained'))).toBe(false);
  });
});

describe('a node that is down, and was not heard of since this one started', () => {
  it('a node that has been down since this one started is known by its name: it cannot be drained, and can be revoked', async () => {
    for (const name of ['desk', 'third', 'admin']) await node(name).down();
    await node('admin').up();
    const refused = await node('admin').run(['drain', 'third']);
    expect(refused.code, refused.stderr.toString()).toBe(125);
    expect(refused.stderr.toString()).toMatch(
      /third is not linked to this node; nothing was changed/,
    );
    expect(await node('admin').must(['revoke', 'third'])).toMatch(/^revoked third/);
  });
});
