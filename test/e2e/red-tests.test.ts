/**
 * An agent works test-first through real task runners, with `second_try = "if_lacking"`. `desk` is
 * busy, and nothing has passed on `tower`.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const FOLDERS = { tox: toolFolder('tox'), turbo: toolFolder('turbo'), pnpm: toolFolder('pnpm') };
const PATH = [...Object.values(FOLDERS), barePath].filter((folder) => folder !== null).join(':');
const ENV = {
  PATH,
  TURBO_TELEMETRY_DISABLED: '1',
  TURBO_NO_UPDATE_NOTIFIER: '1',
  npm_config_update_notifier: 'false',
  VIRTUALENV_NO_SEED: '1',
};

// The only test of each project starts the program that the file `web/program` names.
const TOX = {
  'tox.ini': '[tox]\nskipsdist = true\n[testenv]\ncommands = python -m unittest\n',
  'test_a.py': `import subprocess, unittest
class Test(unittest.TestCase):
    def test_a(self):
        subprocess.run(open("web/program").read(), check=True)
`,
};
const WORKSPACE = {
  'package.json': '{"name": "app", "packageManager": "pnpm@10.33.0"}',
  'pnpm-workspace.yaml': 'packages: [web]\nmanagePackageManagerVersions: false\n',
  'turbo.json': '{"tasks": {"test": {}}}',
  'web/package.json': '{"name": "web", "scripts": {"test": "node --test"}}',
  'web/a.test.js': `const program = require('node:fs').readFileSync('program', 'utf8');
require('node:child_process').execFileSync(program);
`,
};

let mesh: TestMesh;
let ownPrograms: string;
let projects = 0;

beforeAll(async () => {
  const tools = { ...MACHINE_TOOLS, tox: '', turbo: '', pnpm: '' };
  mesh = await TestMesh.start(['desk', 'tower'], {
    env: { desk: { ...ENV, MESHWORK_JOBS_SECOND_TRY: 'if_lacking' }, tower: ENV },
    facts: { desk: { tools, cpu_percent: 99, cores: 16, load_1m: 64 }, tower: { tools } },
  });
  ownPrograms = mesh.folder('bin');
  writeFileSync(join(ownPrograms, 'own-converter'), '#!/bin/sh\n', { mode: 0o755 });
});

afterAll(() => mesh.stop());

/** Runs the line in a new project, once for each program that its test is to start. */
async function runWith(programs: string[], line: string, files: Record<string, string>) {
  const cwd = mesh.folder(`projects/${++projects}`);
  writeTree(cwd, { '.gitignore': '.tox\n.turbo\nnode_modules\n__pycache__\n', ...files });
  execFileSync('git', ['init', '-q'], { cwd });

  const env = { ...ENV, PATH: `${ownPrograms}:${PATH}` };
  const runs: RunObject[] = [];
  for (const program of programs) {
    writeTree(cwd, { 'web/program': program });
    const words = ['run', '--auto', '--json', '--', line];
    const { stdout } = await mesh.node('desk').run(words, { cwd, env });
    runs.push(JSON.parse(stdout.toString()) as RunObject);
  }
  return runs;
}

describe.each([
  { line: 'tox', files: TOX, needs: [FOLDERS.tox] },
  { line: 'turbo run test', files: WORKSPACE, needs: [FOLDERS.turbo, FOLDERS.pnpm] },
  { line: 'pnpm --filter web test', files: WORKSPACE, needs: [FOLDERS.pnpm] },
])('$line', ({ line, files, needs }) => {
  const lacksTool = needs.includes(null);

  it.skipIf(lacksTool)('a test that is red twice and then green never runs here', async () => {
    expect(await runWith(['false', 'false', 'true'], line, files)).toMatchObject(
      [1, 1, 0].map((code) => ({ return_code: code, executed_on: 'tower', attempts: 1 })),
    );
  });

  it.skipIf(lacksTool)('a test whose program is missing there ends green', async () => {
    expect(await runWith(['own-converter'], line, files)).toMatchObject([
      { return_code: 0, executed_on: 'desk', attempts: 2 },
    ]);
  });
});
