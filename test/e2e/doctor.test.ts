import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import {
  CLI,
  type Ran,
  run,
  start,
  startProgram,
  TestMesh,
  type TestNode,
  type RunOptions,
} from '../fixtures/nodes.ts';
import { stepsInOrder } from '../fixtures/shared-run.ts';
import { alsoForDaemon } from '../fixtures/daemon-options.ts';
import { until } from '../fixtures/until.ts';
import { lacks } from '../fixtures/needs.ts';
import { ownPort } from '../fixtures/own-port.ts';

interface Check {
  readonly name: string;
  readonly node: string;
  readonly ok: boolean;
  readonly found: string;
  readonly remedy: string | null;
}

/** An hour ahead, in the daemon and in every command of that node. */
const AHEAD = '--import=data:text/javascript,const%20now=Date.now;Date.now=()=>now()+3600000';

let mesh: TestMesh;
let desk: TestNode;
let laptop: TestNode;
/** The one with faults of its own. */
let attic: TestNode;
let closedPort: number;
/** A copy of the program, which laptop's daemon is started from. */
const copy = mkdtempSync(join(tmpdir(), 'mw-copy-'));
const installed = join(copy, 'dist', 'cli.js');

beforeAll(async () => {
  cpSync(dirname(CLI), dirname(installed), { recursive: true });
  symlinkSync(resolve('node_modules'), join(copy, 'node_modules'));
  closedPort = await ownPort();
  mesh = await TestMesh.start(['desk', 'laptop', 'attic'], {
    pair: false,
    upFlags: { attic: ['--slots', '1', '--peer', `127.0.0.1:${closedPort}`] },
    env: { attic: { NODE_OPTIONS: alsoForDaemon(AHEAD) } },
    builds: { laptop: installed },
    launcher: { attic: ['sh', '-c', 'ulimit -n 400; exec "$@"', 'sh'] },
  });
  desk = mesh.node('desk');
  laptop = mesh.node('laptop');
  attic = mesh.node('attic');
});
afterAll(async () => {
  await mesh?.stop();
  rmSync(copy, { recursive: true, force: true });
});

function read({ code, stdout, stderr }: Ran): {
  readonly code: number | null;
  readonly checks: readonly Check[];
} {
  if (code !== 0 && code !== 1) throw new Error(`doctor ended with ${code}: ${stderr}`);
  const { ok, checks } = JSON.parse(stdout.toString()) as { ok: boolean; checks: readonly Check[] };
  expect({ ok, code }).toEqual({ ok: checks.every((check) => check.ok), code: ok ? 0 : 1 });
  return { code, checks };
}

/** What `doctor` says is wrong, as `node: check: what was found → remedy`. */
async function faults(node: TestNode, options: RunOptions = {}): Promise<string[]> {
  const { checks } = read(await node.run(['--json', 'doctor'], options));
  return checks.flatMap((one) =>
    one.ok ? [] : [`${one.node}: ${one.name}: ${one.found} → ${one.remedy}`],
  );
}

/** A home directory whose login shell runs these lines. */
function homeWith(name: string, profile: string): string {
  const home = mesh.folder(name);
  for (const file of ['.profile', '.zprofile']) writeFileSync(join(home, file), `${profile}\n`);
  return home;
}

const like = (pattern: RegExp): string => expect.stringMatching(pattern) as string;

const seesTwoNodes = (node: TestNode) =>
  node.sees(
    'the other node',
    ({ nodes }) => nodes.filter(({ reachable }) => reachable).length === 2,
  );

const step = stepsInOrder();

const withAttic = step(async () => {
  await attic.must(['join', '-'], { input: await desk.token() });
  await seesTwoNodes(desk);
  return {
    checksAtDesk: read(await desk.run(['--json', 'doctor'])).checks,
    checksAtAttic: read(await attic.run(['--json', 'doctor'])).checks,
    faultsAtDesk: await faults(desk),
    faultsAtAttic: await faults(attic),
  };
});

test('in a mesh of several another admin is advised, which is no fault', async () => {
  const { checksAtDesk } = await withAttic();
  expect(checksAtDesk.find(({ name }) => name === 'admins')).toMatchObject({
    ok: true,
    remedy: like(/^meshwork promote NODE/),
  });
});

