import { readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { TestMesh, type TestNode } from '../fixtures/nodes.ts';

const UP = ['up', '--listen', '127.0.0.1:0', '--no-mdns'];

let mesh: TestMesh;
let node: TestNode;

beforeAll(async () => {
  mesh = await TestMesh.start(['first']);
  node = mesh.node('first');
});
afterAll(() => mesh.stop());

async function nameAtNextStart(): Promise<string | undefined> {
  await node.down();
  return /^started: (\S+)/.exec(await node.must(UP))?.[1];
}

it('`up --name` holds at the next `up`', async () => {
  expect(await nameAtNextStart()).toBe('first');
});

it('`up --name` holds also for a node that `rename` has named before', async () => {
  await node.down();
  await node.must(['rename', 'second']);
  await node.must([...UP, '--name', 'third']);
  expect(await nameAtNextStart()).toBe('third');
});

it('`restart --name` holds for a node that `rename` has named before', async () => {
  await node.must(['restart', '--name', 'fourth']);
  expect(await nameAtNextStart()).toBe('fourth');
});

it('`up --name` succeeds with a notice if config.toml cannot take the name, and leaves a link to it alone', async () => {
  const config = join(node.home, 'config.toml');
  await node.down();
  writeFileSync(config, 'name = """\nlong"""\n');
  expect(await node.must([...UP, '--name', 'fifth'])).toContain(
    '! the name fifth may not hold at the next start',
  );

  await node.down();
  const dotfile = join(mesh.folder('dotfiles'), 'meshwork.toml');
  writeFileSync(dotfile, 'name = "mine"\n');
  rmSync(config);
  symlinkSync(dotfile, config);
  expect(await node.must([...UP, '--name', 'sixth'])).toContain(
    'is a link to settings that name it mine',
  );
  expect(readFileSync(config, 'utf8')).toBe('name = "mine"\n');
});
