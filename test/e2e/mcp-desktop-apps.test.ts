/** Desktop apps and editors start the server in `/` or in the home, with a bare PATH. */
import { execFileSync } from 'node:child_process';
import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { barePath } from '../fixtures/bare-machine.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { CLI, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

const SYSTEM_PATH = '/usr/bin:/bin:/usr/sbin:/sbin';

let mesh: TestMesh;
let home: string;

beforeAll(async () => {
  home = realpathSync(folderOfRun('user-'));
  writeScript(join(home, 'of-login/uname'), 'echo of the login');
  writeScript(join(home, 'of-terminal/nvm-tool'), 'echo of the terminal');
  const profile = 'PATH="$HOME/of-login:$PATH"; export PATH; export OF_PROFILE=set\n';
  writeTree(home, { '.profile': profile, '.zprofile': profile });

  const desk = { HOME: home, PATH: `${barePath}:${home}/of-terminal` };
  mesh = await TestMesh.start(['desk'], { env: { desk } });
});

afterAll(() => mesh.stop());

const startServer = (PATH: string): Promise<McpSession> =>
  McpSession.start(mesh.node('desk').home, '/', { HOME: home, PATH, OF_CLIENT: 'set' });

describe("a server whose PATH has only the system's folders", () => {
  let server: McpSession;
  beforeAll(async () => void (server = await startServer(SYSTEM_PATH)));
  afterAll(() => server.close());

  const bash = async (command: string, cwd?: string) =>
    (await server.call('cluster_bash', { command, cwd })).document;

  it("a command of a desktop app gets the login's program, and not the system's", async () => {
    expect(await bash('uname')).toMatchObject({ stdout: 'of the login\n' });
  });

  it('a command of a desktop app finds a tool of the terminal that has started the daemon', async () => {
    expect(await bash('nvm-tool')).toMatchObject({ stdout: 'of the terminal\n' });
  });

  it("a command of a desktop app has the client's other variables, and not the login's", async () => {
    expect(await bash('echo "$OF_CLIENT,$OF_PROFILE"')).toMatchObject({ stdout: 'set,\n' });
  });

  it('a server without a project allows any, until a root is set, and then the advised command allows it', async () => {
    const app = join(home, 'my app, too');
    const other = join(home, 'other');
    for (const project of [app, other]) writeTree(project, { '.meshwork.toml': '' });
    expect(await bash('pwd', app)).toMatchObject({ stdout: `${app}\n` });

    const set = await mesh.node('desk').run(['config', 'set', 'mcp.roots', other, '--json']);
    expect(set.stdout.toString()).toMatch(/"needs_restart": ?false/);
    const { error } = await bash('pwd', app);
    expect(error).toMatchObject({ code: 'cwd_not_allowed' });

    const [, advised] = /`meshwork (config set .*)`/.exec((error as Error).message) ?? [];
    execFileSync('sh', ['-c', `"$0" "$1" ${advised}`, process.execPath, CLI]);
    for (const project of [app, other])
      expect(await bash('pwd', project)).toMatchObject({ stdout: `${project}\n` });
  });
});

it('a command keeps the PATH of a server that has a folder of the user in it', async () => {
  const PATH = `${home}/of-terminal:${SYSTEM_PATH}`;
  const server = await startServer(PATH);
  onTestFinished(() => server.close());
  const { document } = await server.call('cluster_bash', { command: 'echo "$PATH"' });
  expect(document).toMatchObject({ stdout: `${PATH}\n` });
});

it('the entry that `setup cursor` prints starts the server with a PATH that has neither meshwork nor node', async () => {
  const steps = (await mesh.node('desk').run(['setup', 'cursor'])).stdout.toString();
  const [entry = ''] = /\{"mcpServers".*/.exec(steps) ?? [];
  const { command, args } = JSON.parse(entry).mcpServers.meshwork;

  const env = { HOME: home, PATH: '/nonexistent' };
  const server = startProgram(command, args, { cwd: '/', env, input: 'pipe' });
  server.child.stdin?.write('{"jsonrpc":"2.0","id":1,"method":"tools/list"}\n');
  await until('it lists its tools', () => server.stdoutSoFar().includes('cluster_bash'));
  server.child.stdin?.end();
  expect(await server.done).toMatchObject({ code: 0 });
});
