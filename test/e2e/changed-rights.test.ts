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
import { stepsInOrder } from '../fixtures/shared-run.ts';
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

const step = stepsInOrder();

describe('the audit log', () => {
  const copiedBothWays = step(async () => {
    const folder = join(cwd, ...Array.from({ length: 4 }, () => 'long'.repeat(40)));
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(cwd, 'notes'), 'mine');
    await desk.must(['cp', 'notes', `tower:${folder}`], { cwd });
    const received = lastStart();
    await desk.must(['cp', `tower:${folder}/notes`, 'back'], { cwd });
    return { folder, received, sent: lastStart() };
  });

  it('the audit log has the words and whole paths of cp in both directions', async () => {
    const { folder, received, sent } = await copiedBothWays();
    expect(received).toMatchObject({
      asked: `cp notes tower:${folder}`,
      command: expect.stringContaining(`meshwork cp: receive ${folder} notes`),
      own_script: true,
    });
    expect(sent).toMatchObject({
      asked: `cp tower:${folder}/notes back`,
      command: `meshwork cp: send ${folder}/notes`,
    });
  });

  const startOfShell = step(async () => {
    await desk.must(['shell', 'tower', '--no-sync'], { cwd, input: 'exit\n' });
    return lastStart();
  });

  it('the audit log names a shell', async () => {
    expect(await startOfShell()).toMatchObject({
      asked: 'shell',
      command: expect.stringContaining('SHELL'),
    });
  });

  const argv = (...words: string[]): JobSpec['command'] => ({ kind: 'argv', argv: words });
  const startOfFalseCp = (more: Partial<JobSpec>) =>
    step(async () => {
      const spec = lineSpec('cp a tower:', {
        cwd,
        target: { kind: 'node', node: 'tower' },
        serves: 'cp a tower:',
        ...more,
      });
      const { job_id: job } = await desk.ask((api) => api.submit(spec).result);
      return audited().find((entry) => entry['event'] === 'start' && entry['job'] === job);
    });

  it.each([
    ['another command', startOfFalseCp({ command: argv('echo', 'really') })],
    [
      'another script',
      startOfFalseCp({ command: argv('sh', '-c', `${COPY_ARGV[2]}\necho really`, 'sh', 'true') }),
    ],
    [
      'the script of cp with other words',
      startOfFalseCp({ command: argv(...COPY_ARGV, 'echo', 'really') }),
    ],
    ['a group', startOfFalseCp({ group: { commands: [argv('echo', 'really')], halts: false } })],
  ])(
    'the audit log shows what really ran if a job that says it is cp runs %s',
    async (_, started) => {
      const start = await started();
      expect(start).toMatchObject({ asked: 'cp a tower:' });
      expect(start).not.toHaveProperty('own_script');
      expect([start?.['command'], start?.['command_end']].join('')).toContain('really');
    },
  );
});

describe('a node that stops taking jobs', () => {
  const openedByHand = step(async () => {
    const { opened } = (await desk.json(['ports', 'open', `tower:${serverPort}`])) as {
      opened: [{ port: number }];
    };
    const { port } = opened[0];
    expect(await answerAt(port)).toBe('hello');
    return { port, start: lastStart(), lastEntry: audited().at(-1) };
  });

  it('the audit log has `ports open` by its words', async () => {
    expect((await openedByHand()).start).toMatchObject({
      asked: `ports open tower:${serverPort}`,
      command: 'meshwork ports open',
    });
  });

  it('the audit log has the port that `ports open` has opened', async () => {
    const { lastEntry } = await openedByHand();
    expect(lastEntry).toMatchObject({ event: 'port', port: serverPort, outcome: 'opened' });
  });

  async function startServerJob(): Promise<{ job: string; port: number }> {
    const program = `require('net').createServer((client) => client.end('job')).listen(0, '127.0.0.1')`;
    const words = ['run', '--on', 'tower', '--background', '--', process.execPath, '-e', program];
    const job = (await desk.must(words, { cwd })).trim();
    await until('the port of the job is open', async () => (await openPorts()).length === 2);
    const port = (await openPorts()).find((one) => one.job === job)?.port ?? 0;
    expect(await answerAt(port)).toBe('job');
    return { job, port };
  }

  const acceptingNone = step(async () => {
    const byHand = await openedByHand();
    const { job, port } = await startServerJob();
    const shell = desk.start(['shell', 'tower', '--no-sync'], { cwd, input: 'pipe' });
    shell.child.stdin?.write('echo before\n');
    await until('the shell answers', () => shell.stdoutSoFar().includes('before'));

    await restartWith('accept = "none"');
    shell.child.stdin?.on('error', () => undefined).write('echo after\n');
    const answers = { byHand: await answerAt(byHand.port), ofJob: await answerAt(port) };
    await until('no port is open', async () => (await openPorts()).length === 0);

    const seen = {
      answers,
      shell: await shell.done,
      stateOfJob: (await desk.call('job', { job })).state,
      openedAgain: await desk.run(['ports', 'open', `tower:${serverPort}`]),
      entries: audited(),
    };
    await desk.must(['cancel', job]);
    return seen;
  });

  it('a node that stops taking jobs closes open ports and those of running jobs', async () => {
    const { byHand, ofJob } = (await acceptingNone()).answers;
    expect(byHand).not.toMatch(/hello|job/);
    expect(ofJob).not.toMatch(/hello|job/);
  });

  it('a node that stops taking jobs ends a shell', async () => {
    const { code, stdout } = (await acceptingNone()).shell;
    expect(code).not.toBe(0);
    expect(stdout.toString()).not.toContain('after');
  });

  it('a node that stops taking jobs lets a running job go on', async () => {
    expect((await acceptingNone()).stateOfJob).toBe('running');
  });

  it('a node that stops taking jobs refuses `ports open`', async () => {
    expect((await acceptingNone()).openedAgain.code).toBe(125);
  });

  it('the audit log names the setting for which a port was closed or refused', async () => {
    const { entries } = await acceptingNone();
    const outcome = expect.stringContaining('exec.accept');
    expect(entries).toContainEqual(
      expect.objectContaining({ event: 'port', port: serverPort, outcome }),
    );
    expect(entries.at(-1)).toMatchObject({
      event: 'refused',
      command: 'meshwork ports open',
      outcome,
    });
  });

  async function reopened(): Promise<number> {
    await restartWith('');
    await until('the port is open again', async () => (await openPorts()).length === 1);
    const port = (await openPorts())[0]?.port ?? 0;
    expect(await answerAt(port)).toBe('hello');
    return port;
  }

  for (const settings of ['deny = ["psql"]', 'mode = "off"']) {
    const answerWithSettings = step(async () => {
      const port = await reopened();
      await restartWith(settings);
      const answer = await answerAt(port);
      await until('no port is open', async () => (await openPorts()).length === 0);
      return answer;
    });

    it(`a node that restarts with ${settings} in [exec] closes a port of \`ports open\``, async () => {
      expect(await answerWithSettings()).not.toBe('hello');
    });
  }

  const answerAfterRevocation = step(async () => {
    const port = await reopened();
    await desk.must(['promote', 'tower']);
    await until('tower may revoke', async () => (await tower.run(['revoke', 'desk'])).code === 0);
    await until('its job has ended', () => audited().at(-1)?.['event'] === 'end');
    // Without a link, a connection waits for one, until its daemon ends.
    const answer = answerAt(port);
    await desk.down();
    return answer;
  });

  it('a node that revokes another closes the port that the other has opened by `ports open`', async () => {
    expect(await answerAfterRevocation()).not.toBe('hello');
  });
});
