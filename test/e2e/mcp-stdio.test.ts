import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { McpSession, RawMcp } from '../fixtures/mcp-client.ts';
import { CLI, prepareHome, processesAt, run, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { knownTools } from '../fixtures/side-steps.ts';

/** The bare protocol, and a server that finds no daemon. */
let root: string;
let home: string;
let project: string;
/** Its daemon serves the tests that need neither settings of their own nor a daemon's start. */
let mesh: TestMesh;
const runningHome = (): string => mesh.node('desk').home;

beforeAll(async () => void (mesh = await TestMesh.start(['desk'])));
afterAll(() => mesh.stop());

beforeEach(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), 'mws-')));
  home = join(root, 'home');
  project = join(root, 'project');
  for (const folder of [home, project]) mkdirSync(folder);
  writeFileSync(join(home, 'config.toml'), 'mdns = false\nlisten = "127.0.0.1:0"\nslots = 4\n');
});

afterEach(async () => {
  // One that is just starting has no socket yet: then there is nothing to end but in a moment.
  await until('its daemon is down', async () => {
    if (processesAt(root).length > 0) await run(home, ['down']);
    return processesAt(root).length === 0;
  });
  rmSync(root, { recursive: true, force: true });
});

describe('stdio', () => {
  it('the MCP server tells a client of revision 2026-07-28 to fall back, and serves one that asks without a handshake', async () => {
    const raw = new RawMcp(runningHome(), project);
    const meta = {
      'io.modelcontextprotocol/protocolVersion': '2026-07-28',
      'io.modelcontextprotocol/clientCapabilities': {},
    };
    expect((await raw.answer(raw.send('server/discover', { _meta: meta }))).error?.code).toBe(
      -32_601,
    );
    const call = { name: 'cluster_bash', arguments: { command: 'echo served' }, _meta: meta };
    const { result } = await raw.answer(raw.send('tools/call', call));
    expect(result?.['structuredContent']).toMatchObject({ stdout: 'served\n' });
    expect((await raw.initialize()).result).toMatchObject({ serverInfo: { name: 'meshwork' } });
    await raw.end();
  });

  it('the MCP server carries JSON-RPC and nothing else, whatever comes in', async () => {
    const raw = new RawMcp(runningHome(), project);
    const unknown = raw.send('server/discover');
    raw.line('this is not JSON');
    raw.line('{"jsonrpc":"1.0"}');
    raw.line('[]');
    raw.line('');
    const hello = await raw.initialize();
    expect(hello.result).toMatchObject({
      serverInfo: { name: 'meshwork' },
      capabilities: { tools: {} },
    });
    expect((await raw.answer(unknown)).error?.code).toBe(-32_601);
    const answers = [
      raw.send('tools/call', {
        name: 'cluster_bash',
        arguments: { command: 'echo hello; printf "\\033[2J{}\\n" >&2' },
      }),
      raw.send('tools/call', { name: 'cluster_bash', arguments: 'ls' }),
      raw.send('tools/call', { name: 'cluster_bash', arguments: { command: {} } }),
      raw.send('tools/call', { name: 7 }),
      raw.send('tools/call', { name: 'no_such_tool', arguments: {} }),
      raw.send('tools/call', {}),
      raw.send('prompts/list'),
      raw.send('ping'),
    ];
    const [ran, ...others] = await Promise.all(answers.map((id) => raw.answer(id)));
    expect(ran?.result).toMatchObject({
      isError: false,
      structuredContent: { stdout: 'hello\n' },
    });
    expect(others[1]?.result).toMatchObject({
      isError: true,
      structuredContent: { error: { code: 'bad_argument' } },
    });
    for (const at of [0, 2, 3, 4, 5]) expect(others[at]?.error?.message).toMatch(/./);
    expect(others[6]?.result).toEqual({});
    raw.running.child.stdin?.end();
    const { code } = await raw.running.done;
    expect(code).toBe(0);
    expect(
      raw.messages().every((message) => message.id !== undefined || message.method !== undefined),
    ).toBe(true);
  });

  it('the MCP server answers what was asked before stdin ended', async () => {
    const raw = new RawMcp(runningHome(), project);
    await raw.initialize();
    // The first call connects, which may take longer than a server that is to end waits.
    await raw.answer(raw.send('tools/call', { name: 'cluster_status', arguments: {} }));
    const list = raw.send('tools/list');
    const status = raw.send('tools/call', { name: 'cluster_status', arguments: {} });
    raw.running.child.stdin?.end();
    const { code } = await raw.running.done;
    expect(code).toBe(0);
    expect((await raw.answer(list)).result?.['tools']).toHaveLength(10);
    expect((await raw.answer(status)).result).toMatchObject({ isError: false });
  });
});

