/**
 * The four tools in a project, in a plain folder and in the home. The agent works at the Mac `desk`.
 * The Mac `laptop` and the Linux `builder` have homes of their own, and don't see its folders.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { ImitatedMac } from '../fixtures/imitated-mac.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { lacks } from '../fixtures/needs.ts';
import { type TestFacts, TestMesh } from '../fixtures/nodes.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';
import type { Machine, RunDocument } from '../fixtures/unlike-machines.ts';

const MACHINES = ['desk', 'laptop', 'builder'] as const;
const MAC: TestFacts = { os: 'darwin', arch: 'arm64' };
const FACTS = { desk: MAC, laptop: MAC, builder: { os: 'linux', arch: 'x64' } };
const FILES = { Makefile: 'all test:\n\t@echo made\n', 'only-at-desk.txt': '' };
const SUITES = ['make test', 'make -s test'];

const PLACES = ['a project', 'a plain folder', 'the home'] as const;
type Place = (typeof PLACES)[number];

let mesh: TestMesh;
let homes: Readonly<Record<Machine, string>>;
let folders: Readonly<Record<Place, string>>;
let agents: Readonly<Record<Place, McpSession>>;

/** Starts a daemon that sees an empty disk in place of the desk's folders. */
function withoutFoldersOfDesk(root: string): string[] {
  const hide = (folder: string): string => `mkdir -p '${folder}'; mount -t tmpfs tmpfs '${folder}'`;
  const asUser = 'exec unshare --user --map-user=1000 --map-group=1000 "$@"';
  const script = [hide(join(root, 'work')), hide(homes.desk), asUser].join('\n');
  return ['unshare', '--user', '--map-root-user', '--mount', 'sh', '-ec', script, 'sh'];
}

const startAgent = (folder: string): Promise<McpSession> =>
  McpSession.start(mesh.node('desk').home, folder, { HOME: homes.desk });

function folderWithFiles(name: string): string {
  const folder = mesh.folder(name);
  writeTree(folder, FILES);
  writeScript(join(folder, 'deploy.sh'), 'echo deployed');
  return folder;
}

beforeAll(async () => {
  const homeOf = (machine: Machine): string => realpathSync(folderOfRun(`${machine}-`));
  homes = { desk: homeOf('desk'), laptop: homeOf('laptop'), builder: homeOf('builder') };
  writeTree(homes.desk, { ...FILES, 'notes/of-desk.txt': '' });
  writeTree(homes.builder, { 'build/precious.txt': '', 'notes/of-builder.txt': '' });
  writeTree(homes.laptop, { 'allowed/of-laptop.txt': '' });

  mesh = await TestMesh.start(MACHINES, {
    facts: FACTS,
    env: {
      desk: { HOME: homes.desk, ...new ImitatedMac().env },
      laptop: {
        HOME: homes.laptop,
        MESHWORK_EXEC_CWD_ROOT: join(homes.laptop, 'allowed'),
        ...new ImitatedMac().env,
      },
      builder: { HOME: homes.builder },
    },
    launcherOf: (root) => ({
      laptop: withoutFoldersOfDesk(root),
      builder: withoutFoldersOfDesk(root),
    }),
  });

  folders = {
    'a project': folderWithFiles('app'),
    'a plain folder': folderWithFiles('plain'),
    'the home': homes.desk,
  };
  execFileSync('git', ['init', '-q'], { cwd: folders['a project'] });
  const [inProject, inFolder, inHome] = await Promise.all([
    startAgent(folders['a project']),
    startAgent(folders['a plain folder']),
    startAgent(folders['the home']),
  ]);
  agents = { 'a project': inProject, 'a plain folder': inFolder, 'the home': inHome };
});

afterAll(async () => {
  await Promise.all(Object.values(agents).map((agent) => agent.close()));
  await mesh.stop();
});

type Arguments = Record<string, unknown>;

