import { afterAll, beforeAll, expect, it } from 'vitest';
import { TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { thorough } from '../fixtures/soak.ts';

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

it.runIf(thorough)('`up --name` holds at the next `up`', async () => {
  expect(await nameAtNextStart()).toBe('first');
});

it('`up --name` holds also for a node that `rename` has named before', async () => {
  await node.down();
  await node.must(['rename', 'second']);
  await node.must([...UP, '--name', 'third']);
  expect(await nameAtNextStart()).toBe('third');
});

it.runIf(thorough)('`restart --name` holds for such a node, too', async () => {
  await node.must(['restart', '--name', 'fourth']);
  expect(await nameAtNextStart()).toBe('fourth');
});
