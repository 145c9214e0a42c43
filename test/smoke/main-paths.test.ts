/**
 * Takes each main path of the built product once, on two real daemons. It needs only Node.js and
 * git, and belongs to the short run.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { SplitReport } from '../../src/split/split-facts.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { wasPassedOver } from '../fixtures/passed-over.ts';
import { splitOver } from '../fixtures/split-outcome.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const BUSY = { cores: 1, cpu_percent: 95, load_1m: 4 };
const IDLE = { cores: 1 };
const PRINT_NODE = 'basename "$MESHWORK_HOME"';

const testFile = (name: string): string => `require('node:test').test('${name}', () => {});\n`;
const SUITE = { 'a.test.js': testFile('a'), 'b.test.js': testFile('b') };

let mesh: TestMesh;
let desk: TestNode;
let tower: TestNode;
let agent: McpSession;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower'], {
    facts: { desk: IDLE, tower: IDLE },
    pair: false,
  });
  desk = mesh.node('desk');
  tower = mesh.node('tower');
  await tower.must(['join', await desk.token()]);
  await mesh.linked();
  agent = await McpSession.start(desk.home, mesh.folder('projects'));
});

afterAll(async () => {
  await agent.close();
  await mesh.stop();
});

function project(name: string, files: Readonly<Record<string, string>>): string {
  const root = mesh.folder(`projects/${name}`);
  writeTree(root, files);
  execFileSync('git', ['init', '-q'], { cwd: root });
  return root;
}

/** Lets desk say this of itself, and waits until both nodes know it. */
async function setLoadOfDesk(facts: typeof BUSY | typeof IDLE): Promise<void> {
  const status = facts === BUSY ? 'overloaded' : 'healthy';
  desk.setFacts(facts);
  for (const node of mesh.nodes) {
    await node.sees(`desk ${status}`, ({ nodes }) =>
      nodes.some((row) => row.name === 'desk' && row.status === status),
    );
  }
}

it('two nodes that `invite` and `join` have paired show one mesh', async () => {
  const shown = await tower.json(['status']);
  expect(shown).toMatchObject({
    mesh_id: (await desk.status()).mesh_id,
    nodes: expect.arrayContaining([expect.objectContaining({ name: 'desk', reachable: true })]),
  });
});

it('a node hears the load of another one', async () => {
  await setLoadOfDesk(BUSY);
  const { nodes } = await tower.status();
  expect(nodes.find(({ name }) => name === 'desk')).toMatchObject({ cpu_percent: 95, load_1m: 4 });
});

it('a command on another node gives its input, both outputs and its exit code', async () => {
  const line = `cat; ${PRINT_NODE}; echo trouble >&2; exit 3`;
  const cwd = project('streams', { 'a.txt': 'one\n' });
  const ran = await desk.run(['run', '--on', 'tower', '--', line], { cwd, input: 'typed\n' });
  expect({ code: ran.code, stdout: String(ran.stdout), stderr: String(ran.stderr) }).toEqual({
    code: 3,
    stdout: 'typed\ntower\n',
    stderr: expect.stringContaining('trouble\n'),
  });
});

it('a command on another node finds the files, and its changes come back', async () => {
  const cwd = project('files', { 'in.txt': 'one\n', 'old.txt': 'old\n', 'kept.txt': 'kept\n' });
  const line = 'tr a-z A-Z < in.txt > out.txt; rm old.txt';
  const ran = await desk.json(['run', '--on', 'tower', '--', line], { cwd });
  expect(ran).toMatchObject({ changes: { returned: ['out.txt'], deleted: ['old.txt'] } });
  expect(readFileSync(join(cwd, 'out.txt'), 'utf8')).toBe('ONE\n');
  expect(existsSync(join(cwd, 'old.txt'))).toBe(false);
});

it('`explain` routes the tests of a busy node to the idle one', async () => {
  await setLoadOfDesk(BUSY);
  const cwd = project('explained', SUITE);
  expect(await desk.json(['explain', '--', 'node --test'], { cwd })).toMatchObject({
    class: 'heavy',
    would_run_on: 'tower',
  });
});

it('cluster_bash sends the tests of a busy node to the idle one', async () => {
  await setLoadOfDesk(BUSY);
  const cwd = project('routed', SUITE);
  const { document } = await agent.call('cluster_bash', { command: 'node --test', cwd });
  // On a machine with too much to do, tower may not answer in time, and desk is then the right node.
  const node = wasPassedOver(document) ? expect.any(String) : 'tower';
  expect(document).toMatchObject({ return_code: 0, executed_on: node });
});

it('a test that fails only on the idle node runs here again, and only that run counts', async () => {
  await setLoadOfDesk(BUSY);
  const needsDesk = "require('node:assert').match(process.env.MESHWORK_HOME, /desk$/);\n";
  const cwd = project('tried', { 'a.test.js': needsDesk });
  const { document } = await agent.call('cluster_bash', { command: 'node --test', cwd });
  expect(document).toMatchObject({
    return_code: 0,
    executed_on: 'desk',
    stdout: expect.not.stringContaining('AssertionError'),
    // On a machine with too much to do, tower may not answer in time, and gets no try.
    ...(!wasPassedOver(document) && { attempts: 2 }),
  });
});

it('cluster_status names both nodes', async () => {
  const { document } = await agent.call('cluster_status', {});
  const names = (document['nodes'] as { name: string }[]).map(({ name }) => name);
  expect(names.toSorted()).toEqual(['desk', 'tower']);
});

it('offload_to runs a command on the node that it names', async () => {
  const cwd = project('offloaded', { 'a.txt': 'one\n' });
  const { document } = await agent.call('offload_to', {
    node_id: 'tower',
    command: PRINT_NODE,
    cwd,
  });
  expect(document).toMatchObject({ return_code: 0, stdout: 'tower\n' });
});

it('parallel_execute gives the result of each command, in their order', async () => {
  const cwd = project('batch', { 'a.txt': 'one\n' });
  const commands = ['cat a.txt', 'exit 4', 'echo three'];
  const { document } = await agent.call('parallel_execute', { commands, cwd });
  expect(document).toMatchObject({
    succeeded: 2,
    failed: 1,
    results: [{ stdout: 'one\n' }, { return_code: 4 }, { stdout: 'three\n' }],
  });
});

it('a split suite runs on both nodes, and has one verdict', async () => {
  await setLoadOfDesk(IDLE);
  // Each file waits for the other one, so that no node can run both, however late the other begins.
  const marks = mesh.folder('marks');
  const meeting = (own: string, other: string): string => `const fs = require('node:fs');
require('node:test').test('${own}', async () => {
  const marks = fs.readFileSync('marks', 'utf8');
  fs.writeFileSync(marks + '/${own}', '');
  while (!fs.existsSync(marks + '/${other}')) await require('node:timers/promises').setTimeout(20);
});\n`;
  const cwd = project('split', {
    marks,
    'a.test.js': meeting('a', 'b'),
    'b.test.js': meeting('b', 'a'),
  });
  const ran = (await desk.json(['run', '--split', '--', 'node --test'], { cwd })) as SplitReport;
  expect({ nodes: splitOver(ran), tests: ran.tests }).toMatchObject({
    nodes: ['desk', 'tower'],
    tests: { passed: 2, failed: 0 },
  });
});
