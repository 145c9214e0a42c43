import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { McpSession } from '../fixtures/mcp-client.ts';
import { run, TestMesh } from '../fixtures/nodes.ts';

/**
 * Both ways in which Claude Code asks about a Bash call: a tool of the MCP server, and a program.
 */
let mesh: TestMesh;
let session: McpSession;
let env: Record<string, string>;
let project: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk']);
  project = mesh.folder('app');
  const home = mesh.folder('home');
  mkdirSync(join(home, '.claude'));
  env = { HOME: home, CLAUDE_PROJECT_DIR: project };
  session = await McpSession.start(mesh.node('desk').home, project, env);
});
afterAll(async () => {
  await session.close();
  await mesh.stop();
});

const event = (command: string) => ({
  cwd: project,
  permission_mode: 'bypassPermissions',
  tool_input: JSON.stringify({ command }),
});

const TOOL = 'claude_hook';
const ROUTED_MAKE = "run --auto -- 'make'";

const askTool = async (command: string) =>
  (await session.client.callTool({ name: TOOL, arguments: event(command) })).content;
const askProgram = (input: string) =>
  run(mesh.node('desk').home, ['hook', 'claude'], { input, env });

it('the tool claude_hook is not in the list that a model sees', async () => {
  expect((await session.client.listTools()).tools.map(({ name }) => name)).not.toContain(TOOL);
});

it('the tool claude_hook leaves `git status` as it is', async () => {
  expect(await askTool('git status')).toEqual([{ type: 'text', text: '' }]);
});

it('the tool claude_hook hands `make` to meshwork', async () => {
  expect(await askTool('make')).toEqual([
    { type: 'text', text: expect.stringContaining(ROUTED_MAKE) },
  ]);
});

it('`meshwork hook claude` hands `make` to meshwork', async () => {
  const { stdout } = await askProgram(JSON.stringify(event('make')));
  expect(stdout.toString()).toContain(ROUTED_MAKE);
});

it('`meshwork hook claude` leaves `ls` as it is', async () => {
  expect(await askProgram(JSON.stringify(event('ls')))).toMatchObject({
    code: 0,
    stdout: Buffer.from(''),
  });
});

it('`meshwork hook claude` says so if its input is no JSON', async () => {
  const wrong = await askProgram('{');
  expect(wrong.code).toBe(125);
  expect(wrong.stderr.toString()).toMatch(/holds no JSON of a hook .* stays as it was typed/);
});
