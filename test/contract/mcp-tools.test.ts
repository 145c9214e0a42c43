import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { McpSession } from '../fixtures/mcp-client.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

/** What MCP clients may rely on (docs/reference/mcp.md): names, arguments, shapes. */
const PLACEMENT = [
  'cpus',
  'cwd',
  'env',
  'lock',
  'mem',
  'outputs',
  'priority',
  'requires',
  'requires_arch',
  'requires_os',
  'sync',
  'timeout_s',
];
const WAIT = ['background', 'wait_s'];
const ARGUMENTS: Record<
  string,
  { readonly all: readonly string[]; readonly required: readonly string[] }
> = {
  cluster_bash: {
    all: ['auto_route', 'command', 'split', ...PLACEMENT, ...WAIT],
    required: ['command'],
  },
  cluster_status: { all: [], required: [] },
  offload_to: {
    all: ['command', 'node_id', ...PLACEMENT, ...WAIT],
    required: ['command', 'node_id'],
  },
  parallel_execute: { all: ['commands', 'halt', ...PLACEMENT, ...WAIT], required: ['commands'] },
  job_output: {
    all: ['context', 'grep', 'job_id', 'max_bytes', 'offset', 'stream', 'tail', 'until', 'wait_s'],
    required: ['job_id'],
  },
  job_cancel: { all: ['job_id'], required: ['job_id'] },
  job_list: { all: ['all', 'limit'], required: [] },
  job_diff: { all: ['cwd', 'job_id', 'offset'], required: [] },
  job_undo: { all: ['cwd', 'job_id', 'with_others'], required: [] },
  explain_route: {
    all: ['auto_route', 'command', 'split', ...PLACEMENT, ...WAIT],
    required: ['command'],
  },
};
const READ_ONLY = ['cluster_status', 'explain_route', 'job_diff', 'job_list', 'job_output'];

let mesh: TestMesh;
let session: McpSession;

beforeAll(async () => {
  mesh = await TestMesh.start(['not-in-a-schema']);
  session = await McpSession.start(mesh.node('not-in-a-schema').home, mesh.folder('project'));
});

afterAll(async () => {
  await session.close();
  await mesh.stop();
});

describe('the MCP server', () => {
  it('the MCP server says who it is', () => {
    expect(session.client.getServerVersion()).toMatchObject({ name: 'meshwork' });
  });

  it('the MCP server says in short how to use it', () => {
    const instructions = session.client.getInstructions() ?? '';
    expect(instructions.length).toBeLessThan(2048);
    for (const word of [
      'cluster_bash',
      'absolute cwd',
      'does not persist',
      'notices',
      'auto_route false',
      'unknown',
      'job_output',
      'parallel_execute sends them',
    ]) {
      expect(instructions).toContain(word);
    }
  });

  it('the MCP server has the tools of this release and no others', async () => {
    const { tools } = await session.client.listTools();
    expect(tools.map(({ name }) => name).sort()).toEqual(Object.keys(ARGUMENTS).sort());
  });

  it('the MCP server describes every tool within what clients show', async () => {
    for (const tool of (await session.client.listTools()).tools) {
      expect(tool.title, tool.name).toMatch(/\w/);
      expect(tool.description?.length, tool.name).toBeGreaterThan(100);
      expect(tool.description?.length, tool.name).toBeLessThan(2000);
    }
  });

  it.each([
    { tool: 'parallel_execute', says: 'even an unknown script' },
    { tool: 'offload_to', says: 'cwd "~"' },
  ])('the description of $tool has the words $says', async ({ tool, says }) => {
    const { tools } = await session.client.listTools();
    expect(tools.find(({ name }) => name === tool)?.description).toContain(says);
  });

  it('the MCP server gives a schema for the result of every tool', async () => {
    for (const tool of (await session.client.listTools()).tools)
      expect(tool.outputSchema, tool.name).toMatchObject({ type: 'object' });
  });

  it('the MCP server marks exactly the tools that change nothing as read-only', async () => {
    for (const tool of (await session.client.listTools()).tools)
      expect(tool.annotations?.readOnlyHint, tool.name).toBe(READ_ONLY.includes(tool.name));
  });

  it('the MCP server takes the arguments of docs/reference/mcp.md, and no unknown ones', async () => {
    for (const tool of (await session.client.listTools()).tools) {
      const { all, required } = ARGUMENTS[tool.name] ?? { all: [], required: [] };
      expect(Object.keys(tool.inputSchema.properties ?? {}).sort(), tool.name).toEqual(
        [...all].sort(),
      );
      expect([...(tool.inputSchema.required ?? [])].sort(), tool.name).toEqual(
        [...required].sort(),
      );
      expect(tool.inputSchema, tool.name).toMatchObject({ additionalProperties: false });
    }
  });

  it('the MCP server names no node in a schema', async () => {
    await session.call('cluster_status', {});
    const { tools } = await session.client.listTools();
    expect(JSON.stringify(tools)).not.toContain('not-in-a-schema');
  });

  it('the MCP server asks Claude Code to load cluster_bash from the start', async () => {
    const { tools } = await session.client.listTools();
    const bash = tools.find(({ name }) => name === 'cluster_bash');
    expect(bash).toMatchObject({ _meta: { 'anthropic/alwaysLoad': true } });
  });

  const failedCommand = sharedRun(() =>
    session.call('cluster_bash', { command: 'echo out; echo err >&2; exit 3' }),
  );

  it('the MCP server does not take a failed command for an error of the tool', async () => {
    expect((await failedCommand()).isError).toBe(false);
  });

  it('the text of a result of the MCP server is a short form of the run object', async () => {
    const { document, text } = await failedCommand();

    const { job_id, cwd, route, duration_ms, os, arch } = document;
    expect(JSON.parse(text)).toEqual({
      state: 'finished',
      return_code: 3,
      executed_on: 'not-in-a-schema',
      cwd,
      stdout: 'out\n',
      stderr: 'err\n',
      success: false,
      reason: 'exited',
      job_id: String(job_id).slice(0, 14),
      os,
      arch,
      route,
      duration_ms,
    });
  });

  it('the MCP server answers with the run object in the order of docs/reference/json.md', async () => {
    const { document } = await failedCommand();

    expect(Object.keys(document).slice(0, 17)).toEqual([
      'notices',
      'state',
      'return_code',
      'executed_on',
      'cwd',
      'stdout',
      'stderr',
      'changes',
      'success',
      'signal',
      'reason',
      'job_id',
      'executed_on_id',
      'os',
      'arch',
      'tools',
      'route',
    ]);
  });

  it('the MCP server tells in the run object how the command ended', async () => {
    const { document } = await failedCommand();

    expect(document).toMatchObject({
      state: 'finished',
      return_code: 3,
      stdout: 'out\n',
      stderr: 'err\n',
      success: false,
      reason: 'exited',
    });
  });

  it('the MCP server knows no tools but its own', async () => {
    await expect(session.client.callTool({ name: 'apply', arguments: {} })).rejects.toThrow(
      'Unknown tool: apply',
    );
  });

  it('the MCP server has jobs as resources', async () => {
    const { resourceTemplates } = await session.client.listResourceTemplates();
    expect(resourceTemplates.map(({ uriTemplate }) => uriTemplate)).toEqual([
      'meshwork://jobs/{job_id}',
    ]);
  });

  it('the MCP server refuses to read a resource that is no job', async () => {
    await expect(session.client.readResource({ uri: 'file:///etc/passwd' })).rejects.toThrow(
      'bad_argument',
    );
  });
});
