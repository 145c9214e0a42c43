import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { run, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { sharedRun, stepsInOrder } from '../fixtures/shared-run.ts';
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

const step = stepsInOrder();

const purgedAsCopy = step(() => node('desk').run(['leave', '--copy', '--purge']));

it('`leave --copy --purge` is refused for an only admin of which no copy is known', async () => {
  const { stderr } = await purgedAsCopy();
  expect(stderr.toString()).toContain('this node is the only admin');
});

const toldAtLeave = step(async () => {
  await runOn('desk', 'tower', 'cat a.txt; echo from desk');
  await runOn('tower', 'desk', 'cat a.txt; echo from tower');
  return node('tower').must(['leave']);
});

it('leave says what of others stays here', async () => {
  const told = await toldAtLeave();
  expect(told).toMatch(/this node keeps files of a project of desk \(.*workspaces rm/);
  expect(told).toMatch(/this node keeps the output of a command of others/);
});

it('leave says what of this node stays with others', async () => {
  expect(await toldAtLeave()).toMatch(
    /desk may keep files of this node's projects and output of its commands/,
  );
});

const inNextMesh = step(async () => {
  const alone = await node('tower').json(['run', '--local', '--', 'echo of a mesh of one']);
  const oldJob = (alone as { job_id: string }).job_id;
  await node('tower').must(['join'], { input: await node('desk').token() });
  await mesh.linked();
  const recentJob = await runOn('tower', 'tower', 'echo of this mesh');

  return {
    oldJob,
    recentJob,
    desk: { jobs: await jobsOf('desk'), oldLogs: await node('desk').run(['logs', oldJob]) },
    tower: { jobs: await jobsOf('tower'), oldLogs: await node('tower').must(['logs', oldJob]) },
  };
});

it('the next mesh is told nothing of jobs of the last one', async () => {
  const { oldJob, recentJob, desk } = await inNextMesh();
  expect(desk.jobs).toContain(recentJob);
  expect(desk.jobs).not.toContain(oldJob);
  expect(desk.oldLogs.code).toBe(125);
  expect(desk.oldLogs.stderr.toString()).toContain('[job_unknown]');
});

it("a node's own user is told of its jobs in all meshes", async () => {
  const { tower } = await inNextMesh();
  for (const command of ['from desk', 'from tower', 'of a mesh of one', 'of this mesh'])
    expect(tower.jobs).toContain(command);
  expect(tower.oldLogs).toBe('of a mesh of one\n');
});

const purged = step(async () => {
  const job = await runOn('tower', 'desk', 'cat a.txt');
  const before = { workspaces: await workspacesOf('desk'), jobs: await jobsOf('desk') };
  const told = await node('tower').must(['leave', '--purge']);
  return { job, before, told, workspacesAfterwards: await workspacesOf('desk') };
});

it('leave --purge removes what others keep of this node', async () => {
  const { job, before, told, workspacesAfterwards } = await purged();
  expect(before.jobs).toContain(job);
  expect(told).toMatch(/removed from desk: files of this node's projects/);
  expect(workspacesAfterwards).toHaveLength(before.workspaces.length - 1);
  await until('desk sees that tower is gone', async () => !(await jobsOf('desk')).includes(job));
});

const stoppedNodePurgedTwice = sharedRun(async () => {
  const away = join(mesh.root, 'away');
  await run(away, ['up', '--listen', '127.0.0.1:0', '--no-mdns']);
  await run(away, ['down']);
  return {
    first: await run(away, ['leave', '--purge']),
    second: await run(away, ['leave', '--purge']),
  };
});

it('leave --purge of a stopped node starts a daemon that listens only on loopback, without mDNS', async () => {
  const { code, stderr } = (await stoppedNodePurgedTwice()).first;
  expect(code, stderr.toString()).toBe(0);
  expect(stderr.toString()).toContain('listen 127.0.0.1:0, mDNS off');
});

it('leave --purge starts no daemon where there is no node', async () => {
  const { code, stdout, stderr } = (await stoppedNodePurgedTwice()).second;
  expect(code, stderr.toString()).toBe(0);
  expect(stdout.toString()).toMatch(/^there is no node in .*away/);
  expect(stderr.toString()).toBe('');
});