test('`doctor` says on each of two nodes that the clock of the other differs', async () => {
  const { faultsAtDesk, faultsAtAttic } = await withAttic();
  expect(faultsAtDesk).toContainEqual(
    like(/^attic: clock: is (1 h|59 min .*) ahead of this machine's.* → sudo /),
  );
  expect(faultsAtAttic).toContainEqual(like(/^desk: clock: .*behind this machine's/));
});

test('`doctor` names limits that are too low', async () => {
  expect((await withAttic()).faultsAtAttic).toContainEqual(
    like(
      /^attic: limits: let the daemon open 400 files, 1024 are needed.* → ulimit -n \d+ && meshwork restart --home /,
    ),
  );
});

test('`doctor` names an address of --peer at which nobody listens', async () => {
  const { checksAtAttic } = await withAttic();
  expect(checksAtAttic.find(({ name }) => name === 'peer address')).toMatchObject({
    ok: true,
    found: like(new RegExp(`^127.0.0.1:${closedPort}, given by --peer.*nobody listens`)),
    remedy: like(new RegExp(`^meshwork restart --no-peer 127.0.0.1:${closedPort}`)),
  });
});

/** From here on `desk` and `laptop` are a mesh without faults. A test that makes one there mends it. */
const withAtticRevoked = step(async () => {
  await laptop.must(['join', '-'], { input: await desk.token(['--admin']) });
  await desk.must(['revoke', 'attic']);
  await until('the revoked node finds out', async () =>
    (await faults(attic)).some((one) => /was revoked/.test(one)),
  );
  const faultsAtAttic = await faults(attic);

  await seesTwoNodes(laptop);
  return { faultsAtAttic, faultsAtDesk: await faults(desk), shown: await desk.run(['doctor']) };
});

test('`doctor` tells a revoked node that it was revoked', async () => {
  expect((await withAtticRevoked()).faultsAtAttic).toContainEqual(
    like(/^desk: link: no link.* says that this node was revoked.* → meshwork leave --home /),
  );
});

test('`doctor` finds a mesh well without its revoked node', async () => {
  const { faultsAtDesk, shown } = await withAtticRevoked();
  expect(faultsAtDesk).toEqual([]);
  expect(shown.code).toBe(0);
  expect(shown.stdout.toString()).toMatch(
    /^desk\n {2}Node\.js .*\n\nlaptop\n {2}link .*\n\nAll is well\.\n$/s,
  );
});

test('`doctor` says of a peer without a service what ends it, which is no fault', async () => {
  await withAtticRevoked();
  expect(read(await desk.run(['--json', 'doctor'])).checks).toContainEqual({
    name: 'service',
    node: 'laptop',
    ok: true,
    found: like(/^none: a reboot ends the node.*`meshwork service install`/),
    remedy: null,
  });
});

const NO_GIT = { PATH: '/nowhere' };
test.each([
  [
    'a login shell that fails',
    'exit 3',
    {},
    /^desk: login environment: the login shell .* ended with 3.* → meshwork restart --home /,
  ],
  [
    'a missing git',
    'PATH=/nowhere; export PATH',
    NO_GIT,
    /^desk: git: is not on the PATH of a login shell \(\/nowhere\)/,
  ],
])('%s is the one fault that `doctor` finds', async (name, profile, env, fault) => {
  await withAtticRevoked();
  expect(await faults(desk, { env: { HOME: homeWith(name, profile), ...env } })).toEqual([
    like(fault),
  ]);
});

test('an MCP server that Claude Code cannot start is the one fault that `doctor` finds', async () => {
  await withAtticRevoked();
  const home = mesh.folder('claude');
  const settle = (command: string): void =>
    writeFileSync(
      join(home, '.claude.json'),
      JSON.stringify({ mcpServers: { meshwork: { command, args: ['mcp'] } } }),
    );
  settle('/nowhere/meshwork');
  const wrong = like(
    /^desk: Claude Code: .*there is no program \/nowhere\/meshwork → claude mcp remove meshwork; claude mcp add /,
  );
  expect(await faults(desk, { env: { HOME: home } })).toEqual([wrong]);
  settle(process.execPath);
  expect(await faults(desk, { env: { HOME: home } })).toEqual([]);
});

test('`doctor` finds a wrong setting as the one fault, while the daemon goes on with what it had', async () => {
  await withAtticRevoked();
  const file = join(desk.home, 'config.toml');
  writeFileSync(file, 'slotts = 4\n');
  expect(await faults(desk)).toEqual([
    like(/^desk: settings: .*config\.toml: slotts is not a setting; did you mean slots\?/),
  ]);
  rmSync(file);
});

test('a daemon from before the program was replaced is the one fault that `doctor` finds', async () => {
  await withAtticRevoked();
  appendFileSync(installed, '\n// a new release\n');
  expect(await faults(laptop)).toEqual([
    like(/^laptop: daemon: runs another build than this program.* → meshwork restart --home /),
  ]);
  await laptop.must(['restart']);
  await seesTwoNodes(laptop);
  expect(await faults(laptop)).toEqual([]);
});

test('`doctor` finds a peer that is down as the one fault, with what its address answered', async () => {
  await withAtticRevoked();
  await laptop.down();
  const gone = like(
    /^laptop: link: no link, .*nobody listens at 127\.0\.0\.1:\d+ → on laptop: meshwork up$/,
  );
  await until('desk has dialled it', async () =>
    (await faults(desk)).some((one) => one.includes('nobody listens')),
  );
  expect(await faults(desk)).toEqual([gone]);
  await laptop.up();
  for (const node of [desk, laptop]) await seesTwoNodes(node);
});

test('`doctor` names a missing daemon as the fault, and checks what it can without one', async () => {
  await withAtticRevoked();
  await attic.down();
  const log = join(attic.home, 'audit.log');
  writeFileSync(log, readFileSync(log, 'utf8').replace('joined', 'jOined'));
  const found = await faults(attic);
  expect(found).toEqual([
    like(/: daemon: does not run → meshwork up --home /),
    like(
      /: audit log: is not whole: audit\.log, line 1 was changed.* → mkdir -p .*audit\.old && mv .* && meshwork restart --home /,
    ),
  ]);
});

test('a start that failed is told until a later one succeeds', async () => {
  const home = mesh.folder('failed-start');
  const daemonFault = async (): Promise<string | undefined> =>
    read(await run(home, ['--json', 'doctor'])).checks.find(({ name }) => name === 'daemon')?.found;
  const taken = await run(home, ['up', '--foreground', ...desk.upFlags]);
  expect(taken.stderr.toString(), `exit ${taken.code ?? taken.signal}`).toMatch(/\[port_in_use\]/);
  expect(await daemonFault()).toMatch(/^does not run; its last start failed: .*127\.0\.0\.1/);
  const running = start(home, ['up', '--foreground', '--no-mdns', '--listen', '127.0.0.1:0']);
  await until('it has a socket', () => existsSync(join(home, 'control.sock')));
  await until('it runs', async () => (await run(home, ['status'])).code === 0);
  await run(home, ['down']);
  await running.done;
  expect(await daemonFault()).toBe('does not run');
});

test.skipIf(lacks('mount namespaces'))(
  'a full disk is named with what is free and what should be',
  async () => {
    const home = mesh.folder('small-disk');
    const script =
      'mount -t tmpfs -o mode=700,size=20m tmpfs "$0" && head -c 19m /dev/zero > "$0/fill"; exec "$@"';
    const words = [process.execPath, CLI, '--home', home, '--json', 'doctor'];
    const ran = await startProgram('unshare', [
      '--mount',
      '--propagation',
      'private',
      'sh',
      '-c',
      script,
      home,
      ...words,
    ]).done;
    const disk = read(ran).checks.find(({ name }) => name === 'disk');
    expect(disk).toMatchObject({
      ok: false,
      found: `is nearly full: 1.0 MiB free at ${home}, 2.5 MiB should be. Commands go to other nodes, and output is lost`,
    });
  },
);
