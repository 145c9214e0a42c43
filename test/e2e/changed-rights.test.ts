/**
 * What `tower` writes into its audit log, and what is left of a node's reach once `tower` has
 * changed its mind.
 */
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { COPY_ARGV } from '../../src/commands/rules/own-scripts.ts';
import type { JobSpec } from '../../src/protocol/jobs/job-spec.ts';
import { TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { lineSpec } from '../fixtures/plain-spec.ts';

let mesh: TestMesh;
let desk: TestNode;
let tower: TestNode;
let cwd: string;
let server: Server;
let serverPort: number;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower']);
  desk = mesh.node('desk');
  tower = mesh.node('tower');
  cwd = mesh.folder('ground');
  server = createServer((client) => client.end('hello')).listen(0, '127.0.0.1');
  await once(server, 'listening');
  serverPort = (server.address() as AddressInfo).port;
});
afterAll(async () => {
  server.close();
  await mesh.stop();
});

const audited = (): Record<string, unknown>[] =>
  readFileSync(join(tower.home, 'audit.log'), 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
const lastStart = () => audited().findLast(({ event }) => event === 'start');

async function restartWith(settings: string): Promise<void> {
  writeFileSync(join(tower.home, 'config.toml'), `[exec]\n${settings}\n`);
  await tower.must(['restart']);
  await mesh.linked();
}

const openPorts = async () => (await desk.ask((api) => api.call('ports', {}))).ports;
/** What the server behind a port says, or the code of the error. */
const answerAt = (port: number): Promise<string> =>
  text(connect(port, '127.0.0.1')).catch((error: NodeJS.ErrnoException) => error.code ?? '');

describe('the audit log', () => {
  it('the audit log has the words and whole paths of cp in both directions', async () => {
    const folder = join(cwd, ...Array.from({ length: 4 }, () => 'long'.repeat(40)));
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(cwd, 'notes'), 'mine');
    await desk.must(['cp', 'notes', `tower:${folder}`], { cwd });
    expect(lastStart()).toMatchObject({
      asked: `cp notes tower:${folder}`,
      command: expect.stringContaining(`meshwork cp: receive ${folder} notes`),
      own_script: true,
    });
    await desk.must(['cp', `tower:${folder}/notes`, 'back'], { cwd });
    expect(lastStart()).toMatchObject({
      asked: `cp tower:${folder}/notes back`,
      command: `meshwork cp: send ${folder}/notes`,
    });
  });

  it('the audit log names a shell', async () => {
    await desk.must(['shell', 'tower', '--no-sync'], { cwd, input: 'exit\n' });
    expect(lastStart()).toMatchObject({
      asked: 'shell',
      command: expect.stringContaining('SHELL'),
    });
  });

  const argv = (...words: string[]): JobSpec['command'] => ({ kind: 'argv', argv: words });
  it.each<readonly [string, Partial<JobSpec>]>([
    ['another command', { command: argv('echo', 'really') }],
    ['another script', { command: argv('sh', '-c', `${COPY_ARGV[2]}\necho really`, 'sh', 'true') }],
    ['the script of cp with other words', { command: argv(...COPY_ARGV, 'echo', 'really') }],
    ['a group', { group: { commands: [argv('echo', 'really')], halts: false } }],
  ])('the audit log shows what really ran if a job that says it is cp runs %s', async (_, more) => {
    const spec = lineSpec('cp a tower:', {
      cwd,
      target: { kind: 'node', node: 'tower' },
      serves: 'cp a tower:',
      ...more,
    });
    const { job_id: job } = await desk.ask((api) => api.submit(spec).result);
    const start = audited().find((entry) => entry['event'] === 'start' && entry['job'] === job);
    expect(start).toMatchObject({ asked: 'cp a tower:' });
    expect(start).not.toHaveProperty('own_script');
    expect([start?.['command'], start?.['command_end']].join('')).toContain('really');
  });
});

describe('a node that stops taking jobs', () => {
  let byHand: number;

  it('the audit log has `ports open` by its words, and the port that it has opened', async () => {
    const { opened } = (await desk.json(['ports', 'open', `tower:${serverPort}`])) as {
      opened: [{ port: number }];
    };
    byHand = opened[0].port;
    expect(await answerAt(byHand)).toBe('hello');
    expect(lastStart()).toMatchObject({
      asked: `ports open tower:${serverPort}`,
      command: 'meshwork ports open',
    });
    expect(audited().at(-1)).toMatchObject({ event: 'port', port: serverPort, outcome: 'opened' });
  });

  it('a node that stops taking jobs closes open ports and those of running jobs, ends a shell, and lets other jobs go on', async () => {
    const program = `require('net').createServer((client) => client.end('job')).listen(0, '127.0.0.1')`;
    const words = ['run', '--on', 'tower', '--background', '--', process.execPath, '-e', program];
    const job = (await desk.must(words, { cwd })).trim();
    await until('the port of the job is open', async () => (await openPorts()).length === 2);
    const ofJob = (await openPorts()).find((one) => one.job === job)?.port ?? 0;
    expect(await answerAt(ofJob)).toBe('job');
    const shell = desk.start(['shell', 'tower', '--no-sync'], { cwd, input: 'pipe' });
    shell.child.stdin?.write('echo before\n');
    await until('the shell answers', () => shell.stdoutSoFar().includes('before'));

    await restartWith('accept = "none"');
    shell.child.stdin?.on('error', () => undefined).write('echo after\n');
    for (const port of [byHand, ofJob]) expect(await answerAt(port)).not.toMatch(/hello|job/);
    await until('no port is open', async () => (await openPorts()).length === 0);
    const { code, stdout } = await shell.done;
    expect(code).not.toBe(0);
    expect(stdout.toString()).not.toContain('after');
    expect((await desk.ask((api) => api.call('job', { job }))).state).toBe('running');
    expect((await desk.run(['ports', 'open', `tower:${serverPort}`])).code).toBe(125);
    const outcome = expect.stringContaining('exec.accept');
    expect(audited()).toContainEqual(
      expect.objectContaining({ event: 'port', port: serverPort, outcome }),
    );
    expect(audited().at(-1)).toMatchObject({
      event: 'refused',
      command: 'meshwork ports open',
      outcome,
    });
    await desk.must(['cancel', job]);
  });

  async function reopened(): Promise<number> {
    await restartWith('');
    await until('the port is open again', async () => (await openPorts()).length === 1);
    const port = (await openPorts())[0]?.port ?? 0;
    expect(await answerAt(port)).toBe('hello');
    return port;
  }

  it.each(['deny = ["psql"]', 'mode = "off"'])(
    'a node that stops taking jobs closes a port of ports open with %s',
    async (settings) => {
      const port = await reopened();
      await restartWith(settings);
      expect(await answerAt(port)).not.toBe('hello');
      await until('no port is open', async () => (await openPorts()).length === 0);
    },
  );

  it('a node that stops taking jobs closes a port of ports open when the other node is revoked', async () => {
    const port = await reopened();
    await desk.must(['promote', 'tower']);
    await until('tower may revoke', async () => (await tower.run(['revoke', 'desk'])).code === 0);
    await until('its job has ended', () => audited().at(-1)?.['event'] === 'end');
    // Without a link, a connection waits for one, until its daemon ends.
    const answer = answerAt(port);
    await desk.down();
    expect(await answer).not.toBe('hello');
  });
});
