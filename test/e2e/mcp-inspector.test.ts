import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { isLacking } from '../fixtures/needs.ts';
import { CLI, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { npmSettings } from '../fixtures/npm-settings.ts';

/**
 * A second, independent client: MCP Inspector's command line. It is no dependency: npm fetches it
 * for this test.
 */
const INSPECTOR = '@modelcontextprotocol/inspector-cli@0.15.0';
const INSTALL_MS_MAX = 200_000;

let root = '';
let mesh: TestMesh;
/** Why the inspector is not here, or null. */
let missing: string | null = null;

beforeAll(async () => {
  root = realpathSync(mkdtempSync(join(tmpdir(), 'mwi-')));
  mesh = await TestMesh.start(['desk']);
  // A package of its own, so that npm installs here and nowhere above.
  writeFileSync(join(root, 'package.json'), '{"name":"inspector-test","private":true}');
  const install = [
    'install',
    '--ignore-scripts',
    '--no-audit',
    '--no-fund',
    '--prefer-offline',
    '--fetch-retries=1',
    INSPECTOR,
  ];
  try {
    const ran = await startProgram('npm', install, {
      cwd: root,
      timeoutMs: INSTALL_MS_MAX,
      env: npmSettings,
    }).done;
    if (ran.code !== 0) missing = `npm could not install it: ${ran.stderr.toString().slice(-500)}`;
  } catch (error) {
    missing = String(error);
  }
  isLacking('MCP Inspector', missing);
});

afterAll(async () => {
  if (root !== '') rmSync(root, { recursive: true, force: true });
  await mesh.stop();
});

interface Inspected {
  readonly tools?: readonly { readonly name: string }[];
  readonly isError?: boolean;
  readonly structuredContent?: Record<string, unknown>;
}

async function inspect(...args: string[]): Promise<Inspected> {
  const program = join(root, 'node_modules/.bin/mcp-inspector-cli');
  const server = ['--cli', process.execPath, CLI, '--home', mesh.node('desk').home, 'mcp'];
  const ran = await startProgram(program, [...server, ...args], { cwd: mesh.folder('project') })
    .done;
  if (ran.code !== 0) throw new Error(`inspector ended with ${ran.code}: ${ran.stderr}`);
  return JSON.parse(ran.stdout.toString()) as Inspected;
}

const call = (name: string, ...args: string[]): Promise<Inspected> =>
  inspect(
    '--method',
    'tools/call',
    '--tool-name',
    name,
    ...args.flatMap((arg) => ['--tool-arg', arg]),
  );

describe('MCP Inspector', () => {
  beforeEach((context) => {
    if (missing !== null) context.skip(missing);
  });

  it('MCP Inspector lists every tool', async () => {
    const { tools } = await inspect('--method', 'tools/list');
    expect(tools?.map(({ name }) => name).sort()).toEqual([
      'cluster_bash',
      'cluster_status',
      'explain_route',
      'job_cancel',
      'job_diff',
      'job_list',
      'job_output',
      'job_undo',
      'offload_to',
      'parallel_execute',
    ]);
  });

  it('MCP Inspector runs a command, here or on a node that cluster_status has named', async () => {
    const status = await call('cluster_status');
    const [node] = (status.structuredContent?.['nodes'] ?? []) as { name: string }[];
    const command = 'command=echo hi; exit 2';
    for (const ran of [
      await call('cluster_bash', command),
      await call('offload_to', command, `node_id=${node?.name}`),
    ]) {
      expect(ran).toMatchObject({
        isError: false,
        structuredContent: { return_code: 2, stdout: 'hi\n' },
      });
    }
  });

  it('MCP Inspector runs a batch', async () => {
    const batch = await call('parallel_execute', 'commands=["echo a","exit 3"]');
    expect(batch.structuredContent).toMatchObject({ succeeded: 1, failed: 1 });
  });

  it('MCP Inspector has a route explained', async () => {
    expect((await call('explain_route', 'command=git push')).structuredContent).toMatchObject({
      class: 'bound',
    });
  });

  it('MCP Inspector gets an error for a bad argument', async () => {
    expect(await call('cluster_bash', 'command=ls', 'timeout_s=-1')).toMatchObject({
      isError: true,
    });
  });
});
