import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { lacks } from '../fixtures/needs.ts';
import { cleanEnv, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { jobsAt } from '../fixtures/side-steps.ts';
import { VIM } from '../fixtures/tmux.ts';
import { until } from '../fixtures/until.ts';

/** What an editor calls, in a shell that has the shims. The mesh has one slot, on `tower`. */
let mesh: TestMesh;
let project: string;
let startOfShims: string;

const bin = mkdtempSync(join(tmpdir(), 'editors-'));
const env = { PATH: `${bin}:${cleanEnv()['PATH']}`, SHELL: '/bin/sh' };

const FORMATTED = 'package main\n';
const TOOLS = { gofmt: '[ $# != 0 ] || tr -s " "', ruff: 'echo "job: $MESHWORK_JOB_ID"' };

beforeAll(async () => {
  for (const [name, code] of Object.entries(TOOLS))
    writeFileSync(join(bin, name), `#!/bin/sh\n${code}\n`, { mode: 0o755 });

  const upFlags = { desk: ['--slots', '0'], tower: ['--slots', '1'] };
  mesh = await TestMesh.start(['desk', 'tower'], { upFlags, env: { desk: env, tower: env } });
  project = mesh.folder('app');
  writeFileSync(join(project, '.meshwork.toml'), '');
  startOfShims = await mesh.node('desk').must(['shims', 'bash'], { cwd: project, env });
});
afterAll(async () => {
  await mesh.stop();
  rmSync(bin, { recursive: true });
});

async function typed(line: string): Promise<string> {
  const script = `${startOfShims}\n${line} 2>&1`;
  const { stdout } = await startProgram('bash', ['-c', script], { cwd: project, env }).done;
  return stdout.toString();
}

/** Has vim format a source by `:%!gofmt`, and returns what it has saved. */
async function formattedInVim(): Promise<string> {
  writeFileSync(join(project, 'main.go'), 'package    main\n');
  await typed(`${VIM} -e -s -c '%!gofmt' -c wq main.go </dev/null`);
  return readFileSync(join(project, 'main.go'), 'utf8');
}

const jobCount = async (): Promise<number> => (await jobsAt(mesh.node('desk'), true)).length;

it.skipIf(lacks('vim'))('a formatter that vim calls behind a shim is no job', async () => {
  const before = await jobCount();
  expect(await formattedInVim()).toBe(FORMATTED);
  expect(await jobCount()).toBe(before);
});

it.skipIf(lacks('vim'))('vim formats behind a shim while all slots are taken', async () => {
  const desk = mesh.node('desk');
  const job = await desk.must(['run', '--background', '--on', 'tower', '--', 'sleep 600']);
  onTestFinished(async () => void (await desk.must(['cancel', job.trim()])));
  await until('the slot is taken', async () =>
    (await jobsAt(desk)).some(({ state }) => state === 'running'),
  );
  expect(await formattedInVim()).toBe(FORMATTED);
});

it('a language server behind a shim runs without a job and without a word', async () => {
  expect(await typed('ruff server')).toBe('job: \n');
});

it('a formatter that is given files is a job behind a shim, also if its stdin is a pipe', async () => {
  const before = await jobCount();
  await typed('echo y | gofmt -l .');
  expect(await jobCount()).toBe(before + 1);
});
