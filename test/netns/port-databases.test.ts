/** Whose database a command reaches. Each machine has a network of its own. */
import { expect, it, onTestFinished } from 'vitest';
import { ForeignPeer, type Machine } from '../fixtures/foreign-peer.ts';
import { until } from '../fixtures/until.ts';

const peer = new ForeignPeer({ hasLan: true });
/** Prints the name of the machine whose server answers. */
const SUITE = `require('net').connect(6379, '127.0.0.1').on('error', () => console.log('none')).pipe(process.stdout);`;
const NAMED = 'REDIS_URL=redis://localhost';

const project = (dependencies = {}): string =>
  peer.project({
    'package.json': JSON.stringify({
      scripts: { test: 'node suite.cjs', build: 'node -p 1' },
      dependencies,
    }),
    'suite.cjs': SUITE,
  });

/** Stands for a Redis until the test has ended. */
async function serveOn(machine: Machine): Promise<void> {
  const program = `net.createServer((one) => one.end("${machine}\\n")).listen(6379, "127.0.0.1", () => console.log("on"))`;
  const server = peer.start(machine, '/', `exec node -e '${program}'`);
  onTestFinished(async () => {
    server.child.kill('SIGINT');
    await server.done;
  });
  await until('the server listens', () => server.stdoutSoFar().includes('on'));
}

/** @returns the node that ran the line, and the last line of its output */
async function outcome(root: string, line: string): Promise<string> {
  const { stdout } = await peer.type('desk', root, line.replace('run ', 'meshwork run --json '));
  const run = JSON.parse(stdout) as { executed_on: string; stdout: string };
  return `${run.executed_on}: ${run.stdout.trim().split('\n').at(-1) ?? ''}`;
}

it('tests avoid a node whose own database they name', async () => {
  await serveOn('tower');
  expect(await outcome(project(), `${NAMED} run -- npm test`)).toBe('desk: none');
});

it("a build goes to a node whose own database it names, and a named node's tests reach it", async () => {
  await serveOn('tower');
  const root = project();
  expect(await outcome(root, `${NAMED} run -- npm run build`)).toBe('tower: 1');
  expect(await outcome(root, `${NAMED} run --on tower -- npm test`)).toBe('tower: tower');
});

it('tests that depend on a client reach the server here if both machines have one', async () => {
  await Promise.all([serveOn('desk'), serveOn('tower')]);
  expect(await outcome(project({ redis: '5' }), 'run -- npm test')).toBe('desk: desk');
});

it('tests that depend on a client leave if no machine has a server', async () => {
  expect(await outcome(project({ redis: '5' }), 'run -- npm test')).toBe('tower: none');
});

it('a job with a lock stays with its server, unless a node is named', async () => {
  await serveOn('desk');
  const root = project();
  expect(await outcome(root, `${NAMED} run --lock db -- npm test`)).toBe('desk: desk');
  expect(await outcome(root, `${NAMED} run --lock db --on tower -- npm test`)).toBe('tower: desk');
});
