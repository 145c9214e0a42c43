/**
 * What a command is told when a port of localhost is not what it expects. Each machine has a
 * network of its own.
 */
import { readFileSync } from 'node:fs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ForeignPeer } from '../fixtures/foreign-peer.ts';
import type { RunOptions } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';

const peer = new ForeignPeer({ hasLan: true });
const FILES = {
  'p.mjs': readFileSync('test/fixtures/port-programs.mjs', 'utf8'),
  'listen.cjs': "require('net').createServer().listen(Number(process.env.PORT), '127.0.0.1');",
  Makefile: 'test:\n\tnode p.mjs serve 5020\n',
  // Python's complaint names no port.
  'vague.sh': 'echo "OSError: [Errno 98] Address already in use" >&2; exit 1',
};
let shared: string | undefined;
const root = (): string => (shared ??= peer.project(FILES));

/** Starts a line that runs until the test has ended. */
function keep(line: string, options: RunOptions = {}) {
  const running = peer.start('desk', root(), `exec ${line} 2>&1`, options);
  onTestFinished(async () => {
    running.child.kill('SIGINT');
    await running.done;
  });
  const says = (text: string) =>
    until(`${line} says ${text}`, () => running.stdoutSoFar().includes(text));
  return { ...running, says };
}

/** @returns the short id of the job for which the port is held */
async function holderOf(port: number): Promise<string> {
  const listed = async () => (await peer.node('desk').ask((api) => api.call('ports', {}))).ports;
  const { job } = await until(`port ${port} is open`, async () =>
    (await listed()).find((one) => one.port === port),
  );
  return job.slice(0, 14);
}

const noticesHere = async (line: string): Promise<readonly string[]> =>
  (await peer.run(root(), line, '--local')).notices;

describe('a port that is held for another job', () => {
  it('a port that is held for another job is named with that job when a command fails on it here, and after no other failure', async () => {
    keep('meshwork run --on tower -- node p.mjs serve 5000');
    const taken = `port 5000 is taken here: it leads to tower for job ${await holderOf(5000)} (\`node p.mjs serve 5000\`); \`meshwork ports close 5000`;
    for (const line of ['PORT=$((4999 + 1)) node listen.cjs', 'sh vague.sh'])
      expect(await noticesHere(line), line).toEqual([expect.stringContaining(taken)]);
    const inBackground = 'meshwork wait $(meshwork run --local --background -- sh vague.sh)';
    expect((await peer.type('desk', root(), inBackground)).stderr).toContain(taken);

    await keep('node p.mjs serve 5001').says('listens');
    for (const line of [
      'exit 1',
      'sh vague.sh || true',
      'PORT=5001 node listen.cjs',
      'false http://localhost:5000/',
    ])
      expect(await noticesHere(line), line).toEqual([]);
  });

  it('a port that is held for another job is named to the user of the node from which it leads back', async () => {
    await keep('node p.mjs serve 5010').says('listens');
    keep('meshwork run --on tower -- sleep 600', { env: { API: 'http://localhost:5010' } });
    const job = await holderOf(5010);
    const listen = ['node', '-e', 'net.createServer().listen(5010, "127.0.0.1")'];
    const { stderr } = await peer
      .node('tower')
      .run(['run', '--local', '--', ...listen], { cwd: '/' });
    expect(stderr.toString()).toContain(
      `port 5010 is taken here: it leads to desk for job ${job}; it is free when`,
    );
  });
});

describe('a port that a job of another node holds', () => {
  /** @returns the short id of the job of desk that leads this port of tower back */
  async function leadBack(port: number): Promise<string> {
    await keep(`node p.mjs serve ${port}`).says('listens');
    keep('meshwork run --on tower -- sleep 600', { env: { API: `http://localhost:${port}` } });
    return holderOf(port);
  }

  it('`ports` lists a port that a job of another node holds, with that node and job', async () => {
    const job = await leadBack(5030);
    expect(await peer.node('tower').must(['ports'])).toMatch(
      new RegExp(`jobs of other nodes hold.*\\n.*\\nlocalhost:5030 +desk:5030 +${job}`),
    );
  });

  it('`ports --json` has a port that a job of another node holds apart from its own', async () => {
    const job = await leadBack(5031);
    expect(await peer.node('tower').json(['ports'])).toEqual({
      ports: [],
      held_by_others: [
        {
          port: 5031,
          node: 'desk',
          node_id: peer.node('desk').id,
          job: expect.stringContaining(job),
        },
      ],
    });
  });

  it('`ports close` names the job of another node that holds the port', async () => {
    const job = await leadBack(5032);
    const { stderr } = await peer.node('tower').run(['ports', 'close', '5032']);
    expect(stderr.toString()).toContain(`port 5032 is held by job ${job} of desk`);
  });
});

it('a check that meshwork has sent away leaves its port here to the same check of another work tree', async () => {
  keep('meshwork run -- make test');
  const connect = 'node -e "net.connect(5020, \'127.0.0.1\', () => process.exit())"';
  await until(
    'the check listens there',
    async () => (await peer.type('tower', '/', connect)).code === 0,
  );
  // The node reports the ports of all jobs at once, so it has reported the check's by now.
  keep('meshwork run --on tower -- node p.mjs serve 5021');
  await holderOf(5021);

  const listen = 'node -e "net.createServer().listen(5020, () => process.exit())"';
  expect(await peer.type('desk', root(), listen)).toMatchObject({ code: 0 });
});

describe('a server that comes up here only after a command has started elsewhere', () => {
  const missed = (port: number, by: string): string =>
    `the command on tower misses your server at localhost:${port}, which ${by} names: it came up only after`;

  it('a server that comes up here only after a command has started elsewhere is named while the command waits for it, and is reached when the command is run again', async () => {
    const env = { API: 'http://localhost:6000' };
    const waiting = keep("meshwork run --on tower -- 'echo begun; sleep 600'", { env });
    await waiting.says('begun');
    await keep('node p.mjs serve 6000').says('listens');
    await waiting.says(missed(6000, 'API'));
    expect((await peer.run(root(), 'node p.mjs ask 6000', '--on tower', { env })).stdout).toBe(
      '0 bye\n',
    );
  });

  it.each([
    {
      place: 'a variable',
      port: 6001,
      by: 'PGHOST',
      line: "PGHOST=localhost PGPORT=6001 meshwork run --on tower -- 'echo begun; read; false'",
    },
    {
      place: 'its words',
      port: 6002,
      by: 'false',
      line: "meshwork run --on tower --no-sync --cwd / -- 'echo begun; read; false localhost:6002'",
    },
  ])(
    'a server that comes up here only after a command has started elsewhere is named once if the command fails at once, and has the port in $place',
    async ({ port, by, line }) => {
      const job = keep(`env ${line}`, { input: 'pipe' });
      await job.says('begun');
      await keep(`node p.mjs serve ${port}`).says('listens');
      job.child.stdin?.end('\n');
      const said = (await job.done).stdout.toString();
      const timesNamed = said.split(missed(port, by)).length - 1;
      expect(timesNamed).toBe(1);
    },
  );

  it("a server that comes up here only after a command has started elsewhere is not mistaken for the command's own server, whose port has come here", async () => {
    const line = "meshwork run --on tower -- 'node p.mjs serve 6010 & read; false'";
    const job = keep(line, { input: 'pipe', env: { BASE_URL: 'http://localhost:6010' } });
    await job.says('localhost:6010 leads to tower');
    job.child.stdin?.end('\n');
    expect((await job.done).stdout.toString()).not.toContain('misses your server');
  });
});