async function run(agent: McpSession, tool: string, args: Arguments): Promise<RunDocument> {
  return (await agent.call(tool, { wait_s: 110, ...args })).document as unknown as RunDocument;
}

const bash = (place: Place, command: string, more: Arguments = {}): Promise<RunDocument> =>
  run(agents[place], 'cluster_bash', { command, ...more });

const offload = (place: Place, command: string, more: Arguments = {}): Promise<RunDocument> =>
  run(agents[place], 'offload_to', { command, node_id: 'builder', ...more });

interface BatchDocument {
  readonly notices: readonly string[];
  readonly results: readonly RunDocument[];
}

async function batch(
  agent: McpSession,
  commands: readonly string[],
  more: Arguments = {},
): Promise<BatchDocument> {
  const { document } = await agent.call('parallel_execute', { commands, wait_s: 110, ...more });
  return document as unknown as BatchDocument;
}

const runOnBuilder = (cwd: string, ...words: readonly string[]) =>
  mesh.node('desk').run(['run', '--on', 'builder', '--', ...words], { cwd });

/**
 * Expects that a command has succeeded on that machine.
 * @returns its stdout
 */
function ranOn(machine: Machine, ran: RunDocument): string {
  expect(ran, JSON.stringify(ran)).toMatchObject({ executed_on: machine, return_code: 0 });
  return ran.stdout;
}

/** All that an agent reads of why a command was refused. */
const adviceOf = ({ error, notices }: RunDocument): string =>
  [error?.message, ...notices].join('\n');

/** The folder in which a job has run, as its result names it. */
const folderOf = (document: RunDocument): unknown => 'cwd' in document && document.cwd;

describe.each(PLACES)('the uses that cluster-execution-mcp documents, from %s', (place) => {
  it.skipIf(lacks('make'))('cluster_bash runs a build', async () => {
    expect(await bash(place, 'make')).toMatchObject({ return_code: 0, stdout: 'made\n' });
  });

  it('cluster_bash lists the files of this machine', async () => {
    expect(ranOn('desk', await bash(place, 'ls'))).toContain('only-at-desk.txt');
  });

  it('cluster_bash asks a machine of the required system', async () => {
    ranOn('builder', await bash(place, 'uname -a', { requires_os: 'linux' }));
  });

  it('parallel_execute asks a machine of the required system', async () => {
    const { results } = await batch(agents[place], ['uname -a', 'df -h'], { requires_os: 'linux' });
    expect(results).toMatchObject([
      { executed_on: 'builder', return_code: 0 },
      { executed_on: 'builder' },
    ]);
  });

  it('offload_to asks a named node', async () => {
    ranOn('builder', await offload(place, 'uptime'));
  });

  it.skipIf(lacks('make'))('parallel_execute runs a list of suites', async () => {
    const { results } = await batch(agents[place], SUITES);
    expect(results).toMatchObject(SUITES.map(() => ({ return_code: 0, stdout: 'made\n' })));
  });
});

describe('a line that only asks about the machine', () => {
  it('runs in the home of a node that lacks the folder', async () => {
    expect(folderOf(await offload('a plain folder', 'uname -a'))).toBe(homes.builder);
  });

  it('runs in the folder of a node that has it', async () => {
    const { stdout } = await mesh
      .node('desk')
      .run(['--json', 'run', '--on', 'builder', '--', 'uname'], { cwd: join(homes.desk, 'notes') });
    expect(JSON.parse(stdout.toString())).toMatchObject({ cwd: join(homes.builder, 'notes') });
  });

  it('runs by `meshwork run --on` on a node that lacks the folder', async () => {
    const { code, stdout, stderr } = await runOnBuilder(folders['a plain folder'], 'uptime');
    expect({ code, stdout: stdout.toString() }, stderr.toString()).toEqual({
      code: 0,
      stdout: expect.stringContaining('load'),
    });
  });

  it('is refused by a node whose exec.cwd_root leaves out its home', async () => {
    expect(await offload('a plain folder', 'uptime', { node_id: 'laptop' })).toMatchObject({
      executed_on: null,
      error: { code: 'cwd_not_allowed' },
    });
  });

  it.each(['cat Makefile', 'df -h *', 'uptime > load.txt', 'uptime; ./deploy.sh'])(
    'is not `%s`, which stays refused',
    async (line) => {
      expect((await offload('a plain folder', line)).error?.code).toBe('cwd_missing');
    },
  );
});

