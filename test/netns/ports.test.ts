/**
 * Ports of jobs between two machines that have their own networks, homes and disks.
 *
 * `node p.mjs ask PORT HOST COUNT` prints `0 bye` if it has reached `node p.mjs serve PORT`. It
 * ignores further words, which are there for meshwork to read.
 */
import {
  chmodSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { TUNNEL_WINDOW_BYTES } from '../../src/protocol/ports.ts';
import { ForeignPeer, type Machine } from '../fixtures/foreign-peer.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { lacks } from '../fixtures/needs.ts';
import { PATIENT, type RunOptions } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { sized } from '../fixtures/soak.ts';

const POSTGRES = existsSync('/usr/lib/postgresql')
  ? `/usr/lib/postgresql/${readdirSync('/usr/lib/postgresql')[0]}/bin`
  : null;

/**
 * How much a daemon may grow for all connections through ports, and how much of that may stay: see
 * docs/reference/limits.md.
 */
const PORTS_MIB_MAX = 400;
const KEPT_MIB_MAX = 150;
/** Megabytes through one connection, and the number of downloads of 10 MB each. */
const LONG_MB = sized(500, 10);
const DOWNLOADS = sized(100, 5);
/** Megabytes of a connection whose reader stops after the second one. */
const STALLED_MB = 30;
const STALLED_DOWNLOADS = 512;
const LOAD_MS_MAX = 150_000;

/** What `pump` says if these megabytes, and the three bytes of `bye`, have come back unchanged. */
const echoedWhole = (megabytes: number): string => `${megabytes * 1_000_000 + 3} same`;

describe('ports', () => {
  const peer = new ForeignPeer({
    hasLan: true,
    env: { ...PATIENT, MESHWORK_CLASSES_HEAVY: 'perl test.pl' },
  });
  let shared: string | undefined;
  const root = (): string =>
    (shared ??= peer.project({ 'p.mjs': readFileSync('test/fixtures/port-programs.mjs', 'utf8') }));
  const type = (line: string) => peer.type('desk', root(), line);
  const said = async (line: string): Promise<string> => (await type(line)).stdout.trim();
  const ports = async () => (await peer.node('desk').ask((api) => api.call('ports', {}))).ports;
  const opened = (port: number) =>
    until(`port ${port} is open`, async () => (await ports()).find((one) => one.port === port));

  /** Starts a line that runs until the test has ended. */
  function keep(
    line: string,
    {
      machine = 'desk' as Machine,
      cwd = root(),
      ...options
    }: RunOptions & { machine?: Machine } = {},
  ) {
    const running = peer.start(machine, cwd, `exec ${line}`, options);
    let errors = '';
    running.child.stderr?.on('data', (chunk: Buffer) => (errors += chunk.toString()));
    const stop = async (): Promise<void> => {
      running.child.kill('SIGINT');
      await running.done;
    };
    onTestFinished(stop);
    const says = (text: string) =>
      until(`${line} says ${text}`, () => `${running.stdoutSoFar()}${errors}`.includes(text));
    return { ...running, stop, says };
  }

  async function served(port: number, host = '127.0.0.1') {
    const server = keep(`meshwork run --on tower -- node p.mjs serve ${port} ${host}`);
    await server.says(`meshwork: localhost:${port} leads to tower; `);
    return server;
  }

  it.each(['127.0.0.1', '::1', '0.0.0.0', '::'])(
    'a server on %s comes here, for as long as it listens',
    async (host) => {
      const server = await served(5000, host);
      expect(await said('node p.mjs ask 5000 127.0.0.1; node p.mjs ask 5000 ::1')).toBe(
        '0 bye\n0 bye',
      );
      expect(await said(`node p.mjs ask 5000 ${peer.lan.host(0).address}`)).toBe('ECONNREFUSED');
      await server.stop();
      expect(await said('node p.mjs ask 5000')).toBe('ECONNREFUSED');
    },
  );

  it('a port closes when its server ends before its job, and comes back with the next one', async () => {
    const job = keep(
      `meshwork run --on tower -- 'for n in 1 2; do node p.mjs serve 5001 & read; kill $!; read; done'`,
      { input: 'pipe' },
    );
    await opened(5001);
    job.child.stdin?.write('\n');
    await expect.poll(ports).toEqual([]);
    job.child.stdin?.write('\n');
    await opened(5001);
    expect(await said('node p.mjs ask 5001')).toBe('0 bye');
  });

  it('of three servers there, only that of a job with ports comes here, at the next free port if its own is taken', async () => {
    await keep('node p.mjs serve 5002 ::1').says('listens');
    await keep(`node -e 'net.createServer().listen(5009, () => console.log("on"))'`, {
      machine: 'tower',
      cwd: '/',
    }).says('on');
    await keep('meshwork run --on tower --no-ports -- node p.mjs serve 5008').says('listens');
    const server = keep('meshwork run --on tower -- node p.mjs serve 5002');
    await server.says('localhost:5003 leads to tower, port 5002, since 5002 is taken here');
    expect(await said('node p.mjs ask 5003')).toBe('0 bye');
    expect(await ports()).toMatchObject([
      { port: 5003, port_there: 5002, node: 'tower', leads: 'there' },
    ]);
  });

  it(`a forwarded port carries 200 connections at once and ${LONG_MB} MB through one, while another one is not read`, async () => {
    await served(5010);
    const gate = join(peer.homes.desk, 'gate-slow');
    const slow = keep(`node p.mjs pump 5010 127.0.0.1 ${STALLED_MB}`, { env: { GATE: gate } });
    await slow.says('waits');
    const answers = Array.from({ length: 200 }, (_, at) => `${at} bye`);
    expect(await said('node p.mjs ask 5010 127.0.0.1 200')).toBe(answers.join('\n'));
    expect(await said(`node p.mjs pump 5010 127.0.0.1 ${LONG_MB}`)).toBe(echoedWhole(LONG_MB));
    writeFileSync(gate, '');
    await slow.says(echoedWhole(STALLED_MB));
  });

  it(`${DOWNLOADS} downloads, and ${STALLED_DOWNLOADS} stalled ones, take bounded memory that comes back`, async () => {
    // Else the system itself would buffer gigabytes for the stalled ones.
    const smallBuffers =
      'for way in r w; do echo 4096 65536 65536 > /proc/sys/net/ipv4/tcp_${way}mem; done';
    const { lan } = peer;
    for (const host of lan.hosts) {
      const usual = (
        await lan.execOk(host, [
          'cat',
          '/proc/sys/net/ipv4/tcp_rmem',
          '/proc/sys/net/ipv4/tcp_wmem',
        ])
      ).split('\n');
      const restore =
        'echo $1 > /proc/sys/net/ipv4/tcp_rmem; echo $2 > /proc/sys/net/ipv4/tcp_wmem';
      onTestFinished(
        async () => void (await lan.execOk(host, ['sh', '-c', restore, 'sh', ...usual])),
      );
      await lan.execOk(host, ['sh', '-c', smallBuffers]);
    }
    const mibOf = (machine: Machine): number =>
      Number(
        /VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${peer.node(machine).pid}/status`, 'utf8'))?.[1],
      ) / 1024;
    await keep('meshwork run --on tower -- node p.mjs files 5015 127.0.0.1 10', {
      timeoutMs: 2 * LOAD_MS_MAX,
    }).says('localhost:5015 leads to tower');
    const desk = mibOf('desk');
    const tower = mibOf('tower');
    const grownMib = (): number => Math.max(mibOf('desk') - desk, mibOf('tower') - tower);
    let peakMib = 0;
    const watch = setInterval(() => (peakMib = Math.max(peakMib, grownMib())), 100);
    onTestFinished(() => clearInterval(watch));

    const downloads = await keep(`node p.mjs download 5015 127.0.0.1 ${DOWNLOADS}`, {
      timeoutMs: LOAD_MS_MAX,
    }).done;
    expect(downloads.stdout.toString()).toBe(`${DOWNLOADS * 10_000_000}\n`);
    const receivedBefore = lan.receivedBytes(lan.host(0));
    const stalled = keep(`node p.mjs stall 5015 127.0.0.1 ${STALLED_DOWNLOADS}`, {
      input: 'pipe',
      timeoutMs: LOAD_MS_MAX,
    });
    await until('all have begun', () => stalled.stdoutSoFar().includes('stalls'), LOAD_MS_MAX);
    const received = (): number => lan.receivedBytes(lan.host(0)) - receivedBefore;
    await until(
      'all have used their credit',
      () => received() > STALLED_DOWNLOADS * 1.25 * TUNNEL_WINDOW_BYTES,
      LOAD_MS_MAX,
    );
    stalled.child.stdin?.end();
    await stalled.done;
    await until('the memory has come back', () => grownMib() < KEPT_MIB_MAX, LOAD_MS_MAX);
    expect(peakMib).toBeLessThan(PORTS_MIB_MAX);
  });

  it('a connection loses nothing when its link is lost and made anew', async () => {
    await served(5011);
    const gate = join(peer.homes.desk, 'gate-cut');
    const pump = keep(`node p.mjs pump 5011 127.0.0.1 ${STALLED_MB}`, { env: { GATE: gate } });
    await pump.says('waits');
    peer.lan.partition([peer.lan.host(1)]);
    onTestFinished(() => peer.lan.heal());
    writeFileSync(gate, '');
    const late = said('node p.mjs ask 5011');
    const log = join(peer.node('desk').home, 'daemon.log');
    await until('the link is given up', () => readFileSync(log, 'utf8').includes('nothing heard'));
    peer.lan.heal();
    await pump.says(echoedWhole(STALLED_MB));
    expect(await late).toBe('0 bye');
  });

  it('the port of a job in the background is listed and stays open, also after restarts, until `ports close` closes it', async () => {
    const job = await said('meshwork run --on tower --background -- node p.mjs serve 5012');
    onTestFinished(async () => void (await type(`meshwork cancel ${job}`)));
    await opened(5012);
    expect(await said('meshwork ports')).toMatch(
      /^PORT +LEADS TO +JOB +COMMAND\nlocalhost:5012 +tower:5012 +\w+ +node p.mjs serve 5012\n`meshwork ports close 5012.*` frees a port$/,
    );
    expect(await said('meshwork jobs')).toContain('is reached from desk at localhost:5012');
    for (const machine of ['desk', 'tower'] as const) {
      await peer.node(machine).crash();
      await peer.node(machine).up();
      await peer.linked();
      await expect.poll(() => said('node p.mjs ask 5012')).toBe('0 bye');
    }
    expect(await said('meshwork ports close http://localhost:5012/; node p.mjs ask 5012')).toBe(
      `closed localhost:5012 → tower:5012; job ${job} goes on\nECONNREFUSED`,
    );
    for (const { port, message } of [
      { port: '5012', message: 'is not open for a job' },
      { port: 'http', message: 'is no port' },
    ])
      expect(await type(`meshwork ports close ${port}`)).toMatchObject({
        code: 125,
        stderr: expect.stringContaining(message),
      });
  });

  it('`ports open` leads to a server that is no job, also after restarts, until it is closed', async () => {
    const serve = `node -e 'net.createServer((c) => c.end("hi")).listen(5020, "127.0.0.1", () => console.log("on"))'`;
    await keep(serve, { machine: 'tower', cwd: '/' }).says('on');
    const ask = (): Promise<string> =>
      said(
        `node -e 'net.connect(5020).on("error", (e) => console.log(e.code)).pipe(process.stdout)'`,
      );
    expect(await said('meshwork ports open tower:5020')).toMatch(
      /^localhost:5020 leads to tower; `meshwork ports close/,
    );
    expect(await ask()).toBe('hi');
    for (const machine of ['desk', 'tower'] as const) {
      await peer.node(machine).crash();
      await peer.node(machine).up();
      await peer.linked();
      await until('it leads there again', async () => (await ask()) === 'hi');
    }
    expect(await said('meshwork ports close 5020')).toBe('closed localhost:5020 → tower:5020');
    expect(await ask()).toBe('ECONNREFUSED');
  });

  it('an agent finds the ports in the result', async () => {
    const desk = peer.node('desk');
    const mcp = await McpSession.start(desk.home, root(), {}, desk.enterHost());
    onTestFinished(() => mcp.close());
    const { document } = await mcp.call('offload_to', {
      command: 'node p.mjs serve 5013',
      node_id: 'tower',
      background: true,
    });
    onTestFinished(async () => void (await type(`meshwork cancel ${document['job_id']}`)));
    await opened(5013);
    expect(
      (await mcp.call('job_output', { job_id: document['job_id'], wait_s: 0 })).document,
    ).toMatchObject({
      notices: [expect.stringContaining('localhost:5013 leads to tower; ')],
      ports: [{ port: 5013, port_there: 5013, node: 'tower', leads: 'there' }],
    });
  });

  it('a port that a variable names leads back here, and no other, while the job runs', async () => {
    for (const port of [6000, 6001]) await keep(`node p.mjs serve ${port}`).says('listens');
    const env = { API: 'http://localhost:6000/a' };
    expect(
      await peer.run(root(), 'make -v >/dev/null; node p.mjs ask 6000; node p.mjs ask 6001', '', {
        env,
      }),
    ).toMatchObject({
      executed_on: 'tower',
      stdout: '0 bye\nECONNREFUSED\n',
      notices: ['tower leads its localhost:6000 back to this machine while the command runs'],
    });
    expect(await peer.run(root(), 'API=localhost:6001 node p.mjs ask 6001 ::1')).toMatchObject({
      executed_on: 'tower',
      stdout: '0 bye\n',
    });
    expect((await peer.type('tower', '/', 'ss -Hltn')).stdout).not.toContain(':600');
    expect(
      await said(
        `API=localhost:6000 meshwork map --on tower -- node p.mjs ask 6000 127.0.0.1 ::: 1 1 1 1 1 1`,
      ),
    ).toBe('0 bye\n'.repeat(6).trim());
  });

  it('a port that leads back is announced before each command', async () => {
    await keep('node p.mjs serve 6010').says('listens');
    const env = { API: 'tcp://localhost:6010' };
    const notice =
      'meshwork: tower leads its localhost:6010 back to this machine while the command runs\n';
    for (const words of [
      'run --on tower -- echo ran',
      'run --on tower -- echo ran',
      'map --on tower -- echo ::: ran ran ran ran',
      'shell tower <<< "echo ran"',
    ]) {
      const line = `meshwork ${words} 2>&1`;
      expect((await peer.type('desk', root(), line, { env })).stdout).toMatch(
        new RegExp(`^${notice}(ran\n)+$`, 'm'),
      );
    }
    expect(
      (await peer.type('desk', root(), 'meshwork run --on tower --background -- true', { env }))
        .stderr,
    ).toContain('leads its localhost:6010 back to this machine');
  });

  it('a port that leads back lets only the account of the job in', async () => {
    await keep('node p.mjs serve 6010').says('listens');
    const env = { API: 'tcp://localhost:6010' };
    await keep(`meshwork run --on tower -- 'echo begun; sleep 600'`, { env }).says('begun');
    const asked = async (account: string, words: string): Promise<string> => {
      const line = `setpriv --reuid=${account} node --input-type=module - ask 6010 ${words}`;
      return (
        await peer.type('tower', '/', line, {
          input: readFileSync('test/fixtures/port-programs.mjs'),
        })
      ).stdout;
    };
    for (const host of ['127.0.0.1', '::1', '::ffff:127.0.0.1']) {
      expect(await asked('root', `${host} 50`)).toMatch(/^(\d+ bye\n){50}$/);
      expect(await asked('nobody', host)).toMatch(/^E(CONNRESET|PIPE)\n$/);
    }
  });

  it('a command stays here if the variable with its port is named like a secret, and so is not sent', async () => {
    await peer.node('desk').answer('skip');
    await keep('node p.mjs serve 6002').says('listens');
    const result = await peer.run(root(), 'node p.mjs ask 6002', '', {
      env: { DB_SECRET: 'postgres://localhost:6002/a' },
    });
    expect(result).toMatchObject({
      executed_on: 'desk',
      route: expect.stringContaining('`--env DB_SECRET` sends it'),
    });
  });

  it('a command that needs a port stays here under --no-ports', async () => {
    await keep('node p.mjs serve 6002').says('listens');
    const line = 'node p.mjs ask 6002';
    const options = { env: { DB: 'postgres://localhost:6002/a' } };
    expect(await peer.run(root(), line, '--no-ports', options)).toMatchObject({
      executed_on: 'desk',
      route: expect.stringContaining('DB names port 6002'),
    });
  });

  it('a command whose port is taken there stays here, or is told which server it reaches if it must go', async () => {
    await keep('node p.mjs serve 6002').says('listens');
    const line = 'node p.mjs ask 6002';
    const options = { env: { DB: 'postgres://localhost:6002/a' } };
    await keep(
      `node -e 'net.createServer((s) => s.end("own")).listen(6002, () => console.log("on"))'`,
      {
        machine: 'tower',
        cwd: '/',
      },
    ).says('on');
    expect(await peer.run(root(), line, '', options)).toMatchObject({
      executed_on: 'desk',
      stdout: '0 bye\n',
    });
    expect(await peer.run(root(), 'true', '--on tower', options)).toMatchObject({
      notices: [
        'tower has a server of its own at localhost:6002: the command will reach that server, not yours',
      ],
    });
  });

  it('an address in the words or in a sent file leads back, and none in a file that stays', async () => {
    await keep('node p.mjs serve 6010').says('listens');
    const program = { 'p.mjs': readFileSync('test/fixtures/port-programs.mjs', 'utf8') };
    const ask = 'make -v >/dev/null; node p.mjs ask 6010';
    const reached = { executed_on: 'tower', stdout: '0 bye\n' };
    const app = peer.project({
      ...program,
      '.gitignore': '.env\n',
      '.meshworkignore': 'own.json\n',
      'own.json': '"localhost:6010"',
      README: 'See http://localhost:6010/\n',
      'get.py': 'URL = "http://127.0.0.1:6010/"\n',
      Makefile: 'all:\ntest:\n\t@node p.mjs ask 6010 ::1 1 -h localhost -p 6010\n',
    });
    for (const line of [`${ask} ::1 1 http://localhost:6010/`, 'make test', `${ask} ::1 1 get.py`])
      expect(await peer.run(app, line), line).toMatchObject(reached);
    writeFileSync(join(app, '.env'), 'API=http://localhost:6010/\n');
    await peer.type('desk', app, 'meshwork secrets skip .env');
    expect(await peer.run(app, `${ask} ::1 1 .env`)).toMatchObject({
      executed_on: 'tower',
      stdout: 'ECONNREFUSED\n',
    });
    await peer.type('desk', app, 'meshwork secrets send .env');
    expect(await peer.run(app, ask)).toMatchObject(reached);
    const kept = { executed_on: 'desk', route: expect.stringContaining('.env names port 6010') };
    expect(await peer.run(app, ask, '--no-ports')).toMatchObject(kept);
    const other = peer.project({
      ...program,
      'config/db.yml': 'test:\n  host: localhost\n  port: 6010\n',
    });
    expect(await peer.run(other, ask)).toMatchObject(reached);
  });

  it("a command finds the server of the user's own job on its node", async () => {
    await served(6011);
    const env = { API: 'http://localhost:6011/' };
    const reached = { executed_on: 'tower', stdout: '0 bye\n', notices: [] };
    expect(await peer.run(root(), 'node p.mjs ask 6011', '--on tower', { env })).toMatchObject(
      reached,
    );
    expect(
      await peer.run(root(), 'make -v >/dev/null; node p.mjs ask 6011', '', { env }),
    ).toMatchObject(reached);
    expect(
      await peer.run(root(), 'node p.mjs ask 6011 127.0.0.1 1 localhost:6011', '--on tower'),
    ).toMatchObject(reached);
  });

  it('a command is told that it misses a server here whose port a job of the user has there', async () => {
    // The server that this machine has at that port is another one than the job's.
    await keep('node p.mjs serve 6012').says('listens');
    await keep('meshwork run --on tower -- node p.mjs serve 6012').says(
      'localhost:6013 leads to tower',
    );
    const missed = await peer.run(root(), 'true localhost:6012', '--on tower');
    expect(missed.notices).toEqual([expect.stringContaining('will reach that server, not yours')]);
  });

  it.skipIf(lacks('PostgreSQL'))('tests there use the PostgreSQL of this machine', async () => {
    const data = mkdtempSync(join(tmpdir(), 'mw-pg-'));
    onTestFinished(() => rmSync(data, { recursive: true }));
    chmodSync(data, 0o777);
    const asNobody = `setpriv --reuid=nobody --regid=nogroup --clear-groups ${POSTGRES}`;
    expect(
      await peer.type('desk', data, `${asNobody}/initdb -N -A trust -U app -D db`),
    ).toMatchObject({ code: 0 });
    await keep(`${asNobody}/postgres -D db -k ''`, { cwd: data }).says(
      'ready to accept connections',
    );
    const env = { DATABASE_URL: 'postgres://app@localhost:5432/postgres' };
    // A recipe that called psql itself would keep the command here.
    const app = peer.project({
      Makefile: 'test:\n\t@perl test.pl\n',
      'test.pl': `exec 'psql', '-qtA', $ENV{DATABASE_URL}, '-c', 'create table t as select 42; table t';`,
    });
    expect(await peer.run(app, 'make test', '--auto', { env })).toMatchObject({
      executed_on: 'tower',
      stdout: '42\n',
    });
    expect(
      (await peer.type('desk', app, `psql -tA $DATABASE_URL -c 'table t'`, { env })).stdout,
    ).toBe('42\n');
  });
});
