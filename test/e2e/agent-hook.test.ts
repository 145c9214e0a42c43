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

it("a hook of the user's own may ask a tool that no model sees", async () => {
  const tool = 'claude_hook';
  expect((await session.client.listTools()).tools.map(({ name }) => name)).not.toContain(tool);
  const ask = async (command: string) =>
    (await session.client.callTool({ name: tool, arguments: event(command) })).content;
  expect(await ask('git status')).toEqual([{ type: 'text', text: '' }]);
  expect(await ask('make')).toEqual([
    { type: 'text', text: expect.stringContaining("run --auto -- 'make'") },
  ]);
});

it('`meshwork hook claude` answers the same on stdout, and says what is wrong with its input', async () => {
  const ask = (input: string, words = ['hook', 'claude']) =>
    run(mesh.node('desk').home, words, { input, env });
  expect((await ask(JSON.stringify(event('make')))).stdout.toString()).toContain(
    "run --auto -- 'make'",
  );
  expect(await ask(JSON.stringify(event('ls')))).toMatchObject({
    code: 0,
    stdout: Buffer.from(''),
  });
  const wrong = await ask('{');
  expect(wrong.code).toBe(125);
  expect(wrong.stderr.toString()).toMatch(/holds no JSON of a hook .* stays as it was typed/);
});