describe('cwd "~"', () => {
  it.each(PLACES)('is the home of the node for offload_to from %s', async (place) => {
    const listed = ranOn('builder', await offload(place, 'pwd; ls', { cwd: '~' }));
    expect(listed).toBe(`${homes.builder}\nbuild\nnotes\n`);
  });

  it('is refused with outputs', async () => {
    const refused = await offload('a project', 'uptime', { cwd: '~', outputs: ['build'] });
    expect(refused.error?.code).toBe('bad_argument');
  });

  const ON_LINUX = { cwd: '~', requires_os: 'linux' };

  it('is taken by cluster_bash for a question about the machine', async () => {
    ranOn('builder', await bash('a project', 'uname -a', ON_LINUX));
  });

  it('is refused by cluster_bash for another line', async () => {
    expect((await bash('a project', 'ls', ON_LINUX)).error?.code).toBe('bad_argument');
  });

  it('is taken by parallel_execute for any line', async () => {
    const { results } = await batch(agents['a project'], ['uname -a', 'ls'], ON_LINUX);
    expect(results.map((ran) => ranOn('builder', ran))).toContain('build\nnotes\n');
  });

  it('is taken by explain_route for a question about the machine', async () => {
    const question = { command: 'uname -a', ...ON_LINUX };
    const { document } = await agents['a project'].call('explain_route', question);
    expect(document).toMatchObject({ would_run_on: 'builder' });
  });

  it('is refused by explain_route for another line', async () => {
    const question = { command: 'ls', ...ON_LINUX };
    const { document } = await agents['a project'].call('explain_route', question);
    expect(document).toMatchObject({ error: { code: 'bad_argument' } });
  });
});

describe('a line that needs its folder, for a node that lacks it', () => {
  const LINES = ['make test', './deploy.sh', 'rm -rf build'];

  it.each(LINES)('`%s` is refused, and the agent is to ask its user', async (line) => {
    const refused = await offload('a plain folder', line);
    expect(refused).toMatchObject({ executed_on: null, error: { code: 'cwd_missing' } });
    expect(adviceOf(refused)).toContain('.meshwork.toml');
    expect(adviceOf(refused)).toMatch(/\bask\b/i);
    expect(JSON.stringify(refused)).not.toMatch(/git init|--sync/);
  });

  it.each(['./deploy.sh', 'rm -rf build'])('`%s` gets no advice of cwd "~"', async (line) => {
    expect(adviceOf(await offload('a plain folder', line))).not.toContain('"~"');
  });

  it('a line that names no file and changes none gets the advice of cwd "~"', async () => {
    expect(adviceOf(await offload('a plain folder', 'ls'))).toContain('cwd "~"');
  });

  it('a person reads of the flags', async () => {
    const { stderr } = await runOnBuilder(folders['a plain folder'], 'make', 'test');
    expect(stderr.toString()).toContain('--sync');
  });

  it('the agent reads no `git init` after a node has used a folder of its own', async () => {
    const agent = await startAgent(join(homes.desk, 'notes'));
    onTestFinished(() => agent.close());
    const listed = await run(agent, 'offload_to', { command: 'ls', node_id: 'builder' });
    expect(ranOn('builder', listed)).toBe('of-builder.txt\n');
    expect(listed.notices).toEqual([expect.stringContaining('.meshwork.toml')]);
    expect(JSON.stringify(listed)).not.toMatch(/git init|--sync/);
  });

  it('`rm -rf build` leaves the folder of that name in the home of the node', async () => {
    const onLinux = { requires_os: 'linux' };
    await offload('a plain folder', 'rm -rf build');
    await offload('a plain folder', 'uptime && rm -rf build');
    await runOnBuilder(folders['a plain folder'], 'rm', '-rf', 'build');
    // From the home itself, a chosen node runs any line in its own home, as ssh does.
    for (const place of ['a project', 'a plain folder'] as const) {
      await bash(place, 'rm -rf build', onLinux);
      await bash(place, 'rm -rf build', { ...onLinux, cwd: '~' });
      await batch(agents[place], ['uname', 'rm -rf build'], onLinux);
    }
    expect(existsSync(join(homes.builder, 'build/precious.txt'))).toBe(true);
  });
});

