import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { TestMesh } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

let mesh: TestMesh;

beforeAll(async () => {
  mesh = await TestMesh.start(['laptop', 'tower'], { upFlags: { laptop: ['--slots', '0'] } });
});

afterAll(() => mesh.stop());

it('a machine without slots sends a test whose guessed port is taken on the node', async () => {
  // Both nodes are on this machine, so each has this server.
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const cwd = mesh.folder('shop');
  writeTree(cwd, {
    '.meshwork.toml': '',
    'application.properties': `url=jdbc:postgresql://\${DB_HOST:localhost}:\${DB_PORT:${port}}/shop\n`,
    'shop.test.js': '',
  });

  const words = ['--json', 'run', '--auto', '--', 'node --test'];
  const ran = await mesh.node('laptop').run(words, { cwd });
  expect(JSON.parse(ran.stdout.toString())).toMatchObject({
    success: true,
    executed_on: 'tower',
    notices: [expect.stringContaining(`has a server of its own at localhost:${port}`)],
  });
});
