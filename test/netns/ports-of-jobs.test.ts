/**
 * Only what the user has started as a server leads back, and no port that a test opens for itself.
 * Each machine has a network of its own, so that both can listen on the same port.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { ForeignPeer } from '../fixtures/foreign-peer.ts';
import type { RunOptions } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';

const peer = new ForeignPeer({ hasLan: true });

/** Listens and fetches from itself. With the variable HOLD, it then keeps the port. */
const selfServing = (port: number): string => `
  const server = require('http').createServer((_, answer) => answer.end('own'));
  server.listen(${port}, '127.0.0.1', async () => {
    console.log(await (await fetch('http://127.0.0.1:${port}/')).text());
    if (!process.env.HOLD) process.exit();
  });`;

const projectFor = (port: number): string =>
  peer.project({
    'p.mjs': readFileSync('test/fixtures/port-programs.mjs', 'utf8'),
    'own.cjs': selfServing(port),
    Makefile: 'test check:\n\t@node own.cjs\n',
  });

const PASSED_THERE = { executed_on: 'tower', return_code: 0, stdout: 'own\n' };

/** Starts a line at the desk that runs until the test has ended, and waits until it says a text. */
async function keep(root: string, line: string, text: string, options: RunOptions = {}) {
  const running = peer.start('desk', root, `exec ${line} 2>&1`, options);
  onTestFinished(async () => {
    running.child.kill('SIGINT');
    await running.done;
  });
  await until(`${line} says ${text}`, () => running.stdoutSoFar().includes(text));
  return running;
}

it.each([
  { port: 3000, here: 'make check', there: 'make test' },
  { port: 3001, here: 'node own.cjs', there: 'node own.cjs' },
])(
  '`$there` in a second work tree gets its own port there, while `$here` listens on it here',
  async ({ port, here, there }) => {
    const root = projectFor(port);
    await peer.type('desk', root, `git worktree add -q ${root}-second`);
    await keep(root, `meshwork run --local --env HOLD=1 -- ${here}`, 'own\n');

    expect(await peer.run(`${root}-second`, there)).toMatchObject({ ...PASSED_THERE, notices: [] });
  },
);

it('a test with --no-ports goes to the tower, although another test listens on its port here', async () => {
  const root = projectFor(3002);
  await keep(root, 'meshwork run --local --env HOLD=1 -- make check', 'own\n');

  expect(await peer.run(root, 'make test', '--no-ports')).toMatchObject(PASSED_THERE);
});

it('a command with --no-ports goes to the tower, although it names the port of a test there', async () => {
  const root = projectFor(3003);
  await keep(root, 'meshwork run --on tower --env HOLD=1 -- make check', 'localhost:3003 leads');

  const ran = await peer.run(root, 'make -v localhost:3003', '--no-ports');
  expect(ran.executed_on).toBe('tower');
});

it('a test that begins to listen here is not named as a server that a command misses', async () => {
  const root = projectFor(3004);
  const line = "meshwork run --on tower -- 'echo begun; read; false localhost:3004'";
  const failing = await keep(root, line, 'begun', { input: 'pipe' });
  await keep(root, 'meshwork run --local --env HOLD=1 -- make check', 'own\n');
  failing.child.stdin?.end('\n');

  expect((await failing.done).stdout.toString()).not.toContain('misses your server');
});

it('a test gets its own port there, while a split run listens on it here', async () => {
  const test = `require('node:test')('fetches from itself', async () => {
    const server = require('http').createServer((_, answer) => answer.end());
    await require('events').once(server.listen(3005, '127.0.0.1').unref(), 'listening');
    await fetch('http://127.0.0.1:3005/');
  });`;
  const root = peer.project({ 'test/a.test.cjs': test, 'hold.cjs': selfServing(3005) });
  await keep(root, 'meshwork run --split --env HOLD=1 -- node hold.cjs', 'own\n');

  const ran = await peer.run(root, 'node --test test/a.test.cjs');
  expect(ran).toMatchObject({ executed_on: 'tower', return_code: 0 });
});

it.each([
  { port: 3010, start: 'meshwork run --local --background -- node p.mjs serve 3010' },
  { port: 3011, start: 'meshwork run --local --background -- npm run dev' },
])('the server of `$start` leads back', async ({ port, start }) => {
  const root = projectFor(port);
  const scripts = { dev: `node p.mjs serve ${port}` };
  writeFileSync(join(root, 'package.json'), JSON.stringify({ scripts }));
  const job = (await peer.type('desk', root, start)).stdout.trim();
  onTestFinished(async () => void (await peer.type('desk', root, `meshwork cancel ${job}`)));
  await until('the server listens', async () =>
    (await peer.type('desk', root, 'ss -Hltn')).stdout.includes(`:${port}`),
  );

  const env = { API: `http://localhost:${port}` };
  const ran = await peer.run(root, `node p.mjs ask ${port}`, '--on tower', { env });
  expect(ran.stdout).toBe('0 bye\n');
});

it('the server that a test has started leads back for the jobs that this test submits', async () => {
  const root = peer.project({
    'p.mjs': readFileSync('test/fixtures/port-programs.mjs', 'utf8'),
    Makefile: `test:\n\t@node p.mjs serve 3020 | { read _; meshwork run --on tower --env API=localhost:3020 -- node p.mjs ask 3020; echo asked; }\n`,
  });

  const test = await keep(root, 'meshwork run --local -- make test', 'asked');
  expect(test.stdoutSoFar().toString()).toContain('0 bye\n');
});
