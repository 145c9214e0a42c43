/** `desk` is busy, and the clock of `tower` is ahead, so that ignored files don't travel unasked. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const AHEAD = join(import.meta.dirname, '../fixtures/clock-ahead.cjs');
const Makefile = `
build:
\t@mkdir -p dist && echo built > dist/app.js
all:
\t@mkdir -p logs && echo done > logs/build.log
check:
\t@cat dist/app.js || true
`;

let mesh: TestMesh;
let projects = 0;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower'], {
    env: { tower: { NODE_OPTIONS: `--require "${AHEAD}"` } },
    facts: { desk: { cpu_percent: 99 }, tower: { cpu_percent: 1 } },
  });
});
afterAll(() => mesh.stop());

function project(files: Readonly<Record<string, string>> = {}) {
  const cwd = mesh.folder(`projects/${++projects}`);
  writeTree(cwd, { Makefile, '.gitignore': 'dist\nlogs\n.cache\n', ...files });
  execFileSync('git', ['init', '-q'], { cwd });

  const desk = mesh.node('desk');
  return {
    product: () => readFileSync(join(cwd, 'dist/app.js'), 'utf8'),
    explain: (line: string) => desk.must(['explain', '--', line], { cwd }),
    run: async (line: string, ...flags: string[]) => {
      const { stdout } = await desk.run(['run', '--json', ...flags, '--', line], { cwd });
      return JSON.parse(stdout.toString()) as RunObject;
    },
  };
}

const NAMES_CLOCK = expect.stringContaining('the clock of tower');

const built = sharedRun(async () => {
  const made = project();
  return { ...made, result: await made.run('make build') };
});

it('a routed build whose products stay on a node with another clock makes them here', async () => {
  expect((await built()).product()).toBe('built\n');
});

it('a build that runs again because of a clock names it', async () => {
  expect((await built()).result.notices).toContainEqual(NAMES_CLOCK);
});

it('products that were lost because of a clock draw no command to their node', async () => {
  expect(await (await built()).explain('make check')).not.toContain("the project's newest");
});

const checked = sharedRun(async () => {
  const made = project({ 'dist/app.js': 'new' });
  return { ...made, result: await made.run('make check') };
});

it('a check does not start where a clock keeps its products away', async () => {
  expect((await checked()).result).toMatchObject({ stdout: 'new', notices: [NAMES_CLOCK] });
});

it('later commands avoid a node whose clock has kept products away', async () => {
  expect(await (await checked()).explain('make check')).toEqual(NAMES_CLOCK);
});

it('a named node with another clock gets the products', async () => {
  const result = await project({ 'dist/app.js': 'new' }).run('make check', '--on', 'tower');
  expect(result).toMatchObject({ executed_on: 'tower', stdout: 'new' });
});

it('logs and caches keep no build from a node with another clock', async () => {
  const result = await project({ 'logs/old.log': 'old', '.cache/entry': 'old' }).run('make all');
  expect(result).toMatchObject({ executed_on: 'tower', return_code: 0 });
});
