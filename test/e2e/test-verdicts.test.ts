/**
 * What the output of tests adds to their exit code. `desk` is busy, so whatever may leave runs on
 * `tower` first. A stand-in for each runner prints what the test asks for on that node.
 */
import { execFileSync } from 'node:child_process';
import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { STDOUT_WAIT_MS_MAX } from '../../src/jobs/rules/tries/first-try.ts';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { barePath } from '../fixtures/bare-machine.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { CLI, PATIENT, startProgram, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { logOf } from '../fixtures/side-steps.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const RUNNER = `#!/bin/sh
case "$MESHWORK_HOME" in *tower) node=tower ;; *) node=desk ;; esac
echo "on $node"
. "./$node.sh"
`;
const skips = (count: number): string => `echo "3 passed, ${count} skipped in 0.01s"`;
const GREEN = 'echo "3 passed in 0.01s"';
const RED = 'echo "1 failed, 2 passed in 0.01s"; exit 1';
const missing = (file: string): string => `echo "No such file or directory: '${file}'"`;
const LACKS = `${missing('/home/ada/data.csv')}; ${RED}`;

const ONCE = { executed_on: 'tower', attempts: 1 };
const TWICE = { executed_on: 'desk', attempts: 2 };
const ONLY_HERE = { executed_on: 'desk', attempts: 1 };

let mesh: TestMesh;
let desk: TestNode;
let projects = 0;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower'], {
    env: { desk: PATIENT },
    facts: { desk: { cpu_percent: 99 }, tower: { cpu_percent: 1 } },
  });
  desk = mesh.node('desk');
});

afterAll(() => mesh.stop());

function project(onTower: string, onDesk = onTower) {
  const cwd = mesh.folder(`projects/${++projects}`);
  const options = { cwd, env: { PATH: barePath } };
  const prints = (there: string, here = there): void =>
    writeTree(cwd, { 'tower.sh': there, 'desk.sh': here });

  writeTree(cwd, { Makefile: 'test:\n\t@bin/pytest\nlint:\n\t@sh tower.sh\n' });
  for (const runner of ['bin/pytest', 'bin/jest']) {
    writeTree(cwd, { [runner]: RUNNER });
    chmodSync(join(cwd, runner), 0o755);
  }
  prints(onTower, onDesk);
  execFileSync('git', ['init', '-q'], { cwd });

  return {
    cwd,
    options,
    prints,
    run: async (line = 'bin/pytest', ...flags: string[]): Promise<RunObject> => {
      const { stdout } = await desk.run(['run', '--json', ...flags, '--', line], options);
      return JSON.parse(stdout.toString()) as RunObject;
    },
    stdoutOf: async (line: string): Promise<string> =>
      (await desk.run(['run', '--', line], options)).stdout.toString(),
  };
}

