/**
 * An agent works test-first with the real pytest and default settings, between two Macs and between two
 * Linuxes. `desk` is busy, and nothing has passed on `laptop`.
 *
 * Each check sleeps for a second, or it would stay at the desk as a short command.
 */
import { execFileSync } from 'node:child_process';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { type Equipment, makeHome, UnlikeMachines } from '../fixtures/unlike-machines.ts';

const PYTHON = toolFolder('python-313');

type Files = Readonly<Record<string, string>>;

const pytestWith = (sum: number, statement = 'pass'): Files => ({
  'pytest.ini': '[pytest]\n',
  'test_sum.py': `import time
def test_pause():
    time.sleep(1)
def test_sum(tmp_path):
    ${statement}
    assert ${sum} == 5, object()
`,
});

const equipment: Equipment = {
  folders: PYTHON === null ? [] : [PYTHON],
  tools: ['python3', 'pytest'],
  homeFiles: {},
};

interface Machines {
  readonly mesh: TestMesh;
  stop(): Promise<void>;
}

async function startMacs(): Promise<Machines> {
  const machines = await UnlikeMachines.start(undefined, equipment);
  await machines.overload('desk');
  return machines;
}

async function startLinuxes(): Promise<Machines> {
  const further = equipment.tools.map((name) => [name, '1.0.0'] as const);
  const tools = { ...MACHINE_TOOLS, ...Object.fromEntries(further) };
  const mesh = await TestMesh.start(['desk', 'laptop'], {
    env: { desk: makeHome('desk', equipment), laptop: makeHome('laptop', equipment) },
    facts: { desk: { tools, cpu_percent: 99 }, laptop: { tools, cpu_percent: 1 } },
  });
  return { mesh, stop: () => mesh.stop() };
}

describe.skipIf(PYTHON === null).each([
  { between: 'Macs', start: startMacs },
  { between: 'Linuxes', start: startLinuxes },
])('between $between', ({ between, start }) => {
  let machines: Machines;
  let projects = 0;
  beforeAll(async () => {
    machines = await start();
  });
  afterAll(() => machines.stop());

  function newProject(): string {
    const cwd = machines.mesh.folder(`ada/app${++projects}`);
    writeTree(cwd, { '.gitignore': '__pycache__\n' });
    execFileSync('git', ['init', '-q'], { cwd });
    return cwd;
  }

  /** Runs the line once after each edit. */
  async function runAfterEach(
    edits: readonly Files[],
    line: string,
    cwd = newProject(),
  ): Promise<RunObject[]> {
    const runs: RunObject[] = [];
    for (const files of edits) {
      writeTree(cwd, files);
      const words = ['run', '--auto', '--json', '--', line];
      const { stdout } = await machines.mesh.node('desk').run(words, { cwd });
      runs.push(JSON.parse(stdout.toString()) as RunObject);
    }
    return runs;
  }

  it.each(['pytest', 'pytest 2>&1 | tail -20'])(
    `between ${between}, \`%s\` that is red on both machines twice stays here until it has passed`,
    async (line) => {
      const edits = [3, 4, 5].map((sum) => pytestWith(sum));
      expect(await runAfterEach(edits, line)).toMatchObject([
        { executed_on: 'desk', attempts: 2, stdout: expect.stringContaining('1 failed') },
        { executed_on: 'desk', attempts: 2, stdout: expect.stringContaining('1 failed') },
        { executed_on: 'desk', attempts: 1, stdout: expect.stringContaining('2 passed') },
      ]);
    },
  );

  it(`between ${between}, the repeat is green once a new test's folder is made only in this home`, async () => {
    const cwd = newProject();
    const needsFolder = 'import os; assert os.path.isdir(os.path.expanduser("~/samples"))';
    const earlier = await runAfterEach([pytestWith(5), pytestWith(5, needsFolder)], 'pytest', cwd);
    await machines.mesh.node('desk').must(['run', '--local', '--', 'mkdir ~/samples']);
    expect([...earlier, ...(await runAfterEach([{}], 'pytest | tail', cwd))]).toMatchObject([
      { executed_on: 'laptop', return_code: 0 },
      { executed_on: 'laptop', return_code: 1 },
      { executed_on: 'desk', attempts: 1, stdout: expect.stringContaining('2 passed') },
    ]);
  });

  it(`between ${between}, a check that may start a compiled program is repeated here only if builds come home`, async () => {
    const source = { 'sum.c': 'int main(void) { return 0; }\n' };
    const edits = [{ ...source, ...pytestWith(5) }, pytestWith(4), {}];
    expect(await runAfterEach(edits, 'pytest')).toMatchObject([
      { executed_on: 'laptop', return_code: 0 },
      { executed_on: 'laptop', return_code: 1 },
      { executed_on: between === 'Macs' ? 'laptop' : 'desk', attempts: 1 },
    ]);
  });

  it(`between ${between}, a check that compiles is repeated here once, also with another filter`, async () => {
    const cwd = newProject();
    const programWith = (code: number): Files => ({
      Makefile:
        'check:\n\tmkdir -p target\n\tcc -o target/sum sum.c\n\tsleep 1\n\tgrep -q "return 0" sum.c\n',
      '.gitignore': 'target\n',
      'sum.c': `int main(void) { return ${code}; }\n`,
    });
    const edits = [programWith(0), programWith(1)];
    const earlier = await runAfterEach(edits, 'make check | tail -1', cwd);
    const repeats = await runAfterEach([{}, {}], 'make check | tail -9', cwd);
    const runs = [...earlier, ...repeats];
    expect(runs, JSON.stringify(runs, null, 1)).toMatchObject([
      { executed_on: 'laptop' },
      { executed_on: 'laptop' },
      { executed_on: 'desk', attempts: 1 },
      { executed_on: 'laptop', attempts: 1 },
    ]);
  });
});
