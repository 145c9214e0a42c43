/**
 * What a node's settings promise its owner: `desk` submits, and `tower`, which has a disk of its
 * own, is hardened.
 */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, linkSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { lacks } from '../fixtures/needs.ts';
import {
  processesAt,
  type RunOptions,
  sleepWords,
  TestMesh,
  type TestNode,
} from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { secluded } from '../fixtures/same-line.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

let mesh: TestMesh;
let desk: TestNode;
let tower: TestNode;
let projects = 0;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower'], { launcherOf: secluded('tower') });
  desk = mesh.node('desk');
  tower = mesh.node('tower');
});
afterAll(() => mesh.stop());

let settingsOfTower = '';

/** Starts `tower` with these lines as its table [exec], unless it has them already. */
async function harden(settings: string): Promise<void> {
  if (settings === settingsOfTower) return;
  settingsOfTower = settings;
  await tower.down();
  writeFileSync(join(tower.home, 'config.toml'), `[exec]\n${settings}\n`);
  await tower.up();
  await mesh.linked();
}

function project(files: Record<string, string>): string {
  const cwd = mesh.folder(`p${++projects}`);
  writeTree(cwd, files);
  const line =
    'git init -q; git config user.name U; git config user.email u@example.invalid; git add -A; git commit -qm a';
  execFileSync('sh', ['-ec', line], { cwd });
  return cwd;
}

async function typed(words: readonly string[], options: RunOptions) {
  const { code, stdout, stderr } = await desk.run(words, options);
  return { code, stdout: stdout.toString(), stderr: stderr.toString() };
}
const there = (line: string, options: RunOptions) =>
  typed(['run', '--on', 'tower', '--', line], options);

const audited = (): unknown[] =>
  readFileSync(join(tower.home, 'audit.log'), 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));

describe('idle connections at the page', () => {
  // The server keeps at most 512 connections: CONNECTIONS_MAX of src/web/server.ts.
  it.each([
    [256, ''],
    [600, ''],
    [300, 'GET / HTTP/1.1\r\n'],
    [300, 'GET / HTTP/1.1\r\nHost: localhost\r\n\r\n'],
  ])('%i idle connections to the page that have sent %j keep nobody out', async (count, sent) => {
    const server = desk.start(['ui', '--print']);
    const idle: Socket[] = [];
    onTestFinished(async () => {
      for (const socket of idle) socket.destroy();
      server.child.kill('SIGTERM');
      await server.done;
    });
    const address = await until(
      'the address',
      () => /^http:\S+(?=\n$)/.exec(server.stdoutSoFar().toString())?.[0],
    );
    while (idle.length < count) {
      const socket = connect(Number(new URL(address).port), '127.0.0.1');
      idle.push(socket);
      await once(socket, 'connect');
      socket.on('error', () => socket.destroy()).write(sent);
    }
    expect((await fetch(address)).status).toBe(200);
  });
});

const runnerDiesWhileSteered = sharedRun(async () => {
  await harden('');
  const cwd = project({ a: '' });
  const words = [
    'run',
    '--on',
    'tower',
    '--background',
    '--tty',
    '--',
    `echo begun; ${sleepWords()}`,
  ];
  const job = (await desk.must(words, { cwd })).trim();
  const attached = desk.start(['attach', '--from-start', job], { cwd });
  await until('it is attached', () => attached.stdoutSoFar().includes('begun'));
  const { pid: runnerPid } = await until('the runner', () =>
    processesAt(tower.home).find(({ args }) => args.includes('runner.js')),
  );
  const answers = await tower.ask(async (api) => {
    // After a look the daemon knows where the job runs, so the requests go straight to the runner.
    // That is frozen, and leaves them unanswered.
    await api.call('steer', { job, steering: { act: 'look' } });
    process.kill(runnerPid, 'SIGSTOP');
    const typing = { act: 'type', typist: 'a', count: 1, keys: btoa('x') } as const;
    const asked = [typing, { act: 'suspend' }, { act: 'leave' }] as const;
    const steered = Promise.allSettled(
      asked.map((steering) => api.call('steer', { job, steering })),
    );
    // Once the daemon has answered a later call, it has read the three requests.
    await api.call('status', {}).finally(() => process.kill(runnerPid, 'SIGKILL'));
    return steered;
  });
  return { answers, attached: await attached.done };
});

it('a node answers every request to steer a job when the runner dies', async () => {
  const { answers } = await runnerDiesWhileSteered();
  expect(answers).toMatchObject(
    Array.from({ length: 3 }, () => ({ reason: { code: 'job_finished' } })),
  );
});

it('`attach` ends when the runner dies', async () => {
  const { attached } = await runnerDiesWhileSteered();
  expect(attached.code).toBe(125);
});