describe('skipped tests', () => {
  it('a red test that skips itself on its node fails an agent, and that node is left out', async () => {
    const { cwd, run } = project(skips(1), RED);
    const agent = await McpSession.start(desk.home, cwd);
    const { document } = await agent.call('cluster_bash', { command: 'bin/pytest', cwd });
    await agent.close();

    expect(document).toMatchObject({
      ...TWICE,
      return_code: 1,
      notices: [expect.stringContaining('it skipped more tests on tower than here')],
    });
    expect(await run()).toMatchObject(ONLY_HERE);
  });

  it('tests that skip here too cost one second try, also if a lockfile changes', async () => {
    const { cwd, run } = project(skips(2));
    expect(await run()).toMatchObject({ ...TWICE, return_code: 0 });
    expect(await run('bin/pytest -q 2>&1 | tail -1')).toMatchObject(ONCE);
    expect(await run('bin/pytest tests/test_a.py')).toMatchObject(ONCE);

    writeFileSync(join(cwd, 'Cargo.lock'), '');
    expect(await run()).toMatchObject(ONCE);
  });

  it('a count of skips holds until a run here gives another', async () => {
    const { cwd, prints, run } = project(skips(2));
    await run();
    writeFileSync(join(cwd, 'Cargo.lock'), '');
    prints(skips(2), skips(1));
    await run('bin/pytest', '--local');
    expect(await run()).toMatchObject(TWICE);
  });

  it('a file gets only the try that counts, also from a node that has passed the line', async () => {
    const { options, prints, run } = project(GREEN);
    await run();
    prints(skips(1), GREEN);
    const file = join(mesh.folder('outputs'), 'out.txt');
    const words = [process.execPath, CLI, '--home', desk.home, 'run', '--', 'bin/pytest'];
    await startProgram('sh', ['-c', '"$@" > "$0"', file, ...words], options).done;
    expect(readFileSync(file, 'utf8')).toBe('on desk\n3 passed in 0.01s\n');
  });

  it('a file for both outputs is written live, and gets both tries', async () => {
    const file = join(mesh.folder('outputs'), 'both.log');
    const go = `${file}.go`;
    onTestFinished(() => writeFileSync(go, ''));
    const { options } = project(`until [ -e '${go}' ]; do sleep 0.05; done; ${RED}`, GREEN);
    const words = [process.execPath, CLI, '--home', desk.home, 'run', '--', 'bin/pytest'];
    const { done } = startProgram('sh', ['-c', '"$@" > "$0" 2>&1', file, ...words], options);
    const log = (): string => readFileSync(file, 'utf8');

    await expect.poll(log, { timeout: STDOUT_WAIT_MS_MAX / 2 }).toContain('on tower');
    writeFileSync(go, '');
    await done;
    expect(log()).toMatch(/1 failed.*\n.*only what follows counts\non desk\n3 passed/);
  });

  it('a count of skips holds behind another launcher, and beside another command', async () => {
    const { run } = project(skips(2));
    await run('bin/pytest tests/test_a.py', '--local');
    expect(await run('nice ./bin/pytest tests/test_a.py')).toMatchObject(ONCE);
    expect(await run('ls && bin/pytest tests/test_a.py')).toMatchObject(ONCE);
  });

  it("a suite's count covers no part on a node that has skipped more of that suite", async () => {
    const { cwd, prints, run } = project(skips(3), skips(2));
    await run();
    prints(skips(1), RED);
    // This ends the avoidance of the node.
    writeFileSync(join(cwd, 'Cargo.lock'), '');
    expect(await run('bin/pytest tests/test_a.py')).toMatchObject({ ...TWICE, return_code: 1 });
  });

  it('a node that skips a red test is avoided in each spelling of the check', async () => {
    const { run } = project(skips(1), RED);
    await run('make test');
    expect(await run('bin/pytest -q tests/test_a.py')).toMatchObject(ONLY_HERE);
  });

  it('a pass whose skips are confirmed earns its node trust', async () => {
    const { prints, run } = project(skips(2));
    await run();
    prints(RED);
    expect(await run()).toMatchObject(ONCE);
  });

  it('a run here teaches the count, and one more skip on a trusted node gets a second try', async () => {
    const { prints, run } = project(skips(2));
    await run('make test', '--local');
    expect(await run('make test')).toMatchObject(ONCE);

    prints(skips(3), skips(2));
    expect(await run('make test')).toMatchObject(TWICE);
  });

  it('a line that picks tests by name runs once, and teaches nothing', async () => {
    const { run } = project('echo "Tests:       9 skipped, 1 passed, 10 total"');
    expect(await run('bin/jest -t adds')).toMatchObject(ONCE);
    await run('bin/jest -t adds', '--local');
    expect(await run('bin/jest')).toMatchObject(TWICE);
  });

  it('a pass on a named node counts whatever it skips', async () => {
    const { run } = project(skips(1), RED);
    expect(await run('bin/pytest', '--on', 'tower')).toMatchObject({ ...ONCE, return_code: 0 });
  });

  it.each(['bin/pytest > test.log', 'cd bin && cd .. && make test > ignored.log 2>&1; echo $?'])(
    'a red test that skips itself runs again if its output is redirected: %s',
    async (line) => {
      const { cwd, run } = project(skips(1), RED);
      writeTree(cwd, { '.gitignore': 'ignored.log\n' });
      expect(await run(line)).toMatchObject(TWICE);
      expect(readFileSync(join(cwd, /\w+\.log/.exec(line)?.[0] ?? ''), 'utf8')).toMatch(
        /^on desk\n1 failed/,
      );
    },
  );

  it('redirected tests that skip here too cost one second try', async () => {
    const { run } = project(skips(2));
    expect(await run('bin/pytest > test.log')).toMatchObject({ ...TWICE, return_code: 0 });
    expect(await run('bin/pytest > test.log')).toMatchObject(ONCE);
    expect(await run('bin/pytest > test.log; cat test.log')).toMatchObject(ONCE);
  });

  it('the redirected output of an earlier run does not count', async () => {
    const { cwd, run } = project(GREEN);
    writeTree(cwd, { 'test.log': '3 passed, 1 skipped in 0.01s\n' });
    expect(await run('bin/pytest > test.log')).toMatchObject(ONCE);
  });

  it('a summary is found behind more output than is kept', async () => {
    const { run } = project(`yes | head -c 9000000; ${skips(1)}`, GREEN);
    expect(await run()).toMatchObject(TWICE);
  });
});