describe('a batch with more items than this machine has slots', () => {
  // A node of a test has four slots, so the last items wait for three rounds.
  const ITEMS = Array.from({ length: 13 }, (_, at) => String(at));
  const SLOW = ITEMS.map((item) => `sleep 1.2; pwd # ${item}`);
  const ANY_PLATFORM = { requires_os: 'any', requires_arch: 'any' };
  const noticesOf = (ran: BatchDocument): string[] =>
    [ran, ...ran.results].flatMap((one) => one.notices);

  const map = (...flags: readonly string[]) =>
    mesh.node('desk').run(['map', ...flags, '--', 'sleep 1.2; pwd # {}', ':::', ...ITEMS], {
      cwd: folders['a plain folder'],
    });
  const MAP_ANYWHERE = ['--os', 'any', '--arch', 'any'];

  const inPlainFolder = sharedRun(() => batch(agents['a plain folder'], SLOW, ANY_PLATFORM));

  it('no route of a batch outside of a project counts nodes that lack its folder', async () => {
    for (const ran of (await inPlainFolder()).results) {
      ranOn('desk', ran);
      expect(JSON.stringify(ran)).not.toContain('nodes that can take it');
    }
  });

  it('a batch that waits here gets one notice, which names the idle node', async () => {
    expect(noticesOf(await inPlainFolder())).toEqual([
      expect.stringMatching(/(builder|laptop).*\.meshwork\.toml.*ask your user first$/),
    ]);
  });

  it('each `map` that waits here prints one notice, which names the flag', async () => {
    for (const { stderr } of [await map(...MAP_ANYWHERE), await map(...MAP_ANYWHERE)])
      expect(stderr.toString()).toMatch(/^[^\n]*`--sync \.`[^\n~]*\n$/);
  });

  it('a batch whose items all start at once gets no notice', async () => {
    const ran = await batch(agents['a plain folder'], SLOW.slice(0, 2), ANY_PLATFORM);
    expect(noticesOf(ran)).toEqual([]);
  });

  it('with cwd "~", items run in the home of another node, and here in the default folder', async () => {
    const ran = await batch(agents['a plain folder'], SLOW, { ...ANY_PLATFORM, cwd: '~' });
    expect(new Set(ran.results.map((one) => `${one.executed_on} ${one.stdout}`))).toEqual(
      new Set([`desk ${folders['a plain folder']}\n`, `builder ${homes.builder}\n`]),
    );
  });

  it("`map --no-sync --cwd '~'` runs in the home of another node, and here in the current folder", async () => {
    const { stdout, stderr } = await map(...MAP_ANYWHERE, '--no-sync', '--cwd', '~');
    expect(new Set(stdout.toString().trimEnd().split('\n')), stderr.toString()).toEqual(
      new Set([folders['a plain folder'], homes.builder]),
    );
  });

  it("`map --cwd '~'` asks for --no-sync", async () => {
    expect((await map('--cwd', '~')).stderr.toString()).toMatch(/--no-sync.*\[bad_argument\]/);
  });
});

