/** A MESHWORK_HOME is copied whole while its node has jobs, and is started on the same machine. */
import { cpSync, lstatSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { TestMesh, TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';

let mesh: TestMesh;
let desk: TestNode;
let copy: TestNode;
let runningJob: string;
let queuedJob: string;

async function submit(line: string): Promise<string> {
  const words = ['run', '--local', '--lock', 'turn', '--background', '--', line];
  return (await desk.must(words, { cwd: mesh.root })).trim();
}

beforeAll(async () => {
  mesh = await TestMesh.start(['desk']);
  desk = mesh.node('desk');
  copy = new TestNode(mesh.root, 'copy', {});

  runningJob = await submit('echo begun; until [ -e go ]; do sleep 0.1; done');
  await until('the job runs', async () => (await desk.must(['logs', runningJob])) !== '');
  queuedJob = await submit('echo once >> runs');

  cpSync(desk.home, copy.home, { recursive: true, filter: (path) => !lstatSync(path).isSocket() });
  await copy.up();
  await copy.run(['wait', runningJob]);
  writeFileSync(join(mesh.root, 'go'), '');
});

afterAll(async () => {
  await copy.end();
  await mesh.stop();
});

test('the start of a copy does not end the jobs of its original', async () => {
  expect((await desk.run(['wait', runningJob])).code).toBe(0);
});

test('a job that was queued when its home was copied runs only once', async () => {
  await desk.must(['wait', queuedJob]);
  const atCopy = await copy.run(['wait', queuedJob]);

  expect(readFileSync(join(mesh.root, 'runs'), 'utf8')).toBe('once\n');
  expect(atCopy.stderr.toString()).toContain('before this MESHWORK_HOME was copied');
});