describe('skipped tests without a client', () => {
  async function inBackground(
    { options }: ReturnType<typeof project>,
    words = ['--', 'bin/pytest'],
  ): Promise<RunObject> {
    const job = await desk.must(['run', '--background', ...words], options);
    const { stdout } = await desk.run(['wait', '--json', job.trim()], options);
    return JSON.parse(stdout.toString()) as RunObject;
  }

  it('a red test that skips itself fails in the background', async () => {
    const made = project(skips(1), RED);
    expect(await inBackground(made)).toMatchObject({ ...TWICE, return_code: 1 });
  });

  it.each([
    { how: 'with a terminal', words: ['--tty', '--', 'bin/pytest'] },
    { how: 'with redirected output', words: ['--', 'bin/pytest > test.log'] },
  ])('a red test that skips itself fails in the background $how', async ({ words }) => {
    const made = project(skips(1), RED);
    expect(await inBackground(made, words)).toMatchObject({ ...TWICE, return_code: 1 });
  });

  it('a job that has got keys by `attach` does not run again, where it would wait for them', async () => {
    const { options } = project(`echo ready; read answer; ${skips(1)}`, RED);
    const words = ['run', '--background', '--tty', '--', 'bin/pytest'];
    const job = (await desk.must(words, options)).trim();
    await expect.poll(() => logOf(desk, job), { timeout: 60_000 }).toContain('ready');
    await desk.must(['attach', job], { input: 'yes\n' });

    const { stdout } = await desk.run(['wait', '--json', job], options);
    expect(JSON.parse(stdout.toString())).toMatchObject({ ...ONCE, return_code: 0 });
  });

  it('a skip in the background counts on a node that has passed the line, behind much stderr', async () => {
    const made = project(GREEN);
    expect(await inBackground(made)).toMatchObject({ ...ONCE, return_code: 0 });
    made.prints(`{ yes | head -c 5000000; ${skips(1)}; } >&2`, RED);
    expect(await inBackground(made)).toMatchObject({ ...TWICE, return_code: 1 });
  });

  it('an agent whose call has stopped waiting learns of the red test', async () => {
    const gate = join(mesh.folder('gates'), 'open');
    const { cwd, prints, run } = project(GREEN);
    await run();
    prints(`until [ -e '${gate}' ]; do sleep 0.05; done; ${skips(1)}`, RED);

    const agent = await McpSession.start(desk.home, cwd);
    const left = await agent.call('cluster_bash', { command: 'bin/pytest', cwd, wait_s: 1 });
    writeFileSync(gate, '');
    const ended = await agent.call('job_output', { job_id: left.document['job_id'], until: 'end' });
    await agent.close();

    expect(ended.document).toMatchObject({
      return_code: 1,
      output: expect.stringContaining('1 failed'),
    });
  });

  it('tests that skip here too cost one second try', async () => {
    const made = project(skips(2));
    expect(await inBackground(made)).toMatchObject({ ...TWICE, return_code: 0 });
    expect(await inBackground(made)).toMatchObject({ ...ONCE, return_code: 0 });
  });

  it('a node is left out if the test that it skips is green here', async () => {
    const made = project(skips(1), GREEN);
    await inBackground(made);
    expect(await made.run()).toMatchObject(ONLY_HERE);
  });
});

