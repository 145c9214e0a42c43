import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  CLI,
  processesNamed,
  sleepWords,
  startProgram,
  TestMesh,
  type TestNode,
} from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

/**
 * The words that people try first. The last tests change the mesh, each from where the one before
 * ended.
 */
let mesh: TestMesh;
let desk: TestNode;
let laptop: TestNode;
let tower: TestNode;
let cwd: string;
/** In a job: the first name of its node. */
const NODE = '$(basename "$MESHWORK_HOME")';

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'laptop', 'tower'], {
    env: { tower: { MESHWORK_EXEC_DENY: 'gcc' } },
  });
  desk = mesh.node('desk');
  laptop = mesh.node('laptop');
  tower = mesh.node('tower');
  cwd = mesh.folder('ground');
});
afterAll(() => mesh.stop());

async function said(node: TestNode, ...args: readonly string[]) {
  const { code, stdout, stderr } = await node.run(args, { cwd });
  return { code, out: stdout.toString(), err: stderr.toString() };
}

/**
 * Runs a command of desk at a pseudo-terminal, and types `answer` once it asks.
 * @returns what the terminal shows
 */
async function atTerminal(words: string, answer?: string): Promise<string> {
  const line = `'${process.execPath}' '${CLI}' --home '${desk.home}' ${words}; echo "exit $?"`;
  const running = startProgram('script', ['-qec', line, '/dev/null'], {
    cwd,
    input: 'pipe',
    env: { TERM: 'xterm' },
  });
  if (answer !== undefined) {
    await until('it asks', () => running.stdoutSoFar().includes('[y/N]'));
    running.child.stdin?.write(`${answer}\n`);
  }
  return (await running.done).stdout.toString();
}

it('the CLI has ps, ls and stop, also in the help, the completion and the manual page', async () => {
  const job = (
    await said(desk, 'run', '--on', 'LAPTOP', '--background', '--', sleepWords())
  ).out.trim();
  expect((await said(desk, 'ps', '-a')).out).toContain(job.slice(0, 8));
  expect((await said(desk, 'complete', '--', 'stop', '')).out).toContain(job);
  expect((await said(desk, 'stop', job)).out).toContain(job);
  expect(JSON.parse((await said(desk, 'ls', '--json')).out)).toHaveProperty('nodes');
  expect((await said(desk, 'ls', '-la')).err).toContain(
    'To run a program: `meshwork run -- COMMAND`',
  );
  expect((await said(desk, 'complete', '--', 'p')).out).toMatch(/^ps\t/m);
  for (const page of ['--help', 'manual']) {
    const { out } = await said(desk, page);
    expect(out).toMatch(/`ls`[^]*`ps`[^]*`stop`/);
    expect(out).not.toMatch(/status\||jobs\||cancel\|/);
  }
});

it('the CLI suggests nothing that destroys, and keeps the other hints', async () => {
  const typos = [
    'revok',
    'leav',
    'dwn',
    'cancl',
    'stp',
    'und',
    'leave --purg',
    'leave --forc',
    'workspaces rn',
  ];
  for (const typo of typos) {
    const { code, err } = await said(desk, ...typo.split(' '));
    expect([typo, code, /Did you mean|\brm\b/.test(err)]).toEqual([typo, 125, false]);
  }
  expect((await said(desk, 'stauts')).err).toContain('(Did you mean status?)');
  expect((await said(desk, 'run', 'false', '--on', 'laptop')).err).toContain(
    '--on stands behind `false`',
  );
});