describe('a server that finds no daemon', () => {
  it('a server that finds no daemon starts one, and lists its tools meanwhile', async () => {
    const session = await McpSession.start(home, project);
    expect((await session.call('cluster_bash', { command: 'echo up' })).document['stdout']).toBe(
      'up\n',
    );
    await session.close();
    expect((await run(home, ['status'])).code).toBe(0);
  });

  it('a server that finds no daemon says why none starts, in every call, and works once that is mended', async () => {
    writeFileSync(join(home, 'config.toml'), 'mdns = false\nlisten = "127.0.0.1:0"\nslotz = 4\n');
    await prepareHome(home);
    const session = await McpSession.start(home, project, knownTools());
    for (const name of ['cluster_bash', 'cluster_status'] as const) {
      const { document, isError } = await session.call(
        name,
        name === 'cluster_bash' ? { command: 'ls' } : {},
      );
      expect(isError).toBe(true);
      expect(document).toMatchObject({
        error: { code: 'bad_config', message: expect.stringContaining('slots') },
      });
    }
    writeFileSync(join(home, 'config.toml'), 'mdns = false\nlisten = "127.0.0.1:0"\n');
    expect((await session.call('cluster_bash', { command: 'echo up' })).document['stdout']).toBe(
      'up\n',
    );
    await session.close();
  });
});

describe('a server that was started without the MESHWORK_HOME of its user', () => {
  it('a server that was started without the MESHWORK_HOME of its user begins no second node beside the one that runs, and says how to name that', async () => {
    const userHome = join(root, 'user');
    mkdirSync(userHome);
    await prepareHome(home);
    const env = {
      ...knownTools(),
      HOME: userHome,
      MESHWORK_MDNS: 'false',
      MESHWORK_LISTEN: '127.0.0.1:0',
    };
    expect((await run(home, ['up'], { env })).code).toBe(0);
    const raw = new RawMcp(null, project, env);
    await raw.initialize();
    const { error } = await raw.call('cluster_bash', { command: 'touch never' });
    expect(error).toMatchObject({
      message: expect.stringContaining(`["--home", "${home}", "mcp"]`),
    });
    // Tools whose versions the daemon asks for may make folders of their own.
    expect(readdirSync(userHome)).not.toContain('.local');
    const here = (...words: string[]) =>
      startProgram(process.execPath, [CLI, ...words], { env }).done;
    expect((await here('up')).code).toBe(0);
    expect(await raw.call('cluster_bash', { command: 'echo up' })).toMatchObject({
      stdout: 'up\n',
    });
    await raw.end();
    await here('down');
  });
});

describe('the project, and the settings', () => {
  it('the project is CLAUDE_PROJECT_DIR where that is set, and the roots of the settings add to it', async () => {
    const other = join(root, 'other');
    const rooted = join(root, 'rooted');
    for (const folder of [other, rooted]) mkdirSync(folder);
    const settings = `mdns = false\nlisten = "127.0.0.1:0"\n[mcp]\nroots = ["${rooted}"]\n`;
    writeFileSync(join(home, 'config.toml'), settings);
    await prepareHome(home);
    const env = { ...knownTools(), CLAUDE_PROJECT_DIR: other };
    const session = await McpSession.start(home, project, env);
    const pwd = async (cwd?: string) =>
      (await session.call('cluster_bash', { command: 'pwd', cwd })).document;
    expect(await pwd()).toMatchObject({ stdout: `${other}\n`, cwd: other });
    expect(await pwd(rooted)).toMatchObject({ stdout: `${rooted}\n` });
    expect(await pwd(project)).toMatchObject({ error: { code: 'cwd_not_allowed' } });
    await session.close();
  });

  it('a call of a tool has the time limit of the settings', async () => {
    writeFileSync(
      join(home, 'config.toml'),
      'mdns = false\nlisten = "127.0.0.1:0"\n[mcp]\ntimeout_s = 1\n',
    );
    await prepareHome(home);
    const session = await McpSession.start(home, project, knownTools());
    const { document } = await session.call('cluster_bash', { command: 'sleep 1000' });
    expect(document).toMatchObject({ reason: 'timeout', return_code: 124 });
    await session.close();
  });

  it('a call of a tool needs a cwd where git has linked work trees', async () => {
    const git = (...args: string[]): unknown =>
      execFileSync('git', ['-c', 'user.name=t', '-c', 'user.email=t@example.org', ...args], {
        cwd: project,
        stdio: 'pipe',
      });
    git('init', '-q');
    git('commit', '-q', '--allow-empty', '-m', 'first');
    const linked = join(root, 'linked');
    git('worktree', 'add', '-q', linked);
    const session = await McpSession.start(runningHome(), project);
    const refused = await session.call('cluster_bash', { command: 'touch never' });
    expect(refused.document).toMatchObject({ error: { code: 'worktree_ambiguous' } });
    for (const tree of [project, linked]) {
      expect(JSON.stringify(refused.document['error'])).toContain(tree);
      expect(
        (await session.call('cluster_bash', { command: 'pwd', cwd: tree })).document['stdout'],
      ).toBe(`${tree}\n`);
    }
    await session.close();
  });
});