it('the audit log says that a command had a terminal', async () => {
  await runnerDiesWhileSteered();
  expect(audited()).toContainEqual(expect.objectContaining({ event: 'start', input: 'terminal' }));
});

describe('exec.deny', () => {
  let cwd: string;
  beforeAll(async () => {
    cwd = project({ 'steps.sh': 'cat\n' });
    await harden('deny = ["uname"]');
  });

  it.each<[readonly string[]]>([
    [['shell', 'tower']],
    [['run', '--on', 'tower', '--', 'sh']],
    [['run', '--on', 'tower', '--', 'env A=1 bash -s x']],
    [['run', '--on', 'tower', '--', '. /dev/stdin']],
    [['run', '--on', 'tower', '--', 'echo uname | sh']],
  ])('exec.deny refuses a shell that would read its commands from a pipe: %j', async (words) => {
    const ran = await typed(words, { cwd, input: 'uname\n' });
    expect(ran).toEqual({ code: 125, stdout: '', stderr: expect.stringContaining('exec.deny') });
    expect(audited().at(-1)).toMatchObject({
      event: 'refused',
      outcome: expect.stringContaining('exec.deny'),
    });
  });

  const withAndWithoutInput = sharedRun(async () => {
    const withData = await there('sh steps.sh', { cwd, input: 'uname\n' });
    const startWithData = audited().at(-2);
    const withoutInput = await there('sh', { cwd });
    const startWithoutInput = audited().at(-2);
    return { withData, startWithData, withoutInput, startWithoutInput };
  });

  it('exec.deny lets data through a pipe', async () => {
    const { withData } = await withAndWithoutInput();
    expect(withData).toMatchObject({ code: 0, stdout: 'uname\n' });
  });

  it('exec.deny lets a shell without input run', async () => {
    const { withoutInput } = await withAndWithoutInput();
    expect(withoutInput).toMatchObject({ code: 0 });
  });

  it('the audit log says which commands had input', async () => {
    const { startWithData, startWithoutInput } = await withAndWithoutInput();
    expect(startWithData).toMatchObject({ event: 'start', input: 'stdin' });
    expect(startWithoutInput).not.toHaveProperty('input');
    await tower.must(['audit', 'verify']);
  });
});

describe('exec.timeout_max_s', () => {
  beforeAll(() => harden('timeout_max_s = 1'));

  it.each([
    ['', ['run']],
    ['', ['run', '--timeout', '1h']],
    ['setsid ', ['run']],
    ['', ['map']],
  ])('exec.timeout_max_s ends a preparation by `%ssleep` for %j', async (before, words) => {
    const sleep = sleepWords();
    const cwd = project({
      '.meshwork.toml': `[prepare]\nrun = "${before}${sleep}; true"\n`,
      Makefile: 'all:;@echo ran\n',
    });
    const ran = await typed([...words, '--on', 'tower', '--', 'make'], { cwd, input: 'all\n' });
    expect(ran).toMatchObject({
      stdout: '',
      stderr: expect.stringMatching(/longer than 1.*exec\.timeout_max_s/),
    });
    expect(execFileSync('ps', ['-eo', 'args'], { encoding: 'utf8' })).not.toContain(sleep);
  });
});

it.skipIf(lacks('root'))(
  'a node gives trees to the account of `exec.user` when it is set, changed or removed',
  async () => {
    await harden('');
    chmodSync(mesh.root, 0o711);
    const cwd = project({ '.gitignore': 'build\n', 'src/a': '' });
    const cached = join(tower.home, 'cached');
    const linked = join(tower.home, 'linked');
    writeFileSync(cached, '');
    writeFileSync(linked, '');
    const made = 'mkdir -m 700 build; : > build/log; ln build/log build/same';
    expect(await there(`${made}; ln -s ${linked} build/link`, { cwd })).toMatchObject({ code: 0 });
    const build = execFileSync('find', [join(tower.home, 'workspaces'), '-name', 'build'], {
      encoding: 'utf8',
    }).trim();
    linkSync(cached, join(build, 'cached'));
    const line = 'id -un | tee -a src/a >> build/log && git commit -qam more && cat build/same';
    let users = '';
    for (const user of ['nobody', 'daemon', '']) {
      await harden(`user = "${user}"`);
      users += `${user || 'root'}\n`;
      expect(await there(line, { cwd })).toMatchObject({ code: 0, stdout: users });
      expect(execFileSync('git', ['show', 'HEAD:src/a'], { cwd, encoding: 'utf8' })).toBe(users);
      // A file outside of the tree stays root's, although a link in the tree leads to it.
      expect({ cached: statSync(cached).uid, linked: statSync(linked).uid }).toEqual({
        cached: 0,
        linked: 0,
      });
    }
  },
);