describe('logs', () => {
  it('`logs` without an id shows the last job that was submitted here', async () => {
    expect((await said(tower, 'logs')).err).toContain('no job that was submitted on this node');
    await said(desk, 'run', '--on', 'laptop', '--', 'printf "a\\nb\\nc"');
    await said(laptop, 'run', '--on', 'desk', '--', 'echo later');
    expect((await said(desk, 'logs')).out).toBe('a\nb\nc');
    const tails = await Promise.all(
      ['0', '2', '9'].map((lines) => said(desk, 'logs', '-n', lines)),
    );
    expect(tails.map(({ out }) => out)).toEqual(['', 'b\nc', 'a\nb\nc']);
    expect((await said(desk, 'logs', '--tail', 'x')).err).toContain(
      '--tail x: give a number of lines',
    );
  });

  it('--tail gives the last lines of a long log while its job runs, and follows it', async () => {
    const line = 'seq 500000; until test -e go; do sleep 0.1; done; echo end';
    await said(desk, 'run', '--on', 'laptop', '--background', '--', line);
    await until(
      'all is written',
      async () => (await said(desk, 'logs', '--tail', '1')).out === '500000\n',
    );
    const many = (await said(desk, 'logs', '--tail', '50000')).out.split('\n');
    expect([many[0], many.length]).toEqual(['450001', 50_001]);
    const following = desk.start(['logs', '-f', '--tail', '2']);
    await until('it follows', () => following.stdoutSoFar().includes('500000'));
    writeTree(cwd, { go: '' });
    expect((await following.done).stdout.toString()).toBe('499999\n500000\nend\n');
  });
});

describe('run --on all', () => {
  const LINE = `printf "on ${NODE}"; case ${NODE} in laptop) exit 7;; tower) exit 3;; esac`;

  it('run --on all groups the output by node, and exits with the worst code', async () => {
    expect(await said(desk, 'run', '--on', 'all', '--', LINE)).toEqual({
      code: 7,
      out: '== desk ==\non desk\n== laptop ==\non laptop\n== tower ==\non tower\n',
      err: 'meshwork: failed on 2 of 3: laptop (exit 7), tower (exit 3)\n',
    });
    expect(
      JSON.parse((await said(desk, 'run', '--json', '--on', 'all', '--', LINE)).out),
    ).toMatchObject({
      return_code: 7,
      runs: ['desk', 'laptop', 'tower'].map((node) => ({
        node,
        executed_on: node,
        stdout: `on ${node}`,
      })),
    });
  });

  it('run --on all is refused with --split, in any case of letters', async () => {
    expect((await said(desk, 'run', '--split', '--on', 'ALL', '--', 'npm test')).err).toMatch(
      /--split.*--on all/,
    );
  });

  it('run --on all names a time limit, and is known to `run` alone', async () => {
    const { err } = await said(desk, 'run', '--on', 'all', '--timeout', '0.1s', '--', sleepWords());
    expect(err).toContain('desk (timed out), laptop (timed out), tower (timed out)');
    expect((await said(desk, 'drain', 'all')).err).toContain(
      'only `meshwork run --on all` means each node',
    );
  });

  it('run --on all ends on all nodes with Ctrl-C', async () => {
    const marks = mesh.folder('marks');
    const sleep = sleepWords();
    const running = desk.start(['run', '--on', 'all', '--', `touch ${NODE}; ${sleep}`], {
      cwd: marks,
    });
    await until('all run', () => readdirSync(marks).length === 3);
    running.child.kill('SIGINT');
    expect((await running.done).code).toBe(130);
    expect(processesNamed(sleep)).toEqual([]);
  });

  it('run --on all leaves out a drained node, and counts one that is unreachable as failed', async () => {
    await laptop.must(['drain']);
    await tower.down();
    await desk.sees(
      'that',
      ({ nodes }) =>
        nodes.some((node) => 'draining' in node) && nodes.some((node) => !node.reachable),
    );
    const { code, err } = await said(desk, 'run', '--on', 'all', '--', 'true');
    await Promise.all([laptop.must(['undrain']), tower.up()]);
    expect(err).toMatch(
      /laptop is left out: it is drained[^]*failed on 1 of 2: tower \(unreachable\)/,
    );
    expect(code).toBe(125);
    await mesh.linked();
  });
});

it('explain gives a reason to stay once', async () => {
  const { out } = await said(desk, 'explain', '--json', '--', 'gcc -o /opt/meshwork-none/a a.c');
  const { route } = JSON.parse(out) as { route: string };
  expect(route).toContain('stays here because');
  expect(route.split('/opt/meshwork-none')).toHaveLength(2);
});

