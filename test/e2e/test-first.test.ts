/**
 * An agent works test-first with a real test runner. `desk` is busy, and the suite has passed on
 * `tower`.
 */
import { execFileSync } from 'node:child_process';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const PYTEST = toolFolder('pytest-9');
const env = { PATH: `${PYTEST}:${barePath}` };

let mesh: TestMesh;
let projects = 0;

beforeAll(async () => {
  const tools = { ...MACHINE_TOOLS, pytest: '1.0.0' };
  mesh = await TestMesh.start(['desk', 'tower'], {
    env: { desk: env, tower: env },
    facts: { desk: { tools, cpu_percent: 99 }, tower: { tools, cpu_percent: 1 } },
  });
});

afterAll(() => mesh.stop());

const testWith = (statement: string): string =>
  `import subprocess\ndef test_new():\n    ${statement}\n`;

it.skipIf(PYTEST === null).each([
  {
    test: 'is red',
    path: 'tests/test_new.py',
    statement: 'import shop.not_written_yet',
    attempts: 1,
  },
  { test: 'lacks a package', path: 'tests/test_new.py', statement: 'import own_tool', attempts: 2 },
  {
    test: 'lacks a program',
    path: 'tests/test_new.py',
    statement: 'subprocess.run(["own-converter"])',
    attempts: 2,
  },
  { test: 'lies beside testpaths', path: 'e2e/test_new.py', statement: 'assert 0', attempts: 2 },
])('a new test of pytest that $test has $attempts tries', async ({ path, statement, attempts }) => {
  const cwd = mesh.folder(`projects/${++projects}`);
  const run = async (line: string): Promise<RunObject> => {
    const words = ['run', '--auto', '--json', '--', line];
    const { stdout } = await mesh.node('desk').run(words, { cwd, env });
    return JSON.parse(stdout.toString()) as RunObject;
  };
  writeTree(cwd, {
    '.gitignore': '__pycache__\n',
    'pytest.ini': '[pytest]\ntestpaths = tests\n',
    'tests/shop/__init__.py': '',
    'tests/test_old.py': testWith('pass'),
  });
  execFileSync('git', ['init', '-q'], { cwd });
  expect(await run('pytest -q')).toMatchObject({ return_code: 0, executed_on: 'tower' });

  writeTree(cwd, { [path]: testWith(statement) });
  expect(await run(`pytest ${path}::test_new -x 2>&1 | tail -30`)).toMatchObject({
    stdout: expect.stringContaining('1 failed'),
    executed_on: attempts === 1 ? 'tower' : 'desk',
    attempts,
  });
});