describe.skipIf(lacks('make'))('outside of a project, while this machine is overloaded', () => {
  async function overload(...busy: readonly Machine[]): Promise<void> {
    const isBusy = (name: string): boolean => busy.some((one) => one === name);
    for (const name of MACHINES)
      mesh.node(name).setFacts({ ...FACTS[name], cpu_percent: isBusy(name) ? 95 : 1 });
    await mesh
      .node('desk')
      .sees('the load', ({ nodes }) =>
        nodes.every(({ name, status }) => (status === 'overloaded') === isBusy(name)),
      );
  }

  beforeAll(() => overload('desk'));
  afterAll(() => overload());

  /** Each folder is new, so its notice is still due, and nothing is known of its commands. */
  let folderCount = 0;
  function newFolder(): string {
    folderCount += 1;
    return folderWithFiles(`plain/${folderCount}`);
  }

  it('`make` stays, and a notice names the idle node and says what to ask the user', async () => {
    const built = await bash('a plain folder', 'make', { cwd: newFolder() });
    ranOn('desk', built);
    expect(built.notices).toEqual([expect.stringMatching(/laptop.*\.meshwork\.toml.*\bask\b/)]);
    expect(JSON.stringify(built)).not.toMatch(/git init|--sync/);
  });

  it('a batch stays, and has the notice once', async () => {
    const ran = await batch(agents['a plain folder'], SUITES, { cwd: newFolder() });
    expect(ran.results).toMatchObject(SUITES.map(() => ({ executed_on: 'desk', return_code: 0 })));
    const notices = [ran, ...ran.results].flatMap((one) => one.notices);
    expect(notices).toEqual([expect.stringContaining('.meshwork.toml')]);
  });

  it('a batch of lines that name no file and change none is advised cwd "~", too', async () => {
    const ran = await batch(agents['a plain folder'], ['ls', 'df -h'], { cwd: newFolder() });
    const notices = [ran, ...ran.results].flatMap((one) => one.notices);
    expect(notices).toEqual([expect.stringContaining('. Or cwd "~"')]);
  });

  it('a session gets the notice once for a folder', async () => {
    const cwd = newFolder();
    await bash('a plain folder', 'make', { cwd });
    expect((await bash('a plain folder', 'make test', { cwd })).notices).toEqual([]);
  });

  it('another session gets the notice, too', async () => {
    const cwd = newFolder();
    const other = await startAgent(cwd);
    onTestFinished(() => other.close());
    await bash('a plain folder', 'make', { cwd });
    expect((await run(other, 'cluster_bash', { command: 'make' })).notices).toHaveLength(1);
  });

  it.each([
    { what: 'a quick command', line: 'ls', more: {} },
    { what: 'an unknown script, which stays in a project, too,', line: './deploy.sh', more: {} },
    { what: 'a call that sends no files on purpose', line: 'make', more: { sync: false } },
  ])('$what gets no notice', async ({ line, more }) => {
    const ran = await bash('a plain folder', line, { cwd: newFolder(), ...more });
    expect(ran).toMatchObject({ executed_on: 'desk', notices: [] });
  });

  it('there is no notice if the only idle node has another system', async () => {
    await overload('desk', 'laptop');
    onTestFinished(() => overload('desk'));
    const ran = await batch(agents['a plain folder'], SUITES, { cwd: newFolder() });
    expect([ran, ...ran.results].flatMap((one) => one.notices)).toEqual([]);
  });

  it('in the home, the notice advises the folder of a project', async () => {
    const built = await bash('the home', 'make -s all');
    expect(built.notices).toEqual([expect.stringMatching(/laptop.*project's folder/)]);
    expect(JSON.stringify(built)).not.toMatch(/git init|--sync|\.meshwork\.toml/);
  });

  it('the remedy works: with an empty .meshwork.toml, `make` goes to the idle node', async () => {
    const cwd = newFolder();
    writeTree(cwd, { '.meshwork.toml': '' });
    ranOn('laptop', await bash('a plain folder', 'make', { cwd }));
  });
});
