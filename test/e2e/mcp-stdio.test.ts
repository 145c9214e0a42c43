import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { McpSession, RawMcp } from '../fixtures/mcp-client.ts';
import { CLI, prepareHome, processesAt, run, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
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

type Answer = Awaited<ReturnType<RawMcp['answer']>>;
const METHOD_NOT_FOUND = -32_601;
const TOOL_COUNT = 10;

describe('stdio', () => {
  describe('a client of revision 2026-07-28', () => {
    let answers: Record<'discovery' | 'call' | 'handshake', Answer>;

    beforeAll(async () => {
      const raw = new RawMcp(runningHome(), mesh.folder('project'));
      const meta = {
        'io.modelcontextprotocol/protocolVersion': '2026-07-28',
        'io.modelcontextprotocol/clientCapabilities': {},
      };
      const call = { name: 'cluster_bash', arguments: { command: 'echo served' }, _meta: meta };
      answers = {
        discovery: await raw.answer(raw.send('server/discover', { _meta: meta })),
        call: await raw.answer(raw.send('tools/call', call)),
        handshake: await raw.initialize(),
      };
      await raw.end();
    });

    it('the MCP server lets a client of revision 2026-07-28 fall back to the handshake', () => {
      expect(answers.discovery.error?.code).toBe(METHOD_NOT_FOUND);
      expect(answers.handshake.result).toMatchObject({ serverInfo: { name: 'meshwork' } });
    });

    it('the MCP server serves a client that asks without a handshake', () => {
      expect(answers.call.result?.['structuredContent']).toMatchObject({ stdout: 'served\n' });
    });
  });

  describe('a client that sends all kinds of things', () => {
    const MALFORMED = [
      { method: 'tools/call', params: { name: 'cluster_bash', arguments: 'ls' } },
      { method: 'tools/call', params: { name: 7 } },
      { method: 'tools/call', params: { name: 'no_such_tool', arguments: {} } },
      { method: 'tools/call', params: {} },
      { method: 'prompts/list', params: {} },
    ];
    let raw: RawMcp;
    let answers: Record<'handshake' | 'unknownMethod' | 'command' | 'badArgument' | 'ping', Answer>;
    let answersToMalformed: Answer[];

    beforeAll(async () => {
      raw = new RawMcp(runningHome(), mesh.folder('project'));
      const ask = (method: string, params = {}): Promise<Answer> =>
        raw.answer(raw.send(method, params));
      const bash = (command: unknown): Promise<Answer> =>
        ask('tools/call', { name: 'cluster_bash', arguments: { command } });

      const unknownMethod = ask('server/discover');
      for (const line of ['this is not JSON', '{"jsonrpc":"1.0"}', '[]', '']) raw.line(line);
      const handshake = await raw.initialize();

      const command = bash('echo hello; printf "\\033[2J{}\\n" >&2');
      const badArgument = bash({});
      const malformed = MALFORMED.map(({ method, params }) => ask(method, params));
      const ping = ask('ping');

      answersToMalformed = await Promise.all(malformed);
      answers = {
        handshake,
        unknownMethod: await unknownMethod,
        command: await command,
        badArgument: await badArgument,
        ping: await ping,
      };
      await raw.end();
    });

    it('the MCP server shakes hands after lines that are no JSON-RPC', () => {
      expect(answers.handshake.result).toMatchObject({
        serverInfo: { name: 'meshwork' },
        capabilities: { tools: {} },
      });
    });

    it('the MCP server says that it does not know a method', () => {
      expect(answers.unknownMethod.error?.code).toBe(METHOD_NOT_FOUND);
    });

    it('the MCP server serves good requests among malformed ones', () => {
      expect(answers.command.result).toMatchObject({
        isError: false,
        structuredContent: { stdout: 'hello\n' },
      });
      expect(answers.ping.result).toEqual({});
    });

    it('the MCP server refuses an argument of the wrong type in a result of the tool', () => {
      expect(answers.badArgument.result).toMatchObject({
        isError: true,
        structuredContent: { error: { code: 'bad_argument' } },
      });
    });

    it.for(MALFORMED)('the MCP server answers $method with $params by an error', (request) => {
      expect(answersToMalformed[MALFORMED.indexOf(request)]?.error?.message).toMatch(/./);
    });

    it('the MCP server writes JSON-RPC and nothing else, whatever comes in', () => {
      expect(
        raw.messages().every((message) => message.id !== undefined || message.method !== undefined),
      ).toBe(true);
    });

    it('the MCP server exits with 0 after malformed requests', async () => {
      expect((await raw.running.done).code).toBe(0);
    });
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
    expect((await raw.answer(list)).result?.['tools']).toHaveLength(TOOL_COUNT);
    expect((await raw.answer(status)).result).toMatchObject({ isError: false });
  });
});

describe('a server that finds no daemon', () => {
  it('a server that finds no daemon starts one that outlives it', async () => {
    const session = await McpSession.start(home, project);
    expect((await session.call('cluster_bash', { command: 'echo up' })).document['stdout']).toBe(
      'up\n',
    );
    await session.close();
    expect((await run(home, ['status'])).code).toBe(0);
  });

  const withWrongSettings = sharedRun(async () => {
    writeFileSync(join(home, 'config.toml'), 'mdns = false\nlisten = "127.0.0.1:0"\nslotz = 4\n');
    await prepareHome(home);
    const session = await McpSession.start(home, project, knownTools());
    const refusals = {
      cluster_bash: await session.call('cluster_bash', { command: 'ls' }),
      cluster_status: await session.call('cluster_status', {}),
    };

    writeFileSync(join(home, 'config.toml'), 'mdns = false\nlisten = "127.0.0.1:0"\n');
    const afterMending = await session.call('cluster_bash', { command: 'echo up' });
    await session.close();
    return { refusals, afterMending };
  });

  it.each(['cluster_bash', 'cluster_status'] as const)(
    'a server that finds no daemon says in a call of %s why none starts',
    async (tool) => {
      const { refusals } = await withWrongSettings();
      expect(refusals[tool]).toMatchObject({
        isError: true,
        document: { error: { code: 'bad_config', message: expect.stringContaining('slots') } },
      });
    },
  );

  it('a server that could start no daemon works once the settings are mended', async () => {
    const { afterMending } = await withWrongSettings();
    expect(afterMending.document['stdout']).toBe('up\n');
  });
});

describe('a server that was started without the MESHWORK_HOME of its user', () => {
  const besideRunningNode = sharedRun(async () => {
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
    const namesInUserHome = readdirSync(userHome);

    const inDefaultHome = (...words: string[]) =>
      startProgram(process.execPath, [CLI, ...words], { env }).done;
    expect((await inDefaultHome('up')).code).toBe(0);
    const afterUp = await raw.call('cluster_bash', { command: 'echo up' });
    await raw.end();
    await inDefaultHome('down');
    return { nodeHome: home, error, namesInUserHome, afterUp };
  });

  it('a server without the MESHWORK_HOME of its user begins no second node beside the one that runs', async () => {
    const { namesInUserHome } = await besideRunningNode();
    // Tools whose versions the daemon asks for may make folders of their own.
    expect(namesInUserHome).not.toContain('.local');
  });

  it('a server without the MESHWORK_HOME of its user says how to name the node that runs', async () => {
    const { nodeHome, error } = await besideRunningNode();
    expect(error).toMatchObject({
      message: expect.stringContaining(`"--home", "${nodeHome}" before "mcp"`),
    });
  });

  it('a server without the MESHWORK_HOME of its user uses a second node that the user has begun', async () => {
    const { afterUp } = await besideRunningNode();
    expect(afterUp).toMatchObject({ stdout: 'up\n' });
  });
});

describe('the project, and the settings', () => {
  const withProjectAndRoot = sharedRun(async () => {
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

    const ran = {
      withoutCwd: await pwd(),
      inRoot: await pwd(rooted),
      whereStarted: await pwd(project),
    };
    await session.close();
    return { other, rooted, ran };
  });

  it('the project is CLAUDE_PROJECT_DIR where that is set, and not where the server was started', async () => {
    const { other, ran } = await withProjectAndRoot();
    expect(ran.withoutCwd).toMatchObject({ stdout: `${other}\n`, cwd: other });
    expect(ran.whereStarted).toMatchObject({ error: { code: 'cwd_not_allowed' } });
  });

  it('the roots of the settings add to the project', async () => {
    const { rooted, ran } = await withProjectAndRoot();
    expect(ran.inRoot).toMatchObject({ stdout: `${rooted}\n` });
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
