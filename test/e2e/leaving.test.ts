import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { run, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';

/** What stays behind where a node leaves its mesh, and what the next mesh learns of it. */
let mesh: TestMesh;
let project: string;
const node = (name: string): TestNode => mesh.node(name);

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower']);
  project = mesh.folder('app');
  mkdirSync(join(project, '.git'));
  writeFileSync(join(project, '.meshwork.toml'), '');
  writeFileSync(join(project, 'a.txt'), 'one\n');
});

afterAll(() => mesh.stop());

const runOn = async (from: string, on: string, line: string): Promise<string> => {
  const ran = await node(from).json(['run', '--on', on, '--', line], { cwd: project });
  return (ran as { job_id: string }).job_id;
};
const jobsOf = async (name: string): Promise<string> =>
  JSON.stringify(await node(name).json(['jobs', '--all']));
const workspacesOf = async (name: string): Promise<readonly unknown[]> =>
  ((await node(name).json(['workspaces'])) as { workspaces: unknown[] }).workspaces;

it('`leave --copy --purge` keeps the key of an only admin of which no copy is known', async () => {
  const { stderr } = await node('desk').run(['leave', '--copy', '--purge']);
  expect(stderr.toString()).toContain('this node is the only admin');
});

it('leave says what of others stays here, and what of this node stays with others', async () => {
  await runOn('desk', 'tower', 'cat a.txt; echo from desk');
  await runOn('tower', 'desk', 'cat a.txt; echo from tower');
  const told = await node('tower').must(['leave']);
  expect(told).toMatch(/this node keeps files of a project of desk \(.*workspaces rm/);
  expect(told).toMatch(/this node keeps the output of a command of others/);
  expect(told).toMatch(/desk may keep files of this node's projects and output of its commands/);
});

it('the next mesh is told nothing of jobs of the last one, and the own user of all', async () => {
  const old = (await node('tower').json(['run', '--local', '--', 'echo of a mesh of one'])) as {
    job_id: string;
  };
  await node('tower').must(['join'], { input: await node('desk').token() });
  await mesh.linked();
  const recent = await runOn('tower', 'tower', 'echo of this mesh');
  const seen = await jobsOf('desk');
  expect(seen).toContain(recent);
  expect(seen).not.toContain(old.job_id);
  const asked = await node('desk').run(['logs', old.job_id]);
  expect(asked.code, asked.stderr.toString()).toBe(125);
  expect(asked.stderr.toString()).toContain('[job_unknown]');
  const own = await jobsOf('tower');
  for (const command of ['from desk', 'from tower', 'of a mesh of one', 'of this mesh'])
    expect(own).toContain(command);
  expect(await node('tower').must(['logs', old.job_id])).toBe('of a mesh of one\n');
});

it('leave --purge removes what others keep of this node', async () => {
  const job = await runOn('tower', 'desk', 'cat a.txt');
  const before = (await workspacesOf('desk')).length;
  expect(await jobsOf('desk')).toContain(job);
  expect(await node('tower').must(['leave', '--purge'])).toMatch(
    /removed from desk: files of this node's projects/,
  );
  expect((await workspacesOf('desk')).length).toBe(before - 1);
  await until('desk sees that tower is gone', async () => !(await jobsOf('desk')).includes(job));
});

it('leave --purge listens to nobody, and starts no daemon where there is no node', async () => {
  const away = join(mesh.root, 'away');
  await run(away, ['up', '--listen', '127.0.0.1:0', '--no-mdns']);
  await run(away, ['down']);
  const left = await run(away, ['leave', '--purge']);
  expect(left.code, left.stderr.toString()).toBe(0);
  expect(left.stderr.toString()).toContain('listen 127.0.0.1:0, mDNS off');
  const again = await run(away, ['leave', '--purge']);
  expect(again.code, again.stderr.toString()).toBe(0);
  expect(again.stdout.toString()).toMatch(/^there is no node in .*away/);
  expect(again.stderr.toString()).toBe('');
});