describe('a line that its node has passed', () => {
  async function passed(line = 'bin/pytest', output = GREEN) {
    const made = project(output);
    await made.run(line);
    return made;
  }

  it('a test that lacks a file only there ends green', async () => {
    const { prints, run } = await passed();
    prints(LACKS, GREEN);
    expect(await run()).toMatchObject({ ...TWICE, return_code: 0 });
  });

  it('a failure here does not keep the line here', async () => {
    const { prints, run } = await passed();
    prints(LACKS);
    expect(await run()).toMatchObject({ ...TWICE, return_code: 1 });
    prints(RED);
    expect(await run()).toMatchObject(ONCE);
  });

  it.each([
    { where: 'the project', output: 'echo "No such file or directory: \'$PWD/out/a.csv\'"' },
    { where: 'a temporary folder', output: 'echo "No such file or directory: \'/tmp/t$$/a.csv\'"' },
  ])('a file in $where that is missing here too costs one second try', async ({ output }) => {
    const { prints, run } = await passed();
    prints(`${output}; ${RED}`);
    expect(await run()).toMatchObject({ ...TWICE, return_code: 1 });
    prints(`${output}; ${RED} # edited`);
    expect(await run()).toMatchObject({ ...ONCE, return_code: 1 });
  });

  it('such a file does not keep a new part here', async () => {
    const { prints, run } = await passed();
    prints(`${missing('out/a.csv')}; ${RED}`);
    expect(await run('bin/pytest tests/test_a.py')).toMatchObject({ ...TWICE, return_code: 1 });
    prints(`${missing('out/a.csv')}; ${RED} # edited`);
    expect(await run('bin/pytest tests/test_a.py')).toMatchObject({ ...ONCE, return_code: 1 });
  });

  it('a file in the home that is missing here too brings a second try each time', async () => {
    const { prints, run } = await passed();
    prints(LACKS);
    await run();
    prints(LACKS, GREEN);
    expect(await run()).toMatchObject({ ...TWICE, return_code: 0 });
  });

  it('only a sign that its last pass has not printed brings a second try', async () => {
    const warning = missing('/home/ada/cache');
    const { prints, run } = await passed('bin/pytest', `${warning}; ${GREEN}`);
    prints(`${warning}; ${RED}`);
    expect(await run()).toMatchObject(ONCE);
    prints(`${warning}; ${LACKS}`);
    expect(await run()).toMatchObject(TWICE);
  });

  it('a check that runs no tests fails once, whatever it prints', async () => {
    const { prints, run } = await passed('make lint', 'true');
    prints(`${missing('a.h')}; exit 1`);
    expect(await run('make lint')).toMatchObject(ONCE);
  });

  it.each([
    { line: 'bin/jest', stdout: 'on tower\non desk\n' },
    { line: 'bin/jest --json', stdout: 'on desk\n' },
  ])('the stdout of `$line` is $stdout', async ({ line, stdout }) => {
    const { prints, stdoutOf } = await passed(line);
    prints(`{ ${LACKS}; } >&2`, 'true');
    expect(await stdoutOf(line)).toBe(stdout);
  });
});

it('a failure that prints a withheld secret runs again here, although its node has passed the line', async () => {
  await desk.answer('skip');
  onTestFinished(() => desk.answer('forget'));
  const { cwd, options, prints } = project(GREEN);
  const withKey = { cwd, env: { ...options.env, MAPS_KEY: 'hush' } };
  const run = async (): Promise<unknown> =>
    JSON.parse((await desk.run(['run', '--json', '--', 'bin/pytest'], withKey)).stdout.toString());
  expect(await run()).toMatchObject(ONCE);

  // As with a library that reads the key, no source has its name.
  prints(`printf 'KeyError: MAPS_%s\\n' KEY; ${RED}`, GREEN);
  expect(await run()).toMatchObject({ ...TWICE, return_code: 0 });
});

it('a count of skips from before a token was exported does not hide the test that needs it', async () => {
  const cwd = mesh.folder('projects/live');
  writeTree(cwd, {
    'settings.mjs': 'export const key = process.env.MAPS_KEY;',
    'live.test.mjs': `import test from 'node:test';
      import { key } from './settings.mjs';
      test('live', { skip: !key }, () => { throw new Error('red'); });`,
  });
  execFileSync('git', ['init', '-q'], { cwd });
  const run = async (env: Record<string, string>): Promise<unknown> => {
    const { stdout } = await desk.run(['run', '--json', '--', 'node --test'], { cwd, env });
    return JSON.parse(stdout.toString());
  };

  expect(await run({})).toMatchObject({ ...TWICE, return_code: 0 });
  expect(await run({ MAPS_KEY: 'hush' })).toMatchObject({ ...ONLY_HERE, return_code: 1 });
});
