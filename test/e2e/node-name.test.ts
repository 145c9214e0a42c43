import { readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { stepsInOrder } from '../fixtures/shared-run.ts';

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

const step = stepsInOrder();

// The mesh has started the node with `up --name first`.
const nameAfterFirstUp = step(nameAtNextStart);

it('`up --name` holds at the next `up`', async () => {
  expect(await nameAfterFirstUp()).toBe('first');
});

const nameAfterRenameAndUp = step(async () => {
  await node.down();
  await node.must(['rename', 'second']);
  await node.must([...UP, '--name', 'third']);
  return nameAtNextStart();
});

it('`up --name` holds also for a node that `rename` has named before', async () => {
  expect(await nameAfterRenameAndUp()).toBe('third');
});

const nameAfterRestart = step(async () => {
  await node.must(['restart', '--name', 'fourth']);
  return nameAtNextStart();
});

it('`restart --name` holds for a node that `rename` has named before', async () => {
  expect(await nameAfterRestart()).toBe('fourth');
});

const config = (): string => join(node.home, 'config.toml');

const upWithLockedConfig = step(async () => {
  await node.down();
  writeFileSync(config(), 'name = "other"\n');
  writeFileSync(`${config()}.lock`, '');
  return node.must([...UP, '--name', 'fifth']);
});

it('`up --name` succeeds with a notice if config.toml cannot take the name', async () => {
  expect(await upWithLockedConfig()).toContain('! the name fifth may not hold at the next start');
});

const upWithLinkedConfig = step(async () => {
  await node.down();
  const dotfile = join(mesh.folder('dotfiles'), 'meshwork.toml');
  writeFileSync(dotfile, 'name = "mine"\n');
  rmSync(config());
  symlinkSync(dotfile, config());
  const said = await node.must([...UP, '--name', 'sixth']);
  return { said, settings: readFileSync(config(), 'utf8') };
});

it('`up --name` leaves a config.toml alone that is a link', async () => {
  const { said, settings } = await upWithLinkedConfig();
  expect(said).toContain('is a link to settings that name it mine');
  expect(settings).toBe('name = "mine"\n');
});