it('only servers and watchers take no slot', async () => {
  const root = mesh.folder('react');
  writeTree(root, { 'package.json': '{"scripts":{"test":"react-scripts test"}}' });
  const isSlotless = async (line: string, env = {}): Promise<boolean> =>
    'slotless' in
    JSON.parse(
      (await desk.run(['--json', 'explain', '--', line], { cwd: root, env })).stdout.toString(),
    );
  for (const line of [
    'flask db upgrade',
    'CI=true npm test',
    'celery -A app purge',
    'karma start --single-run',
  ])
    expect([line, await isSlotless(line, { CI: '' })]).toEqual([line, false]);
  expect(await isSlotless('npm test', { CI: 'true' })).toBe(false);
  for (const line of ['flask --app x run', 'npm test', 'celery -A app worker'])
    expect([line, await isSlotless(line, { CI: '' })]).toEqual([line, true]);
});

it('link at a terminal says what it is for', async () => {
  expect(await atTerminal('link')).toMatch(
    /other nodes run `meshwork link` through ssh[^]*exit 125/,
  );
});

it('a program that does not exist leaves the terminal in its first column', async () => {
  const shown = await atTerminal('run --on laptop -- no-such-program x');
  expect(shown).toContain('exit 127');
  expect(shown).not.toMatch(/(?<!\r)\n/);
});

it('rename lasts, peers see it, and a node that is named all wins', async () => {
  expect((await said(tower, 'rename', 'LAPTOP')).err).toContain(
    'is called laptop; nothing was changed',
  );
  expect((await said(tower, 'rename', 'laptop', 'book')).err).toContain(
    'run it on the machine that is to get it',
  );
  expect((await said(tower, 'rename', 'no good')).code).toBe(125);
  expect((await said(tower, 'rename', 'all')).out).toBe('renamed tower to all\n');
  await desk.sees('the name', ({ nodes }) =>
    nodes.some(({ name, reachable }) => name === 'all' && reachable),
  );
  expect((await said(desk, 'run', '--on', 'all', '--', `echo ${NODE}`)).out).toBe('tower\n');
  await tower.down();
  expect((await said(tower, 'rename', 'Laptop')).out).toContain('from its next start on');
  await tower.must(['up', ...tower.upFlags.slice(2)]);
  await desk.sees('the name', ({ nodes }) =>
    nodes.some(({ name, reachable }) => name === 'Laptop' && reachable),
  );
  expect((await said(desk, 'run', '--on', 'Laptop', '--', `echo ${NODE}`)).out).toBe('tower\n');
  expect((await said(desk, 'run', '--on', 'LAPTOP', '--', 'true')).err).toContain(
    '[ambiguous_node]',
  );
});

it('revoke asks once at a terminal', async () => {
  expect(await atTerminal('revoke Laptop', 'n')).toMatch(
    /Revoke Laptop \(\w+\) for good\?[^]*nothing was changed/,
  );
  // After Ctrl-C, the message begins on a line of its own.
  expect(await atTerminal('revoke Laptop', '\x03')).toMatch(
    /\[y\/N\].*\r\nmeshwork: nothing was changed/,
  );
  expect(await atTerminal('revoke --yes desk')).toContain('that is this node');
  expect(await atTerminal('revoke Laptop', ' Y')).toMatch(/revoked Laptop[^]*exit 0/);
});

it('the only admin that is stopped stays so when leave --purge is refused, and can leave after promote', async () => {
  expect((await said(laptop, 'promote', 'laptop')).err).toContain('only an admin can promote');
  await desk.down();
  const { code, err } = await said(desk, 'leave', '--purge');
  expect([code, err]).toEqual([
    125,
    expect.stringMatching(
      /has ended again\nmeshwork: .*`meshwork promote laptop.*leave --purge --force.*\n$/,
    ),
  ]);
  expect((await said(desk, 'status')).err).toContain('[daemon_not_running]');
  await desk.up();
  await desk.sees('laptop', ({ nodes }) =>
    nodes.some(({ name, reachable }) => name === 'laptop' && reachable),
  );
  expect((await said(desk, 'promote', 'LAPTOP')).out).toMatch(/^laptop \(\w+\) is an admin now/);
  expect((await said(desk, 'promote', 'laptop')).out).toContain('is an admin already');
  await desk.must(['leave', '--purge']);
  expect(existsSync(join(desk.home, 'identity'))).toBe(false);
  expect(await laptop.token()).toMatch(/^mw/);
});
