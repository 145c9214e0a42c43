/**
 * The commands that name a node as ssh, scp and docker do. The other node has a disk of its own.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { CLI, sleepWords, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { secluded } from '../fixtures/same-line.ts';
import { drawBytes } from '../fixtures/seed.ts';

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

it('meshwork alone shows ten commands, and ssh and exec lead to ours', async () => {
  const { err } = await said();
  expect(err.match(/^ {2}\w+/gm)).toHaveLength(10);
  expect(err).toContain('meshwork --help');
  expect(await said('help')).toMatchObject({ code: 0, err: '' });
  expect((await said('ssh', 'tower')).err).toContain('`meshwork shell NODE`');
  expect((await said('exec', 'tower', 'ls')).err).toContain('`meshwork run --on NODE -- COMMAND`');
});

it('run --on all runs in the home of a node that lacks the folder, and says so', async () => {
  const { code, out, err } = await said('run', '--on', 'all', '--', 'pwd; echo "$HOME"');
  const [, atDesk, , , atTower, home = ''] = out.split('\n');
  expect([code, atDesk, atTower]).toEqual([0, cwd, home]);
  expect(err).toContain('is missing on tower: the command runs in the home folder there');
  expect((await said('run', '--on', 'all', '--cwd', cwd, '--', 'true')).err).toContain(
    '[cwd_missing]',
  );
});

it('status and jobs show one node, a job waits for none that takes no slot, and kill ends jobs', async () => {
  const start = async (...words: string[]): Promise<string> =>
    (await said('run', '--background', '--cwd', '/', '--on', ...words)).out.trim();
  const jobs = [
    await start('tower', 'tail', '-f', '/etc/passwd'),
    await start('tower', sleepWords()),
  ];
  const listed = async (node: string) =>
    (
      JSON.parse((await said('jobs', '--json', '--on', node)).out) as {
        jobs: { job_id: string; state: string; waits_for?: string[] }[];
      }
    ).jobs;
  await until(
    'both run',
    async () => (await listed('tower')).filter(({ state }) => state === 'running').length === 2,
  );
  const waiting = await start('tower', sleepWords());
  await expect
    .poll(async () => (await listed('tower')).find((one) => one.job_id === waiting)?.waits_for)
    .toEqual([jobs[1]]);
  expect((await listed('desk')).filter(({ state }) => state !== 'finished')).toEqual([]);
  expect(JSON.parse((await said('status', '--json', 'TOWER')).out)).toMatchObject({
    nodes: [{ name: 'tower' }],
  });
  expect((await said('status', 'towr')).err).toContain('did you mean tower?');
  expect((await said('cp', 'tower:/etc/passwd', 'without-a-slot')).code).toBe(0);
  expect((await said('logs')).out).not.toContain('root:');
  for (const job of [waiting, ...jobs])
    expect((await said('kill', job)).out).toContain('cancelled');
});

it('cp keeps bytes, modes and links both ways, and keeps what it replaces', async () => {
  const bytes = drawBytes(3_000_000);
  await here(`mkdir -p d/empty d/locked back; echo x > d/locked/.x; echo y > 'd/-a \\n*'; ln -s nowhere d/link
    chmod 751 d; chmod 555 d/locked; chmod 600 d/-a*`);
  onTestFinished(async () => void (await here('chmod -R u+w .')));
  writeFileSync(join(cwd, 'd/big'), bytes, { mode: 0o755 });
  const there = `/tmp/cp-${randomBytes(6).toString('hex')}`;
  onTestFinished(
    async () =>
      void (await said(
        'run',
        '--on',
        'tower',
        '--cwd',
        '/',
        `chmod -R u+w ${there}; rm -r ${there}`,
      )),
  );
  expect(await said('cp', '-r', 'd', `tower:${there}`)).toEqual({ code: 0, out: '', err: '' });
  expect((await said('cp', `tower:${there}`, 'back/d')).code).toBe(0);
  const list = (folder: string): Promise<string> =>
    here(`cd ${folder} && find . -printf '%p %y %m %l\\n' | sort`);
  expect(await list('back/d')).toBe(await list('d'));
  expect(readFileSync(join(cwd, 'back/d/big')).equals(bytes)).toBe(true);

  await here('echo mine > back/d/big; echo only > back/d/only');
  expect((await said('cp', `tower:${there}/.`, 'back/d')).err).toBe(
    'meshwork: what was at ./back/d/big is kept as ./back/d/big.~1~\n',
  );
  expect(await here('cat back/d/big.~1~ back/d/only; ls -A back')).toBe('mine\nonly\nd\n');
  expect((await said('cp', 'd/-a \\n*', `tower:${there}/big`)).err).toContain(
    `on tower: what was at ${there}/big is kept as`,
  );
  expect((await said('cp', `tower:${there}/big`, `tower:${there}/big.~1~`, 'back')).code).toBe(0);
  expect(await here('cat back/big; cmp back/big.~1~ d/big && echo same')).toBe('y\nsame\n');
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
  const line = `mkdir cut; cd cut; echo new > a; echo old > b; ${script} send ./a | ${script} receive ./b a token; echo $?; cat b; ls -A`;
  expect(await here(line)).toBe('1\nold\na\nb\n');
});

it('ports open leads a port to a server that is no job, refuses a taken one, and ends its job when closed', async () => {
  const server = createServer((client) => client.end('hello')).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  expect(await said('ports', 'open', `tower:${port}`, `${port}`)).toMatchObject({
    code: 125,
    err: expect.stringContaining(`${port} is taken here`),
  });
  expect((await said('ports', 'open', 'tower')).err).toContain('give NODE:PORT');
  const [, local = ''] =
    /^localhost:(\d+) leads to tower/.exec((await said('ports', 'open', `tower:${port}`)).out) ??
    [];
  expect(await text(connect(Number(local), '127.0.0.1'))).toBe('hello');
  expect((await said('ports')).out).toMatch(
    /ports open tower:\d+\n`meshwork ports close \d+.*` frees a port/,
  );
  expect((await said('ports', 'close', local)).out).toBe(
    `closed localhost:${local} → tower:${port}\n`,
  );
  await until('its jobs have ended', async () => !(await said('jobs')).out.includes('running'));
});

// This test ends the daemon, so it is the last one.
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
});
