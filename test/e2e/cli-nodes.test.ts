/**
 * The commands that name a node as ssh, scp and docker do. The other node has a disk of its own.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { CLI, sleepWords, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { secluded } from '../fixtures/same-line.ts';
import { drawBytes } from '../fixtures/seed.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

let mesh: TestMesh;
let cwd: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower'], {
    launcherOf: secluded('tower'),
    upFlags: { tower: ['--slots', '1'] },
  });
  cwd = mesh.folder('ground');
});
afterAll(() => mesh.stop());

async function said(...args: readonly string[]) {
  const { code, stdout, stderr } = await mesh.node('desk').run(args, { cwd });
  return { code, out: stdout.toString(), err: stderr.toString() };
}
const here = async (line: string): Promise<string> =>
  (await startProgram('sh', ['-c', line], { cwd }).done).stdout.toString();

it('meshwork alone shows eleven commands, and how to see all', async () => {
  const { err } = await said();
  expect(err.match(/^ {2}\w+/gm)).toHaveLength(11);
  expect(err).toContain('meshwork --help');
});

it('`meshwork help` succeeds', async () => {
  expect(await said('help')).toMatchObject({ code: 0, err: '' });
});

it('`meshwork ssh` leads to `shell`', async () => {
  expect((await said('ssh', 'tower')).err).toContain('`meshwork shell NODE`');
});

it('`meshwork exec` leads to `run --on`', async () => {
  expect((await said('exec', 'tower', 'ls')).err).toContain('`meshwork run --on NODE -- COMMAND`');
});

it('run --on all runs in the home of a node that lacks the folder, and says so', async () => {
  const { code, out, err } = await said('run', '--on', 'all', '--', 'pwd; echo "$HOME"');
  // Each node has three lines: its heading, the folder, and the home.
  const [, atDesk, , , atTower, home = ''] = out.split('\n');
  expect({ code, atDesk, atTower }).toEqual({ code: 0, atDesk: cwd, atTower: home });
  expect(err).toContain('is missing on tower: the command runs in the home folder there');
});

it('run --on all is refused by a node that lacks the folder of --cwd', async () => {
  expect((await said('run', '--on', 'all', '--cwd', cwd, '--', 'true')).err).toContain(
    '[cwd_missing]',
  );
});

describe('a node whose only slot is taken', () => {
  const startOnTower = async (...words: string[]): Promise<string> =>
    (await said('run', '--background', '--cwd', '/', '--on', 'tower', ...words)).out.trim();

  interface Listed {
    readonly job_id: string;
    readonly state: string;
    readonly waits_for?: readonly string[];
  }
  const jobsOn = async (node: string): Promise<Listed[]> =>
    (JSON.parse((await said('jobs', '--json', '--on', node)).out) as { jobs: Listed[] }).jobs;

  const withSlotTaken = sharedRun(async () => {
    const watcher = await startOnTower('tail', '-f', '/etc/passwd');
    const holder = await startOnTower(sleepWords());
    await until(
      'both run',
      async () => (await jobsOn('tower')).filter(({ state }) => state === 'running').length === 2,
    );
    const waiting = await startOnTower(sleepWords());
    const waitsFor = await until('the third job says what it waits for', async () => {
      const jobs = (await jobsOn('tower')).find(({ job_id }) => job_id === waiting)?.waits_for;
      return jobs?.includes(holder) === true ? jobs : null;
    });

    const jobsOnDesk = await jobsOn('desk');
    const copied = await said('cp', 'tower:/etc/passwd', 'without-a-slot');
    const logsAfterCopy = await said('logs');

    const killed = [];
    for (const job of [waiting, watcher, holder]) killed.push(await said('kill', job));
    return { holder, waitsFor, jobsOnDesk, copied, logsAfterCopy, killed };
  });

  it('a queued job waits for the job with the slot, and for none that takes no slot', async () => {
    const { waitsFor, holder } = await withSlotTaken();
    expect(waitsFor).toEqual([holder]);
  });

  it('`jobs --on` leaves out the jobs that run on other nodes', async () => {
    const { jobsOnDesk } = await withSlotTaken();
    expect(jobsOnDesk.filter(({ state }) => state !== 'finished')).toEqual([]);
  });

  it('cp needs no free slot', async () => {
    const { copied } = await withSlotTaken();
    expect(copied.code).toBe(0);
  });

  it('`logs` without an id does not show what cp has copied', async () => {
    const { logsAfterCopy } = await withSlotTaken();
    expect(logsAfterCopy.out).not.toContain('root:');
  });

  it('`kill` cancels a job, whether it waits or runs', async () => {
    const { killed } = await withSlotTaken();
    for (const { out } of killed) expect(out).toContain('cancelled');
  });
});

it('`status NODE` shows that node alone, in any case of letters', async () => {
  expect(JSON.parse((await said('status', '--json', 'TOWER')).out)).toMatchObject({
    nodes: [{ name: 'tower' }],
  });
});

it('`status --short --json` prints the JSON of `status`', async () => {
  expect(JSON.parse((await said('status', '--short', '--json')).out)).toHaveProperty('mesh_id');
});

it('`status` suggests a node for a mistyped name', async () => {
  expect((await said('status', 'towr')).err).toContain('did you mean tower?');
});

describe('cp of a folder to another node and back', () => {
  const listingOf = (folder: string): Promise<string> =>
    here(`cd ${folder} && find . -printf '%p %y %m %l\\n' | sort`);

  async function copyThereAndBack(there: string, bytes: Uint8Array) {
    const sent = await said('cp', '-r', 'd', `tower:${there}`);
    const fetched = await said('cp', `tower:${there}`, 'back/d');
    const listings = { copy: await listingOf('back/d'), original: await listingOf('d') };
    const hasSameBytes = readFileSync(join(cwd, 'back/d/big')).equals(bytes);
    return { sent, fetched, listings, hasSameBytes };
  }

  async function replaceHere(there: string) {
    await here('echo mine > back/d/big; echo only > back/d/only');
    const { err } = await said('cp', `tower:${there}/.`, 'back/d');
    return { err, left: await here('cat back/d/big.~1~ back/d/only; ls -A back') };
  }

  async function replaceThere(there: string) {
    const { err } = await said('cp', 'd/-a \\n*', `tower:${there}/big`);
    const fetched = await said('cp', `tower:${there}/big`, `tower:${there}/big.~1~`, 'back');
    return { err, fetched, left: await here('cat back/big; cmp back/big.~1~ d/big && echo same') };
  }

  const copies = sharedRun(async () => {
    const bytes = drawBytes(3_000_000);
    await here(`mkdir -p d/empty d/locked back; echo x > d/locked/.x; echo y > 'd/-a \\n*'; ln -s nowhere d/link
    chmod 751 d; chmod 555 d/locked; chmod 600 d/-a*`);
    onTestFinished(async () => void (await here('chmod -R u+w .')));
    writeFileSync(join(cwd, 'd/big'), bytes, { mode: 0o755 });
    const there = `/tmp/cp-${randomBytes(6).toString('hex')}`;
    const remove = `chmod -R u+w ${there}; rm -r ${there}`;
    onTestFinished(async () => void (await said('run', '--on', 'tower', '--cwd', '/', remove)));

    const roundTrip = await copyThereAndBack(there, bytes);
    const replacedHere = await replaceHere(there);
    const replacedThere = await replaceThere(there);
    return { there, roundTrip, replacedHere, replacedThere };
  });

  it('cp keeps bytes, modes and links both ways', async () => {
    const { sent, fetched, listings, hasSameBytes } = (await copies()).roundTrip;
    expect(sent).toEqual({ code: 0, out: '', err: '' });
    expect(fetched.code).toBe(0);
    expect(listings.copy).toBe(listings.original);
    expect(hasSameBytes).toBe(true);
  });

  it('cp keeps a backup of a file that it replaces here', async () => {
    expect((await copies()).replacedHere).toEqual({
      err: 'meshwork: what was at ./back/d/big is kept as ./back/d/big.~1~\n',
      left: 'mine\nonly\nd\n',
    });
  });

  it('cp keeps a backup of a file that it replaces on the other node', async () => {
    const { there, replacedThere } = await copies();
    expect(replacedThere).toMatchObject({
      err: expect.stringContaining(`on tower: what was at ${there}/big is kept as`),
      fetched: { code: 0 },
      left: 'y\nsame\n',
    });
  });
});

it.each([
  [['tower:no-such', 'kept'], 'on tower: ./no-such: no such file'],
  [['no-such', 'tower:'], 'no such file'],
  [['tower:/etc/passwd', 'no-such/'], 'no such folder'],
  [['kept', 'tower:/no/such'], 'on tower: /no: no such folder'],
  [['kept', 'other'], 'write NODE:PATH'],
])('cp %j fails, and changes nothing', async (paths, why) => {
  const before = await here('echo kept > kept; ls -A');
  expect(await said('cp', ...paths)).toEqual({
    code: 125,
    out: '',
    err: expect.stringContaining(why),
  });
  expect(await here('cat kept; ls -A')).toBe(`kept\n${before}`);
});

it('cp goes on after a source that fails, and says so', async () => {
  await here('mkdir rest');
  expect(await said('cp', 'tower:no-such', 'tower:/etc/passwd', 'rest')).toMatchObject({
    code: 125,
    err: expect.stringMatching(/no-such: no such file or folder; the other sources were copied/),
  });
  expect(await here('ls -A rest')).toBe('passwd\n');
});

it('the receiver of cp places nothing of a whole archive whose token has not come', async () => {
  const script = `sh '${join(process.cwd(), 'src/commands/rules/copy.sh')}'`;
  const prepare = 'mkdir cut; cd cut; echo new > a; echo old > b';
  // The token is added by `meshwork cp`, not by `send`.
  const sendWithoutToken = `${script} send ./a`;
  const sourceName = 'a';
  const awaitedToken = 'token';
  const receive = `${script} receive ./b ${sourceName} ${awaitedToken}`;

  const line = `${prepare}; ${sendWithoutToken} | ${receive}; echo $?; cat b; ls -A`;
  const exitCode = '1\n';
  const textOfTarget = 'old\n';
  const names = 'a\nb\n';
  expect(await here(line)).toBe(exitCode + textOfTarget + names);
});

describe('ports open', () => {
  /** @returns the port of a server that says hello until the test ends */
  async function startServer(): Promise<number> {
    const server = createServer((client) => client.end('hello')).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    return (server.address() as AddressInfo).port;
  }

  it('`ports open` refuses a port that is taken here', async () => {
    const port = await startServer();
    expect(await said('ports', 'open', `tower:${port}`, `${port}`)).toMatchObject({
      code: 125,
      err: expect.stringContaining(`${port} is taken here`),
    });
  });

  it('`ports open` asks for a port if it gets only a node', async () => {
    expect((await said('ports', 'open', 'tower')).err).toContain('give NODE:PORT');
  });

  const openedAndClosed = sharedRun(async () => {
    const port = await startServer();
    const opened = await said('ports', 'open', `tower:${port}`);
    const [, local = ''] = /^localhost:(\d+) leads to tower/.exec(opened.out) ?? [];
    const answer = await text(connect(Number(local), '127.0.0.1'));
    const listed = await said('ports');
    const closed = await said('ports', 'close', local);
    return { port, local, answer, listed, closed };
  });

  it('`ports open` leads a port to a server that is no job', async () => {
    const { answer } = await openedAndClosed();
    expect(answer).toBe('hello');
  });

  it('`ports` lists an open port, and says how to close it', async () => {
    const { listed } = await openedAndClosed();
    expect(listed.out).toMatch(/ports open tower:\d+\n`meshwork ports close \d+.*` frees a port/);
  });

  it('`ports close` ends the job of an open port', async () => {
    const { port, local, closed } = await openedAndClosed();
    expect(closed.out).toBe(`closed localhost:${local} → tower:${port}\n`);
    await until('its jobs have ended', async () => !(await said('jobs')).out.includes('running'));
  });
});

it('down --drain names the open port that it waits for', async () => {
  await said('ports', 'open', 'tower:9');
  const env = { MESHWORK_HOME: mesh.node('desk').home };
  const down = startProgram('sh', ['-c', `'${process.execPath}' '${CLI}' down --drain 2>&1`], {
    cwd,
    env,
  });
  const advice = /waits for `ports open tower:9`, .* `meshwork cancel (\w+)/;
  await until('it names the job', () => advice.test(down.stdoutSoFar().toString()));
  await said('cancel', advice.exec(down.stdoutSoFar().toString())?.[1] ?? '');
  expect((await down.done).code).toBe(0);

  await mesh.node('desk').gone();
  await mesh.node('desk').begin();
  await mesh.linked();
});
